package record

import (
	"bytes"
	"fmt"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/internal/heap"
)

// A schedule submits a task at recurring times, like cron. Step does not compute these times,
// because the rules of time zones can differ between nodes. The leader computes them, and proposes
// a [FireSchedule] when one has come.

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

// Right returns the right that the change needs.
func (c *ChangeSchedule) Right() Right {
	if c.Change == HandOver {
		return MayManage
	}
	return MayRun
}

// StartsTasks reports whether the change lets the schedule submit tasks.
func (c *ChangeSchedule) StartsTasks() bool { return c.Change == RunNow || c.Change == Resume }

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
	for _, at := range c.Times {
		b = wire.AppendInt(b, at)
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

// readScheduleCommand reads a command about schedules after its type byte.
func readScheduleCommand(cmdType byte, r *wire.Reader) (Command, error) {
	switch cmdType {
	case CmdPutSchedule:
		c := &PutSchedule{Name: r.String(), Spec: r.String(), Zone: r.String(), CatchUp: CatchUp(r.Byte())}
		task, err := ReadTemplate(r)
		c.Task = task
		c.Next, c.Replace = r.Int(), r.Bool()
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
	nested := wire.NewReader(b)
	c, err := DecodeCommand(nested)
	if err != nil {
		return nil, err
	}
	submit, ok := c.(*Submit)
	if !ok || nested.Done() != nil {
		return nil, wire.ErrCorrupt
	}
	return submit, nil
}

// SkippedVersion is the record format of a schedule that has counted skipped times.
const SkippedVersion = 2

// Record encodes the schedule.
func (s *Schedule) Record() []byte {
	format := byte(RecordVersion)
	if s.Skipped > 0 {
		format = SkippedVersion
	}
	b := wire.AppendString(append(AppendOwner(nil, s.By), format), s.Name)
	b = wire.AppendString(b, s.Spec)
	b = wire.AppendString(b, s.Zone)
	b = append(b, byte(s.CatchUp))
	b = wire.AppendBytes(b, s.Task.AppendTo(nil))
	b = wire.AppendBool(b, s.Paused)
	b = wire.AppendUint(b, s.Revision)
	b = wire.AppendInt(b, s.Created)
	b = wire.AppendInt(b, s.Next)
	b = wire.AppendInt(b, s.Last)
	b = wire.AppendString(b, s.LastTask)
	b = wire.AppendUint(b, s.Fired)
	b = wire.AppendString(b, s.Problem)
	if format == SkippedVersion {
		b = wire.AppendString(wire.AppendUint(b, s.Skipped), s.LastSkip)
	}
	return b
}

// Same reports whether a command describes the existing schedule.
func (s *Schedule) Same(c *PutSchedule) bool {
	// If another token has started or chosen the work, a replacement makes it the work of the
	// schedule's token again. That is a change.
	if c.Replace && s.Task.Options.OutsiderParts() != 0 {
		return false
	}
	sameTimes := s.Spec == c.Spec && s.Zone == c.Zone && s.CatchUp == c.CatchUp
	return sameTimes && bytes.Equal(s.Task.WithOutsiders(0).AppendTo(nil), c.Task.AppendTo(nil))
}

// RunID returns the ID of the task that a RunNow submits. id comes from the client.
func RunID(schedule, id string) string { return schedule + RunInfix + id }

// RunInfix separates the two parts of a RunID.
const RunInfix = ".run-"

// RecordSkip counts a time without a task, with the present Problem as its reason, unless
// levelCountsIt is false. The next run clears Problem, but not LastSkip.
func (s *Schedule) RecordSkip(levelCountsIt bool) {
	if levelCountsIt {
		s.Skipped++
		s.LastSkip = s.Problem
	}
}

// RecordMissed records the times from Next on that an outage or a restore leaves out.
func (s *Schedule) RecordMissed(times uint64) {
	if times == 0 {
		return
	}
	s.Skipped += times
	s.LastSkip = TickID(s.Name, s.Next) + ": the farm has missed this time"
	if times > 1 {
		s.LastSkip += fmt.Sprintf(" and %d more", times-1)
	}
}

// TickID returns the ID of the task that a schedule submits for a time. It contains the time in
// UTC, for example nightly.20261127T023000Z.
func TickID(schedule string, at int64) string {
	const secondsPerDay = 24 * 3600
	days, seconds := at/Second/secondsPerDay, at/Second%secondsPerDay
	if seconds < 0 { // before 1970
		days, seconds = days-1, seconds+secondsPerDay
	}
	year, month, day := Civil(days)
	return fmt.Sprintf("%s.%04d%02d%02dT%02d%02d%02dZ", schedule, year, month, day, seconds/3600, seconds/60%60, seconds%60)
}

// IsScheduledID reports whether an ID looks like the ID of a schedule's task, as TickID and RunID
// return it.
func IsScheduledID(id string) bool {
	const example = ".20261127T023000Z" // the end of a TickID
	if len(id) > len(example) {
		suffix := id[len(id)-len(example):]
		if suffix[0] == '.' && strings.Map(dropDigit, suffix) == ".TZ" {
			return true
		}
	}
	return strings.Contains(id, RunInfix)
}

// dropDigit makes strings.Map remove the digits of a text.
func dropDigit(r rune) rune {
	if r >= '0' && r <= '9' {
		return -1
	}
	return r
}

// Civil converts days since 1970 to a date, because the scheduler must not import package time. It
// is Howard Hinnant's algorithm civil_from_days, which counts years from March, so that a leap day
// is the last day of a year. The calendar repeats after an era of 400 years.
func Civil(days int64) (year, month, day int64) {
	const (
		daysBefore1970 = 719468 // from 1 March of the year 0
		daysPerEra     = 146097
	)
	days += daysBefore1970
	era := days / daysPerEra
	dayOfEra := days - era*daysPerEra
	// Leave out the leap days: one in 4 years, but none in 100 years, but one in 400 years.
	yearOfEra := (dayOfEra - dayOfEra/1460 + dayOfEra/36524 - dayOfEra/146096) / 365
	dayOfYear := dayOfEra - (365*yearOfEra + yearOfEra/4 - yearOfEra/100)
	// From March on, each five months have 153 days.
	monthFromMarch := (5*dayOfYear + 2) / 153
	day = dayOfYear - (153*monthFromMarch+2)/5 + 1
	month = monthFromMarch + 3
	year = yearOfEra + era*400
	if month > 12 { // January or February
		month, year = month-12, year+1
	}
	return year, month, day
}
