package scheduler

import (
	"farm/scheduler/internal/access"
	"farm/scheduler/record"
)

// This file has the command specs of the commands about tasks and queues. The type [rules] explains
// their fields.

var submitRules = rules[*record.Submit]{
	needsRight:     mayRun[*record.Submit], // permitsCall checks a token with the role "call" instead
	checkPatterns:  (*State).coversSubmit,
	startsWork:     (*State).workOfSubmit,
	lendsRights:    no,
	needsDisk:      (*State).submitAdds,
	needsMemory:    (*State).submitWaits,
	holdsFiles:     ruleChecksFiles[*record.Submit],
	audit:          (*State).auditSubmit,
	reviewStranded: doNothing[*record.Submit],
	continuesLater: never[*record.Submit],
	inPause:        (*State).submitInPause,
}

// workOfSubmit returns the task of a submission. The call of a deployed method brings no code, so
// it needs no allowance.
func (s *State) workOfSubmit(cmd *record.Submit) startedWork {
	return startedWork{options: cmd.Options, exempt: s.deployments.StartsNoOwnCode(cmd, s.Level)}
}

// submitAdds reports whether a submission adds a task or data, which full disks forbid. A repeated
// client call does not, because it only gets an answer.
func (s *State) submitAdds(cmd *record.Submit) bool {
	if cmd.Kind == record.Commit && !commitGrows(cmd.Body, s.Level) {
		return false
	}
	return !s.retention.IsRepetition(cmd, s.Level) && s.namespaces.Grows(cmd)
}

// submitWaits reports whether a full memory budget refuses a submission.
func (s *State) submitWaits(cmd *record.Submit) bool {
	return s.needsMemory(cmd) && s.addsToBacklog(cmd)
}

// submitInPause tells what a paused farm does with a submission. It accepts a Drop, and a repeated
// client call, which adds nothing.
func (s *State) submitInPause(cmd *record.Submit) pauseRule {
	switch {
	case cmd.Kind == record.Drop:
		return removesInPause
	case s.retention.IsRepetition(cmd, s.Level):
		return acceptedInPause
	}
	return refusedInPause
}

// auditSubmit adds an audit event for a task that replaces or removes a namespace.
func (s *State) auditSubmit(cmd *record.Submit) {
	if verb := record.AuditedKinds[cmd.Kind]; verb != "" {
		s.access.Audit(s.moment(), access.UserEvents, "namespace."+verb, cmd.Namespace, "task "+cmd.ID)
	}
}

// retryRules is the spec of Retry. The task keeps its token, so that token lends its rights to the
// client.
var retryRules = rules[*record.Retry]{
	needsRight:     mayRun[*record.Retry],
	checkPatterns:  (*State).coversRetry,
	startsWork:     (*State).workOfRetry,
	lendsRights:    yes,
	needsDisk:      (*State).retryAdds,
	needsMemory:    (*State).retryWaits,
	holdsFiles:     ruleChecksFiles[*record.Retry],
	audit:          doNothing[*record.Retry],
	reviewStranded: doNothing[*record.Retry],
	continuesLater: never[*record.Retry],
	inPause:        pauseRefuses[*record.Retry],
}

func (s *State) workOfRetry(cmd *record.Retry) startedWork {
	task := s.Task(cmd.ID)
	if task == nil {
		return startedWork{}
	}
	return startedWork{options: task.Options, owner: task.By, exempt: s.deployments.RunsNoOwnCode(task.Namespace, task.Job, task.Options, s.Level)}
}

// retryAdds reports whether a Retry would make a finished task live again.
func (s *State) retryAdds(cmd *record.Retry) bool {
	task := s.Task(cmd.ID)
	return task != nil && task.State.Final() && task.State != record.Succeeded
}

// retryWaits reports whether a full memory budget refuses a Retry.
func (s *State) retryWaits(cmd *record.Retry) bool {
	return s.retryAdds(cmd) && s.retryAddsToBacklog(cmd.ID)
}

// taskCommand is a command that changes one existing task, and starts nothing.
type taskCommand interface {
	record.Command
	TargetTask() string
}

func coversItsTask[C taskCommand](s *State, token *record.Token, cmd C) record.Result {
	return token.CoversTask(s.Task(cmd.TargetTask()))
}

var taskRules = rules[taskCommand]{
	needsRight:     mayRun[taskCommand],
	checkPatterns:  coversItsTask[taskCommand],
	startsWork:     startsNothing[taskCommand],
	lendsRights:    no,
	needsDisk:      never[taskCommand],
	needsMemory:    never[taskCommand],
	holdsFiles:     holdsNoFiles[taskCommand],
	audit:          doNothing[taskCommand],
	reviewStranded: doNothing[taskCommand],
	continuesLater: never[taskCommand],
	inPause:        pauseAccepts[taskCommand],
}

var detachRules = rules[*record.Detach]{
	needsRight:     func(*record.Detach) record.Right { return record.MayRun | record.MayCall },
	checkPatterns:  coversItsTask[*record.Detach],
	startsWork:     startsNothing[*record.Detach],
	lendsRights:    no,
	needsDisk:      never[*record.Detach],
	needsMemory:    never[*record.Detach],
	holdsFiles:     holdsNoFiles[*record.Detach],
	audit:          doNothing[*record.Detach],
	reviewStranded: doNothing[*record.Detach],
	continuesLater: never[*record.Detach],
	inPause:        pauseAccepts[*record.Detach],
}

var keepReceiptRules = rules[*record.KeepReceipt]{
	needsRight:     mayRun[*record.KeepReceipt],
	checkPatterns:  allowPatterns[*record.KeepReceipt], // each token has its own receipts
	startsWork:     startsNothing[*record.KeepReceipt],
	lendsRights:    no,
	needsDisk:      never[*record.KeepReceipt],
	needsMemory:    never[*record.KeepReceipt],
	holdsFiles:     holdsNoFiles[*record.KeepReceipt],
	audit:          doNothing[*record.KeepReceipt],
	reviewStranded: doNothing[*record.KeepReceipt],
	continuesLater: never[*record.KeepReceipt],
	inPause:        pauseAccepts[*record.KeepReceipt],
}

var setQueueRules = rules[*record.SetQueue]{
	needsRight:     func(*record.SetQueue) record.Right { return record.MayConfigure },
	checkPatterns:  (*State).coversSetQueue,
	startsWork:     startsNothing[*record.SetQueue],
	lendsRights:    no,
	needsDisk:      never[*record.SetQueue],
	needsMemory:    never[*record.SetQueue],
	holdsFiles:     holdsNoFiles[*record.SetQueue],
	audit:          (*State).auditSetQueue,
	reviewStranded: (*State).reviewQueue,
	continuesLater: never[*record.SetQueue],
	inPause:        pauseAccepts[*record.SetQueue],
}

func (*State) coversSetQueue(token *record.Token, cmd *record.SetQueue) record.Result {
	return token.CoversQueue(cmd.Name)
}

func (s *State) auditSetQueue(cmd *record.SetQueue) {
	s.access.Audit(s.moment(), access.UserEvents, "queue.set", cmd.Name, cmd.Describe())
}

// reviewQueue lets the transactions of a queue react to its new limits.
func (s *State) reviewQueue(cmd *record.SetQueue) {
	s.reviewClaims(func(t *record.Task) bool { return t.Options.QueueName() == cmd.Name })
}
