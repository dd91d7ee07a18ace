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
	"farm/scheduler/since"
)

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
	s, err := cron.Parse(spec)
	if err != nil {
		return schedulePlan{}, err
	}
	loc, err := cron.Zone(zone)
	return schedulePlan{s, loc}, err
}

// after returns the first time after t, in Unix nanoseconds. If there is none, it returns a
// time in the far future.
func (p schedulePlan) after(t int64) int64 {
	next := p.spec.Next(time.Unix(0, t).In(p.zone))
	if next.IsZero() {
		return t + int64(100*365*24*time.Hour)
	}
	return next.UnixNano()
}

// count returns the number of the schedule's times in the range [first, end).
func (p schedulePlan) count(first, end int64) uint64 {
	return p.spec.Count(time.Unix(0, first).In(p.zone), time.Unix(0, end))
}

// due returns the times for which a schedule must fire now, and its next time afterwards. first
// is the schedule's current next time.
func (p schedulePlan) due(policy record.CatchUp, first, now int64) (times []int64, next int64) {
	recent := now - int64(missedAfter)
	switch {
	case first > recent || policy == record.CatchUpAll: // nothing was missed, or each missed time fires
	case policy == record.CatchUpOne:
		last := p.lastBefore(first, now)
		return []int64{last}, p.after(max(last, now))
	default: // CatchUpNone skips the missed times
		first = p.after(recent)
	}
	for t := first; ; t = p.after(t) {
		if t > now || len(times) == record.MaxTicks {
			return times, t
		}
		times = append(times, t)
	}
}

// lastBefore returns the last time of the schedule up to now. first is the earliest possible
// result. lastBefore searches the recent past first, because the schedule can have very many times
// since first.
func (p schedulePlan) lastBefore(first, now int64) int64 {
	for _, back := range []time.Duration{time.Hour, 25 * time.Hour, 32 * 24 * time.Hour} {
		from := now - int64(back)
		if from < first {
			break
		}
		if last := p.lastFrom(p.after(from), now); last != 0 {
			return last
		}
	}
	return p.lastFrom(first, now)
}

// lastFrom returns the last time of the schedule up to now, starting from its time t. It
// returns 0 if t is after now.
func (p schedulePlan) lastFrom(t, now int64) (last int64) {
	for ; t <= now; t = p.after(t) {
		last = t
	}
	return last
}

// maxFiredBytes limits the bodies of the tasks with which a schedule catches up in one command.
const maxFiredBytes = 4 * record.MaxBodyBytes

// FireSchedule returns the command that fires a schedule for its due times. It returns an error if
// this build cannot read the schedule.
func FireSchedule(x *record.Schedule, now int64, level uint64) (*record.FireSchedule, error) {
	p, err := newPlan(x.Spec, x.Zone)
	if err != nil {
		return nil, err
	}
	c := &record.FireSchedule{Name: x.Name, Revision: x.Revision, From: x.Next}
	c.Times, c.Next = p.due(x.CatchUp, x.Next, now)
	if level >= since.CountedMisses {
		firstRun := c.Next
		if len(c.Times) > 0 {
			firstRun = c.Times[0]
		}
		c.Missed = p.count(x.Next, firstRun)
	}
	// Each task stores the body, and the log cannot divide a command. The other times stay due.
	fitting := maxFiredBytes / max(len(x.Task.Body), 1)
	if x.CatchUp == record.CatchUpAll && len(c.Times) > fitting {
		c.Times, c.Next = c.Times[:fitting], c.Times[fitting]
	}
	return c, nil
}

// SkipSchedule returns the first time of a schedule after a given time, and the number of times
// that it skips to get there. The restore of a backup uses it.
func SkipSchedule(x *record.Schedule, after int64) (next int64, missed uint64, err error) {
	p, err := newPlan(x.Spec, x.Zone)
	if err != nil {
		return 0, 0, err
	}
	next = p.after(after)
	return next, p.count(x.Next, next), nil
}

// RewindSchedule returns the command that gives a schedule an earlier next time, after the calendar
// was set back to now. It returns nil if the next time is right. The schedule does not fire again
// for times for which it has already fired. The error is the same as for FireSchedule.
func RewindSchedule(x *record.Schedule, now int64) (*record.FireSchedule, error) {
	p, err := newPlan(x.Spec, x.Zone)
	if err != nil {
		return nil, err
	}
	next := p.after(max(now, x.Last))
	if next >= x.Next {
		return nil, nil
	}
	return &record.FireSchedule{Name: x.Name, Revision: x.Revision, From: x.Next, Next: next}, nil
}

// putScheduleOperation returns the operation that creates or changes a schedule for the caller's
// token.
func putScheduleOperation(q *api.PutSchedule, by string) *Operation {
	name := q.GetSchedule().GetName()
	o := &Operation{Reply: showSchedule(name, by)}
	o.Command = func(s *scheduler.State, now int64) (record.Command, error) {
		old := s.Schedule(name)
		c, err := putSchedule(q, old, now)
		if err != nil {
			return nil, err
		}
		if old != nil && !c.Replace {
			o.conflict = otherSchedule(old, c)
			return c, nil
		}
		return c, CheckArguments(s, c.Task, q.Schedule.Task.Work.Args, by)
	}
	return o
}

// putSchedule returns the command that creates or changes a schedule. old is the existing
// schedule of that name, or nil. An error describes a mistake in the request.
func putSchedule(q *api.PutSchedule, old *record.Schedule, now int64) (*record.PutSchedule, error) {
	s := q.GetSchedule()
	if s.GetTask() == nil {
		return nil, errors.New("the schedule has no task")
	}
	if old == nil || old.Zone != s.Zone {
		if err := cron.CheckNewZone(s.Zone); err != nil {
			return nil, err
		}
	}
	p, err := newPlan(s.Spec, s.Zone)
	if err != nil {
		return nil, err
	}
	catchUp, err := catchUpOf(s.CatchUp, old)
	if err != nil {
		return nil, err
	}
	asked := s.Task
	if old != nil && !q.Replace {
		asked = withEngineOf(old.Task, asked)
	}
	task, err := Submit(asked)
	if err != nil {
		return nil, err
	}
	if old != nil {
		now = max(now, old.Last) // a schedule fires only once for each time, even if the calendar is set back
	}
	c := &record.PutSchedule{Name: s.Name, Spec: s.Spec, Zone: s.Zone, CatchUp: catchUp, Task: task,
		Next: p.after(now), Replace: q.Replace}
	keepBody(old, c)
	if old != nil && !c.Replace && attachedTo(task.Options) != nil && otherAttachments(attachedTo(old.Task.Options), task.Options.Attached) == nil {
		task.Options.Attached = old.Task.Options.Attached // the program can be for further architectures
	}
	if old != nil && old.Task.Options != nil && task.Options != nil && bytes.Equal(old.Task.Body, task.Body) {
		// Sharing marks the imports that a cell seems to write, and another release can guess
		// otherwise.
		task.Options.Sharing = old.Task.Options.Sharing
	}
	return c, nil
}

// changes has the values of api.ChangeSchedule.Change.
var changes = map[string]record.ScheduleChange{"pause": record.Pause, "resume": record.Resume, "remove": record.Remove, "run": record.RunNow,
	"hand-over": record.HandOver}

// changeSchedule returns the command that changes a schedule. x is the existing schedule, or
// nil. An error describes a mistake in the request.
func changeSchedule(q *api.ChangeSchedule, x *record.Schedule, now int64) (*record.ChangeSchedule, error) {
	c := &record.ChangeSchedule{Name: q.Name, Change: changes[q.Change], ID: q.Id}
	switch {
	case c.Change == 0:
		return nil, fmt.Errorf("unknown change %q: use pause, resume, remove, run or hand-over", q.Change)
	case c.Change == record.Resume && x != nil:
		p, err := newPlan(x.Spec, x.Zone)
		if err != nil {
			return nil, err
		}
		c.Next = p.after(max(now, x.Last))
	}
	return c, nil
}

// requestFor returns the request of a submission, without its ID, dates and dependencies.
func requestFor(t *record.Submit) *api.Submit {
	v := requestOf(t.Options)
	fromCommand.Copy(v, t)
	v.Namespace, v.Work, v.Attached = t.Namespace, &api.Work{}, Attachments(attachedTo(t.Options))
	if err := proto.Unmarshal(t.Body, v.Work); err != nil {
		v.Work = nil
	}
	return v
}

// schedule describes a schedule for clients. Its task has the options of the original request,
// except for times that were computed from the log time.
func schedule(x *record.Schedule) *api.Schedule {
	return &api.Schedule{Name: x.Name, Spec: x.Spec, Zone: x.Zone, CatchUp: catchUpNames[x.CatchUp], Task: requestFor(x.Task), Paused: x.Paused, Created: x.Created,
		Next: x.Next, Last: x.Last, LastTask: x.LastTask, Fired: x.Fired, Problem: x.Problem, By: x.By,
		Skipped: x.Skipped, LastSkip: x.LastSkip}
}

// ownedSchedule is like schedule, but adds the expiry of the schedule's token. A token that has
// ended shows as a problem at once, and not only when the schedule next fires.
func ownedSchedule(s *scheduler.State, x *record.Schedule) *api.Schedule {
	v := schedule(x)
	if owner := s.Token(x.By); owner != nil {
		v.TokenExpires = token(s, owner).Expires
	}
	if _, r := s.ValidToken(x.By); r.Code != record.OK && x.By != "" && !x.Paused {
		v.Problem = cmp.Or(v.Problem, r.Detail)
	}
	return v
}

// schedules describes the schedules that the caller's token sees. It omits the work and the
// attachments of their tasks, which can be large.
func schedules(s *scheduler.State, by string) (list []*api.Schedule) {
	reader := viewer(s, by)
	for _, x := range s.Schedules() {
		if reader != nil && reader.CoversSchedule(x).Code != record.OK {
			continue
		}
		v := ownedSchedule(s, x)
		v.Task.Work, v.Task.Attached = nil, nil
		list = append(list, v)
	}
	return list
}
