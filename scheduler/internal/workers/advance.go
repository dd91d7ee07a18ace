package workers

import (
	"slices"

	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A worker whose attempts are short gets tasks in advance, so that it does not wait for a round
// trip between them. [record.Lookahead] has the rule. It depends on the average duration of the
// worker's attempts, which the list measures: one average for the ordinary slots, one for each
// pool, and one for the tasks that run beside the slots of loops.

// MeasureReport counts the duration of a reported attempt, unless the worker was at fault or lacked
// the folder. Such an attempt is short, and must not earn the worker more tasks in advance.
func (l *List) MeasureReport(t *record.Task, status record.Status, took int64) {
	// Elsewhere means that the worker does not see the folder that the task needs.
	if status.Faulted() || status == record.Elsewhere {
		return
	}
	w := l.Get(t.Worker)
	l.measureIn(w, t.Placing.Pool(), took)
	// NonLoopPool has no slots. It only names the average of the tasks beside the slots of loops.
	if t.IsNonLoopTaskOn(w) {
		l.measureIn(w, record.NonLoopPool, took)
	}
}

// measureIn is Measure for the slots of a pool.
func (l *List) measureIn(w *record.Worker, o placement.Pool, took int64) {
	if o.IsOrdinary() {
		l.Measure(w, took)
		return
	}
	l.setAverage(w, o.Name, smoothed(w.AverageIn(o), took))
}

// Measure counts the duration of an attempt in the ordinary slots of a worker.
func (l *List) Measure(w *record.Worker, took int64) {
	w.Average = smoothed(w.Average, took)
	l.Changed(w)
}

// smoothed returns the next value of a moving average. A new duration counts for an eighth, and as
// at most an hour. The function uses whole nanoseconds, so that all replicas compute the same
// value.
func smoothed(average, took int64) int64 {
	took = min(max(took, 0), 3600*record.Second)
	return average + (took-average)/8
}

func (l *List) setAverage(w *record.Worker, pool string, average int64) {
	i, found := w.FindAverage(pool)
	if !found {
		w.Averages = slices.Insert(w.Averages, i, record.PoolAverage{Pool: pool})
	}
	w.Averages[i].Average = average
	l.placement.SetAheadIn(&w.Place, pool, record.AheadAt(average))
	l.Touch(w)
}

// DropAverages removes the averages of all pools except the named ones.
func (l *List) DropAverages(keep map[string]bool) {
	for _, w := range l.all {
		w.Averages = slices.DeleteFunc(w.Averages, func(a record.PoolAverage) bool {
			if keep[a.Pool] {
				return false
			}
			l.placement.SetAheadIn(&w.Place, a.Pool, 0)
			l.Touch(w)
			return true
		})
	}
}

// StopAhead gives a worker no more tasks in advance, until it has reported short attempts again.
func (l *List) StopAhead(w *record.Worker) {
	// A worker whose average is at least Lookahead gets nothing in advance.
	w.Average = max(w.Average, record.Lookahead)
	w.Place.StopAhead()
	if w.AverageIn(record.NonLoopPool) < record.Lookahead {
		l.StopAheadIn(w, record.NonLoopPool)
	}
	l.Touch(w)
}

// StopAheadIn is StopAhead for the slots of a pool.
func (l *List) StopAheadIn(w *record.Worker, o placement.Pool) {
	if o.IsOrdinary() {
		l.StopAhead(w)
		return
	}
	l.setAverage(w, o.Name, max(w.AverageIn(o), record.Lookahead))
}

// The leader and the worker hold each assigned attempt in memory, and one log entry can assign or
// revoke all of them. So the work in advance has limits besides its time.
const (
	MaxWorkerBytes = 16 << 20 // of the attempts of a worker that gets more in advance
	ManyAttempts   = 16 << 10 // attempts in the farm from which each slot gets only one in advance
)

// IsLaden reports whether a worker has so many attempts, or such large ones, that it must get no
// more in advance.
func (l *List) IsLaden(w *record.Worker, level uint64) bool {
	if level < since.BoundedAdvance {
		return false
	}
	// Twice the slots are one running attempt and one in advance for each slot.
	hasItsShare := l.running >= ManyAttempts && len(w.Tasks) >= 2*int(w.Slots)
	return hasItsShare || w.Bytes >= MaxWorkerBytes
}

// IsExcessAdvance reports whether the placement has chosen a worker without a free slot that must
// get nothing in advance.
func (l *List) IsExcessAdvance(t *record.Task, w *record.Worker, level uint64) bool {
	hasEnough := l.IsLaden(w, level) || w.RunsOneAttempt(level)
	o := t.Placing.Pool()
	return hasEnough && w.Place.LoadIn(o) >= w.Place.SlotsIn(o) && w.AheadFor(t) > 0
}
