package scheduler

import (
	"encoding/binary"
	"slices"

	"farm/internal/base/wire"
)

// pendingChanges has the unfinished changes that the records of the tasks do not show, see portion.go. For
// example, a task ends after its entry has used up the portion for dependents. Their records still
// name it as unfinished, so a replica that restarts now would let them wait for ever. The end is
// therefore stored as a pending event, until a later entry passes it on.
//
// These records exist only while changes are pending:
//
//	L             lag, redating and avoids
//	Le/<number>   an event in ended
//	Lw/<number>   an event in changed
//	Lc/<number>   an event in cancelled
//	Lf/<number>   an event in followed
type pendingChanges struct {
	rec      Records
	lag      int64 // nanoseconds by which State.due is behind the clock
	redating redatingRange
	avoids   bool // see putsOffAvoiding
	stored   bool // the record L exists

	ended     eventQueue    // tasks whose dependents do not know of their end
	changed   eventQueue    // namespaces whose blocked tasks are not awake
	cancelled eventQueue    // patterns of namespaces whose calls must end
	followed  eventQueue    // namespaces whose first latecomer has its turn
	turns     []*TaskRecord // see takesTurn; they follow from the lines
}

const pendingKey = "L"

func newPendingChanges(rec Records) pendingChanges {
	queue := func(prefix string) eventQueue { return eventQueue{rec: rec, prefix: prefix, names: map[string]int{}} }
	return pendingChanges{rec: rec, ended: queue("Le/"), changed: queue("Lw/"), cancelled: queue("Lc/"), followed: queue("Lf/")}
}

func (p *pendingChanges) load(b []byte) error {
	if b == nil {
		return nil
	}
	in := wire.NewReader(b)
	if v := in.Byte(); v != recordVersion {
		return &VersionError{"record of the remaining work", v, recordVersion}
	}
	p.lag, p.stored = in.Int(), true
	p.redating = redatingRange{by: in.Int(), behind: in.Uint(), upTo: in.Uint()}
	p.avoids = in.Bool()
	return in.Done()
}

func (p *pendingChanges) needsRecord() bool { return p.lag > 0 || p.redating.by != 0 || p.avoids }

func (p *pendingChanges) settle() {
	needed := p.needsRecord()
	if needed {
		b := wire.AppendInt(wire.AppendInt([]byte{recordVersion}, p.lag), p.redating.by)
		b = wire.AppendUint(wire.AppendUint(b, p.redating.behind), p.redating.upTo)
		p.rec.Put(pendingKey, wire.AppendBool(b, p.avoids))
	} else if p.stored {
		p.rec.Delete(pendingKey)
	}
	p.stored = needed
}

// remains reports whether there is work for the next entry.
func (p *pendingChanges) remains() bool {
	events := len(p.ended.list) + len(p.changed.list) + len(p.cancelled.list) + len(p.followed.list)
	return p.needsRecord() || events+len(p.turns) > 0
}

// wakesIn reports whether a namespace of a task has yet to wake its blocked tasks. Suppose that one
// task opens a gate, and the next one closes it. The tasks that wait for the open gate must run in
// between, so the second task must not start yet.
func (p *pendingChanges) wakesIn(t *TaskRecord) bool {
	return len(p.changed.list) > 0 && slices.ContainsFunc(t.Namespaces(), p.changed.has)
}

// pendingEvent is an event that has happened, but has not reached all the tasks that it concerns.
type pendingEvent struct {
	number  uint64 // position in its queue
	name    string // of a task, a namespace or a pattern
	upTo    uint64 // tasks with a higher Order have come after the event
	state   byte   // of a task that has ended, see endState; of a cancellation, see withTimers
	remover string // task that has removed the namespace, or empty
}

// eventQueue stores pending events, the oldest first.
type eventQueue struct {
	rec    Records
	prefix string
	list   []pendingEvent
	names  map[string]int // number of events with each name
}

func (q *eventQueue) key(n pendingEvent) string {
	return string(binary.BigEndian.AppendUint64([]byte(q.prefix), n.number))
}

func (q *eventQueue) has(name string) bool { return q.names[name] > 0 }

func (q *eventQueue) push(n pendingEvent) {
	if len(q.list) > 0 {
		n.number = q.list[len(q.list)-1].number + 1
	}
	b := wire.AppendString(wire.AppendUint([]byte{recordVersion}, n.number), n.name)
	b = append(wire.AppendUint(b, n.upTo), n.state)
	q.rec.Put(q.key(n), wire.AppendString(b, n.remover))
	q.add(n)
}

func (q *eventQueue) add(n pendingEvent) {
	q.list = append(q.list, n)
	q.names[n.name]++
}

// pop removes the oldest event. The queue must not be empty.
func (q *eventQueue) pop() pendingEvent {
	n := takeFirst(&q.list)
	q.rec.Delete(q.key(n))
	q.names[n.name]--
	if q.names[n.name] == 0 {
		delete(q.names, n.name)
	}
	return n
}

func (q *eventQueue) load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return &VersionError{"record of an event", v, recordVersion}
	}
	q.add(pendingEvent{number: r.Uint(), name: r.String(), upTo: r.Uint(), state: r.Byte(), remover: r.String()})
	return r.Done()
}
