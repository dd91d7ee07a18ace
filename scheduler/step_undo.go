package scheduler

import (
	"cmp"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/source"
	"farm/scheduler/internal/loops"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// ChangeStep seals, stops, undoes or removes a step. An undo has two halves. The command checks
// that each member can go back, and advanceStep then removes the step's waiting and failed tasks, a
// portion in each log entry. Afterwards the client restores each changed member with a task of its
// own, whose delta planChange computes from the [record.UndoLog] of that namespace.

// changeStep seals, stops, undoes or removes a step, or skips a failed message of a loop.
func (s *State) changeStep(c *record.ChangeStep) record.Result {
	if s.Level < since.RecordedSteps {
		return noSteps()
	}
	if c.Change == record.SkipMessage && s.Level >= since.SkippedMessages {
		return s.skipMessage(s.Task(c.ID))
	}
	x := s.steps.Find(c.ID)
	if r := s.stepChangeAllowed(c, x); r.Code != record.OK {
		return r
	}
	s.steps.Reopen(x, s.Clock)
	switch c.Change {
	case record.SealStep:
		x.Seal()
	case record.InterruptStep:
		x.Interrupted = !x.IsLoop()
	case record.StopStep:
		x.Stop()
		s.cutter.FollowStop(x, s.moment())
	case record.CutRound:
		x.Stop()
		x.OrderCut(s.Clock + cutGrace)
	default: // UndoStep or RemoveStep
		// Ending makes advanceStep remove its tasks.
		x.Ending, x.Undone = true, c.Change == record.UndoStep
		x.Sealed, x.ResumeFrom = false, 0
		s.steps.AbandonStoreInterval(x, s.Clock)
		// Once more than failed parts has been taken back, the ID cannot run again.
		x.TookBack = x.TookBack || x.IsLoop() || x.Live > 0 || len(loops.MembersToRestore(&s.namespaces, x)) > 0
		if !x.IsLoop() {
			x.UndoneBy = s.access.Actor
		}
		if x.Undone {
			s.receipts.BeginUndo(x)
		}
	}
	return record.Result{Code: record.OK}
}

// cutGrace is the time in which a round can still end by itself after CutRound. So a double click
// on "Stop" does not cancel a short round.
const cutGrace = record.Second

// stepChangeAllowed checks a command against its step, which can be nil.
func (s *State) stepChangeAllowed(c *record.ChangeStep, x *loops.Step) record.Result {
	isCut := c.Change == record.CutRound && s.Level >= since.CutRounds
	needsLoop := c.Change == record.StopStep || c.Change == record.RemoveStep || isCut
	isInterruption := c.Change == record.InterruptStep && s.Level >= since.RestartedScripts
	switch {
	case c.Change < record.SealStep, c.Change > record.RemoveStep && !isInterruption && !isCut:
		return record.Refuse(record.Invalid, "unknown change of a step")
	case needsLoop && (x == nil || !x.IsLoop()):
		return record.Refuse(record.NotFound, "there is no loop %.200s", c.ID)
	case x == nil:
		return record.Refuse(record.NotFound, "there is no step %.200s", c.ID)
	case c.Change == record.SealStep || c.Change == record.StopStep || isInterruption:
		return record.Result{Code: record.OK}
	case isCut:
		return s.homeWorkers.CutAllowed(x)
	}
	if r := x.OtherEndAllowed(c, s.Level); r.Code != record.OK {
		return r
	}
	running := s.runningWhere(func(t *record.Task) bool { return s.steps.StepOf(t) == x })
	if len(running) > 0 || x.StoreInterval.Phase == loops.Committing || x.StoreInterval.IsIn(loops.OnFastPath) {
		if x.IsLoop() {
			return record.Refuse(record.Conflict, `loop %s still runs: stop it with "farm task cancel %[1]s", and wait for the end of its round`, x.ID)
		}
		return record.Refuse(record.Conflict, "task %s has not ended: wait for it, or cancel it", running[0].ID)
	}
	if c.Change != record.UndoStep {
		return record.Result{Code: record.OK}
	}
	aside := s.deferredTasks.ReceiversAside() // namespaces for which a message waits outside the queue
	for i, name := range x.Group {
		if r := s.undoAllowed(x, i, aside[name]); r.Code != record.OK {
			return record.Refuse(r.Code, "%s: %s", name, r.Detail)
		}
	}
	return record.Result{Code: record.OK}
}

// undoAllowed checks that an undo would restore a namespace of the group, and lose no other work
// there. hasAside means that a message to it waits for a loop, and could run between the undo and
// the restore.
func (s *State) undoAllowed(x *loops.Step, position int, hasAside bool) record.Result {
	n, flags := s.namespaces.Get(x.Group[position]), x.Members[position]
	if loop := s.steps.SteeringLoop(x.Group[position]); loop != x && loop.IsSteerable() {
		return record.RefuseReplacement(loop.ID, x.Group[position])
	}
	if flags&loops.MemberRemoved != 0 {
		return record.Refuse(record.Conflict, "the step has removed it with its history, so only a backup has its earlier content")
	}
	if n == nil {
		return record.Result{Code: record.OK}
	}
	if x.Trace.IsRestored && flags&loops.MemberReceipt != 0 && n.Exists() {
		// The step was rebuilt from receipts, which have no earlier content.
		return record.Refuse(record.Conflict, `only a receipt is left of the step, which an undo cannot use: use "farm ns restore", or remove the namespace`)
	}
	isOtherWork := func(t *record.Task) bool { return s.steps.StepOf(t) != x }
	hasDeferredTasks := hasAside || slices.ContainsFunc(s.deferredTasks.In(n.Name), isOtherWork)
	if hasDeferredTasks || slices.ContainsFunc(n.Tasks, isOtherWork) {
		return record.Refuse(record.Conflict, "it has unfinished tasks: wait for them, or cancel them")
	}
	if !x.IsLoop() && flags&loops.PartSucceeded == 0 {
		if t := s.Task(x.PartID(0, position)); t != nil && t.Link() == nil {
			return record.Refuse(record.Conflict, `task %s was submitted outside the step: use "farm ns restore"`, t.ID)
		}
	}
	if flags&loops.MemberChanged == 0 || !n.Exists() {
		return record.Result{Code: record.OK} // nothing to restore
	}
	return loops.CanUndo(&s.namespaces, n, x, s.Level)
}

// removalsPerScan is the number of failed tasks that endTasksOf reads at once. It is large, because
// each scan sorts the keys that have changed since the last write to disk.
const removalsPerScan = 64 * failuresPerScan

// endTasksOf removes a portion of the waiting and failed tasks of a step. They must not stay as
// failed tasks, because a retry would add some work of an undone step to the correct result.
func (s *State) endTasksOf(x *loops.Step) {
	for s.mayDo(record.Stepping) {
		if x.Live > 0 {
			s.cancelTasksOf(x)
			continue
		}
		// While a step ends, ResumeFrom is the StepLink.Sent of the next failed task to remove.
		failed := loops.FailedIDs(s.tasks, x, x.ResumeFrom, removalsPerScan)
		for i, id := range failed {
			// The removal of a request can give the step a live reply.
			mustYield := x.Live > 0 || !s.mayDo(record.Stepping)
			// A portion ends only at a multiple of failuresPerScan, because stored logs must replay
			// in the same portions.
			if i%failuresPerScan == 0 && mustYield {
				break
			}
			t := s.tasks.Find(id)
			s.entry.Spend(record.Stepping, t)
			x.ResumeFrom = t.Link().Sent + 1
			s.removeFailed(x, t)
		}
		if len(failed) > 0 {
			continue
		}
		if !x.Undone && !s.retention.ForgetPartsWithFiles(x, &s.entry, s.memory.WorkBudget(), s.moment()) {
			// A later entry removes the rest.
			return
		}
		x.Ending, x.Failed, x.ResumeFrom = false, 0, 0
		if x.IsLoop() {
			s.steps.RemoveMarkers(x)
		}
		if !x.Undone {
			s.receipts.SaveRounds(x)
			x.ReleaseCode(&s.blobs, s.Clock)
			s.steps.Remove(x)
		}
		return
	}
}

// cancelTasksOf cancels a portion of the live tasks of a step that ends, or of a round that is cut,
// the newest first. When only the messages are left that outlast an undo, it lets these go.
func (s *State) cancelTasksOf(x *loops.Step) {
	isDoomed := (*record.Task).IsCutOff
	if x.Ending {
		isDoomed = func(t *record.Task) bool { return !x.OutlastsUndo(t, s.tasks, s.Level) }
	}
	doomed := s.live.Where(func(t *record.Task) bool { return s.steps.StepOf(t) == x && isDoomed(t) })
	if len(doomed) == 0 && x.Ending {
		s.releaseMessagesOf(x)
	}
	for _, t := range slices.Backward(doomed) {
		if !s.mayDo(record.Stepping) {
			return
		}
		s.entry.Spend(record.Stepping, t)
		switch {
		// The message fails, because the status would not show a cancellation.
		case t.State == record.Queued && x.UndoKeeps(t, s.tasks, s.Level):
			s.fail(t, source.Dependency, "an undo has restored the receiver but not the sender: retry the message if it is still wanted")
		case !t.State.Final():
			s.cancelTask(t)
		}
	}
}

// releaseMessagesOf takes a portion of the live messages out of an undone step. Those of a loop
// first enter their namespace queues, in the order of their supersteps.
func (s *State) releaseMessagesOf(x *loops.Step) {
	for x.NextOfLoop() != nil && s.mayDo(record.Stepping) {
		s.releaseMessage(x.NextOfLoop())
	}
	for _, t := range s.live.Where(func(t *record.Task) bool { return s.steps.StepOf(t) == x }) {
		if !s.mayDo(record.Stepping) {
			return
		}
		s.entry.Spend(record.Stepping, t)
		s.steps.CountLive(t, -1)
		t.Options.Step = nil
		if s.Level >= since.CommonTurns { // it no longer takes the turns of a loop
			s.updateSide(t)
		}
		s.touch(t)
		x.Kept++
	}
}

// removeFailed removes a failed task of a step that ends. A message beyond the patterns of the
// undo's token stays, like the step's other changes outside its group.
func (s *State) removeFailed(x *loops.Step, t *record.Task) {
	if x.UndoKeeps(t, s.tasks, s.Level) {
		x.KeepFailed(t, s.rec)
		return
	}
	if s.permitsWork(x.UndoneBy, &record.RemoveTask{ID: t.ID}).Code != record.OK {
		return
	}
	if t.Source() == source.Request {
		s.linkReply(s.tasks.Live(t.Binding().Reply), t)
	}
	x.TookBack = x.TookBack || !t.IsPart()
	if s.Level >= since.KeptMessages && x.Undone && !t.IsPart() {
		x.Removed++
	}
	s.retention.ForgetFinished(t, s.moment())
}

// followOwnRemoval updates the step of a method that is about to remove its namespace. The undo log
// goes with the namespace. loops.WasReset takes a missing undo log for a reset by somebody else, so
// it is asked now, for the last time.
func (s *State) followOwnRemoval(t *record.Task) {
	s.receipts.FollowOwnRemoval(t)
	x := s.steps.StepOf(t)
	if x == nil {
		return
	}
	position, inGroup := x.Positions[t.Namespace]
	if !inGroup {
		return
	}
	if loops.WasReset(&s.namespaces, x, position) {
		x.Members[position] |= loops.MemberReset
	}
	x.Members[position] &^= loops.MemberChanged
	x.Members[position] |= loops.MemberRemoved
}

// updateMarkers updates the markers that loops have left in a namespace, before a task changes it.
func (s *State) updateMarkers(n *record.Namespace, t *record.Task, c *record.Delta) {
	s.steps.UpdateMarkers(&s.namespaces, n, t, c, s.tasks, &s.counters)
}

// planChange returns the delta of a task that needs no worker. It is like namespaces.Store.Plan,
// but also handles a Fork, and a Restore that undoes a step.
func (s *State) planChange(n *record.Namespace, t *record.Task) (record.Delta, record.Result) {
	d, id := &s.namespaces, t.UndoneStep(s.Level)
	switch {
	case t.Kind == record.Fork:
		return planFork(d, n, t, &s.gate)
	case id == "":
		return d.Plan(n, t, s.Level)
	}
	x := s.steps.Find(id)
	switch {
	case x == nil || !x.Undone:
		return record.Delta{}, record.Refuse(record.Conflict, "step %.200s is not being undone", id)
	case !n.Exists():
		return record.Delta{}, record.Refuse(record.NotFound, "there is no namespace %s", n.Name)
	}
	if r := loops.CanUndo(d, n, x, s.Level); r.Code != record.OK {
		return record.Delta{}, r
	}
	l := d.UndoLogOf(n)
	return d.Difference(n, d.ContentBefore(l, loops.EntryToUndo(l, x))), record.Result{Code: record.OK}
}

// planFork returns the change that copies another namespace, as its readers see it, to a namespace
// that does not exist yet.
func planFork(d *namespaces.Store, n *record.Namespace, t *record.Task, gate *loops.GroupGate) (record.Delta, record.Result) {
	r := wire.NewReader(t.Body)
	name := r.String()
	// If the original belongs to a running loop, copy its content after the last whole round.
	source := cmp.Or(d.ReaderView([]string{name}, gate.Exposes), d)
	from := source.Get(name)
	switch {
	case r.Done() != nil || !record.ValidName(name):
		return record.Delta{}, record.Refuse(record.Invalid, "this is no namespace to fork")
	case n.Exists():
		return record.Delta{}, record.Refuse(record.Conflict, "namespace %s exists", n.Name)
	case from == nil || !from.Exists():
		return record.Delta{}, record.Refuse(record.NotFound, "there is no namespace %s", name)
	case from.Bytes-from.ChunkedBytes > record.MaxForkBytes:
		return record.Delta{}, record.Refuse(record.Limit, "namespace %s holds %d bytes besides its large values, the limit of a fork is %d", name, from.Bytes-from.ChunkedBytes, record.MaxForkBytes)
	}
	c := record.Delta{Put: make([]record.Item, 0, from.Items)}
	source.EachItem(name, 0, func(it record.Item, _ uint64) { c.Put = append(c.Put, it) })
	if c.Empty() {
		return record.Delta{}, record.Refuse(record.Conflict, "namespace %s is empty", name)
	}
	return c, record.Result{Code: record.OK}
}
