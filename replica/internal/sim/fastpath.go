package sim

import (
	"sync"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/work/superstep"
	"farm/scheduler/record"
)

// This file lets the interval loop use the fast path, on which rounds run without tasks in the log.
// For each superstep the leader sends a batch of calls to each worker, and the worker sends an
// answer. Both travel in pieces (api.WavePiece), and a fault can follow any piece at once. The
// checks of the loop need not know about the fast path.

const (
	// piecesPerFault is the average number of batches and answers between two such faults.
	piecesPerFault = 20
	// longCallTime is the duration of a rare slow call. It is longer than the leader waits for a
	// superstep.
	longCallTime = 6 * time.Second
	// handOverTime is the longest time for which a leader waits for its fast-path runs, as in
	// package dispatch.
	handOverTime = 3 * time.Second
)

// preventFastPaths gives the queue of the loop a limit in a third of the plans. The limit is never
// reached, but it keeps the loop off the fast path, so that its rounds are tasks in the log.
func (p *planner) preventFastPaths() {
	if p.plan.Seed%3 == 1 {
		p.add(Event{Do: doQueue, ID: record.DefaultQueue, Op: opLimit, N: 1000})
	}
}

// Answer implements attempts.Outbox.
func (w *worker) Answer(encoded superstep.Encoding) {
	for data, rest := range superstep.Pieces(encoded) {
		w.addMessage(func(m *api.FromWorker) { m.Pieces = append(m.Pieces, &api.WavePiece{Data: data, Rest: rest}) })
	}
}

// receivePieces passes the answers in a message to the session table.
func (n *node) receivePieces(l *link, pieces []*api.WavePiece) {
	if len(pieces) == 0 {
		return
	}
	// The simulation has one goroutine, so any lock will do.
	commands, err := n.sessionTable.ReceivePieces(l.session, pieces, n.world.monotonicNow(), &sync.Mutex{})
	if err != nil {
		n.world.fail("panic", "%s refuses an answer of %s: %v", n.id, l.worker.id, err)
	}
	for _, c := range commands {
		n.proposeReviewed(c)
	}
	n.sendInstructions()
	l.mayBreakSuperstep()
}

// mayBreakSuperstep runs after a batch or an answer. It sometimes breaks the stream, or ends the
// leadership. The random delay decides whether the message arrives before that.
func (l *link) mayBreakSuperstep() {
	w, random := l.node.world, l.worker.rnd
	// Calm and undisturbed plans have no such faults, nor has a farm whose faults are over.
	if w.plan.Calm || w.plan.undisturbed || w.faultsOver || random.IntN(piecesPerFault) > 0 {
		return
	}
	faults := []Event{{Do: doDepose}}
	if !w.plan.hasOnlyPlannedEnds() {
		cut := Event{Do: doCut, Who: l.worker.id}
		faults = append(faults, cut, cut, Event{Do: doCrash, Who: l.node.id, For: 200 * time.Millisecond})
	}
	e := &faults[random.IntN(len(faults))]
	w.after(w.randomDuration(random, time.Microsecond, 5*time.Millisecond), func() {
		if !w.faultsOver {
			w.stats.fastPathFaults++
			w.inject(e)
		}
	})
}

// afterFastPaths calls end, which ends the leadership of n. Like a leader that drains, it first
// waits until the loops have left the fast path, or until the deadline.
func (w *world) afterFastPaths(n *node, deadline time.Duration, end func()) {
	if w.leader != n {
		return
	}
	n.sessionTable.HoldFastPaths(true)
	if n.sessionTable.RunsFastPaths() {
		if w.now < deadline {
			n.after(5*time.Millisecond, func() { w.afterFastPaths(n, deadline, end) })
			return
		}
		w.plannedEndTimedOut = true // so this planned end may cost a store interval
	}
	end()
}

// workOf returns the simulated operation of an attempt. On the fast path, the attempt has no
// encoded body, so workOf encodes a.Work for readWork.
func workOf(a *attempts.Attempt) work {
	if a.OnFastPath {
		return readWork(mustMarshal(a.Work))
	}
	return readWork(a.Assign.Work)
}

// isLongCall reports whether an attempt is one of the rare calls on the fast path that take
// longCallTime.
func (e *execution) isLongCall() bool {
	return e.OnFastPath && !e.worker.world.plan.undisturbed && hashOf("long "+e.Task)%300 == 0
}

// stopsCallOf reports whether the worker is stopping a call on the fast path in the namespace of
// the attempt a. The task of a reports the outcome of such calls, so it may go on meanwhile.
func (w *worker) stopsCallOf(a *attempts.Attempt) bool {
	for call := range w.stopping { // the order does not matter
		if call.OnFastPath && call.Namespace == a.Namespace {
			return true
		}
	}
	return false
}

// followFastPath counts the fast-path runs that have returned to the log.
func (c *checker) followFastPath(x *record.AdvanceFastPath, result record.Result) {
	if result.Code != record.OK || x.End == nil {
		return
	}
	c.world.stats.fastPaths++
	if len(x.End.Unheard) > 0 { // workers whose last answer the leader has not used
		c.world.stats.unansweredFastPaths++
	}
}

// fastPathMembersOn returns the number of a worker's namespaces that are on the fast path.
func (c *checker) fastPathMembersOn(w *record.Worker) (count int) {
	for _, run := range c.state.FastPaths(0) { // with the time 0, the state uses its own clock
		for _, name := range run.Group {
			ns := c.state.Namespace(name)
			if !run.Ended && ns != nil && ns.Worker == w.ID && ns.Incarnation == w.Incarnation {
				count++
			}
		}
	}
	return count
}
