package scheduler

// This file has the rows of the commands about jobs. rules.go explains the columns.

var openJobRules = rules[*OpenJob]{
	right:     mayRun[*OpenJob],
	covers:    (*State).coversOpenJob,
	starts:    (*State).workOfOpenJob,
	lends:     no,
	adds:      (*State).isNewJob,
	backlog:   (*State).openJobWaits,
	holds:     admitsItsValues[*OpenJob],
	audit:     nothing[*OpenJob],
	review:    nothing[*OpenJob],
	continues: never[*OpenJob],
	paused:    pauseRefuses[*OpenJob],
}

func (c *OpenJob) row() row { return openJobRules.of(c) }

func (s *State) coversOpenJob(t *Token, c *OpenJob) Result {
	r := firstRefusal(t.coversFold(c.Fold), t.CoversJob(s.Job(c.ID)))
	for _, e := range c.Earlier[:min(len(c.Earlier), MaxEarlierJobs)] { // openJob refuses more
		r = firstRefusal(r, t.CoversJob(s.Job(e.ID)))
	}
	return r
}

func (*State) workOfOpenJob(c *OpenJob) startedWork { return startedWork{options: c.options()} }

func (s *State) isNewJob(c *OpenJob) bool { return s.Job(c.ID) == nil }

func (s *State) openJobWaits(c *OpenJob) bool {
	return s.isNewJob(c) && s.exceedsShare(s.memoryOfJobs())
}

// jobCommand is a command that changes one existing job, and starts nothing.
type jobCommand interface {
	Command
	jobID() string
}

func (c *AttendJob) jobID() string     { return c.ID }
func (c *CancelJob) jobID() string     { return c.ID }
func (c *LimitFailures) jobID() string { return c.ID }
func (c *LimitJob) jobID() string      { return c.ID }
func (c *RaiseRetries) jobID() string  { return c.ID }
func (c *SealJob) jobID() string       { return c.ID }
func (c *SpeculateJob) jobID() string  { return c.ID }

func coversItsJob[C jobCommand](s *State, t *Token, c C) Result {
	return t.CoversJob(s.Job(c.jobID()))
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

func (c *AttendJob) row() row     { return jobRules.of(c) }
func (c *LimitFailures) row() row { return jobRules.of(c) }
func (c *LimitJob) row() row      { return jobRules.of(c) }
func (c *RaiseRetries) row() row  { return jobRules.of(c) }
func (c *SealJob) row() row       { return jobRules.of(c) }
func (c *SpeculateJob) row() row  { return jobRules.of(c) }

var cancelJobRules = rules[*CancelJob]{
	right:     mayRun[*CancelJob],
	covers:    coversItsJob[*CancelJob],
	starts:    startsNothing[*CancelJob],
	lends:     no,
	adds:      never[*CancelJob],
	backlog:   never[*CancelJob],
	holds:     holdsNothing[*CancelJob],
	audit:     (*State).auditCancelJob,
	review:    nothing[*CancelJob],
	continues: (*State).jobStillCancels,
	paused:    pauseRemoves[*CancelJob],
}

func (c *CancelJob) row() row { return cancelJobRules.of(c) }

func (s *State) auditCancelJob(c *CancelJob) {
	s.access.audit(s.moment(), userEvents, "job.cancel", c.ID, "")
}

func (s *State) jobStillCancels(c *CancelJob) bool {
	j := s.jobs.open[c.ID]
	return j != nil && j.cancelsInPortions(s.Level)
}

var removeJobRules = rules[*RemoveJob]{
	right:     mayRun[*RemoveJob],
	covers:    (*State).coversRemoveJob,
	starts:    startsNothing[*RemoveJob],
	lends:     no,
	adds:      never[*RemoveJob],
	backlog:   never[*RemoveJob],
	holds:     holdsNothing[*RemoveJob],
	audit:     (*State).auditRemoveJob,
	review:    nothing[*RemoveJob],
	continues: never[*RemoveJob], // its client asks BeingRemoved
	paused:    pauseRemoves[*RemoveJob],
}

func (c *RemoveJob) row() row { return removeJobRules.of(c) }

func (s *State) coversRemoveJob(t *Token, c *RemoveJob) Result { return s.coversRemoval(t, c.ID) }

func (s *State) auditRemoveJob(c *RemoveJob) {
	s.access.audit(s.moment(), userEvents, "job.remove", c.ID, "")
}

var replaceRules = rules[*Replace]{
	right:     mayRun[*Replace],
	covers:    (*State).coversReplace,
	starts:    (*State).workOfReplace,
	lends:     yes,
	adds:      (*State).replaceAdds,
	backlog:   (*State).replaceWaits,
	holds:     admitsItsValues[*Replace],
	audit:     nothing[*Replace],
	review:    nothing[*Replace],
	continues: never[*Replace],
	paused:    pauseRefuses[*Replace],
}

func (c *Replace) row() row { return replaceRules.of(c) }

func (s *State) coversReplace(t *Token, c *Replace) Result {
	r := t.CoversJob(s.Job(c.Job))
	if x := s.Task(c.Task); x != nil && t.inherits(x.By) {
		return firstRefusal(r, s.mayRunAgain(t, x))
	}
	return r
}

func (s *State) workOfReplace(c *Replace) startedWork {
	t := s.Task(c.Task)
	if t == nil {
		return startedWork{}
	}
	return startedWork{options: t.Options, owner: t.By}
}

func (s *State) replaceAdds(c *Replace) bool {
	t := s.Task(c.Task)
	return t != nil && s.unfinished.has(c.Job, t)
}

func (s *State) replaceWaits(c *Replace) bool {
	return s.replaceAdds(c) && s.retryAddsToBacklog(c.Task)
}
