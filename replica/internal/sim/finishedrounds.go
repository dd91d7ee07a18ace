package sim

import (
	"slices"
	"strings"
)

// This file checks the promise that only a crash makes the interval loop repeat rounds. The check
// asks neither the scheduler nor the log. It watches the calls on the workers: a round is finished
// when each member has made its last call of that round, and from then on no worker may begin a
// part of that round. If no event meets the loop at all, no call runs twice, whatever the calls do.
// Only the failure of a call ends these promises; checkFailedRound covers that case.

// urgentRounds is the number of rounds that may finish before an urgent task starts: the present
// one, and one that has begun before the leader has heard of the task.
const urgentRounds = 2

// finishedRounds follows the interval loop on all workers.
type finishedRounds struct {
	count    int                         // rounds that all members have finished
	byMember [len(intervalLoopGroup)]int // complete rounds in the newest variables

	begun     map[string]bool // calls that have begun, by execution.callName
	mayRepeat bool            // a member has removed itself in selfCancelRound, which the loop must repeat

	urgentBy int // an urgent task must start before count exceeds urgentBy; 0 if none waits
}

// checkRepetition checks that a call which a worker begins repeats no finished round.
func (w *world) checkRepetition(x *execution) {
	f, round := &w.finishedRounds, x.Place().Round
	// Only an undisturbed plan is free of random faults. Round 0 means that the leader has found no
	// step for the task.
	if !w.plan.undisturbed || round == 0 {
		return
	}
	if !f.begun[x.callName()] {
		f.begun[x.callName()] = true
		return
	}
	w.checkFailedRound(x)
	if f.mayRepeat {
		return
	}
	isFinished := x.work.op == opTurn && round <= f.count && w.failure.count == 0 // opTurn is the part
	if isFinished || !slices.ContainsFunc(w.plan.Events, Event.disturbsLoop) {
		w.fail("finished", "the call %s runs again, although the loop had finished %d rounds, and nothing has crashed; the last loss is %q",
			x.callName(), f.count, w.checker.state.StepInfo(intervalLoopID, nil).LastLoss)
	}
}

// disturbsLoop reports whether an event of an undisturbed plan may cut off a round that is not
// finished. That holds for the events that wait for a moment of the loop.
func (e Event) disturbsLoop() bool { return e.When != "" }

// countFinishedRounds updates the counts after a successful call.
func (w *world) countFinishedRounds(x *execution) {
	f, place := &w.finishedRounds, x.Place()
	// Two kinds of calls do not count: those outside the group, and opEstate, which passes on the
	// money of a removed member.
	if place.Position < 0 || x.work.op == opEstate {
		return
	}
	f.byMember[place.Position] = place.Round - 1
	// The deeds are the names of the member's calls in this round. Its last call finishes the
	// round.
	if deeds := w.plan.deedsIn(place.Round, place.Position, len(place.Group)); strings.HasPrefix(deeds[len(deeds)-1], x.deed()+" ") {
		f.byMember[place.Position] = place.Round
	}
	f.count = max(f.count, slices.Min(f.byMember[:len(place.Group)]))
	if f.urgentBy > 0 && f.count > f.urgentBy {
		w.fail("finished", "the loop has finished round %d, although an urgent task has waited since round %d", f.count, f.urgentBy-urgentRounds+1)
	}
}

// followUrgentTask follows the submission of a task with a higher priority than the loop's.
func (f *finishedRounds) followUrgentTask() {
	if f.urgentBy == 0 {
		f.urgentBy = f.count + urgentRounds
	}
}
