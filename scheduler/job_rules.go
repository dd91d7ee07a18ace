package scheduler

import (
	"farm/scheduler/internal/access"
	"farm/scheduler/record"
)

// These are the command specs of the commands about jobs. The type rules explains the fields.

var openJobRules = rules[*record.OpenJob]{
	right:     mayRun[*record.OpenJob],
	covers:    (*State).coversOpenJob,
	starts:    (*State).workOfOpenJob,
	lends:     no,
	adds:      (*State).isNewJob,
	backlog:   (*State).openJobWaits,
	holds:     admitsItsValues[*record.OpenJob],
	audit:     nothing[*record.OpenJob],
	review:    nothing[*record.OpenJob],
	continues: never[*record.OpenJob],
	paused:    pauseRefuses[*record.OpenJob],
}

func (s *State) coversOpenJob(t *record.Token, c *record.OpenJob) record.Result {
	r := record.FirstRefusal(t.CoversFold(c.Fold), t.CoversJob(s.Job(c.ID)))
	for _, e := range c.Earlier[:min(len(c.Earlier), record.MaxEarlierJobs)] { // openJob refuses more
		r = record.FirstRefusal(r, t.CoversJob(s.Job(e.ID)))
	}
	return r
}

func (*State) workOfOpenJob(c *record.OpenJob) startedWork { return startedWork{options: c.Options()} }

// isNewJob reports whether the command adds data. A repeated command does not.
func (s *State) isNewJob(c *record.OpenJob) bool { return s.Job(c.ID) == nil }

// openJobWaits reports whether a full memory budget refuses the command. It does if the job is new,
// and the open jobs have used up their share of the memory.
func (s *State) openJobWaits(c *record.OpenJob) bool {
	return s.isNewJob(c) && s.exceedsShare(s.jobs.Footprint())
}

// jobCommand is a command that changes one existing job, and starts nothing.
type jobCommand interface {
	record.Command
	TargetJob() string
}

func coversItsJob[C jobCommand](s *State, t *record.Token, c C) record.Result {
	return t.CoversJob(s.Job(c.TargetJob()))
}

var jobRules = rules[jobCommand]{
	right:     mayRun[jobCommand],
	covers:    coversItsJob[jobCommand],
	starts:    startsNothing[jobCommand],
	lends:     no,
	adds:      never[jobCommand],
	backlog:   never[jobCommand],
	holds:     holdsNothing[jobCommand],
	audit:     nothing[jobCommand],
	review:    nothing[jobCommand],
	continues: never[jobCommand],
	paused:    pauseAccepts[jobCommand],
}

var cancelJobRules = rules[*record.CancelJob]{
	right:     mayRun[*record.CancelJob],
	covers:    coversItsJob[*record.CancelJob],
	starts:    startsNothing[*record.CancelJob],
	lends:     no,
	adds:      never[*record.CancelJob],
	backlog:   never[*record.CancelJob],
	holds:     holdsNothing[*record.CancelJob],
	audit:     (*State).auditCancelJob,
	review:    nothing[*record.CancelJob],
	continues: (*State).jobStillCancels,
	paused:    pauseRemoves[*record.CancelJob],
}

func (s *State) auditCancelJob(c *record.CancelJob) {
	s.access.Audit(s.moment(), access.UserEvents, "job.cancel", c.ID, "")
}

// jobStillCancels reports whether later log entries must cancel further tasks of the job.
func (s *State) jobStillCancels(c *record.CancelJob) bool {
	j := s.jobs.FindOpen(c.ID)
	return j != nil && j.CancelsInPortions(s.Level)
}

var removeJobRules = rules[*record.RemoveJob]{
	right:     mayRun[*record.RemoveJob],
	covers:    (*State).coversRemoveJob,
	starts:    startsNothing[*record.RemoveJob],
	lends:     no,
	adds:      never[*record.RemoveJob],
	backlog:   never[*record.RemoveJob],
	holds:     holdsNothing[*record.RemoveJob],
	audit:     (*State).auditRemoveJob,
	review:    nothing[*record.RemoveJob],
	continues: never[*record.RemoveJob], // its client polls State.BeingRemoved instead
	paused:    pauseRemoves[*record.RemoveJob],
}

func (s *State) coversRemoveJob(t *record.Token, c *record.RemoveJob) record.Result {
	return s.coversRemoval(t, c.ID)
}

func (s *State) auditRemoveJob(c *record.RemoveJob) {
	s.access.Audit(s.moment(), access.UserEvents, "job.remove", c.ID, "")
}

var replaceRules = rules[*record.Replace]{
	right:     mayRun[*record.Replace],
	covers:    (*State).coversReplace,
	starts:    (*State).workOfReplace,
	lends:     yes,
	adds:      (*State).replaceAdds,
	backlog:   (*State).replaceWaits,
	holds:     admitsItsValues[*record.Replace],
	audit:     nothing[*record.Replace],
	review:    nothing[*record.Replace],
	continues: never[*record.Replace],
	paused:    pauseRefuses[*record.Replace],
}

func (s *State) coversReplace(t *record.Token, c *record.Replace) record.Result {
	r := t.CoversJob(s.Job(c.Job))
	if x := s.Task(c.Task); x != nil && t.Inherits(x.By) {
		// The token has taken over the work of the task's token.
		return record.FirstRefusal(r, s.mayRunAgain(t, x))
	}
	return r
}

func (s *State) workOfReplace(c *record.Replace) startedWork {
	t := s.Task(c.Task)
	if t == nil {
		return startedWork{}
	}
	return startedWork{options: t.Options, owner: t.By}
}

// replaceAdds reports whether the command can add tasks. It cannot if a retry has dealt with its
// task already.
func (s *State) replaceAdds(c *record.Replace) bool {
	t := s.Task(c.Task)
	return t != nil && s.unfinished.Has(c.Job, t)
}

// replaceWaits reports whether a full memory budget refuses the command.
func (s *State) replaceWaits(c *record.Replace) bool {
	return s.replaceAdds(c) && s.retryAddsToBacklog(c.Task)
}
