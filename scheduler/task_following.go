package scheduler

import (
	"slices"

	"farm/internal/base/wire"
)

// Nodes and clients repeat each unanswered call on its own, so submissions can reach the log in any order. A client that sends
// many at once, and needs their order, lets each name the task before it. It sends those again that have come too early.

// comesTooEarly reports whether a submission follows a task that does not exist. If its unique key is held, it creates no
// task, and so needs no turn.
func (s *State) comesTooEarly(c *Submit) bool {
	if c.Follows == "" || s.Level < followingTasks || s.Task(c.Follows) != nil {
		return false
	}
	u := c.Options.unique()
	return u == nil || s.UniqueHolder(u.Key) == ""
}

// decodeFollowing reads a Submit after the type byte cmdFollowing.
func decodeFollowing(r *wire.Reader) (Command, error) {
	earlier := r.String()
	if earlier == "" {
		return nil, wire.ErrCorrupt
	}
	c, err := decodeSubmitOf(r, cmdSubmit, cmdSubmitWith, cmdCounted)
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
	c, err := decodeCommand(r, t)
	if err != nil {
		return nil, err
	}
	submit, ok := c.(*Submit)
	if !ok {
		return nil, wire.ErrCorrupt
	}
	return submit, nil
}
