package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"farm/scheduler/record"
)

// This file covers workers that fall silent during long attempts. When the lease of such a worker
// ends, farm does not give up its long attempts at once. It waits for each about as long as that
// attempt has run, up to a limit that the worker can state: its patience. The checks compute bounds
// for that wait from the age of the attempt, and count only time in which the farm had a leader.

// opLong does the same as opAppend, but takes Event.N seconds.
const opLong = "long"

const (
	ownPatience = 6 * time.Second  // limit that every second worker states
	handlerWait = 4 * leaseTime    // additional wait for a handler
	unsavedWait = 10 * time.Second // part of a wait that a new leader may repeat
	// steadyAfter is the time after which a leader has certainly recorded how old the attempts are.
	steadyAfter = 1500 * time.Millisecond
	// ageError is the greatest error of an age: farm corrects and records ages only once a second.
	ageError = 1200 * time.Millisecond
)

// addLongTasks adds long tasks to a third of the plans, and faults that last about as long as these
// tasks have run.
func (d *planner) addLongTasks() {
	rnd := rand.New(rand.NewPCG(d.plan.Seed, 26)) // a separate generator, so that the rest of the plan stays the same
	if rnd.IntN(3) > 0 {
		return
	}
	between := func(lo, hi time.Duration) time.Duration { return lo + time.Duration(rnd.Int64N(int64(hi-lo))) }
	for i := range 1 + rnd.IntN(4) {
		e := Event{At: between(0, span), Do: doSubmit, ID: fmt.Sprint("long", i), NS: []string{"", "", "a", "b"}[rnd.IntN(4)], Op: opLong, N: 8 + rnd.Int64N(15)}
		d.add(e)
		if rnd.IntN(5) == 0 {
			d.add(Event{At: between(span, 2*span), Do: doCancel, ID: e.ID})
		}
	}
	at := between(span-2*time.Second, span+6*time.Second)
	for i := range d.plan.Slots {
		d.add(Event{At: at, Do: []string{doCut, doCut, doPause, doKill}[rnd.IntN(4)], Who: fmt.Sprint("w", i+1), For: between(2*time.Second, 16*time.Second)})
	}
	if rnd.IntN(2) == 0 {
		from, length := at+between(0, 6*time.Second), between(time.Second, 8*time.Second)
		for i := range d.plan.Nodes {
			d.add(Event{At: from, Do: doCrash, Who: fmt.Sprint("n", i+1), For: length})
		}
	}
	d.add(Event{At: at + 16*time.Second, Do: doRead, ID: "long0"}) // the faults end soon after the last event
}

// patience returns the limit that the worker states in its Hello, or 0 for farm's default.
func (k *worker) patience() time.Duration {
	if slices.Index(k.w.workers, k)%2 == 1 {
		return ownPatience
	}
	return 0
}

// workerLife identifies an incarnation of a worker.
type workerLife struct {
	worker      string
	incarnation uint64
}

// expectedWaits holds the facts from which the checker computes how long farm must wait for
// attempts.
type expectedWaits struct {
	led      time.Duration // time so far in which the farm had a leader
	worked   time.Duration // the part of it in which the leader could commit and apply entries
	steady   time.Duration // time for which the leader has been working without a break
	signs    map[workerLife]signOfLife
	limits   map[workerLife]time.Duration // the patience that each worker has stated
	since    map[attemptID]int64          // log time from which an attempt could run
	follower map[attemptID]bool           // it was behind another attempt after the previous entry
	silent   map[string]*expectedSilence
}

// signOfLife is the time of a worker's last message to a leader that had worked for steadyAfter.
type signOfLife struct {
	logTime int64
	led     time.Duration
}

// expectedSilence describes the wait for a worker at its start.
type expectedSilence struct {
	left    map[string]time.Duration // time that farm intends to wait, by task
	worked  time.Duration            // expectedWaits.worked at the start
	leaders int                      // number of leaders up to the start
}

func newExpectedWaits() expectedWaits {
	return expectedWaits{signs: map[workerLife]signOfLife{}, limits: map[workerLife]time.Duration{}, since: map[attemptID]int64{},
		follower: map[attemptID]bool{}, silent: map[string]*expectedSilence{}}
}

// countLeadership counts one tick of a node that considers itself the leader.
func (n *node) countLeadership() {
	e := &n.w.checker.waits
	if n.w.leader != n {
		return
	}
	e.led += tickTime
	if n.ticks == 1 || n.w.connected() == nil || n.w.now < n.lagUntil {
		e.steady = 0
		return
	}
	e.worked += tickTime
	e.steady += tickTime
}

// hear records a message of a worker.
func (n *node) hear(l *link) {
	e, life := &n.w.checker.waits, workerLife{l.worker.id, l.incarnation}
	if !n.leading {
		return
	}
	n.heard[l.worker.id] = n.w.now
	if n.w.leader == n && l.session != nil && e.steady > steadyAfter {
		e.signs[life] = signOfLife{n.logTime(), e.led}
	}
}

// checkWaits checks the leader's decision on the attempts of a worker whose lease has ended.
func (n *node) checkWaits(c *record.WorkerLost, awaited []record.AwaitedAttempt) {
	e, life := &n.w.checker.waits, workerLife{c.Worker, c.Incarnation}
	s := n.w.checker.state
	w := s.Worker(c.Worker)
	if n.w.plan.pipelines || n.w.leader != n || n.applied < uint64(len(n.w.log)) || w == nil || w.Incarnation != c.Incarnation {
		return
	}
	limit, extra := e.limits[life], time.Duration(0)
	if slices.ContainsFunc(w.Has, isHandler) {
		extra = handlerWait
	} else if limit == 0 {
		limit = 5 * time.Minute // farm's default
	}
	n.checkWaitForStoreInterval(w, awaited, limit)
	k := n.w.worker(c.Worker)
	for _, t := range s.Assigned(c.Worker) {
		id := attemptID{c.Worker, c.Incarnation, t.ID, t.Attempt}
		i := slices.IndexFunc(awaited, func(a record.AwaitedAttempt) bool { return a.Task == t.ID })
		sign, known := e.signs[life]
		// least and most are the bounds of the wait that the attempt deserves.
		least := min(time.Duration(sign.logTime-e.since[id])-ageError, limit)
		most := min(time.Duration(n.logTime()-e.since[id])-(n.w.now-max(n.heard[c.Worker], n.leadingSince))+ageError, limit)
		switch silence := e.led - sign.led; {
		case e.follower[id] || t.Cancelling: // farm need not wait for these
		case i < 0 && known && least > leaseTime && silence < least-ageError && !n.w.checker.drainEndsWait(w) && k.runs(id):
			n.w.fail("patience", "task %s had run for %v on %s, but farm gives it up after %v of silence", t.ID, least, c.Worker, silence)
		case i >= 0 && !w.Silent() && (most <= leaseTime || time.Duration(awaited[i].Left) > most+extra):
			n.w.fail("patience", "farm waits %v for task %s on %s, which deserves at most %v", time.Duration(awaited[i].Left), t.ID, c.Worker, most)
		case i >= 0 && !w.Silent() && extra == 0 && n.sawEnd[life]:
			n.w.fail("patience", "farm waits for task %s, although the system of %s has closed its connection", t.ID, c.Worker)
		}
	}
}

// checkWaitForStoreInterval checks that the leader waits no longer for a store interval than it has
// run.
func (n *node) checkWaitForStoreInterval(w *record.Worker, awaited []record.AwaitedAttempt, limit time.Duration) {
	// The wait for a store interval has the ID of its loop in place of a task ID.
	i := slices.IndexFunc(awaited, func(a record.AwaitedAttempt) bool { return a.Task == intervalLoopID })
	if i < 0 || w.Silent() {
		return
	}
	age := time.Duration(n.logTime() - n.w.checker.state.StepInfo(intervalLoopID, nil).StoredAt)
	if left := time.Duration(awaited[i].Left); left > min(age, limit) {
		n.w.fail("patience", "farm waits %v on %s for a stretch that is at most %v old", left, w.ID, age)
	}
}

// runs reports whether the worker has begun an attempt and still has it.
func (k *worker) runs(id attemptID) bool {
	if !k.up || k.incarnation != id.incarnation || !k.w.checker.started[id] {
		return false
	}
	for _, a := range k.tracker.Attempts() {
		if a.Task == id.task && a.Number == id.number {
			return true
		}
	}
	return false
}

// hangUp tells the node that the system of a dead worker has closed the connection.
func (l *link) hangUp() {
	if n := l.node; !l.broken && !l.ended && l.session != nil && n.life == l.life && n.up {
		l.session.HungUp(n.w.mono())
		l.breakSession()
		n.sawEnd[workerLife{l.worker.id, l.incarnation}] = !l.worker.wasPaused
	}
	l.cut()
}

// followSilence follows an accepted WorkerSilent.
func (c *checker) followSilence(x *record.WorkerSilent, b priorState) {
	left := map[string]time.Duration{}
	if w := c.state.Worker(x.Worker); w != nil {
		for _, a := range c.state.Awaited(w) {
			if a.Task == intervalLoopID {
				left[intervalLoopID] = time.Duration(a.Left)
			}
		}
	}
	// Check the attempts that the worker keeps. Only the others remain for checkLosses.
	b.attempts = slices.DeleteFunc(b.attempts, func(a *attemptID) bool {
		t := c.state.Task(a.task)
		i := slices.IndexFunc(x.Awaited, func(o record.AwaitedAttempt) bool { return o.Task == a.task && o.Number == a.number })
		kept := t.LiveAttempt(a.number) != nil
		switch _, awaitsStoreInterval := left[intervalLoopID]; {
		case kept && awaitsStoreInterval && c.isInStoreInterval(t):
			// It shares the wait for its store interval.
		case kept && (i < 0 || t.Losses != b.losses[a.task]):
			c.w.fail("patience", "the silent worker %s keeps task %s with %d losses; the leader waits for %v", x.Worker, t.ID, t.Losses, x.Awaited)
		case kept:
			left[t.ID] = time.Duration(x.Awaited[i].Left)
		case i >= 0 && !t.Cancelling && !b.followers[t.ID]:
			c.w.fail("patience", "farm took task %s from %s, although the leader waits for it", t.ID, x.Worker)
		}
		return kept
	})
	c.checkLosses(b, x.Guess, "worker "+x.Worker+" fell silent")
	if len(left) == 0 { // farm waits for nothing, so the worker is lost
		delete(c.workers, x.Worker)
		delete(c.waits.silent, x.Worker)
	} else if c.waits.silent[x.Worker] == nil {
		c.waits.silent[x.Worker] = &expectedSilence{left, c.waits.worked, c.w.stats.Leaders}
		c.w.stats.Awaited += len(left)
		delete(c.returns.endsWait, x.Worker)
	}
}

// endSilence follows the return of a worker that is still in the state.
func (c *checker) endSilence(worker string) {
	if c.waits.silent[worker] != nil {
		c.w.stats.Saved += c.state.Worker(worker).Assigned()
	}
	delete(c.waits.silent, worker)
}

// followReturn follows an accepted WorkerHeard.
func (c *checker) followReturn(x *record.WorkerHeard) {
	c.endSilence(x.Worker)
	c.waits.limits[workerLife{x.Worker, x.Incarnation}] = time.Duration(x.Patience)
	for _, a := range x.Resent {
		c.waits.since[attemptID{x.Worker, x.Incarnation, a.Task, a.Number}] = c.clock
	}
}

// checkPatience updates the ages of attempts, and checks the tasks of silent workers.
func (c *checker) checkPatience() {
	e := &c.waits
	for _, w := range c.state.Workers() {
		silence := e.silent[w.ID]
		if w.Silent() != (silence != nil) {
			c.w.fail("patience", "the state has silent=%t for worker %s", w.Silent(), w.ID)
		}
		for _, t := range c.state.Assigned(w.ID) {
			id := attemptID{w.ID, w.Incarnation, t.ID, t.Attempt}
			if _, known := e.since[id]; !known || e.follower[id] {
				e.since[id] = c.clock
			}
			e.follower[id] = c.follows(t)
			if silence == nil {
				continue
			}
			left, awaited := silence.left[t.ID]
			mayFollow := false
			if ofStoreInterval, awaitsStoreInterval := silence.left[intervalLoopID]; awaitsStoreInterval && c.isInStoreInterval(t) {
				left, awaited, mayFollow = ofStoreInterval, true, true
			}
			// Each new leader may repeat a part of the wait.
			repeated := time.Duration(c.w.stats.Leaders-silence.leaders) * (unsavedWait + leaseTime)
			onlyFollows := e.follower[id] && !mayFollow
			switch waited := e.worked - silence.worked; {
			case !awaited || onlyFollows || t.Cancelling:
				c.w.fail("patience", "the silent worker %s has task %s, for which farm must not wait", w.ID, t.ID)
			case waited > max(left, leaseTime)+repeated+ageError:
				c.w.fail("patience", "farm has waited %v for task %s on %s, instead of %v", waited, t.ID, w.ID, left)
			case c.state.WaitsFor(t) == "":
				c.w.fail("patience", "task %s does not show that its worker %s is silent", t.ID, w.ID)
			}
		}
	}
}

// follows reports whether a worker has got a task in advance, behind another task of its namespace.
func (c *checker) follows(t *record.Task) bool {
	if t.InAdvance() {
		return c.state.Head(t.Namespaces()[0]) != t
	}
	return t.Home() != "" && c.state.Head(t.Namespace) != t
}

func (c *checker) isInStoreInterval(t *record.Task) bool {
	return c.state.WorkingCopyOf(t).StoreInterval != 0
}
