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

// AuditEvent is an entry of the audit log. Its texts are part of the state.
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
	eventClasses
)

// Limits of the audit log.
const (
	MaxAuditEvents = 100_000 // kept events of each class
	maxAuditDetail = 1 << 10 // bytes
)

// Audit adds an event for the current command.
func (a *Control) Audit(at record.Moment, class eventClass, action, object, detail string) {
	if len(detail) > maxAuditDetail {
		detail = detail[:maxAuditDetail] + "…"
	}
	a.auditLog.add(class, AuditEvent{Time: at.Today, By: a.Actor, Action: action, Object: object, Detail: detail})
}

// AuditDeployment adds the event for a new version.
func (a *Control) AuditDeployment(d *record.Deployment, at record.Moment) {
	if a.trust.Stage == record.StageOpen {
		return
	}
	action, detail := "deployment.deploy", fmt.Sprintf("version %d of %s", d.Version, d.Source)
	if d.Restores != 0 {
		action, detail = "deployment.rollback", fmt.Sprintf("%s, like version %d", detail, d.Restores)
	}
	a.Audit(at, UserEvents, action, d.Pattern, strings.Join(append([]string{detail}, kinds.GrantsIn(d.Needs)...), ", "))
}

// AuditDrop adds the event for a namespace that a transaction has removed. The command can have
// another token than the task.
func (a *Control) AuditDrop(t *record.Task, name string, at record.Moment) {
	if a.trust.Stage != record.StageOpen {
		a.auditLog.add(UserEvents, AuditEvent{Time: at.Today, By: t.By, Action: "namespace." + record.AuditedKinds[record.Drop], Object: name, Detail: "task " + t.ID})
	}
}

// AuditDrain adds the event for the beginning or the end of a drain.
func (a *Control) AuditDrain(worker string, drains bool, at record.Moment) {
	a.Audit(at, AdminEvents, "node.drain", worker, fmt.Sprintf("draining=%t", drains))
}

// AuditEvents returns the first kept events whose numbers are greater than after, at most limit.
func (a *Control) AuditEvents(after uint64, limit int) []AuditEvent {
	return a.auditLog.after(after, limit)
}

// auditLog keeps the newest events of each class in the records A/<class><position>. The record "A"
// has the counters.
type auditLog struct {
	rec   record.Records
	count [eventClasses]uint64 // events so far, including the expired ones
}

const auditKey = "A"

func eventKey(class eventClass, position uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte{'A', '/', byte(class)}, position))
}

// add gives an event the next number and stores it.
func (l *auditLog) add(class eventClass, e AuditEvent) {
	position := l.count[class]
	l.count[class]++
	b := wire.AppendUint([]byte{record.RecordVersion}, l.count[AdminEvents]+l.count[UserEvents])
	b = wire.AppendInt(b, e.Time)
	for _, text := range []string{e.By, e.Action, e.Object, e.Detail} {
		b = wire.AppendString(b, text)
	}
	l.rec.Put(eventKey(class, position), b)
	if position >= MaxAuditEvents {
		l.rec.Delete(eventKey(class, position-MaxAuditEvents))
	}
	l.rec.Put(auditKey, wire.AppendUint(wire.AppendUint([]byte{record.RecordVersion}, l.count[AdminEvents]), l.count[UserEvents]))
}

// after returns up to limit events that follow the event with a number.
func (l *auditLog) after(number uint64, limit int) (out []AuditEvent) {
	for class := range eventClasses {
		end := l.count[class]
		// The kept events have the positions from first up to end, and their numbers rise.
		first := end - min(end, MaxAuditEvents)
		from := first + uint64(sort.Search(int(end-first), func(i int) bool { return l.event(class, first+uint64(i)).Number > number }))
		for position := from; position < min(end, from+uint64(limit)); position++ {
			out = append(out, l.event(class, position))
		}
	}
	slices.SortFunc(out, func(a, b AuditEvent) int { return cmp.Compare(a.Number, b.Number) })
	return out[:min(len(out), limit)]
}

func (l *auditLog) event(class eventClass, position uint64) AuditEvent {
	r := wire.NewReader(l.rec.Get(eventKey(class, position)))
	if v := r.Byte(); v != record.RecordVersion {
		panic(&record.VersionError{What: "audit event", Got: v, Want: record.RecordVersion})
	}
	return AuditEvent{r.Uint(), r.Int(), r.String(), r.String(), r.String(), r.String()}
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
