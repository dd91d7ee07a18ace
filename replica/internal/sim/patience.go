package sim

import (
	"fmt"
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
	statedPatience = 6 * time.Second  // limit that every second worker states
	handlerWait    = 4 * leaseTime    // additional wait for a handler
	unsavedWait    = 10 * time.Second // part of a wait that a new leader may repeat
	// steadyAfter is the time after which a leader has certainly recorded how old the attempts are.
	steadyAfter = 1500 * time.Millisecond
	// ageError is the greatest error of an age: farm corrects and records ages only once a second.
	ageError = 1200 * time.Millisecond
	// leastIntervalWait is the wait that even a young store interval gets, as docs/loops.md says.
	leastIntervalWait = 10 * time.Second
)

// addLongTasks adds long tasks to a third of the plans, and faults that last about as long as these
// tasks have run.
func (p *planner) addLongTasks() {
	rnd := p.separateRand(27)
	if rnd.IntN(3) > 0 {
		return
	}
	between := func(lo, hi time.Duration) time.Duration { return lo + time.Duration(rnd.Int64N(int64(hi-lo))) }
	for i := range 1 + rnd.IntN(4) {
		e := Event{At: between(0, eventPeriod), Do: doSubmit, ID: fmt.Sprint("long", i), NS: pick(rnd, "", "", "a", "b"), Op: opLong, N: 8 + rnd.Int64N(15)}
		p.add(e)
		if rnd.IntN(5) == 0 {
			p.add(Event{At: between(eventPeriod, 2*eventPeriod), Do: doCancel, ID: e.ID})
		}
	}
	at := between(eventPeriod-2*time.Second, eventPeriod+6*time.Second)
	for i := range p.plan.Slots {
		p.add(Event{At: at, Do: pick(rnd, doCut, doCut, doPause, doKill), Who: fmt.Sprint("w", i+1), For: between(2*time.Second, 16*time.Second)})
	}
	if rnd.IntN(2) == 0 {
		from, length := at+between(0, 6*time.Second), between(time.Second, 8*time.Second)
		for i := range p.plan.Nodes {
			p.add(Event{At: from, Do: doCrash, Who: fmt.Sprint("n", i+1), For: length})
		}
	}
	p.add(Event{At: at + 16*time.Second, Do: doRead, ID: "long0"}) // the faults end soon after the last event
}

// patience returns the limit that the worker states in its Hello, or 0 for farm's default.
func (w *worker) patience() time.Duration {
	if slices.Index(w.world.workers, w)%2 == 1 {
		return statedPatience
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
	ledTime       time.Duration // time so far in which the farm had a leader
	workedTime    time.Duration // the part of it in which the leader could commit and apply entries
	steadyTime    time.Duration // time for which the leader has been working without a break
	signsOfLife   map[workerLife]signOfLife
	patience      map[workerLife]time.Duration // the limit that each worker has stated
	runnableSince map[attemptID]int64          // log time from which an attempt could run
	follower      map[attemptID]bool           // it was behind another attempt after the previous entry
	silent        map[string]*expectedSilence  // by worker
}

// signOfLife is the time of a worker's last message to a leader that had worked for steadyAfter.
type signOfLife struct {
	logTime int64
	ledTime time.Duration // expectedWaits.ledTime at that time
}

// expectedSilence describes the wait for a worker at its start.
type expectedSilence struct {
	left       map[string]time.Duration // time that farm intends to wait, by task
	workedTime time.Duration            // expectedWaits.workedTime at the start
	leaders    int                      // number of leaders up to the start
}

func newExpectedWaits() expectedWaits {
	return expectedWaits{signsOfLife: map[workerLife]signOfLife{}, patience: map[workerLife]time.Duration{}, runnableSince: map[attemptID]int64{},
		follower: map[attemptID]bool{}, silent: map[string]*expectedSilence{}}
}

// countLeadership counts one tick of a node that considers itself the leader.
func (n *node) countLeadership() {
	waits := &n.world.checker.waits
	if n.world.leader != n {
		return
	}
	waits.ledTime += tickTime
	isNewLeader := n.ticks == 1
	if isNewLeader || n.world.connectedMajority() == nil || n.world.now < n.lagUntil {
		waits.steadyTime = 0
		return
	}
	waits.workedTime += tickTime
	waits.steadyTime += tickTime
}

// recordSignOfLife records a message of a worker.
func (n *node) recordSignOfLife(l *link) {
	waits, life := &n.world.checker.waits, workerLife{worker: l.worker.id, incarnation: l.incarnation}
	if !n.leading {
		return
	}
	n.lastHeard[l.worker.id] = n.world.now
	if n.world.leader == n && l.session != nil && waits.steadyTime > steadyAfter {
		waits.signsOfLife[life] = signOfLife{logTime: n.logTime(), ledTime: waits.ledTime}
	}
}

// checkWaits checks the leader's decision on the attempts of a worker whose lease has ended. Farm
// must wait for each attempt that has run for longer than a lease, and not for too long.
func (n *node) checkWaits(lost *record.WorkerLost, awaited []record.AwaitedAttempt) {
	c := n.world.checker
	waits, life := &c.waits, workerLife{worker: lost.Worker, incarnation: lost.Incarnation}
	actual := c.state.Worker(lost.Worker)
	// The checker's state must be the one on which the node has decided.
	isUpToDate := n.world.leader == n && n.applied >= uint64(len(n.world.log))
	if n.world.plan.pipelines || !isUpToDate || actual == nil || actual.Incarnation != lost.Incarnation {
		return
	}
	limit, extra := waits.patience[life], time.Duration(0)
	hasHandlers := slices.ContainsFunc(actual.Has, isHandler)
	if hasHandlers {
		extra = handlerWait
	} else if limit == 0 {
		limit = 5 * time.Minute // farm's default
	}
	n.checkWaitForStoreInterval(actual, awaited, limit)
	worker := n.world.worker(lost.Worker)
	lastSign, hasSign := waits.signsOfLife[life]
	silence := waits.ledTime - lastSign.ledTime
	unheardFor := n.world.now - max(n.lastHeard[lost.Worker], n.leadingSince) // by this leader
	for _, t := range c.state.Assigned(lost.Worker) {
		id := attemptID{worker: lost.Worker, incarnation: lost.Incarnation, task: t.ID, number: t.Attempt}
		// The attempt deserves a wait as long as its age when the worker fell silent. The model
		// knows only bounds of that age.
		minAge := time.Duration(lastSign.logTime-waits.runnableSince[id]) - ageError
		maxAge := time.Duration(n.logTime()-waits.runnableSince[id]) - unheardFor + ageError
		minWait, maxWait := min(minAge, limit), min(maxAge, limit)
		if waits.follower[id] || t.Cancelling { // farm need not wait for these
			continue
		}
		i := slices.IndexFunc(awaited, func(a record.AwaitedAttempt) bool { return a.Task == t.ID })
		isGivenUpEarly := i < 0 && hasSign && minWait > leaseTime && silence < minWait-ageError
		beginsWait := i >= 0 && !actual.Silent()
		switch {
		case isGivenUpEarly && !c.drainEndsWait(actual) && worker.runs(id):
			n.world.fail("patience", "task %s had run for %v on %s, but farm gives it up after %v of silence", t.ID, minWait, lost.Worker, silence)
		case beginsWait && (maxWait <= leaseTime || time.Duration(awaited[i].Left) > maxWait+extra):
			n.world.fail("patience", "farm waits %v for task %s on %s, which deserves at most %v", time.Duration(awaited[i].Left), t.ID, lost.Worker, maxWait)
		case beginsWait && !hasHandlers && n.sawHangUp[life]:
			n.world.fail("patience", "farm waits for task %s, although the system of %s has closed its connection", t.ID, lost.Worker)
		}
	}
}

// checkWaitForStoreInterval checks that the leader waits no longer for a store interval than it has
// run, or than leastIntervalWait.
func (n *node) checkWaitForStoreInterval(w *record.Worker, awaited []record.AwaitedAttempt, limit time.Duration) {
	// The wait for a store interval has the ID of its loop in place of a task ID.
	i := slices.IndexFunc(awaited, func(a record.AwaitedAttempt) bool { return a.Task == intervalLoopID })
	if i < 0 || w.Silent() {
		return
	}
	age := time.Duration(n.logTime() - n.world.checker.state.StepInfo(intervalLoopID, nil).StoredAt)
	if left := time.Duration(awaited[i].Left); left > min(max(age, leastIntervalWait), limit) {
		n.world.fail("patience", "farm waits %v on %s for a stretch that is at most %v old", left, w.ID, age)
	}
}

// runs reports whether the worker has begun an attempt and still has it.
func (w *worker) runs(id attemptID) bool {
	if !w.up || w.incarnation != id.incarnation || !w.world.checker.started[id] {
		return false
	}
	for _, a := range w.tracker.Attempts() {
		if a.Task == id.task && a.Number == id.number {
			return true
		}
	}
	return false
}

// hangUp tells the node that the system of a dead worker has closed the connection.
func (l *link) hangUp() {
	if n := l.node; !l.broken && !l.ended && l.session != nil && l.isNodeAlive() {
		l.session.HungUp(n.world.monotonicNow())
		l.breakSession()
		n.sawHangUp[workerLife{worker: l.worker.id, incarnation: l.incarnation}] = !l.worker.wasPaused
	}
	l.cut()
}

// followSilence follows an accepted WorkerSilent.
func (c *checker) followSilence(cmd *record.WorkerSilent, before priorState) {
	left := map[string]time.Duration{} // see expectedSilence.left
	if w := c.state.Worker(cmd.Worker); w != nil {
		for _, a := range c.state.Awaited(w) {
			if a.Task == intervalLoopID {
				left[intervalLoopID] = time.Duration(a.Left)
			}
		}
	}
	// Check the attempts that the worker keeps. Only the others remain for checkLosses.
	before.attempts = slices.DeleteFunc(before.attempts, func(a *attemptID) bool {
		actual := c.state.Task(a.task)
		i := slices.IndexFunc(cmd.Awaited, func(awaited record.AwaitedAttempt) bool { return awaited.Task == a.task && awaited.Number == a.number })
		kept := actual.LiveAttempt(a.number) != nil
		switch _, awaitsStoreInterval := left[intervalLoopID]; {
		case kept && awaitsStoreInterval && c.isInStoreInterval(actual):
			// It shares the wait for its store interval.
		case kept && (i < 0 || actual.Losses != before.losses[a.task]):
			c.world.fail("patience", "the silent worker %s keeps task %s with %d losses; the leader waits for %v", cmd.Worker, actual.ID, actual.Losses, cmd.Awaited)
		case kept:
			left[actual.ID] = time.Duration(cmd.Awaited[i].Left)
		case i >= 0 && !actual.Cancelling && !before.followers[actual.ID]:
			c.world.fail("patience", "farm took task %s from %s, although the leader waits for it", actual.ID, cmd.Worker)
		}
		return kept
	})
	c.checkLosses(before, cmd.Guess, "worker "+cmd.Worker+" fell silent")
	if len(left) == 0 { // farm waits for nothing, so the worker is lost
		delete(c.incarnations, cmd.Worker)
		delete(c.waits.silent, cmd.Worker)
	} else if c.waits.silent[cmd.Worker] == nil {
		c.waits.silent[cmd.Worker] = &expectedSilence{left: left, workedTime: c.waits.workedTime, leaders: c.world.stats.Leaders}
		c.world.stats.Awaited += len(left)
		delete(c.returns.endsWait, cmd.Worker)
	}
}

// endSilence follows the return of a worker that is still in the state.
func (c *checker) endSilence(worker string) {
	if c.waits.silent[worker] != nil {
		c.world.stats.Saved += c.state.Worker(worker).Assigned()
	}
	delete(c.waits.silent, worker)
}

// followWorkerHeard follows an accepted WorkerHeard.
func (c *checker) followWorkerHeard(x *record.WorkerHeard) {
	c.endSilence(x.Worker)
	c.waits.patience[workerLife{worker: x.Worker, incarnation: x.Incarnation}] = time.Duration(x.Patience)
	for _, a := range x.Resent {
		c.waits.runnableSince[attemptID{worker: x.Worker, incarnation: x.Incarnation, task: a.Task, number: a.Number}] = c.clock
	}
}

// checkPatience updates the ages of attempts, and checks the tasks of silent workers.
func (c *checker) checkPatience() {
	waits := &c.waits
	for _, w := range c.state.Workers() {
		silence := waits.silent[w.ID]
		if w.Silent() != (silence != nil) {
			c.world.fail("patience", "the state has silent=%t for worker %s", w.Silent(), w.ID)
		}
		for _, actual := range c.state.Assigned(w.ID) {
			id := attemptID{worker: w.ID, incarnation: w.Incarnation, task: actual.ID, number: actual.Attempt}
			if _, known := waits.runnableSince[id]; !known || waits.follower[id] {
				waits.runnableSince[id] = c.clock
			}
			waits.follower[id] = c.isFollower(actual)
			if silence != nil {
				c.checkAwaitedTask(w, actual, silence)
			}
		}
	}
}

// checkAwaitedTask checks that farm may still wait for a task of a silent worker, and says so.
func (c *checker) checkAwaitedTask(w *record.Worker, t *record.Task, silence *expectedSilence) {
	left, isAwaited := silence.left[t.ID]
	isFollower := c.isFollower(t)
	// All tasks of a store interval share its wait, even those behind another task.
	if intervalLeft, awaitsInterval := silence.left[intervalLoopID]; awaitsInterval && c.isInStoreInterval(t) {
		left = intervalLeft
		isAwaited, isFollower = true, false
	}
	// Each new leader may repeat a part of the wait.
	repeated := time.Duration(c.world.stats.Leaders-silence.leaders) * (unsavedWait + leaseTime)
	switch waited := c.waits.workedTime - silence.workedTime; {
	case !isAwaited || isFollower || t.Cancelling:
		c.world.fail("patience", "the silent worker %s has task %s, for which farm must not wait", w.ID, t.ID)
	case waited > max(left, leaseTime)+repeated+ageError:
		c.world.fail("patience", "farm has waited %v for task %s on %s, instead of %v", waited, t.ID, w.ID, left)
	case c.state.WaitsFor(t) == "":
		c.world.fail("patience", "task %s does not show that its worker %s is silent", t.ID, w.ID)
	}
}

// isFollower reports whether a worker has got a task in advance, behind another task of its
// namespace.
func (c *checker) isFollower(actual *record.Task) bool {
	if actual.InAdvance() {
		return c.state.Head(actual.Namespaces()[0]) != actual
	}
	return actual.Home() != "" && c.state.Head(actual.Namespace) != actual
}

func (c *checker) isInStoreInterval(actual *record.Task) bool {
	return c.state.WorkingCopyOf(actual).StoreInterval != 0
}
