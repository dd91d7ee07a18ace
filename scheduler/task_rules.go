package scheduler

// This file has the rows of the commands about tasks and queues. rules.go explains the columns.

var submitRules = rules[*Submit]{
	right:     mayRun[*Submit], // see permitsCall for the role call
	covers:    (*State).coversSubmit,
	starts:    (*State).workOfSubmit,
	lends:     no,
	adds:      (*State).submitAdds,
	backlog:   (*State).submitWaits,
	holds:     admitsItsValues[*Submit],
	audit:     (*State).auditSubmit,
	review:    nothing[*Submit],
	continues: never[*Submit],
	paused:    (*State).submitInPause,
}

func (c *Submit) row() row { return submitRules.of(c) }

func (s *State) workOfSubmit(c *Submit) startedWork {
	return startedWork{options: c.Options, exempt: s.deployments.startsNoOwnCode(c, s.Level)}
}

// submitAdds accepts a repeated client call, because the answer adds nothing.
func (s *State) submitAdds(c *Submit) bool {
	if c.Kind == Commit && !commitGrows(c.Body, s.Level) {
		return false
	}
	return !s.retention.isRepetition(c, s.Level) && s.namespaces.grows(c)
}

func (s *State) submitWaits(c *Submit) bool { return s.needsMemory(c) && s.addsToBacklog(c) }

// submitInPause accepts a repeated client call, because the answer adds nothing.
func (s *State) submitInPause(c *Submit) pauseRule {
	switch {
	case c.Kind == Drop:
		return removesInPause
	case s.retention.isRepetition(c, s.Level):
		return acceptedInPause
	}
	return refusedInPause
}

var auditedKinds = map[Kind]string{Drop: "remove", Restore: "restore", Fork: "fork"}

func (s *State) auditSubmit(c *Submit) {
	if verb := auditedKinds[c.Kind]; verb != "" {
		s.access.audit(s.moment(), userEvents, "namespace."+verb, c.Namespace, "task "+c.ID)
	}
}

var retryRules = rules[*Retry]{
	right:     mayRun[*Retry],
	covers:    (*State).coversRetry,
	starts:    (*State).workOfRetry,
	lends:     yes,
	adds:      (*State).retryAdds,
	backlog:   (*State).retryWaits,
	holds:     admitsItsValues[*Retry],
	audit:     nothing[*Retry],
	review:    nothing[*Retry],
	continues: never[*Retry],
	paused:    pauseRefuses[*Retry],
}

func (c *Retry) row() row { return retryRules.of(c) }

func (s *State) workOfRetry(c *Retry) startedWork {
	t := s.Task(c.ID)
	if t == nil {
		return startedWork{}
	}
	return startedWork{options: t.Options, owner: t.By, exempt: s.deployments.runsNoOwnCode(t.Namespace, t.Job, t.Options, s.Level)}
}

func (s *State) retryAdds(c *Retry) bool {
	t := s.Task(c.ID)
	return t != nil && t.State.Final() && t.State != Succeeded
}

func (s *State) retryWaits(c *Retry) bool { return s.retryAdds(c) && s.retryAddsToBacklog(c.ID) }

// taskCommand is a command that changes one existing task, and starts nothing.
type taskCommand interface {
	Command
	taskID() string
}

func (c *Cancel) taskID() string     { return c.ID }
func (c *Detach) taskID() string     { return c.ID }
func (c *Hear) taskID() string       { return c.ID }
func (c *PurgeTask) taskID() string  { return c.ID }
func (c *RemoveTask) taskID() string { return c.ID }

func coversItsTask[C taskCommand](s *State, t *Token, c C) Result {
	return t.CoversTask(s.Task(c.taskID()))
}

var taskRules = rules[taskCommand]{
	right:     mayRun[taskCommand],
	covers:    coversItsTask[taskCommand],
	starts:    startsNothing[taskCommand],
	lends:     no,
	adds:      never[taskCommand],
	backlog:   never[taskCommand],
	holds:     holdsNothing[taskCommand],
	audit:     nothing[taskCommand],
	review:    nothing[taskCommand],
	continues: never[taskCommand],
	paused:    pauseAccepts[taskCommand],
}

func (c *Cancel) row() row     { return taskRules.of(c) }
func (c *Hear) row() row       { return taskRules.of(c) }
func (c *PurgeTask) row() row  { return taskRules.of(c) }
func (c *RemoveTask) row() row { return taskRules.of(c) }

var detachRules = rules[*Detach]{
	right:     func(*Detach) Right { return MayRun | MayCall },
	covers:    coversItsTask[*Detach],
	starts:    startsNothing[*Detach],
	lends:     no,
	adds:      never[*Detach],
	backlog:   never[*Detach],
	holds:     holdsNothing[*Detach],
	audit:     nothing[*Detach],
	review:    nothing[*Detach],
	continues: never[*Detach],
	paused:    pauseAccepts[*Detach],
}

func (c *Detach) row() row { return detachRules.of(c) }

var keepReceiptRules = rules[*KeepReceipt]{
	right:     mayRun[*KeepReceipt],
	covers:    anyPatterns[*KeepReceipt], // each token has its own receipts
	starts:    startsNothing[*KeepReceipt],
	lends:     no,
	adds:      never[*KeepReceipt],
	backlog:   never[*KeepReceipt],
	holds:     holdsNothing[*KeepReceipt],
	audit:     nothing[*KeepReceipt],
	review:    nothing[*KeepReceipt],
	continues: never[*KeepReceipt],
	paused:    pauseAccepts[*KeepReceipt],
}

func (c *KeepReceipt) row() row { return keepReceiptRules.of(c) }

var setQueueRules = rules[*SetQueue]{
	right:     func(*SetQueue) Right { return MayConfigure },
	covers:    (*State).coversSetQueue,
	starts:    startsNothing[*SetQueue],
	lends:     no,
	adds:      never[*SetQueue],
	backlog:   never[*SetQueue],
	holds:     holdsNothing[*SetQueue],
	audit:     (*State).auditSetQueue,
	review:    (*State).reviewQueue,
	continues: never[*SetQueue],
	paused:    pauseAccepts[*SetQueue],
}

func (c *SetQueue) row() row { return setQueueRules.of(c) }

func (*State) coversSetQueue(t *Token, c *SetQueue) Result { return t.CoversQueue(c.Name) }

func (s *State) auditSetQueue(c *SetQueue) {
	s.access.audit(s.moment(), userEvents, "queue.set", c.Name, c.describe())
}

func (s *State) reviewQueue(c *SetQueue) {
	s.reviewClaims(func(t *TaskRecord) bool { return t.Options.queue() == c.Name })
}
