package active

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/record"
)

// PendingChanges has the work that a log entry has left to later ones, because it has used up a
// work budget, as far as the records of the tasks do not show that work. For example, a task ends,
// but its entry cannot inform further dependents. Their records still name it as unfinished, so a
// replica that restarts now would let them wait for ever. The end is therefore stored as a pending
// event, until a later entry passes it on.
//
// These records exist only while changes are pending:
//
//	L             Lag, Redating and Avoids
//	Le/<number>   an event in Ended
//	Lw/<number>   an event in Changed
//	Lc/<number>   an event in Cancelled
//	Lf/<number>   an event in Followed
type PendingChanges struct {
	rec      record.Records
	Lag      int64                // nanoseconds by which the starts of delayed tasks are behind the clock
	Redating record.RedatingRange // the tasks whose dates have yet to follow a correction of the calendar
	Avoids   bool                 // a later entry must decide whether a retry waits for a better worker
	stored   bool                 // the record L exists

	Ended     EventQueue     // tasks whose dependents do not know of their end
	Changed   EventQueue     // changed namespaces whose blocked tasks have yet to be woken
	Cancelled EventQueue     // removed namespaces and deployments whose tasks have yet to be cancelled
	Followed  EventQueue     // namespaces whose first deferred task has its turn
	Turns     []*record.Task // tasks that are first in their namespace queues, but must wait for a later entry; not stored
}

// PendingKey is the key of the record with Lag, Redating and Avoids.
const PendingKey = "L"

// NewPendingChanges returns a table without pending changes.
func NewPendingChanges(rec record.Records) PendingChanges {
	queue := func(prefix string) EventQueue {
		return EventQueue{rec: rec, prefix: prefix, countByName: map[string]int{}}
	}
	return PendingChanges{rec: rec, Ended: queue("Le/"), Changed: queue("Lw/"), Cancelled: queue("Lc/"), Followed: queue("Lf/")}
}

// Load reads the record L.
func (p *PendingChanges) Load() error {
	if err := p.load(p.rec.Get(PendingKey)); err != nil {
		return fmt.Errorf("record %q: %w", PendingKey, err)
	}
	return nil
}

func (p *PendingChanges) load(b []byte) error {
	if b == nil {
		return nil
	}
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of the remaining work", Got: v, Want: record.RecordVersion}
	}
	p.stored = true
	p.Lag = r.Int()
	p.Redating = record.RedatingRange{By: r.Int(), Behind: r.Uint(), UpTo: r.Uint()}
	p.Avoids = r.Bool()
	return r.Done()
}

// LoadEvents reads the events of all four queues.
func (p *PendingChanges) LoadEvents() error {
	for _, q := range []*EventQueue{&p.Ended, &p.Changed, &p.Cancelled, &p.Followed} {
		if err := record.LoadEach(p.rec, q.prefix, q.load); err != nil {
			return err
		}
	}
	return nil
}

// Settle writes the record L, or deletes it. The event queues write their own records.
func (p *PendingChanges) Settle() {
	needed := p.needsRecord()
	if needed {
		b := wire.AppendInt(wire.AppendInt([]byte{record.RecordVersion}, p.Lag), p.Redating.By)
		b = wire.AppendUint(wire.AppendUint(b, p.Redating.Behind), p.Redating.UpTo)
		p.rec.Put(PendingKey, wire.AppendBool(b, p.Avoids))
	} else if p.stored {
		p.rec.Delete(PendingKey)
	}
	p.stored = needed
}

func (p *PendingChanges) needsRecord() bool { return p.Lag > 0 || p.Redating.By != 0 || p.Avoids }

// Remains reports whether there is work for the next entry.
func (p *PendingChanges) Remains() bool {
	events := len(p.Ended.list) + len(p.Changed.list) + len(p.Cancelled.list) + len(p.Followed.list)
	return p.needsRecord() || events+len(p.Turns) > 0
}

// WakesIn reports whether a namespace of a task has yet to wake its blocked tasks. Suppose that one
// task opens a gate, and the next one closes it. The tasks that wait for the open gate must run in
// between, so the second task must not start yet.
func (p *PendingChanges) WakesIn(task *record.Task) bool {
	return len(p.Changed.list) > 0 && slices.ContainsFunc(task.Namespaces(), p.Changed.Has)
}

// PendingEvent is an event that has happened, but has not reached all the tasks that it concerns.
type PendingEvent struct {
	number uint64 // position in its queue
	Name   string // of the task, the namespace or the pattern that the event is about
	UpTo   uint64 // tasks with a higher Order have come after the event
	// State tells how the task has ended, in the queue Ended. In the queue Cancelled, it selects
	// the tasks that the removal of a namespace cancels, as WithTimers does.
	State   byte
	Remover string // in the queue Cancelled: the task that has removed the namespace; empty for a deployment
}

// EventQueue stores pending events, the oldest first.
type EventQueue struct {
	rec         record.Records
	prefix      string
	list        []PendingEvent
	countByName map[string]int // number of events with each name
}

// Push appends an event, and stores it.
func (q *EventQueue) Push(event PendingEvent) {
	if len(q.list) > 0 {
		event.number = q.list[len(q.list)-1].number + 1
	}
	b := wire.AppendString(wire.AppendUint([]byte{record.RecordVersion}, event.number), event.Name)
	b = append(wire.AppendUint(b, event.UpTo), event.State)
	q.rec.Put(q.key(event), wire.AppendString(b, event.Remover))
	q.add(event)
}

func (q *EventQueue) add(event PendingEvent) {
	q.list = append(q.list, event)
	q.countByName[event.Name]++
}

// First returns the oldest event. The queue must not be empty.
func (q *EventQueue) First() *PendingEvent { return &q.list[0] }

// Pop removes the oldest event. The queue must not be empty.
func (q *EventQueue) Pop() PendingEvent {
	event := TakeFirst(&q.list)
	q.rec.Delete(q.key(event))
	q.countByName[event.Name]--
	if q.countByName[event.Name] == 0 {
		delete(q.countByName, event.Name)
	}
	return event
}

func (q *EventQueue) key(event PendingEvent) string {
	return string(binary.BigEndian.AppendUint64([]byte(q.prefix), event.number))
}

// Has reports whether the queue has an event with a name.
func (q *EventQueue) Has(name string) bool { return q.countByName[name] > 0 }

func (q *EventQueue) load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of an event", Got: v, Want: record.RecordVersion}
	}
	q.add(PendingEvent{number: r.Uint(), Name: r.String(), UpTo: r.Uint(), State: r.Byte(), Remover: r.String()})
	return r.Done()
}

// IsEmpty reports whether the queue has no event.
func (q *EventQueue) IsEmpty() bool { return len(q.list) == 0 }

// The values of PendingEvent.State for the removal of a namespace. Records store these numbers.
const (
	ownRemoval = 0 // a method has removed its own namespace, which cancels the messages to itself
	WithTimers = 1 // it cancels all timers
	OnlyBound  = 8 // it cancels the bound tasks, which are named timers and replies; only below the level EndedTimers
	OnlyOwn    = 9 // it cancels the messages of the namespace to itself, except for those that a loop runs or ends
)

// CancellationOf returns the unfinished cancellation that will end a task, or nil.
func (p *PendingChanges) CancellationOf(task *record.Task) *PendingEvent {
	for i := range p.Cancelled.list {
		if event := &p.Cancelled.list[i]; event.Cancels(task) {
			return event
		}
	}
	return nil
}

// Cancels reports whether an event of the queue Cancelled ends a task.
func (e *PendingEvent) Cancels(task *record.Task) bool {
	switch {
	case task.Order > e.UpTo:
		return false
	case e.removesDeployment():
		return task.CallsMethod() && record.Matches(e.Name, task.Namespace)
	case task.Namespace != e.Name:
		return false
	case e.State == WithTimers:
		return task.EndsWithTimers()
	case e.State == OnlyBound:
		return task.Source().Bound()
	case e.State == OnlyOwn:
		isRemover := task.ID == e.Remover // a transaction has not ended when it removes a namespace
		belongsToLoop := task.Link() != nil && task.Link().InLoop && !task.Source().Bound()
		return task.IsOwnMessage() && !isRemover && !belongsToLoop
	}
	return task.IsOwnMessage() // the State is ownRemoval
}

// removesDeployment reports whether the event is the removal of the deployment whose pattern is
// Name.
func (e *PendingEvent) removesDeployment() bool { return e.Remover == "" }

// TasksIn returns the tasks that the removal of a namespace is about to cancel, by their Order.
func (e PendingEvent) TasksIn(messages Messages, others OtherTimers) []*record.Task {
	// The cancellation has not begun, so it concerns all present tasks. The receiver is a copy.
	e.UpTo = math.MaxUint64
	tasks := slices.Concat(messages.In(e.Name), others.In(e.Name))
	tasks = slices.DeleteFunc(tasks, func(task *record.Task) bool { return !e.Cancels(task) })
	slices.SortFunc(tasks, func(a, b *record.Task) int { return cmp.Compare(a.Order, b.Order) })
	return tasks
}

// ApplyCause prepares a task that an event cancels in this log entry. It adds the reason to the
// causes of the task, which are its notes for the user.
func (o *OrderedTasks) ApplyCause(task *record.Task, event *PendingEvent, level uint64) {
	task.AddCause(event.cause())
	if event.isOwnRemoval() {
		o.dismissMessage(task, level)
	}
}

// isOwnRemoval reports whether a method has removed its own namespace.
func (e *PendingEvent) isOwnRemoval() bool {
	return !e.removesDeployment() && e.State == ownRemoval
}

func (e *PendingEvent) cause() string {
	if e.removesDeployment() {
		return "its deployment was removed"
	}
	return "task " + e.Remover + " has removed the namespace"
}
