package sim

import (
	"fmt"
	"slices"
	"time"

	"farm/scheduler/record"
)

// This file covers transactions of handlers in a queue that is paused or has limits. After a
// conflict, a transaction reserves a place in the namespace queue of each namespace that it uses.
// If its own queue then holds it back, it must stand aside: it gives up these places, so that it
// does not block the namespaces.

// addContention adds such handlers to the plans that have handlers.
func (p *planner) addContention() {
	rnd := p.separateRand(72)
	if len(p.plan.Has) == 0 {
		return
	}
	const queue = "carrier"
	at := time.Duration(rnd.Int64N(int64(eventPeriod)))
	for n := range 8 + rnd.IntN(16) {
		at += time.Duration(rnd.IntN(3)) * p.plan.Task / 2
		e := Event{At: at, Do: doSubmit, ID: fmt.Sprint("ship", n), Op: opTransfer, Queue: queue}
		switch rnd.IntN(8) {
		case 0, 1:
			// Pause, resume or limit the queue.
			e.Do, e.ID, e.Queue = doQueue, queue, ""
			e.Op = pick(rnd, opPause, opResume, opLimit, opKeys)
			e.N = int64(rnd.IntN(3))
			e.For = time.Duration(rnd.IntN(2)) * 2 * p.plan.Task
			e.Try = rnd.IntN(3)
		case 2:
			// An ordinary task in one of the contended namespaces.
			e.NS, e.Queue = "d", pick(rnd, "", queue)
		default:
			// A handler that writes the namespace "d", "e" or both, without having declared them.
			e.Needs, e.Key = "handler:h", "x"
			e.Omits, e.Writes = omitImports, pick(rnd, "d", "e", "de")
		}
		p.add(e)
	}
}

// reserves reports whether the task can have a place in the queue of a namespace only by
// reservation, after a conflict or a wait.
func (t *expectedTask) reserves(name string) bool {
	written, imported := t.imports[name]
	return imported && (!written || slices.ContainsFunc(t.needs, isHandler))
}

// mayStandAside reports whether a pause or limit can have made a task give up its reserved places.
func (c *checker) mayStandAside(task *expectedTask) bool {
	return c.queues.of(task.queue).wasSet
}

// mayPass reports whether a task can start before an older task in a namespace, because one of them
// has stood aside.
func (c *checker) mayPass(task, older *expectedTask, name string) bool {
	if older.current != nil {
		return false
	}
	mayHaveReturned := c.mayStandAside(task) && slices.ContainsFunc(task.needs, isHandler)
	olderMayHaveLeft := c.mayStandAside(older) && older.reserves(name)
	return mayHaveReturned || olderMayHaveLeft
}

// checkPausedReservations checks after an entry that no task of a paused queue stops a namespace
// with a reserved place.
func (c *checker) checkPausedReservations() {
	if c.hasPendingChanges() { // a work budget has left changes for the next entry
		return
	}
	for _, name := range letters(accounts) {
		actual := c.state.Head(name)
		if actual == nil || actual.State != record.Queued {
			continue
		}
		isBehind := slices.ContainsFunc(actual.QueuedIn(), func(other string) bool { return c.state.Head(other) != actual })
		// With small work budgets, a task may stand aside only when it is first in all its
		// namespaces.
		if isBehind && c.hasSmallWorkBudgets() {
			continue
		}
		if task := c.tasks[actual.ID]; task != nil && task.reserves(name) && c.queues.of(task.queue).paused {
			c.world.fail("held", "task %s stops namespace %s, although its queue %s is paused", task.id, name, task.queue)
		}
	}
}
