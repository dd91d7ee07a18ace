package scheduler

import (
	"slices"

	"farm/scheduler/internal/access"
	"farm/scheduler/internal/workers"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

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
	s.offerWholeLifetime(w)
	s.homeWorkers.CountReturnedFastPathMembers(w)
	return record.Result{Code: record.OK}
}

func (s *State) workerLost(c *record.WorkerLost) record.Result {
	w, r := s.workers.Current(c.Worker, c.Incarnation)
	if w == nil {
		return r
	}
	s.loseWorker(w, c.Began, c.Guess, c.Cause)
	s.workers.Remove(w)
	return record.Result{Code: record.OK}
}

// loseWorker takes all tasks from a lost worker.
func (s *State) loseWorker(w *record.Worker, began []record.AttemptRef, guess bool, cause string) {
	w.FastPathMembers = nil
	s.health.Forget(w)
	s.workers.ForgetUnseen(w)
	s.loseCompetitors(w, nil, cause)
	tasks := w.AssignedTasks()
	s.blame(w, w.Begun(tasks, began, guess), func(*record.Task) bool { return false }, cause)
	for _, n := range s.namespaces.LostWith(w, tasks, s.Level) {
		s.revokeNamespace(n)
	}
	s.requeueLost(tasks)
}

// blame counts the loss of a worker against the tasks that may have caused it, unless they are
// spared.
func (s *State) blame(w *record.Worker, begun []*record.Task, spared func(*record.Task) bool, cause string) {
	s.workers.RecordLost(slices.DeleteFunc(slices.Clone(begun), spared), s.Clock)
	for _, t := range slices.DeleteFunc(blamed(begun, s.Level), spared) {
		t.Losses++
		t.AddCause("worker " + w.ID + " was lost: " + cause)
		s.touch(t)
	}
}

// requeueLost queues or ends the tasks that a worker has lost. Those in namespaces must have been
// revoked.
func (s *State) requeueLost(tasks []*record.Task) {
	for _, t := range tasks {
		if t.State.Final() { // it was being cancelled, and an earlier transaction of its series has revoked it
			continue
		}
		if t.Home() == "" {
			s.requeueWithSuccessors(t)
		}
		if s.endIfCancelling(t) {
			continue
		}
		if t.SettleLoss(tasks) {
			s.finish(t, record.Failed, nil)
		}
	}
}

// maxEndError is the time by which the end of a worker in the state may be too late, because its
// Hello was delayed.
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
				s.workers.SetOffer(w, record.Offer{Amounts: w.Offer.Amounts, Ends: s.Clock + d})
			}
		}
	}
}

// mayGetInAdvance reports whether a worker can get a task that would share the slot of an earlier
// one.
func (s *State) mayGetInAdvance(w *record.Worker, t *record.Task) bool {
	// The task would begin on the changes of the earlier one. If those never commit, farm can undo
	// only what is inside it.
	if s.Level >= since.CommittedSideEffects && t.CanActOutside(w) {
		return false
	}
	if t.Tenant() == 0 && w.Place.OwesKeptSlot(t.Priority) {
		return false
	}
	return !s.workers.IsLaden(w, s.Level) && !s.mustHold(t) && s.mayReceiveInputs(w, t)
}

// A worker machine runs cells, but is no node. In a secured farm it belongs to its token: no other
// token can take its name, and it is removed when the token ends.
//
// The patterns of that token limit its tasks. Each live task has a bar (see placement.Bar) for
// every limited token that does not admit it. The bars follow from the task and the tokens, so they
// are not stored, and workers come and go without a change of any task.
//
// The tasks whose results a task receives can change or expire while it waits. So they are checked
// only when a limited worker is about to get the task, and a refusal is stored in Sharing.Barred.

// updateBars follows a change of a live task's imports or stored bars.
func (s *State) updateBars(t *record.Task) {
	s.placement.ChangeNeeds().Set(&t.Placing, s.access.Tokens.NeedsOf(t))
	s.placement.SetAvoided(&t.Placing, s.health.Avoided(t))
}

// updateAllBars follows a change of the limited tokens.
func (s *State) updateAllBars() {
	change := s.placement.ChangeNeeds()
	var last *record.Task
	var needs []string
	for t := range s.live.All() {
		if !t.Placing.Joined() {
			continue
		}
		if last == nil || !sameBars(t, last) {
			last, needs = t, s.access.Tokens.NeedsOf(t)
		}
		change.Set(&t.Placing, needs)
	}
}

// sameBars reports whether NeedsOf obviously returns the same for two tasks that a worker runs.
func sameBars(a, b *record.Task) bool {
	plain := func(o *record.TaskOptions) bool { return o == nil || o.Sharing == nil && len(o.Needs) == 0 }
	return plain(a.Options) && plain(b.Options) && a.Namespace == b.Namespace && a.Options.QueueName() == b.Options.QueueName()
}

// followTokens applies a change of the tokens to workers and tasks, if the command has made one.
func (s *State) followTokens() {
	if !s.access.TakeTokensChanged() {
		return
	}
	s.dismissWorkers()
	if !s.access.Tokens.UpdateBars(s.workers.All()) {
		return
	}
	s.workers.Regroup()
	s.updateAllBars()
	s.placement.UpdateServed()
	s.reviewPlaces()
}

// dismissWorkers removes the worker machines whose token has ended. Their tasks are queued again
// without blame.
func (s *State) dismissWorkers() {
	var ended []*record.Worker
	for _, w := range s.workers.All() {
		if w.By == "" {
			continue
		}
		if _, r := s.ValidToken(w.By); r.Code != record.OK {
			ended = append(ended, w)
			s.workers.Drain(&record.DrainWorker{Worker: w.ID, Drain: true}) // so that none receives the tasks of another
		}
	}
	for _, w := range ended {
		s.emit(record.Effect{Kind: record.WorkerDismissed, Worker: w.ID, Incarnation: w.Incarnation})
		s.workerLost(&record.WorkerLost{Worker: w.ID, Incarnation: w.Incarnation})
	}
	if len(ended) > 0 && s.placement.UpdateServed() {
		s.reviewPlaces()
	}
}

// mayReceiveInputs reports whether a worker may have the results that a task folds or depends on.
func (s *State) mayReceiveInputs(w *record.Worker, t *record.Task) bool {
	if w.By == "" {
		return true
	}
	token := s.access.Tokens.Get(w.By)
	if token == nil || !token.LimitsWorkers() {
		return true
	}
	foreign := func(id string) bool {
		x := s.InputOf(t, id)
		return x != nil && !token.Admits(x)
	}
	for i := range s.pipelines.EarlierOf(t) {
		if x := s.pipelines.FirstProducer(t, i); x != nil && !token.Admits(x) { // the tasks of a map have the same queue and handler
			return false
		}
	}
	return (t.FoldOf == "" || !foreign(t.FoldOf)) && !slices.ContainsFunc(t.Timing().After, foreign)
}

// bar keeps a task from the workers of a token, or from EarlyWorkers. The task was a candidate, and
// becomes one again.
func (s *State) bar(t *record.Task, token string) {
	x := t.Sharing()
	x.Barred = append(slices.DeleteFunc(x.Barred, func(id string) bool { return id != record.EarlyWorkers && s.access.Tokens.Get(id) == nil }), token)
	s.touch(t)
	s.updateBars(t)
	if len(t.Places) > 0 && t.Strands(s.Level) {
		s.dequeue(t)
		s.takePlaces(t)
		return
	}
	s.addCandidate(t)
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

// This file has the rows of the commands from and about workers. rules.go explains the columns.

func mayServe[C record.Command](C) record.Right { return record.MayWork | record.MayCompute }

// reviewWorkers fills the column "review" for a command that can change which tasks have a worker.
func reviewWorkers[C record.Command](s *State, _ C) { s.reviewServed() }

// reportRules is the row of the commands that belong to a running attempt. Its subtasks are checked
// one by one.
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

// workerRules is the row of the commands with which the leader reports a change of a worker.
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

// QuarantinedFor returns the works for which a worker is quarantined.
func (s *State) QuarantinedFor(w *record.Worker) []workers.Quarantine { return s.health.Quarantines(w) }

// Rests reports whether a worker gets the inputs of a job only as probes, because they keep failing
// there.
func (s *State) Rests(worker, job string) bool {
	return s.health.CoolsDown(s.workers.Get(worker), job)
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

// returnElsewhere queues a running task again whose worker has not seen its folder.
func (s *State) returnElsewhere(t *record.Task, cause string) {
	s.workers.AddUnseen(t, cause, s.Clock)
	s.returnFaulted(t, &record.Complete{Status: record.Elsewhere, Cause: cause})
}

// WhyUnseen names the workers that have lately not seen the folder of a need, with the cause of the
// first one. It returns "" if there is none.
func (s *State) WhyUnseen(need string) string { return s.placement.WhyUnseen(need) }
