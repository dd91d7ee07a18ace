package scheduler

import "slices"

// repeatStep lets a plain step expect its missing cells again. Its group can grow at the end,
// and a name can change where the step has left nothing, as after a typo.
func (s *State) repeatStep(c *OpenStep, x *stepRecord) Result {
	names, first := c.Group, 0 // the command concerns the positions from first on
	if x.alone && len(names) == 1 && names[0] == x.group[x.aloneAt] {
		names, first = x.group[:x.aloneAt+1], int(x.aloneAt)
	}
	moved := x.withMovedCell(names)
	if r := moved.groupAllowed(names, s.tasks); r.Code != OK {
		return r
	}
	if r := firstRefusal(s.steps.spaceForStep(x), s.stepTaskAllowed(c)); r.Code != OK {
		return r
	}
	s.steps.reopen(x, s.Clock)
	s.namespaces.markResets(x)
	if more := len(names) - len(x.group); more >= 0 && !slices.Equal(names, x.group) {
		x.group, x.parts = names, append(x.parts, make([]partFlags, more)...)
		x.moveCell(int(moved.aloneAt))
		s.steps.define(x)
	}
	x.sealed, x.undone = false, false
	for position := first; position < len(names); position++ {
		s.removeInterruptedCell(x, position)
		x.expectAgain(position, c.Resume, s.tasks)
	}
	if x.cells == 0 && len(names) == len(x.group) { // otherwise a cancelled cell can be left
		x.interrupted = false
	}
	if c.Task != nil {
		s.setStepTask(x, c.Task)
		x.beginResume(s.Order)
	}
	return Result{Code: OK}
}

// withMovedCell returns x, or for groupAllowed a copy in which the cell with the step's own ID has
// a later position. A user can try a step in c2, and then repeat it in c{0..3}. The ID of that
// cell has no position in it, so the cell can follow its namespace, and does not run twice.
func (x *stepRecord) withMovedCell(names []string) *stepRecord {
	to := slices.Index(names, x.group[x.aloneAt])
	if !x.alone || to < len(x.group) {
		return x
	}
	moved := &stepRecord{id: x.id, stepProgress: x.stepProgress, live: x.live}
	moved.group = slices.Concat(x.group, names[len(x.group):])
	moved.group[x.aloneAt] = names[x.aloneAt]
	moved.parts = make([]partFlags, len(names))
	copy(moved.parts, x.parts)
	moved.moveCell(to)
	return moved
}

// moveCell moves the cell with the step's own ID, and the messages that wait for that cell.
func (x *stepRecord) moveCell(to int) {
	from := int(x.aloneAt)
	x.aloneAt = uint64(to)
	x.parts[from], x.parts[to] = x.parts[to], x.parts[from]
	if messages := x.held[from]; messages != nil {
		delete(x.held, from)
		x.held[to] = messages
	}
}

// groupAllowed checks that a repeated step gives no namespace a second cell, and adopts no task.
func (x *stepRecord) groupAllowed(names []string, tasks taskTable) Result {
	isShorter := len(names) < len(x.group)
	for i, name := range names[:min(len(names), len(x.group))] {
		if name != x.group[i] && (isShorter || !x.isVacant(i, tasks)) {
			return refuse(Conflict, "step %s exists, but its task %s belongs to %s: name the namespaces as the step did, "+
				"and use another ID only for new work", x.id, x.cellID(0, i), x.group[i])
		}
	}
	for i := range names {
		if i < len(x.parts) && x.parts[i]&cellSucceeded != 0 {
			continue
		}
		if t := tasks.find(x.cellID(0, i)); t.isOfOtherStep(x.id) { // it has taken the ID of a missing cell
			return takenByStep(t)
		}
	}
	return Result{Code: OK}
}

// isVacant reports whether nothing of a plain step refers to a position.
func (x *stepRecord) isVacant(position int, tasks taskTable) bool {
	return x.live == 0 && x.parts[position]&^cellExpected == 0 && tasks.find(x.cellID(0, position)) == nil
}

// removeInterruptedCell frees the ID of a cell that the step's own client has cancelled, so that a
// script gets past its setup after Ctrl-C. A cell with a checkpoint waits for a resumption, which keeps it.
// So does a cell that must not run twice, because only the user can find out what it has done.
func (s *State) removeInterruptedCell(x *stepRecord, position int) {
	if !x.interrupted {
		return
	}
	t := s.Task(x.cellID(0, position))
	if t == nil || t.State != Cancelled || s.HasCheckpoint(t.ID) {
		return
	}
	if s.Level >= unrepeatedCells && t.mustNotRepeat() {
		return
	}
	if removal := (&RemoveTask{ID: t.ID}); s.permitsWork(s.access.actor, removal).Code == OK {
		s.discard(removal)
	}
}

// expectAgain records whether the client of a repeated step will submit the cell for a position.
func (x *stepRecord) expectAgain(position int, isResumed bool, tasks taskTable) {
	t := tasks.find(x.cellID(0, position))
	if t == nil && !isResumed { // a cell that has expired or was removed runs again
		x.parts[position] &^= cellSucceeded
	}
	if x.parts[position]&cellSucceeded != 0 {
		return
	}
	hasFailed := t != nil && (t.State == Failed || t.State == Cancelled)
	isReplaced := isResumed && hasFailed
	x.expect(position, t == nil || isReplaced)
}
