package scheduler

import (
	"farm/internal/base/wire"
	"farm/internal/work/source"
)

// A submission says whether its client waits. Two commands correct that later.

// Detach records that the client of a deployed method has stopped waiting, so that an operator sees a later error. It changes
// no other task, and no finished call. It needs the level finalAnswers.
type Detach struct{ ID string }

// Hear records that a client has waited for an unheard task after all, and has got its failure. It needs
// the level recordedSources.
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

func (s *State) detach(c *Detach) Result {
	t := s.tasks.byID[c.ID]
	if s.Level < finalAnswers || t == nil || t.Source() != source.Call {
		return Result{Code: Duplicate}
	}
	t.Options.caller |= callerDetached
	s.updateSide(t)
	s.touch(t)
	return Result{Code: OK, Order: t.Order}
}

func (r *retentionStore) hear(c *Hear) Result {
	t := r.task(c.ID)
	if t == nil || t.Order != c.Order || t.Hearing() != source.Unheard || !t.Source().NeedsHearing() {
		return Result{Code: Duplicate}
	}
	if t.facts.source == 0 { // a record of an earlier level has no place for the mark
		return Result{Code: Duplicate}
	}
	t.facts.awaited = true // the record keeps its size, and the task stays parked
	r.rec.Put("t/"+t.ID, t.append(nil))
	r.announceChange(t)
	return Result{Code: OK, Order: t.Order}
}

// Unreported reports whether a failure is unheard although a client may have waited for it. Earlier
// levels record no waits, and earlier clients do not report all of them.
func (t *TaskRecord) Unreported() bool {
	return t.Hearing() == source.Unheard && t.mayLackWait()
}

// mayLackWait reports whether a client may have waited for a task although its record shows no wait.
func (t *TaskRecord) mayLackWait() bool {
	isUnknown := t.facts.source == 0 || t.facts.unreported
	return isUnknown && t.Source().NeedsHearing()
}
