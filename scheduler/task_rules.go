package scheduler

import (
	"farm/scheduler/internal/access"
	"farm/scheduler/record"
)

// This file has the command specs of the commands about tasks and queues. The type [rules] explains
// the columns.

var submitRules = rules[*record.Submit]{
	right:     mayRun[*record.Submit], // permitsCall checks a token with the role "call" instead
	covers:    (*State).coversSubmit,
	starts:    (*State).workOfSubmit,
	lends:     no,
	adds:      (*State).submitAdds,
	backlog:   (*State).submitWaits,
	holds:     admitsItsValues[*record.Submit],
	audit:     (*State).auditSubmit,
	review:    nothing[*record.Submit],
	continues: never[*record.Submit],
	paused:    (*State).submitInPause,
}

func (s *State) workOfSubmit(c *record.Submit) startedWork {
	return startedWork{options: c.Options, exempt: s.deployments.StartsNoOwnCode(c, s.Level)}
}

// submitAdds reports whether a submission adds a task or data, which full disks forbid. A repeated
// client call does not, because it only gets an answer.
func (s *State) submitAdds(c *record.Submit) bool {
	if c.Kind == record.Commit && !commitGrows(c.Body, s.Level) {
		return false
	}
	return !s.retention.IsRepetition(c, s.Level) && s.namespaces.Grows(c)
}

// submitWaits reports whether a full memory budget refuses a submission.
func (s *State) submitWaits(c *record.Submit) bool { return s.needsMemory(c) && s.addsToBacklog(c) }

// submitInPause tells what a paused farm does with a submission. It accepts a Drop, and a repeated
// client call, which adds nothing.
func (s *State) submitInPause(c *record.Submit) pauseRule {
	switch {
	case c.Kind == record.Drop:
		return removesInPause
	case s.retention.IsRepetition(c, s.Level):
		return acceptedInPause
	}
	return refusedInPause
}

func (s *State) auditSubmit(c *record.Submit) {
	if verb := record.AuditedKinds[c.Kind]; verb != "" {
		s.access.Audit(s.moment(), access.UserEvents, "namespace."+verb, c.Namespace, "task "+c.ID)
	}
}

var retryRules = rules[*record.Retry]{
	right:     mayRun[*record.Retry],
	covers:    (*State).coversRetry,
	starts:    (*State).workOfRetry,
	lends:     yes,
	adds:      (*State).retryAdds,
	backlog:   (*State).retryWaits,
	holds:     admitsItsValues[*record.Retry],
	audit:     nothing[*record.Retry],
	review:    nothing[*record.Retry],
	continues: never[*record.Retry],
	paused:    pauseRefuses[*record.Retry],
}

func (s *State) workOfRetry(c *record.Retry) startedWork {
	t := s.Task(c.ID)
	if t == nil {
		return startedWork{}
	}
	return startedWork{options: t.Options, owner: t.By, exempt: s.deployments.RunsNoOwnCode(t.Namespace, t.Job, t.Options, s.Level)}
}

// retryAdds reports whether a Retry would make a finished task live again.
func (s *State) retryAdds(c *record.Retry) bool {
	t := s.Task(c.ID)
	return t != nil && t.State.Final() && t.State != record.Succeeded
}

// retryWaits reports whether a full memory budget refuses a Retry.
func (s *State) retryWaits(c *record.Retry) bool { return s.retryAdds(c) && s.retryAddsToBacklog(c.ID) }

// taskCommand is a command that changes one existing task, and starts nothing.
type taskCommand interface {
	record.Command
	TargetTask() string
}

func coversItsTask[C taskCommand](s *State, t *record.Token, c C) record.Result {
	return t.CoversTask(s.Task(c.TargetTask()))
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

var detachRules = rules[*record.Detach]{
	right:     func(*record.Detach) record.Right { return record.MayRun | record.MayCall },
	covers:    coversItsTask[*record.Detach],
	starts:    startsNothing[*record.Detach],
	lends:     no,
	adds:      never[*record.Detach],
	backlog:   never[*record.Detach],
	holds:     holdsNothing[*record.Detach],
	audit:     nothing[*record.Detach],
	review:    nothing[*record.Detach],
	continues: never[*record.Detach],
	paused:    pauseAccepts[*record.Detach],
}

var keepReceiptRules = rules[*record.KeepReceipt]{
	right:     mayRun[*record.KeepReceipt],
	covers:    anyPatterns[*record.KeepReceipt], // each token has its own receipts
	starts:    startsNothing[*record.KeepReceipt],
	lends:     no,
	adds:      never[*record.KeepReceipt],
	backlog:   never[*record.KeepReceipt],
	holds:     holdsNothing[*record.KeepReceipt],
	audit:     nothing[*record.KeepReceipt],
	review:    nothing[*record.KeepReceipt],
	continues: never[*record.KeepReceipt],
	paused:    pauseAccepts[*record.KeepReceipt],
}

var setQueueRules = rules[*record.SetQueue]{
	right:     func(*record.SetQueue) record.Right { return record.MayConfigure },
	covers:    (*State).coversSetQueue,
	starts:    startsNothing[*record.SetQueue],
	lends:     no,
	adds:      never[*record.SetQueue],
	backlog:   never[*record.SetQueue],
	holds:     holdsNothing[*record.SetQueue],
	audit:     (*State).auditSetQueue,
	review:    (*State).reviewQueue,
	continues: never[*record.SetQueue],
	paused:    pauseAccepts[*record.SetQueue],
}

func (*State) coversSetQueue(t *record.Token, c *record.SetQueue) record.Result {
	return t.CoversQueue(c.Name)
}

func (s *State) auditSetQueue(c *record.SetQueue) {
	s.access.Audit(s.moment(), access.UserEvents, "queue.set", c.Name, c.Describe())
}

// reviewQueue lets the transactions of a queue react to its new limits.
func (s *State) reviewQueue(c *record.SetQueue) {
	s.reviewClaims(func(t *record.Task) bool { return t.Options.QueueName() == c.Name })
}
