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
func (a *Agent) Dispatch() {
	a.tracker.Evict(a.cfg.CacheBytes) // fits the namespaces into the cache
	// The worker's own process borrows memory for working copies, which changes its memory limit.
	a.applyLoan()
	a.evict()      // fits the processes and the cache into the memory budget
	a.startReads() // first, because a call of an object waits for the end of its reads' turn
	a.startAttempts()
	for _, pool := range a.tracker.Pools() {
		a.startPooled(pool)
	}
	a.startReads() // again, because the start of a call permits the reads' next turn
	a.signalIfLastEnded()
	a.signalUploads()
	a.signalDrain()
	a.shortenTickPause()
}

// isFull reports whether all ordinary slots are occupied.
func (a *Agent) isFull() bool { return a.freeSlots() <= 0 }

func (a *Agent) freeSlots() int { return a.cfg.Slots - a.withheldSlots - (a.running - a.runningPooled) }

// startAttempts fills the free slots. The attempts of an executor that is not ready keep their
// places, and do not delay those of other executors. An attempt whose resources are not free
// reserves these resources and a slot, so that later attempts overtake it only if they cannot delay
// it.
func (a *Agent) startAttempts() {
	const usualCount = 4                                  // a constant capacity keeps these lists on the stack
	skipped := make([]*attempts.Attempt, 0, usualCount)   // they go back into the queue
	reserving := make([]*attempts.Attempt, 0, usualCount) // the skipped attempts that reserve a slot and resources
	unreadyKinds := make([]kinds.Name, 0, usualCount)     // their executors cannot start attempts now
	for len(reserving) < a.freeSlots() && len(unreadyKinds) < len(a.executors) {
		attempt := a.tracker.Next()
		if attempt == nil {
			break
		}
		if attempt.ReportsFastPath() {
			a.reportFastPath(attempt)
			continue
		}
		executor := a.executorFor(attempt)
		if executor == nil { // executorFor has returned or failed the attempt
			continue
		}
		switch {
		case slices.Contains(unreadyKinds, executor.Kind()):
			skipped = append(skipped, attempt)
		case !a.bookings.fits(attempt):
			skipped = append(skipped, attempt)
			reserving = append(reserving, attempt)
			a.bookings.sum.Add(requirementOf(attempt))
		case !a.start(executor, attempt):
			skipped = append(skipped, attempt)
			unreadyKinds = append(unreadyKinds, executor.Kind())
		}
	}
	a.awaitsResources = len(reserving) > 0
	// The reservations last only for this call.
	for _, attempt := range reserving {
		a.bookings.sum.Remove(requirementOf(attempt))
	}
	for _, attempt := range slices.Backward(skipped) {
		a.tracker.Requeue(attempt)
	}
}

// executorFor returns the executor of an attempt whose turn it is. If the worker cannot run the
// attempt, executorFor gives the attempt back or fails it, and returns nil.
func (a *Agent) executorFor(attempt *attempts.Attempt) Executor {
	kind := kinds.Of(attempt.Assign.Kind, attempt.Work.GetHandler()).Name
	switch executor := a.executors[kind]; {
	case a.outlasts(attempt): // its stated duration reaches beyond the end of this worker
		a.tracker.Decline(attempt)
	case attempt.Work == nil:
		a.failPermanently(attempt, "the worker cannot decode the task")
	case executor == nil: // the leader sends attempts only to workers that have their capabilities
		a.failPermanently(attempt, fmt.Sprintf("this worker does not run tasks of the kind %.64q", kind))
	default:
		return executor
	}
	return nil
}

// occupy gives an attempt its slot and its resources.
func (a *Agent) occupy(attempt *attempts.Attempt) {
	a.running++
	if attempt.Pooled { // it uses a slot of its deployment, and books nothing
		a.runningPooled++
	} else {
		a.bookings.book(attempt)
	}
}

// vacate is the opposite of occupy.
func (a *Agent) vacate(attempt *attempts.Attempt) {
	a.running--
	if attempt.Pooled {
		a.runningPooled--
	} else {
		a.bookings.release(attempt)
	}
}

// start starts an attempt. It returns false if the executor is not ready.
func (a *Agent) start(executor Executor, attempt *attempts.Attempt) bool {
	execution := executor.Prepare(attempt)
	if execution == nil {
		return false
	}
	a.occupy(attempt)
	a.tracker.Start(attempt, execution, time.Now())
	a.startNoMoreIfLast(attempt)
	execution.Start(attempt)
	return true
}

// failPermanently lets the task of an attempt fail for good, without running it.
func (a *Agent) failPermanently(attempt *attempts.Attempt, why string) {
	a.endUnstarted(attempt, api.Ending_PERMANENT, "internal", why)
}

// endUnstarted reports an error for an attempt that has not run.
func (a *Agent) endUnstarted(attempt *attempts.Attempt, ending api.Ending, cause, why string) {
	now := time.Now()
	a.tracker.Start(attempt, nil, now) // it ends before anything can stop it
	complete := &api.Complete{Task: attempt.Task, Attempt: attempt.Number, Epoch: attempt.Assign.Epoch, Base: attempt.Base,
		Ending: ending, Cause: cause + ": " + why, Outcome: &api.Outcome{Error: text.TaskError(cause, why, nil)}}
	a.tracker.Finish(attempt, attempts.Report{Complete: complete}, now)
}

// Finish frees the slot and the resources of an attempt, and reports its end unless it was
// discarded. The caller must hold the lock, and then call Dispatch.
func (a *Agent) Finish(attempt *attempts.Attempt, r attempts.Report) {
	if attempt.IsRead() {
		a.finishRead(attempt, r)
		return
	}
	a.vacate(attempt)
	a.tracker.Finish(attempt, r, time.Now())
}

// Return is like Finish, but gives the attempt back to the leader, which costs no retry.
func (a *Agent) Return(attempt *attempts.Attempt) {
	if attempt.State == attempts.Running && !attempt.IsRead() {
		a.tracker.Return(attempt)
	}
	a.Finish(attempt, attempts.Report{})
}

// Unstart is like Finish, but lets the attempt wait for a slot again, because its execution did not
// begin. The attempt must not have been discarded.
func (a *Agent) Unstart(attempt *attempts.Attempt) {
	a.vacate(attempt)
	a.tracker.Unstart(attempt, time.Now())
}

// Encoded is like Unstart, for an attempt whose process has run no code, and has only encoded the
// changes of a working copy. The tracker adds these changes to the working copy.
func (a *Agent) Encoded(attempt *attempts.Attempt, process attempts.Process, changes attempts.ItemDelta) {
	a.vacate(attempt)
	a.tracker.Encoded(attempt, process, changes, time.Now())
}

// ReturnWaiting gives all attempts that have not started back to the leader. The caller must hold
// the lock.
func (a *Agent) ReturnWaiting() {
	a.tracker.ReturnWaiting(time.Time{}) // the zero time means all
	for _, pool := range a.tracker.Pools() {
		a.tracker.ReturnWaitingIn(pool, time.Time{})
	}
}

// Withhold takes n slots out of use, because something still runs in them although its attempt has
// ended. A negative n gives slots back. The caller must hold the lock, and then call Dispatch.
func (a *Agent) Withhold(n int) {
	a.withheldSlots += n
	a.resized = true
	a.sendSlots()
}

func (a *Agent) sendSlots() {
	n := uint32(max(a.cfg.Slots-a.withheldSlots, 0))
	a.outbox.Add(func(m *api.FromWorker) { m.Resize = &api.Slots{Slots: n} })
}
