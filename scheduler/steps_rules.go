package scheduler

// This file has the rows of the commands about steps and loops. rules.go explains the columns.

var openStepRules = rules[*OpenStep]{
	right:     mayRun[*OpenStep],
	covers:    (*State).coversOpenStep,
	starts:    (*State).workOfOpenStep,
	lends:     no, // the task and the token of a step change together
	adds:      (*State).isNewStep,
	backlog:   (*State).openStepWaits,
	holds:     admitsItsValues[*OpenStep],
	audit:     nothing[*OpenStep],
	review:    nothing[*OpenStep],
	continues: (*State).stepStillResumes,
	paused:    pauseRefuses[*OpenStep],
}

func (c *OpenStep) row() row { return openStepRules.of(c) }

// workOfOpenStep exempts a task without a program, because each part is checked too.
func (*State) workOfOpenStep(c *OpenStep) startedWork {
	if c.Task == nil {
		return startedWork{}
	}
	return startedWork{options: c.Task.Options, exempt: !c.Task.Options.hasProgram()}
}

func (s *State) isNewStep(c *OpenStep) bool { return s.steps.find(c.ID) == nil }

func (s *State) openStepWaits(c *OpenStep) bool {
	return s.isNewStep(c) && s.exceedsShare(s.steps.memory)
}

func (s *State) stepStillResumes(c *OpenStep) bool {
	x := s.steps.open[c.ID]
	return x != nil && x.resumeFrom != 0
}

var changeStepRules = rules[*ChangeStep]{
	right:     mayRun[*ChangeStep],
	covers:    (*State).coversChangeStep,
	starts:    startsNothing[*ChangeStep],
	lends:     no,
	adds:      never[*ChangeStep],
	backlog:   never[*ChangeStep],
	holds:     holdsNothing[*ChangeStep],
	audit:     nothing[*ChangeStep],
	review:    nothing[*ChangeStep],
	continues: (*State).stepStillEnds,
	paused:    (*State).changeStepInPause,
}

func (c *ChangeStep) row() row { return changeStepRules.of(c) }

func (*State) changeStepInPause(c *ChangeStep) pauseRule {
	if c.Change == UndoStep { // its client could not restore the namespaces
		return refusedInPause
	}
	if c.Change == RemoveStep || c.Change == SkipMessage {
		return removesInPause
	}
	return acceptedInPause
}

func (s *State) stepStillEnds(c *ChangeStep) bool {
	x := s.steps.open[c.ID]
	return x != nil && x.ending
}

// A token that could not remove a loop must not expose its files to FreeFiles either.
var receiveFilesRules = rules[*ReceiveFiles]{
	right:     mayRun[*ReceiveFiles],
	covers:    func(s *State, t *Token, c *ReceiveFiles) Result { return s.coversStep(t, c.Loop) },
	starts:    startsNothing[*ReceiveFiles],
	lends:     no,
	adds:      never[*ReceiveFiles],
	backlog:   never[*ReceiveFiles],
	holds:     holdsNothing[*ReceiveFiles],
	audit:     nothing[*ReceiveFiles],
	review:    nothing[*ReceiveFiles],
	continues: never[*ReceiveFiles],
	paused:    pauseAccepts[*ReceiveFiles],
}

func (c *ReceiveFiles) row() row { return receiveFilesRules.of(c) }
func (c *FreeFiles) row() row    { return nodeRules.of(c) }
