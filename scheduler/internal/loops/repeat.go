package loops

import (
	"bytes"
	"slices"

	"farm/scheduler/internal/active"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/ledger"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A client repeats the command of a step after an interruption, or resumes it after a failure. The
// step must then run each missing part once, and no part twice. This file has the checks of such a
// command, finds the failed tasks to resume, and compares a loop with the receipts that it has left
// in its members.

// HasLeftNothing reports whether all parts of a plain step have expired or were removed. Its ID is
// then free, like the ID of a task.
func (s *Step) HasLeftNothing(tasks active.Tasks) bool {
	// A loop or an undone step keeps its ID. So does a step that still has live tasks, or that
	// holds a reference to its program and files.
	if s.IsLoop() || s.IsUndoneForGood() || s.Live > 0 || s.Holds {
		return false
	}
	for i := range s.Group {
		if tasks.Find(s.PartID(noRound, i)) != nil {
			return false
		}
	}
	return true
}

// RefuseTakenID refuses a command because a task of another step has an ID that it needs.
func RefuseTakenID(task *record.Task) record.Result {
	return record.Refuse(record.Conflict, "task %s belongs to another step: use another ID for this step", task.ID)
}

// WithMovedPart returns the step against which GroupAllowed checks the group of a repeated command.
// That is normally the step itself.
//
// Suppose that a user tries a step in c2, and then repeats it in c{0..3}. The part in c2 has the ID
// of the step itself, without a position (Progress.Alone). So it can move to position 2, and does
// not run twice. If such a part has its new position beyond the old group, the result is a copy of
// the step in which the part has moved.
func (s *Step) WithMovedPart(names []string) *Step {
	newPosition := slices.Index(names, s.Group[s.AloneAt])
	if !s.Alone || newPosition < len(s.Group) {
		return s
	}
	moved := &Step{ID: s.ID, Progress: s.Progress, Live: s.Live}
	moved.Group = slices.Concat(s.Group, names[len(s.Group):])
	moved.Group[s.AloneAt] = names[s.AloneAt]
	moved.Members = make([]MemberFlags, len(names))
	copy(moved.Members, s.Members)
	moved.MovePart(newPosition)
	return moved
}

// MovePart moves the part with the step's own ID, and the messages that wait for that part.
func (s *Step) MovePart(to int) {
	from := int(s.AloneAt)
	s.AloneAt = uint64(to)
	s.Members[from], s.Members[to] = s.Members[to], s.Members[from]
	if messages := s.bufferedByGate[from]; messages != nil {
		delete(s.bufferedByGate, from)
		s.bufferedByGate[to] = messages
	}
}

// GroupAllowed checks the group of a repeated step. No namespace may get a second part, and no task
// of another step may have the ID of a missing part.
func (s *Step) GroupAllowed(names []string, tasks active.Tasks) record.Result {
	isShorter := len(names) < len(s.Group)
	// A position can get another namespace only if the step has left nothing there, and the new
	// group is not shorter than the old one.
	for i, name := range names[:min(len(names), len(s.Group))] {
		if name != s.Group[i] && (isShorter || !s.isVacant(i, tasks)) {
			return record.Refuse(record.Conflict, "step %s exists, but its task %s belongs to %s: name the namespaces as the step did, "+
				"and use another ID only for new work", s.ID, s.PartID(noRound, i), s.Group[i])
		}
	}
	for i := range names {
		if i < len(s.Members) && s.Members[i]&PartSucceeded != 0 {
			continue
		}
		if task := tasks.Find(s.PartID(noRound, i)); task.IsOfOtherStep(s.ID) { // it has taken the ID of a missing part
			return RefuseTakenID(task)
		}
	}
	return record.Result{Code: record.OK}
}

// isVacant reports whether nothing of a plain step refers to a position.
func (s *Step) isVacant(position int, tasks active.Tasks) bool {
	return s.Live == 0 && s.Members[position]&^partExpected == 0 && tasks.Find(s.PartID(noRound, position)) == nil
}

// ExpectAgain records whether the client of a repeated step will submit the part for a position.
func (s *Step) ExpectAgain(position int, isResumed bool, tasks active.Tasks) {
	task := tasks.Find(s.PartID(noRound, position))
	if task == nil && !isResumed { // a part that has expired or was removed runs again
		s.Members[position] &^= PartSucceeded
	}
	if s.Members[position]&PartSucceeded != 0 {
		return
	}
	hasFailed := task != nil && (task.State == record.Failed || task.State == record.Cancelled)
	isReplaced := isResumed && hasFailed
	s.Expect(position, task == nil || isReplaced)
}

// BeginResume lets State.resumeTasks run the failed tasks of the step again, from the first one on.
// order is the present Counters.Order.
func (s *Step) BeginResume(order uint64) {
	s.Resumed = order
	s.ResumeFrom = 1 // no task has a lower StepLink.Sent, and 0 would mean no resumption
	s.Trace.RevivesOnly = false
}

// FailedIDs returns the IDs of at most limit failed and cancelled tasks of a step, in the order of
// StepLink.Sent. It skips the tasks whose Sent is below from.
func FailedIDs(tasks active.Tasks, step *Step, from uint64, limit int) (ids []string) {
	tasks.Records().Scan(record.FailuresOfStep(step.Serial), record.StepFailureKey(step.Serial, from), func(_ string, b []byte) bool {
		// The first byte is the format.
		ids = append(ids, string(b[1:]))
		return len(ids) < limit
	})
	return ids
}

// FailedInStep is like FailedIDs, but returns the tasks.
func FailedInStep(tasks active.Tasks, step *Step, from uint64, limit int) (failed []*record.Task) {
	for _, id := range FailedIDs(tasks, step, from, limit) {
		failed = append(failed, tasks.Find(id))
	}
	return failed
}

// ContinuesCheckpoint reports whether the failed part of a loop runs again with its checkpoint.
// Such a part keeps its body. So corrected code or other arguments need a new part, which starts
// from the beginning.
func (s *Step) ContinuesCheckpoint(task *record.Task, checkpoints *blobs.Checkpoints, level uint64) bool {
	return checkpoints.Has(task.ID) && (level < since.CorrectedParts || bytes.Equal(task.ReadBody(), s.Task.Body))
}

// NeededByLoop refuses the removal of a failed task for which a loop waits. If the task is a
// message that the user can skip, the refusal says how.
func (s *Store) NeededByLoop(task *record.Task, level uint64) record.Result {
	const text = `loop %s cannot continue without task %s: retry the task, or end the loop with "farm task remove %[1]s"`
	loopID := task.Link().ID
	if !s.StandsForMessage(task) {
		isSpoilt := s.IsSpoilt(task) // it has failed in a store interval that was dropped
		if level < since.SkippedMessages || task.IsPart() || (isSpoilt && level >= since.DefaultStoreIntervals) {
			return record.Refuse(record.Conflict, text, loopID, task.ID)
		}
		if isSpoilt {
			return record.Refuse(record.Conflict, text+"; to lose only this message, first resume the loop without --store-every", loopID, task.ID)
		}
	}
	return record.Refuse(record.Conflict, text+`; to lose this message for good and continue, remove it by its ID with --force`, loopID, task.ID)
}

// UncountFailure lets a loop continue without a finished task that is being removed.
func (s *Store) UncountFailure(task *record.Task, now int64) {
	if task.StallsLoop() {
		s.StepOf(task).Failed--
		s.MarkStepPending(task, now)
	}
}

// RoundsAt returns the counters of a loop for the receipt at a position.
func (s *Step) RoundsAt(position int) ledger.Rounds {
	// In the middle of an ordinary round or of a commit, some members already show the next round.
	isTorn := s.Round > s.Done && !s.StoreInterval.CanBeLost()
	return ledger.Rounds{Done: s.Done, Place: uint64(position), Members: uint64(len(s.Group)), Agreed: s.Agreed, IsTorn: isTorn}
}

// Owns reports whether a receipt belongs to the loop, or at least shows the same complete rounds. A
// receipt of the loop has the loop's Serial as its Order.
func (s *Step) Owns(receipt *ledger.Receipt) bool {
	showsSameRounds := receipt.Rounds.Done == s.Done && s.Round == s.Done && !receipt.Rounds.IsTorn
	return receipt.Order == s.Serial || showsSameRounds
}
