package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"farm/scheduler/record"
)

// This file covers transactions of handlers in a queue that is paused or has limits. After a
// conflict, a transaction reserves a place in the namespace queue of each namespace that it uses.
// If its own queue then holds it back, it must stand aside: it gives up these places, so that it
// does not block the namespaces.

// addContention adds such handlers to the plans that have handlers. It has its own random
// generator, so that the rest of the plan stays the same.
func (d *planner) addContention() {
	rnd := rand.New(rand.NewPCG(d.plan.Seed, 72))
	if len(d.plan.Has) == 0 {
		return
	}
	const queue = "carrier"
	at := time.Duration(rnd.Int64N(int64(span)))
	for n := range 8 + rnd.IntN(16) {
		at += time.Duration(rnd.IntN(3)) * d.plan.Task / 2
		e := Event{At: at, Do: doSubmit, ID: fmt.Sprint("ship", n), Op: opTransfer, Queue: queue}
		switch rnd.IntN(8) {
		case 0, 1:
			// Pause, resume or limit the queue.
			e.Do, e.ID, e.Queue, e.Op = doQueue, queue, "", []string{opPause, opResume, opLimit, opKeys}[rnd.IntN(4)]
			e.N, e.For, e.Try = int64(rnd.IntN(3)), time.Duration(rnd.IntN(2))*2*d.plan.Task, rnd.IntN(3)
		case 2:
			// An ordinary task in one of the contended namespaces.
			e.NS, e.Queue = "d", []string{"", queue}[rnd.IntN(2)]
		default:
			// A handler that writes the namespace d, e or both, without having declared them.
			e.Needs, e.Omits, e.Key, e.Writes = "handler:h", omitImports, "x", []string{"d", "e", "de"}[rnd.IntN(3)]
		}
		d.add(e)
	}
}

// reserves reports whether the task can have a place in the queue of a namespace only by
// reservation, after a conflict or a wait.
func (k *expectedTask) reserves(name string) bool {
	written, imported := k.imports[name]
	return imported && (!written || slices.ContainsFunc(k.needs, isHandler))
}

// mayStandAside reports whether a pause or limit can have made a task give up its reserved places.
func (c *checker) mayStandAside(k *expectedTask) bool {
	return c.queues.of(k.queue).wasSet
}

// mayPass reports whether k can start before an older task in a namespace, because one of them has
// stood aside.
func (c *checker) mayPass(k, older *expectedTask, name string) bool {
	if older.current != nil {
		return false
	}
	// k may have come back to its places.
	returned := c.mayStandAside(k) && slices.ContainsFunc(k.needs, isHandler)
	givenUp := c.mayStandAside(older) && older.reserves(name) // older may have given up its place
	return returned || givenUp
}

// checkHeld checks after an entry that no task of a paused queue stops a namespace with a reserved
// place.
func (c *checker) checkHeld() {
	if c.hasPendingChanges() { // a work budget has left changes for the next entry
		return
	}
	for _, name := range letters(accounts) {
		t := c.state.Head(name)
		if t == nil || t.State != record.Queued {
			continue
		}
		isBehind := slices.ContainsFunc(t.QueuedIn(), func(other string) bool { return c.state.Head(other) != t })
		// With small work budgets, a task may stand aside only when it is first in all its
		// namespaces.
		if isBehind && c.state.Memory().Max > 0 {
			continue
		}
		if k := c.tasks[t.ID]; k != nil && k.reserves(name) && c.queues.of(k.queue).paused {
			c.w.fail("held", "task %s stops namespace %s, although its queue %s is paused", k.id, name, k.queue)
		}
	}
}
