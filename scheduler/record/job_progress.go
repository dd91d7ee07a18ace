package record

import (
	"math"
	"slices"
	"strings"

	"farm/internal/base/wire"
)

// A job keeps figures about its finished attempts. Users see them as progress and as an estimate of
// the remaining time. The scheduler finds broken workers and stragglers with them.

// Tally is what one worker has done for a job, in all its retries. Folds and the tasks that other
// tasks have submitted do not count.
type Tally struct {
	Worker   string
	Done     uint64 // inputs that have got their results there
	Attempts uint64 // attempts that have given these results
	Micros   uint64 // their durations together, in microseconds
	Failures uint64 // attempts that have failed, or could not start
}

// MaxTallies is the number of workers for which a job has a Tally. Later workers have none.
const MaxTallies = 256

// Mean returns the mean time for one input in nanoseconds, or 0.
func (t Tally) Mean() int64 {
	const (
		nanosPerMicro = 1000
		maxMicros     = math.MaxInt64 / nanosPerMicro // so that the product cannot overflow
	)
	return int64(min(t.Micros, maxMicros) * nanosPerMicro / max(t.Done, 1))
}

// Tallies has a Tally for each worker that has got a task of a job, sorted by the worker's name.
// Only attempts from the feature level RestingWorkers on count.
type Tallies []Tally

// Index returns the index that a worker has or would get, and whether it has a Tally.
func (ts Tallies) Index(worker string) (i int, found bool) {
	return slices.BinarySearchFunc(ts, worker, func(tally Tally, worker string) int { return strings.Compare(tally.Worker, worker) })
}

// Sum returns the Tally of all workers together.
func (ts Tallies) Sum() (sum Tally) {
	for _, tally := range ts {
		sum.Done += tally.Done
		sum.Attempts += tally.Attempts
		sum.Micros = min(sum.Micros+tally.Micros, math.MaxInt64)
		sum.Failures += tally.Failures
	}
	return sum
}

// HasResults reports whether a worker is known to have results.
func (ts Tallies) HasResults(worker string) bool {
	i, found := ts.Index(worker)
	return found && ts[i].Done > 0
}

// LacksResults reports whether a worker is known to have no results.
func (ts Tallies) LacksResults(worker string) bool {
	i, found := ts.Index(worker)
	if !found {
		return len(ts) < MaxTallies // in a full list, a worker without a Tally may have results
	}
	return ts[i].Done == 0
}

func (ts Tallies) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(ts)))
	for _, tally := range ts {
		b = wire.AppendString(b, tally.Worker)
		for _, n := range [...]uint64{tally.Done, tally.Attempts, tally.Micros, tally.Failures} {
			b = wire.AppendUint(b, n)
		}
	}
	return b
}

func readTallies(r *wire.Reader) (tallies Tallies) {
	for range r.Count() {
		tallies = append(tallies, Tally{Worker: r.String(), Done: r.Uint(), Attempts: r.Uint(), Micros: r.Uint(), Failures: r.Uint()})
	}
	return tallies
}

// Pace is the recent speed of a job. It counts only the time in which an attempt of the job ran, so
// a wait for workers does not lower it. The zero value means that the speed is not known.
type Pace struct {
	Inputs uint64 // that have ended within Time
	Time   int64  // nanoseconds
	Until  int64  // log time up to which Time has been counted
}

// A Pace halves Time and Inputs when both exceed these limits, so that the recent past counts more.
//
// paceHalvingAttempts protects long tasks that run side by side and end together. The first of them
// adds all their time, and the others add little but their inputs. A halving in between would make
// the job look faster, so it waits until Time is much longer than one attempt.
const (
	paceHalvingTime     = 300 * Second
	paceHalvingInputs   = 64
	paceHalvingAttempts = 8 // times the duration of the last attempt
)

// Add counts a task that has just ended.
func (p *Pace) Add(task *Task) {
	if task.State == Cancelled || !task.hasStarted() || task.isFold() {
		return
	}
	took := task.Finished - task.Started
	if p.Time > paceHalvingTime && p.Inputs > paceHalvingInputs && p.Time/paceHalvingAttempts > took {
		p.Time, p.Inputs = p.Time/2, p.Inputs/2
	}
	p.Time += max(task.Finished-max(task.Started, p.Until), 0) // only the time that no earlier task has added
	p.Until = task.Finished
	if !task.isSubtask() { // subtasks have no inputs of the job
		p.Inputs += max(task.InputsDone, 1)
	}
}

func (p *Pace) append(b []byte) []byte {
	b = wire.AppendUint(b, p.Inputs)
	b = wire.AppendInt(b, p.Time)
	return wire.AppendInt(b, p.Until)
}

func readPace(r *wire.Reader) Pace {
	return Pace{Inputs: r.Uint(), Time: r.Int(), Until: r.Int()}
}

// RecentDurations has the time for one input in each of the last successful tasks of a job, in
// nanoseconds.
type RecentDurations struct {
	list  [maxRecentDurations]int64 // the oldest first
	count int
}

// maxRecentDurations is the number of successful tasks from which a job takes its typical duration.
const maxRecentDurations = 15

// Add counts a task of the job that has just ended.
func (d *RecentDurations) Add(task *Task) {
	if task.State != Succeeded || !task.hasStarted() || !task.HasInputsOfJob() {
		return
	}
	if d.count == maxRecentDurations {
		d.count = copy(d.list[:], d.list[1:]) // drop the oldest
	}
	d.list[d.count] = max((task.Finished-task.Began())/task.inputCount(), 1)
	d.count++
}

func (d *RecentDurations) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(d.count))
	for _, took := range d.list[:d.count] {
		b = wire.AppendInt(b, took)
	}
	return b
}

func readRecentDurations(r *wire.Reader) (d RecentDurations) {
	d.count = min(r.Count(), maxRecentDurations)
	for i := range d.count {
		d.list[i] = r.Int()
	}
	return d
}

// TypicalInput returns the median time for one input in the job's last successful tasks, in
// nanoseconds. It returns 0 until a task has succeeded at the feature level Speculation or above.
func (j *Job) TypicalInput() int64 {
	if j.Durations.count == 0 {
		return 0
	}
	copied := j.Durations.list // an array, so the sort leaves the job unchanged
	slices.Sort(copied[:j.Durations.count])
	return copied[(j.Durations.count-1)/2]
}

// typicalDuration returns the time that TypicalInput predicts for all inputs of a task, but at most
// MaxAhead, which is a year. It returns 0 if that time is unknown, as for folds and subtasks.
func (j *Job) typicalDuration(task *Task) int64 {
	if !task.HasInputsOfJob() {
		return 0
	}
	inputs := task.inputCount()
	return min(j.TypicalInput(), MaxAhead/inputs) * inputs
}
