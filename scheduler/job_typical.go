package scheduler

import (
	"slices"

	"farm/internal/base/wire"
)

// timedVersion is the mark before the rest of the record of a job with recentDurations.
const timedVersion = 72

// timedTasks is the number of successful tasks from which a job takes its typical duration.
const timedTasks = 15

// recentDurations has the time for one input in each of the last successful tasks of a job, in nanoseconds.
type recentDurations struct {
	list  [timedTasks]int64 // the oldest first
	count int
}

// add counts a task of the job that has just ended.
func (d *recentDurations) add(t *TaskRecord) {
	if t.State != Succeeded || t.Attempt == 0 || !t.hasInputsOfJob() {
		return
	}
	if d.count == timedTasks {
		d.count = copy(d.list[:], d.list[1:])
	}
	d.list[d.count] = max((t.Finished-t.Began())/t.inputCount(), 1)
	d.count++
}

func (d *recentDurations) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(d.count))
	for _, took := range d.list[:d.count] {
		b = wire.AppendInt(b, took)
	}
	return b
}

func readRecentDurations(r *wire.Reader) (d recentDurations) {
	d.count = min(r.Count(), timedTasks)
	for i := range d.count {
		d.list[i] = r.Int()
	}
	return d
}

// hasInputsOfJob reports whether a client has submitted the task to a job. The other tasks of a job run other code.
func (t *TaskRecord) hasInputsOfJob() bool { return t.Job != "" && t.FoldOf == "" && t.Parent == "" }

// inputCount returns the number of inputs in a task of a job.
func (t *TaskRecord) inputCount() int64 { return int64(max(t.InputSpan().Count, 1)) }

// TypicalInput returns the median time for one input in the job's last successful tasks, in nanoseconds. It returns 0
// until a task has succeeded at the level Speculation.
func (j *Job) TypicalInput() int64 {
	if j.durations.count == 0 {
		return 0
	}
	list := j.durations.list
	slices.Sort(list[:j.durations.count])
	return list[(j.durations.count-1)/2]
}

// TypicalTask returns the time that TypicalInput predicts for all inputs of a task, up to MaxAhead. It returns 0 if that is
// unknown, as for folds and subtasks.
func (j *Job) TypicalTask(t *TaskRecord) int64 {
	if !t.hasInputsOfJob() {
		return 0
	}
	inputs := t.inputCount()
	return min(j.TypicalInput(), MaxAhead/inputs) * inputs
}
