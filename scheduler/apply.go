package scheduler

import (
	"fmt"

	"farm/internal/base/text/unicode15"
	"farm/internal/work/names"
)

// Code is the kind of answer to a command.
type Code uint8

// The codes of a Result. All replicas give the same code for the same command.
const (
	OK        Code = iota + 1
	Duplicate      // the task, job or worker exists already; the result describes it
	NotFound       // the task, job, namespace or worker does not exist
	Stale          // the attempt or incarnation is not the current one
	Conflict       // the command contradicts the state, for example because a job is sealed
	Limit          // a limit of the state is reached
	Invalid        // the command breaks a rule that the client must keep
	Missing        // a chunk to which the command refers is missing; send it and repeat the command
	Denied         // the token of the client call is invalid or lacks a right
)

var codeNames = [...]string{"", "ok", "duplicate", "not found", "stale", "conflict", "limit", "invalid", "missing", "denied"}

// String returns the code in words.
func (c Code) String() string {
	if int(c) < len(codeNames) {
		return codeNames[c]
	}
	return fmt.Sprintf("code(%d)", uint8(c))
}

// Result is the answer to a command.
type Result struct {
	Code   Code
	Detail string // explanation for people, if Code is neither OK nor Duplicate
	Order  uint64 // TaskRecord.Order of the task
	Full   bool   // with Limit: the submission or upload can succeed after others have ended
	// Passing is set with Limit if the state is the reason, and not the command itself. Full implies it.
	// With Missing it means that a report lacks no chunk, but must come again in a later log entry.
	Passing bool
	// JobStopped is set with Conflict if the job takes no more inputs, because too many have failed or its fold could not begin.
	JobStopped bool
	// Leftover is set with Conflict if only a failed loop whose namespaces were removed keeps an OpenStep from beginning anew.
	Leftover bool
	// Anew is set with Conflict if a step or loop does not fit its receipts.
	Anew *Anew
}

// EffectKind is a kind of action that the leader must take after a command.
type EffectKind uint8

// The kinds of effects.
const (
	Assigned         EffectKind = iota + 1 // Task was assigned to Worker: send it
	TaskEnded                              // Task became final: answer its waiting clients
	StopTask                               // Task is running and must stop: tell Worker
	Revoked                                // Task's attempt was revoked: tell Worker
	ReportAccepted                         // Task's report was accepted: tell Worker
	NamespaceRemoved                       // the namespace was removed, or its draft was dropped: workers must forget their copies
	JobEnded                               // Job became final: answer its waiting clients
	WorkerDismissed                        // the token of Worker has ended, so the worker was removed: end its session
	Resumed                                // Task's lost attempt continues on Worker, which has returned
	WorkerStopped                          // an operator has stopped Worker, so it was removed: tell it to end
	SprintBegan                            // a loop has left its rounds to the leader, see State.Sprints
	SprintDropped                          // the stretch of the sprint with the number Version is lost: tell its workers
)

// Effect is an action that the leader must take. The pointers refer to the state. Read them
// before the next Step, under the lock of the state.
type Effect struct {
	Kind        EffectKind
	Task        *TaskRecord
	Worker      string // worker that has or had the attempt
	Incarnation uint64
	Attempt     uint32
	Namespace   string
	Version     uint64 // with ReportAccepted: version of the namespace after the task
	Job         *Job
}

// Advance sets the clock to now (unix nanoseconds) and applies a portion of everything that is due. The
// clock never runs backwards. Call Advance with the time of each log entry before its commands.
func (s *State) Advance(now int64) {
	s.entry = portionUse{order: s.Order}
	s.pending.avoids = false
	s.offerTurns()
	s.pending.lag += max(now-s.Clock, 0) // until startDelayed has caught up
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
	s.footholds.reviewDue(s.moment())
	s.assignReady()
	s.blobs.chunks.removeOrphans()
	s.memory.recountChanged(s.rec, s.Level)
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
	s.uniqueKeys.expire(s.Clock)
	s.expireTokens()
	s.health.review(s.workers.list, s.Clock)
	s.health.reviewCooldowns(s.Clock)
	s.workers.expireUnseen(s.Clock)
	s.failOverdue()
	s.cancelMoreCalls()
	s.removeMore()
	s.retention.expire(s.moment())
	s.blobs.files.expireSpares(s.Clock, s.full != "")
	s.blobs.chunks.expire(s.Clock)
	s.foldMore()
	s.wakeSteps()
	s.steps.journals.sweep(s.Clock)
	s.ledgers.Sweep()
}

func (s *State) expireRatesAndLifetimes() {
	if s.placement.Expire() {
		s.reviewPlaces()
	}
}

func (s *State) expireTokens() {
	if at := s.access.tokens.nextExpiry; at != 0 && at <= s.Clock {
		s.access.tokens.findNextExpiry(s.Clock)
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
	if t := s.delayed.first(); t != nil {
		next(t.NotBefore)
	}
	if len(s.blobs.chunks.leasesByEnd) > 0 {
		next(s.blobs.chunks.leasesByEnd[0].until)
	}
	if t := s.deadlines.first(); t != nil {
		next(t.Deadline())
	}
	if due := s.retention.nextExpiry(s.moment()); due != 0 {
		next(due)
	}
	if due := s.placement.NextDeadline(); due != 0 {
		next(due)
	}
	if due := s.health.nextReview(); due != 0 {
		next(due)
	}
	if due := s.nextMemoryReview(); due != 0 {
		next(due)
	}
	if len(s.health.cooldowns) > 0 {
		next(s.health.cooldowns[0].until)
	}
	if s.workers.unseenEnd != 0 {
		next(s.workers.unseenEnd)
	}
	if s.access.tokens.nextExpiry != 0 {
		next(s.access.tokens.nextExpiry)
	}
	if spares := s.blobs.files.spares; len(spares) > 0 {
		next(spares[0].until)
	}
	s.steps.eachDeadline(next)
	s.footholds.eachDeadline(next)
	if due := s.steps.journals.nextExpiry(s.Clock); due != 0 {
		next(due)
	}
	if len(s.folding) > 0 || len(s.removals) > 0 || s.pending.remains() || s.ledgers.NeedsSweep() {
		next(s.Clock)
	}
	return at
}

// Step applies one command. A command that cannot be applied changes nothing, and its result
// has the reason; only a schedule that must wait records that. Call Advance before and Effects afterwards.
//
//nolint:gocyclo,funlen // one case for each command
func (s *State) Step(c Command) Result {
	if as, ok := c.(*As); ok {
		return s.stepAs(as)
	}
	row := rowOf(c)
	if r := s.pauseForCommand(row, c); r.Code != OK {
		return r
	}
	if r := firstRefusal(s.roomForCommand(row, c), s.memoryForCommand(row, c)); r.Code != OK {
		return r
	}
	if r := s.blobs.canHold(row.heldOptions(s, c), s.Level); r.Code != OK {
		return r
	}
	var r Result
	switch c := c.(type) {
	case *Submit:
		r = s.submit(c, s.access.actor)
	case *Complete:
		r = s.complete(c)
	case *Hear:
		r = s.retention.hear(c)
	case *Detach:
		r = s.detach(c)
	case *Cancel:
		r = s.cancel(c)
	case *Retry:
		r = s.retry(c)
	case *RemoveTask:
		r = s.discard(c)
	case *PurgeTask:
		r = s.purge(c)
	case *Return:
		s.correctEnd(c)
		s.holders.followReturn(c, s.moment())
		r = s.returnAttempts(c)
	case *WorkerUp:
		r = s.welcomeWorker(c)
	case *WorkerLost:
		s.holders.followLoss(c, s.moment())
		r = s.loseResumably(c.Worker, func() Result { return s.workerLost(c) })
	case *WorkerSilent:
		r = s.loseResumably(c.Worker, func() Result { return s.workerSilent(c) })
	case *WorkerHeard:
		r = s.workerHeard(c)
	case *WorkerOffers:
		r = s.workers.replaceOffer(c, s.Level)
	case *OrderWorker:
		r = s.orderWorker(c)
	case *WorkerHost:
		r = s.setWorkerHost(c)
	case *DrainWorker:
		r = s.workers.drain(c)
	case *WorkerSlots:
		r = s.workers.setSlots(c)
	case *OpenStep:
		r = s.openStep(c)
	case *ChangeStep:
		r = s.changeStep(c)
	case *AdvanceSprint:
		r = s.steps.advanceSprint(c, s.moment())
	case *StoreLoops:
		r = s.steps.storeLoops(c, s.moment())
	case *ReceiveFiles:
		r = s.steps.receiveFiles(c, s.Level)
	case *FreeFiles:
		r = s.steps.reclaimer(&s.retention, s.full != "", s.moment()).freeFiles(c)
	case *OpenJob:
		r = s.openJob(c)
	case *SealJob:
		r = s.sealJob(c)
	case *CancelJob:
		r = s.cancelJob(c)
	case *LimitJob:
		r = s.limitJob(c)
	case *AttendJob:
		r = s.attendJob(c)
	case *RaiseRetries:
		r = s.raiseRetries(c)
	case *LimitFailures:
		r = s.limitFailures(c)
	case *SpeculateJob:
		r = s.speculateJob(c)
	case *RemoveJob:
		r = s.removeJob(c)
	case *Replace:
		r = s.replace(c)
	case *KeepReceipt:
		r = s.keepReceipt(c)
	case *AdoptWork:
		r = s.ledgers.adoptWork(s.moment())
	case *Speculate:
		r = s.speculate()
	case *Tick:
		r = Result{Code: OK}
	case *FoundCluster:
		r = s.foundCluster(c)
	case *Upload:
		r = s.blobs.upload(c, &s.workers, s.Clock, s.Level)
	case *EndUploads:
		r = s.blobs.chunks.endUploads(s.Level)
	case *FenceUploads:
		r = s.blobs.chunks.raiseFence(c, s.Level)
	case *SetQueue:
		r = s.queues.setQueue(c, s.access.actor)
	case *PutSchedule:
		r = s.putSchedule(c)
	case *ChangeSchedule:
		r = s.changeSchedule(c)
	case *FireSchedule:
		r = s.fireSchedule(c)
	case *Deploy:
		r = s.deploy(c)
	case *RemoveDeployment:
		r = s.removeDeployment(c)
	case *RaiseLevel:
		r = s.raiseLevel(c)
	case *SetShift:
		r = s.setShift(c)
	case *SetFull:
		r = s.setFull(c)
	case *SetMemory:
		r = s.memory.setMemory(c, s.rec, s.Level)
	case *ConfirmBackup:
		r = s.confirmBackup(c)
	case *EndPause:
		r = s.endPause(c)
	case *NodeStarted:
		r = s.nodeStarted(c)
	case *SaveCheckpoint:
		r = s.saveCheckpoint(c)
	default:
		r = s.stepAccess(c)
	}
	if r.Code == OK {
		if s.access.trust.Stage != StageOpen { // an open farm has no audit log
			row.auditCommand(s, c)
		}
		row.reviewPlaces(s, c)
		s.holders.followObstacles(c, s.moment())
		s.cutter.followCommand(c, s.moment())
		s.footholds.followCommand(c, s.moment())
	}
	s.assignReady()
	s.blobs.chunks.removeOrphans()
	s.memory.recountChanged(s.rec, s.Level)
	isAccepted := r.Code == OK || r.Code == Duplicate
	if s.pause.on && isAccepted && row.duringPause(s, c) == removesInPause {
		s.reviewRemovals()
	}
	return r
}

// Effects returns the effects since the last call, in order. The slice is valid until the next
// Step.
func (s *State) Effects() []Effect {
	e := s.effects
	// The rest of the array has the effects of the previous call, which would keep finished tasks and their log entries in memory.
	clear(e[len(e):min(max(len(e), s.effectsTaken), cap(e))])
	s.effects, s.effectsTaken = e[:0], len(e)
	return e
}

func (s *State) emit(e Effect) { s.effects = append(s.effects, e) }

// noRoom refuses a submission or an upload that can succeed after others have ended.
func noRoom(format string, args ...any) Result {
	r := crowded(format, args...)
	r.Full = true
	return r
}

// crowded refuses a command because of a limit that other work has reached. Unlike with noRoom, no node waits for a change.
func crowded(format string, args ...any) Result {
	r := refuse(Limit, format, args...)
	r.Passing = true
	return r
}

func refuse(c Code, format string, args ...any) Result {
	return Result{Code: c, Detail: unicode15.Sprintf(format, args...)} // causes and problems store the text, and %q depends on the Go version
}

func (s *State) foundCluster(c *FoundCluster) Result {
	switch {
	case !ValidName(c.Cluster):
		return refuse(Invalid, "a cluster id is not a name: %q", c.Cluster)
	case s.cluster != "":
		return Result{Code: Duplicate, Detail: s.cluster}
	}
	s.cluster = c.Cluster
	s.rec.Put(pagesMark, []byte{recordVersion})
	s.rec.Put(parkedMark, []byte{recordVersion})
	return Result{Code: OK}
}

// ValidName reports whether s is a valid name of a namespace, queue or worker: 1 to
// MaxIDBytes letters, digits, '.', '_' and '-', beginning with a letter, digit or '_'.
func ValidName(s string) bool { return names.Name.Valid(s) }

// validID reports whether a user can give a task or job this ID.
func validID(id string, level uint64) bool {
	if level < WideIDs {
		return ValidName(id)
	}
	return names.ID.Valid(id)
}
