package record

import (
	"bytes"
	"fmt"

	"farm/internal/base/wire"
	"farm/scheduler/internal/heap"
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
	// Skipped is the number of times that have got no task, outside the schedule's own pauses.
	// Below the level CountedMisses, it counts only the times at which another task held the unique
	// key.
	Skipped  uint64
	LastSkip string // reason for the newest of these times

	HeapIndex heap.Position // position among the schedules by Next; a paused schedule has none
}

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
	Next   int64  // with Resume: time of the next task
	ID     string // with RunNow: the client's ID for the run; with HandOver: the token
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
	b = wire.AppendString(append(b, CmdPutSchedule), c.Name)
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
	case CmdPutSchedule:
		c := &PutSchedule{Name: r.String(), Spec: r.String(), Zone: r.String(), CatchUp: CatchUp(r.Byte())}
		task, err := ReadTemplate(r)
		c.Task, c.Next, c.Replace = task, r.Int(), r.Bool()
		return c, err
	case cmdChangeSchedule:
		return &ChangeSchedule{Name: r.String(), Change: ScheduleChange(r.Byte()), Next: r.Int(), ID: r.String()}, nil
	}
	// The remaining type is cmdFireSchedule.
	c := &FireSchedule{Name: r.String(), Revision: r.Uint(), From: r.Int()}
	for range r.Count() {
		c.Times = append(c.Times, r.Int())
	}
	c.Next = r.Int()
	return c, nil
}

// ReadTemplate reads the task of a schedule, which is encoded as a Submit.
func ReadTemplate(r *wire.Reader) (*Submit, error) {
	b := r.Bytes()
	if r.Err() != nil {
		return nil, r.Err()
	}
	if len(b) > 0 && b[0] == CmdPutSchedule {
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

// SkippedVersion is the record format of a schedule that has counted skipped times.
const SkippedVersion = 2

// Record encodes the schedule.
func (x *Schedule) Record() []byte {
	version := byte(RecordVersion)
	if x.Skipped > 0 {
		version = SkippedVersion
	}
	b := wire.AppendString(append(AppendOwner(nil, x.By), version), x.Name)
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
	if version == SkippedVersion {
		b = wire.AppendString(wire.AppendUint(b, x.Skipped), x.LastSkip)
	}
	return b
}

// Same reports whether a command describes the existing schedule.
func (x *Schedule) Same(c *PutSchedule) bool {
	// Another token has started or chosen the work. A replacement makes it the work of the
	// schedule's token again, so it is a change.
	if c.Replace && x.Task.Options.OutsiderParts() != 0 {
		return false
	}
	return x.Spec == c.Spec && x.Zone == c.Zone && x.CatchUp == c.CatchUp && bytes.Equal(x.Task.WithOutsiders(0).AppendTo(nil), c.Task.AppendTo(nil))
}

// RunID returns the ID of the task that a RunNow submits. id comes from the client.
func RunID(schedule, id string) string { return schedule + RunInfix + id }

// RunInfix separates the two parts of a RunID.
const RunInfix = ".run-"

// RecordSkip counts a time without a task, with the present Problem as its reason, unless
// levelCountsIt is false. The next run clears Problem, but not LastSkip.
func (x *Schedule) RecordSkip(levelCountsIt bool) {
	if levelCountsIt {
		x.Skipped++
		x.LastSkip = x.Problem
	}
}

// RecordMissed records the times from Next on that an outage or a restore leaves out.
func (x *Schedule) RecordMissed(times uint64) {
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
	days, rest := at/Second/86400, at/Second%86400
	if rest < 0 {
		days, rest = days-1, rest+86400
	}
	y, m, d := Civil(days)
	return fmt.Sprintf("%s.%04d%02d%02dT%02d%02d%02dZ", schedule, y, m, d, rest/3600, rest/60%60, rest%60)
}

// Civil converts days since 1970 to a date. It counts years from March, so that a leap day is
// the last day of a year, and groups them into eras of 400 years.
func Civil(days int64) (year, month, day int64) {
	days += 719468       // now counted from 1 March of the year 0
	era := days / 146097 // the days of 400 years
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

// Right returns the right that the change needs.
func (c *ChangeSchedule) Right() Right {
	if c.Change == HandOver {
		return MayManage
	}
	return MayRun
}

// StartsTasks reports whether the change lets the schedule submit tasks.
func (c *ChangeSchedule) StartsTasks() bool { return c.Change == RunNow || c.Change == Resume }
