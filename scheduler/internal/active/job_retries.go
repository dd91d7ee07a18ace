package active

import (
	"cmp"
	"encoding/binary"

	"farm/internal/base/wire"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// UnfinishedTasks has the finished tasks that a retry of their job must handle: those that have not
// succeeded, and those whose results are not folded. Each has a record e/<job>/<order>, and none is
// in memory.
type UnfinishedTasks struct{ rec record.Records }

// NewUnfinishedTasks returns the table in the given records.
func NewUnfinishedTasks(rec record.Records) UnfinishedTasks { return UnfinishedTasks{rec} }

// CountInputs updates a job that counts its inputs after the end of a task. It records the task if
// a retry must handle it. owed means that the task has results which are not folded.
func (l UnfinishedTasks) CountInputs(j *record.Job, t *record.Task, owed bool) {
	if t.FoldOf == "" && t.Parent == "" { // tasks from other tasks have no inputs of the job
		j.Done += t.InputsDone
	}
	if t.State != record.Succeeded || owed {
		l.Add(j, t, owed)
	}
}

// Add records a task for a retry of its job. The record is removed when the task is
// replaced or the job expires.
func (l UnfinishedTasks) Add(j *record.Job, t *record.Task, owed bool) {
	b := wire.AppendBool([]byte{record.RecordVersion}, owed)
	b = wire.AppendBool(b, t.State != record.Succeeded && t.InputsDone > 0)
	l.rec.Put(unfinishedKey(j.ID, t.Order), wire.AppendString(b, t.ID))
}

// Has reports whether a retry of the job must handle a task.
func (l UnfinishedTasks) Has(job string, t *record.Task) bool {
	return l.rec.Get(unfinishedKey(job, t.Order)) != nil
}

// Get returns the record of a task. there is false if no retry of the job must handle it.
func (l UnfinishedTasks) Get(job string, t *record.Task) (u record.Unfinished, there bool) {
	key := unfinishedKey(job, t.Order)
	b := l.rec.Get(key)
	if b == nil {
		return u, false
	}
	return mustUnfinished(key, b), true
}

// List returns up to limit tasks of a job whose Order is at least from.
func (l UnfinishedTasks) List(job string, from uint64, limit int) []record.Unfinished {
	var out []record.Unfinished
	l.rec.Scan("e/"+job+"/", unfinishedKey(job, from), func(key string, value []byte) bool {
		if len(out) < limit {
			out = append(out, mustUnfinished(key, value))
		}
		return len(out) < limit
	})
	return out
}

// Remove forgets the task of a job with the given Order.
func (l UnfinishedTasks) Remove(job string, order uint64) { l.rec.Delete(unfinishedKey(job, order)) }

// maxRemovedUnfinished is the number of unfinished tasks that one call of RemoveExpired
// removes, to limit the work for a log entry.
const maxRemovedUnfinished = 64

// RemoveExpired removes the records of unfinished tasks of an expired job. It returns false if
// more are left.
func (l UnfinishedTasks) RemoveExpired(job string) bool {
	list := l.List(job, 0, maxRemovedUnfinished)
	for _, u := range list {
		l.Remove(job, u.Order)
	}
	return len(list) < maxRemovedUnfinished
}

// RetryAloneAllowed checks whether a failed task of a job can be retried on its own. This is
// impossible if other tasks have replaced it. It is also impossible if some of its inputs have
// results, because the job would fold them twice.
func (l UnfinishedTasks) RetryAloneAllowed(j *record.Job, t *record.Task) record.Result {
	// Only a job that counts its inputs records its unfinished tasks.
	if !j.Counted() {
		return record.Result{Code: record.OK}
	}
	u, there := l.Get(j.ID, t)
	if !there {
		return record.Refuse(record.Conflict, "other tasks replaced task %s when its job %s was retried", t.ID, j.ID)
	}
	if u.HasResults() {
		return record.Refuse(record.Conflict, `task %s has results for some of its inputs: use "farm job retry %s"`, t.ID, j.ID)
	}
	return record.Result{Code: record.OK}
}

// CountLostResults counts a failed fold for a job that ends although some results have expired
// before a retry could fold them.
func (l UnfinishedTasks) CountLostResults(j *record.Job, level uint64) {
	// Round is the number of retries of the job. If the job has no failure but still an unfinished
	// task, no retry could fold that task's results.
	if level >= since.WholeJobs && j.Round > 0 && !j.Cancelled && j.Failed+j.FoldFailed == 0 && len(l.List(j.ID, 0, 1)) > 0 {
		j.Folds++
		j.FoldFailed++
	}
}

// Scan calls visit with the tasks of a job by their Order, until it returns false.
func (l UnfinishedTasks) Scan(job string, visit func(record.Unfinished) bool) {
	l.rec.Scan("e/"+job+"/", "", func(key string, value []byte) bool { return visit(mustUnfinished(key, value)) })
}

func unfinishedKey(job string, order uint64) string {
	return "e/" + job + "/" + string(binary.BigEndian.AppendUint64(nil, order))
}

func mustUnfinished(key string, value []byte) record.Unfinished {
	r := wire.NewReader(value)
	r.Byte()
	u := record.Unfinished{Owed: r.Bool(), Part: r.Bool(), Task: r.String()}
	if r.Done() != nil || len(key) < 8 {
		panic("scheduler: a failed task of a job: " + r.Done().Error())
	}
	u.Order = binary.BigEndian.Uint64([]byte(key[len(key)-8:]))
	return u
}

// RoundAllowed checks whether a retry of a job can begin or continue with task t. The retries of a
// job are its rounds, and Job.Round is the number of the newest.
func (l *Jobs) RoundAllowed(c *record.Replace, j *record.Job, t *record.Task, level uint64) record.Result {
	switch {
	case level >= since.WholeJobs && j.Cancelled && j.LacksEnd():
		return record.Refuse(record.Conflict, "job %s is cancelled, and lacks the end of its input", j.ID)
	case level >= since.WholeJobs && j.Cancelled && c.Round == j.Round:
		return record.Refuse(record.Conflict, "job %s was cancelled during its retry", j.ID)
	case j.LacksBegin():
		return record.Refuse(record.Conflict, "the fold of job %s has not begun", j.ID)
	case j.Stop.Reached && !j.Resuming && j.Finished == 0:
		return StillStopping(j)
	// RetryUpTo is the Order of the newest task that the present retry can replace.
	case c.Round == j.Round && c.Round > 0 && t.Order <= j.RetryUpTo:
		return record.Result{Code: record.OK}
	case c.Round != j.Round+1:
		return record.Refuse(record.Stale, "round %d of job %s is not for task %s", c.Round, j.ID, t.ID)
	}
	return l.NextRoundAllowed(j)
}

// NextRoundAllowed checks whether another retry of a job can begin.
func (l *Jobs) NextRoundAllowed(j *record.Job) record.Result {
	switch {
	// Resuming is set while a retry brings back the tasks of a cancelled job.
	case !j.Sealed && !j.Resuming:
		return record.Refuse(record.Conflict, "job %s is still being submitted", j.ID)
	case j.Cancelled && j.Finished == 0:
		return record.Refuse(record.Conflict, "job %s is being cancelled", j.ID)
	case j.Finished != 0 && len(l.open) >= record.MaxJobs:
		return record.Crowded("%d jobs are open, which is the limit", len(l.open))
	}
	return record.Result{Code: record.OK}
}

// LeftToRetry reports whether the current retry of a job has not handled all tasks yet.
func (l Tasks) LeftToRetry(j *record.Job, level uint64) (left bool) {
	l.rec.Scan("e/"+j.ID+"/", "", func(key string, value []byte) bool {
		u := mustUnfinished(key, value)
		left = u.Order <= j.RetryUpTo && l.TaskToRetry(u, level) != nil
		return !left && u.Order <= j.RetryUpTo
	})
	return left
}

// TaskToRetry is like UnfinishedTask, but also returns nil for a fold task whose results are no
// longer kept.
func (l Tasks) TaskToRetry(u record.Unfinished, level uint64) *record.Task {
	t := l.UnfinishedTask(u)
	if t == nil || l.LacksResultsToFold(t, level) {
		return nil
	}
	return t
}

// UnfinishedTask returns the task of u, or nil if it was removed. Another task can have the same ID
// by then.
func (l Tasks) UnfinishedTask(u record.Unfinished) *record.Task {
	if t := l.Find(u.Task); t != nil && t.Order == u.Order {
		return t
	}
	return nil
}

// Resized returns the requirements of the tasks that replace t, or nil if they keep those of t. The
// retry of a job can ask for other CPUs and memory, so that inputs which ran out of memory get
// more. A fold asks for nothing.
func (l Queues) Resized(c *record.Replace, t *record.Task, level uint64) (*record.Requirements, record.Result) {
	if !c.Resizes() || len(c.Items) == 0 || t.FoldOf != "" {
		return nil, record.Result{Code: record.OK}
	}
	o := record.TaskOptions{Requires: &record.Requirements{}}
	if old := t.Requirements(); old != nil {
		o.Requires.Amounts, o.Requires.Duration = old.Amounts, old.Duration
	}
	if t.Options != nil {
		o.Key = t.Options.Key
	}
	o.Requires.CPUs, o.Requires.Memory = cmp.Or(c.CPUs, o.Requires.CPUs), cmp.Or(c.Memory, o.Requires.Memory)
	return o.Requires, l.RequirementsAllowed(&o, level)
}
