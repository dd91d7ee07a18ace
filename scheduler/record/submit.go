package record

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/internal/work/source"
	"farm/scheduler/since"
)

// FirstMaxNamespaces is the limit of namespaces in a farm that does not count their memory.
const FirstMaxNamespaces = 100_000

func NamespaceLimit(level uint64) int {
	if level < since.CountedMemory {
		return FirstMaxNamespaces
	}
	return MaxNamespaces
}

// decodeFollowing reads a Submit after the type byte cmdFollowing.
func decodeFollowing(r *wire.Reader) (Command, error) {
	earlier := r.String()
	if earlier == "" {
		return nil, wire.ErrCorrupt
	}
	c, err := decodeSubmitOf(r, cmdSubmit, cmdSubmitWith, CmdCounted)
	if err != nil {
		return nil, err
	}
	c.Follows = earlier
	return c, nil
}

// decodeSubmitOf reads a Submit that must begin with one of the type bytes.
func decodeSubmitOf(r *wire.Reader, types ...byte) (*Submit, error) {
	t := r.Byte()
	if !slices.Contains(types, t) {
		return nil, wire.ErrCorrupt
	}
	c, err := DecodeCommandOfType(r, t)
	if err != nil {
		return nil, err
	}
	submit, ok := c.(*Submit)
	if !ok {
		return nil, wire.ErrCorrupt
	}
	return submit, nil
}

// A submission says whether its client waits. Two commands correct that later.

// Detach records that the client of a deployed method has stopped waiting, so that an operator sees
// a later error. It changes no other task, and no finished call. It needs the level FinalAnswers.
type Detach struct{ ID string }

// Hear records that a client has waited for an unheard task after all, and has got its failure. It
// needs the level RecordedSources.
type Hear struct {
	ID    string
	Order uint64 // of the failed task; a retry or a new task with the ID has another one
}

// AppendTo implements Command.
func (c *Detach) AppendTo(b []byte) []byte { return wire.AppendString(append(b, cmdDetach), c.ID) }

// AppendTo implements Command.
func (c *Hear) AppendTo(b []byte) []byte {
	return wire.AppendUint(wire.AppendString(append(b, cmdHear), c.ID), c.Order)
}

// Unreported reports whether a failure is unheard although a client may have waited for it. Earlier
// levels record no waits, and earlier clients do not report all of them.
func (t *Task) Unreported() bool {
	return t.Hearing() == source.Unheard && t.mayLackWait()
}

// mayLackWait reports whether a client may have waited for a task although its record shows no
// wait.
func (t *Task) mayLackWait() bool {
	isUnknown := t.Facts.Source == 0 || t.Facts.unreported
	return isUnknown && t.Source().NeedsHearing()
}

// A job of "farm run --slurm" requires a label that only the workers in its allocations have. The
// user has not chosen this label, so two rules differ from other labels: the subtasks in the job
// inherit it, and the reuse of results ignores it.
const AllocationNeed = NeedLabel + "slurm-options="

// OwnAllocationNeed is the label of --own-allocation. Each of its workers runs one attempt, and
// drains from the start of it.
const OwnAllocationNeed = NeedLabel + "slurm-allocation=own"

// RunsOneAttempt reports whether a worker would return each attempt that it gets in advance.
func (w *Worker) RunsOneAttempt(level uint64) bool {
	return level >= since.SingleAttempts && w.Slots == 1 && slices.Contains(w.Has, OwnAllocationNeed)
}

// NeedsOwnAllocation reports whether the task is an input of a job with --own-allocation.
func (t *Task) NeedsOwnAllocation() bool {
	return t.Namespace == "" && t.Options != nil && slices.Contains(t.Options.Needs, OwnAllocationNeed)
}

func isLabel(need string) bool { return strings.HasPrefix(need, NeedLabel) }

func IsAllocationLabel(need string, level uint64) bool {
	return level >= since.AllocationLabels && strings.HasPrefix(need, AllocationNeed)
}

// IsAllocation reports whether --slurm has started the worker, and so starts another one for a task
// that waits.
func (w *Worker) IsAllocation() bool {
	return slices.ContainsFunc(w.Has, func(has string) bool { return strings.HasPrefix(has, AllocationNeed) })
}

// WithAllocationLabel keeps a subtask of a job in the allocations of its parent, unless it asks for
// labels or a handler itself.
func (c *Submit) WithAllocationLabel(parent *Task, level uint64) *Submit {
	if c.Job == "" || parent.Options == nil {
		return c
	}
	i := slices.IndexFunc(parent.Options.Needs, func(need string) bool { return IsAllocationLabel(need, level) })
	if i < 0 {
		return c
	}
	x, o := *c, TaskOptions{}
	if c.Options != nil {
		o = *c.Options
	}
	if kinds.Hosted(o.Needs) || slices.ContainsFunc(o.Needs, isLabel) {
		return c
	}
	o.Needs = append(slices.Clone(o.Needs), parent.Options.Needs[i])
	slices.Sort(o.Needs)
	x.Options = &o
	return &x
}
