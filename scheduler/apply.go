package scheduler

import "farm/scheduler/record"

// A replica applies a log entry in three calls: Advance with the time of the entry, Step for each
// command in it, and Effects for what the leader must do. Every command takes the same way:
//
//	Step              looks up the command spec, runs the checks below, and calls the command's rule
//	stepAs            first checks the token's rights, if a client of a secured farm has sent it
//	pauseForCommand   refuses new work while a restored farm is paused
//	roomForCommand    refuses new work and data while the disks are full
//	memoryForCommand  refuses work that adds to a backlog while the memory budget is full
//	Effects           returns what the rules have asked of the leader
//
// Step also refuses a command that names files which the farm lacks.
//
// The rule of a Submit is [State.submit], and that of a worker's report is [State.complete]. After
// any rule, Step calls [State.assignReady], which does the work that the rule has left and starts
// every task that can start. Advance does the same for the changes that time causes.

// Step applies one command. Call Advance before and Effects afterwards.
//
// A command that cannot be applied takes no effect, and its result has the reason. The state can
// still change: a schedule records that it must wait, a report from an outdated version revokes its
// attempt, and pending changes of the tasks that the command meets are carried out first.
//
//nolint:gocyclo,funlen // one case for each command
func (s *State) Step(c record.Command) record.Result {
	if as, ok := c.(*record.As); ok {
		return s.stepAs(as)
	}
	spec := commandSpecOf(c)
	if r := s.pauseForCommand(spec, c); r.Code != record.OK {
		return r
	}
	if r := record.FirstRefusal(s.roomForCommand(spec, c), s.memoryForCommand(spec, c)); r.Code != record.OK {
		return r
	}
	if r := s.blobs.CanHold(spec.heldOptions(s, c), s.Level); r.Code != record.OK {
		return r
	}
	var r record.Result
	switch c := c.(type) {
	case *record.Submit:
		r = s.submit(c, s.access.Actor)
	case *record.Complete:
		r = s.complete(c)
	case *record.Hear:
		r = s.retention.Hear(c)
	case *record.Detach:
		r = s.detach(c)
	case *record.Cancel:
		r = s.cancel(c)
	case *record.Retry:
		r = s.retry(c)
	case *record.RemoveTask:
		r = s.removeTask(c)
	case *record.PurgeTask:
		r = s.purge(c)
	case *record.Return:
		s.correctEnd(c)
		s.homeWorkers.FollowReturn(c, s.moment())
		r = s.returnAttempts(c)
	case *record.WorkerUp:
		r = s.welcomeWorker(c)
	case *record.WorkerLost:
		s.homeWorkers.FollowLoss(c, s.moment())
		r = s.loseResumably(c.Worker, func() record.Result { return s.workerLost(c) })
	case *record.WorkerSilent:
		r = s.loseResumably(c.Worker, func() record.Result { return s.workerSilent(c) })
	case *record.WorkerHeard:
		r = s.workerHeard(c)
	case *record.WorkerOffers:
		r = s.workers.ReplaceOffer(c, s.Level)
	case *record.OrderWorker:
		r = s.orderWorker(c)
	case *record.WorkerHost:
		r = s.setWorkerHost(c)
	case *record.DrainWorker:
		r = s.workers.Drain(c)
	case *record.WorkerSlots:
		r = s.workers.SetSlots(c)
	case *record.OpenStep:
		r = s.openStep(c)
	case *record.ChangeStep:
		r = s.changeStep(c)
	case *record.AdvanceFastPath:
		r = s.steps.AdvanceFastPath(c, s.moment())
	case *record.StoreLoops:
		r = s.steps.StoreLoops(c, s.moment())
	case *record.ReceiveFiles:
		r = s.steps.ReceiveFiles(c, s.Level)
	case *record.FreeFiles:
		r = s.retention.FreeFiles(c, s.full != "", s.moment())
	case *record.OpenJob:
		r = s.openJob(c)
	case *record.SealJob:
		r = s.sealJob(c)
	case *record.CancelJob:
		r = s.cancelJob(c)
	case *record.LimitJob:
		r = s.limitJob(c)
	case *record.AttendJob:
		r = s.attendJob(c)
	case *record.RaiseRetries:
		r = s.raiseRetries(c)
	case *record.LimitFailures:
		r = s.limitFailures(c)
	case *record.SpeculateJob:
		r = s.speculateJob(c)
	case *record.RemoveJob:
		r = s.removeJob(c)
	case *record.Replace:
		r = s.replace(c)
	case *record.KeepReceipt:
		r = s.keepReceipt(c)
	case *record.AdoptWork:
		r = s.receipts.AdoptWork(s.moment())
	case *record.Speculate:
		r = s.speculate()
	case *record.Tick:
		r = record.Result{Code: record.OK}
	case *record.FoundCluster:
		r = s.foundCluster(c)
	case *record.Upload:
		r = s.blobs.Upload(c, &s.workers, s.Clock, s.Level)
	case *record.EndUploads:
		r = s.blobs.Chunks.EndUploads(s.Level)
	case *record.FenceUploads:
		r = s.blobs.Chunks.RaiseLowWaterMark(c, s.Level)
	case *record.SetQueue:
		r = s.queues.SetQueue(c, s.access.Actor)
	case *record.PutSchedule:
		r = s.putSchedule(c)
	case *record.ChangeSchedule:
		r = s.changeSchedule(c)
	case *record.FireSchedule:
		r = s.fireSchedule(c)
	case *record.Deploy:
		r = s.deploy(c)
	case *record.RemoveDeployment:
		r = s.removeDeployment(c)
	case *record.RaiseLevel:
		r = s.raiseLevel(c)
	case *record.SetShift:
		r = s.setShift(c)
	case *record.SetFull:
		r = s.setFull(c)
	case *record.SetMemory:
		r = s.memory.SetLimit(c, s.Level)
	case *record.ConfirmBackup:
		r = s.confirmBackup(c)
	case *record.EndPause:
		r = s.endPause(c)
	case *record.NodeStarted:
		r = s.nodeStarted(c)
	case *record.SaveCheckpoint:
		r = s.saveCheckpoint(c)
	default:
		r = s.stepAccess(c) // the remaining commands are about tokens and trust
	}
	if r.Code == record.OK {
		if s.access.Trust().Stage != record.StageOpen { // an open farm has no audit log
			spec.auditCommand(s, c)
		}
		spec.reviewPlaces(s, c) // moves the transactions that have lost or gained their last worker
		// The rules of loops react to the command.
		s.homeWorkers.FollowObstacles(c, s.moment())
		s.cutter.FollowCommand(c, s.moment())
		s.slotReservations.FollowCommand(c, s.moment())
	}
	s.assignReady()
	s.blobs.Chunks.RemoveOrphans()
	s.memory.RecountChanged(s.Level)
	isAccepted := r.Code == record.OK || r.Code == record.Duplicate
	if s.pause.on && isAccepted && spec.duringPause(s, c) == removesInPause {
		// A later entry may have to continue the removal.
		s.reviewRemovals()
	}
	return r
}

// stepAs applies a command with the rights of a token. The check is part of applying the command,
// so no command takes effect after the log entry that revokes its token. Commands without a token
// come from the nodes themselves, or from the clients of an open farm, and have all rights.
func (s *State) stepAs(c *record.As) record.Result {
	if r := s.Permits(c.Token, c.Command); r.Code != record.OK {
		return r
	}
	s.access.Actor = c.Token
	r := s.Step(c.Command)
	s.access.Actor = ""
	return r
}

// pauseForCommand refuses a command that a paused farm does not accept.
func (s *State) pauseForCommand(spec commandSpec, c record.Command) record.Result {
	if !s.pause.on {
		return record.Result{Code: record.OK}
	}
	if spec.duringPause(s, c) == refusedInPause {
		return pausedFarm()
	}
	// The only new task that comes here is a Drop, whose client would wait for the whole pause.
	drop, isSubmit := c.(*record.Submit)
	if isSubmit && !s.retention.IsRepetition(drop, s.Level) && s.hasTasksAhead(drop.Namespace) {
		const text = `the farm is paused, so the tasks of %s cannot finish first: see "farm task list --ns %[1]s"`
		return record.Crowded(text, drop.Namespace)
	}
	return record.Result{Code: record.OK}
}

// roomForCommand refuses a command that adds tasks or data while the farm takes no new work.
func (s *State) roomForCommand(spec commandSpec, c record.Command) record.Result {
	if s.full == "" || !spec.addsData(s, c) {
		return record.Result{Code: record.OK}
	}
	return record.Crowded("the farm takes no new work: %s", s.full)
}

// memoryForCommand refuses a command that adds to a backlog while the memory is full.
func (s *State) memoryForCommand(spec commandSpec, c record.Command) record.Result {
	if !s.memoryIsFull() || !spec.waitsForMemory(s, c) {
		return record.Result{Code: record.OK}
	}
	return s.lackOfMemory(s.access.Actor)
}

// Effects returns the effects since the last call, in order. The slice is valid until the next
// Step.
func (s *State) Effects() []record.Effect {
	e := s.effects
	// The rest of the array has the effects of the previous call, which would keep finished tasks
	// and their log entries in memory.
	clear(e[len(e):min(max(len(e), s.effectsTaken), cap(e))])
	s.effects, s.effectsTaken = e[:0], len(e)
	return e
}

func (s *State) emit(e record.Effect) { s.effects = append(s.effects, e) }

// Advance sets the clock to now (unix nanoseconds) and applies a portion of everything that is due.
// The clock never runs backwards. Call Advance with the time of each log entry before its commands.
func (s *State) Advance(now int64) {
	s.entry = record.WorkBudgetUse{Order: s.Order} // the work budgets begin anew
	s.pending.Avoids = false
	s.offerTurns() // to the tasks that the last entry has left first in their queues
	// Lag is the time by which the starts of delayed tasks are behind the clock. startDelayed
	// resets it when it has caught up.
	s.pending.Lag += max(now-s.Clock, 0)
	previous := s.Clock
	s.Clock = max(s.Clock, now)
	s.placement.SetTime(s.Clock)
	if s.pause.on {
		s.expireRatesAndLifetimes() // a replica that loads its state would find them expired too
		s.expireTokens()
		s.continueRemovals()
	} else {
		s.applyDue(previous)
	}
	s.slotReservations.ReviewDue(s.moment())
	s.assignReady()
	s.blobs.Chunks.RemoveOrphans()
	s.memory.RecountChanged(s.Level)
	if s.pause.removing {
		s.reviewRemovals()
	}
}

// applyDue applies a portion of everything that is due. previous is the time of the entry before.
func (s *State) applyDue(previous int64) {
	s.redateMore()
	s.startDelayed()
	s.endMemoryWaits(previous)
	s.expireRatesAndLifetimes()
	s.uniqueKeys.Expire(s.Clock)
	s.expireTokens()
	s.health.Advance(s.Clock)
	s.workers.ExpireUnseen(s.Clock)
	s.failOverdue()
	s.cancelMoreCalls()
	s.removeMore()
	s.retention.Expire(s.moment())
	s.blobs.Expire(s.Clock, s.full != "")
	s.foldMore()
	s.steps.WakeDue(s.Clock, s.memory.WorkBudget())
	s.steps.Histories.Sweep(s.Clock)
	s.receipts.Sweep()
}

// expireRatesAndLifetimes lets the placement follow the clock. A worker whose remaining lifetime
// has become too short can strand transactions.
func (s *State) expireRatesAndLifetimes() {
	if s.placement.Expire() {
		s.reviewPlaces()
	}
}

// expireTokens removes the workers whose tokens have expired.
func (s *State) expireTokens() {
	if s.access.Tokens.Advance(s.Clock) {
		s.dismissWorkers()
	}
}

// NextDeadline returns the next time (unix nanoseconds) at which the state changes without a
// command. The leader must propose a Tick then. 0 means that there is none.
func (s *State) NextDeadline() (at int64) {
	if s.pause.on {
		return s.nextDeadlineInPause()
	}
	next := func(t int64) {
		if at == 0 || t < at {
			at = t
		}
	}
	if t := s.delayed.First(); t != nil {
		next(t.NotBefore)
	}
	s.blobs.EachDeadline(next)
	if t := s.deadlines.First(); t != nil {
		next(t.Deadline())
	}
	if due := s.retention.NextExpiry(s.moment()); due != 0 {
		next(due)
	}
	if due := s.placement.NextDeadline(); due != 0 {
		next(due)
	}
	s.health.EachDeadline(next)
	if due := s.nextMemoryReview(); due != 0 {
		next(due)
	}
	s.workers.EachDeadline(next)
	if due := s.access.Tokens.NextExpiry(); due != 0 {
		next(due)
	}
	s.steps.EachDeadline(next)
	s.slotReservations.EachDeadline(next)
	if due := s.steps.Histories.NextExpiry(s.Clock); due != 0 {
		next(due)
	}
	// Work that earlier entries have left is due at once.
	if len(s.folding) > 0 || s.removals.Len() > 0 || s.pending.Remains() || s.receipts.NeedsSweep() {
		next(s.Clock)
	}
	return at
}
