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

// welcomeWorker registers a worker, and lets its lost attempts continue.
func (s *State) welcomeWorker(c *record.WorkerUp) record.Result {
	r := s.workerUp(c)
	if (r.Code == record.OK || r.Code == record.Duplicate) && s.resumeHeld(c) {
		r.Code = record.OK
	}
	return r
}

func (s *State) workerUp(c *record.WorkerUp) record.Result {
	w, isRestart, r := s.workers.Admit(c, s.Level)
	if r.Code != record.OK {
		return r
	}
	if isRestart {
		// With true, the attempts that fill the worker's slots count as begun.
		s.loseWorker(w, nil, true, "the worker was started again")
		w.Patience, w.Awaited = 0, nil
		s.health.SetHost(w, 0)
	}
	s.workers.Register(w, c, s.Level)
	s.access.BindToToken(w, s.Level)
	s.workers.Activate(w, c.Offer)
	if c.Host != 0 && s.Level >= since.SickMachines {
		s.health.SetHost(w, c.Host)
	}
	s.offerWholeLifetime(w) // tasks that wait for a worker with more time may take it
	s.homeWorkers.CountReturnedFastPathMembers(w)
	return record.Result{Code: record.OK}
}

func (s *State) setWorkerHost(c *record.WorkerHost) record.Result {
	if s.Level < since.Speculation {
		return noSpeculation()
	}
	w, r := s.workers.Current(c.Worker, c.Incarnation)
	if w == nil {
		return r
	}
	if s.Level >= since.RequestedStores {
		w.DrainTimeout = c.DrainTimeout
	}
	s.health.SetHost(w, c.Host)
	s.workers.Touch(w)
	return record.Result{Code: record.OK}
}

// orderWorker applies an OrderWorker.
func (s *State) orderWorker(c *record.OrderWorker) record.Result {
	r := s.workers.OrderAllowed(c, s.Level)
	if r.Code != record.OK {
		return r
	}
	if c.Order != record.OrderStop {
		s.workers.OrderDrain(c.Worker, c.Order == record.OrderDrain, s.Clock)
		return r
	}
	w := s.workers.Get(c.Worker)
	s.emit(record.Effect{Kind: record.WorkerStopped, Worker: w.ID, Incarnation: w.Incarnation})
	s.returnAll(w)
	s.workerLost(&record.WorkerLost{Worker: w.ID, Incarnation: w.Incarnation})
	s.workers.OrderStop(w, s.Clock)
	return r
}

// returnAll returns the attempts of a worker that must end, as the worker itself would. A silent
// one may go on with them, so they are lost instead.
func (s *State) returnAll(w *record.Worker) {
	if w.Silent() {
		return
	}
	s.workers.Drain(&record.DrainWorker{Worker: w.ID, Drain: true})
	c := &record.Return{Worker: w.ID, Incarnation: w.Incarnation}
	for _, t := range w.AssignedTasks() {
		c.Attempts = append(c.Attempts, record.AttemptRef{Task: t.ID, Number: t.Attempt})
	}
	s.returnAttempts(c)
}

// maxEndError is the time by which Offer.Ends can be later than the real end of a worker, because
// the worker's first message was delayed on its way.
const maxEndError = 60 * record.Second

// correctEnd follows the attempts that a worker returns. If one of them would only just have ended
// in time, the worker has less time than the state assumes, and must not get the task again.
func (s *State) correctEnd(c *record.Return) {
	w := s.workers.Get(c.Worker)
	if w == nil || w.Incarnation != c.Incarnation || w.Offer.Ends == 0 {
		return
	}
	for _, a := range c.Attempts {
		if t := s.tasks.AttemptOn(w, a); t != nil {
			d := t.Requirements().ForPlacement().Duration
			if spare := w.Offer.Ends - s.Clock - d; d > 0 && spare > 0 && spare < maxEndError {
				// The task would only just have fitted.
				s.workers.SetOffer(w, record.Offer{Amounts: w.Offer.Amounts, Ends: s.Clock + d})
			}
		}
	}
}

// mayGetInAdvance reports whether a worker can get a task that would share the slot of an earlier
// one.
func (s *State) mayGetInAdvance(w *record.Worker, t *record.Task) bool {
	// The task would begin on the uncommitted changes of the earlier one. If these never commit,
	// farm cannot undo what the task has done outside the farm.
	if s.Level >= since.CommittedSideEffects && t.CanActOutside(w) {
		return false
	}
	if t.Tenant() == 0 && w.Place.OwesKeptSlot(t.Priority) {
		// The task belongs to no loop, and the worker must keep a slot for one.
		return false
	}
	// A laden worker has too many attempts in advance, or too large ones.
	return !s.workers.IsLaden(w, s.Level) && !s.mustHold(t) && s.mayReceiveInputs(w, t)
}

// mayServe fills the field "right" in the spec of a command that a worker sends.
func mayServe[C record.Command](C) record.Right { return record.MayWork | record.MayCompute }

// reviewWorkers is the field "review" in the spec of a command that can change which tasks have a
// worker.
func reviewWorkers[C record.Command](s *State, _ C) { s.reviewServed() }

// reportRules is the spec of the commands that belong to a running attempt. Its subtasks are
// checked one by one.
var reportRules = rules[record.Command]{
	right:     mayServe[record.Command],
	covers:    anyPatterns[record.Command], // a worker can report only its own attempts
	starts:    startsNothing[record.Command],
	lends:     no,
	adds:      never[record.Command],
	backlog:   never[record.Command],
	holds:     admitsItsValues[record.Command],
	audit:     nothing[record.Command],
	review:    nothing[record.Command],
	continues: never[record.Command],
	paused:    pauseAccepts[record.Command],
}

var workerUpRules = rules[*record.WorkerUp]{
	right:     mayServe[*record.WorkerUp],
	covers:    (*State).coversWorkerUp,
	starts:    startsNothing[*record.WorkerUp],
	lends:     no,
	adds:      never[*record.WorkerUp],
	backlog:   never[*record.WorkerUp],
	holds:     holdsNothing[*record.WorkerUp],
	audit:     nothing[*record.WorkerUp],
	review:    reviewWorkers[*record.WorkerUp],
	continues: never[*record.WorkerUp],
	paused:    pauseAccepts[*record.WorkerUp],
}

func (s *State) coversWorkerUp(t *record.Token, c *record.WorkerUp) record.Result {
	return s.access.CoversWorker(t, c, s.Worker(c.Worker), s.Level)
}

// workerRules is the spec of the commands with which the leader reports a change of a worker.
var workerRules = rules[record.Command]{
	right:     onlyNodes[record.Command],
	covers:    noPatterns[record.Command],
	starts:    startsNothing[record.Command],
	lends:     no,
	adds:      never[record.Command],
	backlog:   never[record.Command],
	holds:     holdsNothing[record.Command],
	audit:     nothing[record.Command],
	review:    reviewWorkers[record.Command],
	continues: never[record.Command],
	paused:    pauseAccepts[record.Command],
}

var drainWorkerRules = rules[*record.DrainWorker]{
	right:     mayManage[*record.DrainWorker],
	covers:    noPatterns[*record.DrainWorker],
	starts:    startsNothing[*record.DrainWorker],
	lends:     no,
	adds:      never[*record.DrainWorker],
	backlog:   never[*record.DrainWorker],
	holds:     holdsNothing[*record.DrainWorker],
	audit:     (*State).auditDrainWorker,
	review:    reviewWorkers[*record.DrainWorker],
	continues: never[*record.DrainWorker],
	paused:    pauseAccepts[*record.DrainWorker],
}

func (s *State) auditDrainWorker(c *record.DrainWorker) {
	if s.access.Actor != "" { // otherwise a worker stops by itself
		s.access.AuditDrain(c.Worker, c.Drain, s.moment())
	}
}

var orderWorkerRules = rules[*record.OrderWorker]{
	right:     mayManage[*record.OrderWorker],
	covers:    noPatterns[*record.OrderWorker],
	starts:    startsNothing[*record.OrderWorker],
	lends:     no,
	adds:      never[*record.OrderWorker],
	backlog:   never[*record.OrderWorker],
	holds:     holdsNothing[*record.OrderWorker],
	audit:     (*State).auditOrderWorker,
	review:    reviewWorkers[*record.OrderWorker],
	continues: never[*record.OrderWorker],
	paused:    pauseAccepts[*record.OrderWorker],
}

func (s *State) auditOrderWorker(c *record.OrderWorker) {
	if c.Order == record.OrderStop {
		s.access.Audit(s.moment(), access.AdminEvents, "worker.stop", c.Worker, "")
		return
	}
	s.access.AuditDrain(c.Worker, c.Order == record.OrderDrain, s.moment())
}
