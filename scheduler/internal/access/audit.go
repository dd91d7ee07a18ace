package access

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"sort"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/scheduler/record"
)

// AuditEvent is an entry of the audit log, which records who has changed tokens, nodes, deployments
// and namespaces. Its texts are part of the replicated state, so all releases must write the same
// words.
type AuditEvent struct {
	Number uint64 // position in the audit log, from 1
	Time   int64  // calendar time
	By     string // token of the client call; empty for the farm itself and for clients without a token
	Action string // such as "token.create"
	Object string
	Detail string
}

// eventClass is a part of the audit log with its own limit. Tokens with patterns or without the
// role "admin" can cause only UserEvents, so they cannot push AdminEvents out of the log.
type eventClass byte

// The classes of events.
const (
	AdminEvents eventClass = iota
	UserEvents
	eventClasses // their number
)

// Limits of the audit log.
const (
	MaxAuditEvents = 100_000 // kept events of each class
	maxAuditDetail = 1 << 10 // bytes
)

// Audit adds an event for the current command.
func (c *Control) Audit(at record.Moment, class eventClass, action, object, detail string) {
	if len(detail) > maxAuditDetail {
		detail = detail[:maxAuditDetail] + "…"
	}
	c.auditLog.add(class, AuditEvent{Time: at.Today, By: c.Actor, Action: action, Object: object, Detail: detail})
}

// AuditDeployment adds the event for a new version of a deployment, unless the farm is open.
func (c *Control) AuditDeployment(deployment *record.Deployment, at record.Moment) {
	if c.trust.Stage == record.StageOpen {
		return
	}
	action, detail := "deployment.deploy", fmt.Sprintf("version %d of %s", deployment.Version, deployment.Source)
	if isRollback := deployment.Restores != 0; isRollback {
		action = "deployment.rollback"
		detail = fmt.Sprintf("%s, like version %d", detail, deployment.Restores)
	}
	details := append([]string{detail}, kinds.GrantsIn(deployment.Needs)...)
	c.Audit(at, UserEvents, action, deployment.Pattern, strings.Join(details, ", "))
}

// AuditDrop adds the event for a namespace that a transaction has removed, unless the farm is open.
// The event names the token of the task, because the current command can have another one.
func (c *Control) AuditDrop(task *record.Task, namespace string, at record.Moment) {
	if c.trust.Stage == record.StageOpen {
		return
	}
	action := "namespace." + record.AuditedKinds[record.Drop]
	c.auditLog.add(UserEvents, AuditEvent{Time: at.Today, By: task.By, Action: action, Object: namespace, Detail: "task " + task.ID})
}

// AuditDrain adds the event that a worker begins or ceases to drain.
func (c *Control) AuditDrain(worker string, drains bool, at record.Moment) {
	c.Audit(at, AdminEvents, "node.drain", worker, fmt.Sprintf("draining=%t", drains))
}

// AuditEvents returns the first kept events whose numbers are greater than after, at most limit.
func (c *Control) AuditEvents(after uint64, limit int) []AuditEvent {
	return c.auditLog.eventsAfter(after, limit)
}

// auditLog keeps the newest events of each class in the records A/<class><position>. A position
// counts the events of one class from 0, whereas AuditEvent.Number counts those of all classes. The
// record "A" has the counters.
type auditLog struct {
	rec   record.Records
	count [eventClasses]uint64 // events so far, including the expired ones
}

const auditKey = "A"

func eventKey(class eventClass, position uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte{'A', '/', byte(class)}, position))
}

// add gives an event the next number, and stores it. If its class is full, the oldest event of that
// class is deleted.
func (l *auditLog) add(class eventClass, event AuditEvent) {
	position := l.count[class]
	l.count[class]++
	number := l.count[AdminEvents] + l.count[UserEvents]
	b := wire.AppendUint([]byte{record.RecordVersion}, number)
	b = wire.AppendInt(b, event.Time)
	for _, text := range []string{event.By, event.Action, event.Object, event.Detail} {
		b = wire.AppendString(b, text)
	}
	l.rec.Put(eventKey(class, position), b)
	if position >= MaxAuditEvents {
		l.rec.Delete(eventKey(class, position-MaxAuditEvents))
	}
	counters := wire.AppendUint([]byte{record.RecordVersion}, l.count[AdminEvents])
	l.rec.Put(auditKey, wire.AppendUint(counters, l.count[UserEvents]))
}

// eventsAfter returns up to limit events that follow the event with the given number. It reads that
// many from each class, and merges them.
func (l *auditLog) eventsAfter(number uint64, limit int) (events []AuditEvent) {
	for class := range eventClasses {
		// The kept events have the positions from first up to end, and their numbers rise.
		end := l.count[class]
		first := end - min(end, MaxAuditEvents)
		isWanted := func(offset int) bool { return l.event(class, first+uint64(offset)).Number > number }
		from := first + uint64(sort.Search(int(end-first), isWanted))
		for position := from; position < min(end, from+uint64(limit)); position++ {
			events = append(events, l.event(class, position))
		}
	}
	slices.SortFunc(events, func(a, b AuditEvent) int { return cmp.Compare(a.Number, b.Number) })
	return events[:min(len(events), limit)]
}

func (l *auditLog) event(class eventClass, position uint64) AuditEvent {
	r := wire.NewReader(l.rec.Get(eventKey(class, position)))
	if v := r.Byte(); v != record.RecordVersion {
		panic(&record.VersionError{What: "audit event", Got: v, Want: record.RecordVersion})
	}
	return AuditEvent{Number: r.Uint(), Time: r.Int(), By: r.String(), Action: r.String(), Object: r.String(), Detail: r.String()}
}

func (l *auditLog) load() error {
	b := l.rec.Get(auditKey)
	if b == nil {
		return nil
	}
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "audit record", Got: v, Want: record.RecordVersion}
	}
	l.count[AdminEvents], l.count[UserEvents] = r.Uint(), r.Uint()
	return r.Done()
}
