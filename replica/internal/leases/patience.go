package leases

import (
	"maps"
	"slices"
	"time"

	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Review is the leader's periodic look at all workers. Above all, it decides how long the farm
// waits for a worker whose lease has ended. The state learns the decisions through three commands:
//
//	WorkerSilent  the farm waits for some attempts of the worker, and gives up the others
//	WorkerHeard   the worker is connected, so any wait is over
//	WorkerLost    the farm gives up the worker with all its attempts
//
// The farm waits for an attempt of a silent worker until the silence is as long as the attempt had
// run before it, up to a limit that the worker chooses, its patience. So the wait never costs more
// than a new attempt would. An attempt that is younger than a lease ends with the lease. The store
// interval of a loop counts like an attempt of each worker that has one of its working copies.
//
// A new leader does not know when a worker fell silent. It knows the time of the last entry of the
// leader before it, and assumes that the worker was alive then. While long attempts run, each
// leader therefore writes entries, at intervals that grow with the age of the attempts.

const (
	// saveEvery is the time after which the state learns how much of a wait is left. A new leader
	// repeats at most this much.
	saveEvery = 10 * time.Second
	// handlerMargin is the number of leases that the farm waits longer for a handler, so that the
	// worker has ended its context by then. The worker's last contact can be a lease and a half
	// later than the leader's, and it adds the same to the age.
	handlerMargin = 4
	// minEntryGap is the shortest time between two entries that only record the time.
	minEntryGap = time.Second
)

// maxEntryGap returns the longest time without a log entry while an attempt of this age runs.
func maxEntryGap(age time.Duration) time.Duration { return max(age/8, minEntryGap) }

// patience holds the facts of one leadership about the waits for workers. Its durations count from
// SessionTable.leadingSince, so they leave out suspensions.
type patience struct {
	inheritedLogTime int64                    // log time of the last entry before this leadership
	now              time.Duration            // time of the last review
	contacts         map[incarnation]*contact // only workers about which there is something to know
	reconnectUntil   time.Duration            // until this time, a leader that has woken up gives up no worker
	tickProposed     bool                     // a Tick is on its way
	nextTickSearch   int64                    // log time of the next search for an attempt that needs a Tick
}

// incarnation identifies one life of a worker's process.
type incarnation struct {
	worker string
	number uint64
}

// contact holds the facts about a worker that outlast its sessions. Its times count like those of
// patience.
type contact struct {
	proposed  bool          // a command about the worker is on its way
	sentHello bool          // the worker has sent a Hello to this leader
	helloAt   time.Duration // time of the newest Hello
	savedAt   time.Duration // time from which AwaitedAttempt.Left counts
	savingAt  time.Duration // savedAt for the command that is on its way
}

// contact returns the contact of an incarnation, which it adds if necessary.
func (p *patience) contact(id incarnation) *contact {
	if p.contacts == nil {
		p.contacts = map[incarnation]*contact{}
	}
	if p.contacts[id] == nil {
		p.contacts[id] = &contact{savedAt: p.now, savingAt: p.now}
	}
	return p.contacts[id]
}

// recordHello records that a worker is about to get a session.
func (p *patience) recordHello(id incarnation) {
	contact := p.contact(id)
	contact.sentHello, contact.helloAt = true, p.now
}

// Inherit records the log time at which the earlier leaders have left the state. Call it after
// Lead.
func (t *SessionTable) Inherit(state *scheduler.State) { t.patience.inheritedLogTime = state.Clock }

// review holds the arguments of one call of Review, and collects its commands.
type review struct {
	*SessionTable
	state    *scheduler.State
	now      time.Time
	logTime  int64
	commands []record.Command
}

// Review returns the commands that are due: those about silent, lost and connected workers, about
// stragglers and about fast-path runs. Unlike LostWorkers, it waits for long attempts. now and
// logTime are the same moment. The caller must propose the commands, and pass the outcome of each
// to Reviewed.
func (t *SessionTable) Review(state *scheduler.State, now time.Time, logTime int64) []record.Command {
	r := review{SessionTable: t, state: state, now: now, logTime: logTime}
	t.patience.now = now.Sub(t.leadingSince)
	for _, lost := range t.LostWorkers(state, now) {
		r.handleExpiredLease(state.Worker(lost.Worker), lost)
	}
	for _, worker := range state.Workers() {
		session := t.sessionOf(worker)
		hasLease := session != nil && session.lostReason(r.timesOf(worker, session), now) == ""
		switch {
		case hasLease:
			r.reviewConnected(worker, session)
			r.proposeOffer(worker, session)
			session.answerIdleWorkingCopies(state)
		case worker.Silent(): // the farm waits for the worker to connect again
			r.reviewSilent(worker, session)
		}
	}
	r.proposeTickIfDue()
	r.proposeSpeculation()
	r.commands = append(r.commands, t.fastPaths.review(state, now, logTime)...)
	r.pruneContacts()
	return r.commands
}

// pruneContacts forgets the contacts that no later review needs.
func (r *review) pruneContacts() {
	maps.DeleteFunc(r.patience.contacts, func(id incarnation, contact *contact) bool {
		worker := r.state.Worker(id.worker)
		isInState := worker != nil && worker.Incarnation == id.number
		isAway := isInState && (worker.Silent() || r.sessionOf(worker) == nil)
		return !isAway && !contact.proposed && !r.isConnecting(contact)
	})
}

// Reviewed receives the outcome of a command from Review. After an error, Review returns the
// command again.
func (t *SessionTable) Reviewed(command record.Command, err error) {
	switch cmd := command.(type) {
	case *record.Tick:
		t.patience.tickProposed = false
	case *record.Speculate, *record.WorkerHost:
		// The command can stem from an earlier leadership.
		t.speculation.proposed = max(t.speculation.proposed-1, 0)
	case *record.WorkerLost:
		t.patience.contact(incarnation{cmd.Worker, cmd.Incarnation}).proposed = false
		t.HandleOutcome(cmd, err)
	case *record.WorkerSilent:
		contact := t.patience.contact(incarnation{cmd.Worker, cmd.Incarnation})
		contact.proposed = false
		contact.savedAt = contact.savingAt // after an error too, because the command may be in the log
		if session := t.sessions[cmd.Worker]; session != nil && session.reportedLost {
			t.HandleOutcome(&cmd.WorkerLost, err)
		}
	case *record.AdvanceFastPath:
		t.fastPaths.commandReviewed(cmd, err)
	case *record.WorkerOffers:
		t.offerReviewed(cmd)
	case *record.WorkerHeard:
		t.patience.contact(incarnation{cmd.Worker, cmd.Incarnation}).proposed = false
	}
}

// sessionOf returns the session of the worker's current incarnation, or nil.
func (t *SessionTable) sessionOf(worker *record.Worker) *Session {
	if session := t.sessions[worker.ID]; session != nil && session.incarnation == worker.Incarnation {
		return session
	}
	return nil
}

// isConnecting reports whether a worker has sent a Hello within a lease.
func (r *review) isConnecting(contact *contact) bool {
	return contact.sentHello && r.patience.now-contact.helloAt <= r.times.Lease
}

// justWoke reports whether the leader has recently woken from a suspension that was longer than a
// lease. Workers have left it meanwhile, and need as much time to find it again as they have for a
// new leader.
func (r *review) justWoke() bool {
	return r.patience.now < r.patience.reconnectUntil
}

// propose adds a command about the worker of a contact to the result of the review.
func (r *review) propose(contact *contact, cmd record.Command) {
	contact.proposed = true
	contact.savingAt = r.patience.now
	r.commands = append(r.commands, cmd)
}

// longestWait returns the limit of the wait for an attempt of a worker. A worker without a patience
// of its own gets the default, but no wait at all if it runs handlers.
func longestWait(worker *record.Worker) time.Duration {
	if worker.Patience == 0 && !worker.ServesHandlers() {
		return time.Duration(record.DefaultPatience)
	}
	return time.Duration(worker.Patience)
}

// handleExpiredLease proposes that a worker is silent or, if no attempt is worth a wait, that it is
// lost.
func (r *review) handleExpiredLease(worker *record.Worker, lost *record.WorkerLost) {
	session := r.sessionOf(worker)
	contact := r.patience.contact(incarnation{worker.ID, worker.Incarnation})
	awaitsSession := session == nil && r.isConnecting(contact)
	if contact.proposed || awaitsSession || r.justWoke() { // a later review decides
		if session != nil {
			session.reportedLost = false // so that LostWorkers returns the worker again
		}
		return
	}
	var awaited []record.AwaitedAttempt
	drainForbidsWait := worker.EndsWait()
	if !drainForbidsWait && !r.hasProcessEnded(worker, session) {
		for _, task := range r.state.Assigned(worker.ID) {
			if left := r.timeLeft(worker, session, contact, task); left > 0 {
				attempt := record.AttemptRef{Task: task.ID, Number: task.Attempt}
				awaited = append(awaited, record.AwaitedAttempt{AttemptRef: attempt, Left: int64(left)})
			}
		}
		awaited = append(awaited, r.awaitedStoreIntervals(worker, session, contact)...)
	}
	if len(awaited) == 0 {
		r.propose(contact, lost)
		return
	}
	r.propose(contact, &record.WorkerSilent{WorkerLost: *lost, Awaited: awaited})
}

// hasProcessEnded reports whether the process of a worker is known to have ended. session can be
// nil.
//
// A hang-up is no proof for a worker with handlers, because a proxy can close the connection of a
// worker that lives. That mistake only costs a cell its work, but a handler would continue beside
// the next attempt.
func (r *review) hasProcessEnded(worker *record.Worker, session *Session) bool {
	if session != nil && session.hungUp && !session.hasHandlers {
		return true
	}
	return worker.Node != "" && r.NodeEnded != nil && r.NodeEnded(worker.Node)
}

// earnedWait returns the whole wait that work has earned by its age, and the silence so far. began
// is the log time at which the work started. The work counts as at least minAge old. The wait is
// 0 if the lease has covered it. session can be nil.
func (r *review) earnedWait(worker *record.Worker, session *Session, contact *contact, began int64, minAge time.Duration) (wait, silence time.Duration) {
	switch {
	case session != nil:
		silence = r.now.Sub(session.lastMessage)
	case contact.sentHello:
		silence = r.patience.now - contact.helloAt
	default: // the worker was silent during this whole leadership
		silence = r.patience.now
	}
	age := max(time.Duration(r.logTime-began)-silence, minAge) // when the silence began
	if session == nil && !contact.sentHello {
		// The time without a leader is no proof of work. The earlier leader can have outlived its
		// last entry by one gap at most.
		knownAge := time.Duration(r.patience.inheritedLogTime - began)
		age = min(age, knownAge+maxEntryGap(knownAge))
	}
	wait = min(age, longestWait(worker))
	if wait <= r.timesOf(worker, session).Lease {
		return 0, silence
	}
	return wait, silence
}

// timeLeft returns how long the farm must still wait for an attempt whose lease has ended. session
// can be nil.
func (r *review) timeLeft(worker *record.Worker, session *Session, contact *contact, task *record.Task) time.Duration {
	wait, silence := r.earnedWait(worker, session, contact, task.Began(), 0)
	hasNotBegun := session != nil && session.began[task.ID] != task.Attempt
	if wait == 0 || hasNotBegun {
		return 0
	}
	if worker.ServesHandlers() {
		wait += handlerMargin * r.timesOf(worker, session).Lease
	}
	return r.capAtTimeout(task, wait-silence)
}

// minStoreIntervalWait is the least wait for a store interval, so that a brief outage costs no loop
// its rounds. A store interval of the default length is never old enough to earn that wait.
const minStoreIntervalWait = 10 * time.Second

// awaitedStoreIntervals returns the waits for the store intervals with working copies on a worker
// whose lease has ended. session can be nil.
func (r *review) awaitedStoreIntervals(worker *record.Worker, session *Session, contact *contact) (awaited []record.AwaitedAttempt) {
	began := r.state.StoreIntervalsOn(worker)
	for _, loop := range slices.Sorted(maps.Keys(began)) {
		if wait, silence := r.earnedWait(worker, session, contact, began[loop], minStoreIntervalWait); wait > silence {
			// A wait with the attempt number 0 stands for the store interval of the loop in Task.
			awaited = append(awaited, record.AwaitedAttempt{AttemptRef: record.AttemptRef{Task: loop}, Left: int64(wait - silence)})
		}
	}
	return awaited
}

// capAtTimeout shortens a wait, so that it ends at most a lease after the timeout of the attempt.
// The timeout of a job's task applies to each of its inputs, so the leader does not know its end.
func (r *review) capAtTimeout(task *record.Task, wait time.Duration) time.Duration {
	if task.Timeout <= 0 || task.Job != "" {
		return wait
	}
	untilTimeout := time.Duration(task.Timeout - (r.logTime - task.Began()))
	// The lease is added last, so that a huge timeout cannot overflow.
	return min(wait-r.times.Lease, untilTimeout) + r.times.Lease
}

// reviewSilent gives up the attempts of a silent worker whose wait is over, and now and then
// saves the remaining waits of the others in the state. session is nil, unless the worker has
// connected and fallen silent again.
func (r *review) reviewSilent(worker *record.Worker, session *Session) {
	contact := r.patience.contact(incarnation{worker.ID, worker.Incarnation})
	if contact.proposed {
		return
	}
	if session != nil {
		session.giveUp()
		delete(r.sessions, worker.ID)
	}
	cmd := &record.WorkerSilent{WorkerLost: record.WorkerLost{Worker: worker.ID, Incarnation: worker.Incarnation, Guess: true}}
	awaitedBefore := r.state.Awaited(worker)
	waited := r.patience.now - contact.savedAt
	switch {
	case r.hasProcessEnded(worker, session):
		cmd.Cause = "its process has ended"
	case worker.EndsWait():
		cmd.Cause = "it was drained while it was silent"
	case r.patience.now <= r.pace.connectTime || r.justWoke():
		return // the worker has not had the time to find this leader
	default:
		cmd.Cause = "it was silent for too long"
		cmd.Awaited = r.remainingWaits(awaitedBefore, waited)
	}
	if len(cmd.Awaited) == 0 {
		r.propose(contact, &cmd.WorkerLost)
	} else if len(cmd.Awaited) < len(awaitedBefore) || waited >= saveEvery {
		r.propose(contact, cmd)
	}
}

// remainingWaits shortens each wait by the time that has passed, and returns the waits that are not
// over.
func (r *review) remainingWaits(awaited []record.AwaitedAttempt, waited time.Duration) (remaining []record.AwaitedAttempt) {
	for _, attempt := range awaited {
		left := time.Duration(attempt.Left) - waited
		if isStoreInterval := attempt.Number == 0; !isStoreInterval {
			left = r.capAtTimeout(r.state.Task(attempt.Task), left)
		}
		attempt.Left = int64(left)
		if attempt.Left > 0 {
			remaining = append(remaining, attempt)
		}
	}
	return remaining
}

// reviewConnected brings the state up to date with a worker that has a session, and tells the
// worker once the state has recorded its patience.
func (r *review) reviewConnected(worker *record.Worker, session *Session) {
	session.lease = r.timesOf(worker, session).Lease
	stateHasPatience := session.patience == worker.Patience
	if session.patience > 0 && stateHasPatience && !session.patienceConfirmed {
		session.patienceConfirmed = true
		session.link.Push(&api.Instruction{Do: &api.Instruction_Patience{Patience: worker.Patience}})
	}
	// The state must learn of resent attempts, because their age begins again. Drop those that are
	// no longer assigned, and those too young to matter.
	session.resent = slices.DeleteFunc(session.resent, func(a record.AttemptRef) bool {
		isAssigned := session.assigned[a.Task] == a.Number && r.state.IsLive(a.Task)
		return !isAssigned || r.logTime-r.state.Task(a.Task).Began() <= int64(minEntryGap)
	})
	if !worker.Silent() && stateHasPatience && len(session.resent) == 0 {
		return
	}
	if contact := r.patience.contact(incarnation{worker.ID, worker.Incarnation}); !contact.proposed {
		r.propose(contact, &record.WorkerHeard{Worker: worker.ID, Incarnation: worker.Incarnation, Patience: session.patience, Resent: session.resent})
		session.resent = nil
	}
}

// proposeTickIfDue proposes a Tick if the next leader would otherwise underestimate the age of an
// attempt.
func (r *review) proposeTickIfDue() {
	p := &r.patience
	if p.tickProposed || r.logTime < max(p.nextTickSearch, r.state.Clock+int64(minEntryGap)) {
		return
	}
	p.nextTickSearch = r.logTime + int64(minEntryGap)
	sinceLastEntry := time.Duration(r.logTime - r.state.Clock)
	for _, worker := range r.state.Workers() {
		if worker.Assigned() == 0 || r.sessionOf(worker) == nil {
			continue
		}
		for _, task := range r.state.Assigned(worker.ID) {
			loggedAge := time.Duration(r.state.Clock - task.Began())
			// An attempt that has earned the longest wait gains nothing from a greater age.
			if loggedAge < longestWait(worker) && sinceLastEntry >= maxEntryGap(loggedAge) {
				p.tickProposed = true
				r.commands = append(r.commands, &record.Tick{})
				return
			}
		}
	}
}

// HungUp records that the other side has closed the connection of the stream. The system does that
// when the process of a worker ends. But a worker also closes a connection on which it hears
// nothing, so HungUp has no effect if messages were missing within the last lease.
func (s *Session) HungUp(now time.Time) {
	s.recordContact(now)
	s.hungUp = now.Sub(s.troubledAt) > s.lease
}

// recordContact records a sign of life from the worker, and counts a long gap before it as trouble.
// The leader may have stood still itself, so the gap includes suspensions.
func (s *Session) recordContact(now time.Time) {
	if now.Sub(s.lastContact) >= s.lease/3 {
		s.troubledAt = now
	}
	s.lastContact = now
}

// sessionPatience is the part of a Session that decides on a wait for its attempts.
type sessionPatience struct {
	lease             time.Duration       // the worker's lease at the last review
	patience          int64               // from the Hello, within the limits of the state
	patienceConfirmed bool                // the worker knows that the state has its patience
	resent            []record.AttemptRef // attempts that the worker lacked when it connected
	lastContact       time.Time           // like lastMessage, but a suspension does not move it
	troubledAt        time.Time           // last time at which messages were missing, in either direction
	hungUp            bool                // the worker's process has ended
}

func (t *SessionTable) newSessionPatience(state *scheduler.State, hello *api.Hello, now time.Time) sessionPatience {
	p := sessionPatience{lease: t.times.Lease, patience: min(max(hello.Patience, 0), record.MaxPatience), lastContact: now}
	held := heldAttempts(hello)
	for _, task := range state.Assigned(hello.Worker) {
		if a := (record.AttemptRef{Task: task.ID, Number: task.Attempt}); !held[a] {
			p.resent = append(p.resent, a)
		}
	}
	return p
}
