package agent

import (
	"fmt"
	"slices"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/work/kinds"
)

// Dispatch does what has become possible since the last call. Above all, it starts attempts while
// there are free slots. An executor calls it when it has freed a slot or can start attempts again.
// The caller must hold the lock.
func (g *Agent) Dispatch() {
	g.tracker.Evict(g.cfg.CacheBytes) // fits the namespaces into the cache
	g.followLoan()
	g.evict()      // fits the processes and the cache into the memory budget
	g.startReads() // first, because a call of an object waits for the end of its reads' turn
	g.startAttempts()
	for _, p := range g.tracker.Pools() {
		g.startPooled(p)
	}
	g.startReads() // again, because the start of a call permits the reads' next turn
	g.followLast()
	g.signalUploads()
	g.signalDrain()
	g.hastenTick()
}

// full reports whether all ordinary slots are occupied.
func (g *Agent) full() bool { return g.freeSlots() <= 0 }

func (g *Agent) freeSlots() int { return g.cfg.Slots - g.withheld - (g.running - g.pooled) }

// startAttempts fills the free slots. The attempts of an executor that is not ready keep their
// places, and do not delay those of other executors. An attempt whose resources are not free
// reserves these resources and a slot, so that later attempts overtake it only if they cannot delay
// it.
func (g *Agent) startAttempts() {
	// passed has the attempts that go back into the queue, and unready the kinds whose executors
	// cannot start attempts now. claims has the attempts that reserve a slot and resources.
	passed, unready := make([]*attempts.Attempt, 0, 4), make([]kinds.Name, 0, 4) // small enough for the stack
	claims := make([]*attempts.Attempt, 0, 4)
	for len(claims) < g.freeSlots() && len(unready) < len(g.executors) {
		a := g.tracker.Next()
		if a == nil {
			break
		}
		if a.ReportsFastPath() {
			g.reportFastPath(a)
			continue
		}
		switch e := g.executorFor(a); {
		case e == nil: // executorFor has returned or failed the attempt
		case slices.Contains(unready, e.Kind()):
			passed = append(passed, a)
		case !g.bookings.fits(a):
			passed, claims = append(passed, a), append(claims, a)
			g.bookings.sum.Add(requirementOf(a))
		case !g.start(e, a):
			passed, unready = append(passed, a), append(unready, e.Kind())
		}
	}
	g.blocked = len(claims) > 0
	for _, a := range claims {
		g.bookings.sum.Remove(requirementOf(a))
	}
	for _, a := range slices.Backward(passed) {
		g.tracker.Requeue(a)
	}
}

// executorFor returns the executor of an attempt whose turn it is. If the worker cannot run the
// attempt, executorFor gives the attempt back or fails it, and returns nil.
func (g *Agent) executorFor(a *attempts.Attempt) Executor {
	kind := kinds.Of(a.Assign.Kind, a.Work.GetHandler()).Name
	switch e := g.executors[kind]; {
	case g.outlasts(a):
		g.tracker.Decline(a)
	case a.Work == nil:
		g.refuse(a, "the worker cannot decode the task")
	case e == nil: // the leader sends attempts only to workers that have their capabilities
		g.refuse(a, fmt.Sprintf("this worker does not run tasks of the kind %.64q", kind))
	default:
		return e
	}
	return nil
}

// occupy gives an attempt its slot and its resources.
func (g *Agent) occupy(a *attempts.Attempt) {
	g.running++
	if a.Pooled { // it uses a slot of its deployment, and books nothing
		g.pooled++
	} else {
		g.bookings.book(a)
	}
}

// vacate is the opposite of occupy.
func (g *Agent) vacate(a *attempts.Attempt) {
	g.running--
	if a.Pooled {
		g.pooled--
	} else {
		g.bookings.release(a)
	}
}

// start starts an attempt. It returns false if the executor is not ready.
func (g *Agent) start(e Executor, a *attempts.Attempt) bool {
	x := e.Prepare(a)
	if x == nil {
		return false
	}
	g.occupy(a)
	g.tracker.Start(a, x, time.Now())
	g.refuseAfterLast(a)
	x.Start(a)
	return true
}

// refuse lets the task of an attempt fail for good, without running it.
func (g *Agent) refuse(a *attempts.Attempt, why string) {
	g.endUnstarted(a, api.Ending_PERMANENT, "internal", why)
}

// endUnstarted reports an error for an attempt that has not run.
func (g *Agent) endUnstarted(a *attempts.Attempt, ending api.Ending, cause, why string) {
	now := time.Now()
	g.tracker.Start(a, nil, now) // it ends before anything can stop it
	g.tracker.Finish(a, attempts.Report{Complete: &api.Complete{Task: a.Task, Attempt: a.Number, Epoch: a.Assign.Epoch, Base: a.Base,
		Ending: ending, Cause: cause + ": " + why, Outcome: &api.Outcome{Error: text.TaskError(cause, why, nil)}}}, now)
}

// Finish frees the slot and the resources of an attempt, and reports its end unless it was
// discarded. The caller must hold the lock, and then call Dispatch.
func (g *Agent) Finish(a *attempts.Attempt, r attempts.Report) {
	if a.IsRead() {
		g.finishRead(a, r)
		return
	}
	g.vacate(a)
	g.tracker.Finish(a, r, time.Now())
}

// Return is like Finish, but gives the attempt back to the leader, which costs no retry.
func (g *Agent) Return(a *attempts.Attempt) {
	if a.State == attempts.Running && !a.IsRead() {
		g.tracker.Return(a)
	}
	g.Finish(a, attempts.Report{})
}

// Unstart is like Finish, but lets the attempt wait for a slot again, because its execution did not
// begin. The attempt must not have been discarded.
func (g *Agent) Unstart(a *attempts.Attempt) {
	g.vacate(a)
	g.tracker.Unstart(a, time.Now())
}

// Encoded is like Unstart, for an attempt whose process has run no code, and has only encoded the
// changes of a working copy. The tracker adds these changes to the working copy.
func (g *Agent) Encoded(a *attempts.Attempt, process attempts.Process, changes attempts.ItemDelta) {
	g.vacate(a)
	g.tracker.Encoded(a, process, changes, time.Now())
}

// ReturnWaiting gives all attempts that have not started back to the leader. The caller must hold
// the lock.
func (g *Agent) ReturnWaiting() {
	g.tracker.ReturnWaiting(time.Time{}) // the zero time means all
	for _, p := range g.tracker.Pools() {
		g.tracker.ReturnWaitingIn(p, time.Time{})
	}
}

// Withhold takes n slots out of use, because something still runs in them although its attempt has
// ended. A negative n gives slots back. The caller must hold the lock, and then call Dispatch.
func (g *Agent) Withhold(n int) {
	g.withheld += n
	g.resized = true
	g.sendSlots()
}

func (g *Agent) sendSlots() {
	n := uint32(max(g.cfg.Slots-g.withheld, 0))
	g.outbox.Add(func(m *api.FromWorker) { m.Resize = &api.Slots{Slots: n} })
}
