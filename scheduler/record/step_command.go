package record

import (
	"bytes"
	"cmp"
	"slices"

	"farm/internal/base/wire"
)

// This file has the commands that open and change a step or loop (see step.go), and the checks of
// tokens for them. It ends with the rendezvous, by which the variables that a client sets in a
// group arrive together.

// OpenStep begins a step, or continues the step with the same ID. It needs feature level 9.
//
// If tasks without a step have the IDs of the parts, an earlier client or level has begun the step.
// The code is then Duplicate, and the step gets no record.
type OpenStep struct {
	ID      string
	Group   []string
	Watched bool   // the client waits for the messages of the step; only for a step without rounds
	Resume  bool   // failed parts run again
	Rounds  uint64 // 0 for a plain step
	// Task is the task that a loop runs in each namespace and round, without ID and namespace. With
	// Resume, the failed messages run again with its program and options. A plain step, which is
	// one without rounds, has a Task only for that purpose.
	Task *Submit
	// StoreEvery is the time in nanoseconds after which a loop stores its variables. Other values
	// than 0 need feature level 10. 0 means the default interval. In a loop that has begun below
	// the level DefaultStoreIntervals, 0 means that each task commits its own changes.
	StoreEvery int64
}

// Check checks the command without the state.
func (c *OpenStep) Check(level uint64) Result {
	takesTask := c.Rounds > 0 || c.Resume
	switch {
	case !ValidID(c.ID, level):
		return Refuse(Invalid, "invalid step ID %.200q", c.ID)
	case len(c.Group) == 0 || len(c.Group) > MaxGroup:
		return Refuse(Invalid, "the step has %d namespaces, but needs 1 to %d", len(c.Group), MaxGroup)
	case c.Rounds > MaxRounds:
		return Refuse(Invalid, "the loop has %d rounds, the limit is %d", c.Rounds, MaxRounds)
	case c.Rounds > 0 && !c.Task.suitsLoop():
		return Refuse(Invalid, "a loop needs a cell or method without a job, unique key, start time, deadline or dependency")
	case c.Task != nil && (!takesTask || c.Task.Kind != Run):
		return Refuse(Invalid, "only a loop or a resumed step has a task")
	}
	seen := make(map[string]bool, len(c.Group))
	for _, name := range c.Group {
		if !ValidName(name) || seen[name] {
			return Refuse(Invalid, "the namespace name %.200q is invalid, or occurs twice in the group", name)
		}
		seen[name] = true
	}
	return Result{Code: OK}
}

// suitsLoop reports whether a submission, which can be nil, can be repeated in each round.
func (c *Submit) suitsLoop() bool {
	if c == nil || c.Job != "" || c.Delay != 0 {
		return false
	}
	options := c.Options
	if options == nil {
		return true
	}
	hasTimes := options.At != 0 || options.Deadline != 0 || options.Within != 0
	return !hasTimes && len(options.After) == 0 && options.Unique == nil && options.Fingerprint == nil
}

// AppendTo implements Command.
func (c *OpenStep) AppendTo(b []byte) []byte {
	b = c.appendExtension(b)
	b = append(b, cmdOpenStep)
	b = wire.AppendString(b, c.ID)
	b = AppendStrings(b, c.Group)
	b = wire.AppendBool(wire.AppendBool(b, c.Watched), c.Resume)
	return AppendStepTask(wire.AppendUint(b, c.Rounds), c.Task)
}

func readOpenStep(r *wire.Reader) (Command, error) {
	c := &OpenStep{ID: r.String(), Group: ReadStrings(r), Watched: r.Bool(), Resume: r.Bool(), Rounds: r.Uint()}
	var err error
	if c.Task, err = ReadStepTask(r); err != nil {
		return nil, err
	}
	return c, r.Err()
}

// AsStepTask returns a copy of the code and the options of a submission, which can be nil. The
// copy always has Options.
func (c *Submit) AsStepTask() *Submit {
	if c == nil {
		return nil
	}
	options := cmp.Or(c.Options, &TaskOptions{}).Clone()
	return &Submit{Kind: c.Kind, Body: bytes.Clone(c.Body), Timeout: c.Timeout, Retries: c.Retries, Priority: c.Priority, Options: options}
}

// In returns a copy of a submission with an ID and a namespace.
func (c *Submit) In(id, namespace string) *Submit {
	copied := *c
	copied.ID, copied.Namespace = id, namespace
	return &copied
}

// AppendStepTask encodes a submission without an extension, or nil.
func AppendStepTask(b []byte, c *Submit) []byte {
	b = wire.AppendBool(b, c != nil)
	if c == nil {
		return b
	}
	plain := Submit{ID: c.ID, Namespace: c.Namespace, Job: c.Job, Kind: c.Kind, Body: c.Body,
		Timeout: c.Timeout, Retries: c.Retries, Priority: c.Priority, Delay: c.Delay, Options: c.Options}
	return plain.AppendTo(b)
}

// ReadStepTask is the opposite of AppendStepTask.
func ReadStepTask(r *wire.Reader) (c *Submit, err error) {
	if r.Bool() {
		c, err = decodeSubmitOf(r, cmdSubmit, cmdSubmitOptions)
	}
	return c, err
}

// ChangeStep changes a step. It needs feature level 9.
type ChangeStep struct {
	ID     string
	Change StepChange
}

// StepChange is the action of a ChangeStep.
type StepChange uint8

const (
	// SealStep ends the wait of a plain step for the parts that its client has not submitted.
	SealStep StepChange = iota + 1
	// StopStep lets a loop begin no further round until the next OpenStep.
	StopStep
	// UndoStep checks that all namespaces can be restored, and removes the waiting and failed
	// tasks. The client then restores each changed namespace with UndoBody.
	UndoStep
	// RemoveStep forgets a loop that does not run, with its waiting and failed tasks.
	RemoveStep
	// InterruptStep records that the client of a plain step is about to cancel its parts. The next
	// OpenStep lets them run again. It needs the level RestartedScripts.
	InterruptStep
	// SkipMessage lets a loop continue without a failed message, whose ID the command has. Unlike a
	// removal, it cannot come from a selection of tasks. It needs the level SkippedMessages.
	SkipMessage
	// CutRound is like StopStep, but also ends the present round. It needs the level CutRounds.
	CutRound
)

// AppendTo implements Command.
func (c *ChangeStep) AppendTo(b []byte) []byte {
	b = append(b, cmdChangeStep)
	b = wire.AppendString(b, c.ID)
	return append(b, byte(c.Change))
}

// CoversGroup checks that a token applies to all namespaces of a group.
func (t *Token) CoversGroup(names []string) Result {
	for _, name := range names {
		if r := t.CoversNamespace(name); r.Code != OK {
			return r
		}
	}
	return Result{Code: OK}
}

// CoversTasks reports whether a token applies to all tasks of a list.
func (t *Token) CoversTasks(list []*Task) bool {
	return !slices.ContainsFunc(list, func(task *Task) bool { return t.CoversTask(task).Code != OK })
}

// Hides reports whether a task is beyond the patterns of a token, which can be nil.
func (t *Token) Hides(task *Task) bool {
	return t != nil && !t.Unrestricted() && t.CoversTask(task).Code != OK
}

// RefuseReplacement returns the answer to a command that would replace the content of a namespace
// while a loop runs there, such as an undo.
func RefuseReplacement(loop, name string) Result {
	return Refuse(Conflict, `loop %s runs in namespace %s, which would no longer fit its rounds: `+
		`first stop the loop with "farm task cancel %[1]s", and wait for it with "farm task wait %[1]s"`, loop, name)
}

// IsSet reports whether a task sets or removes variables without running code.
func (t *Task) IsSet() bool { return t.Kind == Patch || t.Kind == PatchChunks }

// Rendezvous returns the submission of a task on which other tasks can depend, so that they start
// together. It is a reservation: a Commit whose Body comes later. It holds no namespace, because it
// only reads one. The dependents all get their turn when its client commits it, and fail if that
// client is gone.
func Rendezvous(id, namespace string) *Submit {
	var task Task // only builds the options
	task.AddImports(&Access{Reads: []ContentVersion{{Namespace: namespace}}})
	task.EnsureOptions().Within = ReservationLease
	return &Submit{ID: id, Kind: Commit, Options: task.Options}
}

// FollowRendezvous lets a submission that sets a variable wait for the task of Rendezvous.
func (c *Submit) FollowRendezvous(id string) {
	c.Options = &TaskOptions{Timing: Timing{After: []string{id}, AfterWhen: AllSucceeded}}
}

// Rendezvous returns the ID of the rendezvous for which the task waits, or "". The task must be one
// that sets or removes a variable.
func (t *Task) Rendezvous() string {
	if after := t.Timing().After; len(after) > 0 {
		return after[0]
	}
	return ""
}
