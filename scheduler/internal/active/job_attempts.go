package active

import (
	"math"
	"slices"

	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A job limits the attempts of its tasks, and keeps figures about them: a tally of what each worker
// has done, and the processor time and memory that the attempts have used. The methods of this file
// follow an attempt from its assignment to its report. Those that change a job also call Touch, so
// that the job is stored.

// LimitsOf returns the part of a task's placement.Demand that limits and orders its attempts: its
// queue and key, its resources, the limit of its job, and how it takes turns with other work. It
// leaves out the needs.
func (js *Jobs) LimitsOf(task *record.Task, level uint64) placement.Demand {
	job := js.open[task.Job] // can be nil
	demand := placement.Demand{JobLimit: job.LimitOf(task), Turns: job.TurnsOf(task, level)}
	if options := task.Options; options != nil {
		demand.Queue, demand.Key = options.Queue, options.Key
		demand.Requirement = task.Requirement()
	}
	return demand
}

// IsUntriedAdvance reports whether a worker would get a task in advance, while all its slots are
// busy, although it has not delivered a result for the task's job. The scheduler avoids that,
// because a broken worker would fail all such tasks before a cooldown could begin.
func (js *Jobs) IsUntriedAdvance(task *record.Task, worker *record.Worker, level uint64) bool {
	isInAdvance := worker.Place.Load() >= int(worker.Slots) && worker.Ahead() != 0
	if !isInAdvance {
		return false
	}
	// The rule leaves out the tasks of a namespace, which follow its home worker, and cells, which
	// need nothing of their machine.
	if task.Home() != "" || !record.LeadsToMachineCode(task.Options) {
		return false
	}
	job := js.TalliedJob(task, level)
	return job != nil && job.Tallies.LacksResults(worker.ID)
}

// StartInJob must follow the assignment of a task. It raises the retries of the task to the minimum
// of its job, and creates the tally of its worker.
func (js *Jobs) StartInJob(task *record.Task, level uint64) {
	if job := js.TalliedJob(task, level); job != nil {
		task.Retries = max(task.Retries, job.LeastRetries)
		js.ensureTally(job, task.Worker)
	}
}

// TalliedJob returns the job in whose Tallies a task counts, or nil.
func (js *Jobs) TalliedJob(task *record.Task, level uint64) *record.Job {
	// Only the tasks of inputs count. WorkJob is empty for a fold task, and a subtask has a Parent.
	if level < since.RestingWorkers || task.WorkJob() == "" || task.Parent != "" {
		return nil
	}
	return js.open[task.Job]
}

// ensureTally returns the Tally of a worker, and creates it if necessary. It returns nil if the job
// has MaxTallies others.
func (js *Jobs) ensureTally(job *record.Job, worker string) *record.Tally {
	i, found := job.Tallies.Index(worker)
	if !found {
		if len(job.Tallies) == record.MaxTallies {
			return nil
		}
		job.Tallies = slices.Insert(job.Tallies, i, record.Tally{Worker: worker})
		js.Touch(job)
	}
	return &job.Tallies[i]
}

// TallyReport counts the report with which an attempt ends in the tally of its worker.
func (js *Jobs) TallyReport(task *record.Task, report *record.Complete, level uint64) {
	job := js.TalliedJob(task, level)
	if job == nil {
		return
	}
	tally := js.ensureTally(job, task.Worker)
	if tally == nil {
		return
	}
	js.Touch(job)
	inputsDone := report.InputsDone
	switch {
	case report.Status == record.Success:
		inputsDone = max(inputsDone, 1)
	case isFailure(report.Status):
		// Inputs that a stage of a pipeline skips, because an earlier job lacks their results, are
		// no failures.
		if !job.OnlySkips(task, report) {
			tally.Failures++
		}
		if runsAgain := !task.FailsForGoodOn(report.Status); runsAgain {
			return // the results of this attempt are dropped
		}
	default: // neither a result nor a failure, as for an attempt that was stopped or has snoozed
		return
	}
	if inputsDone > 0 {
		const nanosPerMicro = 1000
		tally.Done += inputsDone
		tally.Attempts++
		tally.Micros = min(tally.Micros+uint64(max(report.Duration, 0))/nanosPerMicro, math.MaxInt64)
	}
}

// isFailure reports whether an attempt with a status has failed, or could not start on its worker.
func isFailure(status record.Status) bool {
	return status == record.Failure || status == record.Permanent || status == record.Unfit
}

// TallyFailure is TallyReport for an attempt that ends while another attempt of its task goes on.
// Only a failure counts then.
func (js *Jobs) TallyFailure(task *record.Task, worker string, status record.Status, level uint64) {
	job := js.TalliedJob(task, level)
	if job == nil || !isFailure(status) {
		return
	}
	if tally := js.ensureTally(job, worker); tally != nil {
		tally.Failures++
		js.Touch(job)
	}
}

// RecordUsage stores the usage in the accepted report of a task, and adds it to the task's job. The
// peak of a job leaves out its folds, because they do not get the memory for which the job asks.
func (js *Jobs) RecordUsage(task *record.Task, usage record.AttemptUsage, level uint64) {
	usage = usage.Plausible()
	if level < since.RecordedUsage || !usage.Known() {
		return
	}
	task.Usage = usage
	job := js.open[task.Job]
	if job == nil {
		return
	}
	job.CPUMicros = min(job.CPUMicros+usage.CPUMicros, math.MaxInt64)
	if task.FoldOf == "" {
		job.PeakKiB = max(job.PeakKiB, usage.PeakKiB)
	}
	js.Touch(job)
}

// CountDiscarded adds to its job the number of files that a task has created but not kept. Call it
// when the task ends with results. Each input gets its result only once, so retries and repeated
// attempts count nothing twice.
func (js *Jobs) CountDiscarded(task *record.Task, discarded record.DiscardedFiles, level uint64) {
	if discarded == (record.DiscardedFiles{}) || level < since.AccountedFiles {
		return
	}
	// The fingerprint, by which other jobs reuse this result, keeps the number too. A fingerprint
	// never changes, so the task gets a copy.
	if f := task.Options.FingerprintOrNil(); f != nil {
		changed := *f
		changed.Discarded = discarded
		task.Options.Fingerprint = &changed
	}
	if job := js.open[task.Job]; job != nil {
		job.Discarded.Count += min(discarded.Count, math.MaxInt64-job.Discarded.Count)
		job.Discarded.More = job.Discarded.More || discarded.More
		js.Touch(job)
	}
}

// Limits of second attempts. A slow task can get one beside its first attempt, on another worker.
const (
	// MaxMishaps is the number of attempts that can fail or be lost beside another one, until the
	// task gets no more second attempts.
	MaxMishaps = 4
	// secondPause is the time between the end of one of two attempts and the start of another
	// second attempt.
	secondPause = record.Second
)

// MayHaveSecond reports whether the state of a task allows a second attempt at the log time now.
// The argument can be the record of a second attempt itself, which gets none.
func (ts Tasks) MayHaveSecond(task *record.Task, now int64, level uint64) bool {
	speculation := task.Speculation()
	// A second attempt has the ID of its task, but is not the record in byID.
	isOnlyAttempt := ts.byID[task.ID] == task && speculation.Second == nil
	// Two attempts must not share a namespace, or a folder of the client.
	isPrivate := task.Namespace == "" && len(task.Places) == 0 && task.Options.Folder() == ""
	// A task that survives no lost attempt must not run twice. A suspect task may have caused the
	// loss of workers, and must run alone.
	isRepeatable := task.LossLimit() > 1 && !task.Suspect(level) && speculation.Mishaps < MaxMishaps
	hasPaused := now >= speculation.Ended+secondPause
	return isOnlyAttempt && isPrivate && isRepeatable && !task.Cancelling && hasPaused
}
