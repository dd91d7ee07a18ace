package scheduler

import (
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/source"
)

// StepChange is the action of a ChangeStep.
type StepChange uint8

const (
	// SealStep ends the wait of a plain step for the parts that its client has not submitted.
	SealStep StepChange = iota + 1
	// StopStep lets a loop begin no further round until the next OpenStep.
	StopStep
	// UndoStep checks that all namespaces can be restored, and removes the waiting and failed tasks.
	// The client then restores each changed namespace with UndoBody.
	UndoStep
	// RemoveStep forgets a loop that does not run, with its waiting and failed tasks.
	RemoveStep
	// InterruptStep records that the client of a plain step is about to cancel its parts. The next
	// OpenStep lets them run again. It needs the level restartedScripts.
	InterruptStep
	// SkipMessage lets a loop continue without a failed message, whose ID the command has. Unlike a
	// removal, it cannot come from a selection of tasks. It needs the level skippedMessages.
	SkipMessage
	// CutRound is like StopStep, but also ends the present round. It needs the level CutRounds, see steps_stop.go.
	CutRound
)

// ChangeStep changes a step. It needs feature level 9.
type ChangeStep struct {
	ID     string
	Change StepChange
}

// AppendTo implements Command.
func (c *ChangeStep) AppendTo(b []byte) []byte {
	return append(wire.AppendString(append(b, cmdChangeStep), c.ID), byte(c.Change))
}

func (s *State) changeStep(c *ChangeStep) Result {
	if s.Level < recordedSteps {
		return noSteps()
	}
	if c.Change == SkipMessage && s.Level >= skippedMessages {
		return s.skipMessage(s.Task(c.ID))
	}
	x := s.steps.find(c.ID)
	if r := s.stepChangeAllowed(c, x); r.Code != OK {
		return r
	}
	s.steps.reopen(x, s.Clock)
	switch c.Change {
	case SealStep:
		x.seal()
	case InterruptStep:
		x.interrupted = !x.isLoop()
	case StopStep:
		x.stop()
		s.cutter.followStop(x, s.moment())
	case CutRound:
		x.stop()
		x.orderCut(s.Clock + cutGrace)
	default:
		x.ending, x.undone = true, c.Change == UndoStep
		x.sealed, x.resumeFrom = false, 0
		s.steps.abandonStretch(x, s.Clock)
		x.tookBack = x.tookBack || x.isLoop() || x.live > 0 || len(s.namespaces.membersToRestore(x)) > 0
		if !x.isLoop() {
			x.undoneBy = s.access.actor
		}
		if x.undone {
			s.ledgers.beginUndo(x)
		}
	}
	return Result{Code: OK}
}

// membersToRestore returns the positions of the existing namespaces that a step has changed.
func (d *namespaceStore) membersToRestore(x *stepRecord) []int {
	isRemoved := func(position int) bool { return !d.getOrEmpty(x.group[position]).Exists() }
	return slices.DeleteFunc(x.positionsWith(memberChanged), isRemoved)
}

// stepChangeAllowed checks a command against its step, which can be nil.
func (s *State) stepChangeAllowed(c *ChangeStep, x *stepRecord) Result {
	isCut := c.Change == CutRound && s.Level >= CutRounds
	needsLoop := c.Change == StopStep || c.Change == RemoveStep || isCut
	isInterruption := c.Change == InterruptStep && s.Level >= restartedScripts
	switch {
	case c.Change < SealStep, c.Change > RemoveStep && !isInterruption && !isCut:
		return refuse(Invalid, "unknown change of a step")
	case needsLoop && (x == nil || !x.isLoop()):
		return refuse(NotFound, "there is no loop %.200s", c.ID)
	case x == nil:
		return refuse(NotFound, "there is no step %.200s", c.ID)
	case c.Change == SealStep || c.Change == StopStep || isInterruption:
		return Result{Code: OK}
	case isCut:
		return s.holders.cutAllowed(x)
	}
	if r := x.otherEndAllowed(c, s.Level); r.Code != OK {
		return r
	}
	running := s.runningWhere(func(t *TaskRecord) bool { return s.steps.of(t) == x })
	if len(running) > 0 || x.stretch.phase == committing || x.stretch.isIn(sprinting) {
		if x.isLoop() {
			return refuse(Conflict, `loop %s still runs: stop it with "farm task cancel %[1]s", and wait for the end of its round`, x.id)
		}
		return refuse(Conflict, "task %s has not ended: wait for it, or cancel it", running[0].ID)
	}
	if c.Change != UndoStep {
		return Result{Code: OK}
	}
	aside := s.latecomers.receiversAside()
	for i, name := range x.group {
		if r := s.undoAllowed(x, i, aside[name]); r.Code != OK {
			return refuse(r.Code, "%s: %s", name, r.Detail)
		}
	}
	return Result{Code: OK}
}

// otherEndAllowed refuses a removal while the portions of an undo go on, and the other way round. These portions
// would then follow the wrong rule. For example, they would remove the messages that the undo must keep.
func (x *stepRecord) otherEndAllowed(c *ChangeStep, level uint64) Result {
	switch {
	case level < separateEnds || !x.ending:
	case x.undone && c.Change == RemoveStep:
		return refuse(Conflict, "loop %s is being undone: try again", x.id)
	case !x.undone && c.Change == UndoStep:
		return refuse(Conflict, "loop %s is being removed: try again", x.id)
	}
	return Result{Code: OK}
}

// undoAllowed checks that an undo would restore a namespace of the group, and lose no other work there.
// hasAside means that a message to it waits for a loop, and could run between the undo and the restore.
func (s *State) undoAllowed(x *stepRecord, position int, hasAside bool) Result {
	n, flags := s.namespaces.get(x.group[position]), x.members[position]
	if loop := s.steps.steered[x.group[position]]; loop != x && loop.isSteerable() {
		return RefuseReplacement(loop.id, x.group[position])
	}
	if flags&memberRemoved != 0 {
		return refuse(Conflict, "the step has removed it with its history, so only a backup has its earlier content")
	}
	if n == nil {
		return Result{Code: OK}
	}
	if x.trace.isRestored && flags&memberReceipt != 0 && n.Exists() {
		return refuse(Conflict, `only a receipt is left of the step, which an undo cannot use: use "farm ns restore", or remove the namespace`)
	}
	isOtherWork := func(t *TaskRecord) bool { return s.steps.of(t) != x }
	hasLatecomers := hasAside || slices.ContainsFunc(s.latecomers.byLine[n.Name], isOtherWork)
	if hasLatecomers || slices.ContainsFunc(n.tasks, isOtherWork) {
		return refuse(Conflict, "it has unfinished tasks: wait for them, or cancel them")
	}
	if !x.isLoop() && flags&partSucceeded == 0 {
		if t := s.Task(x.partID(0, position)); t != nil && t.link() == nil {
			return refuse(Conflict, `task %s was submitted outside the step: use "farm ns restore"`, t.ID)
		}
	}
	if flags&memberChanged == 0 || !n.Exists() {
		return Result{Code: OK}
	}
	return s.namespaces.canUndo(n, x, s.Level)
}

func (x *stepRecord) hasChangedMember() bool {
	return slices.ContainsFunc(x.members, func(flags memberFlags) bool { return flags&memberChanged != 0 })
}

// isEnding reports whether a later portion will remove a live task.
func (l *stepStore) isEnding(t *TaskRecord) bool {
	x := l.of(t)
	return (x != nil && x.ending) || l.isDropped(t)
}

// removalsPerScan is large, because each scan sorts the keys that have changed since the last write to disk.
const removalsPerScan = 64 * failuresPerScan

// endTasksOf removes a portion of the waiting and failed tasks of a step. They must not stay as
// failed tasks, because a retry would add some work of an undone step to the correct result.
func (s *State) endTasksOf(x *stepRecord) {
	for s.mayDo(stepping) {
		if x.live > 0 {
			s.cancelTasksOf(x)
			continue
		}
		failed := s.tasks.failedIDs(x, x.resumeFrom, removalsPerScan)
		for i, id := range failed {
			mustYield := x.live > 0 || !s.mayDo(stepping) // the removal of a request gives the step its live reply
			if i%failuresPerScan == 0 && mustYield {      // stored logs have their portions end only here
				break
			}
			t := s.tasks.find(id)
			s.entry.spend(stepping, t)
			x.resumeFrom = t.link().sent + 1
			s.removeFailed(x, t)
		}
		if len(failed) > 0 {
			continue
		}
		if !x.undone && !s.retention.forgetPartsWithFiles(x, &s.entry, s.memory.portion(), s.moment()) {
			return
		}
		x.ending, x.failed, x.resumeFrom = false, 0, 0
		if x.isLoop() {
			s.steps.removeMarks(x)
		}
		if !x.undone {
			s.ledgers.saveRounds(x)
			x.releaseCode(&s.blobs, s.Clock)
			s.steps.remove(x)
		}
		return
	}
}

// removeFailed removes a failed task of a step that ends. A message beyond the patterns of the
// undo's token stays, like the step's other changes outside its group.
func (s *State) removeFailed(x *stepRecord, t *TaskRecord) {
	if x.undoKeeps(t, s.tasks, s.Level) {
		x.keepFailed(t, s.rec)
		return
	}
	if s.permitsWork(x.undoneBy, &RemoveTask{ID: t.ID}).Code != OK {
		return
	}
	if t.Source() == source.Request {
		s.linkReply(s.tasks.byID[t.tie().reply], t)
	}
	x.tookBack = x.tookBack || !t.isPart()
	if s.Level >= keptMessages && x.undone && !t.isPart() {
		x.removed++
	}
	s.retention.forgetFinished(t, s.moment())
}

// cancelTasksOf cancels a portion of the live tasks of a step that ends, or of a round that is cut, the
// newest first. When only the messages are left that outlast an undo, it lets these go.
func (s *State) cancelTasksOf(x *stepRecord) {
	isDoomed := (*TaskRecord).isCutOff
	if x.ending {
		isDoomed = func(t *TaskRecord) bool { return !x.outlastsUndo(t, s.tasks, s.Level) }
	}
	doomed := s.live.where(func(t *TaskRecord) bool { return s.steps.of(t) == x && isDoomed(t) })
	if len(doomed) == 0 && x.ending {
		s.releaseMessagesOf(x)
	}
	for _, t := range slices.Backward(doomed) {
		if !s.mayDo(stepping) {
			return
		}
		s.entry.spend(stepping, t)
		switch {
		case t.State == Queued && x.undoKeeps(t, s.tasks, s.Level): // the status shows a failure, but no cancellation
			s.fail(t, source.Dependency, "an undo has restored the receiver but not the sender: retry the message if it is still wanted")
		case !t.State.Final():
			s.cancelTask(t)
		}
	}
}
