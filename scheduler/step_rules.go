package scheduler

import (
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// These are the command specs of steps and loops, and the checks of their tokens. The type rules
// explains the fields. A plain step is one without rounds.

var openStepRules = rules[*record.OpenStep]{
	needsRight:     mayRun[*record.OpenStep],
	checkPatterns:  (*State).coversOpenStep,
	startsWork:     (*State).workOfOpenStep,
	lendsRights:    no, // the task and the token of a step change together
	needsDisk:      (*State).isNewStep,
	needsMemory:    (*State).openStepWaits,
	holdsFiles:     ruleChecksFiles[*record.OpenStep],
	audit:          doNothing[*record.OpenStep],
	reviewStranded: doNothing[*record.OpenStep],
	continuesLater: (*State).stepStillResumes,
	inPause:        pauseRefuses[*record.OpenStep],
}

// coversOpenStep checks the patterns of a token against the command.
func (s *State) coversOpenStep(token *record.Token, cmd *record.OpenStep) record.Result {
	r := record.FirstRefusal(token.CoversGroup(cmd.Group), s.coversStep(token, cmd.ID))
	if cmd.Task == nil || len(cmd.Group) == 0 {
		return r
	}
	return record.FirstRefusal(r, token.CoversWork(record.Run, cmd.Group[0], cmd.Task.Options))
}

// coversStep checks that a token with patterns may change a step. It is not enough that the token
// sees the group, because messages can leave the group. So the step must be the token's own, or
// have lost its token. For a plain step, it is also enough that the token applies to all its live
// and failed tasks.
func (s *State) coversStep(token *record.Token, id string) record.Result {
	step := s.steps.Find(id)
	if step == nil {
		return record.Result{Code: record.OK}
	}
	_, validity := s.access.ValidToken(s.access.Tokens.OwnerOf(step.By), s.Clock)
	isOrphan := step.By != "" && validity.Code != record.OK
	isOwn := token.SeesJob(step.By) || isOrphan // SeesJob fits a step too: it only compares the tokens
	if !loops.SeesStep(token, step) {
		return token.Outside("step", id)
	}
	if isOwn || (!step.IsLoop() && s.coversOpenTasks(token, step)) {
		return record.Result{Code: record.OK}
	}
	return token.Outside("step", id)
}

// maxCheckedFailures limits the records that coversOpenTasks reads.
const maxCheckedFailures = 1000

// coversOpenTasks reports whether a token applies to all live and failed tasks of a step. It
// could then cancel or remove each of them. The right to retry one is checked in resumeFailed.
func (s *State) coversOpenTasks(token *record.Token, step *loops.Step) bool {
	failed := loops.FailedInStep(s.tasks, step, 0 /* from */, maxCheckedFailures+1)
	return len(failed) <= maxCheckedFailures && token.CoversTasks(failed) && s.coversLiveTasks(token, step)
}

// coversLiveTasks reports whether a token applies to all live tasks of a step.
func (s *State) coversLiveTasks(token *record.Token, step *loops.Step) bool {
	return step.Live == 0 || token.CoversTasks(s.live.Where(func(t *record.Task) bool { return s.steps.StepOf(t) == step }))
}

// workOfOpenStep returns the task of the command. A task without a program of its own needs no
// allowance here, because each part is checked too.
func (*State) workOfOpenStep(cmd *record.OpenStep) startedWork {
	if cmd.Task == nil {
		return startedWork{}
	}
	return startedWork{options: cmd.Task.Options, exempt: !cmd.Task.Options.HasProgram()}
}

func (s *State) isNewStep(cmd *record.OpenStep) bool { return s.steps.Find(cmd.ID) == nil }

// openStepWaits reports whether a full memory budget refuses the command. It does if the step is
// new, and the open steps have used up their share of the memory.
func (s *State) openStepWaits(cmd *record.OpenStep) bool {
	return s.isNewStep(cmd) && s.exceedsShare(s.steps.Footprint())
}

// stepStillResumes reports whether later log entries will retry further failed tasks of the step.
func (s *State) stepStillResumes(cmd *record.OpenStep) bool {
	step := s.steps.Get(cmd.ID)
	return step != nil && step.ResumeFrom != 0
}

var changeStepRules = rules[*record.ChangeStep]{
	needsRight:     mayRun[*record.ChangeStep],
	checkPatterns:  (*State).coversChangeStep,
	startsWork:     startsNothing[*record.ChangeStep],
	lendsRights:    no,
	needsDisk:      never[*record.ChangeStep],
	needsMemory:    never[*record.ChangeStep],
	holdsFiles:     holdsNoFiles[*record.ChangeStep],
	audit:          doNothing[*record.ChangeStep],
	reviewStranded: doNothing[*record.ChangeStep],
	continuesLater: (*State).stepStillRemoves,
	inPause:        (*State).changeStepInPause,
}

// coversChangeStep also checks the tasks that an undo or a removal would end. Even a token's own
// step can have messages beyond its patterns: a colleague's part or a deployed method can send
// them. The undo of a plain step leaves such a message alone if it has failed, see removeFailed.
func (s *State) coversChangeStep(token *record.Token, cmd *record.ChangeStep) record.Result {
	if cmd.Change == record.SkipMessage && s.Level >= since.SkippedMessages {
		return s.coversSkip(token, s.Task(cmd.ID))
	}
	step := s.steps.Find(cmd.ID)
	isCut := cmd.Change == record.CutRound && s.Level >= since.CutRounds // it gives up the present round
	endsTasks := cmd.Change == record.UndoStep || cmd.Change == record.RemoveStep || isCut
	if step == nil || !endsTasks || !loops.SeesStep(token, step) {
		return s.coversStep(token, cmd.ID)
	}
	// SeesJob only compares the tokens. A shared step can have tasks of other tokens.
	ownsAllTasks := token.SeesJob(step.By) && !step.Shared
	switch {
	case ownsAllTasks, !step.IsLoop() && s.coversLiveTasks(token, step):
		return record.Result{Code: record.OK}
	case !step.IsLoop():
		return token.Outside("all unfinished tasks of step", cmd.ID)
	case !s.coversOpenTasks(token, step):
		return token.Outside("all unfinished and failed tasks of step", cmd.ID)
	}
	return s.coversStep(token, cmd.ID)
}

// coversSkip checks that a token with patterns applies to a message, which can be nil, and to its
// loop.
func (s *State) coversSkip(token *record.Token, message *record.Task) record.Result {
	if message.Link() == nil {
		return record.Result{Code: record.OK} // the command finds no message
	}
	return record.FirstRefusal(token.CoversTask(message), s.coversStep(token, message.Link().ID))
}

// stepStillRemoves reports whether later log entries will remove further tasks of the step.
func (s *State) stepStillRemoves(cmd *record.ChangeStep) bool {
	step := s.steps.Get(cmd.ID)
	return step != nil && step.Ending
}

func (*State) changeStepInPause(cmd *record.ChangeStep) pauseRule {
	if cmd.Change == record.UndoStep { // its client could not restore the namespaces
		return refusedInPause
	}
	if cmd.Change == record.RemoveStep || cmd.Change == record.SkipMessage {
		return removesInPause
	}
	return acceptedInPause
}

// receiveFilesRules is the spec of ReceiveFiles. That command allows FreeFiles to remove the files
// of a loop, so it needs a token that could remove the loop itself.
var receiveFilesRules = rules[*record.ReceiveFiles]{
	needsRight: mayRun[*record.ReceiveFiles],
	checkPatterns: func(s *State, token *record.Token, cmd *record.ReceiveFiles) record.Result {
		return s.coversStep(token, cmd.Loop)
	},
	startsWork:     startsNothing[*record.ReceiveFiles],
	lendsRights:    no,
	needsDisk:      never[*record.ReceiveFiles],
	needsMemory:    never[*record.ReceiveFiles],
	holdsFiles:     holdsNoFiles[*record.ReceiveFiles],
	audit:          doNothing[*record.ReceiveFiles],
	reviewStranded: doNothing[*record.ReceiveFiles],
	continuesLater: never[*record.ReceiveFiles],
	inPause:        pauseAccepts[*record.ReceiveFiles],
}
