package record

import (
	"strings"

	"farm/scheduler/since"
)

// A subtask gets its ID from its parent, so those of the job "sim" have IDs such as sim.1/0, and
// the removal of the job takes them along. But a user can also give the ID sim.1 to a loop, to a
// task, or to the part of a step. Their parts, messages and subtasks have IDs of the same form, and
// nothing to do with the job.
//
// The parent may have expired before the removal, so such an unrelated task gets a flag when it is
// created. The flag is on the unrelated tasks because tasks from below the level RecordedDescent
// have none, and must still go with their jobs.

// MarkUnrelatedID marks a new task if its ID names a job from which it does not come. parent can be
// nil.
func (t *Task) MarkUnrelatedID(parent *Task, level uint64) {
	job := jobInID(t.ID)
	if level < since.RecordedDescent || job == "" || job == t.Job {
		return
	}
	comesFromJob := parent != nil && (parent.Job == job || parent.DescendsFrom(job, level))
	if !comesFromJob {
		t.EnsureOptions().unrelatedID = true
	}
}

// DescendsFrom reports whether a task has derived its ID from a task of the job.
func (t *Task) DescendsFrom(job string, level uint64) bool {
	if jobInID(t.ID) != job {
		return false
	}
	if level < since.RecordedDescent {
		return true
	}
	isMarked := t.Options != nil && t.Options.unrelatedID
	// These facts reveal most unrelated tasks from earlier levels, which lack the flag. A
	// descendant of a job's task has a parent, belongs to no step, and has no Origin, the client's
	// task that has caused a message.
	isOfOtherWork := !t.isSubtask() || t.Link() != nil || t.Origin() != ""
	return !isMarked && !isOfOtherWork
}

// jobInID returns JOB for an ID of the form JOB.POSITION/REST, and "" for any other ID.
func jobInID(id string) string {
	root, _, isDerived := strings.Cut(id, "/")
	if !isDerived {
		return ""
	}
	stem := strings.TrimRight(root, "0123456789")
	job, hasDot := strings.CutSuffix(stem, ".")
	if hasPosition := stem != root; !hasDot || !hasPosition {
		return ""
	}
	return job
}
