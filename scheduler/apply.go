package scheduler

import "farm/scheduler/record"

// A replica applies a log entry in three calls: Advance with the time of the entry, Step for each
// command in it, and Effects for what the leader must do. Every command takes the same way:
//
//	Step            looks up the command spec, runs the checks below, and calls the command's rule
//	stepAs          first checks the token's rights, if a client of a secured farm has sent it
//	checkPause      refuses new work while a restored farm is paused
//	checkDiskSpace  refuses new work and data while the disks are full
//	checkMemory     refuses work that adds to a backlog while the memory budget is full
//	Effects         returns what the rules have asked of the leader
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
func (s *State) Step(cmd record.Command) record.Result {
	if as, ok := cmd.(*record.As); ok {
		return s.stepAs(as)
	}
	spec := commandSpecOf(cmd)
	if r := s.checkPause(spec, cmd); r.Code != record.OK {
		return r
	}
	if r := record.FirstRefusal(s.checkDiskSpace(spec, cmd), s.checkMemory(spec, cmd)); r.Code != record.OK {
		return r
	}
	// Refuse a command that names files which the farm lacks or cannot hold.
	if r := s.blobs.HoldAllowed(spec.heldOptions(s, cmd), s.Level); r.Code != record.OK {
		return r
	}
	// Call the rule of the command.
	var r record.Result
	switch cmd := cmd.(type) {
	case *record.Submit:
		r = s.submit(cmd, s.access.Actor)
	case *record.Complete:
		r = s.complete(cmd)
	case *record.Hear:
		r = s.retention.Hear(cmd)
	case *record.Detach:
		r = s.detach(cmd)
	case *record.Cancel:
		r = s.cancel(cmd)
	case *record.Retry:
		r = s.retry(cmd)
	case *record.RemoveTask:
		r = s.removeTask(cmd)
	case *record.PurgeTask:
		r = s.purge(cmd)
	case *record.Return:
		s.correctWorkerEnd(cmd)
		s.homeWorkers.OnTasksReturned(cmd, s.moment())
		r = s.returnAttempts(cmd)
	case *record.WorkerUp:
		r = s.workerUp(cmd)
	case *record.WorkerLost:
		s.homeWorkers.OnWorkerLost(cmd, s.moment())
		r = s.loseResumably(cmd.Worker, func() record.Result { return s.workerLost(cmd) })
	case *record.WorkerSilent:
		r = s.loseResumably(cmd.Worker, func() record.Result { return s.workerSilent(cmd) })
	case *record.WorkerHeard:
		r = s.workerHeard(cmd)
	case *record.WorkerOffers:
		r = s.workers.ReplaceOffer(cmd, s.Level)
	case *record.OrderWorker:
		r = s.orderWorker(cmd)
	case *record.WorkerHost:
		r = s.setWorkerHost(cmd)
	case *record.DrainWorker:
		r = s.workers.Drain(cmd)
	case *record.WorkerSlots:
		r = s.workers.SetSlots(cmd)
	case *record.OpenStep:
		r = s.openStep(cmd)
	case *record.ChangeStep:
		r = s.changeStep(cmd)
	case *record.AdvanceFastPath:
		r = s.steps.AdvanceFastPath(cmd, s.moment())
	case *record.StoreLoops:
		r = s.steps.StoreLoops(cmd, s.moment())
	case *record.ReceiveFiles:
		r = s.steps.ReceiveFiles(cmd, s.Level)
	case *record.FreeFiles:
		r = s.retention.FreeFiles(cmd, s.fullReason != "", s.moment())
	case *record.OpenJob:
		r = s.openJob(cmd)
	case *record.SealJob:
		r = s.sealJob(cmd)
	case *record.CancelJob:
		r = s.cancelJob(cmd)
	case *record.LimitJob:
		r = s.limitJob(cmd)
	case *record.AttendJob:
		r = s.attendJob(cmd)
	case *record.RaiseRetries:
		r = s.raiseRetries(cmd)
	case *record.LimitFailures:
		r = s.limitFailures(cmd)
	case *record.SpeculateJob:
		r = s.speculateJob(cmd)
	case *record.RemoveJob:
		r = s.removeJob(cmd)
	case *record.Replace:
		r = s.replace(cmd)
	case *record.KeepReceipt:
		r = s.keepReceipt(cmd)
	case *record.AdoptWork:
		r = s.receipts.AdoptWork(s.moment())
	case *record.Speculate:
		r = s.speculate()
	case *record.Tick:
		r = record.Result{Code: record.OK}
	case *record.FoundCluster:
		r = s.foundCluster(cmd)
	case *record.Upload:
		r = s.blobs.Upload(cmd, &s.workers, s.Clock, s.Level)
	case *record.EndUploads:
		r = s.blobs.Chunks.EndUploads(s.Level)
	case *record.FenceUploads:
		r = s.blobs.Chunks.RaiseLowWaterMark(cmd, s.Level)
	case *record.SetQueue:
		r = s.queues.SetQueue(cmd, s.access.Actor)
	case *record.PutSchedule:
		r = s.putSchedule(cmd)
	case *record.ChangeSchedule:
		r = s.changeSchedule(cmd)
	case *record.FireSchedule:
		r = s.fireSchedule(cmd)
	case *record.Deploy:
		r = s.deploy(cmd)
	case *record.RemoveDeployment:
		r = s.removeDeployment(cmd)
	case *record.RaiseLevel:
		r = s.raiseLevel(cmd)
	case *record.SetShift:
		r = s.setShift(cmd)
	case *record.SetFull:
		r = s.setFull(cmd)
	case *record.SetMemory:
		r = s.memory.SetLimit(cmd, s.Level)
	case *record.ConfirmBackup:
		r = s.confirmBackup(cmd)
	case *record.EndPause:
		r = s.endPause(cmd)
	case *record.NodeStarted:
		r = s.nodeStarted(cmd)
	case *record.SaveCheckpoint:
		r = s.saveCheckpoint(cmd)
	default:
		r = s.applyAccessCommand(cmd) // the remaining commands are about tokens and trust
	}
	// Apply what follows from the command.
	if r.Code == record.OK {
		if s.access.Trust().Stage != record.StageOpen { // an open farm has no audit log
			spec.auditCommand(s, cmd)
		}
		spec.reviewAfter(s, cmd) // moves the transactions that have lost or gained their last worker
		// The rules of loops react to the command.
		s.homeWorkers.HandleStoreObstacles(cmd, s.moment())
		s.cutter.AfterCommand(cmd, s.moment())
		s.slotReservations.AfterCommand(cmd, s.moment())
	}
	s.assignReady()
	s.blobs.Chunks.RemoveOrphans()
	s.memory.RecountChanged(s.Level)
	isAccepted := r.Code == record.OK || r.Code == record.Duplicate
	if s.pause.on && isAccepted && spec.duringPause(s, cmd) == removesInPause {
		// A paused farm must note whether a later entry has to continue the removal.
		s.reviewRemovals()
	}
	return r
}

// stepAs applies a command with the rights of a token. The check is part of applying the command,
// so no command takes effect after the log entry that revokes its token. Commands without a token
// come from the nodes themselves, or from the clients of an open farm, and have all rights.
func (s *State) stepAs(cmd *record.As) record.Result {
	if r := s.Permits(cmd.Token, cmd.Command); r.Code != record.OK {
		return r
	}
	s.access.Actor = cmd.Token
	r := s.Step(cmd.Command)
	s.access.Actor = ""
	return r
}

// checkPause refuses a command that a paused farm does not accept.
func (s *State) checkPause(spec commandSpec, cmd record.Command) record.Result {
	if !s.pause.on {
		return record.Result{Code: record.OK}
	}
	if spec.duringPause(s, cmd) == refusedInPause {
		return refuseInPause()
	}
	// The only new task that a paused farm accepts is a Drop, which removes a namespace. Behind
	// other tasks, its client would wait for the whole pause.
	drop, isSubmit := cmd.(*record.Submit)
	if isSubmit && !s.retention.IsRepetition(drop, s.Level) && s.hasTasksAhead(drop.Namespace) {
		const text = `the farm is paused, so the tasks of %s cannot finish first: see "farm task list --ns %[1]s"`
		return record.RefuseTemporarily(text, drop.Namespace)
	}
	return record.Result{Code: record.OK}
}

// checkDiskSpace refuses a command that adds tasks or data while the disks are full.
func (s *State) checkDiskSpace(spec commandSpec, cmd record.Command) record.Result {
	if s.fullReason == "" || !spec.addsData(s, cmd) {
		return record.Result{Code: record.OK}
	}
	return record.RefuseTemporarily("the farm takes no new work: %s", s.fullReason)
}

// checkMemory refuses a command that adds to a backlog while the memory is full.
func (s *State) checkMemory(spec commandSpec, cmd record.Command) record.Result {
	if !s.memoryIsFull() || !spec.waitsForMemory(s, cmd) {
		return record.Result{Code: record.OK}
	}
	return s.refuseForMemory(s.access.Actor)
}

// Effects returns the effects since the last call, in order. The slice is valid until the next
// Step.
func (s *State) Effects() []record.Effect {
	effects := s.effects
	// The array is used again. Beyond len(effects), it can still have effects that the previous call
	// has returned. Clear them, or they would keep finished tasks and their log entries in memory.
	staleEnd := min(max(len(effects), s.effectsTaken), cap(effects))
	clear(effects[len(effects):staleEnd])
	s.effects = effects[:0]
	s.effectsTaken = len(effects)
	return effects
}

// emit asks the leader to act on an effect after the log entry.
func (s *State) emit(e record.Effect) { s.effects = append(s.effects, e) }

// Advance sets the clock to now (unix nanoseconds) and applies a portion of everything that is due.
// The clock never runs backwards. Call Advance with the time of each log entry before its commands.
func (s *State) Advance(now int64) {
	s.entryWork = record.WorkBudgetUse{Order: s.Order} // the work budgets begin anew
	s.pending.Avoids = false                           // assignCandidates sets it again if a decision is still left
	s.offerTurns()                                     // to the tasks that the last entry has left first in their queues
	// Lag is the time by which the starts of delayed tasks are behind the clock. startDelayed
	// resets it when it has caught up.
	s.pending.Lag += max(now-s.Clock, 0)
	previous := s.Clock
	s.Clock = max(s.Clock, now)
	s.placement.SetTime(s.Clock)
	if s.pause.on {
		s.expireRatesAndLifetimes() // a replica that loads its state would find them expired too
		s.expireTokens()
		s.continueRemovalsInPause()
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
	s.continueRedating()
	s.startDelayed()
	s.endMemoryWaits(previous)
	s.expireRatesAndLifetimes()
	s.uniqueKeys.Expire(s.Clock)
	s.expireTokens()
	s.health.Advance(s.Clock)
	s.workers.ExpireUnseen(s.Clock)
	s.failOverdue()
	s.continueCancellations()
	s.continueJobRemoval()
	s.retention.Expire(s.moment())
	s.blobs.Expire(s.Clock, s.fullReason != "")
	s.continueJobs()
	s.steps.WakeDue(s.Clock, s.memory.WorkBudget())
	s.steps.Histories.Sweep(s.Clock)
	s.receipts.Sweep()
}

// expireRatesAndLifetimes lets the rate limits and the lifetimes of workers follow the clock. A
// worker whose remaining lifetime has become too short can leave transactions without any worker.
func (s *State) expireRatesAndLifetimes() {
	if s.placement.Expire() {
		s.reviewStranded()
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
func (s *State) NextDeadline() (earliest int64) {
	if s.pause.on {
		if s.pause.removing {
			return s.Clock
		}
		return s.access.Tokens.NextExpiry() // nothing else expires in a pause
	}
	consider := func(t int64) {
		if earliest == 0 || t < earliest {
			earliest = t
		}
	}
	if task := s.delayed.First(); task != nil {
		consider(task.NotBefore)
	}
	s.blobs.EachDeadline(consider)
	if task := s.deadlines.First(); task != nil {
		consider(task.Deadline())
	}
	if due := s.retention.NextExpiry(s.moment()); due != 0 {
		consider(due)
	}
	if due := s.placement.NextDeadline(); due != 0 {
		consider(due)
	}
	s.health.EachDeadline(consider)
	if due := s.nextMemoryReview(); due != 0 {
		consider(due)
	}
	s.workers.EachDeadline(consider)
	if due := s.access.Tokens.NextExpiry(); due != 0 {
		consider(due)
	}
	s.steps.EachDeadline(consider)
	s.slotReservations.EachDeadline(consider)
	if due := s.steps.Histories.NextExpiry(s.Clock); due != 0 {
		consider(due)
	}
	// Work that earlier entries have left is due at once.
	if len(s.jobsToContinue) > 0 || s.removals.Len() > 0 || s.pending.Remains() || s.receipts.NeedsSweep() {
		consider(s.Clock)
	}
	return earliest
}
