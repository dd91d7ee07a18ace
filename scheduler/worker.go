package scheduler

import (
	"farm/scheduler/internal/access"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// The life of a worker begins with a WorkerUp, which names its incarnation. A higher incarnation
// under the same name is a restart: the farm first loses the earlier one, with all its attempts. An
// operator can drain a worker or stop it. [workers.List] keeps the workers, and the rules here do
// what such an event means for their tasks.

// workerUp registers a worker, and lets its lost attempts continue.
func (s *State) workerUp(cmd *record.WorkerUp) record.Result {
	r := s.registerWorker(cmd)
	if (r.Code == record.OK || r.Code == record.Duplicate) && s.resumeHeldAttempts(cmd) {
		r.Code = record.OK
	}
	return r
}

// registerWorker adds a worker, or replaces its earlier incarnation.
func (s *State) registerWorker(cmd *record.WorkerUp) record.Result {
	worker, isRestart, r := s.workers.Admit(cmd, s.Level)
	if r.Code != record.OK {
		return r
	}
	if isRestart {
		// Nobody knows which attempts had begun, so guess that those in the worker's slots had.
		s.loseWorker(worker, nil /* began */, true /* guess */, "the worker was started again")
		worker.Patience, worker.Awaited = 0, nil // the farm no longer waits for it
		s.health.SetHost(worker, 0)              // its machine is unknown again
	}
	s.workers.Register(worker, cmd, s.Level)
	s.access.BindToToken(worker, s.Level)
	s.workers.Activate(worker, cmd.Offer)
	if cmd.Host != 0 && s.Level >= since.SickMachines {
		s.health.SetHost(worker, cmd.Host)
	}
	s.lowerNeededTimes(worker) // tasks that wait for a worker with more time may take it
	s.homeWorkers.CountReturnedFastPathMembers(worker)
	return record.Result{Code: record.OK}
}

// setWorkerHost records the machine of a worker, and the time for which it drains before it stops.
func (s *State) setWorkerHost(cmd *record.WorkerHost) record.Result {
	if s.Level < since.Speculation {
		return speculationUnsupported()
	}
	worker, r := s.workers.Current(cmd.Worker, cmd.Incarnation)
	if worker == nil {
		return r
	}
	if s.Level >= since.RequestedStores {
		worker.DrainTimeout = cmd.DrainTimeout
	}
	s.health.SetHost(worker, cmd.Host)
	s.workers.Touch(worker)
	return record.Result{Code: record.OK}
}

// orderWorker applies an operator's order to drain a worker, to end its drain, or to stop it.
func (s *State) orderWorker(cmd *record.OrderWorker) record.Result {
	r := s.workers.OrderAllowed(cmd, s.Level)
	if r.Code != record.OK {
		return r
	}
	if cmd.Order != record.OrderStop {
		s.workers.OrderDrain(cmd.Worker, cmd.Order == record.OrderDrain, s.Clock)
		return r
	}
	worker := s.workers.Get(cmd.Worker)
	s.emit(record.Effect{Kind: record.WorkerStopped, Worker: worker.ID, Incarnation: worker.Incarnation})
	s.returnAll(worker)
	s.workerLost(&record.WorkerLost{Worker: worker.ID, Incarnation: worker.Incarnation})
	s.workers.OrderStop(worker, s.Clock)
	return r
}

// returnAll returns the attempts of a worker that must end, as the worker itself would. A silent
// one may go on with them, so they are lost instead.
func (s *State) returnAll(worker *record.Worker) {
	if worker.Silent() {
		return
	}
	s.workers.Drain(&record.DrainWorker{Worker: worker.ID, Drain: true})
	returned := &record.Return{Worker: worker.ID, Incarnation: worker.Incarnation}
	for _, task := range worker.AssignedTasks() {
		returned.Attempts = append(returned.Attempts, record.AttemptRef{Task: task.ID, Number: task.Attempt})
	}
	s.returnAttempts(returned)
}

// maxEndError is the time by which Offer.Ends can be later than the real end of a worker, because
// the worker's first message was delayed on its way.
const maxEndError = 60 * record.Second

// correctWorkerEnd shortens the expected lifetime of a worker that returns attempts. If one of them
// would only just have ended in time, the worker has less time than the state assumes, and must not
// get the task again.
func (s *State) correctWorkerEnd(cmd *record.Return) {
	worker := s.workers.Get(cmd.Worker)
	if worker == nil || worker.Incarnation != cmd.Incarnation || worker.Offer.Ends == 0 {
		return
	}
	for _, ref := range cmd.Attempts {
		task := s.tasks.AttemptOn(worker, ref)
		if task == nil {
			continue
		}
		duration := task.Requirements().ForPlacement().Duration // 0 if the task has stated none
		spare := worker.Offer.Ends - s.Clock - duration
		if duration > 0 && spare > 0 && spare < maxEndError {
			s.workers.SetOffer(worker, record.Offer{Amounts: worker.Offer.Amounts, Ends: s.Clock + duration})
		}
	}
}

// mayGetInAdvance reports whether a worker can get a task that would share the slot of an earlier
// one.
func (s *State) mayGetInAdvance(worker *record.Worker, task *record.Task) bool {
	// The task would begin on the uncommitted changes of the earlier one. If these never commit,
	// farm cannot undo what the task has done outside the farm.
	if s.Level >= since.CommittedSideEffects && task.CanActOutside(worker) {
		return false
	}
	if task.Tenant() == 0 && worker.Place.OwesKeptSlot(task.Priority) {
		// The task belongs to no loop, and the worker must keep a slot for one.
		return false
	}
	// A laden worker has too many attempts in advance, or too large ones.
	return !s.workers.IsLaden(worker, s.Level) && !s.awaitsPendingChange(task) && s.mayReceiveInputs(worker, task)
}

// The rest of this file has the command specs about workers. The type rules explains the fields.

// mayServe is the needsRight in the spec of a command that a worker sends.
func mayServe[C record.Command](C) record.Right { return record.MayWork | record.MayCompute }

// reviewWorkers is the reviewStranded in the spec of a command that can change which tasks have a
// worker.
func reviewWorkers[C record.Command](s *State, _ C) { s.reviewStrandedIfNeeded() }

// reportRules is the spec of the commands that belong to a running attempt. Its subtasks are
// checked one by one.
var reportRules = rules[record.Command]{
	needsRight:     mayServe[record.Command],
	checkPatterns:  allowPatterns[record.Command], // a worker can report only its own attempts
	startsWork:     startsNothing[record.Command],
	lendsRights:    no,
	needsDisk:      never[record.Command],
	needsMemory:    never[record.Command],
	holdsFiles:     ruleChecksFiles[record.Command],
	audit:          doNothing[record.Command],
	reviewStranded: doNothing[record.Command],
	continuesLater: never[record.Command],
	inPause:        pauseAccepts[record.Command],
}

var workerUpRules = rules[*record.WorkerUp]{
	needsRight:     mayServe[*record.WorkerUp],
	checkPatterns:  (*State).coversWorkerUp,
	startsWork:     startsNothing[*record.WorkerUp],
	lendsRights:    no,
	needsDisk:      never[*record.WorkerUp],
	needsMemory:    never[*record.WorkerUp],
	holdsFiles:     holdsNoFiles[*record.WorkerUp],
	audit:          doNothing[*record.WorkerUp],
	reviewStranded: reviewWorkers[*record.WorkerUp],
	continuesLater: never[*record.WorkerUp],
	inPause:        pauseAccepts[*record.WorkerUp],
}

func (s *State) coversWorkerUp(token *record.Token, cmd *record.WorkerUp) record.Result {
	return s.access.CoversWorker(token, cmd, s.Worker(cmd.Worker), s.Level)
}

// workerRules is the spec of the commands with which the leader reports a change of a worker.
var workerRules = rules[record.Command]{
	needsRight:     onlyNodes[record.Command],
	checkPatterns:  refusePatterns[record.Command],
	startsWork:     startsNothing[record.Command],
	lendsRights:    no,
	needsDisk:      never[record.Command],
	needsMemory:    never[record.Command],
	holdsFiles:     holdsNoFiles[record.Command],
	audit:          doNothing[record.Command],
	reviewStranded: reviewWorkers[record.Command],
	continuesLater: never[record.Command],
	inPause:        pauseAccepts[record.Command],
}

var drainWorkerRules = rules[*record.DrainWorker]{
	needsRight:     mayManage[*record.DrainWorker],
	checkPatterns:  refusePatterns[*record.DrainWorker],
	startsWork:     startsNothing[*record.DrainWorker],
	lendsRights:    no,
	needsDisk:      never[*record.DrainWorker],
	needsMemory:    never[*record.DrainWorker],
	holdsFiles:     holdsNoFiles[*record.DrainWorker],
	audit:          (*State).auditDrainWorker,
	reviewStranded: reviewWorkers[*record.DrainWorker],
	continuesLater: never[*record.DrainWorker],
	inPause:        pauseAccepts[*record.DrainWorker],
}

func (s *State) auditDrainWorker(cmd *record.DrainWorker) {
	if s.access.Actor != "" { // otherwise a worker stops by itself
		s.access.AuditDrain(cmd.Worker, cmd.Drain, s.moment())
	}
}

var orderWorkerRules = rules[*record.OrderWorker]{
	needsRight:     mayManage[*record.OrderWorker],
	checkPatterns:  refusePatterns[*record.OrderWorker],
	startsWork:     startsNothing[*record.OrderWorker],
	lendsRights:    no,
	needsDisk:      never[*record.OrderWorker],
	needsMemory:    never[*record.OrderWorker],
	holdsFiles:     holdsNoFiles[*record.OrderWorker],
	audit:          (*State).auditOrderWorker,
	reviewStranded: reviewWorkers[*record.OrderWorker],
	continuesLater: never[*record.OrderWorker],
	inPause:        pauseAccepts[*record.OrderWorker],
}

func (s *State) auditOrderWorker(cmd *record.OrderWorker) {
	if cmd.Order == record.OrderStop {
		s.access.Audit(s.moment(), access.AdminEvents, "worker.stop", cmd.Worker, "")
		return
	}
	s.access.AuditDrain(cmd.Worker, cmd.Order == record.OrderDrain, s.moment())
}
