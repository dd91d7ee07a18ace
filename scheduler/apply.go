package scheduler

import (
	"encoding/binary"

	"farm/internal/base/wire"
	"farm/scheduler/internal/retention"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Step checks the rights of a token when it applies the token's command. So no command takes
// effect after the log entry that revokes its token. Commands without a token come from the nodes
// themselves, or from the clients of an open farm, and have all rights.

func (s *State) stepAs(c *record.As) record.Result {
	if r := s.Permits(c.Token, c.Command); r.Code != record.OK {
		return r
	}
	s.access.Actor = c.Token
	r := s.Step(c.Command)
	s.access.Actor = ""
	return r
}

// memoryForCommand refuses a command that adds to a backlog while the memory is full.
func (s *State) memoryForCommand(row commandSpec, c record.Command) record.Result {
	if !s.memoryIsFull() || !row.waitsForMemory(s, c) {
		return record.Result{Code: record.OK}
	}
	return s.lackOfMemory(s.access.Actor)
}

// Advance sets the clock to now (unix nanoseconds) and applies a portion of everything that is due.
// The clock never runs backwards. Call Advance with the time of each log entry before its commands.
func (s *State) Advance(now int64) {
	s.entry = record.WorkBudgetUse{Order: s.Order}
	s.pending.Avoids = false
	s.offerTurns()
	s.pending.Lag += max(now-s.Clock, 0) // until startDelayed has caught up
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

func (s *State) expireRatesAndLifetimes() {
	if s.placement.Expire() {
		s.reviewPlaces()
	}
}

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
	if len(s.folding) > 0 || s.removals.Len() > 0 || s.pending.Remains() || s.receipts.NeedsSweep() {
		next(s.Clock)
	}
	return at
}

// Step applies one command. A command that cannot be applied changes nothing, and its result has
// the reason; only a schedule that must wait records that. Call Advance before and Effects
// afterwards.
//
//nolint:gocyclo,funlen // one case for each command
func (s *State) Step(c record.Command) record.Result {
	if as, ok := c.(*record.As); ok {
		return s.stepAs(as)
	}
	row := commandSpecOf(c)
	if r := s.pauseForCommand(row, c); r.Code != record.OK {
		return r
	}
	if r := record.FirstRefusal(s.roomForCommand(row, c), s.memoryForCommand(row, c)); r.Code != record.OK {
		return r
	}
	if r := s.blobs.CanHold(row.heldOptions(s, c), s.Level); r.Code != record.OK {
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
		r = s.stepAccess(c)
	}
	if r.Code == record.OK {
		if s.access.Trust().Stage != record.StageOpen { // an open farm has no audit log
			row.auditCommand(s, c)
		}
		row.reviewPlaces(s, c)
		s.homeWorkers.FollowObstacles(c, s.moment())
		s.cutter.FollowCommand(c, s.moment())
		s.slotReservations.FollowCommand(c, s.moment())
	}
	s.assignReady()
	s.blobs.Chunks.RemoveOrphans()
	s.memory.RecountChanged(s.Level)
	isAccepted := r.Code == record.OK || r.Code == record.Duplicate
	if s.pause.on && isAccepted && row.duringPause(s, c) == removesInPause {
		s.reviewRemovals()
	}
	return r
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

func (s *State) foundCluster(c *record.FoundCluster) record.Result {
	switch {
	case !record.ValidName(c.Cluster):
		return record.Refuse(record.Invalid, "a cluster id is not a name: %q", c.Cluster)
	case s.cluster != "":
		return record.Result{Code: record.Duplicate, Detail: s.cluster}
	}
	s.cluster = c.Cluster
	s.rec.Put(pagesMark, []byte{record.RecordVersion})
	s.rec.Put(parkedMark, []byte{record.RecordVersion})
	return record.Result{Code: record.OK}
}

// A client call that creates a task or job is repeatable through its ID. One that cancels, retries
// or removes something leaves no such trace, so its client stores a receipt: a short note under a
// key of its choice, which no later client call can change. The receipts of different tokens are
// separate. They form a ring, in which each new one displaces the oldest:
//
//	rq/k/<token>/<key>   the note
//	rq/n/<slot>          the key of the record in that slot of the ring
//	rq                   the number of receipts so far

// Limits of receipts.
const (
	MaxReceipts     = 100_000
	MaxReceiptBytes = 128 // of a key, and of a note
)

const receiptCountKey = "rq"

func receiptKey(token, key string) string { return "rq/k/" + token + "/" + key }

// Receipt returns the note that a token has stored under a key, or "".
func (s *State) Receipt(token, key string) string {
	if b := s.rec.Get(receiptKey(token, key)); b != nil {
		return string(b[1:])
	}
	return ""
}

func (s *State) keepReceipt(c *record.KeepReceipt) record.Result {
	switch {
	case s.Level < since.Receipts:
		return record.Refuse(record.Invalid, "the farm keeps receipts only from feature level %d on", since.Receipts)
	case c.Key == "" || c.Note == "" || max(len(c.Key), len(c.Note)) > MaxReceiptBytes:
		return record.Refuse(record.Invalid, "the key and the note of a receipt must have 1 to %d bytes", MaxReceiptBytes)
	case s.Receipt(s.access.Actor, c.Key) != "":
		return record.Result{Code: record.Duplicate}
	}
	count, err := record.ReadNumber(s.rec.Get(receiptCountKey))
	if err != nil {
		panic("scheduler: the number of receipts: " + err.Error())
	}
	slot := string(binary.BigEndian.AppendUint64([]byte("rq/n/"), count%MaxReceipts))
	if oldest := s.rec.Get(slot); oldest != nil {
		s.rec.Delete(string(oldest[1:]))
	}
	key := receiptKey(s.access.Actor, c.Key)
	s.rec.Put(key, append([]byte{record.RecordVersion}, c.Note...))
	s.rec.Put(slot, append([]byte{record.RecordVersion}, key...))
	s.rec.Put(receiptCountKey, wire.AppendUint([]byte{record.RecordVersion}, count+1))
	return record.Result{Code: record.OK}
}

// Observe sets the only observer. Queries do not use it, so they can run meanwhile.
func (s *State) Observe(o retention.Observer) {
	if o == nil {
		o = retention.NoObserver{}
	}
	s.retention.Observer = o
}

// ListedBefore returns the IDs in one page of the list of finished tasks, the newest first. below
// is math.MaxUint64 for the newest page, and then the previous value of next, which is 0 at the
// end.
func (s *State) ListedBefore(below uint64) (ids []string, next uint64) {
	return s.retention.ListedBefore(below)
}

// ClassEntriesFrom returns the IDs of some finished tasks in the retention classes that have ended
// until a log time, the oldest first. from is empty at first, and then the previous value of next,
// which is empty at the end.
func (s *State) ClassEntriesFrom(from string, until int64) (ids []string, next string) {
	return s.retention.ClassEntriesFrom(from, until)
}

// KeptIDs returns the IDs of the finished tasks that are neither in the list nor in a retention
// class. A task can move from the list to a class, and from both to these, but not back.
func (s *State) KeptIDs() []string {
	return s.retention.KeptIDs()
}

// LiveAt returns the live task with the given Order, or nil.
func (s *State) LiveAt(order uint64) *record.Task {
	return s.live.At(order)
}
