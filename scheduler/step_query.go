package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"farm/scheduler/internal/active"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
)

// StepInfo returns a step, or nil if there is none that the token sees. A nil token sees all.
func (s *State) StepInfo(id string, token *record.Token) *record.StepInfo {
	x := s.steps.Find(id)
	if x == nil || !loops.SeesStep(token, x) {
		return nil
	}
	return s.describeStep(x)
}

func (s *State) describeStep(x *loops.Step) *record.StepInfo {
	v := x.Describe()
	v.State = s.loopState(x)
	v.Blocked = cmp.Or(s.steps.DescribeSuperstepBlock(x, &s.blocked), s.describeStandstill(x))
	return v
}

// loopState returns StepInfo.State. A loop has failed only when nothing of it can run any more, so
// that one resumption finds all failures.
func (s *State) loopState(x *loops.Step) record.TaskState {
	switch {
	case !x.IsLoop():
		return 0 // only a loop has a state
	case x.Undone || x.Ending:
		return record.Cancelled
	case x.HasSucceeded():
		return record.Succeeded
	case x.IsStopped():
		return record.Cancelled
	case x.StoreInterval.Phase != loops.Closed: // uncommitted rounds are under way
		return record.Running
	case !x.NeedsRepair() || x.ResumeFrom != 0, x.LacksParts() && x.Refusal == "":
		// Nothing has failed, a resumption goes on, or parts are still to come.
		return record.Running
	}
	canRun := func(t *record.Task) bool {
		return s.steps.StepOf(t) == x && (!t.Awaiting || t.IsDeferredTask()) && !t.Blocked()
	}
	// Released counts the live tasks that the loop does not buffer.
	if x.Released > 0 && s.live.Any(canRun) {
		return record.Running
	}
	return record.Failed
}

// describeStandstill describes a round that can never go on, or returns "". Such a round has no
// task in a namespace queue, and no event or timeout will give it one. The check looks only at that
// symptom, so it also notices a fault in the rules of loops.
func (s *State) describeStandstill(x *loops.Step) string {
	isGivenUp := x.Ending || x.Undone
	isInRound := x.IsLoop() && x.Round > x.Done && !isGivenUp // Round has begun, and Done has ended
	hasOtherReason := x.NeedsRepair() || x.Refusal != "" || s.pause.on
	if !isInRound || hasOtherReason || x.MayAdvance() {
		return ""
	}
	waiting := s.live.Where(func(t *record.Task) bool { return s.steps.StepOf(t) == x })
	if len(waiting) == 0 {
		return fmt.Sprintf(`round %d has no task, and does not end; "farm task remove %s" gives up the loop`, x.Round, x.ID)
	}
	if slices.ContainsFunc(waiting, func(t *record.Task) bool { return s.steps.AwaitsWorkOutside(t, s.tasks) }) {
		return ""
	}
	return fmt.Sprintf("no task of round %d can start, because they wait for each other, such as task %s; cancel them, or remove the loop",
		x.Round, waiting[0].ID)
}

// StepDetails is like StepInfo, but reads records for each namespace.
func (s *State) StepDetails(id string, token *record.Token) *record.StepDetails {
	x := s.steps.Find(id)
	if x == nil || !loops.SeesStep(token, x) {
		return nil
	}
	v := &record.StepDetails{StepInfo: *s.describeStep(x), Succeeded: x.PositionsWith(loops.PartSucceeded), Overtaken: x.PositionsWith(loops.PartOvertaken)}
	v.Changed = loops.MembersToRestore(&s.namespaces, x)
	aside := s.deferredTasks.ReceiversAside() // namespaces for which a message waits outside the queue
	for i, name := range x.Group {
		v.CellIDs = append(v.CellIDs, x.PartID(x.Round, i))
		v.Obstacles = append(v.Obstacles, s.undoAllowed(x, i, aside[name]).Detail)
	}
	v.Repaired, v.RanAt = x.Repaired, s.Ledgers().RanAt(x.Group[0], x.ID)
	if x.Failed > 0 {
		v.Failed = loops.FailedInStep(s.tasks, x, 0, maxListedFailures)
	} else if !x.IsLoop() {
		v.Failed = loops.FailedInStep(s.tasks, x, 0, 1)
	}
	for _, t := range v.Failed {
		// The task has failed in a lost store interval. Its round was dropped, but clients must
		// know it as a part.
		if t.IsPart() && s.steps.IsSpoilt(t) {
			v.CellIDs[x.Positions[t.Namespace]] = t.ID
		}
	}
	return v
}

// maxListedFailures is the greatest length of StepDetails.Failed.
const maxListedFailures = 100

// StepsIn reports whether a namespace has a live part of a plain step, and returns the loops
// with this namespace that are in the middle of a round.
func (s *State) StepsIn(namespace string) (hasPart bool, loops []string) {
	for _, x := range s.steps.OpenLoops() {
		isUnfinished := x.Round > x.Done || x.IsPausing() || x.Failed > 0 // a failure in a store interval has dropped its round
		if _, inGroup := x.Positions[namespace]; inGroup && isUnfinished && !x.Undone {
			loops = append(loops, x.ID)
		}
	}
	return s.steps.HasPartIn(namespace), loops
}

// RoundOf returns the round of a live task from 1, the group of its step, and the position of its
// namespace there or -1. The round is 0 if the task has no step.
func (s *State) RoundOf(t *record.Task) (round uint64, position int, group []string) {
	x := s.steps.StepOf(t)
	if x == nil {
		return 0, -1, nil
	}
	position, inGroup := x.Positions[t.Namespace]
	if !inGroup {
		position = -1
	}
	return max(x.Round, 1), position, x.Group // a plain step counts as round 1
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
		for _, t := range q.blocked.In(name) {
			if isAsked[t.Origin()] && !t.IsDelayed() && t.Namespaces()[0] == name { // a transaction is in several lists
				count++
			}
		}
	}
	return count
}

// FilesOfStep returns at most limit messages of a plain step that have created files within its
// group, and the cursor of the following ones or "". The first call has an empty cursor.
func (q MessageQueries) FilesOfStep(id, cursor string, limit int) (list []*record.Task, next string) {
	x := q.steps.Find(id)
	if x == nil {
		return nil, ""
	}
	return q.withFiles(record.FilesOfStep(x.Serial), cursor, limit)
}

// FilesOfPart is like FilesOfStep for the messages to the namespace of a part.
func (q MessageQueries) FilesOfPart(id, cursor string, limit int) (list []*record.Task, next string) {
	t := q.tasks.Find(id)
	if !t.IsPart() {
		return nil, ""
	}
	return q.withFiles(record.FilesOfReceiver(t.Link().Serial, t.Namespace), cursor, limit)
}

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
