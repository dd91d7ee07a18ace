package scheduler

import "slices"

// A message belongs to the change of its sender. If an undo takes that change back, a waiting or
// failed message must not run any more. If the change stays, the message must stay too.
//
// Suppose that a shop in the group tells the bank to pay a supplier. The bank debits the money and
// sends the credit, which fails. The undo restores only the shop, so without that credit the money
// would be gone. From the level keptMessages on, such a message leaves its step:
//
//	the message                         after the undo
//	has failed or was cancelled         stays so, and a retry delivers it
//	waits for a task outside the group  continues
//	waits for a member of the group     fails, and a retry delivers it
//
// The last row leaves the members as they were before the step, which the user has asked for.

// canRestore reports whether an undo takes back all that a task of the step changes.
func (x *stepRecord) canRestore(t *TaskRecord) bool {
	writesOutside := slices.ContainsFunc(t.Options.imports(), func(im Import) bool { return im.Written && !x.has(im.Name) })
	return x.has(t.Namespace) && !writesOutside
}

// has reports whether a namespace belongs to the group of an open step.
func (x *stepRecord) has(name string) bool {
	_, inGroup := x.positions[name]
	return inGroup
}

// senderStays reports whether a task of a step is a message whose sender an undo does not restore.
// A message of an earlier level has no record of that. If its sender has expired too, it stays.
func (x *stepRecord) senderStays(t *TaskRecord, tasks taskTable) bool {
	switch {
	case t.isPart():
		return false
	case t.sending().knowsSender():
		return t.sending().stays
	}
	if parent := tasks.find(t.Parent); parent != nil {
		return !x.canRestore(parent)
	}
	return t.link().wave > 1
}

// undoKeeps reports whether the end of a step keeps one of its live or failed tasks.
func (x *stepRecord) undoKeeps(t *TaskRecord, tasks taskTable, level uint64) bool {
	return level >= keptMessages && x.undone && x.senderStays(t, tasks)
}

// outlastsUndo reports whether a live task of an ending step continues.
func (x *stepRecord) outlastsUndo(t *TaskRecord, tasks taskTable, level uint64) bool {
	return x.undoKeeps(t, tasks, level) && !slices.ContainsFunc(t.orderedLines(), x.has)
}

// releaseMessagesOf takes a portion of the live messages out of an undone step. Those of a loop
// first enter their lines, in the order of their waves.
func (s *State) releaseMessagesOf(x *stepRecord) {
	for x.held[loopGate] != nil && s.mayDo(stepping) {
		s.admit(x.firstHeld(loopGate))
	}
	for _, t := range s.live.where(func(t *TaskRecord) bool { return s.steps.of(t) == x }) {
		if !s.mayDo(stepping) {
			return
		}
		s.entry.spend(stepping, t)
		s.steps.count(t, -1)
		t.Options.step = nil
		if s.Level >= commonTurns { // it no longer takes the turns of a loop
			s.updateSide(t)
		}
		s.touch(t)
		x.kept++
	}
}

// keepFailed takes a failed or cancelled message out of an undone step. It then expires, and can be
// retried or removed, like any other task.
func (x *stepRecord) keepFailed(t *TaskRecord, rec Records) {
	rec.Delete(stepFailureKey(x.serial, t.link().sent))
	t.Options.step = nil
	rec.Put("t/"+t.ID, t.append(nil))
	x.tookBack = true
	x.kept++
}
