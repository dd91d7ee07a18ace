package active

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/internal/heap"
	"farm/scheduler/record"
)

// Schedules has all schedules, which submit a task at calendar times. It keeps them in memory, and
// writes each change to the record s/<name>.
type Schedules struct {
	rec    record.Records
	byName map[string]*record.Schedule
	due    heap.Heap[dueSchedule] // schedules that are not paused, by their next time
}

const schedulePrefix = "s/"

// NewSchedules returns a table without schedules.
func NewSchedules(rec record.Records) Schedules {
	return Schedules{rec: rec, byName: map[string]*record.Schedule{}}
}

// Load reads all schedules.
func (s *Schedules) Load() error { return record.LoadEach(s.rec, schedulePrefix, s.load) }

func (s *Schedules) load(b []byte) error {
	r := wire.NewReader(b)
	by, version := record.ReadOwner(r)
	// SkippedVersion is the format that ends with the fields about skipped times.
	if version != record.RecordVersion && version != record.SkippedVersion {
		return &record.VersionError{What: "schedule record", Got: version, Want: record.SkippedVersion}
	}
	schedule := &record.Schedule{By: by, Name: r.String(), Spec: r.String(), Zone: r.String(), CatchUp: record.CatchUp(r.Byte())}
	var err error
	if schedule.Task, err = record.ReadTemplate(r); err != nil {
		return err
	}
	schedule.Paused, schedule.Revision = r.Bool(), r.Uint()
	schedule.Created, schedule.Next, schedule.Last = r.Int(), r.Int(), r.Int()
	schedule.LastTask, schedule.Fired, schedule.Problem = r.String(), r.Uint(), r.String()
	if version == record.SkippedVersion {
		schedule.Skipped, schedule.LastSkip = r.Uint(), r.String()
	}
	if err := r.Done(); err != nil {
		return err
	}
	s.add(schedule)
	return nil
}

// Put adds a schedule or updates a changed one. The argument can be a copy of the existing
// schedule.
func (s *Schedules) Put(schedule *record.Schedule) {
	if old := s.byName[schedule.Name]; old != nil {
		heap.Remove(&s.due, dueSchedule{old})
	}
	// A copy still has the position of its original.
	schedule.HeapIndex = 0
	s.add(schedule)
	s.rec.Put(schedulePrefix+schedule.Name, schedule.Record())
}

func (s *Schedules) add(schedule *record.Schedule) {
	s.byName[schedule.Name] = schedule
	if !schedule.Paused {
		heap.Push(&s.due, dueSchedule{schedule})
	}
}

// Remove deletes a schedule.
func (s *Schedules) Remove(schedule *record.Schedule) {
	heap.Remove(&s.due, dueSchedule{schedule})
	delete(s.byName, schedule.Name)
	s.rec.Delete(schedulePrefix + schedule.Name)
}

// Find returns a schedule, or nil.
func (s *Schedules) Find(name string) *record.Schedule { return s.byName[name] }

// Len returns the number of schedules.
func (s *Schedules) Len() int { return len(s.byName) }

// All returns the schedules, sorted by name.
func (s *Schedules) All() []*record.Schedule {
	schedules := make([]*record.Schedule, 0, len(s.byName))
	for _, schedule := range s.byName { // sorted below
		schedules = append(schedules, schedule)
	}
	slices.SortFunc(schedules, func(a, b *record.Schedule) int { return strings.Compare(a.Name, b.Name) })
	return schedules
}

// Next returns the calendar time at which the next schedule is due, or 0.
func (s *Schedules) Next() int64 {
	if len(s.due) == 0 {
		return 0
	}
	return s.due[0].Next
}

// dueSchedule is a schedule in the heap Schedules.due.
type dueSchedule struct{ *record.Schedule }

func (d dueSchedule) Before(o dueSchedule) bool {
	if d.Next != o.Next {
		return d.Next < o.Next
	}
	return d.Name < o.Name
}

func (d dueSchedule) Position() *heap.Position { return &d.HeapIndex }
