package active

import (
	"farm/internal/base/wire"
	"farm/scheduler/internal/heap"
	"farm/scheduler/record"
)

// dueSchedule is a schedule in ScheduleList.Due.
type dueSchedule struct{ *record.Schedule }

func (x dueSchedule) Before(o dueSchedule) bool {
	if x.Next != o.Next {
		return x.Next < o.Next
	}
	return x.Name < o.Name
}

func (x dueSchedule) Position() *heap.Position { return &x.HeapIndex }

// ScheduleList contains the schedules. It writes each change to the record s/<name>.
type ScheduleList struct {
	Rec    record.Records
	ByName map[string]*record.Schedule
	Due    heap.Heap[dueSchedule] // schedules that are not paused
}

func (l *ScheduleList) Load(b []byte) error {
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

func (l *ScheduleList) add(x *record.Schedule) {
	l.ByName[x.Name] = x
	if !x.Paused {
		heap.Push(&l.Due, dueSchedule{x})
	}
}

// Put adds a schedule or updates a changed one. x can be a copy of the existing schedule.
func (l *ScheduleList) Put(x *record.Schedule) {
	if old := l.ByName[x.Name]; old != nil {
		heap.Remove(&l.Due, dueSchedule{old})
	}
	x.HeapIndex = 0
	l.add(x)
	l.Rec.Put("s/"+x.Name, x.Record())
}

func (l *ScheduleList) Remove(x *record.Schedule) {
	heap.Remove(&l.Due, dueSchedule{x})
	delete(l.ByName, x.Name)
	l.Rec.Delete("s/" + x.Name)
}

// ScheduledPeriod is the period of a unique key for the schedule whose task has begun it.
type ScheduledPeriod struct {
	Schedule string // empty if no schedule has begun the period
	Until    int64  // calendar time
}

// SetScheduled records that the task of a schedule has just taken a key.
func (k *UniqueKeys) SetScheduled(key string, period ScheduledPeriod) {
	if h, held := k.Owner(key); held {
		k.Remove(key, &h)
		h.Scheduled = period
		k.Put(key, &h)
	}
}
