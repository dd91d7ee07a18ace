package record

import (
	"cmp"

	"farm/internal/base/wire"
	"farm/scheduler/since"
)

// "farm job retry" runs the inputs of a job again that have no result. The leader turns it into a
// series of Replace commands, at least one for each [Unfinished] task. Each retry of a job is
// called a round.

// Replace is a step in the retry of a job. It replaces a task that did not succeed by new
// tasks, one for each input without a result. The old task keeps its outcome, but the job
// does not count it. If results of the old task are not folded yet, Replace also creates the
// fold task. A task with many inputs needs several commands, and the last one has Last set.
//
// Round is the number of the retry. The first Replace with a new Round opens the job again. It also
// determines the tasks that this retry can replace: the tasks that had failed by then. A repeated
// client call therefore continues the same retry.
//
// The retry of a cancelled job has two further steps: a Replace without a Task begins it, and one
// without Items lets a cancelled task run again as it is.
type Replace struct {
	Job   string
	Round uint64
	Task  string
	Items []Replacement
	Last  bool
	// CPUs and Memory, unless they are 0, replace the requirements of the task in its Items. They
	// need the level Resources.
	CPUs   uint32
	Memory int64
	// Timeout, unless it is 0, replaces the timeout of the task in its Items. Checkpoints is empty,
	// or has for each item the index of the task's input whose checkpoint it takes over. Both need
	// the level ContinuedRetries. From the level RaisedLimits on, Timeout also applies to a
	// cancelled task that runs again as it is.
	Timeout     int64
	Checkpoints []uint32

	Refolds bool // the job must fold all its results again; it needs a FoldPlan
}

// Replacement is a task that replaces another one. It has the same options.
type Replacement struct {
	ID   string // ID of the job, a '/' and more; clients cannot use such IDs
	Body []byte
}

// MaxReplacements is the greatest number of Items in one Replace.
const MaxReplacements = 1024

// AppendTo implements Command.
func (c *Replace) AppendTo(b []byte) []byte {
	b = c.appendContinued(c.appendExtension(b))
	if c.Resizes() {
		b = append(b, cmdResized)
		b = wire.AppendUint(b, uint64(c.CPUs))
		b = wire.AppendInt(b, c.Memory)
	}
	b = wire.AppendString(append(b, CmdReplace), c.Job)
	b = wire.AppendUint(b, c.Round)
	b = wire.AppendString(b, c.Task)
	b = wire.AppendBool(b, c.Last)
	b = wire.AppendUint(b, uint64(len(c.Items)))
	for _, item := range c.Items {
		b = wire.AppendBytes(wire.AppendString(b, item.ID), item.Body)
	}
	return b
}

func readReplace(r *wire.Reader) *Replace {
	c := &Replace{Job: r.String(), Round: r.Uint(), Task: r.String(), Last: r.Bool()}
	for range r.Count() {
		c.Items = append(c.Items, Replacement{ID: r.String(), Body: r.Bytes()})
	}
	return c
}

// Unfinished is a task of a job that a retry must replace, or whose results are not folded yet.
type Unfinished struct {
	Order uint64 // Task.Order
	Task  string
	Owed  bool // its results are not folded yet
	Part  bool // it failed, but some of its inputs have results
}

// HasResults reports whether some inputs of the task have results.
func (u Unfinished) HasResults() bool { return u.Part || u.Owed }

// Replaces reports whether the task, which has the ID of a Replacement, comes from a retry of old.
// The Replace that names this ID is then a repetition.
func (t *Task) Replaces(old *Task) bool { return t.Job == old.Job && t.Order > old.Order }

// InputEnd tells whether a job has received the end of its input.
type InputEnd uint8

// The values of InputEnd.
const (
	EndUnknown InputEnd = iota // the job is not cancelled, or it was cancelled below the level WholeJobs
	EndReceived
	EndMissing
)

// LacksEnd reports whether the job may have further inputs that it has not received.
func (j *Job) LacksEnd() bool {
	// A cancellation seals the job too, so only AtCancel tells whether its client had done so.
	return !j.Sealed || (j.Cancelled && j.AtCancel != EndReceived)
}

// foldAtAfterOldCancel is the value with which a cancellation overwrites Job.FoldAt below the level
// WholeJobs.
const foldAtAfterOldCancel = LastPosition - 1

// BeginRound begins a retry of the job. newestOrder is the Order of the newest task. The retry can
// replace only the tasks up to that one.
func (j *Job) BeginRound(round, newestOrder, level uint64) {
	if j.Cancelled && level >= since.WholeJobs {
		j.Sealed, j.Resuming = !j.LacksEnd(), true // the job stays sealed only if it has all its inputs
		// An old cancellation has overwritten FoldAt, the position of the next result to fold. So
		// the job folds in order when all tasks have ended.
		if j.FoldAt == foldAtAfterOldCancel {
			j.FoldAt = 0
		}
	}
	// In an ordered job, retried inputs keep their turn. So the fold must know all of them before
	// it takes the first.
	if j.hasEnded() && j.KeepsPositions(level) {
		j.Resuming = true
	}
	j.Round, j.RetryUpTo = round, newestOrder
	j.Cancelled, j.AtCancel = false, EndUnknown
}

// The retry of a job can give its tasks another timeout, and lets them continue from the
// checkpoints of their inputs.

// hasContinuedFields reports whether the command has fields of the level ContinuedRetries.
func (c *Replace) hasContinuedFields() bool { return c.Timeout != 0 || len(c.Checkpoints) > 0 }

// appendContinued appends Timeout and Checkpoints behind their prefix, unless both are empty.
func (c *Replace) appendContinued(b []byte) []byte {
	if !c.hasContinuedFields() {
		return b
	}
	b = append(b, cmdContinued)
	b = wire.AppendInt(b, c.Timeout)
	b = wire.AppendUint(b, uint64(len(c.Checkpoints)))
	for _, input := range c.Checkpoints {
		b = wire.AppendUint(b, uint64(input))
	}
	return b
}

// decodeContinued decodes the timeout and the checkpoints of a Replace, and the Replace.
func decodeContinued(r *wire.Reader) (Command, error) {
	timeout := r.Int()
	var checkpoints []uint32
	for range r.Count() {
		checkpoints = append(checkpoints, uint32(r.Uint()))
	}
	cmdType := r.Byte()
	isEmpty := timeout == 0 && checkpoints == nil
	canFollow := cmdType == CmdReplace || cmdType == cmdResized
	if isEmpty || !canFollow {
		return nil, wire.ErrCorrupt
	}
	cmd, err := DecodeCommandOfType(r, cmdType)
	if err != nil {
		return nil, err
	}
	c := cmd.(*Replace)
	c.Timeout, c.Checkpoints = timeout, checkpoints
	return c, nil
}

// ContinuedAllowed checks the timeout and the checkpoints of a command.
func (c *Replace) ContinuedAllowed(level uint64) Result {
	switch {
	case c.hasContinuedFields() && level < since.ContinuedRetries:
		return Refuse(Invalid, "a retry can change the timeout and keep checkpoints only from feature level %d on", since.ContinuedRetries)
	case c.Timeout < 0:
		return Refuse(Invalid, "the timeout of a retry cannot be negative")
	case len(c.Checkpoints) > 0 && len(c.Checkpoints) != len(c.Items):
		return Refuse(Invalid, "the retry names %d checkpoints for %d tasks", len(c.Checkpoints), len(c.Items))
	}
	return Result{Code: OK}
}

// RaiseRetries raises Job.LeastRetries. A retry goes to another worker, so a job that a broken
// machine has spoiled can then be finished. A finished job keeps the number for its next retry.
// RaiseRetries needs the level RaisedRetries.
type RaiseRetries struct {
	ID      string
	Retries uint32
}

// AppendTo implements Command.
func (c *RaiseRetries) AppendTo(b []byte) []byte {
	b = append(b, cmdRaiseRetries)
	b = wire.AppendString(b, c.ID)
	return wire.AppendUint(b, uint64(c.Retries))
}

// Resizes reports whether the command asks for other CPUs or memory.
func (c *Replace) Resizes() bool { return c.CPUs != 0 || c.Memory != 0 }

// decodeResized decodes the CPUs and the memory of a Replace, and the Replace.
func decodeResized(r *wire.Reader) (Command, error) {
	cpus, memory := uint32(r.Uint()), r.Int()
	if (cpus == 0 && memory == 0) || r.Byte() != CmdReplace {
		return nil, wire.ErrCorrupt
	}
	c := readReplace(r)
	c.CPUs, c.Memory = cpus, memory
	return c, nil
}

// A retry can give the inputs of a job more time, also those whose cancelled task runs again as it
// is. The job records the limits that its retries have changed, because its first tasks still have
// the old ones.

// ChangedLimits has the newest values that retries have given to the inputs of a job. A field is 0
// if none has changed it.
type ChangedLimits struct {
	Timeout int64
	CPUs    uint32
	Memory  int64
}

func (l ChangedLimits) append(b []byte) []byte {
	if l == (ChangedLimits{}) {
		return b
	}
	b = wire.AppendInt(append(b, prefixChangedLimits), l.Timeout)
	return wire.AppendInt(wire.AppendUint(b, uint64(l.CPUs)), l.Memory)
}

func readChangedLimits(r *wire.Reader) ChangedLimits {
	return ChangedLimits{Timeout: r.Int(), CPUs: uint32(r.Uint()), Memory: r.Int()}
}

// ApplyLimits gives a task that runs for a retry of the job the timeout of the command, and records
// the command's limits.
func (j *Job) ApplyLimits(cmd *Replace, task *Task, level uint64) {
	task.Timeout = cmp.Or(cmd.Timeout, task.Timeout)
	if level >= since.RaisedLimits && !task.isFold() { // a fold task has no inputs
		old := j.Changed
		j.Changed = ChangedLimits{
			Timeout: cmp.Or(cmd.Timeout, old.Timeout),
			CPUs:    cmp.Or(cmd.CPUs, old.CPUs),
			Memory:  cmp.Or(cmd.Memory, old.Memory),
		}
	}
}
