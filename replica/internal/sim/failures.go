package sim

import (
	"fmt"
	"slices"

	"farm/internal/api"
	"farm/scheduler/record"
)

// This file lets a call of the interval loop fail, and checks what the loop then shows and repeats.

// doFail lets the next call that ends in a member of the loop fail Event.N times. If Event.Op is
// opPermanent, the failure allows no retry. Otherwise the loop's tasks have one retry.
const doFail = "fail"

// plannedFailure is the progress of doFail.
type plannedFailure struct {
	event *Event
	call  string // see execution.callName; empty until the first failure
	round int
	count int // failures so far

	isInStoreInterval bool // the last failure has dropped a store interval
	isFinal           bool // no retry is left, and nobody has resumed the loop
}

// callName returns a name of the call that stays the same if its round runs again, such as
// "pay7 in q": its operation and round, and its namespace.
func (e *execution) callName() string { return fmt.Sprint(e.tag(), " in ", e.Assign.Namespace) }

// failAsPlanned reports whether a call fails because of doFail, and then completes its report.
func (e *execution) failAsPlanned(r *api.Complete) bool {
	failure := &e.worker.world.plannedFailure
	if failure.event == nil || failure.count >= int(failure.event.N) {
		return false
	}
	isAnotherCall := failure.call != "" && failure.call != e.callName()
	if !e.isInGroup() || isAnotherCall {
		return false
	}
	failure.call, failure.round = e.callName(), e.Place().Round
	failure.isInStoreInterval = e.InStoreInterval()
	failure.count++
	failure.isFinal = failure.event.Op == opPermanent || failure.count > int(partCommand(intervalLoopID).Retries)
	r.Ending = api.Ending_FAILURE
	if failure.event.Op == opPermanent {
		r.Ending = api.Ending_PERMANENT
	}
	return true
}

// checkFailedRound checks a call that begins for the second time. After a final failure, the failed
// call may not run again. If the failure has dropped a store interval, the same holds for all calls
// of the failed round and of later rounds. An ordinary round, in contrast, goes on as far as it
// can.
func (w *world) checkFailedRound(exec *execution) {
	failure := &w.plannedFailure
	if !failure.isFinal || exec.Place().Round < failure.round {
		return
	}
	if exec.callName() == failure.call || failure.isInStoreInterval {
		w.fail("failure", "the call %s runs again, although the call %s has failed and has no retry left", exec.callName(), failure.call)
	}
}

// checkFailedLoop checks the interval loop after each command. It applies only to an undisturbed
// plan: one without random faults, in which only the listed events disturb the loop. got.Done is
// the last stored round.
func (c *checker) checkFailedLoop(step *expectedStep, got *record.StepInfo) {
	failure := &c.world.plannedFailure
	if failure.isFinal && int(got.Done) >= failure.round {
		c.world.fail("failure", "the call %s has failed for good, but the loop has stored round %d", failure.call, got.Done)
	}
	hasFailedByTask := got.State == record.Failed && got.Failures > 0
	// Farm refuses the messages of a loop whose token is removed. So a call can fail the loop
	// without any doFail.
	revokesToken := func(e Event) bool { return e.Do == doRevoke }
	if !hasFailedByTask || slices.ContainsFunc(c.world.plan.Events, revokesToken) {
		return
	}
	switch {
	case !failure.isFinal:
		c.world.fail("failure", "the loop has failed, although each call has had a retry left: %+v", *got)
	case int(got.Done) != failure.round-1:
		c.world.fail("failure", "the call %s has failed the loop, which shows round %d", failure.call, got.Done)
	default:
		c.compareWithUnbroken(step, got.Done, failure.isInStoreInterval)
	}
}
