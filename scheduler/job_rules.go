package scheduler

import (
	"farm/scheduler/internal/access"
	"farm/scheduler/record"
)

// These are the command specs of the commands about jobs. The type rules explains the fields.

var openJobRules = rules[*record.OpenJob]{
	needsRight:     mayRun[*record.OpenJob],
	checkPatterns:  (*State).coversOpenJob,
	startsWork:     (*State).workOfOpenJob,
	lendsRights:    no,
	needsDisk:      (*State).isNewJob,
	needsMemory:    (*State).openJobWaits,
	holdsFiles:     ruleChecksFiles[*record.OpenJob],
	audit:          doNothing[*record.OpenJob],
	reviewStranded: doNothing[*record.OpenJob],
	continuesLater: never[*record.OpenJob],
	inPause:        pauseRefuses[*record.OpenJob],
}

// coversOpenJob checks that a token applies to the fold, to an existing job with the ID, and to the
// earlier jobs whose results the job gets.
func (s *State) coversOpenJob(token *record.Token, cmd *record.OpenJob) record.Result {
	r := record.FirstRefusal(token.CoversFold(cmd.Fold), token.CoversJob(s.Job(cmd.ID)))
	for _, earlier := range cmd.Earlier[:min(len(cmd.Earlier), record.MaxEarlierJobs)] { // openJob refuses more
		r = record.FirstRefusal(r, token.CoversJob(s.Job(earlier.ID)))
	}
	return r
}

func (*State) workOfOpenJob(cmd *record.OpenJob) startedWork {
	return startedWork{options: cmd.Options()}
}

// isNewJob reports whether no job has the ID. Otherwise the command is a repetition.
func (s *State) isNewJob(cmd *record.OpenJob) bool { return s.Job(cmd.ID) == nil }

// openJobWaits reports whether a full memory budget refuses the command. It does if the job is new,
// and the open jobs have used up their share of the memory.
func (s *State) openJobWaits(cmd *record.OpenJob) bool {
	return s.isNewJob(cmd) && s.exceedsShare(s.jobs.Footprint())
}

// jobCommand is a command that changes one existing job, and starts nothing.
type jobCommand interface {
	record.Command
	TargetJob() string
}

func coversItsJob[C jobCommand](s *State, token *record.Token, cmd C) record.Result {
	return token.CoversJob(s.Job(cmd.TargetJob()))
}

// jobRules is the spec of the commands that change a setting of a job, or seal it.
var jobRules = rules[jobCommand]{
	needsRight:     mayRun[jobCommand],
	checkPatterns:  coversItsJob[jobCommand],
	startsWork:     startsNothing[jobCommand],
	lendsRights:    no,
	needsDisk:      never[jobCommand],
	needsMemory:    never[jobCommand],
	holdsFiles:     holdsNoFiles[jobCommand],
	audit:          doNothing[jobCommand],
	reviewStranded: doNothing[jobCommand],
	continuesLater: never[jobCommand],
	inPause:        pauseAccepts[jobCommand],
}

var cancelJobRules = rules[*record.CancelJob]{
	needsRight:     mayRun[*record.CancelJob],
	checkPatterns:  coversItsJob[*record.CancelJob],
	startsWork:     startsNothing[*record.CancelJob],
	lendsRights:    no,
	needsDisk:      never[*record.CancelJob],
	needsMemory:    never[*record.CancelJob],
	holdsFiles:     holdsNoFiles[*record.CancelJob],
	audit:          (*State).auditCancelJob,
	reviewStranded: doNothing[*record.CancelJob],
	continuesLater: (*State).jobStillCancels,
	inPause:        pauseRemoves[*record.CancelJob],
}

func (s *State) auditCancelJob(cmd *record.CancelJob) {
	s.access.Audit(s.moment(), access.UserEvents, "job.cancel", cmd.ID, "")
}

// jobStillCancels reports whether later log entries must cancel further tasks of the job.
func (s *State) jobStillCancels(cmd *record.CancelJob) bool {
	job := s.jobs.FindOpen(cmd.ID)
	return job != nil && job.CancelsInPortions(s.Level)
}

var removeJobRules = rules[*record.RemoveJob]{
	needsRight:     mayRun[*record.RemoveJob],
	checkPatterns:  (*State).coversRemoveJob,
	startsWork:     startsNothing[*record.RemoveJob],
	lendsRights:    no,
	needsDisk:      never[*record.RemoveJob],
	needsMemory:    never[*record.RemoveJob],
	holdsFiles:     holdsNoFiles[*record.RemoveJob],
	audit:          (*State).auditRemoveJob,
	reviewStranded: doNothing[*record.RemoveJob],
	continuesLater: never[*record.RemoveJob], // its client polls State.BeingRemoved instead
	inPause:        pauseRemoves[*record.RemoveJob],
}

// coversRemoveJob checks that a token applies to the job, also while its removal goes on.
func (s *State) coversRemoveJob(token *record.Token, cmd *record.RemoveJob) record.Result {
	if removal := s.removals.Find(cmd.ID); removal != nil {
		return token.CoversJob(&record.Job{ID: cmd.ID, By: removal.By})
	}
	return token.CoversJob(s.Job(cmd.ID))
}

func (s *State) auditRemoveJob(cmd *record.RemoveJob) {
	s.access.Audit(s.moment(), access.UserEvents, "job.remove", cmd.ID, "")
}

// replaceRules is the spec of Replace, which is one step in the retry of a job. It replaces a
// failed task by new tasks, which have the token of the old task.
var replaceRules = rules[*record.Replace]{
	needsRight:     mayRun[*record.Replace],
	checkPatterns:  (*State).coversReplace,
	startsWork:     (*State).workOfReplace,
	lendsRights:    yes,
	needsDisk:      (*State).replaceAdds,
	needsMemory:    (*State).replaceWaits,
	holdsFiles:     ruleChecksFiles[*record.Replace],
	audit:          doNothing[*record.Replace],
	reviewStranded: doNothing[*record.Replace],
	continuesLater: never[*record.Replace],
	inPause:        pauseRefuses[*record.Replace],
}

func (s *State) coversReplace(token *record.Token, cmd *record.Replace) record.Result {
	r := token.CoversJob(s.Job(cmd.Job))
	if task := s.Task(cmd.Task); task != nil && token.Inherits(task.By) {
		// The token has taken over the work of the task's token.
		return record.FirstRefusal(r, s.coversTaskToRetry(token, task))
	}
	return r
}

func (s *State) workOfReplace(cmd *record.Replace) startedWork {
	task := s.Task(cmd.Task)
	if task == nil {
		return startedWork{}
	}
	return startedWork{options: task.Options, owner: task.By}
}

// replaceAdds reports whether the command can add tasks. It cannot if a retry has dealt with its
// task already.
func (s *State) replaceAdds(cmd *record.Replace) bool {
	task := s.Task(cmd.Task)
	return task != nil && s.unfinished.Has(cmd.Job, task)
}

// replaceWaits reports whether a full memory budget refuses the command.
func (s *State) replaceWaits(cmd *record.Replace) bool {
	return s.replaceAdds(cmd) && s.retryAddsToBacklog(cmd.Task)
}
