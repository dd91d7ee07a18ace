package record

import (
	"slices"

	"farm/internal/base/wire"
)

// This file has the command that creates a task, and the small commands that concern a single task.

// Submit creates a task. The client chooses the ID. If a task with this ID exists, the result
// has the code Duplicate and describes the existing task.
type Submit struct {
	ID, Namespace, Job string
	Kind               Kind
	Body               []byte
	Timeout            int64 // nanoseconds; 0: the worker's default
	Retries            uint32
	Priority           int32
	Delay              int64        // nanoseconds of log time before the first attempt
	Options            *TaskOptions // nil: no options
	// Inputs is the number of the job's inputs that the task has. It is 0 if the job does not
	// count its inputs. Either all tasks of a job have it or none.
	Inputs uint64
	// Follows is the ID of a task that must exist before this one, or the code is NotFound. With
	// it, a client keeps the order of submissions that it sends at once. It needs feature level 8,
	// unless it is empty.
	Follows string
	// Awaited means that the client waits for the outcome. It needs feature level 9.
	Awaited bool
	// Unreported means that the client may wait without saying so. Awaited overrides it. It needs
	// feature level 9.
	Unreported bool
	// Step is set if the task is the part of a step without rounds, and is the ID of that step. It
	// needs feature level 9, unless it is empty.
	Step string
	// Timers are the timers from a backup. They begin together with the namespace that a Patch
	// creates, and need the level RestoredTimers.
	Timers []RestoredTimer
	// Naming tells how the ID relates to the receipts of the namespace. It needs the level
	// NamespaceReceipts, unless it is zero.
	Naming Naming

	Binding   *Binding // not encoded: makes the subtask a named timer, a request or a reply
	Scheduled bool     // not encoded: a schedule submits the task
	Attempts  uint32   // not encoded: attempts of the failed part that the task replaces
}

// SetTrace adds the trace of the submitter to a command that has not been proposed yet.
func (c *Submit) SetTrace(traceparent string) {
	if traceparent == "" || len(traceparent) > MaxTraceBytes {
		return
	}
	if c.Options == nil {
		c.Options = &TaskOptions{}
	}
	c.Options.Trace = traceparent
}

// MaxTraceBytes limits TaskOptions.Trace. It is the size of a W3C traceparent.
const MaxTraceBytes = 55

// AppendTo implements Command.
func (c *Submit) AppendTo(b []byte) []byte {
	b = c.appendExtension(b)
	if c.Follows != "" {
		b = wire.AppendString(append(b, cmdFollowing), c.Follows)
	}
	b = appendCount(b, c.Inputs)
	hasOptions := !c.Options.None()
	if hasOptions {
		b = append(b, cmdSubmitOptions)
	} else {
		b = append(b, cmdSubmit)
	}
	b = wire.AppendString(b, c.ID)
	b = wire.AppendString(b, c.Namespace)
	b = wire.AppendString(b, c.Job)
	b = append(b, byte(c.Kind))
	b = wire.AppendBytes(b, c.Body)
	b = wire.AppendInt(b, c.Timeout)
	b = wire.AppendUint(b, uint64(c.Retries))
	b = wire.AppendInt(b, int64(c.Priority))
	b = wire.AppendInt(b, c.Delay)
	if hasOptions {
		b = c.Options.Append(b)
	}
	return b
}

// readSubmit reads a Submit after its type byte, which is cmdSubmit or cmdSubmitOptions.
func readSubmit(cmdType byte, r *wire.Reader) (c *Submit, err error) {
	c = &Submit{
		ID: r.String(), Namespace: r.String(), Job: r.String(), Kind: Kind(r.Byte()), Body: r.Bytes(),
		Timeout: r.Int(), Retries: uint32(r.Uint()), Priority: int32(r.Int()), Delay: r.Int(),
	}
	if cmdType == cmdSubmitOptions {
		c.Options, err = ReadOptions(r)
	}
	return c, err
}

// decodeFollowing reads a Submit after the type byte cmdFollowing.
func decodeFollowing(r *wire.Reader) (Command, error) {
	follows := r.String()
	if follows == "" {
		return nil, wire.ErrCorrupt
	}
	c, err := decodeSubmitOf(r, cmdSubmit, cmdSubmitOptions, CmdCounted)
	if err != nil {
		return nil, err
	}
	c.Follows = follows
	return c, nil
}

// decodeSubmitOf reads a Submit that must begin with one of the type bytes.
func decodeSubmitOf(r *wire.Reader, types ...byte) (*Submit, error) {
	cmdType := r.Byte()
	if !slices.Contains(types, cmdType) {
		return nil, wire.ErrCorrupt
	}
	c, err := DecodeCommandOfType(r, cmdType)
	if err != nil {
		return nil, err
	}
	submit, ok := c.(*Submit)
	if !ok {
		return nil, wire.ErrCorrupt
	}
	return submit, nil
}

// Cancel stops a task. A queued task is cancelled at once, a running task when its worker has
// stopped it.
type Cancel struct{ ID string }

// AppendTo implements Command.
func (c *Cancel) AppendTo(b []byte) []byte { return wire.AppendString(append(b, cmdCancel), c.ID) }

// A submission says whether its client waits. Two commands correct that later.

// Detach records that the client of a deployed method has stopped waiting, so that an operator sees
// a later error. It changes no other task, and no finished call. It needs the level FinalAnswers.
type Detach struct{ ID string }

// AppendTo implements Command.
func (c *Detach) AppendTo(b []byte) []byte { return wire.AppendString(append(b, cmdDetach), c.ID) }

// Hear corrects a failure that counts as unheard, because no client seemed to wait for it. It
// records that a client has waited after all, and has got the failure. It needs the level
// RecordedSources.
type Hear struct {
	ID    string
	Order uint64 // of the failed task; a retry or a new task with the ID has another one
}

// AppendTo implements Command.
func (c *Hear) AppendTo(b []byte) []byte {
	b = append(b, cmdHear)
	b = wire.AppendString(b, c.ID)
	return wire.AppendUint(b, c.Order)
}

// RemoveTask removes a failed or cancelled task, or one with output files. If the job of the task
// still needs its record, the record stays, but lists no longer show the failure.
type RemoveTask struct{ ID string }

// AppendTo implements Command.
func (c *RemoveTask) AppendTo(b []byte) []byte {
	return wire.AppendString(append(b, cmdRemoveTask), c.ID)
}

// PurgeTask is like RemoveTask, but also removes a task that has succeeded. It needs the level
// RetentionByOutcome.
type PurgeTask struct{ ID string }

// AppendTo implements Command.
func (c *PurgeTask) AppendTo(b []byte) []byte {
	return wire.AppendString(append(b, cmdPurgeTask), c.ID)
}

// KeepReceipt stores a short note under a key, by which a client recognises a request that it
// repeats. If the token already has a note with this key, the code is Duplicate.
// KeepReceipt needs the level Receipts.
type KeepReceipt struct{ Key, Note string }

// AppendTo implements Command.
func (c *KeepReceipt) AppendTo(b []byte) []byte {
	b = append(b, cmdKeepReceipt)
	b = wire.AppendString(b, c.Key)
	return wire.AppendString(b, c.Note)
}

// TargetTask returns the ID of the task that the command changes.
func (c *Cancel) TargetTask() string { return c.ID }

// TargetTask returns the ID of the task that the command changes.
func (c *Detach) TargetTask() string { return c.ID }

// TargetTask returns the ID of the task that the command changes.
func (c *Hear) TargetTask() string { return c.ID }

// TargetTask returns the ID of the task that the command changes.
func (c *PurgeTask) TargetTask() string { return c.ID }

// TargetTask returns the ID of the task that the command changes.
func (c *RemoveTask) TargetTask() string { return c.ID }
