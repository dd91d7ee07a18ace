package scheduler

import (
	"bytes"
	"slices"

	"farm/internal/work/group"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// OpenStep opens a loop, or a plain step: a step without rounds, whose client submits the parts
// itself. A client repeats its OpenStep after any interruption, so the ID of the command often
// names a step that exists. State.openStep tells the cases apart. This file has the checks for a
// new ID, the repetition of a loop and of a plain step, and the resumption of their failed tasks.

// claimIDs chooses the IDs of a new step's parts, and checks that they are free.
//
// A client's command for one namespace submits a single task without a step, unless the client
// waits for messages. Both forms of the command must find the same task, so the only part then has
// the ID of the step itself. But "round1-2" can be both a step and a part of the step "round1", and
// the new step never adopts such a part of another step.
func (s *State) claimIDs(cmd *record.OpenStep, step *loops.Step) record.Result {
	namesake := s.retention.HolderOf(cmd.ID, s.Level) // the task with the step's own ID
	// An earlier run of the command may have submitted a single task. Watched means that the client
	// waits for messages.
	mayBeSingle := (cmd.Watched || cmd.Resume) && !group.IsGeneratedStep(cmd.ID)
	switch {
	// A loop replaces no task's record, and that record would hide the loop.
	case step.IsLoop() && s.Task(cmd.ID) != nil:
		return record.Refuse(record.Conflict, "there is a task %s: use another ID for the loop", cmd.ID)
	case step.IsLoop() && cmd.Resume:
		return record.Refuse(record.NotFound, "there is no loop %s to resume: check its ID", cmd.ID)
	case step.IsLoop():
		return record.Result{Code: record.OK}
	case mayBeSingle && namesake != nil && !namesake.IsOfOtherStep(cmd.ID) && slices.Contains(cmd.Group, namesake.Namespace):
		return record.Result{Code: record.Duplicate} // an earlier command has submitted the single task
	}
	for i := range step.Group {
		id := step.PartID(0 /* round */, i)
		switch holder := s.retention.HolderOf(id, s.Level); {
		case s.steps.HasOpenLoop(id):
			return refuseLoopID(id)
		case holder.IsOfOtherStep(cmd.ID):
			return loops.RefuseTakenID(holder)
		case holder != nil:
			// An earlier client or level has begun the step without a record.
			return record.Result{Code: record.Duplicate}
		}
		if group.IsGeneratedStep(cmd.ID) && !cmd.Resume { // nobody else has such IDs, so one check is enough
			break
		}
	}
	// If the step is alone, its only part gets the ID of the step.
	step.Alone = mayBeSingle && namesake == nil && len(cmd.Group) == 1
	return record.Result{Code: record.OK}
}

func refuseLoopID(id string) record.Result {
	return record.Refuse(record.Conflict, "%s is the ID of a loop: repeat the loop's command with --rounds (Rounds), or use another ID for other work", id)
}

func stepsUnsupported() record.Result {
	return record.Refuse(record.Invalid, "the farm records steps only from feature level %d on", since.RecordedSteps)
}

// stepTaskAllowed checks the task of the command as a part of the first namespace.
func (s *State) stepTaskAllowed(cmd *record.OpenStep) record.Result {
	if cmd.Task == nil {
		return record.Result{Code: record.OK}
	}
	part := cmd.Task.AsStepTask().In(cmd.ID, cmd.Group[0])
	return record.FirstRefusal(s.deployments.OwnCodeAllowed(part), s.submitAllowed(part, nil /* parent */, nil /* batch */))
}

// setStepTask gives an open step the task and the token of the current command. They always change
// together, so no token lends its rights to the code of another.
func (s *State) setStepTask(step *loops.Step, task *record.Submit) {
	s.blobs.Hold(task.Options.AttachedOrNil())
	step.ReleaseCode(&s.blobs, s.Clock)
	step.Shared = step.Shared || step.By != s.access.Actor // from now on, it can have tasks of several tokens
	step.Task = task.AsStepTask()
	step.Holds = true
	step.By = s.access.Actor
	s.steps.Define(step)
}

// repeatLoop continues a stopped loop, resumes a failed one, or adds rounds.
func (s *State) repeatLoop(cmd *record.OpenStep, step *loops.Step) record.Result {
	task := cmd.Task.AsStepTask()
	hasSameCode := bytes.Equal(step.Task.Body, task.Body) && s.deployments.SameKindAndFiles(task, step.Task.Options)
	// A halted loop has failed, or stands between two rounds. Only then can its code change.
	isHalted := step.NeedsRepair() || (step.Round == step.Done && !step.IsPausing())
	switch {
	case !slices.Equal(cmd.Group, step.Group):
		return record.Refuse(record.Conflict, "loop %s exists with other namespaces: name them as the loop did, and use another ID only for new work", step.ID)
	case !hasSameCode && (!cmd.Resume || !isHalted):
		return record.Refuse(record.Conflict, "loop %s exists with other code: only --resume (Resume) changes the code, after a failure or a stop", step.ID)
	case cmd.Rounds < step.ReachedRound(s.Level):
		return record.Refuse(record.Conflict, "loop %s has reached round %d, so it cannot end after round %d", step.ID, step.ReachedRound(s.Level), cmd.Rounds)
	}
	// Agreed means that all namespaces have voted to stop.
	hasEnded := step.Agreed || (step.HasSucceeded() && cmd.Rounds == step.Rounds)
	if r := s.steps.VariablesAllowRepeat(step, hasEnded, &s.namespaces, s.Level); r.Code != record.OK {
		return r
	}
	switch {
	case hasEnded, step.NeedsRepair() && !cmd.Resume:
		return record.Result{Code: record.Duplicate}
	case s.Task(step.ID) != nil: // it has come while the loop was closed
		return record.Refuse(record.Conflict, "a task has taken the ID of loop %s: to continue the loop, remove that task", step.ID)
	}
	if r := record.FirstRefusal(s.steps.CheckCapacity(step), s.stepTaskAllowed(cmd)); r.Code != record.OK {
		return r
	}
	// A loop that is not halted keeps its task, so the new StoreEvery must suit that task.
	if r := loops.StoreEveryAllowed(cmd, step.Task, s.Level); r.Code != record.OK && !isHalted {
		return r
	}

	// The command is accepted.
	s.steps.Reopen(step, s.Clock)
	loops.MarkResets(&s.namespaces, step) // records the members that were set, restored or removed since
	// Only the leader of release 0.11 reads HadStoreEvery.
	recordsLoss := s.Level >= since.LastingArguments && s.Level < since.LentToMessages
	losesStoreEvery := step.StoreInterval.StatedStoreEvery() != 0 && cmd.StoreEvery == 0
	if losesStoreEvery && recordsLoss {
		step.HadStoreEvery = true
	}
	step.Rounds = cmd.Rounds
	step.Stopping = false
	if s.Level >= since.RestartedScripts {
		s.Order++
		step.Continued = s.Order
	}
	if isHalted {
		step.Refusal, step.Refused = "", false
		s.setStepTask(step, task)
		step.BeginResume(s.Order) // its failed tasks run again
		step.StoreInterval.ForgetCode()
	}
	step.StoreInterval.SetStoreEvery(cmd.StoreEvery, step.Task, s.Level)
	return record.Result{Code: record.OK}
}

// RetryOfLoop returns the command that continues a stopped or failed loop with its own code and
// options. by is the token of the client. That command gives the loop its token, so only the loop's
// owner may use it: the code of a user must not get the rights of an administrator who retries it.
func (s *State) RetryOfLoop(id, by string) (*record.OpenStep, record.Result) {
	step := s.steps.Find(id)
	if step == nil || !step.IsLoop() || !loops.SeesStep(s.Token(by), step) {
		return nil, record.Refuse(record.NotFound, "there is no loop %.200s", id)
	}
	isOwner := step.By == "" || s.access.Tokens.OwnerOf(step.By) == by
	switch {
	case step.IsUndoneForGood():
		return nil, record.Refuse(record.Conflict, "loop %s was undone, so it cannot continue", id)
	case step.HasSucceeded():
		return nil, record.Refuse(record.Conflict, "loop %s has succeeded: only failed and stopped loops can be retried", id)
	case !isOwner:
		return nil, record.Refuse(record.Denied, "loop %s belongs to another token: use that token, or repeat the loop's command with --id %[1]s", id)
	case !step.Holds && step.Task.Options.AttachedOrNil() != nil:
		return nil, record.Refuse(record.Conflict, "loop %s has been stopped for so long that farm has released its program and files: "+
			"repeat its command with --id %[1]s", id)
	}
	cmd := &record.OpenStep{ID: id, Group: step.Group, Resume: true, Rounds: step.Rounds, Task: step.Task.AsStepTask(), StoreEvery: step.StoreInterval.StatedStoreEvery()}
	return cmd, record.Result{Code: record.OK}
}

// repeatStep lets a plain step expect its missing parts again. Its group can grow at the end,
// and a name can change where the step has left nothing, as after a typo.
func (s *State) repeatStep(cmd *record.OpenStep, step *loops.Step) record.Result {
	members := cmd.Group
	first := 0 // the command concerns the positions from first on
	if step.Alone && len(members) == 1 && members[0] == step.Group[step.AloneAt] {
		// The step has begun in this one namespace, and the command concerns only that position.
		members = step.Group[:step.AloneAt+1]
		first = int(step.AloneAt)
	}
	// The part of a step that has begun in one namespace can get another position in a larger
	// group.
	moved := step.WithMovedPart(members) // a copy if the part moves
	if r := moved.GroupAllowed(members, s.tasks); r.Code != record.OK {
		return r
	}
	if r := record.FirstRefusal(s.steps.CheckCapacity(step), s.stepTaskAllowed(cmd)); r.Code != record.OK {
		return r
	}
	s.steps.Reopen(step, s.Clock)
	loops.MarkResets(&s.namespaces, step)
	if added := len(members) - len(step.Group); added >= 0 && !slices.Equal(members, step.Group) {
		step.Group = members
		step.Members = append(step.Members, make([]loops.MemberFlags, added)...)
		step.MovePart(int(moved.AloneAt))
		s.steps.Define(step)
	}
	step.Sealed, step.Undone = false, false
	for position := first; position < len(members); position++ {
		s.removeInterruptedPart(step, position)
		step.ExpectAgain(position, cmd.Resume, s.tasks)
	}
	if step.Parts == 0 && len(members) == len(step.Group) { // otherwise a cancelled part can be left
		step.Interrupted = false
	}
	if cmd.Task != nil { // the command resumes the failed messages with this code and these options
		step.Loan.Follow(cmd.Task, s.Level)
		s.setStepTask(step, cmd.Task)
		step.BeginResume(s.Order)
	} else if s.steps.HoldsBackMessages(step) && step.Trace.HasSent && step.ResumeFrom == 0 {
		// Messages that have failed for lack of a part run again, and no others.
		step.BeginResume(s.Order)
		step.Trace.RevivesOnly = true
	}
	return record.Result{Code: record.OK}
}

// removeInterruptedPart frees the ID of a part that the step's own client has cancelled, so that a
// script gets past its setup after Ctrl-C. A part with a checkpoint waits for a resumption, which
// keeps it. A part that must not run twice waits too, because only the user can find out its
// effects.
func (s *State) removeInterruptedPart(step *loops.Step, position int) {
	if !step.Interrupted {
		return
	}
	task := s.Task(step.PartID(0 /* round */, position))
	if task == nil || task.State != record.Cancelled || s.HasCheckpoint(task.ID) {
		return
	}
	if s.Level >= since.UnrepeatedParts && task.MustNotRepeat() {
		return
	}
	if removal := (&record.RemoveTask{ID: task.ID}); s.permitsWork(s.access.Actor, removal).Code == record.OK {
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
func (s *State) resumeTasks(step *loops.Step) {
	actor := s.access.Actor
	// Any command can continue the resumption, but it needs the rights of the step's token.
	s.access.Actor = step.By
	defer func() { s.access.Actor = actor }()
	// ResumeFrom is the StepLink.Sent of the next failed task, or 0.
	for step.ResumeFrom != 0 && s.hasBudgetFor(record.Stepping) {
		failed := loops.FailedInStep(s.tasks, step, step.ResumeFrom, failuresPerScan)
		step.ResumeFrom = 0
		for _, task := range failed {
			// Stop at a task that is newer than the resumption.
			if task.Link().Sent > step.Resumed || !s.hasBudgetFor(record.Stepping) {
				break
			}
			step.ResumeFrom = task.Link().Sent + 1
			s.entryWork.Spend(record.Stepping, task)
			s.resumeFailed(step, task)
		}
	}
}

// resumeFailed lets one failed task of a resumed step run again, in the way that suits it.
func (s *State) resumeFailed(step *loops.Step, task *record.Task) {
	if task.IsPart() && !step.IsLoop() { // the client of a plain step replaces its parts
		return
	}
	mayRetry := func() bool {
		return s.permitsWork(step.By, &record.Retry{ID: task.ID}).Code == record.OK && s.retryAllowed(task).Code == record.OK
	}
	switch {
	case step.Trace.RevivesOnly: // only messages that have failed for lack of a part run again
		if task.HasMissedPart() && mayRetry() {
			s.retention.RemoveRetained(task)
			s.revive(task, "" /* retryID */)
		}
	case s.steps.IsSpoilt(task): // it has failed in a lost store interval, so the loop repeats the round
		s.retention.ForgetSpoilt(task, s.moment())
	case task.IsPart() && !step.ContinuesCheckpoint(task, &s.checkpoints, s.Level):
		// A new part with the present code replaces the failed one.
		part, r := s.partOf(step, int(task.Link().Sender)) // the Sender of a part is its own position
		if r.Code != record.OK {
			step.Refusal, step.Refused = r.Detail, true
			return
		}
		s.retention.ForgetFinished(task, s.moment())
		step.Failed--
		part.Attempts = task.Attempt // a repeated report of the failure must not pass for a new one
		s.createPart(step, part)
	case s.retention.IsReplyToRemoved(task) && s.permitsWork(step.By, &record.RemoveTask{ID: task.ID}).Code == record.OK:
		s.removeTask(&record.RemoveTask{ID: task.ID}) // the object that wanted the reply is gone
	case mayRetry():
		s.retention.RemoveRetained(task)
		s.reviseMessage(step, task)
		s.revive(task, "" /* retryID */)
	}
}

// reviseMessage gives a task the program of its step, and those options that the step states.
func (s *State) reviseMessage(step *loops.Step, message *record.Task) {
	stepTask, options := step.Task, message.Options
	if message.Namespace != "" {
		message.Timeout = max(stepTask.Timeout, message.Timeout)
		step.LendRetries(message, s.Level)
		message.BorrowRetries(stepTask.Retries, s.Level)
		options.Requires = message.ResumedRequirements(stepTask.Options.Requires, s.Level)
	}
	// A deployed method sends its messages with the deployment's code, and not with the step's.
	hasCodeOfStep := options.HasProgram() && (options.SentFrom == "" || s.DeploymentOf(options.SentFrom) == nil)
	if !hasCodeOfStep || !stepTask.Options.HasProgram() {
		return
	}
	attached := *stepTask.Options.Attached
	// The message keeps its arguments.
	attached.Input, attached.PlainInput = options.Attached.Input, options.Attached.PlainInput
	s.blobs.Hold(&attached)
	s.blobs.Release(options.Attached, s.Clock)
	options.Attached = &attached

	// Replace the architecture and the grants too.
	options.Needs = slices.DeleteFunc(slices.Clone(options.Needs), record.BelongsToCode)
	for _, need := range s.withProgram(stepTask, nil /* parent */).Options.Needs {
		if record.BelongsToCode(need) {
			options.Needs = append(options.Needs, need)
		}
	}
	slices.Sort(options.Needs)
	if message.By != step.By { // the code must not get the rights of another token, which has chosen the arguments
		message.By = step.By
		options.Outsiders |= record.OutsiderChose
	}
}

// skipMessage removes a failed message of a loop that can never succeed, such as one to a misspelt
// name. The argument is nil if no task has the ID that the client has named.
func (s *State) skipMessage(message *record.Task) record.Result {
	switch {
	case message != nil && s.steps.StandsForMessage(message):
		// The task only stands for a message that has failed in a lost store interval.
		s.steps.StepOf(message).SkipFailure()
		s.retention.ForgetSpoilt(message, s.moment())
		return record.Result{Code: record.OK}
	case message == nil || !message.StallsLoop() || message.IsPart():
		return record.Refuse(record.NotFound, "no loop waits for such a message")
	case s.steps.IsSpoilt(message): // the repeated rounds would send it again
		return s.steps.NeededByLoop(message, s.Level)
	case s.retention.KeptForReply(message):
		return refuseNeededByReply(message)
	}
	return s.removeFinished(message)
}
