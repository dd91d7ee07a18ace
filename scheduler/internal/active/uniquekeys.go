package active

import (
	"encoding/binary"
	"fmt"

	"farm/internal/base/wire"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// UniqueKeys knows which task holds each unique key. Only one task at a time can hold a key. The
// keys are only in the records, so they use no memory:
//
//	U/<key>                the task that holds the key
//	V/<8 bytes, time><key> the time at which the key expires
//	U                      the number of keys that tasks hold
type UniqueKeys struct {
	rec        record.Records
	held       int   // number of keys that tasks hold
	nextExpiry int64 // time at which the next key may expire; 0: none does
}

// KeyOwner is the record U/<key>.
type KeyOwner struct {
	Task  string
	while record.While
	until int64         // end of a period, which an ancestor can have passed on; 0: none
	Scope *record.Scope // of the task, which can be gone before the period ends; only with scopedVersion

	scheduled scheduledPeriod // set if a schedule has begun the period
}

// scheduledPeriod is the period of a unique key for the schedule whose task has begun it.
type scheduledPeriod struct {
	schedule string // empty if no schedule has begun the period
	until    int64  // calendar time
}

const (
	scopedVersion    = 2 // format of an owner with a scope
	scheduledVersion = 3 // precedes the format, and is followed by a scheduledPeriod
)

// NewUniqueKeys returns the table in the given records. Load must follow.
func NewUniqueKeys(rec record.Records) UniqueKeys { return UniqueKeys{rec: rec} }

// Load reads the number of unique keys and the time at which the first one expires.
func (k *UniqueKeys) Load() error {
	if b := k.rec.Get("U"); b != nil {
		r := wire.NewReader(b)
		if v := r.Byte(); v != record.RecordVersion {
			return &record.VersionError{What: "record of unique keys", Got: v, Want: record.RecordVersion}
		}
		k.held = int(r.Uint())
		if err := r.Done(); err != nil {
			return err
		}
	}
	k.rec.Scan("V/", "", func(at string, _ []byte) bool {
		// The key has "V/", 8 bytes of time, and then the unique key.
		if len(at) > 10 {
			k.nextExpiry = int64(binary.BigEndian.Uint64([]byte(at[2:10])))
		}
		return false
	})
	return nil
}

// Len returns the number of keys that tasks hold.
func (k *UniqueKeys) Len() int { return k.held }

// Owner returns the record of a key. Its period can have expired.
func (k *UniqueKeys) Owner(key string) (h KeyOwner, there bool) {
	rec := k.rec.Get("U/" + key)
	if rec == nil {
		return h, false
	}
	r := wire.NewReader(rec)
	v := r.Byte()
	if v == scheduledVersion {
		h.scheduled = scheduledPeriod{schedule: r.String(), until: r.Int()}
		v = r.Byte()
	}
	if v != record.RecordVersion && v != scopedVersion {
		panic("scheduler: unique key: " + (&record.VersionError{What: "unique key record", Got: v, Want: scheduledVersion}).Error())
	}
	h.Task, h.while, h.until = r.String(), record.While(r.Byte()), r.Int()
	if v == scopedVersion {
		h.Scope = &record.Scope{By: r.String(), Namespace: r.String(), Queue: r.String(), Needs: record.ReadStrings(r), Imports: record.ReadStrings(r)}
	}
	if err := r.Done(); err != nil {
		panic("scheduler: unique key: " + err.Error())
	}
	return h, true
}

// Expired reports whether the key was held for a period that is over at the log time now.
func (h *KeyOwner) Expired(now int64) bool { return h.while == record.WhilePeriod && h.until <= now }

// Hold gives a task its unique key. No other task can hold the key, except for a parent that passes
// it on. The rest of the parent's period then passes on too.
func (k *UniqueKeys) Hold(t *record.Task, now int64, level uint64) {
	u := t.Options.Unique
	h := KeyOwner{Task: t.ID, while: u.While}
	if old, there := k.Owner(u.Key); there {
		k.remove(u.Key, &old)
		if old.until > now {
			h.until, h.scheduled = old.until, old.scheduled
		}
	}
	if u.While == record.WhilePeriod {
		h.until = max(h.until, now+u.Period)
		h.scheduled = scheduledPeriod{} // the task begins a period of its own
		if level >= since.ScopedUniqueKeys {
			h.Scope = new(t.Scope())
		}
	}
	k.put(u.Key, &h)
}

// HoldAgain gives a retried task its unique key again. A key for a period does not belong to
// the task any more.
func (k *UniqueKeys) HoldAgain(t *record.Task, now int64, level uint64) {
	if u := t.Options.UniqueOrNil(); u != nil && u.While != record.WhilePeriod {
		k.Hold(t, now, level)
	}
}

// Release releases the unique key of a task if the task no longer needs it. begun is true when
// an attempt was assigned, and false when the task ended.
func (k *UniqueKeys) Release(t *record.Task, begun bool) {
	if t.Options == nil || t.Options.Unique == nil {
		return
	}
	u := t.Options.Unique
	if u.While == record.WhilePeriod || (begun && u.While != record.WhileQueued) {
		return
	}
	h, there := k.Owner(u.Key)
	if !there || h.Task != t.ID {
		return
	}
	k.remove(u.Key, &h)
	if h.until != 0 { // the period of an ancestor may last longer
		k.put(u.Key, &KeyOwner{Task: t.ID, while: record.WhilePeriod, until: h.until, Scope: new(t.Scope()), scheduled: h.scheduled})
	}
}

// Expire removes expired unique keys. It removes a few at a time, because an expired
// key has no effect anyway.
func (k *UniqueKeys) Expire(now int64) {
	if k.nextExpiry == 0 || k.nextExpiry > now {
		return
	}
	var over []string
	k.nextExpiry = 0
	k.rec.Scan("V/", "", func(at string, _ []byte) bool {
		// The key has "V/", 8 bytes of time, and then the unique key.
		until := int64(binary.BigEndian.Uint64([]byte(at[2:10])))
		if until > now || len(over) == record.MaxExpiredKeys {
			k.nextExpiry = until
			return false
		}
		over = append(over, at[10:])
		return true
	})
	for _, key := range over {
		if h, there := k.Owner(key); there {
			k.remove(key, &h)
		}
	}
}

// put stores the owner of a key that has none.
func (k *UniqueKeys) put(key string, h *KeyOwner) {
	if h.while == record.WhilePeriod {
		k.rec.Put(expiryKey(h.until, key), []byte{record.RecordVersion})
		if k.nextExpiry == 0 || h.until < k.nextExpiry {
			k.nextExpiry = h.until
		}
	}
	b := append(wire.AppendString([]byte{record.RecordVersion}, h.Task), byte(h.while))
	b = wire.AppendInt(b, h.until)
	if h.Scope != nil {
		b[0] = scopedVersion
		b = h.Scope.AppendKey(b)
	}
	if p := h.scheduled; p.schedule != "" {
		prefix := wire.AppendInt(wire.AppendString([]byte{scheduledVersion}, p.schedule), p.until)
		b = append(prefix, b...)
	}
	k.rec.Put("U/"+key, b)
	k.add(1)
}

func (k *UniqueKeys) remove(key string, h *KeyOwner) {
	k.rec.Delete("U/" + key)
	if h.while == record.WhilePeriod {
		k.rec.Delete(expiryKey(h.until, key))
	}
	k.add(-1)
}

func (k *UniqueKeys) add(by int) {
	k.held += by
	k.rec.Put("U", wire.AppendUint([]byte{record.RecordVersion}, uint64(k.held)))
}

func expiryKey(until int64, key string) string {
	return "V/" + string(binary.BigEndian.AppendUint64(nil, uint64(until))) + key
}

// SetScheduled records that the task of a schedule has just taken a key.
func (k *UniqueKeys) SetScheduled(key, schedule string, until int64) {
	if h, held := k.Owner(key); held {
		k.remove(key, &h)
		h.scheduled = scheduledPeriod{schedule: schedule, until: until}
		k.put(key, &h)
	}
}

// EndScheduled frees a key if a task of the schedule holds it for a period that is over at the
// given calendar time. It returns the former owner for Restore.
func (k *UniqueKeys) EndScheduled(key, schedule string, at int64) (old KeyOwner, ended bool) {
	old, _ = k.Owner(key)
	ended = old.while == record.WhilePeriod && old.scheduled.schedule == schedule && old.scheduled.until <= at
	if ended {
		k.remove(key, &old)
	}
	return old, ended
}

// Restore undoes EndScheduled, if the next task of the schedule is refused.
func (k *UniqueKeys) Restore(key string, old KeyOwner) { k.put(key, &old) }

// RecordPassedKey adds a cause, which is a note for the user, to a successful task that passes its
// unique key on to a subtask within the key's period. An import that submits its next page needs
// that, but a crawler does not expect its key to run twice. Only the first task of such a series
// gets the cause.
func (l Tasks) RecordPassedKey(t *record.Task, children []*record.Submit, at record.Moment) {
	own := t.Options.UniqueOrNil()
	if at.Level < since.RecordedPasses || own == nil {
		return
	}
	successor := WithUniqueKey(children, own.Key)
	if successor == nil || !StartsInPeriod(t, successor, at) {
		return
	}
	if parent := l.Find(t.Parent); parent != nil {
		if u := parent.Options.UniqueOrNil(); u != nil && u.Key == own.Key {
			return
		}
	}
	t.AddCause(fmt.Sprintf("passed: the unique key runs again within its period, with other code or input; to prevent that, do not submit subtask %s", successor.ID))
}

// StartsInPeriod reports whether a task has its unique key for a period, within which a subtask
// would start.
func StartsInPeriod(t *record.Task, c *record.Submit, at record.Moment) bool {
	own, start := t.Options.UniqueOrNil(), at.Now+c.Delay
	if c.Options.At > 0 {
		start = max(start, at.LogTime(c.Options.At))
	}
	return own.While == record.WhilePeriod && start < t.Submitted+own.Period
}

// WithUniqueKey returns the first submission with a unique key, or nil.
func WithUniqueKey(submits []*record.Submit, key string) *record.Submit {
	for _, c := range submits {
		if u := c.Options.UniqueOrNil(); u != nil && u.Key == key {
			return c
		}
	}
	return nil
}
