package scheduler

import (
	"encoding/binary"

	"farm/internal/base/wire"
)

// uniqueKeys knows which task holds each unique key. Only one task at a time can hold a key. The
// keys are only in the records, so they use no memory:
//
//	U/<key>                the task that holds the key
//	V/<8 bytes, time><key> the time at which the key expires
//	U                      the number of keys that tasks hold
type uniqueKeys struct {
	rec        Records
	held       int   // number of keys that tasks hold
	nextExpiry int64 // time at which the next key may expire; 0: none does
}

// Limits of unique keys.
const (
	MaxUniques   = 1_000_000                // unique keys that tasks hold; MaxLiveTotal from the level QueueLimits on
	MaxUniqueFor = 366 * 24 * 3600 * second // longest period for which a task can hold a key
	// maxExpiredKeys is the number of expired keys that one log entry removes.
	maxExpiredKeys = 64
)

// While is the time for which a task holds its unique key.
type While uint8

// The times for which a task can hold its unique key.
const (
	WhileQueued  While = iota + 1 // until the first attempt is assigned or the task is final
	WhileRunning                  // until the task is final
	WhilePeriod                   // for a period from its submission, even if it ends earlier
)

// UniqueKey is the unique key of a task. If another task holds the key, a Submit gets the code
// Duplicate, and Detail is the ID of that task.
type UniqueKey struct {
	Key    string
	While  While
	Period int64 // nanoseconds; only with WhilePeriod
}

func (u *UniqueKey) allowed() Result {
	switch {
	case len(u.Key) == 0 || len(u.Key) > MaxKeyBytes:
		return refuse(Invalid, "a unique key has 1 to %d bytes", MaxKeyBytes)
	case u.While < WhileQueued || u.While > WhilePeriod || (u.While == WhilePeriod) != (u.Period > 0) || u.Period > MaxUniqueFor:
		return refuse(Invalid, "a unique key is held while the task is queued, while it is queued or running, or for up to 366 days")
	}
	return Result{Code: OK}
}

func (u *UniqueKey) append(b []byte) []byte {
	b = append(wire.AppendString(b, u.Key), byte(u.While))
	return wire.AppendInt(b, u.Period)
}

func readUnique(r *wire.Reader) *UniqueKey {
	return &UniqueKey{Key: r.String(), While: While(r.Byte()), Period: r.Int()}
}

// keyOwner is the record U/<key>.
type keyOwner struct {
	task  string
	while While
	until int64  // end of a period, which an ancestor can have passed on with the key; 0: none
	scope *Scope // of the task, which can be gone before the period ends; only with scopedVersion

	scheduled scheduledPeriod // see schedule_unique.go
}

const (
	scopedVersion    = 2 // format of an owner with a scope
	scheduledVersion = 3 // precedes the format, and is followed by a scheduledPeriod
)

func (k *uniqueKeys) owner(key string) (h keyOwner, there bool) {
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
	if v != recordVersion && v != scopedVersion {
		panic("scheduler: unique key: " + (&VersionError{"unique key record", v, scheduledVersion}).Error())
	}
	h.task, h.while, h.until = r.String(), While(r.Byte()), r.Int()
	if v == scopedVersion {
		h.scope = &Scope{r.String(), r.String(), r.String(), readStrings(r), readStrings(r)}
	}
	if err := r.Done(); err != nil {
		panic("scheduler: unique key: " + err.Error())
	}
	return h, true
}

func (h *keyOwner) expired(now int64) bool { return h.while == WhilePeriod && h.until <= now }

// hold gives a task its unique key. No other task can hold the key, except for a parent that passes it on. The rest of
// the parent's period then passes on too.
func (k *uniqueKeys) hold(t *TaskRecord, now int64, level uint64) {
	u := t.Options.Unique
	h := keyOwner{task: t.ID, while: u.While}
	if old, there := k.owner(u.Key); there {
		k.remove(u.Key, &old)
		if old.until > now {
			h.until, h.scheduled = old.until, old.scheduled
		}
	}
	if u.While == WhilePeriod {
		h.until = max(h.until, now+u.Period)
		h.scheduled = scheduledPeriod{} // the task begins a period of its own
		if level >= scopedUniqueKeys {
			h.scope = new(t.Scope())
		}
	}
	k.put(u.Key, &h)
}

// put stores the owner of a key that has none.
func (k *uniqueKeys) put(key string, h *keyOwner) {
	if h.while == WhilePeriod {
		k.rec.Put(expiryKey(h.until, key), []byte{recordVersion})
		if k.nextExpiry == 0 || h.until < k.nextExpiry {
			k.nextExpiry = h.until
		}
	}
	b := append(wire.AppendString([]byte{recordVersion}, h.task), byte(h.while))
	b = wire.AppendInt(b, h.until)
	if h.scope != nil {
		b[0] = scopedVersion
		b = h.scope.AppendKey(b)
	}
	if p := h.scheduled; p.schedule != "" {
		prefix := wire.AppendInt(wire.AppendString([]byte{scheduledVersion}, p.schedule), p.until)
		b = append(prefix, b...)
	}
	k.rec.Put("U/"+key, b)
	k.add(1)
}

// holdAgain gives a retried task its unique key again. A key for a period does not belong to
// the task any more.
func (k *uniqueKeys) holdAgain(t *TaskRecord, now int64, level uint64) {
	if u := t.Options.unique(); u != nil && u.While != WhilePeriod {
		k.hold(t, now, level)
	}
}

// release releases the unique key of a task if the task no longer needs it. begun is true when
// an attempt was assigned, and false when the task ended.
func (k *uniqueKeys) release(t *TaskRecord, begun bool) {
	if t.Options == nil || t.Options.Unique == nil {
		return
	}
	u := t.Options.Unique
	if u.While == WhilePeriod || begun && u.While != WhileQueued {
		return
	}
	h, there := k.owner(u.Key)
	if !there || h.task != t.ID {
		return
	}
	k.remove(u.Key, &h)
	if h.until != 0 { // the period of an ancestor may last longer
		k.put(u.Key, &keyOwner{task: t.ID, while: WhilePeriod, until: h.until, scope: new(t.Scope()), scheduled: h.scheduled})
	}
}

func (k *uniqueKeys) remove(key string, h *keyOwner) {
	k.rec.Delete("U/" + key)
	if h.while == WhilePeriod {
		k.rec.Delete(expiryKey(h.until, key))
	}
	k.add(-1)
}

func expiryKey(until int64, key string) string {
	return "V/" + string(binary.BigEndian.AppendUint64(nil, uint64(until))) + key
}

// expire removes expired unique keys. It removes a few at a time, because an expired
// key has no effect anyway.
func (k *uniqueKeys) expire(now int64) {
	if k.nextExpiry == 0 || k.nextExpiry > now {
		return
	}
	var over []string
	k.nextExpiry = 0
	k.rec.Scan("V/", "", func(at string, _ []byte) bool {
		until := int64(binary.BigEndian.Uint64([]byte(at[2:10])))
		if until > now || len(over) == maxExpiredKeys {
			k.nextExpiry = until
			return false
		}
		over = append(over, at[10:])
		return true
	})
	for _, key := range over {
		if h, there := k.owner(key); there {
			k.remove(key, &h)
		}
	}
}

func (k *uniqueKeys) add(by int) {
	k.held += by
	k.rec.Put("U", wire.AppendUint([]byte{recordVersion}, uint64(k.held)))
}

// load reads the number of unique keys and the time at which the first one expires.
func (k *uniqueKeys) load() error {
	if b := k.rec.Get("U"); b != nil {
		r := wire.NewReader(b)
		if v := r.Byte(); v != recordVersion {
			return &VersionError{"record of unique keys", v, recordVersion}
		}
		k.held = int(r.Uint())
		if err := r.Done(); err != nil {
			return err
		}
	}
	k.rec.Scan("V/", "", func(at string, _ []byte) bool {
		if len(at) > 10 {
			k.nextExpiry = int64(binary.BigEndian.Uint64([]byte(at[2:10])))
		}
		return false
	})
	return nil
}
