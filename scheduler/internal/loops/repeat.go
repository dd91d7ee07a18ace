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
// step must then run each missing part once, and no part twice.

// HasLeftNothing reports whether all parts of a plain step have expired or were removed. Its ID is
// then free, like the ID of a task.
func (x *Step) HasLeftNothing(tasks active.Tasks) bool {
	if x.IsLoop() || x.IsUndoneForGood() || x.Live > 0 || x.Holds {
		return false
	}
	for i := range x.Group {
		if tasks.Find(x.PartID(0, i)) != nil {
			return false
		}
	}
	return true
}

// TakenByStep refuses a command because a task of another step has an ID that it needs.
func TakenByStep(t *record.Task) record.Result {
	return record.Refuse(record.Conflict, "task %s belongs to another step: use another ID for this step", t.ID)
}

// WithMovedPart returns the step on which GroupAllowed checks the group names. That is x, unless
// the step has begun in one namespace (Progress.Alone) which now has a position beyond the old
// group. The result is then a copy in which the part has moved to that position. For example, a
// user tries a step in c2, and then repeats it in c{0..3}. The part in c2 has the ID of the step
// itself, without a position, so it can move to position 2, and does not run twice.
func (x *Step) WithMovedPart(names []string) *Step {
	to := slices.Index(names, x.Group[x.AloneAt])
	if !x.Alone || to < len(x.Group) {
		return x
	}
	moved := &Step{ID: x.ID, Progress: x.Progress, Live: x.Live}
	moved.Group = slices.Concat(x.Group, names[len(x.Group):])
	moved.Group[x.AloneAt] = names[x.AloneAt]
	moved.Members = make([]MemberFlags, len(names))
	copy(moved.Members, x.Members)
	moved.MovePart(to)
	return moved
}

// MovePart moves the part with the step's own ID, and the messages that wait for that part.
func (x *Step) MovePart(to int) {
	from := int(x.AloneAt)
	x.AloneAt = uint64(to)
	x.Members[from], x.Members[to] = x.Members[to], x.Members[from]
	if messages := x.buffered[from]; messages != nil {
		delete(x.buffered, from)
		x.buffered[to] = messages
	}
}

// GroupAllowed checks that a repeated step gives no namespace a second part, and adopts no task.
func (x *Step) GroupAllowed(names []string, tasks active.Tasks) record.Result {
	isShorter := len(names) < len(x.Group)
	for i, name := range names[:min(len(names), len(x.Group))] {
		if name != x.Group[i] && (isShorter || !x.isVacant(i, tasks)) {
			return record.Refuse(record.Conflict, "step %s exists, but its task %s belongs to %s: name the namespaces as the step did, "+
				"and use another ID only for new work", x.ID, x.PartID(0, i), x.Group[i])
		}
	}
	for i := range names {
		if i < len(x.Members) && x.Members[i]&PartSucceeded != 0 {
			continue
		}
		if t := tasks.Find(x.PartID(0, i)); t.IsOfOtherStep(x.ID) { // it has taken the ID of a missing part
			return TakenByStep(t)
		}
	}
	return record.Result{Code: record.OK}
}

// isVacant reports whether nothing of a plain step refers to a position.
func (x *Step) isVacant(position int, tasks active.Tasks) bool {
	return x.Live == 0 && x.Members[position]&^partExpected == 0 && tasks.Find(x.PartID(0, position)) == nil
}

// ExpectAgain records whether the client of a repeated step will submit the part for a position.
func (x *Step) ExpectAgain(position int, isResumed bool, tasks active.Tasks) {
	t := tasks.Find(x.PartID(0, position))
	if t == nil && !isResumed { // a part that has expired or was removed runs again
		x.Members[position] &^= PartSucceeded
	}
	if x.Members[position]&PartSucceeded != 0 {
		return
	}
	hasFailed := t != nil && (t.State == record.Failed || t.State == record.Cancelled)
	isReplaced := isResumed && hasFailed
	x.Expect(position, t == nil || isReplaced)
}

// BeginResume lets State.resumeTasks run the failed tasks of the step again, from the first one on.
// order is the present Counters.Order.
func (x *Step) BeginResume(order uint64) {
	x.Resumed, x.ResumeFrom, x.Trace.RevivesOnly = order, 1, false
}

// FailedIDs returns the IDs of at most limit failed and cancelled tasks of a step, beginning with
// the one whose StepLink.Sent is from.
func FailedIDs(l active.Tasks, x *Step, from uint64, limit int) (ids []string) {
	l.Records().Scan(record.FailuresOfStep(x.Serial), record.StepFailureKey(x.Serial, from), func(_ string, b []byte) bool {
		// The first byte is the format.
		ids = append(ids, string(b[1:]))
		return len(ids) < limit
	})
	return ids
}

// FailedInStep returns at most limit failed tasks of a step, in the order of StepLink.Sent.
func FailedInStep(l active.Tasks, x *Step, from uint64, limit int) (list []*record.Task) {
	for _, id := range FailedIDs(l, x, from, limit) {
		list = append(list, l.Find(id))
	}
	return list
}

// ContinuesCheckpoint reports whether the failed part of a loop runs again with its checkpoint.
// Such a part keeps its body. So corrected code or other arguments need a new part, which starts
// from the beginning.
func (x *Step) ContinuesCheckpoint(t *record.Task, checkpoints *blobs.Checkpoints, level uint64) bool {
	return checkpoints.Has(t.ID) && (level < since.CorrectedParts || bytes.Equal(t.ReadBody(), x.Task.Body))
}

// NeededByLoop refuses the removal of a failed task for which a loop waits.
func (l *Store) NeededByLoop(t *record.Task, level uint64) record.Result {
	const text = `loop %s cannot continue without task %s: retry the task, or end the loop with "farm task remove %[1]s"`
	switch {
	case l.StandsForMessage(t):
	case level < since.SkippedMessages, t.IsPart(), l.IsSpoilt(t) && level >= since.DefaultStoreIntervals:
		return record.Refuse(record.Conflict, text, t.Link().ID, t.ID)
	case l.IsSpoilt(t):
		return record.Refuse(record.Conflict, text+"; to lose only this message, first resume the loop without --store-every", t.Link().ID, t.ID)
	}
	return record.Refuse(record.Conflict, text+`; to lose this message for good and continue, remove it by its ID with --force`, t.Link().ID, t.ID)
}

// UncountFailure lets a loop continue without a finished task that is being removed.
func (l *Store) UncountFailure(t *record.Task, now int64) {
	if t.StallsLoop() {
		l.StepOf(t).Failed--
		l.StepEvent(t, now)
	}
}

// RoundsAt returns the counters of a loop for the receipt at a position.
func (x *Step) RoundsAt(position int) ledger.Rounds {
	return ledger.Rounds{Done: x.Done, Place: uint64(position), Members: uint64(len(x.Group)), Agreed: x.Agreed,
		// A torn namespace can show a part of the next round.
		IsTorn: x.Round > x.Done && !x.StoreInterval.CanBeLost()}
}

// Owns reports whether a receipt belongs to the loop x, or at least shows the same complete rounds.
func (x *Step) Owns(r *ledger.Receipt) bool {
	return r.Order == x.Serial || (r.Rounds.Done == x.Done && x.Round == x.Done && !r.Rounds.IsTorn)
}
