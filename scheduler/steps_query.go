package scheduler

import (
	"cmp"
	"slices"
)

// StepInfo describes a step. The caller must not change its lists.
type StepInfo struct {
	ID            string
	Group         []string
	Task          *Submit // the part of a loop
	Began, Active int64   // log times
	Cells         int     // live parts; Messages counts the live messages
	Messages      int
	Undone        bool   // its ID cannot run again
	Removed, Kept uint64 // waiting and failed messages that an undo has removed, or has kept

	// These fields describe a loop.
	State            TaskState // Running, Succeeded, Failed, or Cancelled if it is stopped or undone
	Rounds, Done     uint64
	Stopping, Agreed bool
	Cutting          bool   // it gives up its present round
	RoundTime        int64  // duration of its recent rounds; 0 if it is unknown
	Failures         uint64 // failed and cancelled tasks
	Refusal          string // the reason why its next part cannot be created, or empty
	Blocked          string // the reason why its round cannot end although nothing has failed, or empty
	Steerable        bool   // it runs, and other work in its group waits for the end of a round
	StretchInfo
}

// StepDetails adds the facts about single namespaces and tasks. The numbers are positions in the group.
type StepDetails struct {
	StepInfo
	CellIDs   []string      // of the parts; in a loop, of the newest round
	Succeeded []int         // the part of a plain step has succeeded
	Overtaken []int         // a message has succeeded before the part
	Changed   []int         // an undo must restore the namespace
	Obstacles []string      // by position: the reason against an undo, or empty
	Failed    []*TaskRecord // the first failed and cancelled tasks; at most one of a plain step
	Repaired  bool          // an undo of the loop takes back its repairs too
	RanAt     int64         // log time of its receipt in the first namespace, or 0
}

// maxListedFailures is the greatest length of StepDetails.Failed.
const maxListedFailures = 100

// StepInfo returns a step, or nil if there is none that the token sees. A nil token sees all.
func (s *State) StepInfo(id string, token *Token) *StepInfo {
	x := s.steps.find(id)
	if x == nil || !token.seesStep(x) {
		return nil
	}
	return s.describeStep(x)
}

func (s *State) describeStep(x *stepRecord) *StepInfo {
	return &StepInfo{ID: x.id, Group: x.group, Task: x.task, Began: x.began, Active: x.active,
		Cells: x.parts, Messages: x.live - x.parts, Undone: x.isUndoneForGood(), Removed: x.removed, Kept: x.kept,
		State: s.loopState(x), Rounds: x.rounds, Done: x.done, Stopping: x.stopping, Agreed: x.agreed,
		Failures: x.failed, Refusal: x.refusal, Blocked: cmp.Or(s.steps.describeWaveBlock(x, s.blocked.byNamespace), s.describeStandstill(x)),
		Steerable: x.isSteerable(), Cutting: x.cut.isOrdered(), RoundTime: x.stretch.pace.round, StretchInfo: x.describeStretches()}
}

// loopState returns StepInfo.State. A loop has failed only when nothing of it can run any more, so
// that one resumption finds all failures.
func (s *State) loopState(x *stepRecord) TaskState {
	switch {
	case !x.isLoop():
		return 0
	case x.undone || x.ending:
		return Cancelled
	case x.hasSucceeded():
		return Succeeded
	case x.isStopped():
		return Cancelled
	case x.stretch.phase != closed:
		return Running
	case !x.needsRepair() || x.resumeFrom != 0, x.lacksParts() && x.refusal == "":
		return Running
	}
	canRun := func(e liveEntry) bool {
		t := e.task
		return s.steps.of(t) == x && (!t.awaiting || t.isLatecomer()) && !t.Blocked()
	}
	if x.admitted > 0 && slices.ContainsFunc(s.live.entries, canRun) {
		return Running
	}
	return Failed
}

// StepDetails is like StepInfo, but reads records for each namespace.
func (s *State) StepDetails(id string, token *Token) *StepDetails {
	x := s.steps.find(id)
	if x == nil || !token.seesStep(x) {
		return nil
	}
	v := &StepDetails{StepInfo: *s.describeStep(x), Succeeded: x.positionsWith(partSucceeded), Overtaken: x.positionsWith(partOvertaken)}
	v.Changed = s.namespaces.membersToRestore(x)
	aside := s.latecomers.receiversAside()
	for i, name := range x.group {
		v.CellIDs = append(v.CellIDs, x.partID(x.round, i))
		v.Obstacles = append(v.Obstacles, s.undoAllowed(x, i, aside[name]).Detail)
	}
	v.Repaired, v.RanAt = x.repaired, s.Ledgers().RanAt(x.group[0], x.id)
	if x.failed > 0 {
		v.Failed = s.tasks.failedInStep(x, 0, maxListedFailures)
	} else if !x.isLoop() {
		v.Failed = s.tasks.failedInStep(x, 0, 1)
	}
	for _, t := range v.Failed {
		if t.isPart() && s.steps.isSpoilt(t) { // its round was dropped, but clients must know it as a part
			v.CellIDs[x.positions[t.Namespace]] = t.ID
		}
	}
	return v
}

// Loops returns the running, failed and recently stopped loops that a token sees, the oldest first.
func (s *State) Loops(token *Token) (list []*StepInfo) {
	for _, x := range s.steps.loops {
		if !x.undone && token.seesStep(x) {
			list = append(list, s.describeStep(x))
		}
	}
	return list
}

// StepsIn reports whether a namespace has a live part of a plain step, and returns the loops
// with this namespace that are in the middle of a round.
func (s *State) StepsIn(namespace string) (hasPart bool, loops []string) {
	for _, x := range s.steps.loops {
		isUnfinished := x.round > x.done || x.isPausing() || x.failed > 0 // a failure in a stretch has dropped its round
		if _, inGroup := x.positions[namespace]; inGroup && isUnfinished && !x.undone {
			loops = append(loops, x.id)
		}
	}
	return s.steps.partsIn[namespace] > 0, loops
}

// RoundOf returns the round of a live task from 1, the group of its step, and the position of its
// namespace there or -1. The round is 0 if the task has no step.
func (s *State) RoundOf(t *TaskRecord) (round uint64, position int, group []string) {
	x := s.steps.of(t)
	if x == nil {
		return 0, -1, nil
	}
	position, inGroup := x.positions[t.Namespace]
	if !inGroup {
		position = -1
	}
	return max(x.round, 1), position, x.group
}

// LoopCounts has the rounds and messages that loops have run, including those of lost stretches.
type LoopCounts struct {
	Rounds, Messages                 uint64 // as tasks
	SprintedRounds, SprintedMessages uint64
}

// TakeLoopCounts returns the counts since its last call, or since Load. They are not part of the replicated state.
func (s *State) TakeLoopCounts() (counts LoopCounts) {
	counts, s.steps.counts = s.steps.counts, LoopCounts{}
	return counts
}

// countRound follows the success of all tasks of a round.
func (n *LoopCounts) countRound(h *stretches) {
	switch {
	case h.isIn(openingSprint):
	case h.isIn(reportingSprint):
		n.SprintedRounds++
	default:
		n.Rounds++
	}
}
