package scheduler

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"farm/internal/work/source"
	"farm/scheduler/internal/access"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A schedule submits a task at times of a calendar. Only the leader computes these times,
// because the rules of time zones differ between machines. Its commands contain the times as
// numbers. Step checks that they continue the schedule, so that each time runs once, even if
// the leader changes.

func (s *State) putSchedule(c *record.PutSchedule) record.Result {
	old := s.schedules.Find(c.Name)
	switch r := s.scheduleAllowed(c, old); {
	case r.Code == record.Duplicate && old != nil && s.access.TakesOverSchedule(old, s.moment()):
		// The same schedule, put by a token that takes it over.
		s.giveSchedule(old, s.access.Actor)
		return record.Result{Code: record.OK}
	case r.Code != record.OK:
		return r
	}
	s.Order++
	x := &record.Schedule{Name: c.Name, Created: s.Clock}
	if old != nil {
		*x = *old
	}
	x.Spec, x.Zone, x.CatchUp, x.Next, x.Revision = c.Spec, c.Zone, c.CatchUp, c.Next, s.Order
	t := *c.Task
	t.Body = bytes.Clone(t.Body)
	if t.Options != nil {
		t.Options = t.Options.Clone()
	}
	s.blobs.Hold(t.Options.AttachedOrNil())
	if old != nil {
		s.blobs.Release(old.Task.Options.AttachedOrNil(), s.Clock)
	}
	x.Task, x.By = &t, s.access.Actor
	s.schedules.Put(x)
	return record.Result{Code: record.OK}
}

func (s *State) scheduleAllowed(c *record.PutSchedule, old *record.Schedule) record.Result {
	t := c.Task
	switch {
	case !record.ValidName(c.Name) || len(c.Name) > record.MaxScheduleName:
		return record.Refuse(record.Invalid, "%q is not a valid name of a schedule: use 1 to %d letters, digits, '.', '_' and '-'", c.Name, record.MaxScheduleName)
	case len(c.Spec) > record.MaxSpec || len(c.Zone) > record.MaxSpec || c.CatchUp < record.CatchUpNone || c.CatchUp > record.CatchUpAll || c.Next <= 0:
		return record.Refuse(record.Invalid, "a field of the schedule is out of range")
	case t.ID != "" || t.Job != "" || t.Kind != record.Run:
		return record.Refuse(record.Invalid, "the task of a schedule must run code, and cannot have an ID or a job")
	case t.Options != nil && (t.Options.At != 0 || t.Options.Deadline != 0 || len(t.Options.After) > 0):
		return record.Refuse(record.Invalid, "the task of a schedule cannot have a start time, a date as its deadline, or dependencies")
	case old != nil && old.Same(c) && (old.By == s.access.Actor || !c.Replace): // with Replace, another token takes it over
		return record.Result{Code: record.Duplicate}
	case old != nil && !c.Replace:
		return record.Refuse(record.Conflict, "schedule %s exists with other times or another task: replace it, or use another name", c.Name)
	case old == nil && s.schedules.Len() >= record.MaxSchedules:
		return record.Refuse(record.Limit, "there are %d schedules, which is the limit", s.schedules.Len())
	}
	// Check the task as if it were submitted now. The schedule's name stands in for its ID.
	try := *t
	try.ID = c.Name
	return record.FirstRefusal(s.deployments.OwnCodeAllowed(t), s.submitAllowed(s.withProgram(&try, nil), nil, nil))
}

func (s *State) changeSchedule(c *record.ChangeSchedule) record.Result {
	x := s.schedules.Find(c.Name)
	if x == nil {
		return record.Refuse(record.NotFound, "there is no schedule %s", c.Name)
	}
	switch c.Change {
	case record.Pause, record.Resume:
		if x.Paused == (c.Change == record.Pause) { // it is in that state already
			return record.Result{Code: record.Duplicate}
		}
		x.Paused = c.Change == record.Pause
		if !x.Paused {
			x.Next = max(c.Next, x.Last+1)            // no time runs twice
			x.Task = s.access.StartedTask(x, s.Level) // records whether another token has resumed it
		}
		s.schedules.Put(x)
	case record.Remove:
		s.schedules.Remove(x)
		s.blobs.Release(x.Task.Options.AttachedOrNil(), s.Clock)
	case record.RunNow:
		return s.runNow(x, c.ID)
	case record.HandOver:
		return s.handOver(x, c.ID)
	default:
		return record.Refuse(record.Invalid, "unknown change of a schedule")
	}
	return record.Result{Code: record.OK}
}

func (s *State) runNow(x *record.Schedule, id string) record.Result {
	t := *s.access.StartedTask(x, s.Level)
	t.ID = record.RunID(x.Name, id)
	if r := s.roomForCommand(&submitRules, &t); r.Code != record.OK {
		return r
	}
	r := s.submitScheduled(x, &t)
	if r.Code == record.OK {
		x.Fired++
		x.LastTask, x.Problem = t.ID, ""
		s.schedules.Put(x)
	}
	return r
}

// handOver gives the later tasks of a schedule the rights of another token.
func (s *State) handOver(x *record.Schedule, token string) record.Result {
	switch {
	case s.Level < since.LastingRights:
		return record.Refuse(record.Conflict, "handing over a schedule needs feature level %d, which the farm reaches when all of its nodes are upgraded", since.LastingRights)
	case s.Token(token) == nil:
		return record.Refuse(record.NotFound, "there is no token %.200s", token)
	}
	if r := s.Permits(token, x.Task); r.Code != record.OK {
		return record.Refuse(record.Conflict, "the new token could not submit the task: %s", r.Detail)
	}
	task := s.access.HandedTask(x, token, s.Level)
	if x.By == token && task == x.Task {
		return record.Result{Code: record.Duplicate}
	}
	x.By, x.Task, x.Problem = token, task, ""
	s.schedules.Put(x)
	return record.Result{Code: record.OK}
}

// fireSchedule submits the tasks for the times that the leader has computed.
func (s *State) fireSchedule(c *record.FireSchedule) record.Result {
	x := s.schedules.Find(c.Name)
	switch {
	case x == nil || x.Revision != c.Revision || x.Paused || x.Next != c.From:
		return record.Refuse(record.Stale, "schedule %s has run or changed in the meantime", c.Name)
	case len(c.Times) == 0 && c.Next > x.Last && s.Level >= since.Calendar:
		// The command only moves the next time, perhaps backwards.
		x.RecordMissed(c.Missed)
		x.Next = c.Next
		s.schedules.Put(x)
		return record.Result{Code: record.OK}
	case s.pause.on:
		return pausedFarm()
	case len(c.Times) > record.MaxTicks || c.Next <= c.From || !slices.IsSorted(c.Times):
		return record.Refuse(record.Invalid, "the times of schedule %s are out of order", c.Name)
	}
	last := c.From - 1
	for _, t := range c.Times {
		if t <= last || t > s.Today() || t%record.Second != 0 || t >= c.Next {
			return record.Refuse(record.Invalid, "the times of schedule %s are out of order", c.Name)
		}
		last = t
	}
	x.RecordMissed(c.Missed)
	x.Next = c.Next
	r := record.Result{Code: record.OK}
	for i := 0; i < len(c.Times) && r.Code == record.OK; i++ {
		r = s.fireAt(x, c.Times[i])
	}
	s.schedules.Put(x)
	return r
}

// fireAt submits the task of a schedule for one time. If it returns a refusal, the schedule waits
// until the farm takes new work, and that time stays due.
func (s *State) fireAt(x *record.Schedule, at int64) record.Result {
	t := *x.Task
	t.ID = record.TickID(x.Name, at)
	switch r := s.submitForTime(x, &t, at); {
	case r.Code == record.Duplicate && r.Detail != "":
		// Detail names the task that holds the unique key.
		x.Problem = fmt.Sprintf("%s: task %s has the unique key", t.ID, r.Detail)
		x.RecordSkip(s.Level >= since.UniqueSchedules)
	case r.Code == record.Duplicate && s.Task(t.ID).By != x.By:
		x.Problem = fmt.Sprintf("%s: a task of another token has this ID", t.ID)
		x.RecordSkip(s.Level >= since.CountedMisses)
	case r.Code == record.OK, r.Code == record.Duplicate: // Duplicate: a removed schedule of this name submitted the task
		x.Fired++
		x.LastTask, x.Problem = t.ID, ""
	default:
		x.Problem = fmt.Sprintf("%s: %s: %s", t.ID, r.Code, r.Detail)
		if r.Full && s.Level >= since.WaitingSchedules { // the limit passes when other tasks end
			x.Next = at
			return r
		}
		x.RecordSkip(s.Level >= since.CountedMisses)
	}
	x.Last = at
	return record.Result{Code: record.OK}
}

// submitScheduled submits a task with the rights of a schedule's token.
func (s *State) submitScheduled(x *record.Schedule, t *record.Submit) record.Result {
	if r := s.Permits(x.By, t); r.Code != record.OK {
		return r
	}
	if s.reserveIsUsed() && s.addsToBacklog(t) {
		return s.lackOfMemory(x.By)
	}
	t.Scheduled = true
	return s.submit(s.deployments.WithoutCode(t), x.By) // the schedule can be older than the deployment
}

// A task holds its unique key for a period from its submission, and a schedule submits each task a
// little late. Take an hourly schedule with a key for one hour. If the task for 9:00 was 20 ms late
// and that for 10:00 only 5 ms, the second would find the key held. So a schedule measures the
// period between its own times. For all other submissions, the key stays held for the whole period.

// submitForTime is submitScheduled for the task of one calendar time.
func (s *State) submitForTime(x *record.Schedule, t *record.Submit, at int64) record.Result {
	u, keys := t.Options.UniqueOrNil(), &s.uniqueKeys
	if s.Level < since.UniqueSchedules || u == nil || u.While != record.WhilePeriod {
		return s.submitScheduled(x, t)
	}
	old, isOver := keys.EndScheduled(u.Key, x.Name, at)
	r := s.submitScheduled(x, t)
	switch {
	case r.Code == record.OK:
		keys.SetScheduled(u.Key, x.Name, at+u.Period)
	case isOver:
		keys.Restore(u.Key, old) // no task was created, so the key returns to its former holder
	}
	return r
}

// NextSchedule returns the calendar time at which the next schedule is due, or 0.
func (s *State) NextSchedule() int64 {
	if s.pause.on {
		return 0
	}
	return s.schedules.Next()
}

// Schedule returns a schedule, or nil.
func (s *State) Schedule(name string) *record.Schedule { return s.schedules.Find(name) }

// Schedules returns all schedules by name.
func (s *State) Schedules() []*record.Schedule {
	return s.schedules.All()
}

// RunAt returns the calendar time at which a RunNow has submitted a task. It returns 0 for other
// tasks, and after the removal of the schedule.
func (s *State) RunAt(t *record.Task) int64 {
	i := strings.LastIndex(t.ID, record.RunInfix)
	if i < 0 || t.Source() != source.Schedule || s.Schedule(t.ID[:i]) == nil {
		return 0
	}
	return (t.Submitted + s.Shift) / record.Second * record.Second // in whole seconds
}

// These are the command specs of the commands about schedules. The type rules explains the fields.

var putScheduleRules = rules[*record.PutSchedule]{
	right:     mayRun[*record.PutSchedule],
	covers:    (*State).coversPutSchedule,
	starts:    (*State).workOfPutSchedule,
	lends:     no,
	adds:      func(*State, *record.PutSchedule) bool { return true },
	backlog:   (*State).putScheduleWaits,
	holds:     (*State).heldBySchedule,
	audit:     (*State).auditPutSchedule,
	review:    nothing[*record.PutSchedule],
	continues: never[*record.PutSchedule],
	paused:    pauseRefuses[*record.PutSchedule],
}

func (s *State) coversPutSchedule(t *record.Token, c *record.PutSchedule) record.Result {
	return record.FirstRefusal(t.CoversSchedule(s.Schedule(c.Name)), s.coversSubmit(t, c.Task))
}

func (s *State) workOfPutSchedule(c *record.PutSchedule) startedWork { return s.workOfSubmit(c.Task) }

// putScheduleWaits reports whether a full memory budget refuses the command. From the level
// OwnBacklogs on it does not, because a schedule belongs to no backlog.
func (s *State) putScheduleWaits(*record.PutSchedule) bool { return s.Level < since.OwnBacklogs }

// heldBySchedule returns the task as it is stored. scheduleAllowed checks the task that would run,
// which lacks the program and the files that a deployment replaces.
func (s *State) heldBySchedule(c *record.PutSchedule) *record.TaskOptions {
	if s.scheduleAllowed(c, s.Schedule(c.Name)).Code != record.OK {
		return nil
	}
	return c.Task.Options
}

func (s *State) auditPutSchedule(c *record.PutSchedule) {
	s.access.Audit(s.moment(), access.UserEvents, "schedule.put", c.Name, strings.TrimSpace(c.Spec+" "+c.Zone))
}

var changeScheduleRules = rules[*record.ChangeSchedule]{
	right:     (*record.ChangeSchedule).Right,
	covers:    (*State).coversChangeSchedule,
	starts:    (*State).workOfChangeSchedule,
	lends:     yes,
	adds:      never[*record.ChangeSchedule], // runNow checks its task
	backlog:   never[*record.ChangeSchedule],
	holds:     holdsNothing[*record.ChangeSchedule], // runNow checks its task
	audit:     (*State).auditChangeSchedule,
	review:    nothing[*record.ChangeSchedule],
	continues: never[*record.ChangeSchedule],
	paused:    (*State).changeScheduleInPause,
}

func (s *State) coversChangeSchedule(t *record.Token, c *record.ChangeSchedule) record.Result {
	x := s.Schedule(c.Name)
	if x != nil && c.StartsTasks() {
		return t.Owns("schedule", c.Name, x.By)
	}
	return t.CoversSchedule(x)
}

func (s *State) workOfChangeSchedule(c *record.ChangeSchedule) startedWork {
	switch x := s.Schedule(c.Name); {
	case x == nil:
	case c.Change == record.HandOver: // handOver checks the rights of the new token
		return startedWork{options: x.Task.Options, owner: c.ID, exempt: true}
	case c.StartsTasks():
		return startedWork{options: x.Task.Options, owner: x.By, exempt: s.deployments.StartsNoOwnCode(x.Task, s.Level)}
	}
	return startedWork{}
}

func (*State) changeScheduleInPause(c *record.ChangeSchedule) pauseRule {
	if c.Change == record.RunNow {
		return refusedInPause
	}
	return acceptedInPause
}

func (s *State) auditChangeSchedule(c *record.ChangeSchedule) {
	if c.Change == record.HandOver {
		s.access.Audit(s.moment(), access.AdminEvents, "schedule.handover", c.Name, "to token "+c.ID)
		return
	}
	verb := [...]string{record.Pause: "pause", record.Resume: "resume", record.Remove: "remove", record.RunNow: "run"}[c.Change]
	s.access.Audit(s.moment(), access.UserEvents, "schedule."+verb, c.Name, "")
}
