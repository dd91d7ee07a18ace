package scheduler

import (
	"encoding/binary"
	"slices"

	"farm/internal/wire"
)

// rest has the pending changes that the records of the tasks do not show, see portion.go. For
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
type rest struct {
	rec      Records
	lag      int64 // nanoseconds by which State.due is behind the clock
	redating redatingRange
	avoids   bool // see putsOffAvoiding
	stored   bool // the record L exists

	ended     noteQueue     // tasks whose dependents do not know of their end
	changed   noteQueue     // namespaces whose blocked tasks are not awake
	cancelled noteQueue     // patterns of namespaces whose calls must end
	turns     []*TaskRecord // see takesTurn; they follow from the lines
}

const restKey = "L"

func newRest(rec Records) rest {
	queue := func(prefix string) noteQueue { return noteQueue{rec: rec, prefix: prefix, names: map[string]int{}} }
	return rest{rec: rec, ended: queue("Le/"), changed: queue("Lw/"), cancelled: queue("Lc/")}
}

func (r *rest) load(b []byte) error {
	if b == nil {
		return nil
	}
	in := wire.NewReader(b)
	if v := in.Byte(); v != recordVersion {
		return &VersionError{"record of the remaining work", v, recordVersion}
	}
	r.lag, r.stored = in.Int(), true
	r.redating = redatingRange{by: in.Int(), behind: in.Uint(), upTo: in.Uint()}
	r.avoids = in.Bool()
	return in.Done()
}

func (r *rest) needsRecord() bool { return r.lag > 0 || r.redating.by != 0 || r.avoids }

func (r *rest) settle() {
	needed := r.needsRecord()
	if needed {
		b := wire.AppendInt(wire.AppendInt([]byte{recordVersion}, r.lag), r.redating.by)
		b = wire.AppendUint(wire.AppendUint(b, r.redating.behind), r.redating.upTo)
		r.rec.Put(restKey, wire.AppendBool(b, r.avoids))
	} else if r.stored {
		r.rec.Delete(restKey)
	}
	r.stored = needed
}

// remains reports whether there is work for the next entry.
func (r *rest) remains() bool {
	notes := len(r.ended.list) + len(r.changed.list) + len(r.cancelled.list)
	return r.needsRecord() || notes+len(r.turns) > 0
}

// wakesIn reports whether a namespace of a task has yet to wake its blocked tasks. Suppose that one
// task opens a gate, and the next one closes it. The tasks that wait for the open gate must run in
// between, so the second task must not start yet.
func (r *rest) wakesIn(t *TaskRecord) bool {
	return len(r.changed.list) > 0 && slices.ContainsFunc(t.Namespaces(), r.changed.has)
}

// note is a pending event: it has happened, but has not reached all the tasks that it concerns.
type note struct {
	number  uint64 // position in its queue
	name    string // of a task, a namespace or a pattern
	upTo    uint64 // tasks with a higher Order have come after the event
	state   byte   // of a task that has ended, see endState; of a cancellation, see withTimers
	remover string // task that has removed the namespace, or empty
}

// noteQueue stores pending events, the oldest first.
type noteQueue struct {
	rec    Records
	prefix string
	list   []note
	names  map[string]int // number of events with each name
}

func (q *noteQueue) key(n note) string {
	return string(binary.BigEndian.AppendUint64([]byte(q.prefix), n.number))
}

func (q *noteQueue) has(name string) bool { return q.names[name] > 0 }

func (q *noteQueue) push(n note) {
	if len(q.list) > 0 {
		n.number = q.list[len(q.list)-1].number + 1
	}
	b := wire.AppendString(wire.AppendUint([]byte{recordVersion}, n.number), n.name)
	b = append(wire.AppendUint(b, n.upTo), n.state)
	q.rec.Put(q.key(n), wire.AppendString(b, n.remover))
	q.add(n)
}

func (q *noteQueue) add(n note) {
	q.list = append(q.list, n)
	q.names[n.name]++
}

// pop removes the oldest event. The queue must not be empty.
func (q *noteQueue) pop() note {
	n := takeFirst(&q.list)
	q.rec.Delete(q.key(n))
	q.names[n.name]--
	if q.names[n.name] == 0 {
		delete(q.names, n.name)
	}
	return n
}

func (q *noteQueue) load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return &VersionError{"record of an event", v, recordVersion}
	}
	q.add(note{number: r.Uint(), name: r.String(), upTo: r.Uint(), state: r.Byte(), remover: r.String()})
	return r.Done()
}
