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
func (s *State) openStep(c *record.OpenStep) record.Result {
	if s.Level < since.RecordedSteps {
		return noSteps()
	}
	if r := c.Check(s.Level); r.Code != record.OK {
		return r
	}
	if r := loops.StoreEveryAllowed(c, c.Task, s.Level); r.Code != record.OK {
		return r
	}
	// replay has the receipts that an earlier run of the command has left. It can be nil.
	replay := s.receipts.ReplayOf(c)
	r := replay.Prepare(s.access.Actor, s.moment())
	switch x := s.steps.Find(c.ID); {
	case r.Code != record.OK: // the receipts refuse the command
	case x == nil || (!c.Resume && !replay.HasLeftReceipts() && x.HasLeftNothing(s.tasks)):
		// The ID is free.
		r = s.beginStep(c, x)
	case x.IsUndoneForGood():
		r = record.Refuse(record.Conflict, "step %s was undone: to run it again, use another ID; its effects outside the group would then happen twice", c.ID)
	case x.Ending: // its tasks are being removed
		r = record.Refuse(record.Conflict, "loop %s is being removed: try again", c.ID)
	case x.IsLoop() && c.Rounds == 0:
		r = record.Refuse(record.Conflict, "step %s is a loop of %d rounds: add --rounds (Rounds), or use another ID for other work", c.ID, x.Rounds)
	case x.IsLoop():
		r = s.repeatLoop(c, x)
	case c.Rounds > 0:
		r = record.Refuse(record.Conflict, "step %s exists without rounds: use another ID for the loop", c.ID)
	default:
		r = s.repeatStep(c, x)
	}
	if r.Code == record.OK || r.Code == record.Duplicate {
		replay.Follow(s.Token(s.access.Actor), s.moment())
	}
	return r
}

// beginStep creates a step. It replaces old, unless that is nil.
func (s *State) beginStep(c *record.OpenStep, old *loops.Step) record.Result {
	x := loops.NewStep(c, s.access.Actor, s.moment())
	if r := record.FirstRefusal(s.claimIDs(c, x), s.steps.CheckCapacity(x)); r.Code != record.OK {
		return r
	}
	if r := s.stepTaskAllowed(c); r.Code != record.OK {
		return r
	}
	if old != nil {
		s.steps.Reopen(old, s.Clock)
		s.steps.Remove(old)
	}
	s.Order++
	x.Serial = s.Order
	s.steps.Add(x)
	s.steps.Changed(x, s.Clock)
	if x.IsLoop() {
		s.setStepTask(x, c.Task)
		return record.Result{Code: record.OK}
	}
	for i := range x.Group { // a plain step waits for its client to submit each part
		x.Expect(i, true)
	}
	s.steps.Define(x) // stores its group
	return record.Result{Code: record.OK}
}

// advanceStep does the work that events have made possible for an open step. It first clears away a
// lost store interval. It then lets the step go on, or end. At last it moves a step that is over to
// the disk, or sets the time at which the step looks again.
func (s *State) advanceStep(x *loops.Step) {
	if !s.steps.IsOpen(x) {
		return
	}
	defer s.homeWorkers.CountFastPathMembers(x)
	if x.StoreInterval.Phase == loops.Lost {
		s.revokeStoreInterval(x)
	}
	if s.pause.on && !x.Ending {
		s.putOffStep(x)
		return
	}
	if isDue := x.Wake != 0 && x.Wake <= s.Clock; isDue && s.mayDo(record.Stepping) {
		// The step's timer is due, but an event has come before WakeDue. So do its work here: check
		// all members for messages that can be released.
		x.CheckAllGates()
	}
	if x.IsIdle() && x.Active+record.ClientGracePeriod <= s.Clock {
		x.Seal() // the client of a plain step has stopped submitting parts
	}
	if x.StoreInterval.Phase == loops.Discarding {
		s.dropStoreInterval(x)
	}
	switch {
	case x.StoreInterval.Phase == loops.Discarding: // a later log entry drops the rest
	case x.Ending:
		s.slotReservations.ReleaseIfHalted(x, s.moment()) // afterwards a removed loop would look like a running one
		s.endTasksOf(x)
	case x.Undone: // its client restores the members
	case x.IsLoop():
		s.resumeTasks(x)
		s.advanceLoop(x)
		if s.cutter.AdvanceCut(x, s.moment()) { // the stopped loop gives up its present round
			s.cancelTasksOf(x)
		}
	default:
		s.resumeTasks(x)
		s.releaseBehindParts(x)
	}
	x.Gates, x.Stalled = nil, nil                          // both lists only last until the step has advanced
	s.gate.Review(x, s.mayDo(record.Stepping), s.moment()) // other work in the group of a loop
	s.slotReservations.ReleaseIfHalted(x, s.moment())
	switch {
	case !s.steps.IsOpen(x): // it was removed
	case x.IsOver(s.Clock):
		s.receipts.SaveRounds(x)
		x.ReleaseCode(&s.blobs, s.Clock)
		s.steps.Close(x, s.Clock)
	case !s.mayDo(record.Stepping), x.StoreInterval.Phase == loops.Committing:
		s.steps.SetWake(x, max(s.Clock, 1)) // due at once; 0 would mean never
	default:
		s.steps.SetWake(x, x.NextTimeout(s.Clock))
	}
}

// advanceLoop takes a loop as far as it can go now. Each stage looks at the counters, and does
// nothing unless it is due, so one call can end a round and begin the next.
func (s *State) advanceLoop(x *loops.Step) {
	if !s.advanceStoreInterval(x) {
		return
	}
	s.bufferStalled(x)
	if s.steps.StoreForEffects(x, s.moment()) { // a task has had effects that need a store first
		return
	}
	if x.HasCompletedRound() {
		s.endRound(x)
	}
	if x.Round == x.Done && !s.beginRound(x) {
		return
	}
	s.createParts(x)
	if x.LacksParts() || x.NeedsRepair() {
		return
	}
	if s.steps.AdvanceSuperstep(x, s.moment()) {
		s.releaseSuperstep(x)
	}
}

// beginRound reports whether a loop has begun its next round. It has not if the loop has ended, or
// pauses for other work in its group.
func (s *State) beginRound(x *loops.Step) bool {
	if x.HasSucceeded() || x.StopsAfterRound() || x.HasFailed() {
		return false
	}
	// Other work in the group runs between two rounds. abandoned has the tasks that must be
	// cancelled.
	continues, abandoned := s.gate.BetweenRounds(x, s.Order, !s.pending.Ended.IsEmpty(), s.moment())
	s.cancelled = append(s.cancelled, abandoned...)
	if !continues {
		return false
	}
	review := s.slotReservations.PrepareStoreInterval(x, s.moment())
	s.beginStoreInterval(x)
	s.slotReservations.LayOut(review, s.moment())
	x.BeginRound(s.moment())
	s.considerFastPath(x)
	return true
}

// beginStoreInterval lets the next round of a loop begin a store interval, if it can.
//
// The first round is an ordinary one, and so is the first after a loss. So a loop gains a round
// between any two losses, and the ordinary rules find a task that kills its worker, or a value that
// cannot be stored.
func (s *State) beginStoreInterval(x *loops.Step) {
	lastRound, isPossible := x.ConsiderInterval(s.Level)
	if isPossible && x.ChooseInterval(s.obstacleToStoreInterval(x), lastRound, s.workers.All(), s.moment()) {
		s.Order++
		s.steps.OpenInterval(x, s.Order, s.Clock)
	}
}

// obstacleToStoreInterval returns the reason why the next round of a loop must not run on working
// copies.
func (s *State) obstacleToStoreInterval(x *loops.Step) loops.StoreCause {
	if cause := s.homeWorkers.ThreatTo(x, &s.access, s.moment()); cause != loops.NoCause {
		return cause
	}
	if s.memoryIsFull() {
		return loops.ByFullMemory
	}
	if x.LacksMemory() {
		return loops.ByShortage
	}
	for _, name := range x.Group {
		homeWorker := s.homeWorkers.HomeOf(name)
		switch {
		case s.deferredTasks.HasOtherWork(x, name):
			return loops.ByOtherWork
		case s.DeploymentOf(name) != nil:
			return loops.ByDeployment
		case homeWorker == nil:
		case x.EndsTooSoon(homeWorker, s.moment()):
			return loops.ByEndingWorker
		case s.Level >= since.PlannedEnds && homeWorker.Drain:
			return loops.ByDrainingWorker
		}
	}
	return x.SlotReservation.Wish(s.Clock) // its reserved slots can be a cause too
}

// considerFastPath lets the tasks of a round that has just begun open a fast-path run, if they can.
func (s *State) considerFastPath(x *loops.Step) {
	if !x.FastPathMayPay(s.Level) {
		return
	}
	if !s.callsPassFreely(x) || !s.homeWorkers.CanUseFastPath(x, &s.access.Tokens) || x.MayLoseDirectMessageFiles(s.workers.All(), s.Level) {
		return
	}
	s.Order++
	x.OpenFastPath(s.Order)
}

// callsPassFreely reports whether the farm would accept and start each call of a loop as a task.
func (s *State) callsPassFreely(x *loops.Step) bool {
	for _, isPart := range []bool{true, false} { // a sample of a part, and one of a message
		call := x.Task.In(x.ID, x.Group[0])
		call.Options = x.CallOptions(isPart)
		if s.placement.Queue(call.Options.QueueName()).Restricts(call.Options.Key) || s.permitsWork(x.By, call).Code != record.OK {
			return false
		}
	}
	return s.assignsTasks()
}

// createParts creates a portion of the missing parts of a round.
func (s *State) createParts(x *loops.Step) {
	for x.LacksParts() && !x.Refused && s.mayDo(record.Stepping) {
		position := int(x.Created)
		part, r := s.partOf(x, position)
		// Full memory holds up only the first part of a round. A round that has begun must end,
		// because only its end frees the memory of its messages.
		beginsRound := r.Code == record.OK && position == 0 && !x.StoreInterval.IsIn(loops.ReportingFastPath)
		if beginsRound && s.memoryIsFull() && s.addsToBacklog(part) {
			r = s.lackOfMemory(x.By)
		}
		if !s.steps.MayCreatePart(x, r, s.Clock) {
			return
		}
		// The parts of the last stored round stay during a store interval. If the interval is lost,
		// their results are the newest again.
		followsStoredRound := x.StoreInterval.IsOpen() && x.Round-1 <= x.Done
		if !followsStoredRound {
			s.retention.ForgetPart(x, x.Round-1, position, s.moment())
		}
		s.createPart(x, part)
		x.Created++
	}
}

// partOf returns the submission of a part in the current round, and checks it like a client's.
func (s *State) partOf(x *loops.Step, position int) (*record.Submit, record.Result) {
	c := x.Task.In(x.ID, x.Group[position]) // the checks would refuse the part's own ID, so it comes later
	c.Options = c.Options.Clone()
	c.Options.Needs = x.WithLevel(c.Options.Needs)
	s.SetDetached(c)
	r := s.deployments.OwnCodeAllowed(c)
	c = s.withProgram(c, nil)
	r = record.FirstRefusal(r, s.submitAllowed(c, nil, nil))
	c.ID = x.NewPartID(position)
	if !x.RunsNoCode(s.Level) {
		r = record.FirstRefusal(s.permitsWork(x.By, c), r)
	}
	c.Step = x.ID
	c.Options.Keep = cmp.Or(c.Options.Keep, record.Retention) // in that retention class it displaces no other task
	if t := s.Task(c.ID); t != nil && !t.IsPart() {
		r = record.Refuse(record.Conflict, "another task has the ID %s", c.ID)
	}
	return c, r
}

// createPart creates a part, and charges it to the work budget of this log entry. It charges the
// code separately, because each part stores a copy, and the footprint of a task leaves out large
// code.
func (s *State) createPart(x *loops.Step, part *record.Submit) {
	s.entry.Spend(record.Stepping, s.createTask(part, nil, x.By))
	s.entry.Spent[record.Stepping] += uint64(len(part.Body))
}

// applyToStoreInterval deals with a report that ends a store interval, has effects to buffer, or is
// a part of a store. n is the namespace in which its task has run, or nil.
func (s *State) applyToStoreInterval(t *record.Task, c *record.Complete, n *record.Namespace, v record.Verdict) (r record.Result, isDealtWith bool) {
	s.steps.RecordShortage(t, c, s.moment())
	s.steps.MeasureTask(t, c, s.blobs.Chunks, s.moment())
	x := s.steps.StoreIntervalOf(t)
	switch {
	case x == nil:
		return r, false
	case s.homeWorkers.DropSpoilt(x, t, c, v.Checked, s.moment()):
		// The interval cannot take the report, and is given up.
		return record.Refuse(record.Stale, "the stretch of task %s is lost", t.ID), true
	case x.IsStoreTask(t):
		s.acceptStore(x, t, c)
	case v.Succeeds() && x.BuffersEffects(t, c, s.moment()):
		s.carryOutVerdict(t, n, s.steps.BufferEffects(x, t, v, s.blobs.Chunks))
	default:
		return r, false
	}
	return record.Result{Code: record.OK, Order: t.Order}, true
}

// linkToStep gives a new task its step, if it has one. parent can be nil.
func (s *State) linkToStep(t *record.Task, c *record.Submit, parent *record.Task) {
	switch {
	case parent == nil && c.Step != "" && !c.Scheduled:
		s.steps.LinkPart(t, c, s.Order+1, s.moment())
	case parent.Link() != nil && t.Origin() != "": // a message of the parent's step
		x := s.steps.StepOf(parent)
		t.Options.Step = x.LinkFrom(parent, s.Order+1)
		t.RecordSending(parent.Namespace, !x.CanRestore(parent), s.Level)
		if x.IsLoop() {
			x.LendOptions(t, s.Level)
			x.FollowMessage(t, s.Level)
			s.homeWorkers.StoreBeforePausedMessage(x, t, s.Level)
			x.CountFastPathSupersteps(t, parent)
			s.deferredTasks.KeepOrderOfSending(t)
		}
	// The parent may be the part of a step that has no record. Its message could then overtake
	// another part.
	case parent != nil && parent.Link() == nil && s.Level >= since.RecordedSteps:
		mayBePart := parent.Parent == "" && parent.Namespace != ""
		isForOthers := t.Namespace != "" && t.Namespace != parent.Namespace
		if mayBePart && isForOthers && !t.StartsLate() {
			parent.EnsureOptions().SentUnordered = true
		}
	}
}

// leaveStep counts a task that has just become final.
func (s *State) leaveStep(t *record.Task) {
	x, k := s.steps.StepOf(t), t.Link()
	if x == nil {
		return
	}
	s.steps.LeaveStep(x, t, s.moment())
	position, inGroup := x.Positions[t.Namespace]
	switch {
	case k.Void: // it has served a store, or its interval was dropped; it leaves no trace
	case k.Dismissed: // the message leaves its step
		t.Options.Step = nil
	case t.StallsLoop(): // it has failed, and the loop waits for its repair
		x.Failed++
		x.Stalled = append(x.Stalled, t.Namespace)
	case t.IsSpentMessage(): // a message of a loop for which no user will ask
		t.Options.Keep = record.MinKeep
	case x.IsLoop() || !inGroup || t.State != record.Succeeded:
		// The cases below concern successes in the group of a plain step.
	case t.IsPart():
		x.Members[position] |= loops.PartSucceeded
	default: // a message
		t.MarkCreatedFiles(s.Level)
		x.MarkIfOvertaken(position, t, s.tasks)
	}
}

// maxReleased is the number of a loop's messages that are in namespace queues. It limits the work
// after a failure.
const maxReleased = 4096

// releaseSuperstep releases a portion of the messages in the current superstep of a loop.
func (s *State) releaseSuperstep(x *loops.Step) {
	for x.Released < maxReleased && s.mayDo(record.Stepping) {
		t := x.NextOfLoop()
		if t == nil || t.Link().Superstep > x.Superstep {
			return
		}
		if x.Resumed != 0 {
			// The loop was resumed, and the message or its sender can be older than that.
			s.changeDemand(t, func() { s.reviseMessage(x, t) })
		}
		s.releaseMessage(t)
	}
}

// endRound follows the success of all tasks of a round. An ordinary round is then done, because its
// tasks have committed their changes.
func (s *State) endRound(x *loops.Step) {
	s.steps.CountRound(x)
	if x.StoreInterval.Phase == loops.Computing {
		s.endUncommittedRound(x)
		return
	}
	s.homeWorkers.EndOrdinaryRound(x, s.moment())
}

// endUncommittedRound follows a complete round of a store interval with the next one, or with the
// store.
func (s *State) endUncommittedRound(x *loops.Step) {
	if x.StoreInterval.IsIn(loops.OpeningFastPath) {
		if s.homeWorkers.BeginFastPath(x, &s.access.Tokens, s.Clock) {
			s.emit(record.Effect{Kind: record.FastPathBegan})
		}
		return
	}
	cause := s.homeWorkers.EndUncommittedRound(x, s.moment())
	if cause == loops.NoCause {
		cause = s.obstacleToStoreInterval(x)
	}
	if s.steps.StoreIfDue(x, cause, s.moment()) {
		return
	}
	x.BeginRound(s.moment())
	s.considerFastPath(x)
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
func (s *State) advanceStoreInterval(x *loops.Step) bool {
	if x.StoreInterval.Phase == loops.Storing {
		s.advanceStore(x)
	}
	if x.StoreInterval.Phase == loops.Committing {
		s.advanceCommit(x)
	}
	return x.StoreInterval.Phase == loops.Closed || (x.StoreInterval.Phase == loops.Computing && !x.StoreInterval.IsIn(loops.OnFastPath))
}

// advanceStore creates a portion of the store's tasks, and decides the store when all have
// succeeded.
func (s *State) advanceStore(x *loops.Step) {
	h := &x.StoreInterval
	for h.Cursor < uint64(len(x.Group)) && s.mayDo(record.Stepping) {
		task, r := s.partOf(x, int(h.Cursor))
		task.ID = x.StoreID(int(h.Cursor))
		if r.Code == record.OK && s.Task(task.ID) != nil {
			r = record.Refuse(record.Conflict, "another task has the ID %s", task.ID)
		}
		if !s.steps.MayCreatePart(x, r, s.Clock) {
			return
		}
		s.createPart(x, task)
		h.Cursor++
	}
	if h.Cursor == uint64(len(x.Group)) && x.Parts == 0 {
		// Each member has got its task, and none is live.
		s.decideStore(x)
	}
}

// acceptStore keeps the checked delta of a store's task, and ends that task.
func (s *State) acceptStore(x *loops.Step, t *record.Task, c *record.Complete) {
	accepted := s.namespaces.Acceptance(t)
	if !c.Delta.Empty() {
		// The worker's copy has this version already. If the store is lost, the worker must forget
		// that copy.
		accepted.Version++
		// The delta stays in a record until the store is decided.
		s.steps.Stage(x, t.Namespace, &c.Delta, s.blobs.Chunks)
	}
	s.emit(accepted)
	s.retention.Observer.Reported(t, c)
	s.finish(t, record.Succeeded, nil)
}

// decideStore commits a store interval whose members have all reported their working copies, and
// lets its effects begin.
//
// Other work may have taken an ID or used up a limit since their reports. Their senders would then
// have failed, but the working copies have their changes. So the loop repeats that round as an
// ordinary one.
func (s *State) decideStore(x *loops.Step) {
	// The effects are the subtasks and removals that the interval has held back.
	list, b := s.steps.TakeEffects(x, s.blobs.Chunks), s.newBatch()
	children := make([][]*record.Submit, len(list))
	for i, e := range list {
		submits, r := s.retention.BoundSubmits(e.Sender, e.Report, s.Level)
		if r.Code == record.OK {
			children[i], r = b.admit(e.Sender, submits)
		}
		if r.Code != record.OK {
			s.steps.RepeatRound(x, x.Round, s.Clock)
			return
		}
	}
	x.StoreInterval.Enter(loops.Committing)
	for i, e := range list {
		s.createSubtasks(e.Sender, e.Report, children[i])
		if e.Report.Removes {
			s.followOwnRemoval(e.Sender)
			s.removeOwnNamespace(e.Sender)
		}
	}
}

// advanceCommit applies the deltas of a decided store, and then closes the store interval.
func (s *State) advanceCommit(x *loops.Step) {
	h := &x.StoreInterval
	if s.mayDo(record.Reporting) {
		s.applyStaged(x, loops.StorePortions*s.memory.WorkBudget())
	}
	if h.Cursor < uint64(len(x.Group)) {
		return
	}
	s.releaseMembers(x)
	s.steps.CloseInterval(x, s.moment())
}

// applyStaged applies further deltas of a decided store, until they have changed so many bytes.
func (s *State) applyStaged(x *loops.Step, limit uint64) {
	h, before := &x.StoreInterval, s.namespaces.ChangedBytes()
	defer s.spendBytes(record.Reporting, before)
	for h.Cursor < uint64(len(x.Group)) && s.namespaces.ChangedBytes()-before < limit {
		position := int(h.Cursor)
		// The history and the undo log name the last part as the author.
		author := &record.Task{ID: x.PartID(x.Round, position), Namespace: x.Group[position], Kind: record.Run, By: x.By}
		author.EnsureOptions().Step = x.NewLink(0, h.Cursor, 0) // superstep 0, which is a part
		s.steps.TakeStaged(x, position, s.blobs.Chunks, func(c *record.Delta) { s.change(s.namespaces.Get(author.Namespace), author, c) })
		s.retention.ForgetPart(x, x.Done, position, s.moment())
		h.Cursor++
	}
}

// releaseMembers lets other tasks into the group of a store interval that ends.
func (s *State) releaseMembers(x *loops.Step) {
	s.steps.ReleaseMembers(x)
	for _, name := range x.Group {
		// The deferred tasks of that namespace may have their turn now.
		s.deferredTasks.MarkChanged(name)
		if n := s.namespaces.Get(name); n != nil {
			s.removeIfUnused(n)
		}
	}
}
