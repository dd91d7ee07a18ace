package active

import (
	"cmp"
	"encoding/binary"

	"farm/internal/base/wire"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// The retry of a job replaces each task that has not succeeded by new tasks, one for each input
// without a result. It also folds the results that the job has not folded yet. The retries of a job
// are its rounds, and Job.Round is the number of the newest. This file has the list of the tasks
// that a retry must handle, and the checks of a retry.

// UnfinishedTasks has the tasks that have ended, but whose work is unfinished: they have not
// succeeded, or their results are not folded. Each has a record e/<job>/<order>, and none is in
// memory. Only a job that counts its inputs records such tasks.
type UnfinishedTasks struct{ rec record.Records }

// NewUnfinishedTasks returns the table in the given records.
func NewUnfinishedTasks(rec record.Records) UnfinishedTasks { return UnfinishedTasks{rec} }

// CountInputs must follow the end of a task in a job that counts its inputs. It counts the inputs
// that have got results, and records the task if a retry must handle it.
func (u UnfinishedTasks) CountInputs(job *record.Job, task *record.Task, hasUnfoldedResults bool) {
	if task.FoldOf == "" && task.Parent == "" { // fold tasks and subtasks have no inputs of the job
		job.Done += task.InputsDone
	}
	if task.State != record.Succeeded || hasUnfoldedResults {
		u.Add(job, task, hasUnfoldedResults)
	}
}

// Add records a task for a retry of its job. The record is removed when the task is
// replaced or the job expires.
func (u UnfinishedTasks) Add(job *record.Job, task *record.Task, hasUnfoldedResults bool) {
	hasPartlyFailed := task.State != record.Succeeded && task.InputsDone > 0
	b := wire.AppendBool([]byte{record.RecordVersion}, hasUnfoldedResults)
	b = wire.AppendBool(b, hasPartlyFailed)
	u.rec.Put(unfinishedKey(job.ID, task.Order), wire.AppendString(b, task.ID))
}

// Has reports whether a retry of the job must handle a task.
func (u UnfinishedTasks) Has(jobID string, task *record.Task) bool {
	return u.rec.Get(unfinishedKey(jobID, task.Order)) != nil
}

// Get returns the record of a task. found is false if no retry of the job must handle it.
func (u UnfinishedTasks) Get(jobID string, task *record.Task) (entry record.Unfinished, found bool) {
	key := unfinishedKey(jobID, task.Order)
	b := u.rec.Get(key)
	if b == nil {
		return entry, false
	}
	return mustDecodeUnfinished(key, b), true
}

// List returns the first tasks of a job, up to the limit. The parameter from is the lowest Order.
func (u UnfinishedTasks) List(jobID string, from uint64, limit int) []record.Unfinished {
	var entries []record.Unfinished
	u.rec.Scan(unfinishedPrefix(jobID), unfinishedKey(jobID, from), func(key string, value []byte) bool {
		if len(entries) < limit {
			entries = append(entries, mustDecodeUnfinished(key, value))
		}
		return len(entries) < limit
	})
	return entries
}

// Remove forgets the task of a job with the given Order.
func (u UnfinishedTasks) Remove(jobID string, order uint64) {
	u.rec.Delete(unfinishedKey(jobID, order))
}

// maxRemovedUnfinished is the number of unfinished tasks that one call of RemoveExpired
// removes, to limit the work for a log entry.
const maxRemovedUnfinished = 64

// RemoveExpired removes a portion of the records of an expired job. It returns false if more may be
// left.
func (u UnfinishedTasks) RemoveExpired(jobID string) bool {
	list := u.List(jobID, 0, maxRemovedUnfinished)
	for _, entry := range list {
		u.Remove(jobID, entry.Order)
	}
	return len(list) < maxRemovedUnfinished
}

// RetryAloneAllowed checks whether a failed task of a job can be retried on its own. This is
// impossible if other tasks have replaced it. It is also impossible if some of its inputs have
// results, because the job would fold them twice.
func (u UnfinishedTasks) RetryAloneAllowed(job *record.Job, task *record.Task) record.Result {
	if !job.Counted() { // it records no unfinished tasks
		return record.Result{Code: record.OK}
	}
	entry, found := u.Get(job.ID, task)
	if !found {
		return record.Refuse(record.Conflict, "other tasks replaced task %s when its job %s was retried", task.ID, job.ID)
	}
	if entry.HasResults() {
		return record.Refuse(record.Conflict, `task %s has results for some of its inputs: use "farm job retry %s"`, task.ID, job.ID)
	}
	return record.Result{Code: record.OK}
}

// CountLostResults counts a failed fold for a job that ends although some results have expired
// before a retry could fold them.
func (u UnfinishedTasks) CountLostResults(job *record.Job, level uint64) {
	wasRetried := job.Round > 0
	if level < since.WholeJobs || !wasRetried || job.NeedsRetry() {
		return
	}
	// The job has no failure. So if it still has an unfinished task, no retry could fold its
	// results.
	if len(u.List(job.ID, 0, 1)) > 0 {
		job.Folds++
		job.FoldFailed++
	}
}

// Scan calls visit with the tasks of a job by their Order, until it returns false.
func (u UnfinishedTasks) Scan(jobID string, visit func(record.Unfinished) bool) {
	u.rec.Scan(unfinishedPrefix(jobID), "", func(key string, value []byte) bool { return visit(mustDecodeUnfinished(key, value)) })
}

func unfinishedKey(jobID string, order uint64) string {
	return unfinishedPrefix(jobID) + string(binary.BigEndian.AppendUint64(nil, order))
}

func unfinishedPrefix(jobID string) string { return "e/" + jobID + "/" }

func mustDecodeUnfinished(key string, value []byte) record.Unfinished {
	r := wire.NewReader(value)
	r.Byte() // the format
	entry := record.Unfinished{Owed: r.Bool(), Part: r.Bool(), Task: r.String()}
	if r.Done() != nil || len(key) < keyNumberBytes {
		panic("scheduler: a failed task of a job: " + r.Done().Error())
	}
	entry.Order = trailingNumber(key)
	return entry
}

// RoundAllowed checks whether a Replace for a task can continue the present retry of its job, or
// begin the next one.
func (js *Jobs) RoundAllowed(cmd *record.Replace, job *record.Job, task *record.Task, level uint64) record.Result {
	if level >= since.WholeJobs && job.Cancelled {
		if job.LacksEnd() {
			return record.Refuse(record.Conflict, "job %s is cancelled, and lacks the end of its input", job.ID)
		}
		if cmd.Round == job.Round {
			return record.Refuse(record.Conflict, "job %s was cancelled during its retry", job.ID)
		}
	}
	switch {
	case job.LacksBegin():
		return record.Refuse(record.Conflict, "the fold of job %s has not begun", job.ID)
	// Resuming is set while a retry brings back the tasks of a cancelled job.
	case job.Stop.Reached && !job.Resuming && isOpen(job):
		return RefuseRetryWhileStopping(job)
	// The command continues the present retry, which can replace the tasks up to the Order
	// RetryUpTo.
	case cmd.Round == job.Round && cmd.Round > 0 && task.Order <= job.RetryUpTo:
		return record.Result{Code: record.OK}
	case cmd.Round != job.Round+1:
		return record.Refuse(record.Stale, "round %d of job %s is not for task %s", cmd.Round, job.ID, task.ID)
	}
	return js.NextRoundAllowed(job)
}

// NextRoundAllowed checks whether another retry of a job can begin.
func (js *Jobs) NextRoundAllowed(job *record.Job) record.Result {
	switch {
	case !job.Sealed && !job.Resuming:
		return record.Refuse(record.Conflict, "job %s is still being submitted", job.ID)
	case job.Cancelled && isOpen(job):
		return record.Refuse(record.Conflict, "job %s is being cancelled", job.ID)
	case !isOpen(job) && len(js.open) >= record.MaxJobs: // the retry would open it again
		return record.RefuseTemporarily("%d jobs are open, which is the limit", len(js.open))
	}
	return record.Result{Code: record.OK}
}

// LeftToRetry reports whether the current retry of a job has not handled all tasks yet.
func (ts Tasks) LeftToRetry(job *record.Job, level uint64) (left bool) {
	ts.rec.Scan(unfinishedPrefix(job.ID), "", func(key string, value []byte) bool {
		entry := mustDecodeUnfinished(key, value)
		if entry.Order > job.RetryUpTo { // this and all later tasks belong to the next retry
			return false
		}
		left = ts.TaskToRetry(entry, level) != nil
		return !left
	})
	return left
}

// TaskToRetry is like UnfinishedTask, but also returns nil for a fold task whose results are no
// longer kept.
func (ts Tasks) TaskToRetry(entry record.Unfinished, level uint64) *record.Task {
	task := ts.UnfinishedTask(entry)
	if task == nil || ts.LacksResultsToFold(task, level) {
		return nil
	}
	return task
}

// UnfinishedTask returns the task of an entry, or nil if that task was removed. Another task can
// have the same ID by then.
func (ts Tasks) UnfinishedTask(entry record.Unfinished) *record.Task {
	if task := ts.Find(entry.Task); task != nil && task.Order == entry.Order {
		return task
	}
	return nil
}

// ResizedRequirements returns the requirements of the tasks that replace a task, or nil if they keep its
// requirements. The retry of a job can ask for other CPUs and memory, so that inputs which ran out
// of memory get more. A fold task asks for nothing.
func (q Queues) ResizedRequirements(cmd *record.Replace, task *record.Task, level uint64) (*record.Requirements, record.Result) {
	if !cmd.Resizes() || len(cmd.Items) == 0 || task.FoldOf != "" {
		return nil, record.Result{Code: record.OK}
	}
	requires := &record.Requirements{}
	if old := task.Requirements(); old != nil {
		requires.Amounts, requires.Duration = old.Amounts, old.Duration
	}
	requires.CPUs = cmp.Or(cmd.CPUs, requires.CPUs)
	requires.Memory = cmp.Or(cmd.Memory, requires.Memory)
	options := record.TaskOptions{Requires: requires}
	if task.Options != nil {
		options.Key = task.Options.Key // tasks with keys have a lower limit of different requirements
	}
	return requires, q.RequirementsAllowed(&options, level)
}
