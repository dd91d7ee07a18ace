package tasks

import (
	"context"
	"fmt"
	"time"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/mapjob"
	"farm/internal/work/taskopts"
)

// CatchUp is the policy for missed times of a schedule: times at which farm could not submit the
// task because it had had no leader for more than a minute.
type CatchUp string

// Values of Schedule.CatchUp.
const (
	CatchUpNone CatchUp = "none" // skip them
	CatchUpOne  CatchUp = "one"  // submit the task once, for the newest of them; the default
	CatchUpAll  CatchUp = "all"  // submit the task for each of them
)

// Schedule submits a task again and again, exactly once for each of its times, even if nodes fail.
// The ID of each task is the schedule's name and the time in UTC, for example
// nightly.20261127T023000Z.
type Schedule struct {
	// Name has 1 to 64 letters, digits, '.', '_' and '-'.
	Name string
	// Spec has five fields as in cron, "MINUTE HOUR DAY MONTH WEEKDAY". It can also be @hourly,
	// @daily, @weekly, @monthly, @yearly or "@every 90s".
	//
	// When clocks change for daylight saving time, a Spec whose minute or hour begins with * keeps
	// its intervals. Any other Spec means times of day, and each occurs once a day: the first time
	// if clocks show it twice, and at the change if they skip it.
	Spec string
	// Zone is the time zone of Spec, such as "Europe/Berlin". Empty: UTC.
	Zone string
	// CatchUp is the policy for missed times. Empty: CatchUpOne, but an existing schedule keeps its
	// own.
	CatchUp CatchUp
	// Task is the task to submit. Its ID, Job, At, Deadline and After must be empty.
	Task Task
	// Replace allows the change of an existing schedule with this name. Otherwise that is
	// ErrConflict, even if only options differ. The error names the differences.
	Replace bool
}

// ScheduleInfo describes a schedule.
type ScheduleInfo struct {
	Name, Spec, Zone string
	CatchUp          CatchUp
	Kind             string // kind of work, as in Info
	Task             Task   // complete only from Client.GetSchedule; Client.Schedules omits the code, input and files
	Paused           bool
	Created          time.Time
	Next             time.Time // next time; zero while the schedule is paused
	Last             time.Time // newest time for which farm submitted the task
	LastTask         string    // ID of the newest submitted task
	Submitted        int       // number of submitted tasks
	Problem          string    // reason why farm skipped the newest time, such as a limit, or why its token is no longer valid; or empty
	By               string    // ID of the token whose rights its tasks have; empty in an open farm
	TokenExpires     time.Time // when that token expires, which stops the schedule; zero: never
	// SharedBytes is the size of the shared files of a program or command. Task does not list them,
	// but it keeps them if it is submitted again without Shared and Files.
	SharedBytes int64
	// Skipped is the number of times that got no task: the farm has missed them, another task had
	// the unique key, or the submission was refused. LastSkip is the reason for the newest of them.
	// The times of a pause do not count. Release 0.11 and earlier have counted only those of the
	// unique key.
	Skipped  int
	LastSkip string
}

// Schedule creates a schedule, or changes it if Replace is set. Creating the same schedule again
// changes at most its token: it passes to this client's token if its own has ended, or if this one
// is newer, has the same rights and lasts at least as long. Errors include ErrInvalid if Spec or
// Zone is not valid, and ErrConflict if another schedule has the name.
func (c *Client) Schedule(ctx context.Context, s Schedule) (*ScheduleInfo, error) {
	switch {
	case s.Task.ID != "" || s.Task.Job != "":
		return nil, fmt.Errorf("schedule %s: %w: its task cannot have an ID or a Job", s.Name, ErrInvalid)
	case s.Spec == "":
		return nil, fmt.Errorf("schedule %s: %w: Spec is empty", s.Name, ErrInvalid)
	}
	task := s.Task
	if err := taskopts.Of(&task).CheckSchedule(); err != nil {
		return nil, fmt.Errorf("schedule %s: %w: %w", s.Name, ErrInvalid, err)
	}
	msg, err := task.request(false /* wait */)
	if err != nil {
		return nil, fmt.Errorf("schedule %s: %w", s.Name, err)
	}
	msg.Id = "" // each run gets its own ID
	r, err := c.sendSubmission(ctx, &task, msg, &api.Call{Op: &api.Call_PutSchedule{PutSchedule: &api.PutSchedule{Replace: s.Replace,
		Schedule: &api.Schedule{Name: s.Name, Spec: s.Spec, Zone: s.Zone, CatchUp: string(s.CatchUp), Task: msg}}}})
	if err != nil {
		return nil, fmt.Errorf("schedule %s: %w", s.Name, err)
	}
	return newSchedule(r.GetSchedule()), nil
}

// GetSchedule returns a schedule.
func (c *Client) GetSchedule(ctx context.Context, name string) (*ScheduleInfo, error) {
	return c.schedule(ctx, name, &api.Call{Op: &api.Call_GetSchedule{GetSchedule: &api.GetSchedule{Name: name}}})
}

// Schedules returns all schedules, sorted by name.
func (c *Client) Schedules(ctx context.Context) ([]*ScheduleInfo, error) {
	r, err := c.do(ctx, &api.Call{Op: &api.Call_ListSchedules{ListSchedules: &api.ListSchedules{}}})
	if err != nil {
		return nil, fmt.Errorf("schedules: %w", err)
	}
	var out []*ScheduleInfo
	for _, s := range r.GetSchedules().GetSchedules() {
		out = append(out, newSchedule(s))
	}
	return out, nil
}

// PauseSchedule stops a schedule until ResumeSchedule. farm skips the times of the pause, whatever
// CatchUp is.
func (c *Client) PauseSchedule(ctx context.Context, name string) (*ScheduleInfo, error) {
	return c.schedule(ctx, name, scheduleChange(name, "pause", ""))
}

// ResumeSchedule ends a pause.
func (c *Client) ResumeSchedule(ctx context.Context, name string) (*ScheduleInfo, error) {
	return c.schedule(ctx, name, scheduleChange(name, "resume", ""))
}

// HandOverSchedule gives the later tasks of a schedule the rights of another token, which is named
// as for RemoveToken. It needs the role admin. Errors include ErrConflict if that token could not
// submit the task.
func (c *Client) HandOverSchedule(ctx context.Context, name, token string) (*ScheduleInfo, error) {
	id, err := c.findToken(ctx, token)
	if err != nil {
		return nil, fmt.Errorf("schedule %s: %w", name, err)
	}
	return c.schedule(ctx, name, scheduleChange(name, "hand-over", id))
}

// RemoveSchedule removes a schedule. Its submitted tasks stay. Errors include ErrNotFound.
func (c *Client) RemoveSchedule(ctx context.Context, name string) error {
	// The removal itself succeeds for a missing schedule, so that it can be repeated. Only this
	// read can return ErrNotFound.
	if _, err := c.GetSchedule(ctx, name); err != nil {
		return err
	}
	_, err := c.schedule(ctx, name, scheduleChange(name, "remove", ""))
	return err
}

// RunSchedule submits the task of a schedule once, now, even if the schedule is paused.
func (c *Client) RunSchedule(ctx context.Context, name string) (*Info, error) {
	r, err := c.do(ctx, scheduleChange(name, "run", NewID()))
	if err != nil {
		return nil, fmt.Errorf("schedule %s: %w", name, err)
	}
	return newInfo(r.GetTask()), nil
}

// scheduleChange returns the call that changes a schedule. id is the new token for "hand-over",
// makes the request repeatable for "run", and is otherwise empty.
func scheduleChange(name, what, id string) *api.Call {
	return &api.Call{Op: &api.Call_ChangeSchedule{ChangeSchedule: &api.ChangeSchedule{Name: name, Change: what, Id: id}}}
}

func (c *Client) schedule(ctx context.Context, name string, msg *api.Call) (*ScheduleInfo, error) {
	r, err := c.do(ctx, msg)
	if err != nil {
		return nil, fmt.Errorf("schedule %s: %w", name, err)
	}
	return newSchedule(r.GetSchedule()), nil
}

func newSchedule(s *api.Schedule) *ScheduleInfo {
	i := &ScheduleInfo{Name: s.GetName(), Spec: s.GetSpec(), Zone: s.GetZone(), CatchUp: CatchUp(s.GetCatchUp()), Paused: s.GetPaused(),
		Created: unixTime(s.GetCreated()), Last: unixTime(s.GetLast()), LastTask: s.GetLastTask(), Submitted: int(s.GetFired()), Problem: s.GetProblem(), By: s.GetBy(),
		TokenExpires: unixTime(s.GetTokenExpires()), Skipped: int(s.GetSkipped()), LastSkip: s.GetLastSkip()}
	if !i.Paused {
		i.Next = unixTime(s.GetNext())
	}
	i.Task, i.SharedBytes = readTask(s.GetTask()), int64(s.GetTask().GetAttached().GetShared().GetSize())
	i.Kind = string(kinds.Of(s.GetTask().GetKind(), i.Task.Handler).Name)
	return i
}

// readTask returns the Task of a request, with the fields that a schedule can have.
func readTask(s *api.Submit) Task {
	w := s.GetWork()
	t := Task{Namespace: s.GetNamespace(), Source: w.GetSource(), Call: w.GetCall(), Args: w.GetArgs(), Files: w.GetFiles(), Handler: w.GetHandler(), Input: w.GetInput(),
		Engine: w.GetEngine()}
	t.readOptions(s)
	t.readProcess(s)
	if _, handlers := kinds.SplitCapabilities(s.GetNeeds()); t.Handler == "" && len(handlers) > 0 { // a list omits the work, but the needs name the handler
		t.Handler = handlers[0]
	}
	if t.arguments != nil { // the inputs belong to the arguments of a method
		return t
	}
	for _, in := range mapjob.GivenInputs(w) {
		t.Inputs = append(t.Inputs, in)
	}
	return t
}
