package scheduler

import (
	"farm/internal/work/warning/waiting"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
)

// A queued task that waits for a busy worker does not always get the next free slot. This file
// names the work that comes first, by the rules of placement/owner.go, and in its terms:
//
//   - An owner is a token, or a loop that has begun. Different owners take turns.
//   - A single task belongs to no job or loop.
//   - Two tasks share a limit if they have the same key, limited queue or counted resource. The
//     later task then cannot pass the earlier one, unless they belong to jobs that take turns.

// describeAhead names the queued work that a task cannot pass while it waits for a busy worker. The
// result is a clause for the end of its reason, such as "; it is behind job night, which has a
// higher priority". It is "" if the task gets its turn anyway, or if it only waits for earlier
// single tasks, which is the ordinary case.
func (b *blockers) describeAhead(task *record.Task) string {
	if !task.Placing.IsCandidate() || b.Of(task).Code != waiting.Busy {
		return ""
	}
	if kept := b.describeKeptSlots(task); kept != "" {
		return kept
	}
	var ahead []*record.Task
	for _, other := range b.state.placement.Ahead(&task.Placing) {
		ahead = append(ahead, other.Owner.(*record.Task))
	}
	if len(ahead) > 0 && ahead[0].Priority > task.Priority {
		return "; it is behind " + b.nameOf(ahead[0]) + ", which has a higher priority"
	}
	if ofJob := task.EarlierJobOfItsToken(ahead); ofJob != nil {
		if task.By == "" { // it was submitted without a token
			return "; it is behind " + b.nameOf(ofJob) + ", which only a higher --priority passes"
		}
		return "; it is behind " + b.nameOf(ofJob) + " of the same token, which only a higher --priority passes"
	}
	if other := firstBlockerUnderLimit(task, ahead); other != nil {
		return "; it is behind " + b.nameOf(other) + ", which has the same key, limit or counted resource"
	}
	return ""
}

// describeKeptSlots is like describeAhead, but names a loop that keeps the slots which a task could
// use. It names a loop with a higher priority even while these slots are busy, because the task
// would not get them afterwards either. It names another loop only if the worker has a free slot.
func (b *blockers) describeKeptSlots(task *record.Task) string {
	if !b.state.placement.KeepsSlots() || !task.Placing.Pool().IsOrdinary() {
		return ""
	}
	for _, server := range b.state.placement.Servers(&task.Placing) {
		step := b.state.slotReservations.LoopInTheWay(server.Owner.(*record.Worker), task)
		if step == nil {
			continue
		}
		name := "loop " + step.ID
		if b.anonymous || !loops.SeesStep(b.token, step) {
			name = "another loop"
		}
		switch {
		case step.SlotReservation.Priority > task.Priority:
			return "; " + name + " has a higher priority, and keeps its slots between rounds"
		case server.HasFreeSlot():
			return "; " + name + " keeps the free slots for its next round"
		}
	}
	return ""
}

// firstBlockerUnderLimit returns the first of the candidates ahead that holds a task up because the
// two share a limit, or nil.
func firstBlockerUnderLimit(task *record.Task, ahead []*record.Task) *record.Task {
	for i, other := range ahead {
		// The two share a limit and have different owners, and are neither both of jobs nor both
		// single tasks.
		if task.Placing.MustFollow(&other.Placing) {
			return other
		}
		// Otherwise an earlier single task usually starts soon, and is not worth naming. But
		// suppose that Ann submits a job and then a single task, which waits for that job. Bob's
		// later single task under the same limit cannot pass hers, and so waits for her job too.
		otherWaitsForJob := other.IsSingle() && other.EarlierJobOfItsToken(ahead[:i]) != nil
		if otherWaitsForJob && task.Placing.SharesLimit(&other.Placing) {
			return other
		}
	}
	return nil
}
