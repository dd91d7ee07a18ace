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
func (w *world) checkRepetition(exec *execution) {
	finished, round := &w.finishedRounds, exec.Place().Round
	// Only an undisturbed plan is free of random faults.
	if !w.plan.undisturbed || !exec.hasStep() {
		return
	}
	if !finished.begun[exec.callName()] {
		finished.begun[exec.callName()] = true
		return
	}
	w.checkFailedRound(exec)
	if finished.mayRepeat {
		return
	}
	isPart := exec.work.op == opTurn
	repeatsFinishedRound := isPart && round <= finished.count && w.plannedFailure.count == 0
	// An event that waits for a moment of the loop may cut off a round that is not finished.
	mayCutRounds := slices.ContainsFunc(w.plan.Events, func(e Event) bool { return e.waitsForMoment() })
	if repeatsFinishedRound || !mayCutRounds {
		w.fail("finished", "the call %s runs again, although the loop had finished %d rounds, and nothing has crashed; the last loss is %q",
			exec.callName(), finished.count, w.checker.state.StepInfo(intervalLoopID, nil).LastLoss)
	}
}

// countFinishedRounds updates the counts after a successful call.
func (w *world) countFinishedRounds(exec *execution) {
	finished, place := &w.finishedRounds, exec.Place()
	// Two kinds of calls do not count: those outside the group, and opInherit, which passes on the
	// money of a removed member.
	if !exec.isInGroup() || exec.work.op == opInherit {
		return
	}
	finished.byMember[place.Position] = place.Round - 1
	// The tags name the member's calls in this round. Its last call finishes the round.
	tags := w.plan.tagsIn(place.Round, place.Position, len(place.Group))
	if isLastCall := strings.HasPrefix(tags[len(tags)-1], exec.tag()+" "); isLastCall {
		finished.byMember[place.Position] = place.Round
	}
	finished.count = max(finished.count, slices.Min(finished.byMember[:len(place.Group)]))
	if finished.urgentBy > 0 && finished.count > finished.urgentBy {
		w.fail("finished", "the loop has finished round %d, although an urgent task has waited since round %d", finished.count, finished.urgentBy-urgentRounds+1)
	}
}

// followUrgentStart follows an urgent task that has started in time.
func (f *finishedRounds) followUrgentStart() { f.urgentBy = 0 }

// followUrgentTask follows the submission of a task with a higher priority than the loop's.
func (f *finishedRounds) followUrgentTask() {
	if f.urgentBy == 0 {
		f.urgentBy = f.count + urgentRounds
	}
}
