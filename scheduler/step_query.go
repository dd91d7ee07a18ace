package scheduler

import (
	"cmp"
	"fmt"

	"farm/scheduler/internal/active"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
)

// These queries describe steps and loops to their clients. None changes the state. A plain step is
// one without rounds.

// StepInfo returns a step, or nil if there is none that the token sees. A nil token sees all.
func (s *State) StepInfo(id string, token *record.Token) *record.StepInfo {
	step := s.steps.Find(id)
	if step == nil || !loops.SeesStep(token, step) {
		return nil
	}
	return s.describeStep(step)
}

func (s *State) describeStep(step *loops.Step) *record.StepInfo {
	info := step.Describe()
	info.State = s.loopState(step)
	info.Blocked = cmp.Or(s.steps.DescribeSuperstepBlock(step, &s.blocked), s.describeStandstill(step))
	return info
}

// loopState returns StepInfo.State. A loop has failed only when nothing of it can run any more, so
// that one resumption finds all failures.
func (s *State) loopState(step *loops.Step) record.TaskState {
	switch {
	case !step.IsLoop():
		return 0 // only a loop has a state
	case step.Undone || step.Ending:
		return record.Cancelled
	case step.HasSucceeded():
		return record.Succeeded
	case step.IsStopped():
		return record.Cancelled
	case step.StoreInterval.Phase != loops.Closed: // uncommitted rounds are under way
		return record.Running
	case !step.NeedsRepair() || step.ResumeFrom != 0: // nothing has failed, or a resumption goes on
		return record.Running
	case step.LacksParts() && step.Refusal == "": // parts are still to come
		return record.Running
	}
	// A task of the loop can still run unless it waits for other tasks or for a change of a
	// namespace. A deferred task is Awaiting too, but only waits for its turn.
	canRun := func(task *record.Task) bool {
		return s.steps.StepOf(task) == step && (!task.Awaiting || task.IsDeferredTask()) && !task.Blocked()
	}
	// Released counts the live tasks that the loop does not buffer.
	if step.Released > 0 && s.live.Any(canRun) {
		return record.Running
	}
	return record.Failed
}

// describeStandstill describes a round that can never go on, or returns "". Such a round has no
// task in a namespace queue, and no event or timeout will give it one. The check looks only at that
// symptom, so it also notices a fault in the rules of loops.
func (s *State) describeStandstill(step *loops.Step) string {
	isGivenUp := step.Ending || step.Undone
	isInRound := step.IsLoop() && step.Round > step.Done && !isGivenUp // the newest round has not ended
	hasOtherReason := step.NeedsRepair() || step.Refusal != "" || s.pause.on
	if !isInRound || hasOtherReason || step.MayAdvance() {
		return ""
	}
	live := s.live.Where(func(t *record.Task) bool { return s.steps.StepOf(t) == step })
	if len(live) == 0 {
		return fmt.Sprintf(`round %d has no task, and does not end; "farm task remove %s" gives up the loop`, step.Round, step.ID)
	}
	return step.DescribeDeadlock(live, s.tasks)
}

// StepDetails is like StepInfo, but adds the failures, and for each member its part and what an
// undo would do. That reads records for each member.
func (s *State) StepDetails(id string, token *record.Token) *record.StepDetails {
	step := s.steps.Find(id)
	if step == nil || !loops.SeesStep(token, step) {
		return nil
	}
	details := &record.StepDetails{
		StepInfo:  *s.describeStep(step),
		Succeeded: step.PositionsWith(loops.PartSucceeded),
		Overtaken: step.PositionsWith(loops.PartOvertaken),
		Changed:   loops.MembersToRestore(&s.namespaces, step),
	}
	hasWaitingMessage := s.deferredTasks.ReceiversAside() // by namespace
	for i, name := range step.Group {
		details.CellIDs = append(details.CellIDs, step.PartID(step.Round, i))
		details.Obstacles = append(details.Obstacles, s.undoAllowed(step, i, hasWaitingMessage[name]).Detail)
	}
	details.Repaired = step.Repaired
	details.RanAt = s.Ledgers().RanAt(step.Group[0], step.ID)
	if step.Failed > 0 {
		details.Failed = loops.FailedInStep(s.tasks, step, 0 /* from */, maxListedFailures)
	} else if !step.IsLoop() { // a plain step does not count its failures, so look for one
		details.Failed = loops.FailedInStep(s.tasks, step, 0 /* from */, 1 /* limit */)
	}
	for _, task := range details.Failed {
		// The task has failed in a lost store interval. Its round was dropped, but clients must
		// know it as a part.
		if task.IsPart() && s.steps.IsSpoilt(task) {
			details.CellIDs[step.Positions[task.Namespace]] = task.ID
		}
	}
	return details
}

// maxListedFailures is the greatest length of StepDetails.Failed.
const maxListedFailures = 100

// StepsIn reports whether a namespace has a live part of a plain step, and returns the loops
// with this namespace that are unfinished: in the middle of a round, pausing, or with failed tasks.
func (s *State) StepsIn(namespace string) (hasPart bool, loopIDs []string) {
	for _, step := range s.steps.OpenLoops() {
		isUnfinished := step.Round > step.Done || step.IsPausing() || step.Failed > 0 // a failure in a store interval has dropped its round
		if _, inGroup := step.Positions[namespace]; inGroup && isUnfinished && !step.Undone {
			loopIDs = append(loopIDs, step.ID)
		}
	}
	return s.steps.HasPartIn(namespace), loopIDs
}

// RoundOf returns the round of a live task, counted from 1, the position of its namespace in the
// group of its step, and that group. The position is -1 outside the group. The round is 0 if the
// task has no step.
func (s *State) RoundOf(task *record.Task) (round uint64, position int, group []string) {
	step := s.steps.StepOf(task)
	if step == nil {
		return 0, -1, nil
	}
	position, inGroup := step.Positions[task.Namespace]
	if !inGroup {
		position = -1
	}
	return max(step.Round, 1), position, step.Group // a plain step counts as round 1
}

// MessageQueries answers the questions of a step's client about its messages. It reads the state,
// and needs the same lock.
type MessageQueries struct {
	tasks   active.Tasks
	steps   *loops.Store
	blocked *active.BlockedTasks
}

// MessageQueries returns the queries about messages.
func (s *State) MessageQueries() MessageQueries {
	return MessageQueries{tasks: s.tasks, steps: &s.steps, blocked: &s.blocked}
}

// Blocked returns the number of messages that wait in farm.Wait without a time limit, and have one
// of the origins. An origin is the ID of the client's task that has caused a message.
func (q MessageQueries) Blocked(origins []string) (count int) {
	if q.blocked.IsEmpty() {
		return 0
	}
	isAsked := make(map[string]bool, len(origins))
	for _, id := range origins {
		isAsked[id] = id != ""
	}
	for _, name := range q.blocked.Namespaces() {
		for _, task := range q.blocked.In(name) {
			// A transaction is in the lists of all its namespaces, and counts only in the first.
			if isAsked[task.Origin()] && !task.IsDelayed() && task.Namespaces()[0] == name {
				count++
			}
		}
	}
	return count
}

// FilesOfStep returns at most limit messages of a plain step that have created files within its
// group, and the cursor of the following ones or "". The first call has an empty cursor.
func (q MessageQueries) FilesOfStep(id, cursor string, limit int) (list []*record.Task, next string) {
	step := q.steps.Find(id)
	if step == nil {
		return nil, ""
	}
	return q.withFiles(record.FilesOfStep(step.Serial), cursor, limit)
}

// FilesOfPart is like FilesOfStep for the messages to the namespace of a part.
func (q MessageQueries) FilesOfPart(id, cursor string, limit int) (list []*record.Task, next string) {
	task := q.tasks.Find(id)
	if !task.IsPart() {
		return nil, ""
	}
	return q.withFiles(record.FilesOfReceiver(task.Link().Serial, task.Namespace), cursor, limit)
}

// withFiles returns a page of the messages that the records with a prefix list.
func (q MessageQueries) withFiles(prefix, cursor string, limit int) (list []*record.Task, next string) {
	var ids []string
	q.tasks.Records().Scan(prefix, prefix+cursor, func(key string, b []byte) bool {
		if len(ids) == limit {
			next = key[len(prefix):]
			return false
		}
		ids = append(ids, string(b[1:])) // without the format byte
		return true
	})
	for _, id := range ids {
		list = append(list, q.tasks.Find(id))
	}
	return list, next
}
