package workers

import (
	"slices"

	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A worker whose attempts are short gets tasks in advance, so that it does not wait for a round
// trip between them. [record.Lookahead] has the rule. It depends on the average duration of the
// worker's attempts, which the List measures: one average for the ordinary slots, one for each pool
// (the separate slots of a deployment), and one for the tasks that run beside the slots of loops.

// MeasureReport counts the duration of a reported attempt, unless the worker was at fault or lacked
// the folder. Such an attempt is short, and must not earn the worker more tasks in advance.
func (l *List) MeasureReport(task *record.Task, status record.Status, took int64) {
	// Elsewhere means that the worker does not see the folder that the task needs.
	if status.Faulted() || status == record.Elsewhere {
		return
	}
	worker := l.Get(task.Worker)
	l.measureIn(worker, task.Placing.Pool(), took)
	// NonLoopPool has no slots. It only names the average of the tasks beside the slots of loops.
	if task.IsNonLoopTaskOn(worker) {
		l.measureIn(worker, record.NonLoopPool, took)
	}
}

// measureIn is Measure for the slots of a pool.
func (l *List) measureIn(worker *record.Worker, pool placement.Pool, took int64) {
	if pool.IsOrdinary() {
		l.Measure(worker, took)
		return
	}
	l.setAverage(worker, pool.Name, nextAverage(worker.AverageIn(pool), took))
}

// Measure counts the duration of an attempt in the ordinary slots of a worker.
func (l *List) Measure(worker *record.Worker, took int64) {
	worker.Average = nextAverage(worker.Average, took)
	l.Changed(worker)
}

// nextAverage returns the next value of a moving average. It uses whole nanoseconds, so that all
// replicas compute the same value.
func nextAverage(average, took int64) int64 {
	const (
		maxDuration = 3600 * record.Second
		smoothing   = 8 // a new duration counts for an eighth
	)
	took = min(max(took, 0), maxDuration)
	return average + (took-average)/smoothing
}

// setAverage sets the average of a pool on a worker, and tells the placement how many tasks in
// advance follow from it.
func (l *List) setAverage(worker *record.Worker, pool string, average int64) {
	i, found := worker.FindAverage(pool)
	if !found {
		worker.Averages = slices.Insert(worker.Averages, i, record.PoolAverage{Pool: pool})
	}
	worker.Averages[i].Average = average
	l.placement.SetAheadIn(&worker.Place, pool, record.AheadAt(average))
	l.Touch(worker)
}

// DropAverages removes the averages of all pools whose names are not in keep.
func (l *List) DropAverages(keep map[string]bool) {
	for _, worker := range l.all {
		worker.Averages = slices.DeleteFunc(worker.Averages, func(entry record.PoolAverage) bool {
			if keep[entry.Pool] {
				return false
			}
			l.placement.SetAheadIn(&worker.Place, entry.Pool, 0)
			l.Touch(worker)
			return true
		})
	}
}

// StopAhead gives a worker no more tasks in advance, until it has reported short attempts again.
func (l *List) StopAhead(worker *record.Worker) {
	// A worker whose average is at least Lookahead gets nothing in advance.
	worker.Average = max(worker.Average, record.Lookahead)
	worker.Place.StopAhead()
	if worker.AverageIn(record.NonLoopPool) < record.Lookahead {
		l.StopAheadIn(worker, record.NonLoopPool)
	}
	l.Touch(worker)
}

// StopAheadIn is StopAhead for the slots of a pool.
func (l *List) StopAheadIn(worker *record.Worker, pool placement.Pool) {
	if pool.IsOrdinary() {
		l.StopAhead(worker)
		return
	}
	l.setAverage(worker, pool.Name, max(worker.AverageIn(pool), record.Lookahead))
}

// The leader and the worker hold each assigned attempt in memory, and one log entry can assign or
// revoke all of them. So the work in advance has limits besides its time.
const (
	MaxWorkerBytes = 16 << 20 // of the attempts of a worker that gets more in advance
	ManyAttempts   = 16 << 10 // attempts in the farm from which each slot gets only one in advance
)

// IsLaden reports whether a worker has so many attempts, or such large ones, that it must get no
// more in advance.
func (l *List) IsLaden(worker *record.Worker, level uint64) bool {
	if level < since.BoundedAdvance {
		return false
	}
	// In a busy farm, a worker's share is one running attempt and one in advance for each slot.
	hasItsShare := l.running >= ManyAttempts && len(worker.Tasks) >= 2*int(worker.Slots)
	return hasItsShare || worker.Bytes >= MaxWorkerBytes
}

// IsExcessAdvance reports whether the placement would give a task in advance to a worker that must
// get nothing in advance.
func (l *List) IsExcessAdvance(task *record.Task, worker *record.Worker, level uint64) bool {
	hasEnough := l.IsLaden(worker, level) || worker.RunsOneAttempt(level)
	if !hasEnough {
		return false
	}
	pool := task.Placing.Pool()
	lacksFreeSlot := worker.Place.LoadIn(pool) >= worker.Place.SlotsIn(pool)
	return lacksFreeSlot && worker.AheadFor(task) > 0
}
