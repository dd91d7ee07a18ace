package scheduler

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/source"
	"farm/scheduler/internal/heap"
)

// A schedule submits a task at times of a calendar. Only the leader computes these times,
// because the rules of time zones differ between machines. Its commands contain the times as
// numbers. Step checks that they continue the schedule, so that each time runs once, even if
// the leader changes.

// CatchUp is the treatment of times at which no leader could run a schedule.
type CatchUp uint8

// The treatments of missed times. The leader applies them.
const (
	CatchUpNone CatchUp = iota + 1 // skip them
	CatchUpOne                     // run the newest one
	CatchUpAll                     // run each of them
)

// Limits of schedules.
const (
	MaxSchedules    = 1_000
	MaxScheduleName = 64
	MaxSpec         = 256 // bytes of the specification, and of the time zone's name
	MaxTicks        = 100 // times in one FireSchedule
)

// Schedule is a rule that submits a task at times of a calendar. Callers must not change it.
// Its times are calendar times in unix nanoseconds, except for Created.
type Schedule struct {
	Name     string
	Spec     string // specification of the times; Step does not read it
	Zone     string
	CatchUp  CatchUp
	Task     *Submit // task to submit, without an ID
	By       string  // token that put the schedule, and whose rights its tasks have; or empty
	Paused   bool
	Revision uint64 // changes with each PutSchedule
	Created  int64  // unix nanoseconds of log time
	Next     int64  // time of the next task
	Last     int64  // newest time for which a task was submitted
	LastTask string // newest submitted task, including those of RunNow
	Fired    uint64 // number of submitted tasks
	Problem  string // reason why the newest task could not be submitted, or empty
	Skipped  uint64 // number of times without a task, outside its own pauses; below CountedMisses only because of the unique key
	LastSkip string // reason for the newest of these times

	heapIndex heap.Position // position in scheduleList.due; a paused schedule has none
}

// dueSchedule is a schedule in scheduleList.due.
type dueSchedule struct{ *Schedule }

func (x dueSchedule) Before(o dueSchedule) bool {
	if x.Next != o.Next {
		return x.Next < o.Next
	}
	return x.Name < o.Name
}

func (x dueSchedule) Position() *heap.Position { return &x.heapIndex }

// PutSchedule creates a schedule. With Replace, it changes an existing one.
type PutSchedule struct {
	Name, Spec, Zone string
	CatchUp          CatchUp
	Task             *Submit // without an ID
	Next             int64
	Replace          bool
}

// ScheduleChange is a kind of change to a schedule.
type ScheduleChange uint8

// The changes of a schedule.
const (
	Pause    ScheduleChange = iota + 1
	Resume                  // continues with Next; times during the pause are skipped
	Remove                  // does not affect the tasks that it submitted
	RunNow                  // submits the task now; see RunID for its ID
	HandOver                // gives later tasks the rights of the token ChangeSchedule.ID
)

// ChangeSchedule changes an existing schedule.
type ChangeSchedule struct {
	Name   string
	Change ScheduleChange
	Next   int64
	ID     string
}

// FireSchedule submits the task of a schedule once for each of Times, and sets the time of the
// next task to Next. From must be the current Next of the schedule, so that the command takes
// effect only once.
//
// Without Times it only sets Next. From the level Calendar on, Next can then be earlier than
// From. The leader uses this after it has set the calendar back, because the schedule would
// otherwise pause until the wrong time comes again. Next must be later than Schedule.Last, so
// that no time runs twice.
type FireSchedule struct {
	Name     string
	Revision uint64
	From     int64
	Times    []int64 // ascending, in whole seconds as unix nanoseconds
	Next     int64
	Missed   uint64 // number of times from From on that get no task; needs the level CountedMisses, unless it is 0
}

// AppendTo implements Command.
func (c *PutSchedule) AppendTo(b []byte) []byte {
	b = wire.AppendString(append(b, cmdPutSchedule), c.Name)
	b = wire.AppendString(b, c.Spec)
	b = wire.AppendString(b, c.Zone)
	b = append(b, byte(c.CatchUp))
	b = wire.AppendBytes(b, c.Task.AppendTo(nil))
	b = wire.AppendInt(b, c.Next)
	return wire.AppendBool(b, c.Replace)
}

// AppendTo implements Command.
func (c *ChangeSchedule) AppendTo(b []byte) []byte {
	b = wire.AppendString(append(b, cmdChangeSchedule), c.Name)
	b = wire.AppendInt(append(b, byte(c.Change)), c.Next)
	return wire.AppendString(b, c.ID)
}

// AppendTo implements Command.
func (c *FireSchedule) AppendTo(b []byte) []byte {
	w := extensionWriter{out: b}
	if c.Missed > 0 {
		w.put(extMissed, wire.AppendUint(nil, c.Missed))
	}
	b = wire.AppendString(append(w.out, cmdFireSchedule), c.Name)
	b = wire.AppendInt(wire.AppendUint(b, c.Revision), c.From)
	b = wire.AppendUint(b, uint64(len(c.Times)))
	for _, t := range c.Times {
		b = wire.AppendInt(b, t)
	}
	return wire.AppendInt(b, c.Next)
}

func (c *FireSchedule) setExtension(tag uint64, value *wire.Reader) bool {
	if tag != extMissed {
		return false
	}
	c.Missed = value.Uint()
	return c.Missed > 0
}

// readSchedule reads a command about schedules after its type byte.
func readSchedule(kind byte, r *wire.Reader) (Command, error) {
	switch kind {
	case cmdPutSchedule:
		c := &PutSchedule{Name: r.String(), Spec: r.String(), Zone: r.String(), CatchUp: CatchUp(r.Byte())}
		task, err := readTemplate(r)
		c.Task, c.Next, c.Replace = task, r.Int(), r.Bool()
		return c, err
	case cmdChangeSchedule:
		return &ChangeSchedule{Name: r.String(), Change: ScheduleChange(r.Byte()), Next: r.Int(), ID: r.String()}, nil
	}
	c := &FireSchedule{Name: r.String(), Revision: r.Uint(), From: r.Int()}
	for range r.Count() {
		c.Times = append(c.Times, r.Int())
	}
	c.Next = r.Int()
	return c, nil
}

// readTemplate reads the task of a schedule, which is encoded as a Submit.
func readTemplate(r *wire.Reader) (*Submit, error) {
	b := r.Bytes()
	if r.Err() != nil {
		return nil, r.Err()
	}
	if len(b) > 0 && b[0] == cmdPutSchedule {
		return nil, wire.ErrCorrupt // would allow endless nesting
	}
	in := wire.NewReader(b)
	c, err := DecodeCommand(in)
	if err != nil {
		return nil, err
	}
	x, ok := c.(*Submit)
	if !ok || in.Done() != nil {
		return nil, wire.ErrCorrupt
	}
	return x, nil
}

// ---- records ----

// skippedVersion is the record format of a schedule that has counted skipped times.
const skippedVersion = 2

func (x *Schedule) record() []byte {
	version := byte(recordVersion)
	if x.Skipped > 0 {
		version = skippedVersion
	}
	b := wire.AppendString(append(appendOwner(nil, x.By), version), x.Name)
	b = wire.AppendString(b, x.Spec)
	b = wire.AppendString(b, x.Zone)
	b = append(b, byte(x.CatchUp))
	b = wire.AppendBytes(b, x.Task.AppendTo(nil))
	b = wire.AppendBool(b, x.Paused)
	b = wire.AppendUint(b, x.Revision)
	b = wire.AppendInt(b, x.Created)
	b = wire.AppendInt(b, x.Next)
	b = wire.AppendInt(b, x.Last)
	b = wire.AppendString(b, x.LastTask)
	b = wire.AppendUint(b, x.Fired)
	b = wire.AppendString(b, x.Problem)
	if version == skippedVersion {
		b = wire.AppendString(wire.AppendUint(b, x.Skipped), x.LastSkip)
	}
	return b
}

// scheduleList contains the schedules. It writes each change to the record s/<name>.
type scheduleList struct {
	rec    Records
	byName map[string]*Schedule
	due    heap.Heap[dueSchedule] // schedules that are not paused
}

func (l *scheduleList) load(b []byte) error {
	r := wire.NewReader(b)
	by, v := readOwner(r)
	if v != recordVersion && v != skippedVersion {
		return &VersionError{"schedule record", v, skippedVersion}
	}
	x := &Schedule{By: by, Name: r.String(), Spec: r.String(), Zone: r.String(), CatchUp: CatchUp(r.Byte())}
	var err error
	if x.Task, err = readTemplate(r); err != nil {
		return err
	}
	x.Paused, x.Revision, x.Created, x.Next, x.Last = r.Bool(), r.Uint(), r.Int(), r.Int(), r.Int()
	x.LastTask, x.Fired, x.Problem = r.String(), r.Uint(), r.String()
	if v == skippedVersion {
		x.Skipped, x.LastSkip = r.Uint(), r.String()
	}
	if err := r.Done(); err != nil {
		return err
	}
	l.add(x)
	return nil
}

func (l *scheduleList) add(x *Schedule) {
	l.byName[x.Name] = x
	if !x.Paused {
		heap.Push(&l.due, dueSchedule{x})
	}
}

// put adds a schedule or updates a changed one. x can be a copy of the existing schedule.
func (l *scheduleList) put(x *Schedule) {
	if old := l.byName[x.Name]; old != nil {
		heap.Remove(&l.due, dueSchedule{old})
	}
	x.heapIndex = 0
	l.add(x)
	l.rec.Put("s/"+x.Name, x.record())
}

func (l *scheduleList) remove(x *Schedule) {
	heap.Remove(&l.due, dueSchedule{x})
	delete(l.byName, x.Name)
	l.rec.Delete("s/" + x.Name)
}

// ---- commands ----

func (s *State) putSchedule(c *PutSchedule) Result {
	old := s.schedules.byName[c.Name]
	switch r := s.scheduleAllowed(c, old); {
	case r.Code == Duplicate && old != nil && s.access.takesOverSchedule(old, s.moment()):
		s.giveSchedule(old, s.access.actor)
		return Result{Code: OK}
	case r.Code != OK:
		return r
	}
	s.Order++
	x := &Schedule{Name: c.Name, Created: s.Clock}
	if old != nil {
		*x = *old
	}
	x.Spec, x.Zone, x.CatchUp, x.Next, x.Revision = c.Spec, c.Zone, c.CatchUp, c.Next, s.Order
	t := *c.Task
	t.Body = bytes.Clone(t.Body)
	if t.Options != nil {
		t.Options = t.Options.clone()
	}
	s.blobs.hold(t.Options.attached())
	if old != nil {
		s.blobs.release(old.Task.Options.attached(), s.Clock)
	}
	x.Task, x.By = &t, s.access.actor
	s.schedules.put(x)
	return Result{Code: OK}
}

func (s *State) scheduleAllowed(c *PutSchedule, old *Schedule) Result {
	t := c.Task
	switch {
	case !ValidName(c.Name) || len(c.Name) > MaxScheduleName:
		return refuse(Invalid, "%q is not a valid name of a schedule: use 1 to %d letters, digits, '.', '_' and '-'", c.Name, MaxScheduleName)
	case len(c.Spec) > MaxSpec || len(c.Zone) > MaxSpec || c.CatchUp < CatchUpNone || c.CatchUp > CatchUpAll || c.Next <= 0:
		return refuse(Invalid, "a field of the schedule is out of range")
	case t.ID != "" || t.Job != "" || t.Kind != Run:
		return refuse(Invalid, "the task of a schedule must run code, and cannot have an ID or a job")
	case t.Options != nil && (t.Options.At != 0 || t.Options.Deadline != 0 || len(t.Options.After) > 0):
		return refuse(Invalid, "the task of a schedule cannot have a start time, a date as its deadline, or dependencies")
	case old != nil && old.same(c) && (old.By == s.access.actor || !c.Replace): // with Replace, another token takes it over
		return Result{Code: Duplicate}
	case old != nil && !c.Replace:
		return refuse(Conflict, "schedule %s exists with other times or another task: replace it, or use another name", c.Name)
	case old == nil && len(s.schedules.byName) >= MaxSchedules:
		return refuse(Limit, "there are %d schedules, which is the limit", len(s.schedules.byName))
	}
	try := *t
	try.ID = c.Name
	return firstRefusal(s.deployments.ownCodeAllowed(t), s.submitAllowed(s.withProgram(&try, nil), nil, nil))
}

// same reports whether a command describes the existing schedule.
func (x *Schedule) same(c *PutSchedule) bool {
	if c.Replace && x.Task.Options.outsiderParts() != 0 { // the token makes the work its own again
		return false
	}
	return x.Spec == c.Spec && x.Zone == c.Zone && x.CatchUp == c.CatchUp && bytes.Equal(x.Task.withOutsiders(0).AppendTo(nil), c.Task.AppendTo(nil))
}

func (s *State) changeSchedule(c *ChangeSchedule) Result {
	x := s.schedules.byName[c.Name]
	if x == nil {
		return refuse(NotFound, "there is no schedule %s", c.Name)
	}
	switch c.Change {
	case Pause, Resume:
		if x.Paused == (c.Change == Pause) {
			return Result{Code: Duplicate}
		}
		x.Paused = c.Change == Pause
		if !x.Paused {
			x.Next = max(c.Next, x.Last+1)
			x.Task = s.access.startedTask(x, s.Level)
		}
		s.schedules.put(x)
	case Remove:
		s.schedules.remove(x)
		s.blobs.release(x.Task.Options.attached(), s.Clock)
	case RunNow:
		return s.runNow(x, c.ID)
	case HandOver:
		return s.handOver(x, c.ID)
	default:
		return refuse(Invalid, "unknown change of a schedule")
	}
	return Result{Code: OK}
}

func (s *State) handOver(x *Schedule, token string) Result {
	switch {
	case s.Level < lastingRights:
		return refuse(Conflict, "handing over a schedule needs feature level %d, which the farm reaches when all of its nodes are upgraded", lastingRights)
	case s.Token(token) == nil:
		return refuse(NotFound, "there is no token %.200s", token)
	}
	if r := s.Permits(token, x.Task); r.Code != OK {
		return refuse(Conflict, "the new token could not submit the task: %s", r.Detail)
	}
	task := s.access.handedTask(x, token, s.Level)
	if x.By == token && task == x.Task {
		return Result{Code: Duplicate}
	}
	x.By, x.Task, x.Problem = token, task, ""
	s.schedules.put(x)
	return Result{Code: OK}
}

// RunID returns the ID of the task that a RunNow submits. id comes from the client.
func RunID(schedule, id string) string { return schedule + runMark + id }

const runMark = ".run-"

// RunAt returns the calendar time at which a RunNow has submitted a task. It returns 0 for other tasks, and after the
// removal of the schedule.
func (s *State) RunAt(t *TaskRecord) int64 {
	i := strings.LastIndex(t.ID, runMark)
	if i < 0 || t.Source() != source.Schedule || s.Schedule(t.ID[:i]) == nil {
		return 0
	}
	return (t.Submitted + s.Shift) / second * second
}

func (s *State) runNow(x *Schedule, id string) Result {
	t := *s.access.startedTask(x, s.Level)
	t.ID = RunID(x.Name, id)
	if r := s.roomForCommand(t.row(), &t); r.Code != OK {
		return r
	}
	r := s.submitScheduled(x, &t)
	if r.Code == OK {
		x.Fired++
		x.LastTask, x.Problem = t.ID, ""
		s.schedules.put(x)
	}
	return r
}

// submitScheduled submits a task with the rights of a schedule's token.
func (s *State) submitScheduled(x *Schedule, t *Submit) Result {
	if r := s.Permits(x.By, t); r.Code != OK {
		return r
	}
	if s.reserveIsUsed() && s.addsToBacklog(t) {
		return s.lackOfMemory(x.By)
	}
	t.scheduled = true
	return s.submit(s.deployments.withoutCode(t), x.By) // the schedule can be older than the deployment
}

func (s *State) fireSchedule(c *FireSchedule) Result {
	x := s.schedules.byName[c.Name]
	switch {
	case x == nil || x.Revision != c.Revision || x.Paused || x.Next != c.From:
		return refuse(Stale, "schedule %s has run or changed in the meantime", c.Name)
	case len(c.Times) == 0 && c.Next > x.Last && s.Level >= Calendar:
		x.recordMissed(c.Missed)
		x.Next = c.Next
		s.schedules.put(x)
		return Result{Code: OK}
	case s.pause.on:
		return pausedFarm()
	case len(c.Times) > MaxTicks || c.Next <= c.From || !slices.IsSorted(c.Times):
		return refuse(Invalid, "the times of schedule %s are out of order", c.Name)
	}
	last := c.From - 1
	for _, t := range c.Times {
		if t <= last || t > s.Today() || t%second != 0 || t >= c.Next {
			return refuse(Invalid, "the times of schedule %s are out of order", c.Name)
		}
		last = t
	}
	x.recordMissed(c.Missed)
	x.Next = c.Next
	r := Result{Code: OK}
	for i := 0; i < len(c.Times) && r.Code == OK; i++ {
		r = s.fireAt(x, c.Times[i])
	}
	s.schedules.put(x)
	return r
}

// fireAt submits the task of a schedule for one time. If it returns a refusal, the schedule waits for room, and that time stays due.
func (s *State) fireAt(x *Schedule, at int64) Result {
	t := *x.Task
	t.ID = TickID(x.Name, at)
	switch r := s.submitForTime(x, &t, at); {
	case r.Code == Duplicate && r.Detail != "":
		x.Problem = fmt.Sprintf("%s: task %s has the unique key", t.ID, r.Detail)
		x.recordSkip(s.Level >= uniqueSchedules)
	case r.Code == Duplicate && s.Task(t.ID).By != x.By:
		x.Problem = fmt.Sprintf("%s: a task of another token has this ID", t.ID)
		x.recordSkip(s.Level >= CountedMisses)
	case r.Code == OK, r.Code == Duplicate: // Duplicate: a removed schedule of this name submitted the task
		x.Fired++
		x.LastTask, x.Problem = t.ID, ""
	default:
		x.Problem = fmt.Sprintf("%s: %s: %s", t.ID, r.Code, r.Detail)
		if r.Full && s.Level >= waitingSchedules {
			x.Next = at
			return r
		}
		x.recordSkip(s.Level >= CountedMisses)
	}
	x.Last = at
	return Result{Code: OK}
}

// recordSkip records the present Problem as a skip. The next run clears only the Problem.
func (x *Schedule) recordSkip(levelCountsIt bool) {
	if levelCountsIt {
		x.Skipped++
		x.LastSkip = x.Problem
	}
}

// recordMissed records the times from Next on that an outage or a restore leaves out.
func (x *Schedule) recordMissed(times uint64) {
	if times == 0 {
		return
	}
	x.Skipped += times
	x.LastSkip = TickID(x.Name, x.Next) + ": the farm has missed this time"
	if times > 1 {
		x.LastSkip += fmt.Sprintf(" and %d more", times-1)
	}
}

// TickID returns the ID of the task that a schedule submits for a time. It contains the time in
// UTC, for example nightly.20261127T023000Z.
func TickID(schedule string, at int64) string {
	days, rest := at/second/86400, at/second%86400
	if rest < 0 {
		days, rest = days-1, rest+86400
	}
	y, m, d := civil(days)
	return fmt.Sprintf("%s.%04d%02d%02dT%02d%02d%02dZ", schedule, y, m, d, rest/3600, rest/60%60, rest%60)
}

// civil converts days since 1970 to a date. It counts years from March, so that a leap day is
// the last day of a year, and groups them into eras of 400 years.
func civil(days int64) (year, month, day int64) {
	days += 719468
	era := days / 146097
	inEra := days - era*146097
	yearOfEra := (inEra - inEra/1460 + inEra/36524 - inEra/146096) / 365
	inYear := inEra - (365*yearOfEra + yearOfEra/4 - yearOfEra/100)
	fromMarch := (5*inYear + 2) / 153
	day = inYear - (153*fromMarch+2)/5 + 1
	month = fromMarch + 3
	year = yearOfEra + era*400
	if month > 12 {
		month, year = month-12, year+1
	}
	return year, month, day
}

// ---- queries ----

// NextSchedule returns the calendar time at which the next schedule is due, or 0.
func (s *State) NextSchedule() int64 {
	if len(s.schedules.due) == 0 || s.pause.on {
		return 0
	}
	return s.schedules.due[0].Next
}

// Schedule returns a schedule, or nil.
func (s *State) Schedule(name string) *Schedule { return s.schedules.byName[name] }

// Schedules returns all schedules by name.
func (s *State) Schedules() []*Schedule {
	out := make([]*Schedule, 0, len(s.schedules.byName))
	for _, x := range s.schedules.byName { // sorted below
		out = append(out, x)
	}
	slices.SortFunc(out, func(a, b *Schedule) int { return strings.Compare(a.Name, b.Name) })
	return out
}
