package scheduler

import (
	"slices"

	"farm/internal/base/wire"
)

// Only the report of a method makes a task a named timer, a request or a reply. No encoding of a Submit has these parts, so
// no client, schedule, cell or handler can forge a reply.

func (c *Complete) hasTies() bool { return len(c.Timers)+len(c.Replies) > 0 }

func (c *Complete) appendTies(b []byte) []byte {
	if !c.hasTies() {
		return b
	}
	b = wire.AppendUint(append(b, cmdTies), uint64(len(c.Timers)))
	for _, x := range c.Timers {
		b = wire.AppendString(wire.AppendString(b, x.Name), x.Task)
	}
	return appendStrings(b, c.Replies)
}

// readTiedComplete reads a Complete after the type byte cmdTies.
func readTiedComplete(r *wire.Reader) (*Complete, error) {
	var timers []TimerChange
	for range r.Count() {
		timers = append(timers, TimerChange{Name: r.String(), Task: r.String()})
	}
	replies := readStrings(r)
	next := r.Byte()
	if next == cmdTies || len(timers)+len(replies) == 0 {
		return nil, wire.ErrCorrupt
	}
	c, err := readComplete(next, r)
	if err != nil {
		return nil, err
	}
	c.Timers, c.Replies = timers, replies
	return c, nil
}

// tiedSubmits checks the timers and replies of a report, and returns its submissions with their ties.
func (r *retentionStore) tiedSubmits(t *TaskRecord, c *Complete, level uint64) ([]*Submit, Result) {
	switch {
	case !c.hasTies():
		return c.Submits, Result{Code: OK}
	case level < tiedMessages || !t.callsMethod() || c.Access != nil:
		return nil, refuse(Invalid, "only methods have named timers and replies, from feature level %d on", tiedMessages)
	case max(len(c.Timers), len(c.Submits)) > submitLimit(level):
		return nil, refuse(Limit, "the method has more than %d messages or changes of timers, which is the limit", submitLimit(level))
	}
	submits, added := slices.Clone(c.Submits), len(c.Replies)
	for _, x := range c.Timers {
		if !validID(x.Name, level) {
			return nil, refuse(Invalid, "%.200q is no valid name of a timer", x.Name)
		}
		if x.Task == "" {
			continue
		}
		if timer := tieSubmit(t, submits, x.Task, &tie{timer: x.Name}); timer == nil || timer.Namespace != t.Namespace {
			return nil, refuse(Invalid, "the timer %s must call a method in its own namespace, without an ID or a unique key", x.Name)
		}
		if r.ties().owner(t.Namespace, x.Name) == "" {
			added++
		}
	}
	for _, id := range c.Replies {
		if !tieReply(t, submits, id) {
			return nil, refuse(Invalid, "task %.200s is no reply to a request of the same method", id)
		}
	}
	if r.ties().count(t.Namespace)+added > maxTies {
		return nil, refuse(Limit, "namespace %s would have more than %d named timers and open requests, which is the limit", t.Namespace, maxTies)
	}
	return submits, Result{Code: OK}
}

// tieSubmit replaces a submission by a copy with a tie, and returns that copy, or nil if the submission cannot have the tie.
// A submission with a chosen ID or a unique key might create no task.
func tieSubmit(parent *TaskRecord, submits []*Submit, id string, x *tie) *Submit {
	i := slices.IndexFunc(submits, func(c *Submit) bool { return c.ID == id })
	if i < 0 || !derivedFrom(parent, id) {
		return nil
	}
	c := *submits[i]
	if !c.callsMethod() || c.tie != nil || c.Options.Unique != nil {
		return nil
	}
	c.tie, submits[i] = x, &c
	return &c
}

// tieReply ties a reply and its request to each other, and reports whether both are valid.
func tieReply(parent *TaskRecord, submits []*Submit, id string) bool {
	reply := tieSubmit(parent, submits, id, &tie{})
	if reply == nil || reply.Namespace != parent.Namespace {
		return false
	}
	if len(reply.Options.After) != 1 || reply.Options.AfterWhen != AllFinished {
		return false
	}
	reply.tie.request = reply.Options.After[0]
	return tieSubmit(parent, submits, reply.tie.request, &tie{reply: id, sender: parent.Namespace}) != nil
}

// withoutMovedTimers returns the subtasks of a task except those that replace a waiting timer, and so need no further memory.
func (r *retentionStore) withoutMovedTimers(t *TaskRecord, children []*Submit) []*Submit {
	return slices.DeleteFunc(slices.Clone(children), func(c *Submit) bool {
		if c.tie == nil || c.tie.timer == "" {
			return false
		}
		earlier := r.live.tasks.byID[r.ties().owner(t.Namespace, c.tie.timer)]
		return earlier != nil && earlier != t
	})
}

// recordTies stores the timers and replies of a successful report, and returns the IDs of the timers that have lost their names.
// It comes before the creation of the subtasks, because a request can expire at once.
func (r *retentionStore) recordTies(t *TaskRecord, c *Complete) (replaced []string) {
	r.ties().release(t)
	for _, id := range c.Replies {
		r.ties().set(t.Namespace, replyName(id), id)
	}
	for _, x := range c.Timers {
		if earlier := r.ties().set(t.Namespace, x.Name, x.Task); earlier != "" {
			replaced = append(replaced, earlier)
		}
	}
	return replaced
}

// cancelReplaced cancels the timers that a running method has replaced. No worker has them, see canFollow.
func (s *State) cancelReplaced(by *TaskRecord, replaced []string) {
	for _, id := range replaced {
		if timer := s.tasks.byID[id]; timer != nil {
			timer.addCause("task " + by.ID + " has replaced or cancelled the timer")
			s.cancelTask(timer)
		}
	}
}
