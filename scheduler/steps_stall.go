package scheduler

import (
	"fmt"
	"slices"
)

// A loop can stand still without a failure, and its user would see only a round that never ends.
// Clients ask several times a second, so these queries look at the group and not at all live tasks.

// describeWaveBlock returns a text if all tasks of a wave are in farm.Wait while the loop withholds
// messages, and otherwise "". Only a task outside the loop could end that wait.
func (l *stepStore) describeWaveBlock(x *stepRecord, blockedIn map[string][]*TaskRecord) string {
	if !x.isLoop() || len(x.held) == 0 {
		return ""
	}
	var blocked []*TaskRecord
	for _, name := range x.group {
		for _, t := range blockedIn[name] {
			if l.of(t) == x && t.Namespace == name && !t.isDelayed() {
				blocked = append(blocked, t)
			}
		}
	}
	if len(blocked) == 0 || len(blocked) < x.admitted {
		return ""
	}
	return fmt.Sprintf("task %s waits in farm.Wait, and the later messages of the round wait for it; "+
		"if it needs them, cancel the waiting tasks, and move their work into the receiver", blocked[0].ID)
}

// describeStandstill describes a round that can never go on, or returns "". Such a round has no task
// in a line, and no event or timeout will give it one. The check looks only at that symptom, so it
// also notices a fault in the rules of loops.
func (s *State) describeStandstill(x *stepRecord) string {
	isGivenUp := x.ending || x.undone
	isInRound := x.isLoop() && x.round > x.done && !isGivenUp
	hasOtherReason := x.needsRepair() || x.refusal != "" || s.pause.on
	willAdvance := x.admitted > 0 || x.wake != 0 || x.pending || x.stretch.isIn(sprinting)
	if !isInRound || hasOtherReason || willAdvance {
		return ""
	}
	waiting := s.live.where(func(t *TaskRecord) bool { return s.steps.of(t) == x })
	if len(waiting) == 0 {
		return fmt.Sprintf(`round %d has no task, and does not end; "farm task remove %s" gives up the loop`, x.round, x.id)
	}
	if slices.ContainsFunc(waiting, func(t *TaskRecord) bool { return s.steps.awaitsWorkOutside(t, s.tasks) }) {
		return ""
	}
	return fmt.Sprintf("no task of round %d can start, because they wait for each other, such as task %s; cancel them, or remove the loop",
		x.round, waiting[0].ID)
}

// awaitsWorkOutside reports whether a task depends on a live task outside its step, whose end can let it start.
func (l *stepStore) awaitsWorkOutside(t *TaskRecord, tasks taskTable) bool {
	return slices.ContainsFunc(t.Options.After, func(id string) bool {
		other := tasks.byID[id]
		return other != nil && l.of(other) != l.of(t)
	})
}

// LoopWaitsFor describes a task of a loop that does not start until somebody acts, or returns "".
// The token can be nil.
func (s *State) LoopWaitsFor(id string, token *Token) string {
	x := s.steps.open[id]
	if x == nil || !x.isLoop() {
		return ""
	}
	reasons := s.WaitReasons()
	for _, t := range s.nextTasksOf(x) {
		switch reason := reasons.Of(t); {
		case !reason.Stuck:
		case token.hides(t):
			return "a task to which the token does not apply cannot start; ask an administrator"
		default:
			return fmt.Sprintf("task %s waits for %s; %s", t.ID, reason.Text, reason.Remedy)
		}
	}
	return ""
}

// examinedOfRound is the number of live tasks behind a round's first part that nextTasksOf examines.
const examinedOfRound = 1000

// nextTasksOf returns tasks for which a loop waits now: the heads of its group, and some tasks
// elsewhere, such as the subtask for a handler that no worker has.
func (s *State) nextTasksOf(x *stepRecord) (list []*TaskRecord) {
	for _, name := range x.group {
		if t := s.Head(name); s.steps.of(t) == x || (t != nil && x.isPausing()) {
			list = append(list, t)
		}
	}
	first := s.Task(x.partID(x.round, 0))
	if first == nil {
		return list
	}
	s.LiveFrom(first.Order, examinedOfRound, func(t *TaskRecord) bool {
		_, inGroup := x.positions[t.Namespace]
		if !inGroup && s.steps.of(t) == x && !t.isWithheld() {
			list = append(list, t)
		}
		return true
	})
	return list
}

// hides reports whether a task is beyond the patterns of a token, which can be nil.
func (t *Token) hides(task *TaskRecord) bool {
	return t != nil && !t.Unrestricted() && t.CoversTask(task).Code != OK
}
