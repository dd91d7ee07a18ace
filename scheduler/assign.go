package scheduler

import (
	"slices"

	"farm/internal/work/source"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/ledger"
	"farm/scheduler/internal/loops"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// enqueueNamespace makes the first task of a namespace a candidate if none of its tasks runs. If
// some run, their worker may get more.
func (s *State) enqueueNamespace(n *record.Namespace) {
	s.namespaces.CountQueue(n) // each change of a namespace queue ends here, unless a transaction joins it
	s.updatePulled(n)
	if n.Gone || n.Running == len(n.Tasks) {
		return
	}
	switch {
	case n.Running > 0:
		s.assignMore(n)
	case n.Tasks[0].IsTransaction():
		s.enqueueIfFirst(n.Tasks[0])
		s.scheduleSeries(n)
	case s.delayNamespace(n):
	case n.Tasks[0].Kind != record.Run:
		s.workerless = append(s.workerless, n)
	case !n.Tasks[0].Placing.IsCandidate():
		s.addCandidate(n.Tasks[0])
	}
}

// joinPlacement tells the placement about a live task, unless the task needs no worker.
func (s *State) joinPlacement(t *record.Task) {
	if t.Kind != record.Run {
		return
	}
	d := s.jobs.LimitsOf(t, s.Level)
	d.Needs, d.Avoid = s.access.Tokens.NeedsOf(t), s.health.Avoided(t)
	d.Pool = t.DeployedPool()
	if side := t.OwnSide(s.Level); side != 0 || s.Level >= since.CommonTurns {
		d.Turns = loops.TurnsIn(t, side, s.jobs.FindOpen(t.Job), s.steps.StepOf(t), s.Level)
	}
	t.Placing.Owner = t
	s.placement.Join(&t.Placing, d)
}

// addCandidate lets a task start as soon as a worker and the limits allow it.
func (s *State) addCandidate(t *record.Task) {
	s.placement.Enqueue(&t.Placing, t.Priority, t.Place())
	s.homeWorkers.FollowCandidate(t, s.Level)
}

// assignReady carries out tasks that need no worker. Then it assigns the others.
func (s *State) assignReady() {
	s.followHealth()
	for again := true; again; {
		for s.followUp() {
		}
		s.followHealth() // a job may have ended
		again = s.assignCandidates() || len(s.extensible) > 0
	}
}

// assignCandidates assigns candidates to workers, the best ones first, until no worker has capacity
// for the rest. It reports whether it has barred a task or lost a store interval, which can leave
// work that needs no worker.
func (s *State) assignCandidates() (barred bool) {
	barred = s.assignBound()
	for s.assignsTasks() {
		next := s.placement.Next(s.Level >= since.FairKeys)
		if next == nil {
			break
		}
		t := next.Owner.(*record.Task)
		n := s.namespaces.Get(t.Home())
		prefer := placement.Preference{HomeWorker: s.workers.HomeWorker(n), Alone: t.Suspect(s.Level), Unwanted: t.FailedAttempts().Workers()}
		prefer.Until = max(t.NeededUntil(s.Clock), s.steps.RoundUntil(t, s.Clock))
		s.slotReservations.Guide(t, n, &prefer)
		switch w := s.namespaces.PreferHomeWorker(n, t, s.placement.Take(next, prefer), prefer, s.Level); {
		case w == nil:
			s.slotReservations.SkipCrowd(t)
		case s.mustHold(t), s.slotReservations.KeepsLimitFrom(t):
			s.skip(t)
		case s.steps.HasWorkingCopy(t):
			barred = !s.placeOnWorkingCopy(n, t) || barred
			s.slotReservations.FollowAssignment(t)
		case s.steps.MisplacesWorkingCopy(t, w.Owner.(*record.Worker)):
			s.steps.AbandonStoreInterval(s.steps.StepOf(t), s.Clock)
			s.skip(t)
			barred = true
		case s.putsOffAvoiding(t):
			s.skip(t)
			s.pending.Avoids = true
		case s.health.Hold(t, w):
			s.entry.Spend(record.Avoiding, t)
			s.touch(t)
			s.addCandidate(t)
		case s.jobs.IsUntriedAdvance(t, w.Owner.(*record.Worker), s.Level), s.workers.IsExcessAdvance(t, w.Owner.(*record.Worker), s.Level):
			s.workers.StopAheadIn(w.Owner.(*record.Worker), t.Placing.Pool())
			s.addCandidate(t)
		case !s.mayReceiveInputs(w.Owner.(*record.Worker), t):
			s.bar(t, w.Owner.(*record.Worker).By)
			barred = true
		case s.namespaces.CannotLoad(w.Owner.(*record.Worker), t, s.Level):
			s.bar(t, record.EarlyWorkers)
			barred = true
		case t.Standing() == record.Aside:
			s.returnToNamespaceQueues(t)
		case n != nil:
			s.placeNamespace(n, w.Owner.(*record.Worker))
			s.slotReservations.FollowAssignment(t)
		default:
			s.assign(t, w.Owner.(*record.Worker), false)
		}
		s.followHealth() // the task may be a probe
	}
	s.placement.EndSkips()
	return barred
}

// followUp takes one step that needs no worker, and returns false if there is none.
func (s *State) followUp() bool {
	switch {
	case len(s.cancelled) > 0:
		if t := active.TakeFirst(&s.cancelled); t.State == record.Queued {
			s.endIfCancelling(t)
		}
	case len(s.stopping) > 0:
		s.sweep(active.TakeFirst(&s.stopping))
	case !s.pending.Changed.IsEmpty() && s.mayDo(record.Waking):
		s.wake(s.pending.Changed.Pop().Name)
	case s.blocked.HasChanged():
		s.wake(s.blocked.TakeChanged())
	case s.blocked.HasHandOver():
		s.wakeNext(s.blocked.TakeHandOver())
	case !s.pending.Ended.IsEmpty() && s.mayDo(record.Informing):
		s.updateDependents(s.pending.Ended.Pop())
	case s.dependencies.HasEnded():
		t := s.dependencies.TakeEnded()
		s.updateDependents(active.PendingEvent{Name: t.ID, UpTo: s.Order, State: endState(t)})
	case !s.pending.Followed.IsEmpty() && s.mayReleaseDeferredTask():
		s.releaseDeferredTask(s.pending.Followed.Pop().Name)
	case s.deferredTasks.HasChanged():
		s.releaseDeferredTask(s.deferredTasks.TakeChanged())
	case s.steps.HasPending():
		s.advanceStep(s.steps.TakePending())
	case len(s.workerless) > 0:
		if n := active.TakeFirst(&s.workerless); n.Running == 0 && len(n.Tasks) > 0 && n.Tasks[0].Kind != record.Run && n.Tasks[0].Kind != record.Commit {
			s.carryOut(n, n.Tasks[0])
		}
	case len(s.commits) > 0:
		if t := active.TakeFirst(&s.commits); t.State == record.Queued && t.BehindIn() == nil {
			s.carryOut(nil, t)
		}
	case len(s.heldBack) > 0:
		s.stepAsideIfHeld(active.TakeFirst(&s.heldBack))
	case len(s.extensible) > 0:
		s.extendSeries(active.TakeFirst(&s.extensible))
	default:
		return false
	}
	return true
}

// placeNamespace assigns a namespace and its first tasks to a worker.
func (s *State) placeNamespace(n *record.Namespace, w *record.Worker) {
	s.namespaces.SetHomeWorker(n, w, &s.Epoch)
	s.assignMore(n)
}

// assignMore assigns more tasks of a namespace to its home worker. It stops at the limit for tasks
// in advance, and at a task that has limits, needs no worker, or needs another one. It also stops
// if another side or owner has the next turn, see deployment_calls.go and job_batch.go.
func (s *State) assignMore(n *record.Namespace) {
	w := s.workers.Get(n.Worker)
	for n.Running < len(n.Tasks) && n.Running <= w.AheadFor(n.Tasks[0]) && n.Tasks[n.Running].Kind == record.Run {
		t := n.Tasks[n.Running]
		if n.Running > 0 && (!s.assignsTasks() || !w.Place.CanFollow(&t.Placing) || !s.canFollow(t, n.Tasks[n.Running-1])) {
			return
		}
		if n.Running > 0 && !s.mayGetInAdvance(w, t) {
			return
		}
		if n.Running > 0 && w.Place.OwesSlot(&n.Tasks[0].Placing, t.Priority) {
			return
		}
		n.Running++
		s.assign(t, w, n.Running > 1)
	}
}

// maxInAdvance is the number of attempts after which a task is no longer assigned in advance. Each
// task before it that lacks an import would otherwise revoke it again.
const maxInAdvance = 4

// canFollow reports whether a worker can get t while the task before it has not ended. Workers run
// the tasks of a namespace by their Order.
func (s *State) canFollow(t, before *record.Task) bool {
	if s.Level < since.Transactions {
		return true
	}
	if t.Source() == source.NamedTimer { // a task before it can still replace it
		return false
	}
	if s.steps.IsDropped(t) {
		return false
	}
	if t.Placing.Pool() != before.Placing.Pool() { // they would share a slot
		return false
	}
	woken := t.Options != nil && t.Options.Sharing != nil
	return !t.IsTransaction() && t.Order > before.Order && before.Requirements() == nil && !t.InBackoff(s.due()) && (t.Attempt < maxInAdvance || woken)
}

// The queue of a namespace is Namespace.Tasks: first the running tasks, then the queued ones by
// Task.Order. A task that has left a namespace queue and returns keeps its Order, so it gets ahead
// of younger tasks and cannot starve.
//
// Running tasks wait for nothing, and all namespace queues order the others in the same way. So the
// oldest queued task becomes the first in all of its namespace queues, and a deadlock is
// impossible.

// sortRequeued moves the first queued task, which has just been running, behind older ones.
func (s *State) sortRequeued(n *record.Namespace) {
	i := n.Running
	for ; i+1 < len(n.Tasks) && n.Tasks[i+1].Order < n.Tasks[i].Order; i++ {
		n.Tasks[i], n.Tasks[i+1] = n.Tasks[i+1], n.Tasks[i]
	}
	s.endClaimsBehind(n, i)
}

// joinNamespaceQueue adds a queued task to a namespace queue. A task that it overtakes is no longer
// a candidate.
func (s *State) joinNamespaceQueue(n *record.Namespace, t *record.Task) {
	s.endIntervalFor(n, t)
	if len(n.Tasks) > 0 && record.CompareInNamespaceQueue(t, n.Tasks[0]) < 0 {
		s.delayed.Remove(n.Tasks[0]) // see delayNamespace
		s.placement.Dequeue(&n.Tasks[0].Placing)
	}
	s.endClaimsBehind(n, n.Insert(t))
	s.namespaces.CountQueue(n)
	s.updatePulled(n)
}

// recordAbsent records which imports of a transaction have no namespace queue.
func (s *State) recordAbsent(t *record.Task) {
	for i, im := range t.Options.Imports() {
		absent := s.namespaces.Get(im.Name) == nil
		t.Options.Sharing.Imports[i].Absent = absent
		if absent != im.Absent || s.Level < since.WorkBudgets {
			s.touch(t)
		}
	}
}

// takePlaces adds a queued transaction to its namespace queues, unless it is stranded. The coming
// or going of one worker calls it for all transactions, so it touches only those that change.
func (s *State) takePlaces(t *record.Task) {
	s.recordAbsent(t)
	t.Stranded = t.Strands(s.Level)
	if t.Stranded {
		if t.Condition() != (record.Condition{}) {
			s.blocked.DropCondition(t)
			s.touch(t)
		}
		return
	}
	if t.NeedsClaim(s.Level) && !t.Placing.BelowLimits(s.Clock) && s.mayDo(record.Turning) { // otherwise it steps aside at its turn
		t.Options.Standing = record.Aside
		s.entry.Spend(record.Turning, t)
		s.touch(t)
	}
	s.joinNamespaceQueues(t)
}

// joinNamespaceQueues adds a queued transaction to each of its namespace queues in which it does
// not stand yet.
func (s *State) joinNamespaceQueues(t *record.Task) {
	if s.Level >= since.RequestedStores && s.steps.AwaitsStore(t, s.Level) { // it has been stranded, or has stood aside
		s.leavePlaces(t)
		s.deferTask(t, t.Order)
		return
	}
	had := t.Places
	t.Places = nil
	for _, name := range t.PlaceNames() {
		n := s.namespaces.Open(name, s.Clock)
		if !slices.Contains(had, n) {
			s.joinNamespaceQueue(n, t)
		}
		t.Places = append(t.Places, n)
	}
	s.enqueueIfFirst(t)
	if len(t.Places) > 0 {
		s.scheduleSeries(t.Places[0])
	}
}

// leavePlaces removes a transaction from its namespace queues. It must not be a candidate.
func (s *State) leavePlaces(t *record.Task) {
	places := t.Places
	t.Places, t.Stranded = nil, false
	if t.Granted() {
		t.Options.Sharing.Granted = false
	}
	if t.Standing() != record.InNamespaceQueues {
		s.setStanding(t, record.InNamespaceQueues)
	}
	s.leaveNamespaceQueues(t, places)
}

// leaveNamespaceQueues removes a transaction from some namespace queues, and lets these continue.
func (s *State) leaveNamespaceQueues(t *record.Task, places []*record.Namespace) {
	for _, n := range places {
		n.Remove(t)
	}
	for _, n := range places {
		s.deferredTasks.MarkChanged(n.Name) // the messages behind a cell that has left are not due
		s.enqueueNamespace(n)
		s.removeIfUnused(n)
	}
}

// enqueueIfFirst lets a transaction start if it is first in all of its namespace queues.
func (s *State) enqueueIfFirst(t *record.Task) {
	switch {
	case t.State != record.Queued || t.Placing.IsCandidate() || t.BehindIn() != nil:
	case t.Reserves() && s.Level >= since.Reservations:
		s.grant(t)
	case t.Kind == record.Commit:
		s.commits = append(s.commits, t)
	case t.NeedsClaim(s.Level) && !t.Placing.BelowLimits(s.Clock):
		s.heldBack = append(s.heldBack, t) // the caller may still be changing namespace queues
	default:
		s.secureTurn(t)
		s.addCandidate(t)
	}
}

// Store changes data and knows nothing of its consequences. The methods here call it for a task,
// and then wake the blocked tasks and tell the workers.

// carryOut executes a task that needs no worker, in this entry or a later one. n is its namespace,
// or nil for a Commit.
func (s *State) carryOut(n *record.Namespace, t *record.Task) {
	if !s.takesTurn(t) {
		return
	}
	defer s.spendBytes(t.Kind.BackgroundOp(), s.namespaces.ChangedBytes())
	t.Attempt, t.Started = 1, s.Clock
	var r record.Result
	switch t.Kind {
	case record.Drop:
		r = s.drop(n, t)
	case record.Commit:
		r = s.commit(t)
	default:
		var c record.Delta
		var receipts *ledger.Copy
		c, r = s.planChange(n, t)
		if r.Code == record.OK {
			receipts, r = s.receipts.TakeReceipts(&c)
		}
		if r.Code == record.OK {
			s.remarkOnRequests(t)
			s.receipts.FollowReplacement(n, t, &c, s.Level)
			s.change(n, t, &c)
			s.receipts.FollowImport(n, t, receipts)
			loops.FinishUndo(&s.namespaces, n, t, &s.steps, s.moment())
			s.remarkOnContent(t)
		}
	}
	if r.Code == record.OK {
		s.finish(t, record.Succeeded, nil)
		return
	}
	t.Failures++
	t.AddFailure(record.LastFailure{Kind: source.Refused, Code: r.Code}, r.Code.String()+record.KindMark+r.Detail)
	s.finish(t, record.Failed, nil)
}

// change applies the delta of a task to a namespace. An empty delta makes no new version.
func (s *State) change(n *record.Namespace, t *record.Task, c *record.Delta) {
	if c.Empty() {
		return
	}
	s.updateMarkers(n, t, c) // first, because followChange marks the namespace as changed by the step
	s.receipts.FollowChange(n, t, c)
	s.steps.UpdateUndoLog(&s.namespaces, n, t, c, &s.counters)
	s.gate.FollowChange(n, t, c, s.moment())
	s.namespaces.Apply(n, t.ID, c, s.Clock)
	s.blocked.MarkChanged(n.Name)
}

// clearNamespace removes the items and the history of a namespace. The namespace itself is
// removed when its last task ends.
func (s *State) clearNamespace(n *record.Namespace, by *record.Task) {
	if n.Exists() {
		s.updateMarkers(n, by, s.steps.RemovalOfMarked(n.Name))
		s.gate.FollowRemoval(n, by, s.moment())
		record.LaterEventList{Rec: s.rec}.NoteRemoval(n.Name, s.moment())
		s.blocked.MarkChanged(n.Name)
	}
	removed := record.Effect{Kind: record.NamespaceRemoved, Namespace: n.Name}
	if s.Level >= since.RemovingCommits { // nodes compare a hash of their effects, and earlier releases name no home worker
		removed.Worker, removed.Incarnation = n.Worker, n.Incarnation
	}
	s.emit(removed)
	s.receipts.Clear(n.Name)
	s.namespaces.Clear(n, s.Clock, s.Level)
}

// removeIfUnused removes a namespace that no task has changed and for which none waits.
func (s *State) removeIfUnused(n *record.Namespace) {
	isInUse := len(n.Tasks) > 0 || n.Delayed > 0 || n.Exists()
	if isInUse || n.Gone || s.steps.IntervalIn(n.Name) != nil {
		return
	}
	s.namespaces.Remove(n)
	s.emit(record.Effect{Kind: record.NamespaceRemoved, Namespace: n.Name})
}

// An attempt that a stopping worker has cut short shows that its task needs more time than the
// attempt had. From the level ThriftyAllocations on, the task remembers that time, and prefers the
// workers that have more left.
//
// A task that an allocation has returned also insists on such a worker, because its wait causes a
// new allocation. The task may still finish in less time, if it keeps a restart file. So the need
// falls to the lifetime of each new allocation that is too short.

// offerWholeLifetime lets the waiting tasks that insist on more time take a new allocation, since
// no later one will have more.
func (s *State) offerWholeLifetime(w *record.Worker) {
	if s.Level < since.ThriftyAllocations || w.Offer.Ends == 0 || !w.IsAllocation() {
		return
	}
	left := w.Offer.Ends - s.Clock - placement.EndMargin
	offered := uint32(min(max((left-min(left/4, record.FreshTime))/record.Second, 1), record.MaxAhead/record.Second))
	for t := range s.live.All() {
		if t.State != record.Queued {
			continue
		}
		if o := t.Timing(); o.CutShort.Insists && o.Needed > offered && t.Placing.Fits(&w.Place) {
			o.Needed = offered
			s.touch(t)
			t.UpdateRequirement(s.placement)
		}
	}
}
