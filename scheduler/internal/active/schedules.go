package active

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/internal/heap"
	"farm/scheduler/record"
)

// Schedules has all schedules in memory, and writes each change to the record s/<name>.
type Schedules struct {
	rec    record.Records
	byName map[string]*record.Schedule
	due    heap.Heap[dueSchedule] // schedules that are not paused
}

// NewSchedules returns a table without schedules.
func NewSchedules(rec record.Records) Schedules {
	return Schedules{rec: rec, byName: map[string]*record.Schedule{}}
}

// Load reads all schedules.
func (l *Schedules) Load() error { return record.LoadEach(l.rec, "s/", l.load) }

func (l *Schedules) load(b []byte) error {
	r := wire.NewReader(b)
	by, v := record.ReadOwner(r)
	if v != record.RecordVersion && v != record.SkippedVersion {
		return &record.VersionError{What: "schedule record", Got: v, Want: record.SkippedVersion}
	}
	x := &record.Schedule{By: by, Name: r.String(), Spec: r.String(), Zone: r.String(), CatchUp: record.CatchUp(r.Byte())}
	var err error
	if x.Task, err = record.ReadTemplate(r); err != nil {
		return err
	}
	x.Paused, x.Revision, x.Created, x.Next, x.Last = r.Bool(), r.Uint(), r.Int(), r.Int(), r.Int()
	x.LastTask, x.Fired, x.Problem = r.String(), r.Uint(), r.String()
	if v == record.SkippedVersion {
		x.Skipped, x.LastSkip = r.Uint(), r.String()
	}
	if err := r.Done(); err != nil {
		return err
	}
	l.add(x)
	return nil
}

// Put adds a schedule or updates a changed one. x can be a copy of the existing schedule.
func (l *Schedules) Put(x *record.Schedule) {
	if old := l.byName[x.Name]; old != nil {
		heap.Remove(&l.due, dueSchedule{old})
	}
	// A copy still has the position of its original.
	x.HeapIndex = 0
	l.add(x)
	l.rec.Put("s/"+x.Name, x.Record())
}

func (l *Schedules) add(x *record.Schedule) {
	l.byName[x.Name] = x
	if !x.Paused {
		heap.Push(&l.due, dueSchedule{x})
	}
}

// Remove deletes a schedule.
func (l *Schedules) Remove(x *record.Schedule) {
	heap.Remove(&l.due, dueSchedule{x})
	delete(l.byName, x.Name)
	l.rec.Delete("s/" + x.Name)
}

// Find returns a schedule, or nil.
func (l *Schedules) Find(name string) *record.Schedule { return l.byName[name] }

// Len returns the number of schedules.
func (l *Schedules) Len() int { return len(l.byName) }

// All returns the schedules by name.
func (l *Schedules) All() []*record.Schedule {
	out := make([]*record.Schedule, 0, len(l.byName))
	for _, x := range l.byName { // sorted below
		out = append(out, x)
	}
	slices.SortFunc(out, func(a, b *record.Schedule) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// Next returns the calendar time at which the next schedule is due, or 0.
func (l *Schedules) Next() int64 {
	if len(l.due) == 0 {
		return 0
	}
	return l.due[0].Next
}

// dueSchedule is a schedule in the heap Schedules.due.
type dueSchedule struct{ *record.Schedule }

func (x dueSchedule) Before(o dueSchedule) bool {
	if x.Next != o.Next {
		return x.Next < o.Next
	}
	return x.Name < o.Name
}

func (x dueSchedule) Position() *heap.Position { return &x.HeapIndex }
