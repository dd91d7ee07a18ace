package scheduler

import (
	"math"
	"slices"
	"strings"

	"farm/internal/base/wire"
)

// MaxTallies is the number of workers for which a job has a Tally. Later workers have none.
const MaxTallies = 256

// talliedVersion is the mark before the rest of the record of a job with Tallies.
const talliedVersion = 69

// Tally is what one worker has done for a job, in all its retries. Folds and the tasks that other tasks have
// submitted do not count.
type Tally struct {
	Worker   string
	Done     uint64 // inputs that have got their results there
	Attempts uint64 // attempts that have given these results
	Micros   uint64 // their durations together, in microseconds
	Failures uint64 // attempts that have failed, or could not start
}

// Mean returns the mean time for one input in nanoseconds, or 0.
func (x Tally) Mean() int64 {
	const exact = math.MaxInt64 / 1000 // microseconds that fit into nanoseconds
	return int64(min(x.Micros, exact) * 1000 / max(x.Done, 1))
}

// Tallies has a Tally for each worker that has got a task of a job from the level RestingWorkers on, by name.
type Tallies []Tally

func (l Tallies) index(worker string) (int, bool) {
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

// hasResults reports whether a worker is known to have results.
func (l Tallies) hasResults(worker string) bool {
	i, found := l.index(worker)
	return found && l[i].Done > 0
}

// lacksResults reports whether a worker is known to have no results.
func (l Tallies) lacksResults(worker string) bool {
	i, found := l.index(worker)
	if !found {
		return len(l) < MaxTallies
	}
	return l[i].Done == 0
}

// talliedJob returns the job in whose Tallies a task counts, or nil.
func (l *jobTable) talliedJob(t *TaskRecord, level uint64) *Job {
	if level < RestingWorkers || t.workJob() == "" || t.Parent != "" {
		return nil
	}
	return l.open[t.Job]
}

// openTally returns the Tally of a worker, or nil if the job has no space for it.
func (l *jobTable) openTally(j *Job, worker string) *Tally {
	i, found := j.Tallies.index(worker)
	switch {
	case found:
	case len(j.Tallies) == MaxTallies:
		return nil
	default:
		j.Tallies = slices.Insert(j.Tallies, i, Tally{Worker: worker})
		l.touch(j)
	}
	return &j.Tallies[i]
}

// tallyReport counts the report with which an attempt ends.
func (l *jobTable) tallyReport(t *TaskRecord, c *Complete, level uint64) {
	j := l.talliedJob(t, level)
	if j == nil {
		return
	}
	x := l.openTally(j, t.Worker)
	if x == nil {
		return
	}
	l.touch(j)
	done := c.InputsDone
	switch c.Status {
	case Success:
		done = max(done, 1)
	case Failure, Permanent, Unfit:
		if !j.onlySkips(t, c) {
			x.Failures++
		}
		if !t.endsWith(c.Status) {
			return // its results are dropped
		}
	default:
		return
	}
	if done > 0 {
		x.Done += done
		x.Attempts++
		x.Micros = min(x.Micros+uint64(max(c.Duration, 0))/1000, math.MaxInt64)
	}
}

// tallyFailure counts an attempt that has ended with a status while its task goes on with another one.
func (l *jobTable) tallyFailure(t *TaskRecord, worker string, status Status, level uint64) {
	j := l.talliedJob(t, level)
	hasFailed := status == Failure || status == Permanent || status == Unfit
	if j == nil || !hasFailed {
		return
	}
	if x := l.openTally(j, worker); x != nil {
		x.Failures++
		l.touch(j)
	}
}

// endsWith reports whether a running task fails for good if its attempt ends with a status.
func (t *TaskRecord) endsWith(status Status) bool {
	isLast := t.Failures >= t.Retries || t.Cancelling
	return status == Permanent || (status == Failure && isLast)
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
		l = append(l, Tally{r.String(), r.Uint(), r.Uint(), r.Uint(), r.Uint()})
	}
	return l
}
