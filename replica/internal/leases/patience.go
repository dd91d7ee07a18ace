package leases

import (
	"maps"
	"slices"
	"time"

	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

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

// entryGap returns the longest time without a log entry while an attempt of this age runs.
func entryGap(age time.Duration) time.Duration { return max(age/8, minEntryGap) }

// patience holds the facts of one leadership about the waits for workers. Its durations count from
// SessionTable.leadingSince, so they leave out suspensions.
type patience struct {
	inherited int64                    // log time of the last entry before this leadership
	now       time.Duration            // time of the last review
	workers   map[incarnation]*contact // only workers about which there is something to know
	awakeAt   time.Duration            // until this time, a leader that has woken up gives up no worker
	ticking   bool                     // a Tick is on its way
	searchAt  int64                    // log time of the next search for an attempt that needs a Tick
}

// incarnation identifies one life of a worker's process.
type incarnation struct {
	worker string
	number uint64
}

// contact holds the facts about a worker that outlast its sessions.
type contact struct {
	proposed  bool          // a command about the worker is on its way
	greeted   bool          // the worker has sent a Hello to this leader
	greetedAt time.Duration // time of the newest one
	savedAt   time.Duration // time from which AwaitedAttempt.Left counts
	savingAt  time.Duration // savedAt for the command that is on its way
}

func (p *patience) contact(id incarnation) *contact {
	if p.workers == nil {
		p.workers = map[incarnation]*contact{}
	}
	if p.workers[id] == nil {
		p.workers[id] = &contact{savedAt: p.now, savingAt: p.now}
	}
	return p.workers[id]
}

// greet records that a worker is about to get a session.
func (p *patience) greet(id incarnation) {
	c := p.contact(id)
	c.greeted, c.greetedAt = true, p.now
}

// Inherit records the log time at which the earlier leaders have left the state. Call it after
// Lead.
func (r *SessionTable) Inherit(s *scheduler.State) { r.patience.inherited = s.Clock }

// review is one call of Review.
type review struct {
	*SessionTable
	s       *scheduler.State
	now     time.Time
	logTime int64
	out     []record.Command
}

// Review is like LostWorkers, but waits for long attempts. logTime is the log time at now. The
// caller must propose the commands, and pass the outcome of each to Reviewed.
func (r *SessionTable) Review(s *scheduler.State, now time.Time, logTime int64) []record.Command {
	v := review{SessionTable: r, s: s, now: now, logTime: logTime}
	r.patience.now = now.Sub(r.leadingSince)
	for _, c := range r.LostWorkers(s, now) {
		v.leaseEnded(s.Worker(c.Worker), c)
	}
	for _, w := range s.Workers() {
		switch x := r.sessionOf(w); {
		case x != nil && x.lostReason(v.timesOf(w, x), now) == "":
			v.connected(w, x)
			v.stateOffer(w, x)
			x.answerIdleWorkingCopies(s)
		case w.Silent(): // the farm waits for the worker to connect again
			v.stillSilent(w, x)
		}
	}
	v.recordTime()
	v.speculate()
	v.out = append(v.out, r.fastPaths.review(s, now, logTime)...)
	maps.DeleteFunc(r.patience.workers, func(id incarnation, c *contact) bool {
		w := s.Worker(id.worker)
		needed := w != nil && w.Incarnation == id.number && (w.Silent() || r.sessionOf(w) == nil)
		return !needed && !c.proposed && !v.connecting(c)
	})
	return v.out
}

// Reviewed receives the outcome of a command from Review. After an error, Review returns the
// command again.
func (r *SessionTable) Reviewed(command record.Command, err error) {
	switch c := command.(type) {
	case *record.Tick:
		r.patience.ticking = false
	case *record.Speculate, *record.WorkerHost:
		// The command can stem from an earlier leadership.
		r.speculation.proposed = max(r.speculation.proposed-1, 0)
	case *record.WorkerLost:
		r.patience.contact(incarnation{c.Worker, c.Incarnation}).proposed = false
		r.HandleOutcome(c, err)
	case *record.WorkerSilent:
		k := r.patience.contact(incarnation{c.Worker, c.Incarnation})
		k.proposed, k.savedAt = false, k.savingAt // after an error too, because the command may be in the log
		if x := r.sessions[c.Worker]; x != nil && x.reportedLost {
			r.HandleOutcome(&c.WorkerLost, err)
		}
	case *record.AdvanceFastPath:
		r.fastPaths.commandReviewed(c, err)
	case *record.WorkerOffers:
		r.offerReviewed(c)
	case *record.WorkerHeard:
		r.patience.contact(incarnation{c.Worker, c.Incarnation}).proposed = false
	}
}

// sessionOf returns the session of the worker's current incarnation, or nil.
func (r *SessionTable) sessionOf(w *record.Worker) *Session {
	if x := r.sessions[w.ID]; x != nil && x.incarnation == w.Incarnation {
		return x
	}
	return nil
}

// connecting reports whether a worker has sent a Hello within a lease.
func (v *review) connecting(c *contact) bool {
	return c.greeted && v.patience.now-c.greetedAt <= v.times.Lease
}

func (v *review) propose(k *contact, c record.Command) {
	k.proposed, k.savingAt = true, v.patience.now
	v.out = append(v.out, c)
}

// limitOf returns the longest wait for an attempt of a worker.
func limitOf(w *record.Worker) time.Duration {
	if w.Patience == 0 && !w.ServesHandlers() {
		return time.Duration(record.DefaultPatience)
	}
	return time.Duration(w.Patience)
}

// leaseEnded proposes that a worker is silent or, if no attempt is worth a wait, that it is lost.
func (v *review) leaseEnded(w *record.Worker, lost *record.WorkerLost) {
	x, k := v.sessionOf(w), v.patience.contact(incarnation{w.ID, w.Incarnation})
	if k.proposed || x == nil && v.connecting(k) || v.justWoke() { // a later review decides
		if x != nil {
			x.reportedLost = false
		}
		return
	}
	var awaited []record.AwaitedAttempt
	if !w.EndsWait() && !v.dead(w, x) { // EndsWait: a drain rules out a wait for this worker
		for _, t := range v.s.Assigned(w.ID) {
			if left := v.timeLeft(w, x, k, t); left > 0 {
				awaited = append(awaited, record.AwaitedAttempt{AttemptRef: record.AttemptRef{Task: t.ID, Number: t.Attempt}, Left: int64(left)})
			}
		}
		awaited = append(awaited, v.awaitedStoreIntervals(w, x, k)...)
	}
	if len(awaited) == 0 {
		v.propose(k, lost)
		return
	}
	v.propose(k, &record.WorkerSilent{WorkerLost: *lost, Awaited: awaited})
}

// dead reports whether the process of a worker is known to have ended. x can be nil.
//
// A proxy can close the connection of a worker that lives. That only costs a cell its work, but a
// handler would continue beside the next attempt.
func (v *review) dead(w *record.Worker, x *Session) bool {
	if x != nil && x.hungUp && !x.hasHandlers {
		return true
	}
	return w.Node != "" && v.NodeEnded != nil && v.NodeEnded(w.Node)
}

// earnedWait returns the whole wait that work has earned by its age, and the silence so far. began
// is the log time at which the work started. The work counts as at least leastAge old. The wait is
// 0 if the lease has covered it. x can be nil.
func (v *review) earnedWait(w *record.Worker, x *Session, k *contact, began int64, leastAge time.Duration) (wait, silence time.Duration) {
	silence = v.patience.now
	if x != nil {
		silence = v.now.Sub(x.lastMessage)
	} else if k.greeted {
		silence -= k.greetedAt
	}
	age := max(time.Duration(v.logTime-began)-silence, leastAge)
	if x == nil && !k.greeted { // the time without a leader is no proof of work
		known := time.Duration(v.patience.inherited - began)
		age = min(age, known+entryGap(known))
	}
	wait = min(age, limitOf(w))
	if wait <= v.timesOf(w, x).Lease {
		return 0, silence
	}
	return wait, silence
}

// timeLeft returns how long the farm must still wait for an attempt whose lease has ended. x can be
// nil.
func (v *review) timeLeft(w *record.Worker, x *Session, k *contact, t *record.Task) time.Duration {
	wait, silence := v.earnedWait(w, x, k, t.Began(), 0)
	hasNotBegun := x != nil && x.began[t.ID] != t.Attempt
	if wait == 0 || hasNotBegun {
		return 0
	}
	if w.ServesHandlers() {
		wait += handlerMargin * v.timesOf(w, x).Lease
	}
	return v.withinTimeout(t, wait-silence)
}

// shortSilence is the least wait for a store interval, so that a brief outage costs no loop its
// rounds. A store interval of the default length is never old enough to earn that wait.
const shortSilence = 10 * time.Second

// awaitedStoreIntervals returns the waits for the store intervals with working copies on a worker
// whose lease has ended. x can be nil.
func (v *review) awaitedStoreIntervals(w *record.Worker, x *Session, k *contact) (list []record.AwaitedAttempt) {
	began := v.s.StoreIntervalsOn(w)
	for _, loop := range slices.Sorted(maps.Keys(began)) {
		if wait, silence := v.earnedWait(w, x, k, began[loop], shortSilence); wait > silence {
			// A wait with the attempt number 0 stands for the store interval of the loop in Task.
			list = append(list, record.AwaitedAttempt{AttemptRef: record.AttemptRef{Task: loop}, Left: int64(wait - silence)})
		}
	}
	return list
}

// withinTimeout shortens a wait, so that it ends a lease after the timeout of the attempt. The
// timeout of a job's task applies to each of its inputs, so the leader does not know its end.
func (v *review) withinTimeout(t *record.Task, wait time.Duration) time.Duration {
	if t.Timeout <= 0 || t.Job != "" {
		return wait
	}
	return min(wait-v.times.Lease, time.Duration(t.Timeout-(v.logTime-t.Began()))) + v.times.Lease
}

// stillSilent gives up the attempts of a silent worker whose time is over, and saves the time of
// the others. x is nil, unless the worker has connected and fallen silent again.
func (v *review) stillSilent(w *record.Worker, x *Session) {
	k := v.patience.contact(incarnation{w.ID, w.Incarnation})
	if k.proposed {
		return
	}
	if x != nil {
		x.giveUp()
		delete(v.sessions, w.ID)
	}
	c := &record.WorkerSilent{WorkerLost: record.WorkerLost{Worker: w.ID, Incarnation: w.Incarnation, Guess: true}}
	before, waited := v.s.Awaited(w), v.patience.now-k.savedAt
	switch {
	case v.dead(w, x):
		c.Cause = "its process has ended"
	case w.EndsWait():
		c.Cause = "it was drained while it was silent"
	case v.patience.now <= v.timesOf(w, nil).Lease || v.justWoke(): // the worker could not know this leader
		return
	default:
		c.Cause = "it was silent for too long"
		for _, a := range before {
			left := time.Duration(a.Left) - waited
			if isStoreInterval := a.Number == 0; !isStoreInterval {
				left = v.withinTimeout(v.s.Task(a.Task), left)
			}
			a.Left = int64(left)
			if a.Left > 0 {
				c.Awaited = append(c.Awaited, a)
			}
		}
	}
	if len(c.Awaited) == 0 {
		v.propose(k, &c.WorkerLost)
	} else if len(c.Awaited) < len(before) || waited >= saveEvery {
		v.propose(k, c)
	}
}

// connected brings the state up to date with a worker that has a session, and tells the worker once
// the state has recorded its patience.
func (v *review) connected(w *record.Worker, x *Session) {
	x.lease = v.timesOf(w, x).Lease
	if x.patience > 0 && x.patience == w.Patience && !x.granted {
		x.granted = true
		x.link.Push(&api.Instruction{Do: &api.Instruction_Patience{Patience: w.Patience}})
	}
	// The state must learn of resent attempts, because their age begins again. Drop those that are
	// no longer assigned, and those too young to matter.
	x.resent = slices.DeleteFunc(x.resent, func(a record.AttemptRef) bool {
		return x.assigned[a.Task] != a.Number || !v.s.IsLive(a.Task) || v.logTime-v.s.Task(a.Task).Began() <= int64(minEntryGap)
	})
	if !w.Silent() && w.Patience == x.patience && len(x.resent) == 0 {
		return
	}
	if k := v.patience.contact(incarnation{w.ID, w.Incarnation}); !k.proposed {
		v.propose(k, &record.WorkerHeard{Worker: w.ID, Incarnation: w.Incarnation, Patience: x.patience, Resent: x.resent})
		x.resent = nil
	}
}

// recordTime proposes a Tick if the next leader would otherwise underestimate the age of an
// attempt.
func (v *review) recordTime() {
	p := &v.patience
	if p.ticking || v.logTime < max(p.searchAt, v.s.Clock+int64(minEntryGap)) {
		return
	}
	p.searchAt = v.logTime + int64(minEntryGap)
	for _, w := range v.s.Workers() {
		if w.Assigned() == 0 || v.sessionOf(w) == nil {
			continue
		}
		for _, t := range v.s.Assigned(w.ID) {
			if age := time.Duration(v.s.Clock - t.Began()); age < limitOf(w) && time.Duration(v.logTime-v.s.Clock) >= entryGap(age) {
				p.ticking = true
				v.out = append(v.out, &record.Tick{})
				return
			}
		}
	}
}

// HungUp records that the other side has closed the connection of the stream. The system does that
// when the process of a worker ends. But a worker also closes a connection on which it hears
// nothing, so HungUp has no effect after recent trouble.
func (x *Session) HungUp(now time.Time) {
	x.recordTrouble(now, false)
	x.hungUp = now.Sub(x.troubledAt) > x.lease
}

// recordTrouble records whether messages were missing until now, in either direction. The leader
// may have stood still itself, so the gap includes suspensions.
func (x *Session) recordTrouble(now time.Time, unanswered bool) {
	if unanswered || now.Sub(x.lastContact) >= x.lease/3 {
		x.troubledAt = now
	}
	x.lastContact = now
}

// sessionPatience is the part of a Session that decides on a wait for its attempts.
type sessionPatience struct {
	lease       time.Duration
	patience    int64               // from the Hello, within the limits of the state
	granted     bool                // the worker knows that the state has its patience
	resent      []record.AttemptRef // attempts that the worker lacked when it connected
	lastContact time.Time           // like lastMessage, but a suspension does not move it
	troubledAt  time.Time           // last time at which messages were missing, in either direction
	hungUp      bool                // the worker's process has ended
}

func (r *SessionTable) newPatience(s *scheduler.State, h *api.Hello, now time.Time) sessionPatience {
	p := sessionPatience{lease: r.times.Lease, patience: min(max(h.Patience, 0), record.MaxPatience), lastContact: now}
	held := make(map[record.AttemptRef]bool, len(h.Holds))
	for _, a := range h.Holds {
		held[record.AttemptRef{Task: a.Task, Number: a.Attempt}] = true
	}
	for _, t := range s.Assigned(h.Worker) {
		if a := (record.AttemptRef{Task: t.ID, Number: t.Attempt}); !held[a] {
			p.resent = append(p.resent, a)
		}
	}
	return p
}
