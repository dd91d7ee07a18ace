package scheduler

import (
	"bytes"
	"slices"

	"farm/internal/work/group"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A client repeats its OpenStep after any interruption, so the ID of the command often names a step
// that exists. State.openStep tells the cases apart. This file has the checks for a new ID, the
// repetition of a loop and of a plain step, and the resumption of their failed tasks.

// claimIDs chooses the IDs of a new step's parts, and checks that they are free.
//
// A command for one namespace submits a single task unless it waits for messages. Both forms must
// find the same task, so the part then has the ID of the step. But "round1-2" can be both a step
// and a part of the step "round1", and such a part is never adopted.
func (s *State) claimIDs(c *record.OpenStep, x *loops.Step) record.Result {
	namesake := s.retention.HolderOf(c.ID, s.Level) // the task with the step's own ID
	// A command for one namespace may have submitted a single task.
	mayBeSingle := (c.Watched || c.Resume) && !group.IsGeneratedStep(c.ID)
	switch {
	// A loop replaces no task's record, and that record would hide the loop.
	case x.IsLoop() && s.Task(c.ID) != nil:
		return record.Refuse(record.Conflict, "there is a task %s: use another ID for the loop", c.ID)
	case x.IsLoop() && c.Resume:
		return record.Refuse(record.NotFound, "there is no loop %s to resume: check its ID", c.ID)
	case x.IsLoop():
		return record.Result{Code: record.OK}
	case mayBeSingle && namesake != nil && !namesake.IsOfOtherStep(c.ID) && slices.Contains(c.Group, namesake.Namespace):
		return record.Result{Code: record.Duplicate} // an earlier command has submitted the single task
	}
	for i := range x.Group {
		id := x.PartID(0, i) // a plain step has no rounds
		switch t := s.retention.HolderOf(id, s.Level); {
		case s.steps.HasOpenLoop(id):
			return takenByLoop(id)
		case t.IsOfOtherStep(c.ID):
			return loops.TakenByStep(t)
		case t != nil:
			// An earlier client or level has begun the step without a record.
			return record.Result{Code: record.Duplicate}
		}
		if group.IsGeneratedStep(c.ID) && !c.Resume { // nobody else has such IDs
			break
		}
	}
	// If the step is alone, its only part gets the ID of the step.
	x.Alone = mayBeSingle && namesake == nil && len(c.Group) == 1
	return record.Result{Code: record.OK}
}

func takenByLoop(id string) record.Result {
	return record.Refuse(record.Conflict, "%s is the ID of a loop: repeat the loop's command with --rounds (Rounds), or use another ID for other work", id)
}

func noSteps() record.Result {
	return record.Refuse(record.Invalid, "the farm records steps only from feature level %d on", since.RecordedSteps)
}

// stepTaskAllowed checks the task of the command as a part of the first namespace.
func (s *State) stepTaskAllowed(c *record.OpenStep) record.Result {
	if c.Task == nil {
		return record.Result{Code: record.OK}
	}
	part := c.Task.AsStepTask().In(c.ID, c.Group[0])
	return record.FirstRefusal(s.deployments.OwnCodeAllowed(part), s.submitAllowed(part, nil, nil))
}

// setStepTask gives an open step the task and the token of the current command. They always change
// together, so no token lends its rights to the code of another.
func (s *State) setStepTask(x *loops.Step, task *record.Submit) {
	s.blobs.Hold(task.Options.AttachedOrNil())
	x.ReleaseCode(&s.blobs, s.Clock)
	x.Shared = x.Shared || x.By != s.access.Actor // from now on, it can have tasks of several tokens
	x.Task, x.Holds, x.By = task.AsStepTask(), true, s.access.Actor
	s.steps.Define(x)
}

// repeatLoop continues a stopped loop, resumes a failed one, or adds rounds.
func (s *State) repeatLoop(c *record.OpenStep, x *loops.Step) record.Result {
	task := c.Task.AsStepTask()
	isSame := bytes.Equal(x.Task.Body, task.Body) && s.deployments.SameKindAndFiles(task, x.Task.Options)
	// A still loop has failed, or stands between two rounds.
	isStill := x.NeedsRepair() || (x.Round == x.Done && !x.IsPausing())
	switch {
	case !slices.Equal(c.Group, x.Group):
		return record.Refuse(record.Conflict, "loop %s exists with other namespaces: name them as the loop did, and use another ID only for new work", x.ID)
	case !isSame && (!c.Resume || !isStill):
		return record.Refuse(record.Conflict, "loop %s exists with other code: only --resume (Resume) changes the code, after a failure or a stop", x.ID)
	case c.Rounds < x.ReachedRound(s.Level):
		return record.Refuse(record.Conflict, "loop %s has reached round %d, so it cannot end after round %d", x.ID, x.ReachedRound(s.Level), c.Rounds)
	}
	// Agreed means that all namespaces have voted to stop.
	hasEnded := x.Agreed || (x.HasSucceeded() && c.Rounds == x.Rounds)
	if r := s.steps.VariablesAllowRepeat(x, hasEnded, &s.namespaces, s.Level); r.Code != record.OK {
		return r
	}
	switch {
	case hasEnded, x.NeedsRepair() && !c.Resume:
		return record.Result{Code: record.Duplicate}
	case s.Task(x.ID) != nil: // it has come while the loop was closed
		return record.Refuse(record.Conflict, "a task has taken the ID of loop %s: to continue the loop, remove that task", x.ID)
	}
	if r := record.FirstRefusal(s.steps.CheckCapacity(x), s.stepTaskAllowed(c)); r.Code != record.OK {
		return r
	}
	if r := loops.StoreEveryAllowed(c, x.Task, s.Level); r.Code != record.OK && !isStill { // the loop keeps its options
		return r
	}
	s.steps.Reopen(x, s.Clock)
	loops.MarkResets(&s.namespaces, x) // records the members that were set, restored or removed since
	// Only the leader of release 0.11 reads HadStoreEvery.
	recordsLoss := s.Level >= since.LastingArguments && s.Level < since.LentToMessages
	if losesStoreEvery := x.StoreInterval.StatedStoreEvery() != 0 && c.StoreEvery == 0; losesStoreEvery && recordsLoss {
		x.HadStoreEvery = true
	}
	x.Rounds, x.Stopping = c.Rounds, false
	if s.Level >= since.RestartedScripts {
		s.Order++
		x.Continued = s.Order
	}
	if isStill {
		x.Refusal, x.Refused = "", false
		s.setStepTask(x, task)
		x.BeginResume(s.Order) // its failed tasks run again
		x.StoreInterval.ForgetCode()
	}
	x.StoreInterval.SetStoreEvery(c.StoreEvery, x.Task, s.Level)
	return record.Result{Code: record.OK}
}

// RetryOfLoop returns the command that continues a stopped or failed loop with its own code and
// options. by is the token of the client. That command gives the loop its token, so only the loop's
// owner may use it: the code of a user must not get the rights of an administrator who retries it.
func (s *State) RetryOfLoop(id, by string) (*record.OpenStep, record.Result) {
	x := s.steps.Find(id)
	if x == nil || !x.IsLoop() || !loops.SeesStep(s.Token(by), x) {
		return nil, record.Refuse(record.NotFound, "there is no loop %.200s", id)
	}
	isOwner := x.By == "" || s.access.Tokens.OwnerOf(x.By) == by
	switch {
	case x.IsUndoneForGood():
		return nil, record.Refuse(record.Conflict, "loop %s was undone, so it cannot continue", id)
	case x.HasSucceeded():
		return nil, record.Refuse(record.Conflict, "loop %s has succeeded: only failed and stopped loops can be retried", id)
	case !isOwner:
		return nil, record.Refuse(record.Denied, "loop %s belongs to another token: use that token, or repeat the loop's command with --id %[1]s", id)
	case !x.Holds && x.Task.Options.AttachedOrNil() != nil:
		return nil, record.Refuse(record.Conflict, "loop %s has been stopped for so long that farm has released its program and files: "+
			"repeat its command with --id %[1]s", id)
	}
	c := &record.OpenStep{ID: id, Group: x.Group, Resume: true, Rounds: x.Rounds, Task: x.Task.AsStepTask(), StoreEvery: x.StoreInterval.StatedStoreEvery()}
	return c, record.Result{Code: record.OK}
}

// repeatStep lets a plain step expect its missing parts again. Its group can grow at the end,
// and a name can change where the step has left nothing, as after a typo.
func (s *State) repeatStep(c *record.OpenStep, x *loops.Step) record.Result {
	names, first := c.Group, 0 // the command concerns the positions from first on
	if x.Alone && len(names) == 1 && names[0] == x.Group[x.AloneAt] {
		// The step has begun in this one namespace.
		names, first = x.Group[:x.AloneAt+1], int(x.AloneAt)
	}
	moved := x.WithMovedPart(names) // x, or a copy in which that part has its new position
	if r := moved.GroupAllowed(names, s.tasks); r.Code != record.OK {
		return r
	}
	if r := record.FirstRefusal(s.steps.CheckCapacity(x), s.stepTaskAllowed(c)); r.Code != record.OK {
		return r
	}
	s.steps.Reopen(x, s.Clock)
	loops.MarkResets(&s.namespaces, x)
	if more := len(names) - len(x.Group); more >= 0 && !slices.Equal(names, x.Group) {
		x.Group, x.Members = names, append(x.Members, make([]loops.MemberFlags, more)...)
		x.MovePart(int(moved.AloneAt))
		s.steps.Define(x)
	}
	x.Sealed, x.Undone = false, false
	for position := first; position < len(names); position++ {
		s.removeInterruptedPart(x, position)
		x.ExpectAgain(position, c.Resume, s.tasks)
	}
	if x.Parts == 0 && len(names) == len(x.Group) { // otherwise a cancelled part can be left
		x.Interrupted = false
	}
	if c.Task != nil {
		x.Loan.Follow(c.Task, s.Level)
		s.setStepTask(x, c.Task)
		x.BeginResume(s.Order)
	} else if s.steps.HoldsBackMessages(x) && x.Trace.HasSent && x.ResumeFrom == 0 {
		// Messages that have failed for lack of a part run again, and no others.
		x.BeginResume(s.Order)
		x.Trace.RevivesOnly = true
	}
	return record.Result{Code: record.OK}
}

// removeInterruptedPart frees the ID of a part that the step's own client has cancelled, so that a
// script gets past its setup after Ctrl-C. A part with a checkpoint waits for a resumption, which
// keeps it. A part that must not run twice waits too, because only the user can find out its
// effects.
func (s *State) removeInterruptedPart(x *loops.Step, position int) {
	if !x.Interrupted {
		return
	}
	t := s.Task(x.PartID(0, position))
	if t == nil || t.State != record.Cancelled || s.HasCheckpoint(t.ID) {
		return
	}
	if s.Level >= since.UnrepeatedParts && t.MustNotRepeat() {
		return
	}
	if removal := (&record.RemoveTask{ID: t.ID}); s.permitsWork(s.access.Actor, removal).Code == record.OK {
		s.removeTask(removal)
	}
}

// A message has the program of its sender, and its own options. A plain retry would therefore fail
// for ever if the receiver has a bug, or needs more memory. So a resumption gives the failed
// messages the program and the options of its command. It tries each task once. A task that cannot
// run again stays failed, and the client reports it.

// failuresPerScan is the number of failed tasks that a step reads at once.
const failuresPerScan = 16

// resumeTasks lets a portion of the failed tasks run again.
func (s *State) resumeTasks(x *loops.Step) {
	actor := s.access.Actor
	// Any command can continue the resumption, but it needs the rights of the step's token.
	s.access.Actor = x.By
	defer func() { s.access.Actor = actor }()
	// ResumeFrom is the StepLink.Sent of the next failed task, or 0.
	for x.ResumeFrom != 0 && s.mayDo(record.Stepping) {
		list := loops.FailedInStep(s.tasks, x, x.ResumeFrom, failuresPerScan)
		x.ResumeFrom = 0
		for _, t := range list {
			// Stop at a task that is newer than the resumption.
			if t.Link().Sent > x.Resumed || !s.mayDo(record.Stepping) {
				break
			}
			x.ResumeFrom = t.Link().Sent + 1
			s.entry.Spend(record.Stepping, t)
			s.resumeFailed(x, t)
		}
	}
}

// resumeFailed lets one failed task of a resumed step run again, in the way that suits it.
func (s *State) resumeFailed(x *loops.Step, t *record.Task) {
	switch {
	case t.IsPart() && !x.IsLoop(): // the client replaces it
	case x.Trace.RevivesOnly: // only messages that have failed for lack of a part run again
		if t.HasMissedPart() && s.permitsWork(x.By, &record.Retry{ID: t.ID}).Code == record.OK && s.retryAllowed(t).Code == record.OK {
			s.retention.RemoveRetained(t)
			s.revive(t, "")
		}
	case s.steps.IsSpoilt(t): // it has failed in a lost store interval, so the loop repeats the round
		s.retention.ForgetSpoilt(t, s.moment())
	case t.IsPart() && !x.ContinuesCheckpoint(t, &s.checkpoints, s.Level):
		part, r := s.partOf(x, int(t.Link().Sender)) // the Sender of a part is its own position
		if r.Code != record.OK {
			x.Refusal, x.Refused = r.Detail, true
			return
		}
		s.retention.ForgetFinished(t, s.moment())
		x.Failed--
		part.Attempts = t.Attempt // a repeated report of the failure must not pass for a new one
		s.createPart(x, part)
	case s.retention.IsReplyToRemoved(t) && s.permitsWork(x.By, &record.RemoveTask{ID: t.ID}).Code == record.OK:
		s.removeTask(&record.RemoveTask{ID: t.ID})
	case s.permitsWork(x.By, &record.Retry{ID: t.ID}).Code == record.OK && s.retryAllowed(t).Code == record.OK:
		s.retention.RemoveRetained(t)
		s.reviseMessage(x, t)
		s.revive(t, "")
	}
}

// reviseMessage gives a task the program of its step, and those options that the step states.
func (s *State) reviseMessage(x *loops.Step, t *record.Task) {
	from, o := x.Task, t.Options
	if t.Namespace != "" {
		t.Timeout = max(from.Timeout, t.Timeout)
		x.LendRetries(t, s.Level)
		t.BorrowRetries(from.Retries, s.Level)
		o.Requires = t.ResumedRequirements(from.Options.Requires, s.Level)
	}
	// A deployed method sends its messages with the deployment's code, and not with the step's.
	hasCodeOfStep := o.HasProgram() && (o.SentFrom == "" || s.DeploymentOf(o.SentFrom) == nil)
	if !hasCodeOfStep || !from.Options.HasProgram() {
		return
	}
	attached := *from.Options.Attached
	// The message keeps its arguments.
	attached.Input, attached.PlainInput = o.Attached.Input, o.Attached.PlainInput
	s.blobs.Hold(&attached)
	s.blobs.Release(o.Attached, s.Clock)
	o.Attached = &attached

	// Replace the architecture and the grants too.
	o.Needs = slices.DeleteFunc(slices.Clone(o.Needs), record.BelongsToCode)
	for _, need := range s.withProgram(from, nil).Options.Needs {
		if record.BelongsToCode(need) {
			o.Needs = append(o.Needs, need)
		}
	}
	slices.Sort(o.Needs)
	if t.By != x.By { // the code must not get the rights of another token, which has chosen the arguments
		t.By = x.By
		o.Outsiders |= record.OutsiderChose
	}
}

// skipMessage removes a message that can never succeed, such as one to a misspelt name. t can be
// nil.
func (s *State) skipMessage(t *record.Task) record.Result {
	switch {
	case t != nil && s.steps.StandsForMessage(t):
		// t records the failure of a message in a lost store interval.
		s.steps.StepOf(t).SkipFailure()
		s.retention.ForgetSpoilt(t, s.moment())
		return record.Result{Code: record.OK}
	case t == nil || !t.StallsLoop() || t.IsPart():
		return record.Refuse(record.NotFound, "no loop waits for such a message")
	case s.steps.IsSpoilt(t): // the repeated rounds would send it again
		return s.steps.NeededByLoop(t, s.Level)
	case s.retention.KeptForReply(t):
		return neededByReply(t)
	}
	return s.removeFinished(t)
}
