package scheduler

import (
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// These are the command specs of steps and loops, and the checks of their tokens.

var openStepRules = rules[*record.OpenStep]{
	right:     mayRun[*record.OpenStep],
	covers:    (*State).coversOpenStep,
	starts:    (*State).workOfOpenStep,
	lends:     no, // the task and the token of a step change together
	adds:      (*State).isNewStep,
	backlog:   (*State).openStepWaits,
	holds:     admitsItsValues[*record.OpenStep],
	audit:     nothing[*record.OpenStep],
	review:    nothing[*record.OpenStep],
	continues: (*State).stepStillResumes,
	paused:    pauseRefuses[*record.OpenStep],
}

// coversOpenStep checks the patterns of a token against the command.
func (s *State) coversOpenStep(t *record.Token, c *record.OpenStep) record.Result {
	r := record.FirstRefusal(t.CoversGroup(c.Group), s.coversStep(t, c.ID))
	if c.Task == nil || len(c.Group) == 0 {
		return r
	}
	return record.FirstRefusal(r, t.CoversWork(record.Run, c.Group[0], c.Task.Options))
}

// coversStep checks that a token with patterns may change a step. It is not enough that the token
// sees the group, because messages can leave the group. So the step must be the token's own, or
// have lost its token. A plain step can also pass through coversOpenTasks.
func (s *State) coversStep(t *record.Token, id string) record.Result {
	x := s.steps.Find(id)
	if x == nil {
		return record.Result{Code: record.OK}
	}
	_, owner := s.access.ValidToken(s.access.Tokens.OwnerOf(x.By), s.Clock)
	isOrphan := x.By != "" && owner.Code != record.OK
	isOwn := t.SeesJob(x.By) || isOrphan // SeesJob fits a step too: it only compares the tokens
	switch {
	case !loops.SeesStep(t, x): // refused below
	case isOwn, !x.IsLoop() && s.coversOpenTasks(t, x):
		return record.Result{Code: record.OK}
	}
	return t.Outside("step", id)
}

// maxCheckedFailures limits the records that coversOpenTasks reads.
const maxCheckedFailures = 1000

// coversOpenTasks reports whether a token applies to all live and failed tasks of a step. It
// could then cancel or remove each of them. The right to retry one is checked in resumeFailed.
func (s *State) coversOpenTasks(token *record.Token, x *loops.Step) bool {
	failed := loops.FailedInStep(s.tasks, x, 0, maxCheckedFailures+1)
	return len(failed) <= maxCheckedFailures && token.CoversTasks(failed) && s.coversLiveTasks(token, x)
}

func (s *State) coversLiveTasks(token *record.Token, x *loops.Step) bool {
	return x.Live == 0 || token.CoversTasks(s.live.Where(func(t *record.Task) bool { return s.steps.StepOf(t) == x }))
}

// workOfOpenStep returns the task of the command. A task without a program of its own needs no
// allowance here, because each part is checked too.
func (*State) workOfOpenStep(c *record.OpenStep) startedWork {
	if c.Task == nil {
		return startedWork{}
	}
	return startedWork{options: c.Task.Options, exempt: !c.Task.Options.HasProgram()}
}

func (s *State) isNewStep(c *record.OpenStep) bool { return s.steps.Find(c.ID) == nil }

// openStepWaits reports whether a full memory budget refuses the command. It does if the step is
// new, and the open steps have used up their share of the memory.
func (s *State) openStepWaits(c *record.OpenStep) bool {
	return s.isNewStep(c) && s.exceedsShare(s.steps.Footprint())
}

// stepStillResumes reports whether later log entries will retry further failed tasks of the step.
func (s *State) stepStillResumes(c *record.OpenStep) bool {
	x := s.steps.Get(c.ID)
	return x != nil && x.ResumeFrom != 0
}

var changeStepRules = rules[*record.ChangeStep]{
	right:     mayRun[*record.ChangeStep],
	covers:    (*State).coversChangeStep,
	starts:    startsNothing[*record.ChangeStep],
	lends:     no,
	adds:      never[*record.ChangeStep],
	backlog:   never[*record.ChangeStep],
	holds:     holdsNothing[*record.ChangeStep],
	audit:     nothing[*record.ChangeStep],
	review:    nothing[*record.ChangeStep],
	continues: (*State).stepStillEnds,
	paused:    (*State).changeStepInPause,
}

// coversChangeStep also checks the tasks that an undo or a removal would end. Even a token's own
// step can have messages beyond its patterns: a colleague's part or a deployed method can send
// them. The undo of a plain step leaves such a message alone if it has failed, see removeFailed.
func (s *State) coversChangeStep(t *record.Token, c *record.ChangeStep) record.Result {
	if c.Change == record.SkipMessage && s.Level >= since.SkippedMessages {
		return s.coversSkip(t, s.Task(c.ID))
	}
	x := s.steps.Find(c.ID)
	endsTasks := c.Change == record.UndoStep || c.Change == record.RemoveStep || (c.Change == record.CutRound && s.Level >= since.CutRounds)
	if x == nil || !endsTasks || !loops.SeesStep(t, x) {
		return s.coversStep(t, c.ID)
	}
	switch ownsAllTasks := t.SeesJob(x.By) && !x.Shared; { // Shared: it can have tasks of other tokens
	case ownsAllTasks, !x.IsLoop() && s.coversLiveTasks(t, x):
		return record.Result{Code: record.OK}
	case !x.IsLoop():
		return t.Outside("all unfinished tasks of step", c.ID)
	case !s.coversOpenTasks(t, x):
		return t.Outside("all unfinished and failed tasks of step", c.ID)
	}
	return s.coversStep(t, c.ID)
}

// coversSkip checks that a token with patterns applies to a message, which can be nil, and to its
// loop.
func (s *State) coversSkip(t *record.Token, message *record.Task) record.Result {
	if message.Link() == nil {
		return record.Result{Code: record.OK} // the command finds no message
	}
	return record.FirstRefusal(t.CoversTask(message), s.coversStep(t, message.Link().ID))
}

// stepStillEnds reports whether later log entries will remove further tasks of the step.
func (s *State) stepStillEnds(c *record.ChangeStep) bool {
	x := s.steps.Get(c.ID)
	return x != nil && x.Ending
}

func (*State) changeStepInPause(c *record.ChangeStep) pauseRule {
	if c.Change == record.UndoStep { // its client could not restore the namespaces
		return refusedInPause
	}
	if c.Change == record.RemoveStep || c.Change == record.SkipMessage {
		return removesInPause
	}
	return acceptedInPause
}

// receiveFilesRules is the spec of ReceiveFiles. That command allows FreeFiles to remove the files
// of a loop, so it needs a token that could remove the loop itself.
var receiveFilesRules = rules[*record.ReceiveFiles]{
	right:     mayRun[*record.ReceiveFiles],
	covers:    func(s *State, t *record.Token, c *record.ReceiveFiles) record.Result { return s.coversStep(t, c.Loop) },
	starts:    startsNothing[*record.ReceiveFiles],
	lends:     no,
	adds:      never[*record.ReceiveFiles],
	backlog:   never[*record.ReceiveFiles],
	holds:     holdsNothing[*record.ReceiveFiles],
	audit:     nothing[*record.ReceiveFiles],
	review:    nothing[*record.ReceiveFiles],
	continues: never[*record.ReceiveFiles],
	paused:    pauseAccepts[*record.ReceiveFiles],
}
