package scheduler

import "strings"

// This file has the rows of the commands about schedules. rules.go explains the columns.

var putScheduleRules = rules[*PutSchedule]{
	right:     mayRun[*PutSchedule],
	covers:    (*State).coversPutSchedule,
	starts:    (*State).workOfPutSchedule,
	lends:     no,
	adds:      func(*State, *PutSchedule) bool { return true },
	backlog:   (*State).putScheduleWaits,
	holds:     (*State).heldBySchedule,
	audit:     (*State).auditPutSchedule,
	review:    nothing[*PutSchedule],
	continues: never[*PutSchedule],
	paused:    pauseRefuses[*PutSchedule],
}

func (c *PutSchedule) row() row { return putScheduleRules.of(c) }

func (s *State) coversPutSchedule(t *Token, c *PutSchedule) Result {
	return firstRefusal(t.CoversSchedule(s.Schedule(c.Name)), s.coversSubmit(t, c.Task))
}

func (s *State) workOfPutSchedule(c *PutSchedule) startedWork { return s.workOfSubmit(c.Task) }

// putScheduleWaits lets a schedule pass as soon as there are backlogs, because it belongs to none.
func (s *State) putScheduleWaits(*PutSchedule) bool { return s.Level < ownBacklogs }

// heldBySchedule returns the task as it is stored. scheduleAllowed checks the task that would run,
// which lacks the program and the files that a deployment replaces.
func (s *State) heldBySchedule(c *PutSchedule) *TaskOptions {
	if s.scheduleAllowed(c, s.Schedule(c.Name)).Code != OK {
		return nil
	}
	return c.Task.Options
}

func (s *State) auditPutSchedule(c *PutSchedule) {
	s.access.audit(s.moment(), userEvents, "schedule.put", c.Name, strings.TrimSpace(c.Spec+" "+c.Zone))
}

var changeScheduleRules = rules[*ChangeSchedule]{
	right:     (*ChangeSchedule).right,
	covers:    (*State).coversChangeSchedule,
	starts:    (*State).workOfChangeSchedule,
	lends:     yes,
	adds:      never[*ChangeSchedule], // runNow checks its task
	backlog:   never[*ChangeSchedule],
	holds:     holdsNothing[*ChangeSchedule], // runNow checks its task
	audit:     (*State).auditChangeSchedule,
	review:    nothing[*ChangeSchedule],
	continues: never[*ChangeSchedule],
	paused:    (*State).changeScheduleInPause,
}

func (c *ChangeSchedule) row() row { return changeScheduleRules.of(c) }

func (c *ChangeSchedule) right() Right {
	if c.Change == HandOver {
		return MayManage
	}
	return MayRun
}

func (c *ChangeSchedule) startsTasks() bool { return c.Change == RunNow || c.Change == Resume }

func (s *State) coversChangeSchedule(t *Token, c *ChangeSchedule) Result {
	x := s.Schedule(c.Name)
	if x != nil && c.startsTasks() {
		return t.owns("schedule", c.Name, x.By)
	}
	return t.CoversSchedule(x)
}

func (s *State) workOfChangeSchedule(c *ChangeSchedule) startedWork {
	switch x := s.Schedule(c.Name); {
	case x == nil:
	case c.Change == HandOver: // handOver checks the rights of the new token
		return startedWork{options: x.Task.Options, owner: c.ID, exempt: true}
	case c.startsTasks():
		return startedWork{options: x.Task.Options, owner: x.By, exempt: s.deployments.startsNoOwnCode(x.Task, s.Level)}
	}
	return startedWork{}
}

func (*State) changeScheduleInPause(c *ChangeSchedule) pauseRule {
	if c.Change == RunNow {
		return refusedInPause
	}
	return acceptedInPause
}

func (s *State) auditChangeSchedule(c *ChangeSchedule) {
	if c.Change == HandOver {
		s.access.audit(s.moment(), adminEvents, "schedule.handover", c.Name, "to token "+c.ID)
		return
	}
	verb := [...]string{Pause: "pause", Resume: "resume", Remove: "remove", RunNow: "run"}[c.Change]
	s.access.audit(s.moment(), userEvents, "schedule."+verb, c.Name, "")
}
