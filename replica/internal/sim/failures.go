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
// "pay7 in q". Its first word, the deed, consists of the call's operation and round.
func (x *execution) callName() string { return fmt.Sprint(x.deed(), " in ", x.Assign.Namespace) }

// failAsPlanned reports whether a call fails because of doFail, and then completes its report.
func (x *execution) failAsPlanned(r *api.Complete) bool {
	f := &x.worker.w.failure
	if f.event == nil || f.count >= int(f.event.N) {
		return false
	}
	isInMember := x.Place().Position >= 0 // the position is -1 outside the loop's group
	isAnotherCall := f.call != "" && f.call != x.callName()
	if !isInMember || isAnotherCall {
		return false
	}
	f.call, f.round, f.isInStoreInterval = x.callName(), x.Place().Round, x.InStoreInterval()
	f.count++
	f.isFinal = f.event.Op == opPermanent || f.count > int(partCommand(intervalLoopID).Retries)
	r.Ending = api.Ending_FAILURE
	if f.event.Op == opPermanent {
		r.Ending = api.Ending_PERMANENT
	}
	return true
}

// checkFailedRound checks a call that begins for the second time. After a final failure, the failed
// call may not run again. If the failure has dropped a store interval, the same holds for all calls
// of the failed round and of later rounds. An ordinary round, in contrast, goes on as far as it
// can.
func (w *world) checkFailedRound(x *execution) {
	f := &w.failure
	if !f.isFinal || x.Place().Round < f.round {
		return
	}
	if x.callName() == f.call || f.isInStoreInterval {
		w.fail("failure", "the call %s runs again, although the call %s has failed and has no retry left", x.callName(), f.call)
	}
}

// checkFailedLoop checks the interval loop after each command. It applies only to an undisturbed
// plan: one without random faults, in which only the listed events disturb the loop. got.Done is
// the last stored round.
func (c *checker) checkFailedLoop(x *expectedStep, got *record.StepInfo) {
	f := &c.w.failure
	hasFailedByTask := got.State == record.Failed && got.Failures > 0
	revokesToken := func(e Event) bool { return e.Do == doRevoke }
	switch {
	case f.isFinal && int(got.Done) >= f.round:
		c.w.fail("failure", "the call %s has failed for good, but the loop has stored round %d", f.call, got.Done)
	case !hasFailedByTask: // the remaining cases check only a loop that a task has failed
	case slices.ContainsFunc(c.w.plan.Events, revokesToken):
		// Farm refuses the messages of a loop whose token is removed. So a call can fail the loop
		// without any doFail.
	case !f.isFinal:
		c.w.fail("failure", "the loop has failed, although each call has had a retry left: %+v", *got)
	case int(got.Done) != f.round-1:
		c.w.fail("failure", "the call %s has failed the loop, which shows round %d", f.call, got.Done)
	default:
		c.compareWithUnbroken(x, got.Done, f.isInStoreInterval)
	}
}
