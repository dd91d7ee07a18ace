package scheduler

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"sort"
	"strings"

	"farm/internal/base/wire"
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
// role admin can cause only userEvents, so they cannot push adminEvents out of the log.
type eventClass byte

const (
	adminEvents eventClass = iota
	userEvents
	eventClasses
)

// Limits of the audit log.
const (
	MaxAuditEvents = 100_000 // kept events of each class
	maxAuditDetail = 1 << 10 // bytes
)

// auditLog keeps the newest events of each class in the records A/<class><position>. The record "A"
// has the counters.
type auditLog struct {
	rec   Records
	count [eventClasses]uint64 // events so far, including the expired ones
}

const auditKey = "A"

func eventKey(class eventClass, position uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte{'A', '/', byte(class)}, position))
}

func (l *auditLog) load() error {
	b := l.rec.Get(auditKey)
	if b == nil {
		return nil
	}
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return &VersionError{"audit record", v, recordVersion}
	}
	l.count[adminEvents], l.count[userEvents] = r.Uint(), r.Uint()
	return r.Done()
}

// add gives an event the next number and stores it.
func (l *auditLog) add(class eventClass, e AuditEvent) {
	position := l.count[class]
	l.count[class]++
	b := wire.AppendUint([]byte{recordVersion}, l.count[adminEvents]+l.count[userEvents])
	b = wire.AppendInt(b, e.Time)
	for _, text := range []string{e.By, e.Action, e.Object, e.Detail} {
		b = wire.AppendString(b, text)
	}
	l.rec.Put(eventKey(class, position), b)
	if position >= MaxAuditEvents {
		l.rec.Delete(eventKey(class, position-MaxAuditEvents))
	}
	l.rec.Put(auditKey, wire.AppendUint(wire.AppendUint([]byte{recordVersion}, l.count[adminEvents]), l.count[userEvents]))
}

func (l *auditLog) event(class eventClass, position uint64) AuditEvent {
	r := wire.NewReader(l.rec.Get(eventKey(class, position)))
	if v := r.Byte(); v != recordVersion {
		panic(&VersionError{"audit event", v, recordVersion})
	}
	return AuditEvent{r.Uint(), r.Int(), r.String(), r.String(), r.String(), r.String()}
}

// after returns up to limit events that follow the event with a number.
func (l *auditLog) after(number uint64, limit int) (out []AuditEvent) {
	for class := range eventClasses {
		end := l.count[class]
		first := end - min(end, MaxAuditEvents)
		from := first + uint64(sort.Search(int(end-first), func(i int) bool { return l.event(class, first+uint64(i)).Number > number }))
		for position := from; position < min(end, from+uint64(limit)); position++ {
			out = append(out, l.event(class, position))
		}
	}
	slices.SortFunc(out, func(a, b AuditEvent) int { return cmp.Compare(a.Number, b.Number) })
	return out[:min(len(out), limit)]
}

// AuditEvents returns the first kept events whose numbers are greater than after, at most limit.
func (s *State) AuditEvents(after uint64, limit int) (out []AuditEvent) {
	return s.access.auditLog.after(after, limit)
}

// audit adds an event for the current command.
func (a *accessControl) audit(at moment, class eventClass, action, object, detail string) {
	if len(detail) > maxAuditDetail {
		detail = detail[:maxAuditDetail] + "…"
	}
	a.auditLog.add(class, AuditEvent{Time: at.today, By: a.actor, Action: action, Object: object, Detail: detail})
}

// describe lists the settings that the command changes.
func (c *SetQueue) describe() string {
	var words []string
	if c.Paused != nil {
		words = append(words, fmt.Sprintf("paused=%t", *c.Paused))
	}
	limits := func(prefix string, concurrency *uint32, rate *Rate) {
		if concurrency != nil {
			words = append(words, fmt.Sprintf("%sconcurrency=%d", prefix, *concurrency))
		}
		if rate != nil {
			words = append(words, fmt.Sprintf("%srate=%d/%dms %[1]sburst=%[4]d", prefix, rate.Count, rate.Period/(second/1000), rate.Burst))
		}
	}
	limits("", c.Concurrency, c.Rate)
	limits("key-", c.KeyConcurrency, c.KeyRate)
	return strings.Join(words, " ")
}
