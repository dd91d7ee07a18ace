package record

import (
	"farm/internal/base/wire"
	"farm/scheduler/since"
)

// This file has the ways in which a job ends early or goes away: its limit of failed inputs, the
// handling of its failed tasks, and its removal. A "position" is the number of an input in its job.

// Stop is the limit of a job's failed inputs, and its progress towards that limit.
type Stop struct {
	After   uint32 // number of failed inputs that stops the job; 0: no number does
	Failed  uint32 // failed inputs that count; after the limit is reached, those up to At
	Reached bool
	At      uint64 // if Reached: position of the last input that the job runs

	SweepFrom uint64 // live tasks from this Order on may have to be cancelled; 0 if none
	Retried   uint64 // live tasks that replace failed inputs
}

// MaxStopAfter is the greatest limit of failed inputs.
const MaxStopAfter = 100_000

func (s *Stop) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(s.After))
	b = wire.AppendUint(b, uint64(s.Failed))
	b = wire.AppendBool(b, s.Reached)
	b = wire.AppendUint(b, s.At)
	b = wire.AppendUint(b, s.SweepFrom)
	return wire.AppendUint(b, s.Retried)
}

func readStop(r *wire.Reader) Stop {
	return Stop{After: uint32(r.Uint()), Failed: uint32(r.Uint()), Reached: r.Bool(), At: r.Uint(), SweepFrom: r.Uint(), Retried: r.Uint()}
}

// LimitFailures sets Stop.After of a job. A job that had no limit counts from now on. One that has
// reached its limit stays stopped, and a finished one keeps the limit for its retries.
// LimitFailures needs the level JobRules.
type LimitFailures struct {
	ID        string
	StopAfter uint32
}

// AppendTo implements Command.
func (c *LimitFailures) AppendTo(b []byte) []byte {
	b = append(b, cmdLimitFailures)
	b = wire.AppendString(b, c.ID)
	return wire.AppendUint(b, uint64(c.StopAfter))
}

// CountsFailureAt reports whether a failure of the input at a position counts towards the job's
// limit of failed inputs.
func (j *Job) CountsFailureAt(position uint64) bool {
	return j.Stop.After > 0 && !j.Cancelled && (!j.Stop.Reached || position < j.Stop.At)
}

// RecordRetried records that a task of the job has become live. Until the tasks that replace failed
// inputs have ended, it is unknown where the job stops, so its fold waits for them.
func (j *Job) RecordRetried(task *Task, level uint64) {
	if level >= since.JobRules && !task.RetriedInput().isEmpty() { // the task replaces a failed input
		j.Stop.Retried++
	}
}

// CutsOff reports whether a job gives up a task. A cancelled job gives up all. A job that has
// reached its limit of failed inputs keeps its fold tasks, and the tasks that begin at or before
// Stop.At.
func (j *Job) CutsOff(task *Task) bool {
	if j.Cancelled {
		return true
	}
	if !j.Stop.Reached || task.FoldOf != "" {
		return false
	}
	inputs := task.InputSpan() // empty for a subtask
	return inputs.isEmpty() || inputs.First > j.Stop.At
}

// CancelsInPortions reports whether later entries must cancel tasks of a job, or drop its results.
func (j *Job) CancelsInPortions(level uint64) bool {
	// SweepFrom is not 0 while a cancelled or stopped job has tasks left to cancel.
	return j.Stop.SweepFrom != 0 || j.DropsResults(level)
}

// A job needs its failed and cancelled tasks. A failed batch has the results of its other inputs,
// a retry takes the inputs from its body, and readers find each task from the inputs of the task
// before it. So such a task keeps its record for as long as the job does, and only records its
// handling.
//
// For example, input 7 fails in the batch night.6, which has the inputs 6 to 9. "farm job retry"
// creates the task night.6/1/r1, and night.6 is Replaced. A later "farm task remove night.6" makes
// it Dismissed. The results of the inputs 6, 8 and 9 are readable all the time.
//
// [IDHold] says whether a new task can take the ID of a removed one.
//
// A failed task is "parked" while it awaits a retry or a removal. Below the level KeptFailures, a
// replaced task stays parked, and a removal deletes its record.

// Handling records how a failed or cancelled task of a job was dealt with, if at all.
type Handling uint8

// The values of Handling. Records have these numbers.
const (
	Unhandled Handling = iota
	Replaced           // a retry of its job has replaced it, so it is not parked
	Dismissed          // a user has removed it, so it is not parked, and only its job lists it
)

// prefixHandling is the prefix of a Handling in the record of its task.
//
// Every reader of a task's record must look for each such prefix, in a fixed order. So do not add
// another one. The next field of a task gets a tag instead, like the fields of RunState.
const prefixHandling = 112

func (h Handling) append(b []byte) []byte {
	if h == Unhandled {
		return b
	}
	return append(b, prefixHandling, byte(h))
}

// readHandling returns Unhandled if the record of a task does not continue with the prefix.
func readHandling(r *wire.Reader) (Handling, error) {
	if !skipPrefix(r, prefixHandling) {
		return Unhandled, nil
	}
	handling := Handling(r.Byte())
	if handling == Unhandled || handling > Dismissed {
		return handling, wire.ErrCorrupt
	}
	return handling, nil
}

// ListedFor reports whether a list of tasks can show a task with this handling. The arguments tell
// by what the list is filtered.
func (h Handling) ListedFor(byJob, byState bool) bool {
	return h != Dismissed || (byJob && !byState)
}

// RemoveJob removes a finished job with its tasks and everything that they hold. If the removal has
// begun already, the code is Duplicate. RemoveJob needs the level RemovedJobs.
type RemoveJob struct{ ID string }

// AppendTo implements Command.
func (c *RemoveJob) AppendTo(b []byte) []byte {
	return wire.AppendString(append(b, cmdRemoveJob), c.ID)
}

// IDHold tells how firmly an earlier task holds its ID against a new submission with the same ID.
type IDHold uint8

// The values of IDHold.
const (
	Answering IDHold = iota // the earlier task answers, and nothing runs again
	Yielding                // a new task replaces the earlier one
	Refusing                // the submission fails, because the job still needs the earlier task
)
