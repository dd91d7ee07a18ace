package scheduler

import "slices"

// repeatStep lets a plain step expect its missing parts again. Its group can grow at the end,
// and a name can change where the step has left nothing, as after a typo.
func (s *State) repeatStep(c *OpenStep, x *stepRecord) Result {
	names, first := c.Group, 0 // the command concerns the positions from first on
	if x.alone && len(names) == 1 && names[0] == x.group[x.aloneAt] {
		names, first = x.group[:x.aloneAt+1], int(x.aloneAt)
	}
	moved := x.withMovedPart(names)
	if r := moved.groupAllowed(names, s.tasks); r.Code != OK {
		return r
	}
	if r := firstRefusal(s.steps.spaceForStep(x), s.stepTaskAllowed(c)); r.Code != OK {
		return r
	}
	s.steps.reopen(x, s.Clock)
	s.namespaces.markResets(x)
	if more := len(names) - len(x.group); more >= 0 && !slices.Equal(names, x.group) {
		x.group, x.members = names, append(x.members, make([]memberFlags, more)...)
		x.movePart(int(moved.aloneAt))
		s.steps.define(x)
	}
	x.sealed, x.undone = false, false
	for position := first; position < len(names); position++ {
		s.removeInterruptedPart(x, position)
		x.expectAgain(position, c.Resume, s.tasks)
	}
	if x.parts == 0 && len(names) == len(x.group) { // otherwise a cancelled part can be left
		x.interrupted = false
	}
	if c.Task != nil {
		x.loan.follow(c.Task, s.Level)
		s.setStepTask(x, c.Task)
		x.beginResume(s.Order)
	} else if s.steps.holdsBackMessages(x) && x.trace.hasSent && x.resumeFrom == 0 {
		x.beginResume(s.Order)
		x.trace.revivesOnly = true
	}
	return Result{Code: OK}
}

// withMovedPart returns x, or for groupAllowed a copy in which the part with the step's own ID has
// a later position. A user can try a step in c2, and then repeat it in c{0..3}. The ID of that
// part has no position in it, so the part can follow its namespace, and does not run twice.
func (x *stepRecord) withMovedPart(names []string) *stepRecord {
	to := slices.Index(names, x.group[x.aloneAt])
	if !x.alone || to < len(x.group) {
		return x
	}
	moved := &stepRecord{id: x.id, stepProgress: x.stepProgress, live: x.live}
	moved.group = slices.Concat(x.group, names[len(x.group):])
	moved.group[x.aloneAt] = names[x.aloneAt]
	moved.members = make([]memberFlags, len(names))
	copy(moved.members, x.members)
	moved.movePart(to)
	return moved
}

// movePart moves the part with the step's own ID, and the messages that wait for that part.
func (x *stepRecord) movePart(to int) {
	from := int(x.aloneAt)
	x.aloneAt = uint64(to)
	x.members[from], x.members[to] = x.members[to], x.members[from]
	if messages := x.held[from]; messages != nil {
		delete(x.held, from)
		x.held[to] = messages
	}
}

// groupAllowed checks that a repeated step gives no namespace a second part, and adopts no task.
func (x *stepRecord) groupAllowed(names []string, tasks taskTable) Result {
	isShorter := len(names) < len(x.group)
	for i, name := range names[:min(len(names), len(x.group))] {
		if name != x.group[i] && (isShorter || !x.isVacant(i, tasks)) {
			return refuse(Conflict, "step %s exists, but its task %s belongs to %s: name the namespaces as the step did, "+
				"and use another ID only for new work", x.id, x.partID(0, i), x.group[i])
		}
	}
	for i := range names {
		if i < len(x.members) && x.members[i]&partSucceeded != 0 {
			continue
		}
		if t := tasks.find(x.partID(0, i)); t.isOfOtherStep(x.id) { // it has taken the ID of a missing part
			return takenByStep(t)
		}
	}
	return Result{Code: OK}
}

// isVacant reports whether nothing of a plain step refers to a position.
func (x *stepRecord) isVacant(position int, tasks taskTable) bool {
	return x.live == 0 && x.members[position]&^partExpected == 0 && tasks.find(x.partID(0, position)) == nil
}

// removeInterruptedPart frees the ID of a part that the step's own client has cancelled, so that a
// script gets past its setup after Ctrl-C. A part with a checkpoint waits for a resumption, which keeps it.
// A part that must not run twice waits too, because only the user can find out its effects.
func (s *State) removeInterruptedPart(x *stepRecord, position int) {
	if !x.interrupted {
		return
	}
	t := s.Task(x.partID(0, position))
	if t == nil || t.State != Cancelled || s.HasCheckpoint(t.ID) {
		return
	}
	if s.Level >= unrepeatedParts && t.mustNotRepeat() {
		return
	}
	if removal := (&RemoveTask{ID: t.ID}); s.permitsWork(s.access.actor, removal).Code == OK {
		s.discard(removal)
	}
}

// expectAgain records whether the client of a repeated step will submit the part for a position.
func (x *stepRecord) expectAgain(position int, isResumed bool, tasks taskTable) {
	t := tasks.find(x.partID(0, position))
	if t == nil && !isResumed { // a part that has expired or was removed runs again
		x.members[position] &^= partSucceeded
	}
	if x.members[position]&partSucceeded != 0 {
		return
	}
	hasFailed := t != nil && (t.State == Failed || t.State == Cancelled)
	isReplaced := isResumed && hasFailed
	x.expect(position, t == nil || isReplaced)
}
