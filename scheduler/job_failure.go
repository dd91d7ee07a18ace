package scheduler

import "farm/internal/base/wire"

// A job needs its failed and cancelled tasks. A failed batch has the results of its other inputs,
// a retry takes the inputs from its body, and readers find each task from the inputs of the task
// before it. So such a task keeps its record for as long as the job does, and only records its
// handling.
//
// For example, input 7 fails in the batch night.6, which has the inputs 6 to 9. "farm job retry"
// creates the task night.6/1/r1, and night.6 is Replaced. A later "farm task remove night.6" makes
// it Dismissed. The results of the inputs 6, 8 and 9 are readable all the time.
//
// A new task can take the ID of some removed tasks, see job_removedid.go.
//
// Below the level keptFailures, a replaced task stays parked, and a removal deletes the record.

// Handling records how a failed or cancelled task of a job was dealt with, if at all.
type Handling uint8

// The values of Handling. Records have these numbers.
const (
	Unhandled Handling = iota
	Replaced           // a retry of its job has replaced it, so it is not parked
	Dismissed          // a user has removed it, so it is not parked, and only its job lists it
)

// handlingVersion is the mark before the rest of the record of a task with a Handling.
//
// Every reader of a task's record must look for each such mark, in a fixed order. So do not add
// another mark. The next field of a task gets a tag instead, like the fields of runState.
const handlingVersion = 112

func (x Handling) append(b []byte) []byte {
	if x == Unhandled {
		return b
	}
	return append(b, handlingVersion, byte(x))
}

// readHandling returns Unhandled if the record of a task does not continue with the mark.
func readHandling(r *wire.Reader) (Handling, error) {
	if rest := r.Rest(); len(rest) == 0 || rest[0] != handlingVersion {
		return Unhandled, nil
	}
	r.Byte()
	x := Handling(r.Byte())
	if x == Unhandled || x > Dismissed {
		return x, wire.ErrCorrupt
	}
	return x, nil
}

// Handling returns Unhandled for each task that is live, has succeeded, or has no job.
func (t *TaskRecord) Handling() Handling { return t.handling }

// ListedFor reports whether a list can show a task, given whether it selects a job and a state.
func (x Handling) ListedFor(hasJob, hasState bool) bool {
	return x != Dismissed || (hasJob && !hasState)
}

// markReplaced records that a retry of its job has replaced a finished task.
func (r *retentionStore) markReplaced(t *TaskRecord, level uint64) {
	if level >= keptFailures && t.State == Failed && t.handling == Unhandled {
		r.setHandling(t, Replaced)
	}
}

// jobKeeps reports whether the removal of a finished task must leave its record to its job.
func (l *jobTable) jobKeeps(t *TaskRecord, level uint64) bool {
	if level < keptFailures || t.Job == "" || t.State == Succeeded {
		return false
	}
	j := l.find(t.Job)
	return j != nil && j.counted() && j.Created <= t.Submitted // a later job can have the same ID
}

// dismissFailure removes a task that its job keeps. The created files go, unless they belong to results.
func (r *retentionStore) dismissFailure(t *TaskRecord) {
	if t.OutputFiles() != nil && t.inputsDone == 0 {
		r.blobs.files.release(t.Options.files, 0)
		t.Options.files = nil
	}
	r.setHandling(t, Dismissed)
}

// setHandling changes the record of a finished task, which keeps its place and its expiry.
func (r *retentionStore) setHandling(t *TaskRecord, x Handling) {
	r.parked.add(t, -1)
	t.handling = x
	r.rec.Put("t/"+t.ID, t.append(nil))
	r.announceChange(t)
}
