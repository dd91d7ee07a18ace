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

// PendingChanges has the unfinished changes that the records of the tasks do not show. For example,
// a task ends after its entry has used up the work budget for dependents. Their records still name
// it as unfinished, so a replica that restarts now would let them wait for ever. The end is
// therefore stored as a pending event, until a later entry passes it on.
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
	Changed   EventQueue     // namespaces whose blocked tasks are not awake
	Cancelled EventQueue     // patterns of namespaces whose calls must end
	Followed  EventQueue     // namespaces whose first deferred task has its turn
	Turns     []*record.Task // tasks that are first in their namespace queues, but must wait for a later entry; not stored
}

// PendingKey is the key of the record with Lag, Redating and Avoids.
const PendingKey = "L"

// NewPendingChanges returns a table without pending changes.
func NewPendingChanges(rec record.Records) PendingChanges {
	queue := func(prefix string) EventQueue { return EventQueue{rec: rec, prefix: prefix, names: map[string]int{}} }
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
	in := wire.NewReader(b)
	if v := in.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of the remaining work", Got: v, Want: record.RecordVersion}
	}
	p.Lag, p.stored = in.Int(), true
	p.Redating = record.RedatingRange{By: in.Int(), Behind: in.Uint(), UpTo: in.Uint()}
	p.Avoids = in.Bool()
	return in.Done()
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
func (p *PendingChanges) WakesIn(t *record.Task) bool {
	return len(p.Changed.list) > 0 && slices.ContainsFunc(t.Namespaces(), p.Changed.Has)
}

// PendingEvent is an event that has happened, but has not reached all the tasks that it concerns.
type PendingEvent struct {
	number  uint64 // position in its queue
	Name    string // of a task, a namespace or a pattern
	UpTo    uint64 // tasks with a higher Order have come after the event
	State   byte   // how a task has ended, or the kind of a cancellation, such as WithTimers
	Remover string // task that has removed the namespace, or empty
}

// EventQueue stores pending events, the oldest first.
type EventQueue struct {
	rec    record.Records
	prefix string
	list   []PendingEvent
	names  map[string]int // number of events with each name
}

// Push appends an event, and stores it.
func (q *EventQueue) Push(n PendingEvent) {
	if len(q.list) > 0 {
		n.number = q.list[len(q.list)-1].number + 1
	}
	b := wire.AppendString(wire.AppendUint([]byte{record.RecordVersion}, n.number), n.Name)
	b = append(wire.AppendUint(b, n.UpTo), n.State)
	q.rec.Put(q.key(n), wire.AppendString(b, n.Remover))
	q.add(n)
}

func (q *EventQueue) add(n PendingEvent) {
	q.list = append(q.list, n)
	q.names[n.Name]++
}

// First returns the oldest event. The queue must not be empty.
func (q *EventQueue) First() *PendingEvent { return &q.list[0] }

// Pop removes the oldest event. The queue must not be empty.
func (q *EventQueue) Pop() PendingEvent {
	n := TakeFirst(&q.list)
	q.rec.Delete(q.key(n))
	q.names[n.Name]--
	if q.names[n.Name] == 0 {
		delete(q.names, n.Name)
	}
	return n
}

func (q *EventQueue) key(n PendingEvent) string {
	return string(binary.BigEndian.AppendUint64([]byte(q.prefix), n.number))
}

// Has reports whether the queue has an event with a name.
func (q *EventQueue) Has(name string) bool { return q.names[name] > 0 }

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

// The values of PendingEvent.State for the removal of a namespace. With 0, a method has removed its
// own namespace, which cancels the messages to itself.
const (
	WithTimers = 1 // it cancels all timers
	OnlyBound  = 8 // it cancels the bound tasks, which are named timers and replies; only below the level EndedTimers
	OnlyOwn    = 9 // it cancels the messages of the namespace to itself, except for those that a loop runs or ends
)

// CancellationOf returns the unfinished cancellation that will end a task, or nil.
func (p *PendingChanges) CancellationOf(t *record.Task) *PendingEvent {
	for i := range p.Cancelled.list {
		if n := &p.Cancelled.list[i]; n.Cancels(t) {
			return n
		}
	}
	return nil
}

// Cancels reports whether a task belongs to a cancellation.
func (n *PendingEvent) Cancels(t *record.Task) bool {
	switch {
	case t.Order > n.UpTo:
		return false
	// Without a Remover, the event is the removal of a deployment, and Name is its pattern.
	case n.Remover == "":
		return t.CallsMethod() && record.Matches(n.Name, t.Namespace)
	case t.Namespace != n.Name:
		return false
	case n.State == WithTimers:
		return t.EndsWithTimers()
	case n.State == OnlyBound:
		return t.Source().Bound()
	case n.State == OnlyOwn:
		isRemover := t.ID == n.Remover // a transaction has not ended when it removes a namespace
		belongsToLoop := t.Link() != nil && t.Link().InLoop && !t.Source().Bound()
		return t.IsOwnMessage() && !isRemover && !belongsToLoop
	}
	return t.IsOwnMessage()
}

// TasksIn returns the tasks that the removal of a namespace is about to cancel, by their Order.
func (n PendingEvent) TasksIn(messages Messages, others OtherTimers) []*record.Task {
	// The cancellation has not begun, so it concerns all present tasks. n is a copy.
	n.UpTo = math.MaxUint64
	list := slices.DeleteFunc(slices.Concat(messages.byNamespace[n.Name], others.byNamespace[n.Name]), func(t *record.Task) bool { return !n.Cancels(t) })
	slices.SortFunc(list, func(a, b *record.Task) int { return cmp.Compare(a.Order, b.Order) })
	return list
}

// ApplyCause records the reason of a cancellation in a task that ends in this entry.
func (l *OrderedTasks) ApplyCause(t *record.Task, n *PendingEvent, level uint64) {
	t.AddCause(n.cause())
	if n.isOwnRemoval() {
		l.dismissMessage(t, level)
	}
}

// isOwnRemoval reports whether a method has removed its own namespace.
func (n *PendingEvent) isOwnRemoval() bool {
	return n.Remover != "" && n.State == 0
}

func (n *PendingEvent) cause() string {
	if n.Remover == "" {
		return "its deployment was removed"
	}
	return "task " + n.Remover + " has removed the namespace"
}
