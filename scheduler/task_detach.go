package scheduler

import "farm/internal/wire"

// Detach notes that the client of a deployed method has stopped waiting, so that an operator sees a later error. It changes
// no other task, and no finished call. It needs the level finalAnswers.
type Detach struct{ ID string }

// AppendTo implements Command.
func (c *Detach) AppendTo(b []byte) []byte { return wire.AppendString(append(b, cmdDetach), c.ID) }

func (s *State) detach(c *Detach) Result {
	t := s.tasks[c.ID]
	if s.Level < finalAnswers || t == nil || !t.hasListener() {
		return Result{Code: Duplicate}
	}
	t.Options.caller |= callerDetached
	s.touch(t)
	s.updateSide(t)
	return Result{Code: OK, Order: t.Order}
}
