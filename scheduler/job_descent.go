package scheduler

import "strings"

// A subtask gets its ID from its parent, so those of the job "sim" have IDs such as sim.1/0, and the
// removal of the job takes them along. But a user can also give the ID sim.1 to a loop, to a task,
// or to the part of a step. Their parts, messages and subtasks are namesakes: they have IDs of the
// same form, and nothing to do with the job.
//
// The parent may have expired before the removal, so a namesake gets a mark when it is created. The
// mark is on the namesakes because tasks from below the level recordedDescent have none, and must
// still go with their jobs.

// jobInID returns JOB for an ID of the form JOB.POSITION/REST, and "" for any other ID.
func jobInID(id string) string {
	root, _, isDerived := strings.Cut(id, "/")
	if !isDerived {
		return ""
	}
	stem := strings.TrimRight(root, "0123456789")
	job, hasDot := strings.CutSuffix(stem, ".")
	if !hasDot || stem == root {
		return ""
	}
	return job
}

// markNamesake marks a new task if its ID names a job from which it does not come. parent can be nil.
func (t *TaskRecord) markNamesake(parent *TaskRecord, level uint64) {
	job := jobInID(t.ID)
	if level < recordedDescent || job == "" || job == t.Job {
		return
	}
	comesFromJob := parent != nil && (parent.Job == job || parent.descendsFrom(job, level))
	if !comesFromJob {
		t.options().namesake = true
	}
}

// descendsFrom reports whether a task has derived its ID from a task of the job.
func (t *TaskRecord) descendsFrom(job string, level uint64) bool {
	if jobInID(t.ID) != job {
		return false
	}
	if level < recordedDescent {
		return true
	}
	isMarked := t.Options != nil && t.Options.namesake
	// These facts reveal most namesakes of earlier levels. The work of a job has no origin.
	isOfOtherWork := t.Parent == "" || t.link() != nil || t.Origin() != ""
	return !isMarked && !isOfOtherWork
}
