package apiconv

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/base/cron"
	"farm/internal/work/names"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A schedule submits a task at each time of a cron expression, which is called firing. The
// scheduler does not know cron expressions or time zones. So the leader computes the times here,
// and puts them into the commands. All times are calendar times in Unix nanoseconds.
//
// If the farm was down at some times, the catch-up policy of the schedule decides whether it fires
// for none, one or all of them.
//
// This file first computes times, then builds the commands, and then describes schedules for
// clients.

// missedAfter is the greatest delay with which a schedule still fires as usual. Later it has
// missed the time, and its catch-up policy applies. An election is shorter than this delay.
const missedAfter = time.Minute

// catchUpNames contains the names of the policies in the API.
var catchUpNames = []string{record.CatchUpNone: "none", record.CatchUpOne: "one", record.CatchUpAll: "all"}

// catchUpOf returns the policy of a request. Without a name, an existing schedule keeps its own.
// old can be nil.
func catchUpOf(name string, old *record.Schedule) (record.CatchUp, error) {
	if name == "" && old != nil {
		return old.CatchUp, nil
	}
	i := slices.Index(catchUpNames, cmp.Or(name, "one"))
	if i < 0 {
		return 0, fmt.Errorf("unknown catch-up policy %s: use none, one or all", names.Quote(name))
	}
	return record.CatchUp(i), nil
}

// schedulePlan computes the times of a schedule.
type schedulePlan struct {
	spec *cron.Spec
	zone *time.Location
}

func newPlan(spec, zone string) (schedulePlan, error) {
	parsed, err := cron.Parse(spec)
	if err != nil {
		return schedulePlan{}, err
	}
	loc, err := cron.Zone(zone)
	return schedulePlan{spec: parsed, zone: loc}, err
}

// nextAfter returns the schedule's first time after t. If there is none, it returns a time in the
// far future.
func (p schedulePlan) nextAfter(t int64) int64 {
	next := p.spec.Next(time.Unix(0, t).In(p.zone))
	if next.IsZero() {
		const century = 100 * 365 * 24 * time.Hour
		return t + int64(century)
	}
	return next.UnixNano()
}

// count returns the number of the schedule's times in the range [first, end).
func (p schedulePlan) count(first, end int64) uint64 {
	return p.spec.Count(time.Unix(0, first).In(p.zone), time.Unix(0, end))
}

// due returns the times for which a schedule must fire now, and its next time afterwards. first
// is the earliest time for which it has not fired yet.
func (p schedulePlan) due(policy record.CatchUp, first, now int64) (times []int64, next int64) {
	missedUntil := now - int64(missedAfter)
	if first <= missedUntil && policy != record.CatchUpAll {
		if policy == record.CatchUpOne { // only the newest time fires
			last := p.lastUpTo(first, now)
			return []int64{last}, p.nextAfter(max(last, now))
		}
		first = p.nextAfter(missedUntil) // CatchUpNone skips the missed times
	}
	for next = first; next <= now && len(times) < record.MaxTicks; next = p.nextAfter(next) {
		times = append(times, next)
	}
	return times, next
}

// lastUpTo returns the last time of the schedule up to now. first is the earliest possible
// result. lastUpTo searches the recent past first, because the schedule can have very many times
// since first.
func (p schedulePlan) lastUpTo(first, now int64) int64 {
	// The windows cover hourly, daily and monthly schedules.
	for _, window := range []time.Duration{time.Hour, 25 * time.Hour, 32 * 24 * time.Hour} {
		from := now - int64(window)
		if from < first {
			break
		}
		if last := p.lastFrom(p.nextAfter(from), now); last != 0 {
			return last
		}
	}
	return p.lastFrom(first, now)
}

// lastFrom returns the last time of the schedule up to now, starting from its time t. It
// returns 0 if t is after now.
func (p schedulePlan) lastFrom(t, now int64) (last int64) {
	for ; t <= now; t = p.nextAfter(t) {
		last = t
	}
	return last
}

// maxFiredBytes limits the bodies of the tasks with which a schedule catches up in one command.
const maxFiredBytes = 4 * record.MaxBodyBytes

// FireSchedule returns the command that fires a schedule for its due times. It returns an error if
// this build cannot read the schedule.
func FireSchedule(schedule *record.Schedule, now int64) (*record.FireSchedule, error) {
	plan, err := newPlan(schedule.Spec, schedule.Zone)
	if err != nil {
		return nil, err
	}
	cmd := &record.FireSchedule{Name: schedule.Name, Revision: schedule.Revision, From: schedule.Next}
	cmd.Times, cmd.Next = plan.due(schedule.CatchUp, schedule.Next, now)
	firstRun := cmd.Next
	if len(cmd.Times) > 0 {
		firstRun = cmd.Times[0]
	}
	cmd.Missed = plan.count(schedule.Next, firstRun) // the times that the catch-up policy skips
	// Each task stores its own copy of the body, and the log cannot divide a command. The times
	// that do not fit stay due for the next command.
	fitting := maxFiredBytes / max(len(schedule.Task.Body), 1)
	if schedule.CatchUp == record.CatchUpAll && len(cmd.Times) > fitting {
		cmd.Next = cmd.Times[fitting]
		cmd.Times = cmd.Times[:fitting]
	}
	return cmd, nil
}

// SkipSchedule returns the first time of a schedule after a given time, and the number of times
// that it skips to get there. The restore of a backup uses it.
func SkipSchedule(schedule *record.Schedule, after int64) (next int64, missed uint64, err error) {
	plan, err := newPlan(schedule.Spec, schedule.Zone)
	if err != nil {
		return 0, 0, err
	}
	next = plan.nextAfter(after)
	return next, plan.count(schedule.Next, next), nil
}

// RewindSchedule returns the command that gives a schedule an earlier next time, after the calendar
// was set back to now. It returns nil if the next time is right. The schedule does not fire again
// for times for which it has already fired. The error is the same as for FireSchedule.
func RewindSchedule(schedule *record.Schedule, now int64) (*record.FireSchedule, error) {
	plan, err := newPlan(schedule.Spec, schedule.Zone)
	if err != nil {
		return nil, err
	}
	next := plan.nextAfter(max(now, schedule.Last))
	if next >= schedule.Next {
		return nil, nil
	}
	return &record.FireSchedule{Name: schedule.Name, Revision: schedule.Revision, From: schedule.Next, Next: next}, nil
}

// putScheduleOperation returns the operation that creates or changes a schedule for the caller's
// token.
func putScheduleOperation(req *api.PutSchedule, by string) *Operation {
	name := req.GetSchedule().GetName()
	operation := &Operation{Reply: showSchedule(name, by)}
	operation.Command = func(s *scheduler.State, now int64) (record.Command, error) {
		old := s.Schedule(name)
		cmd, err := putSchedule(req, old, now)
		if err != nil {
			return nil, err
		}
		if old != nil && !cmd.Replace { // the scheduler refuses the command if the two differ
			operation.conflict = scheduleConflict(old, cmd)
			return cmd, nil
		}
		return cmd, CheckArguments(s, cmd.Task, req.Schedule.Task.Work.Args, by)
	}
	return operation
}

// putSchedule returns the command that creates or changes a schedule. old is the existing
// schedule of that name, or nil. An error describes a mistake in the request.
func putSchedule(req *api.PutSchedule, old *record.Schedule, now int64) (*record.PutSchedule, error) {
	schedule := req.GetSchedule()
	if schedule.GetTask() == nil {
		return nil, errors.New("the schedule has no task")
	}
	if old == nil || old.Zone != schedule.Zone {
		if err := cron.CheckNewZone(schedule.Zone); err != nil {
			return nil, err
		}
	}
	plan, err := newPlan(schedule.Spec, schedule.Zone)
	if err != nil {
		return nil, err
	}
	catchUp, err := catchUpOf(schedule.CatchUp, old)
	if err != nil {
		return nil, err
	}
	asked := schedule.Task
	if old != nil && !req.Replace {
		asked = withEngineOf(old.Task, asked)
	}
	task, err := Submit(asked)
	if err != nil {
		return nil, err
	}
	if old != nil {
		now = max(now, old.Last) // a schedule fires only once for each time, even if the calendar is set back
	}
	cmd := &record.PutSchedule{Name: schedule.Name, Spec: schedule.Spec, Zone: schedule.Zone, CatchUp: catchUp, Task: task,
		Next: plan.nextAfter(now), Replace: req.Replace}
	if old != nil {
		reuseScheduleBody(old, cmd)
		reuseScheduleOptions(old, cmd)
	}
	return cmd, nil
}

// reuseScheduleOptions copies into a command the options of the existing schedule that can differ
// for the same work. The scheduler would take such differences for a conflict.
func reuseScheduleOptions(old *record.Schedule, cmd *record.PutSchedule) {
	oldOpts, opts := old.Task.Options, cmd.Task.Options
	if !cmd.Replace && attachedTo(opts) != nil && attachmentDifferences(attachedTo(oldOpts), opts.Attached) == nil {
		opts.Attached = oldOpts.Attached // the same program can be built for other architectures
	}
	if oldOpts != nil && opts != nil && bytes.Equal(old.Task.Body, cmd.Task.Body) {
		// Sharing marks the imports that a cell seems to write, and another release can guess
		// otherwise.
		opts.Sharing = oldOpts.Sharing
	}
}

// scheduleChanges has the values of api.ChangeSchedule.Change.
var scheduleChanges = map[string]record.ScheduleChange{"pause": record.Pause, "resume": record.Resume, "remove": record.Remove, "run": record.RunNow,
	"hand-over": record.HandOver}

// changeSchedule returns the command that changes a schedule. The existing schedule can be nil. An
// error describes a mistake in the request.
func changeSchedule(req *api.ChangeSchedule, schedule *record.Schedule, now int64) (*record.ChangeSchedule, error) {
	cmd := &record.ChangeSchedule{Name: req.Name, Change: scheduleChanges[req.Change], ID: req.Id}
	switch {
	case cmd.Change == 0: // scheduleChanges lacks the name
		return nil, fmt.Errorf("unknown change %q: use pause, resume, remove, run or hand-over", req.Change)
	case cmd.Change == record.Resume && schedule != nil: // the schedule skips the times of its pause
		plan, err := newPlan(schedule.Spec, schedule.Zone)
		if err != nil {
			return nil, err
		}
		cmd.Next = plan.nextAfter(max(now, schedule.Last))
	}
	return cmd, nil
}

// requestFor is the inverse of Submit, but omits the ID, the dates and the dependencies.
func requestFor(cmd *record.Submit) *api.Submit {
	req := requestOf(cmd.Options)
	fromCommand.Copy(req, cmd)
	req.Namespace = cmd.Namespace
	req.Attached = Attachments(attachedTo(cmd.Options))
	req.Work = &api.Work{}
	if err := proto.Unmarshal(cmd.Body, req.Work); err != nil {
		req.Work = nil
	}
	return req
}

// describeSchedule describes a schedule for clients. Its task has the options of the original
// request, except for times that were computed from the log time.
func describeSchedule(schedule *record.Schedule) *api.Schedule {
	return &api.Schedule{
		Name:     schedule.Name,
		Spec:     schedule.Spec,
		Zone:     schedule.Zone,
		CatchUp:  catchUpNames[schedule.CatchUp],
		Task:     requestFor(schedule.Task),
		Paused:   schedule.Paused,
		Created:  schedule.Created,
		Next:     schedule.Next,
		Last:     schedule.Last,
		LastTask: schedule.LastTask,
		Fired:    schedule.Fired,
		Problem:  schedule.Problem,
		By:       schedule.By,
		Skipped:  schedule.Skipped,
		LastSkip: schedule.LastSkip,
	}
}

// describeScheduleWithToken is like describeSchedule, but adds the expiry of the schedule's token.
// A token that has ended shows as a problem at once, and not only when the schedule next fires.
func describeScheduleWithToken(s *scheduler.State, schedule *record.Schedule) *api.Schedule {
	desc := describeSchedule(schedule)
	if owner := s.Token(schedule.By); owner != nil {
		desc.TokenExpires = describeToken(s, owner).Expires
	}
	if _, validity := s.ValidToken(schedule.By); validity.Code != record.OK && schedule.By != "" && !schedule.Paused {
		desc.Problem = cmp.Or(desc.Problem, validity.Detail)
	}
	return desc
}

// describeSchedules describes the schedules that the caller's token sees. It omits the work and the
// attachments of their tasks, which can be large.
func describeSchedules(s *scheduler.State, by string) (list []*api.Schedule) {
	reader := readerToken(s, by)
	for _, schedule := range s.Schedules() {
		if reader != nil && reader.CoversSchedule(schedule).Code != record.OK {
			continue
		}
		desc := describeScheduleWithToken(s, schedule)
		desc.Task.Work, desc.Task.Attached = nil, nil
		list = append(list, desc)
	}
	return list
}
