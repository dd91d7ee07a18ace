package sim

import (
	"fmt"
	"slices"

	"farm/internal/api"
	"farm/scheduler/record"
)

// This file lets a call of the interval loop fail, and checks what the loop then shows and repeats.

// doFail lets the next call that ends in a member of the loop fail N times. With the Op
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

// callName returns a name of the call that stays the same if its round runs again.
func (x *execution) callName() string { return fmt.Sprint(x.deed(), " in ", x.Assign.Namespace) }

// failAsPlanned reports whether a call fails because of doFail, and then completes its report.
func (x *execution) failAsPlanned(r *api.Complete) bool {
	f := &x.worker.w.failure
	if f.event == nil || f.count >= int(f.event.N) || x.Place().Position < 0 {
		return false
	}
	if f.call != "" && f.call != x.callName() {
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

// checkFailedRound checks a call that begins for the second time. After a final failure, neither
// the failed round nor a later one may run again.
func (w *world) checkFailedRound(x *execution) {
	f := &w.failure
	mayEndRound := !f.isInStoreInterval && x.callName() != f.call // an ordinary round goes on as far as it can
	if f.isFinal && x.Place().Round >= f.round && !mayEndRound {
		w.fail("failure", "the call %s runs again, although the call %s has failed and has no retry left", x.callName(), f.call)
	}
}

// checkFailedLoop checks the loop of an undisturbed plan after each command.
func (c *checker) checkFailedLoop(x *expectedStep, got *record.StepInfo) {
	f := &c.w.failure
	switch {
	case f.isFinal && int(got.Done) >= f.round:
		c.w.fail("failure", "the call %s has failed for good, but the loop has stored round %d", f.call, got.Done)
	case got.State != record.Failed || got.Failures == 0:
	case slices.ContainsFunc(c.w.plan.Events, func(e Event) bool { return e.Do == doRevoke }): // it refuses the messages
	case !f.isFinal:
		c.w.fail("failure", "the loop has failed, although each call has had a retry left: %+v", *got)
	case int(got.Done) != f.round-1:
		c.w.fail("failure", "the call %s has failed the loop, which shows round %d", f.call, got.Done)
	default:
		c.compareWithUnbroken(x, got.Done, f.isInStoreInterval)
	}
}
