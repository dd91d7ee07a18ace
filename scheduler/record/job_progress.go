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
func (x Tally) Mean() int64 {
	const exact = math.MaxInt64 / 1000 // microseconds that fit into nanoseconds
	return int64(min(x.Micros, exact) * 1000 / max(x.Done, 1))
}

// Tallies has a Tally for each worker that has got a task of a job, sorted by the worker's name.
// Only attempts from the feature level RestingWorkers on count.
type Tallies []Tally

// Index returns the index that a worker has or would get, and whether it has a Tally.
func (l Tallies) Index(worker string) (int, bool) {
	return slices.BinarySearchFunc(l, worker, func(x Tally, worker string) int { return strings.Compare(x.Worker, worker) })
}

// Sum returns the Tally of all workers together.
func (l Tallies) Sum() (sum Tally) {
	for _, x := range l {
		sum.Done += x.Done
		sum.Attempts += x.Attempts
		sum.Micros = min(sum.Micros+x.Micros, math.MaxInt64)
		sum.Failures += x.Failures
	}
	return sum
}

// HasResults reports whether a worker is known to have results.
func (l Tallies) HasResults(worker string) bool {
	i, found := l.Index(worker)
	return found && l[i].Done > 0
}

// LacksResults reports whether a worker is known to have no results.
func (l Tallies) LacksResults(worker string) bool {
	i, found := l.Index(worker)
	if !found {
		return len(l) < MaxTallies // in a full list, a worker without a Tally may have results
	}
	return l[i].Done == 0
}

func (l Tallies) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(l)))
	for _, x := range l {
		b = wire.AppendString(b, x.Worker)
		for _, n := range [...]uint64{x.Done, x.Attempts, x.Micros, x.Failures} {
			b = wire.AppendUint(b, n)
		}
	}
	return b
}

func readTallies(r *wire.Reader) (l Tallies) {
	for range r.Count() {
		l = append(l, Tally{Worker: r.String(), Done: r.Uint(), Attempts: r.Uint(), Micros: r.Uint(), Failures: r.Uint()})
	}
	return l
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
// paceAttempts protects long tasks that run side by side and end together. The first of them adds
// all their time, and the others add little but their inputs. A halving in between would make the
// job look faster, so it waits until Time is much longer than one attempt.
const (
	paceTime     = 300 * Second
	paceInputs   = 64
	paceAttempts = 8 // times the duration of the last attempt
)

// Add counts a task that has just ended.
func (p *Pace) Add(t *Task) {
	// Leave out tasks that were cancelled or have never started, and fold tasks.
	if t.State == Cancelled || t.Attempt == 0 || t.FoldOf != "" {
		return
	}
	if p.Time > paceTime && p.Inputs > paceInputs && p.Time/paceAttempts > t.Finished-t.Started {
		p.Time, p.Inputs = p.Time/2, p.Inputs/2
	}
	p.Time += max(t.Finished-max(t.Started, p.Until), 0) // only the time that no earlier task has added
	p.Until = t.Finished
	if t.Parent == "" { // tasks from other tasks have no inputs of the job
		p.Inputs += max(t.InputsDone, 1)
	}
}

func (p *Pace) append(b []byte) []byte {
	return wire.AppendInt(wire.AppendInt(wire.AppendUint(b, p.Inputs), p.Time), p.Until)
}

func readPace(r *wire.Reader) Pace {
	return Pace{Inputs: r.Uint(), Time: r.Int(), Until: r.Int()}
}

// RecentDurations has the time for one input in each of the last successful tasks of a job, in
// nanoseconds.
type RecentDurations struct {
	list  [timedTasks]int64 // the oldest first
	count int
}

// timedTasks is the number of successful tasks from which a job takes its typical duration.
const timedTasks = 15

// Add counts a task of the job that has just ended.
func (d *RecentDurations) Add(t *Task) {
	// Attempt is 0 if no worker has run the task.
	if t.State != Succeeded || t.Attempt == 0 || !t.HasInputsOfJob() {
		return
	}
	if d.count == timedTasks {
		d.count = copy(d.list[:], d.list[1:]) // drop the oldest
	}
	d.list[d.count] = max((t.Finished-t.Began())/t.inputCount(), 1)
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
	d.count = min(r.Count(), timedTasks)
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
	list := j.Durations.list // a copy of the array
	slices.Sort(list[:j.Durations.count])
	return list[(j.Durations.count-1)/2]
}

// typicalTask returns the time that TypicalInput predicts for all inputs of a task, but at most
// MaxAhead, which is a year. It returns 0 if that time is unknown, as for folds and subtasks.
func (j *Job) typicalTask(t *Task) int64 {
	if !t.HasInputsOfJob() {
		return 0
	}
	inputs := t.inputCount()
	return min(j.TypicalInput(), MaxAhead/inputs) * inputs
}
