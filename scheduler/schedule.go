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

// putSchedule creates a schedule, or replaces its times and its task.
func (s *State) putSchedule(cmd *record.PutSchedule) record.Result {
	old := s.schedules.Find(cmd.Name)
	switch r := s.scheduleAllowed(cmd, old); {
	case r.Code == record.Duplicate && old != nil && s.access.TakesOverSchedule(old, s.moment()):
		// The same schedule, put by a token that takes it over.
		s.giveSchedule(old, s.access.Actor)
		return record.Result{Code: record.OK}
	case r.Code != record.OK:
		return r
	}
	s.Order++
	schedule := &record.Schedule{Name: cmd.Name, Created: s.Clock}
	if old != nil {
		*schedule = *old // keeps its history, and whether it is paused
	}
	schedule.Spec, schedule.Zone = cmd.Spec, cmd.Zone
	schedule.CatchUp = cmd.CatchUp
	schedule.Next = cmd.Next
	schedule.Revision = s.Order
	task := *cmd.Task
	task.Body = bytes.Clone(task.Body)
	if task.Options != nil {
		task.Options = task.Options.Clone()
	}
	s.blobs.Hold(task.Options.AttachedOrNil())
	if old != nil {
		s.blobs.Release(old.Task.Options.AttachedOrNil(), s.Clock)
	}
	schedule.Task = &task
	schedule.By = s.access.Actor
	s.schedules.Put(schedule)
	return record.Result{Code: record.OK}
}

// scheduleAllowed checks a PutSchedule. old is the schedule with the same name, or nil. The code is
// Duplicate if the command would change nothing.
func (s *State) scheduleAllowed(cmd *record.PutSchedule, old *record.Schedule) record.Result {
	task := cmd.Task
	switch {
	case !record.ValidName(cmd.Name) || len(cmd.Name) > record.MaxScheduleName:
		return record.Refuse(record.Invalid, "%q is not a valid name of a schedule: use 1 to %d letters, digits, '.', '_' and '-'", cmd.Name, record.MaxScheduleName)
	case len(cmd.Spec) > record.MaxSpec || len(cmd.Zone) > record.MaxSpec || cmd.CatchUp < record.CatchUpNone || cmd.CatchUp > record.CatchUpAll || cmd.Next <= 0:
		return record.Refuse(record.Invalid, "a field of the schedule is out of range")
	case task.ID != "" || task.Job != "" || task.Kind != record.Run:
		return record.Refuse(record.Invalid, "the task of a schedule must run code, and cannot have an ID or a job")
	case task.Options != nil && (task.Options.At != 0 || task.Options.Deadline != 0 || len(task.Options.After) > 0):
		return record.Refuse(record.Invalid, "the task of a schedule cannot have a start time, a date as its deadline, or dependencies")
	case old != nil && old.Same(cmd) && (old.By == s.access.Actor || !cmd.Replace): // with Replace, another token takes it over
		return record.Result{Code: record.Duplicate}
	case old != nil && !cmd.Replace:
		return record.Refuse(record.Conflict, "schedule %s exists with other times or another task: replace it, or use another name", cmd.Name)
	case old == nil && s.schedules.Len() >= record.MaxSchedules:
		return record.Refuse(record.Limit, "there are %d schedules, which is the limit", s.schedules.Len())
	}
	// Check the task as if it were submitted now. The schedule's name stands in for its ID.
	trial := *task
	trial.ID = cmd.Name
	r := s.deployments.OwnCodeAllowed(task)
	completed := s.withProgram(&trial, nil /* parent */)
	return record.FirstRefusal(r, s.submitAllowed(completed, nil /* parent */, nil /* batch */))
}

// changeSchedule pauses, resumes, removes, runs or hands over a schedule.
func (s *State) changeSchedule(cmd *record.ChangeSchedule) record.Result {
	schedule := s.schedules.Find(cmd.Name)
	if schedule == nil {
		return record.Refuse(record.NotFound, "there is no schedule %s", cmd.Name)
	}
	switch cmd.Change {
	case record.Pause, record.Resume:
		if schedule.Paused == (cmd.Change == record.Pause) { // it is in that state already
			return record.Result{Code: record.Duplicate}
		}
		schedule.Paused = cmd.Change == record.Pause
		if !schedule.Paused {
			schedule.Next = max(cmd.Next, schedule.Last+1)          // no time runs twice
			schedule.Task = s.access.StartedTask(schedule, s.Level) // records whether another token has resumed it
		}
		s.schedules.Put(schedule)
	case record.Remove:
		s.schedules.Remove(schedule)
		s.blobs.Release(schedule.Task.Options.AttachedOrNil(), s.Clock)
	case record.RunNow:
		return s.runNow(schedule, cmd.ID) // ID names this run
	case record.HandOver:
		return s.handOverSchedule(schedule, cmd.ID) // ID is the new token
	default:
		return record.Refuse(record.Invalid, "unknown change of a schedule")
	}
	return record.Result{Code: record.OK}
}

// runNow submits the task of a schedule outside its times. The client chooses the ID of the run, so
// a repeated command submits no second task.
func (s *State) runNow(schedule *record.Schedule, id string) record.Result {
	task := *s.access.StartedTask(schedule, s.Level)
	task.ID = record.RunID(schedule.Name, id)
	if r := s.checkDiskSpace(&submitRules, &task); r.Code != record.OK {
		return r
	}
	r := s.submitScheduled(schedule, &task)
	if r.Code == record.OK {
		schedule.Fired++
		schedule.LastTask, schedule.Problem = task.ID, ""
		s.schedules.Put(schedule)
	}
	return r
}

// handOverSchedule gives the later tasks of a schedule the rights of another token.
func (s *State) handOverSchedule(schedule *record.Schedule, token string) record.Result {
	switch {
	case s.Level < since.LastingRights:
		return record.Refuse(record.Conflict, "handing over a schedule needs feature level %d, which the farm reaches when all of its nodes are upgraded", since.LastingRights)
	case s.Token(token) == nil:
		return record.Refuse(record.NotFound, "there is no token %.200s", token)
	}
	if r := s.Permits(token, schedule.Task); r.Code != record.OK {
		return record.Refuse(record.Conflict, "the new token could not submit the task: %s", r.Detail)
	}
	task := s.access.HandedTask(schedule, token, s.Level)
	if schedule.By == token && task == schedule.Task {
		return record.Result{Code: record.Duplicate}
	}
	schedule.By = token
	schedule.Task = task
	schedule.Problem = ""
	s.schedules.Put(schedule)
	return record.Result{Code: record.OK}
}

// fireSchedule submits the tasks for the times that the leader has computed. cmd.From is the next
// time of the schedule as the leader has read it, and cmd.Next is the new one.
func (s *State) fireSchedule(cmd *record.FireSchedule) record.Result {
	schedule := s.schedules.Find(cmd.Name)
	switch {
	case schedule == nil || schedule.Revision != cmd.Revision || schedule.Paused || schedule.Next != cmd.From:
		return record.Refuse(record.Stale, "schedule %s has run or changed in the meantime", cmd.Name)
	case len(cmd.Times) == 0 && cmd.Next > schedule.Last && s.Level >= since.Calendar:
		// The command only moves the next time, perhaps backwards.
		schedule.RecordMissed(cmd.Missed)
		schedule.Next = cmd.Next
		s.schedules.Put(schedule)
		return record.Result{Code: record.OK}
	case s.pause.on:
		return refuseInPause()
	case len(cmd.Times) > record.MaxTicks || cmd.Next <= cmd.From || !slices.IsSorted(cmd.Times):
		return record.Refuse(record.Invalid, "the times of schedule %s are out of order", cmd.Name)
	}
	// The times must be whole seconds that have come, ascending from cmd.From to below cmd.Next.
	last := cmd.From - 1
	for _, at := range cmd.Times {
		if at <= last || at > s.Today() || at%record.Second != 0 || at >= cmd.Next {
			return record.Refuse(record.Invalid, "the times of schedule %s are out of order", cmd.Name)
		}
		last = at
	}
	schedule.RecordMissed(cmd.Missed)
	schedule.Next = cmd.Next
	r := record.Result{Code: record.OK}
	for i := 0; i < len(cmd.Times) && r.Code == record.OK; i++ {
		r = s.fireAt(schedule, cmd.Times[i])
	}
	s.schedules.Put(schedule)
	return r
}

// fireAt submits the task of a schedule for one time. If it returns a refusal, the schedule waits
// until the farm takes new work, and that time stays due.
func (s *State) fireAt(schedule *record.Schedule, at int64) record.Result {
	task := *schedule.Task
	task.ID = record.TickID(schedule.Name, at)
	switch r := s.submitForTime(schedule, &task, at); {
	case r.Code == record.Duplicate && r.Detail != "":
		// Detail names the task that holds the unique key.
		schedule.Problem = fmt.Sprintf("%s: task %s has the unique key", task.ID, r.Detail)
		schedule.RecordSkip(s.Level >= since.UniqueSchedules)
	case r.Code == record.Duplicate && s.Task(task.ID).By != schedule.By:
		schedule.Problem = fmt.Sprintf("%s: a task of another token has this ID", task.ID)
		schedule.RecordSkip(s.Level >= since.CountedMisses)
	case r.Code == record.OK, r.Code == record.Duplicate: // Duplicate: a removed schedule of this name submitted the task
		schedule.Fired++
		schedule.LastTask, schedule.Problem = task.ID, ""
	default:
		schedule.Problem = fmt.Sprintf("%s: %s: %s", task.ID, r.Code, r.Detail)
		if r.Full && s.Level >= since.WaitingSchedules { // the farm has room again when other tasks end
			schedule.Next = at
			return r
		}
		schedule.RecordSkip(s.Level >= since.CountedMisses)
	}
	schedule.Last = at
	return record.Result{Code: record.OK}
}

// submitScheduled submits a task with the rights of a schedule's token.
func (s *State) submitScheduled(schedule *record.Schedule, task *record.Submit) record.Result {
	if r := s.Permits(schedule.By, task); r.Code != record.OK {
		return r
	}
	if s.reserveIsUsed() && s.addsToBacklog(task) {
		return s.refuseForMemory(schedule.By)
	}
	task.Scheduled = true
	return s.submit(s.deployments.WithoutCode(task), schedule.By) // the schedule can be older than the deployment
}

// A task holds its unique key for a period from its submission, and a schedule submits each task a
// little late. Take an hourly schedule with a key for one hour. If the task for 9:00 was 20 ms late
// and that for 10:00 only 5 ms, the second would find the key held. So a schedule measures the
// period between its own times. For all other submissions, the key stays held for the whole period.

// submitForTime is submitScheduled for the task of one calendar time. It ends the period of the
// unique key first, if that period is over by the times of the schedule.
func (s *State) submitForTime(schedule *record.Schedule, task *record.Submit, at int64) record.Result {
	unique := task.Options.UniqueOrNil()
	if s.Level < since.UniqueSchedules || unique == nil || unique.While != record.WhilePeriod {
		return s.submitScheduled(schedule, task)
	}
	formerHolder, isOver := s.uniqueKeys.EndScheduled(unique.Key, schedule.Name, at)
	r := s.submitScheduled(schedule, task)
	switch {
	case r.Code == record.OK:
		s.uniqueKeys.SetScheduled(unique.Key, schedule.Name, at+unique.Period)
	case isOver:
		s.uniqueKeys.Restore(unique.Key, formerHolder) // no task was created, so the key returns to its former holder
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
func (s *State) RunAt(task *record.Task) int64 {
	i := strings.LastIndex(task.ID, record.RunInfix) // the name of the schedule comes before it
	if i < 0 || task.Source() != source.Schedule || s.Schedule(task.ID[:i]) == nil {
		return 0
	}
	return (task.Submitted + s.Shift) / record.Second * record.Second // in whole seconds
}

// These are the command specs of the commands about schedules. The type rules explains the fields.

var putScheduleRules = rules[*record.PutSchedule]{
	needsRight:     mayRun[*record.PutSchedule],
	checkPatterns:  (*State).coversPutSchedule,
	startsWork:     (*State).workOfPutSchedule,
	lendsRights:    no,
	needsDisk:      func(*State, *record.PutSchedule) bool { return true },
	needsMemory:    (*State).putScheduleWaits,
	holdsFiles:     (*State).heldBySchedule,
	audit:          (*State).auditPutSchedule,
	reviewStranded: doNothing[*record.PutSchedule],
	continuesLater: never[*record.PutSchedule],
	inPause:        pauseRefuses[*record.PutSchedule],
}

func (s *State) coversPutSchedule(token *record.Token, cmd *record.PutSchedule) record.Result {
	return record.FirstRefusal(token.CoversSchedule(s.Schedule(cmd.Name)), s.coversSubmit(token, cmd.Task))
}

func (s *State) workOfPutSchedule(cmd *record.PutSchedule) startedWork {
	return s.workOfSubmit(cmd.Task)
}

// putScheduleWaits reports whether a full memory budget refuses the command. From the level
// OwnBacklogs on it does not, because a schedule belongs to no backlog.
func (s *State) putScheduleWaits(*record.PutSchedule) bool { return s.Level < since.OwnBacklogs }

// heldBySchedule returns the options of the task as the schedule stores it, or nil if the command
// will not succeed. scheduleAllowed checks the task that would run, which lacks the program and the
// files that a deployment replaces.
func (s *State) heldBySchedule(cmd *record.PutSchedule) *record.TaskOptions {
	if s.scheduleAllowed(cmd, s.Schedule(cmd.Name)).Code != record.OK {
		return nil
	}
	return cmd.Task.Options
}

func (s *State) auditPutSchedule(cmd *record.PutSchedule) {
	s.access.Audit(s.moment(), access.UserEvents, "schedule.put", cmd.Name, strings.TrimSpace(cmd.Spec+" "+cmd.Zone))
}

var changeScheduleRules = rules[*record.ChangeSchedule]{
	needsRight:     (*record.ChangeSchedule).Right,
	checkPatterns:  (*State).coversChangeSchedule,
	startsWork:     (*State).workOfChangeSchedule,
	lendsRights:    yes,
	needsDisk:      never[*record.ChangeSchedule], // runNow checks its task
	needsMemory:    never[*record.ChangeSchedule],
	holdsFiles:     holdsNoFiles[*record.ChangeSchedule], // runNow checks its task
	audit:          (*State).auditChangeSchedule,
	reviewStranded: doNothing[*record.ChangeSchedule],
	continuesLater: never[*record.ChangeSchedule],
	inPause:        (*State).changeScheduleInPause,
}

func (s *State) coversChangeSchedule(token *record.Token, cmd *record.ChangeSchedule) record.Result {
	schedule := s.Schedule(cmd.Name)
	if schedule != nil && cmd.StartsTasks() {
		return token.Owns("schedule", cmd.Name, schedule.By)
	}
	return token.CoversSchedule(schedule)
}

func (s *State) workOfChangeSchedule(cmd *record.ChangeSchedule) startedWork {
	schedule := s.Schedule(cmd.Name)
	switch {
	case schedule == nil:
		return startedWork{}
	case cmd.Change == record.HandOver: // handOverSchedule checks the rights of the new token
		return startedWork{options: schedule.Task.Options, owner: cmd.ID, exempt: true}
	case cmd.StartsTasks():
		return startedWork{options: schedule.Task.Options, owner: schedule.By, exempt: s.deployments.StartsNoOwnCode(schedule.Task, s.Level)}
	}
	return startedWork{}
}

func (*State) changeScheduleInPause(cmd *record.ChangeSchedule) pauseRule {
	if cmd.Change == record.RunNow {
		return refusedInPause
	}
	return acceptedInPause
}

func (s *State) auditChangeSchedule(cmd *record.ChangeSchedule) {
	if cmd.Change == record.HandOver {
		s.access.Audit(s.moment(), access.AdminEvents, "schedule.handover", cmd.Name, "to token "+cmd.ID)
		return
	}
	verbs := [...]string{record.Pause: "pause", record.Resume: "resume", record.Remove: "remove", record.RunNow: "run"}
	s.access.Audit(s.moment(), access.UserEvents, "schedule."+verbs[cmd.Change], cmd.Name, "")
}
