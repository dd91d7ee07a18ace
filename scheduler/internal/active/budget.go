package active

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A work budget is measured like the memory budget.
const (
	MaxWorkBudget  = 4 << 20
	WorkBudgetPart = 64 // divides the limit of the memory budget to give the work budget of smaller nodes
)

// WorkBudget returns the bytes after which an entry stops a background operation.
func (m *MemoryBudget) WorkBudget() uint64 {
	if m.limit.Bytes == 0 {
		return MaxWorkBudget
	}
	return min(m.limit.Bytes/WorkBudgetPart+1, MaxWorkBudget)
}

// NodeMemory returns all the memory of the smallest node. It inverts the rule by which the leader
// sets the limit: a fifth of that memory, or half of it beyond 448 MiB.
func (m *MemoryBudget) NodeMemory(level uint64) uint64 {
	limit := m.limit.Bytes
	if level < since.WeighedChanges || limit == 0 {
		return math.MaxUint64
	}
	return 2*limit + min(3*limit, 448<<20)
}

// PendingChanges has the unfinished changes that the records of the tasks do not show, see
// scheduler/budget.go. For example, a task ends after its entry has used up the work budget for
// dependents. Their records still name it as unfinished, so a replica that restarts now would let
// them wait for ever. The end is therefore stored as a pending event, until a later entry passes it
// on.
//
// These records exist only while changes are pending:
//
//	L             lag, redating and avoids
//	Le/<number>   an event in ended
//	Lw/<number>   an event in changed
//	Lc/<number>   an event in cancelled
//	Lf/<number>   an event in followed
type PendingChanges struct {
	rec      record.Records
	Lag      int64 // nanoseconds by which State.due is behind the clock
	Redating record.RedatingRange
	Avoids   bool // see putsOffAvoiding
	stored   bool // the record L exists

	Ended     EventQueue     // tasks whose dependents do not know of their end
	Changed   EventQueue     // namespaces whose blocked tasks are not awake
	Cancelled EventQueue     // patterns of namespaces whose calls must end
	Followed  EventQueue     // namespaces whose first deferred task has its turn
	Turns     []*record.Task // see takesTurn; they follow from the namespace queues
}

const PendingKey = "L"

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

// LoadEvents reads the events of all four queues.
func (p *PendingChanges) LoadEvents() error {
	for _, q := range []*EventQueue{&p.Ended, &p.Changed, &p.Cancelled, &p.Followed} {
		if err := record.LoadEach(p.rec, q.prefix, q.load); err != nil {
			return err
		}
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

func (p *PendingChanges) needsRecord() bool { return p.Lag > 0 || p.Redating.By != 0 || p.Avoids }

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
	State   byte   // of a task that has ended, see endState; of a cancellation, see withTimers
	Remover string // task that has removed the namespace, or empty
}

// EventQueue stores pending events, the oldest first.
type EventQueue struct {
	rec    record.Records
	prefix string
	list   []PendingEvent
	names  map[string]int // number of events with each name
}

func (q *EventQueue) key(n PendingEvent) string {
	return string(binary.BigEndian.AppendUint64([]byte(q.prefix), n.number))
}

func (q *EventQueue) Has(name string) bool { return q.names[name] > 0 }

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

// First returns the oldest event. The queue must not be empty.
func (q *EventQueue) First() *PendingEvent { return &q.list[0] }
