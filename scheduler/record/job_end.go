package record

import (
	"farm/internal/base/wire"
	"farm/scheduler/since"
)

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

func (p *Stop) append(b []byte) []byte {
	b = wire.AppendBool(wire.AppendUint(wire.AppendUint(b, uint64(p.After)), uint64(p.Failed)), p.Reached)
	return wire.AppendUint(wire.AppendUint(wire.AppendUint(b, p.At), p.SweepFrom), p.Retried)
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
	return wire.AppendUint(wire.AppendString(append(b, cmdLimitFailures), c.ID), uint64(c.StopAfter))
}

// CountsFailureAt reports whether a failure of the input at a position counts towards the job's
// limit of failed inputs.
func (j *Job) CountsFailureAt(position uint64) bool {
	return j.Stop.After > 0 && !j.Cancelled && (!j.Stop.Reached || position < j.Stop.At)
}

// RecordRetried records that a task of the job has become live. Until the tasks that replace failed
// inputs have ended, it is unknown where the job stops, so its fold waits for them.
func (j *Job) RecordRetried(t *Task, level uint64) {
	if level >= since.JobRules && t.RetriedInput().Count > 0 { // the task replaces a failed input
		j.Stop.Retried++
	}
}

// CutsOff reports whether a job gives up a task. A cancelled job gives up all. A job that has
// reached its limit of failed inputs keeps its fold tasks, and the tasks that begin at or before
// Stop.At.
func (j *Job) CutsOff(t *Task) bool {
	if j.Cancelled {
		return true
	}
	if !j.Stop.Reached || t.FoldOf != "" {
		return false
	}
	p := t.InputSpan()
	return p.Count == 0 || p.First > j.Stop.At // a subtask has no inputs, so Count is 0
}

func appendFailedInputs(b []byte, indexes []uint32) []byte {
	if len(indexes) == 0 {
		return b
	}
	b = wire.AppendUint(append(b, cmdFailedInputs), uint64(len(indexes)))
	for _, i := range indexes {
		b = wire.AppendUint(b, uint64(i))
	}
	return b
}

func readFailedInputs(r *wire.Reader) (indexes []uint32) {
	for range r.Count() {
		indexes = append(indexes, uint32(r.Uint()))
	}
	return indexes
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
// Below the level KeptFailures, a replaced task stays parked, which means that it still awaits a
// retry or a removal. A removal then deletes the record.

// Handling records how a failed or cancelled task of a job was dealt with, if at all.
type Handling uint8

// The values of Handling. Records have these numbers.
const (
	Unhandled Handling = iota
	Replaced           // a retry of its job has replaced it, so it is not parked
	Dismissed          // a user has removed it, so it is not parked, and only its job lists it
)

// handlingVersion is the prefix of a Handling in the record of its task.
//
// Every reader of a task's record must look for each such prefix, in a fixed order. So do not add
// another one. The next field of a task gets a tag instead, like the fields of RunState.
const handlingVersion = 112

func (x Handling) append(b []byte) []byte {
	if x == Unhandled {
		return b
	}
	return append(b, handlingVersion, byte(x))
}

// readHandling returns Unhandled if the record of a task does not continue with the prefix.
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

// ListedFor reports whether a list of tasks can show a task with this handling. hasJob and hasState
// tell whether the list is filtered by a job, and by a state.
func (x Handling) ListedFor(hasJob, hasState bool) bool {
	return x != Dismissed || (hasJob && !hasState)
}

// RemoveJob removes a finished job with its tasks and everything that they hold. If the removal has
// begun already, the code is Duplicate. RemoveJob needs the level RemovedJobs.
type RemoveJob struct{ ID string }

// AppendTo implements Command.
func (c *RemoveJob) AppendTo(b []byte) []byte {
	return wire.AppendString(append(b, cmdRemoveJob), c.ID)
}

// IDHold is the outcome of a submission whose ID belongs to an earlier task.
type IDHold uint8

// The values of IDHold.
const (
	Answering IDHold = iota // the earlier task answers, and nothing runs again
	Yielding                // a new task replaces the earlier one
	Refusing                // the submission fails, because the job still needs the earlier task
)
