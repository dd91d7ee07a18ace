package scheduler

import (
	"bytes"
	"cmp"
	"slices"

	"farm/internal/work/source"
)

// A message has the program of its sender, and its own options. A plain retry would therefore fail
// for ever if the receiver has a bug, or needs more memory. So a resumption gives the failed
// messages the program and the options of its command. It tries each task once. A task that cannot
// run again stays failed, and the client reports it.

// failuresPerScan is the number of failed tasks that a step reads at once.
const failuresPerScan = 16

func (x *stepRecord) beginResume(order uint64) {
	x.resumed, x.resumeFrom, x.trace.revivesOnly = order, 1, false
}

// resumeTasks lets a portion of the failed tasks run again.
func (s *State) resumeTasks(x *stepRecord) {
	actor := s.access.actor
	s.access.actor = x.by // any command can continue the resumption
	defer func() { s.access.actor = actor }()
	for x.resumeFrom != 0 && s.mayDo(stepping) {
		list := s.tasks.failedInStep(x, x.resumeFrom, failuresPerScan)
		x.resumeFrom = 0
		for _, t := range list {
			if t.link().sent > x.resumed || !s.mayDo(stepping) {
				break
			}
			x.resumeFrom = t.link().sent + 1
			s.entry.spend(stepping, t)
			s.resumeFailed(x, t)
		}
	}
}

func (s *State) resumeFailed(x *stepRecord, t *TaskRecord) {
	switch {
	case t.isPart() && !x.isLoop(): // the client replaces it
	case x.trace.revivesOnly:
		if t.hasMissedPart() && s.permitsWork(x.by, &Retry{ID: t.ID}).Code == OK && s.retryAllowed(t).Code == OK {
			s.retention.removeRetained(t)
			s.revive(t, "")
		}
	case s.steps.isSpoilt(t):
		s.steps.repairSpoilt(t, &s.retention, s.moment())
	case t.isPart() && !x.continuesCheckpoint(t, &s.checkpoints, s.Level):
		part, r := s.partOf(x, int(t.link().sender))
		if r.Code != OK {
			x.refusal, x.refused = r.Detail, true
			return
		}
		s.retention.forgetFinished(t, s.moment())
		x.failed--
		part.attempts = t.Attempt // a repeated report of the failure must not pass for a new one
		s.createPart(x, part)
	case s.retention.isReplyToRemoved(t) && s.permitsWork(x.by, &RemoveTask{ID: t.ID}).Code == OK:
		s.discard(&RemoveTask{ID: t.ID})
	case s.permitsWork(x.by, &Retry{ID: t.ID}).Code == OK && s.retryAllowed(t).Code == OK:
		s.retention.removeRetained(t)
		s.reviseMessage(x, t)
		s.revive(t, "")
	}
}

// continuesCheckpoint reports whether the failed part of a loop runs again with its checkpoint. Such a
// part keeps its body. So corrected code or other arguments need a new part, which starts from the beginning.
func (x *stepRecord) continuesCheckpoint(t *TaskRecord, checkpoints *checkpointList, level uint64) bool {
	return checkpoints.has(t.ID) && (level < correctedParts || bytes.Equal(t.ReadBody(), x.task.Body))
}

// isReplyToRemoved reports whether a failed task is the reply to an object that has been removed.
// It must never run, so a step that waited for its retry could never continue.
func (r *retentionStore) isReplyToRemoved(t *TaskRecord) bool {
	return t.Source() == source.Reply && !r.ties().holds(t)
}

// skipMessage removes a message that can never succeed, such as one to a misspelt name. t can be nil.
func (s *State) skipMessage(t *TaskRecord) Result {
	switch {
	case t != nil && s.steps.standsForMessage(t):
		s.steps.of(t).stretch.catchUp.isSkipped = true
		s.steps.repairSpoilt(t, &s.retention, s.moment())
		return Result{Code: OK}
	case t == nil || !t.stallsLoop() || t.isPart():
		return refuse(NotFound, "no loop waits for such a message")
	case s.steps.isSpoilt(t): // the repeated rounds would send it again
		return s.steps.neededByLoop(t, s.Level)
	case s.retention.keptForReply(t):
		return neededByReply(t)
	}
	return s.discardFailed(t)
}

// neededByLoop refuses the removal of a failed task for which a loop waits.
func (l *stepStore) neededByLoop(t *TaskRecord, level uint64) Result {
	const text = `loop %s cannot continue without task %s: retry the task, or end the loop with "farm task remove %[1]s"`
	switch {
	case l.standsForMessage(t):
	case level < skippedMessages, t.isPart(), l.isSpoilt(t) && level >= defaultStretches:
		return refuse(Conflict, text, t.link().id, t.ID)
	case l.isSpoilt(t):
		return refuse(Conflict, text+"; to lose only this message, first resume the loop without --store-every", t.link().id, t.ID)
	}
	return refuse(Conflict, text+`; to lose this message for good and continue, remove it by its ID with --force`, t.link().id, t.ID)
}

// uncountFailure lets a loop continue without a finished task that is being removed.
func (l *stepStore) uncountFailure(t *TaskRecord, now int64) {
	if t.stallsLoop() {
		l.of(t).failed--
		l.stepEvent(t, now)
	}
}

// resumedRequirements returns the requirements of a task that runs again with those of a resumption,
// which can be nil. A message keeps what its sender has asked for, such as the only licence. But it
// loses what the loop or an earlier resumption has lent it, which may be more than any worker has.
func (t *TaskRecord) resumedRequirements(given *Requirements, level uint64) *Requirements {
	own := t.sending().requires
	if !t.sending().knowsSender() && !t.link().inLoop { // only a loop can have lent them
		own = t.Options.Requires
	}
	if level < keptResources || own == nil || given == nil {
		return cmp.Or(given, t.Options.Requires)
	}
	return own.atLeast(given)
}

// reviseMessage gives a task the program of its step, and those options that the step states.
func (s *State) reviseMessage(x *stepRecord, t *TaskRecord) {
	from, o := x.task, t.Options
	if t.Namespace != "" {
		t.Timeout = max(from.Timeout, t.Timeout)
		x.lendRetries(t, s.Level)
		t.borrowRetries(from.Retries, s.Level)
		o.Requires = t.resumedRequirements(from.Options.Requires, s.Level)
	}
	hasCodeOfStep := o.hasProgram() && (o.sentFrom == "" || s.DeploymentOf(o.sentFrom) == nil)
	if !hasCodeOfStep || !from.Options.hasProgram() {
		return
	}
	attached := *from.Options.Attached
	attached.Input, attached.PlainInput = o.Attached.Input, o.Attached.PlainInput
	s.blobs.hold(&attached)
	s.blobs.release(o.Attached, s.Clock)
	o.Attached = &attached

	o.Needs = slices.DeleteFunc(slices.Clone(o.Needs), belongsToCode)
	for _, need := range s.withProgram(from, nil).Options.Needs {
		if belongsToCode(need) {
			o.Needs = append(o.Needs, need)
		}
	}
	slices.Sort(o.Needs)
	if t.By != x.by { // the code must not get the rights of another token, which has chosen the arguments
		t.By = x.by
		o.outsiders |= outsiderChose
	}
}
