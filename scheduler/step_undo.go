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

// changeStep seals, interrupts, stops, undoes or removes a step. It also cuts the round of a loop,
// or skips a failed message of a loop.
func (s *State) changeStep(cmd *record.ChangeStep) record.Result {
	if s.Level < since.RecordedSteps {
		return stepsUnsupported()
	}
	if cmd.Change == record.SkipMessage && s.Level >= since.SkippedMessages {
		return s.skipMessage(s.Task(cmd.ID))
	}
	step := s.steps.Find(cmd.ID)
	if r := s.stepChangeAllowed(cmd, step); r.Code != record.OK {
		return r
	}
	s.steps.Reopen(step, s.Clock)
	switch cmd.Change {
	case record.SealStep:
		step.Seal() // its client submits no further parts
	case record.InterruptStep:
		step.Interrupted = !step.IsLoop() // its client has cancelled the parts, as after Ctrl-C
	case record.StopStep: // the loop stops after its round
		step.Stop()
		s.cutter.OnLoopStopped(step, s.moment())
	case record.CutRound: // the loop stops, and gives up its round
		step.Stop()
		step.OrderCut(s.Clock + cutGrace)
	default: // UndoStep or RemoveStep
		step.Ending = true // advanceStep removes its tasks
		step.Undone = cmd.Change == record.UndoStep
		step.Sealed = false
		step.ResumeFrom = 0
		s.steps.AbandonStoreInterval(step, s.Clock)
		step.TookBack = step.TookBack || undoUsesUpID(&s.namespaces, step)
		if !step.IsLoop() {
			step.UndoneBy = s.access.Actor
		}
		if step.Undone {
			s.receipts.BeginUndo(step)
		}
	}
	return record.Result{Code: record.OK}
}

// undoUsesUpID reports whether an undo keeps a step from running again with the same ID. An undone
// loop never continues. A plain step can run again if the undo takes back only failed parts, which
// have changed nothing.
func undoUsesUpID(store *namespaces.Store, step *loops.Step) bool {
	return step.IsLoop() || step.Live > 0 || len(loops.MembersToRestore(store, step)) > 0
}

// cutGrace is the time in which a round can still end by itself after CutRound. So a double click
// on "Stop" does not cancel a short round.
const cutGrace = record.Second

// stepChangeAllowed checks a command against its step, which can be nil.
func (s *State) stepChangeAllowed(cmd *record.ChangeStep, step *loops.Step) record.Result {
	isCut := cmd.Change == record.CutRound && s.Level >= since.CutRounds
	needsLoop := cmd.Change == record.StopStep || cmd.Change == record.RemoveStep || isCut
	isInterruption := cmd.Change == record.InterruptStep && s.Level >= since.RestartedScripts
	isKnown := (cmd.Change >= record.SealStep && cmd.Change <= record.RemoveStep) || isInterruption || isCut
	switch {
	case !isKnown:
		return record.Refuse(record.Invalid, "unknown change of a step")
	case needsLoop && (step == nil || !step.IsLoop()):
		return record.Refuse(record.NotFound, "there is no loop %.200s", cmd.ID)
	case step == nil:
		return record.Refuse(record.NotFound, "there is no step %.200s", cmd.ID)
	case cmd.Change == record.SealStep || cmd.Change == record.StopStep || isInterruption:
		return record.Result{Code: record.OK}
	case isCut:
		return s.homeWorkers.CutAllowed(step)
	}
	// The command is an undo or a removal, for which no task of the step may run.
	if r := step.OtherEndAllowed(cmd, s.Level); r.Code != record.OK {
		return r
	}
	running := s.runningWhere(func(t *record.Task) bool { return s.steps.StepOf(t) == step })
	if len(running) > 0 || step.StoreInterval.Phase == loops.Committing || step.StoreInterval.IsIn(loops.OnFastPath) {
		if step.IsLoop() {
			return record.Refuse(record.Conflict, `loop %s still runs: stop it with "farm task cancel %[1]s", and wait for the end of its round`, step.ID)
		}
		return record.Refuse(record.Conflict, "task %s has not ended: wait for it, or cancel it", running[0].ID)
	}
	if cmd.Change != record.UndoStep {
		return record.Result{Code: record.OK}
	}
	hasWaitingMessage := s.deferredTasks.ReceiversAside() // by namespace
	for i, name := range step.Group {
		if r := s.undoAllowed(step, i, hasWaitingMessage[name]); r.Code != record.OK {
			return record.Refuse(r.Code, "%s: %s", name, r.Detail)
		}
	}
	return record.Result{Code: record.OK}
}

// undoAllowed checks that an undo would restore a namespace of the group, and lose no other work
// there. hasWaitingMessage means that a message to that namespace waits for a loop, and could run
// between the undo and the restore.
func (s *State) undoAllowed(step *loops.Step, position int, hasWaitingMessage bool) record.Result {
	ns, flags := s.namespaces.Get(step.Group[position]), step.Members[position]
	// No restore is possible while another loop runs in the namespace.
	if loop := s.steps.SteeringLoop(step.Group[position]); loop != step && loop.IsSteerable() {
		return record.RefuseReplacement(loop.ID, step.Group[position])
	}
	if flags&loops.MemberRemoved != 0 {
		return record.Refuse(record.Conflict, "the step has removed it with its history, so only a backup has its earlier content")
	}
	if ns == nil {
		return record.Result{Code: record.OK}
	}
	if step.Trace.IsRestored && flags&loops.MemberReceipt != 0 && ns.Exists() {
		// The step was rebuilt from receipts, which have no earlier content.
		return record.Refuse(record.Conflict, `only a receipt is left of the step, which an undo cannot use: use "farm ns restore", or remove the namespace`)
	}
	isOtherWork := func(t *record.Task) bool { return s.steps.StepOf(t) != step }
	hasDeferredTasks := hasWaitingMessage || slices.ContainsFunc(s.deferredTasks.In(ns.Name), isOtherWork)
	if hasDeferredTasks || slices.ContainsFunc(ns.Tasks, isOtherWork) {
		return record.Refuse(record.Conflict, "it has unfinished tasks: wait for them, or cancel them")
	}
	if !step.IsLoop() && flags&loops.PartSucceeded == 0 {
		// A single task can have taken the ID of the part. Its changes do not belong to the step.
		if task := s.Task(step.PartID(0 /* round */, position)); task != nil && task.Link() == nil {
			return record.Refuse(record.Conflict, `task %s was submitted outside the step: use "farm ns restore"`, task.ID)
		}
	}
	if flags&loops.MemberChanged == 0 || !ns.Exists() {
		return record.Result{Code: record.OK} // nothing to restore
	}
	return loops.UndoAllowed(&s.namespaces, ns, step, s.Level)
}

// removalsPerScan is the number of failed tasks that endTasksOf reads at once. It is large, because
// each scan sorts the keys that have changed since the last write to disk.
const removalsPerScan = 64 * failuresPerScan

// endTasksOf removes a portion of the waiting and failed tasks of a step that is being undone or
// removed. They must not stay as failed tasks, because a retry would add some work of an undone
// step to the correct result. After the last task, it completes the undo or the removal.
func (s *State) endTasksOf(step *loops.Step) {
	for s.hasBudgetFor(record.Stepping) {
		if step.Live > 0 {
			s.cancelTasksOf(step)
			continue
		}
		// While a step ends, ResumeFrom is the StepLink.Sent of the next failed task to remove.
		failed := loops.FailedIDs(s.tasks, step, step.ResumeFrom, removalsPerScan)
		for i, id := range failed {
			// The removal of a request can give the step a live reply.
			mustYield := step.Live > 0 || !s.hasBudgetFor(record.Stepping)
			// A portion ends only at a multiple of failuresPerScan, because stored logs must replay
			// in the same portions.
			if i%failuresPerScan == 0 && mustYield {
				break
			}
			task := s.tasks.Find(id)
			s.entryWork.Spend(record.Stepping, task)
			step.ResumeFrom = task.Link().Sent + 1
			s.removeFailed(step, task)
		}
		if len(failed) > 0 {
			continue
		}
		// No task is left. A removal also takes the finished parts that have files.
		if !step.Undone && !s.retention.ForgetPartsWithFiles(step, &s.entryWork, s.memory.WorkBudget(), s.moment()) {
			// A later entry removes the rest.
			return
		}
		step.Ending = false
		step.Failed = 0
		step.ResumeFrom = 0
		if step.IsLoop() {
			s.steps.RemoveMarkers(step)
		}
		if !step.Undone {
			s.receipts.SaveRounds(step)
			step.ReleaseCode(&s.blobs, s.Clock)
			s.steps.Remove(step)
		}
		return
	}
}

// cancelTasksOf cancels a portion of the live tasks of a step that ends, or of a round that is cut,
// the newest first. When only the messages are left that outlast an undo, it lets these go.
func (s *State) cancelTasksOf(step *loops.Step) {
	mustCancel := (*record.Task).IsCutOff
	if step.Ending {
		mustCancel = func(t *record.Task) bool { return !step.OutlastsUndo(t, s.tasks, s.Level) }
	}
	toCancel := s.live.Where(func(t *record.Task) bool { return s.steps.StepOf(t) == step && mustCancel(t) })
	if len(toCancel) == 0 && step.Ending {
		s.releaseMessagesOf(step)
	}
	for _, task := range slices.Backward(toCancel) {
		if !s.hasBudgetFor(record.Stepping) {
			return
		}
		s.entryWork.Spend(record.Stepping, task)
		switch {
		case task.State == record.Queued && step.UndoKeeps(task, s.tasks, s.Level):
			// The undo keeps this message, because it does not restore the sender. But the message
			// may not go on (OutlastsUndo), because it would change a restored member. It fails, so
			// that the user can retry it: "farm status" shows failed tasks, but no cancelled ones.
			s.fail(task, source.Dependency, "an undo has restored the receiver but not the sender: retry the message if it is still wanted")
		case !task.State.Final():
			s.cancelTask(task)
		}
	}
}

// releaseMessagesOf takes a portion of the live messages out of an undone step, so that they go on
// as ordinary tasks. Those of a loop first enter their namespace queues, in the order of their
// supersteps.
func (s *State) releaseMessagesOf(step *loops.Step) {
	for step.NextOfLoop() != nil && s.hasBudgetFor(record.Stepping) {
		s.releaseMessage(step.NextOfLoop())
	}
	for _, task := range s.live.Where(func(t *record.Task) bool { return s.steps.StepOf(t) == step }) {
		if !s.hasBudgetFor(record.Stepping) {
			return
		}
		s.entryWork.Spend(record.Stepping, task)
		s.steps.CountLive(task, -1)
		task.Options.Step = nil
		if s.Level >= since.CommonTurns { // it no longer takes the turns of a loop
			s.updateShares(task)
		}
		s.touch(task)
		step.Kept++
	}
}

// removeFailed removes a failed task of a step that ends, unless the task must stay.
func (s *State) removeFailed(step *loops.Step, task *record.Task) {
	if step.UndoKeeps(task, s.tasks, s.Level) { // a message whose sender the undo does not restore
		step.KeepFailed(task, s.rec)
		return
	}
	// The token that has ordered the undo can be limited to some namespaces. A message that it may
	// not remove stays, like the step's other changes outside its group.
	if s.permitsWork(step.UndoneBy, &record.RemoveTask{ID: task.ID}).Code != record.OK {
		return
	}
	if task.Source() == source.Request {
		// The waiting reply becomes a live task of the step, so that endTasksOf ends it too.
		s.linkReply(s.tasks.Live(task.Binding().Reply), task)
	}
	step.TookBack = step.TookBack || !task.IsPart()
	if s.Level >= since.KeptMessages && step.Undone && !task.IsPart() {
		step.Removed++
	}
	s.retention.ForgetFinished(task, s.moment())
}

// prepareOwnRemoval updates the step of a method that is about to remove its own namespace. The
// undo log goes with the namespace. Afterwards loops.WasReset would take the missing log for a
// reset by somebody else, so its answer is recorded now.
func (s *State) prepareOwnRemoval(task *record.Task) {
	s.receipts.BeforeOwnRemoval(task)
	step := s.steps.StepOf(task)
	if step == nil {
		return
	}
	position, inGroup := step.Positions[task.Namespace]
	if !inGroup {
		return
	}
	if loops.WasReset(&s.namespaces, step, position) {
		step.Members[position] |= loops.MemberReset
	}
	step.Members[position] &^= loops.MemberChanged
	step.Members[position] |= loops.MemberRemoved
}

// updateMarkers updates the markers of a namespace before a task changes it. At the levels without
// receipts, a loop leaves a marker in each of its members, which remembers the variables that the
// loop has changed.
func (s *State) updateMarkers(ns *record.Namespace, task *record.Task, delta *record.Delta) {
	s.steps.UpdateMarkers(&s.namespaces, ns, task, delta, s.tasks, &s.counters)
}

// planChange returns the delta of a task that needs no worker. It is like namespaces.Store.Plan,
// but also handles a Fork, and a Restore that undoes a step.
func (s *State) planChange(ns *record.Namespace, task *record.Task) (record.Delta, record.Result) {
	store := &s.namespaces
	undoneID := task.UndoneStep(s.Level) // the step that a Restore undoes, or ""
	switch {
	case task.Kind == record.Fork:
		return planFork(store, ns, task, &s.gate)
	case undoneID == "":
		return store.Plan(ns, task, s.Level)
	}
	step := s.steps.Find(undoneID)
	switch {
	case step == nil || !step.Undone:
		return record.Delta{}, record.Refuse(record.Conflict, "step %.200s is not being undone", undoneID)
	case !ns.Exists():
		return record.Delta{}, record.Refuse(record.NotFound, "there is no namespace %s", ns.Name)
	}
	if r := loops.UndoAllowed(store, ns, step, s.Level); r.Code != record.OK {
		return record.Delta{}, r
	}
	undoLog := store.UndoLogOf(ns)
	before := store.ContentBefore(undoLog, loops.EntryToUndo(undoLog, step))
	return store.Difference(ns, before), record.Result{Code: record.OK}
}

// planFork returns the change that copies another namespace, as its readers see it, to a namespace
// that does not exist yet.
func planFork(store *namespaces.Store, ns *record.Namespace, task *record.Task, gate *loops.GroupGate) (record.Delta, record.Result) {
	r := wire.NewReader(task.Body)
	name := r.String()
	// If the original belongs to a running loop, copy its content after the last whole round.
	view := cmp.Or(store.ReaderView([]string{name}, gate.Exposes), store)
	original := view.Get(name)
	switch {
	case r.Done() != nil || !record.ValidName(name):
		return record.Delta{}, record.Refuse(record.Invalid, "this is no namespace to fork")
	case ns.Exists():
		return record.Delta{}, record.Refuse(record.Conflict, "namespace %s exists", ns.Name)
	case original == nil || !original.Exists():
		return record.Delta{}, record.Refuse(record.NotFound, "there is no namespace %s", name)
	case original.Bytes-original.ChunkedBytes > record.MaxForkBytes:
		return record.Delta{}, record.Refuse(record.Limit, "namespace %s holds %d bytes besides its large values, the limit of a fork is %d", name, original.Bytes-original.ChunkedBytes, record.MaxForkBytes)
	}
	delta := record.Delta{Put: make([]record.Item, 0, original.Items)}
	view.EachItem(name, 0 /* afterVersion */, func(it record.Item, _ uint64) { delta.Put = append(delta.Put, it) })
	if delta.Empty() {
		return record.Delta{}, record.Refuse(record.Conflict, "namespace %s is empty", name)
	}
	return delta, record.Result{Code: record.OK}
}
