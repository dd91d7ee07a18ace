package active

import (
	"math"
	"slices"

	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A job limits the attempts of its tasks, and keeps figures about them: what each worker has done,
// and how much processor time and memory the attempts have used. These verbs follow an attempt from
// its assignment to its report. Those that change a job also touch it.

// LimitsOf returns the part of a task's placement.Demand that limits and orders its attempts: the
// queue, key, requirement, limit of the job, and turns. It leaves out the needs.
func (l *Jobs) LimitsOf(t *record.Task, level uint64) placement.Demand {
	j := l.open[t.Job]
	d := placement.Demand{JobLimit: j.LimitOf(t), Turns: j.TurnsOf(t, level)}
	if o := t.Options; o != nil {
		d.Queue, d.Key, d.Requirement = o.Queue, o.Key, t.Requirement()
	}
	return d
}

// IsUntriedAdvance reports whether a worker would get a task in advance, although it has no result
// in the task's job. If the worker is broken, it would fail all such tasks before a cooldown could
// begin. The rule leaves out cells, because they need nothing of their machine.
func (l *Jobs) IsUntriedAdvance(t *record.Task, w *record.Worker, level uint64) bool {
	if w.Place.Load() < int(w.Slots) || w.Ahead() == 0 || t.Home() != "" || !record.LeadsToMachineCode(t.Options) {
		return false
	}
	j := l.TalliedJob(t, level)
	return j != nil && j.Tallies.LacksResults(w.ID)
}

// StartInJob gives a task that has just been assigned the LeastRetries of its job, and opens the
// tally of its worker.
func (l *Jobs) StartInJob(t *record.Task, level uint64) {
	if j := l.TalliedJob(t, level); j != nil {
		t.Retries = max(t.Retries, j.LeastRetries)
		l.openTally(j, t.Worker)
	}
}

// TalliedJob returns the job in whose Tallies a task counts, or nil.
func (l *Jobs) TalliedJob(t *record.Task, level uint64) *record.Job {
	// Subtasks, which have a Parent, count in no tally.
	if level < since.RestingWorkers || t.WorkJob() == "" || t.Parent != "" {
		return nil
	}
	return l.open[t.Job]
}

// openTally returns the Tally of a worker, or nil if the job has MaxTallies others.
func (l *Jobs) openTally(j *record.Job, worker string) *record.Tally {
	i, found := j.Tallies.Index(worker)
	switch {
	case found:
	case len(j.Tallies) == record.MaxTallies:
		return nil
	default:
		j.Tallies = slices.Insert(j.Tallies, i, record.Tally{Worker: worker})
		l.Touch(j)
	}
	return &j.Tallies[i]
}

// TallyReport counts the report with which an attempt ends.
func (l *Jobs) TallyReport(t *record.Task, c *record.Complete, level uint64) {
	j := l.TalliedJob(t, level)
	if j == nil {
		return
	}
	x := l.openTally(j, t.Worker)
	if x == nil {
		return
	}
	l.Touch(j)
	done := c.InputsDone
	switch c.Status {
	case record.Success:
		done = max(done, 1)
	case record.Failure, record.Permanent, record.Unfit:
		// Inputs that a stage skips, because an earlier job lacks their results, are no failures.
		if !j.OnlySkips(t, c) {
			x.Failures++
		}
		// EndsWith is false if the task will run again.
		if !t.EndsWith(c.Status) {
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

// TallyFailure counts an attempt that has ended with a status while its task goes on with another
// one.
func (l *Jobs) TallyFailure(t *record.Task, worker string, status record.Status, level uint64) {
	j := l.TalliedJob(t, level)
	hasFailed := status == record.Failure || status == record.Permanent || status == record.Unfit
	if j == nil || !hasFailed {
		return
	}
	if x := l.openTally(j, worker); x != nil {
		x.Failures++
		l.Touch(j)
	}
}

// RecordUsage stores the usage in the accepted report of a task, and adds it to the task's job. The
// peak of a job leaves out its folds, because they do not get the memory for which the job asks.
func (l *Jobs) RecordUsage(t *record.Task, u record.AttemptUsage, level uint64) {
	u = u.Plausible()
	if level < since.RecordedUsage || !u.Known() {
		return
	}
	t.Usage = u
	j := l.open[t.Job]
	if j == nil {
		return
	}
	j.CPUMicros = min(j.CPUMicros+u.CPUMicros, math.MaxInt64)
	if t.FoldOf == "" {
		j.PeakKiB = max(j.PeakKiB, u.PeakKiB)
	}
	l.Touch(j)
}

// CountDiscarded adds to its job the number of files that a task has created but not kept. Call it
// when the task ends with results. Each input gets its result only once, so retries and repeated
// attempts count nothing twice.
func (l *Jobs) CountDiscarded(t *record.Task, d record.DiscardedFiles, level uint64) {
	if d == (record.DiscardedFiles{}) || level < since.AccountedFiles {
		return
	}
	// The fingerprint keeps the number too, for the jobs that reuse this result.
	if f := t.Options.FingerprintOrNil(); f != nil {
		own := *f
		own.Discarded = d
		t.Options.Fingerprint = &own
	}
	if j := l.open[t.Job]; j != nil {
		j.Discarded.Count += min(d.Count, math.MaxInt64-j.Discarded.Count)
		j.Discarded.More = j.Discarded.More || d.More
		l.Touch(j)
	}
}

// Limits of second attempts.
const (
	// MaxMishaps is the number of attempts that can fail or be lost beside another one, until the
	// task gets no more second attempts.
	MaxMishaps = 4
	// secondPause is the time between the end of one of two attempts and the start of another
	// second attempt.
	secondPause = record.Second
)

// MayHaveSecond reports whether the state of a task allows a second attempt at the log time now. t
// can be a second attempt itself.
func (l Tasks) MayHaveSecond(t *record.Task, now int64, level uint64) bool {
	x := t.Speculation()
	// A second attempt has the ID of its task, but is not the record in byID.
	single := l.byID[t.ID] == t && x.Second == nil
	private := t.Namespace == "" && len(t.Places) == 0 && t.Options.Folder() == ""
	// A suspect task may have caused the loss of workers, and must run alone.
	repeatable := t.LossLimit() > 1 && !t.Suspect(level) && x.Mishaps < MaxMishaps
	return single && private && repeatable && !t.Cancelling && now >= x.Ended+secondPause
}
