package scheduler

import (
	"cmp"

	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// This file follows one round of a loop, in the order of the calls. A round runs one task, its
// part, in each namespace of a group, and then delivers the messages that these members have sent.
// The changes of several rounds can stay on the workers, as a store interval, until one store
// commits them. The documentation of package loops defines the further terms.
//
//	stage                functions                      what happens
//	open the loop        openStep, beginStep            OpenStep creates the record
//	after each event     advanceStep, advanceLoop       the counters decide which stage is due
//	begin a round        beginRound                     other work runs, or the round is counted up
//	                     beginStoreInterval             the changes may stay on the workers
//	                     considerFastPath               the rounds may run without tasks
//	create the parts     createParts, partOf            each member gets a task
//	count a report       applyToStoreInterval           it can lose an interval, or be a store's
//	                     linkToStep                     its messages join the loop, to be buffered
//	                     leaveStep                      its task is no longer live
//	release a superstep  releaseSuperstep               the buffered messages enter their queues
//	end the round        endRound, endUncommittedRound  it is done, the next begins, or a store does
//	store                advanceStore, acceptStore      each member reports its working copy
//	                     decideStore, advanceCommit     all deltas are applied together
//
// Parts and messages are ordinary tasks, so their assignment and their reports take the usual way,
// which calls the three functions that count a report. linkToStep and leaveStep only change numbers,
// and make the step pending; [State.buffersMessage] holds the messages back. Before the command
// ends, assignReady calls advanceStep for each pending step.
//
// A loop begins a round when all parts and messages of the round before have succeeded. Nothing
// grows with the rounds: each part replaces the finished part of its namespace, and messages are
// not kept (see storeFinished). Only the loop history remembers earlier rounds.
//
// A loop has no field for its state, which follows from its counters. loopState sums it up:
//
//	state            condition                      next event
//	between rounds   Round == Done                  the next round begins at once
//	creating parts   Round > Done, LacksParts       each log entry creates a portion of the parts
//	in a round       Round > Done, Live > 0         its supersteps run one after the other
//	failed           NeedsRepair, nothing can run   the user resumes, retries or removes the failures
//	stopped          IsStopped                      the user continues it, or it expires
//	succeeded        HasSucceeded                   its record moves to the disk
//	undone, removed  Undone or Ending               its tasks are removed by endTasksOf
//
// For example, a loop with Round 8 and Done 7 has completed seven rounds. A stop sets Stopping, but
// the loop counts as stopped only when round 8 has ended too. Within a store interval, Done stays
// at the last stored round while Round goes on.

// openStep begins a step, or continues the one with the command's ID.
func (s *State) openStep(cmd *record.OpenStep) record.Result {
	if s.Level < since.RecordedSteps {
		return stepsUnsupported()
	}
	if r := cmd.Check(s.Level); r.Code != record.OK {
		return r
	}
	if r := loops.StoreEveryAllowed(cmd, cmd.Task, s.Level); r.Code != record.OK {
		return r
	}
	// replay has the receipts that an earlier run of the command has left. It can be nil.
	replay := s.receipts.ReplayOf(cmd)
	r := replay.Prepare(s.access.Actor, s.moment())
	step := s.steps.Find(cmd.ID)
	switch {
	case r.Code != record.OK: // the receipts have answered the command, so r stays as it is
	case step == nil || (!cmd.Resume && !replay.HasLeftReceipts() && step.HasLeftNothing(s.tasks)):
		// The ID is free, or its step has had no effect.
		r = s.beginStep(cmd, step)
	case step.IsUndoneForGood():
		r = record.Refuse(record.Conflict, "step %s was undone: to run it again, use another ID; its effects outside the group would then happen twice", cmd.ID)
	case step.Ending: // its tasks are being removed
		r = record.Refuse(record.Conflict, "loop %s is being removed: try again", cmd.ID)
	case step.IsLoop() && cmd.Rounds == 0:
		r = record.Refuse(record.Conflict, "step %s is a loop of %d rounds: add --rounds (Rounds), or use another ID for other work", cmd.ID, step.Rounds)
	case step.IsLoop():
		r = s.repeatLoop(cmd, step)
	case cmd.Rounds > 0:
		r = record.Refuse(record.Conflict, "step %s exists without rounds: use another ID for the loop", cmd.ID)
	default:
		r = s.repeatStep(cmd, step)
	}
	if r.Code == record.OK || r.Code == record.Duplicate {
		replay.Follow(s.Token(s.access.Actor), s.moment())
	}
	return r
}

// beginStep creates a step. It replaces old, unless that is nil.
func (s *State) beginStep(cmd *record.OpenStep, old *loops.Step) record.Result {
	step := loops.NewStep(cmd, s.access.Actor, s.moment())
	if r := record.FirstRefusal(s.claimIDs(cmd, step), s.steps.CheckCapacity(step)); r.Code != record.OK {
		return r
	}
	if r := s.stepTaskAllowed(cmd); r.Code != record.OK {
		return r
	}
	if old != nil {
		s.steps.Reopen(old, s.Clock)
		s.steps.Remove(old)
	}
	s.Order++
	step.Serial = s.Order
	s.steps.Add(step)
	s.steps.Changed(step, s.Clock)
	if step.IsLoop() {
		s.setStepTask(step, cmd.Task)
		return record.Result{Code: record.OK}
	}
	for i := range step.Group { // a plain step waits for its client to submit each part
		step.Expect(i, true /* expected */)
	}
	s.steps.Define(step) // stores its group
	return record.Result{Code: record.OK}
}

// advanceStep does the work that events have made possible for an open step. It first clears away a
// lost store interval. It then lets the step go on, or end. At last it moves a step that is over to
// the disk, or sets the time at which the step looks again.
func (s *State) advanceStep(step *loops.Step) {
	if !s.steps.IsOpen(step) {
		return
	}
	defer s.homeWorkers.CountFastPathMembers(step)
	if step.StoreInterval.Phase == loops.Lost {
		s.revokeStoreInterval(step)
	}
	if s.pause.on && !step.Ending {
		s.putOffStep(step)
		return
	}
	if isDue := step.Wake != 0 && step.Wake <= s.Clock; isDue && s.hasBudgetFor(record.Stepping) {
		// The step's timer is due, but an event has come before WakeDue. So do its work here: check
		// all members for messages that can be released.
		step.CheckAllGates()
	}
	if step.IsIdle() && step.Active+record.ClientGracePeriod <= s.Clock {
		step.Seal() // the client of a plain step has stopped submitting parts
	}
	if step.StoreInterval.Phase == loops.Discarding {
		s.dropStoreInterval(step)
	}
	switch {
	case step.StoreInterval.Phase == loops.Discarding: // nothing runs until a later entry has dropped the rest
	case step.Ending: // it is being undone or removed
		s.slotReservations.ReleaseIfHalted(step, s.moment()) // afterwards a removed loop would look like a running one
		s.endTasksOf(step)
	case step.Undone: // nothing runs while its client restores the members
	case step.IsLoop():
		s.resumeTasks(step)
		s.advanceLoop(step)
		if s.cutter.AdvanceCut(step, s.moment()) { // the stopped loop gives up its present round
			s.cancelTasksOf(step)
		}
	default: // a plain step
		s.resumeTasks(step)
		s.releaseBehindParts(step)
	}
	step.Gates, step.Stalled = nil, nil          // both lists only last until the step has advanced
	isSettled := s.hasBudgetFor(record.Stepping) // no work of the step is left for a later entry
	s.gate.Review(step, isSettled, s.moment())   // decides about other work in the group of a loop
	s.slotReservations.ReleaseIfHalted(step, s.moment())
	if !s.steps.IsOpen(step) { // it was removed
		return
	}
	switch {
	case step.IsOver(s.Clock):
		s.receipts.SaveRounds(step)
		step.ReleaseCode(&s.blobs, s.Clock)
		s.steps.Close(step, s.Clock)
	case !s.hasBudgetFor(record.Stepping), step.StoreInterval.Phase == loops.Committing:
		s.steps.SetWake(step, max(s.Clock, 1)) // due at once; 0 would mean never
	default:
		s.steps.SetWake(step, step.NextTimeout(s.Clock))
	}
}

// advanceLoop takes a loop as far as it can go now. Each stage looks at the counters, and does
// nothing unless it is due, so one call can end a round and begin the next.
func (s *State) advanceLoop(step *loops.Step) {
	if !s.advanceStoreInterval(step) {
		return
	}
	s.bufferStalled(step)
	if s.steps.StoreForEffects(step, s.moment()) { // subtasks or removals need a store first
		return
	}
	if step.HasCompletedRound() {
		s.endRound(step)
	}
	isBetweenRounds := step.Round == step.Done
	if isBetweenRounds && !s.beginRound(step) {
		return
	}
	s.createParts(step)
	if step.LacksParts() || step.NeedsRepair() {
		return
	}
	if s.steps.AdvanceSuperstep(step, s.moment()) {
		s.releaseSuperstep(step)
	}
}

// beginRound reports whether a loop has begun its next round. It has not if the loop has ended, or
// pauses for other work in its group.
func (s *State) beginRound(step *loops.Step) bool {
	if step.HasSucceeded() || step.StopsAfterRound() || step.HasFailed() {
		return false
	}
	// Other work in the group runs between two rounds. abandoned has the tasks that must be
	// cancelled.
	isInforming := !s.pending.Ended.IsEmpty() // later entries will release further dependents
	continues, abandoned := s.gate.BetweenRounds(step, s.Order, isInforming, s.moment())
	s.toCancel = append(s.toCancel, abandoned...)
	if !continues {
		return false
	}
	// If a store interval begins, the slots that the loop has reserved decide the home workers of
	// its members.
	review := s.slotReservations.PrepareStoreInterval(step, s.moment())
	s.beginStoreInterval(step)
	s.slotReservations.LayOut(review, s.moment())
	step.BeginRound(s.moment())
	s.considerFastPath(step)
	return true
}

// beginStoreInterval lets the next round of a loop begin a store interval, if it can.
//
// The first round is an ordinary one, and so is the first after a loss. So a loop gains a round
// between any two losses, and the ordinary rules find a task that kills its worker, or a value that
// cannot be stored.
func (s *State) beginStoreInterval(step *loops.Step) {
	lastRound, isPossible := step.ConsiderInterval(s.Level)
	if isPossible && step.ChooseInterval(s.obstacleToStoreInterval(step), lastRound, s.workers.All(), s.moment()) {
		s.Order++
		s.steps.OpenInterval(step, s.Order, s.Clock)
	}
}

// obstacleToStoreInterval returns the reason why the next round of a loop must not run on working
// copies.
func (s *State) obstacleToStoreInterval(step *loops.Step) loops.StoreCause {
	if cause := s.homeWorkers.EarlyStoreCause(step, &s.access, s.moment()); cause != loops.NoCause {
		return cause
	}
	if s.memoryIsFull() {
		return loops.ByFullMemory
	}
	if step.LacksMemory() {
		return loops.ByShortage
	}
	for _, name := range step.Group {
		homeWorker := s.homeWorkers.HomeOf(name)
		switch {
		case s.deferredTasks.HasOtherWork(step, name):
			return loops.ByOtherWork
		case s.DeploymentOf(name) != nil:
			return loops.ByDeployment
		case homeWorker == nil:
			continue
		case step.EndsTooSoon(homeWorker, s.moment()):
			return loops.ByEndingWorker
		case s.Level >= since.PlannedEnds && homeWorker.Drain:
			return loops.ByDrainingWorker
		}
	}
	return step.SlotReservation.EarlyStoreCause(s.Clock) // its reserved slots can be a cause too
}

// considerFastPath lets the tasks of a round that has just begun open a fast-path run, if they can.
func (s *State) considerFastPath(step *loops.Step) {
	if !step.FastPathMayPay(s.Level) {
		return
	}
	if !s.callsPassFreely(step) || !s.homeWorkers.CanUseFastPath(step, &s.access.Tokens) {
		return
	}
	if step.MayLoseDirectMessageFiles(s.workers.All(), s.Level) {
		return
	}
	s.Order++
	step.OpenFastPath(s.Order)
}

// callsPassFreely reports whether the farm would accept and start each call of a loop as a task.
// The fast path creates no tasks, so it could not apply the limits of a queue or check the rights
// of a token.
func (s *State) callsPassFreely(step *loops.Step) bool {
	for _, isPart := range []bool{true, false} { // a sample of a part, and one of a message
		call := step.Task.In(step.ID, step.Group[0])
		call.Options = step.CallOptions(isPart)
		queue := s.placement.Queue(call.Options.QueueName())
		if queue.Restricts(call.Options.Key) || s.permitsWork(step.By, call).Code != record.OK {
			return false
		}
	}
	return s.assignsTasks()
}

// createParts creates a portion of the missing parts of a round.
func (s *State) createParts(step *loops.Step) {
	for step.LacksParts() && !step.Refused && s.hasBudgetFor(record.Stepping) {
		position := int(step.Created)
		part, r := s.partOf(step, position)
		// Full memory holds up only the first part of a round. A round that has begun must end,
		// because only its end frees the memory of its messages.
		beginsRound := r.Code == record.OK && position == 0 && !step.StoreInterval.IsIn(loops.ReportingFastPath)
		if beginsRound && s.memoryIsFull() && s.addsToBacklog(part) {
			r = s.refuseForMemory(step.By)
		}
		if !s.steps.RecordPartCheck(step, r, s.Clock) {
			return
		}
		// The parts of the last stored round stay during a store interval. If the interval is lost,
		// their results are the newest again.
		followsStoredRound := step.StoreInterval.IsOpen() && step.Round-1 <= step.Done
		if !followsStoredRound { // the new part replaces that of the round before
			s.retention.ForgetPart(step, step.Round-1, position, s.moment())
		}
		s.createPart(step, part)
		step.Created++
	}
}

// partOf returns the submission of a part in the current round, and checks it like a client's.
func (s *State) partOf(step *loops.Step, position int) (*record.Submit, record.Result) {
	// The checks would refuse the ID of a part, so the submission has that of the step until they
	// have passed.
	part := step.Task.In(step.ID, step.Group[position])
	part.Options = part.Options.Clone()
	part.Options.Needs = step.WithLevel(part.Options.Needs)
	s.SetDetached(part)
	r := s.deployments.OwnCodeAllowed(part)
	part = s.withProgram(part, nil /* parent */)
	r = record.FirstRefusal(r, s.submitAllowed(part, nil /* parent */, nil /* batch */))
	part.ID = step.NewPartID(position)
	if !step.RunsNoCode(s.Level) {
		r = record.FirstRefusal(s.permitsWork(step.By, part), r)
	}
	part.Step = step.ID
	// With a retention period of its own, the finished part displaces no other task.
	part.Options.Keep = cmp.Or(part.Options.Keep, record.Retention)
	if task := s.Task(part.ID); task != nil && !task.IsPart() {
		r = record.Refuse(record.Conflict, "another task has the ID %s", part.ID)
	}
	return part, r
}

// createPart creates a part, and charges it to the work budget of this log entry. It charges the
// code separately, because each part stores a copy, and the footprint of a task leaves out large
// code.
func (s *State) createPart(step *loops.Step, part *record.Submit) {
	task := s.createTask(part, nil /* parent */, step.By)
	s.entryWork.Spend(record.Stepping, task)
	s.entryWork.Spent[record.Stepping] += uint64(len(part.Body))
}

// applyToStoreInterval handles three kinds of reports in a store interval: one that costs the
// interval, one that delivers a working copy for the store, and one with subtasks or removals that
// must wait for the store. For all other reports, handled is false. ns is the namespace in which
// the task has run, or nil.
func (s *State) applyToStoreInterval(task *record.Task, report *record.Complete, ns *record.Namespace, verdict record.Verdict) (r record.Result, handled bool) {
	s.steps.RecordShortage(task, report, s.moment())
	s.steps.MeasureTask(task, report, s.blobs.Chunks, s.moment())
	step := s.steps.StoreIntervalOf(task)
	switch {
	case step == nil:
		return r, false
	case s.homeWorkers.DropSpoilt(step, task, report, verdict.Checked, s.moment()):
		// The interval cannot take the report, and is given up.
		return record.Refuse(record.Stale, "the stretch of task %s is lost", task.ID), true
	case step.IsStoreTask(task):
		s.acceptStore(step, task, report)
	case verdict.Succeeds() && step.BuffersEffects(task, report, s.moment()):
		s.carryOutVerdict(task, ns, s.steps.BufferEffects(step, task, verdict, s.blobs.Chunks))
	default:
		return r, false
	}
	return record.Result{Code: record.OK, Order: task.Order}, true
}

// linkToStep gives a new task its step, if it has one. parent can be nil.
func (s *State) linkToStep(task *record.Task, cmd *record.Submit, parent *record.Task) {
	switch {
	case parent == nil && cmd.Step != "" && !cmd.Scheduled:
		// A part. s.Order+1 is the Order that the task is about to get.
		s.steps.LinkPart(task, cmd, s.Order+1, s.moment())
	case parent.Link() != nil && task.Origin() != "": // a message of the parent's step
		step := s.steps.StepOf(parent)
		task.Options.Step = step.LinkFrom(parent, s.Order+1)
		task.RecordSending(parent.Namespace, !step.CanRestore(parent), s.Level)
		if step.IsLoop() {
			step.LendOptions(task, s.Level)
			step.OnNewMessage(task, s.Level)
			s.homeWorkers.StoreBeforePausedMessage(step, task, s.Level)
			step.CountFastPathSupersteps(task, parent)
			s.deferredTasks.KeepOrderOfSending(task)
		}
	// The parent may be the part of a step that has no record. Its message could then overtake
	// another part.
	case parent != nil && parent.Link() == nil && s.Level >= since.RecordedSteps:
		mayBePart := parent.Parent == "" && parent.Namespace != ""
		isForOthers := task.Namespace != "" && task.Namespace != parent.Namespace
		if mayBePart && isForOthers && !task.StartsLate() {
			parent.EnsureOptions().SentUnordered = true
		}
	}
}

// leaveStep counts a task that has just become final.
func (s *State) leaveStep(task *record.Task) {
	step, link := s.steps.StepOf(task), task.Link()
	if step == nil {
		return
	}
	s.steps.LeaveStep(step, task, s.moment())
	position, inGroup := step.Positions[task.Namespace]
	switch {
	case link.Void:
		// The task has served a store, or its interval was dropped. It leaves no trace.
	case link.Dismissed: // the message leaves its step
		task.Options.Step = nil
	case task.StallsLoop(): // it has failed, and the loop waits for its repair
		step.Failed++
		step.Stalled = append(step.Stalled, task.Namespace)
	case task.IsSpentMessage(): // a message of a loop for which no user will ask
		task.Options.Keep = record.MinKeep
	case step.IsLoop() || !inGroup || task.State != record.Succeeded:
		// Nothing more to record: the cases below concern successes in the group of a plain step.
	case task.IsPart():
		step.Members[position] |= loops.PartSucceeded
	default: // a message
		task.MarkCreatedFiles(s.Level)
		step.MarkIfOvertaken(position, task, s.tasks)
	}
}

// maxReleased is the greatest number of a loop's messages that are in namespace queues. It limits
// the work after a failure.
const maxReleased = 4096

// releaseSuperstep releases a portion of the messages in the current superstep of a loop.
func (s *State) releaseSuperstep(step *loops.Step) {
	for step.Released < maxReleased && s.hasBudgetFor(record.Stepping) {
		task := step.NextOfLoop()
		if task == nil || task.Link().Superstep > step.Superstep {
			return
		}
		if step.Resumed != 0 {
			// The loop was resumed, and the message or its sender can be older than that.
			s.changeDemand(task, func() { s.reviseMessage(step, task) })
		}
		s.releaseMessage(task)
	}
}

// endRound ends a round whose tasks have all succeeded. An ordinary round is then done, because its
// tasks have committed their changes.
func (s *State) endRound(step *loops.Step) {
	s.steps.CountRound(step)
	if step.StoreInterval.Phase == loops.Computing {
		s.endUncommittedRound(step)
		return
	}
	s.homeWorkers.EndOrdinaryRound(step, s.moment())
}

// endUncommittedRound ends a round of a store interval. It begins the fast path, the store or the
// next round.
func (s *State) endUncommittedRound(step *loops.Step) {
	if step.StoreInterval.IsIn(loops.OpeningFastPath) {
		if s.homeWorkers.BeginFastPath(step, &s.access.Tokens, s.Clock) {
			s.emit(record.Effect{Kind: record.FastPathBegan})
		}
		return
	}
	cause := s.homeWorkers.EndUncommittedRound(step, s.moment())
	if cause == loops.NoCause {
		cause = s.obstacleToStoreInterval(step)
	}
	if s.steps.StoreIfDue(step, cause, s.moment()) {
		return
	}
	step.BeginRound(s.moment())
	s.considerFastPath(step)
}

// A store is one more superstep. Each member gets a task that runs no code, and reports the working
// copy as a delta. The state checks that delta as usual, and keeps it in a record. The last report
// decides the store.
//
// Suppose that round 40 ends a store interval that began after round 10. The members then go from
// their content after round 10 to their content after round 40, each in one version. A store can
// also come between two supersteps, and the rest of that round is then ordinary.

// advanceStoreInterval continues a store. It reports whether the rounds of the loop can go on in
// the log.
func (s *State) advanceStoreInterval(step *loops.Step) bool {
	if step.StoreInterval.Phase == loops.Storing {
		s.advanceStore(step)
	}
	if step.StoreInterval.Phase == loops.Committing {
		s.advanceCommit(step)
	}
	computesWithTasks := step.StoreInterval.Phase == loops.Computing && !step.StoreInterval.IsIn(loops.OnFastPath)
	return step.StoreInterval.Phase == loops.Closed || computesWithTasks
}

// advanceStore creates a portion of the store's tasks, and decides the store when all have
// succeeded.
func (s *State) advanceStore(step *loops.Step) {
	interval := &step.StoreInterval // its Cursor is the position of the next member
	for interval.Cursor < uint64(len(step.Group)) && s.hasBudgetFor(record.Stepping) {
		storeTask, r := s.partOf(step, int(interval.Cursor))
		storeTask.ID = step.StoreID(int(interval.Cursor))
		if r.Code == record.OK && s.Task(storeTask.ID) != nil {
			r = record.Refuse(record.Conflict, "another task has the ID %s", storeTask.ID)
		}
		if !s.steps.RecordPartCheck(step, r, s.Clock) {
			return
		}
		s.createPart(step, storeTask)
		interval.Cursor++
	}
	if interval.Cursor == uint64(len(step.Group)) && step.Parts == 0 {
		// Each member has got its task, and none is live.
		s.decideStore(step)
	}
}

// acceptStore keeps the checked delta of a store's task, and ends that task.
func (s *State) acceptStore(step *loops.Step, task *record.Task, report *record.Complete) {
	accepted := s.namespaces.Acceptance(task)
	if !report.Delta.Empty() {
		// The worker's copy has this version already. If the store is lost, the worker must forget
		// that copy.
		accepted.Version++
		// The delta stays in a record until the store is decided.
		s.steps.Stage(step, task.Namespace, &report.Delta, s.blobs.Chunks)
	}
	s.emit(accepted)
	s.retention.Observer.Reported(task, report)
	s.finish(task, record.Succeeded, nil /* outcome */)
}

// decideStore commits a store interval whose members have all reported their working copies, and
// lets its effects begin.
//
// Other work may have taken an ID or used up a limit since their reports. Their senders would then
// have failed, but the working copies have their changes. So the loop repeats that round as an
// ordinary one.
func (s *State) decideStore(step *loops.Step) {
	// The effects are the subtasks and removals that the interval has held back.
	held := s.steps.TakeEffects(step, s.blobs.Chunks)
	batch := s.newBatch()
	children := make([][]*record.Submit, len(held))
	for i, effect := range held {
		submits, r := s.retention.SubmitsWithBindings(effect.Sender, effect.Report, s.Level)
		if r.Code == record.OK {
			children[i], r = batch.admit(effect.Sender, submits)
		}
		if r.Code != record.OK {
			s.steps.RepeatRound(step, step.Round, s.Clock)
			return
		}
	}
	step.StoreInterval.Enter(loops.Committing)
	for i, effect := range held {
		s.createSubtasks(effect.Sender, effect.Report, children[i])
		if effect.Report.Removes {
			s.prepareOwnRemoval(effect.Sender)
			s.removeOwnNamespace(effect.Sender)
		}
	}
}

// advanceCommit applies the deltas of a decided store, and then closes the store interval.
func (s *State) advanceCommit(step *loops.Step) {
	interval := &step.StoreInterval
	if s.hasBudgetFor(record.Reporting) {
		s.applyStaged(step, loops.StorePortions*s.memory.WorkBudget())
	}
	if interval.Cursor < uint64(len(step.Group)) {
		return
	}
	s.releaseMembers(step)
	s.steps.CloseInterval(step, s.moment())
}

// applyStaged applies further deltas of a decided store, until they have changed maxBytes.
func (s *State) applyStaged(step *loops.Step, maxBytes uint64) {
	interval := &step.StoreInterval
	bytesBefore := s.namespaces.ChangedBytes()
	defer s.spendBytes(record.Reporting, bytesBefore)
	for interval.Cursor < uint64(len(step.Group)) && s.namespaces.ChangedBytes()-bytesBefore < maxBytes {
		position := int(interval.Cursor)
		// The history and the undo log name the last part as the author.
		author := &record.Task{ID: step.PartID(step.Round, position), Namespace: step.Group[position], Kind: record.Run, By: step.By}
		author.EnsureOptions().Step = step.NewLink(0 /* superstep */, interval.Cursor, 0 /* sent */)
		s.steps.TakeStaged(step, position, s.blobs.Chunks, func(delta *record.Delta) {
			s.applyDelta(s.namespaces.Get(author.Namespace), author, delta)
		})
		s.retention.ForgetPart(step, step.Done, position, s.moment())
		interval.Cursor++
	}
}

// releaseMembers lets other tasks into the group of a store interval that ends.
func (s *State) releaseMembers(step *loops.Step) {
	s.steps.ReleaseMembers(step)
	for _, name := range step.Group {
		// The deferred tasks of that namespace may have their turn now.
		s.deferredTasks.MarkChanged(name)
		if ns := s.namespaces.Get(name); ns != nil {
			s.removeIfUnused(ns)
		}
	}
}
