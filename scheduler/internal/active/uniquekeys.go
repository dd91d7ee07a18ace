package active

import (
	"encoding/binary"
	"fmt"

	"farm/internal/base/wire"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// UniqueKeys knows which task holds each unique key. A client gives a task such a key to prevent
// duplicates, because only one task at a time can hold it. The task holds it while it is queued,
// until it ends, or for a period ([record.While]). A subtask can take over the key of its parent.
//
// The keys are only in the records, so they use no memory:
//
//	U/<key>         the KeyOwner
//	V/<time><key>   an index of the keys with a period, by the log time at which it ends
//	U               the number of keys that tasks hold
type UniqueKeys struct {
	rec        record.Records
	held       int   // number of keys that tasks hold
	nextExpiry int64 // time at which the next key may expire; 0: none does
}

const (
	ownerPrefix  = "U/"
	expiryPrefix = "V/"
	heldCountKey = "U"
)

// KeyOwner describes the task that holds a unique key.
type KeyOwner struct {
	Task  string
	while record.While
	until int64         // log time at which its period ends, or one that an ancestor has passed on; 0: none
	Scope *record.Scope // for checks of access, because the task can be gone before its period ends; can be nil

	scheduled scheduledPeriod // set if a schedule has begun the period
}

// scheduledPeriod is the period of a unique key for the schedule whose task has begun it.
type scheduledPeriod struct {
	schedule string // empty if no schedule has begun the period
	until    int64  // calendar time
}

// The record of a KeyOwner begins with record.RecordVersion, or with one of these bytes.
const (
	scopedVersion    = 2 // the record ends with the Scope
	scheduledVersion = 3 // a scheduledPeriod follows, and then a record in one of the other formats
)

// NewUniqueKeys returns the table in the given records. Load must follow.
func NewUniqueKeys(rec record.Records) UniqueKeys { return UniqueKeys{rec: rec} }

// Load reads the number of unique keys and the time at which the first one expires.
func (k *UniqueKeys) Load() error {
	if b := k.rec.Get(heldCountKey); b != nil {
		r := wire.NewReader(b)
		if v := r.Byte(); v != record.RecordVersion {
			return &record.VersionError{What: "record of unique keys", Got: v, Want: record.RecordVersion}
		}
		k.held = int(r.Uint())
		if err := r.Done(); err != nil {
			return err
		}
	}
	k.rec.Scan(expiryPrefix, "", func(indexKey string, _ []byte) bool {
		if len(indexKey) > len(expiryPrefix)+keyNumberBytes {
			k.nextExpiry, _ = splitExpiryKey(indexKey)
		}
		return false
	})
	return nil
}

// Len returns the number of keys that tasks hold.
func (k *UniqueKeys) Len() int { return k.held }

// Owner returns the record of a key. Its period can have expired.
func (k *UniqueKeys) Owner(key string) (owner KeyOwner, found bool) {
	b := k.rec.Get(ownerPrefix + key)
	if b == nil {
		return owner, false
	}
	r := wire.NewReader(b)
	version := r.Byte()
	if version == scheduledVersion {
		owner.scheduled = scheduledPeriod{schedule: r.String(), until: r.Int()}
		version = r.Byte()
	}
	if version != record.RecordVersion && version != scopedVersion {
		panic("scheduler: unique key: " + (&record.VersionError{What: "unique key record", Got: version, Want: scheduledVersion}).Error())
	}
	owner.Task, owner.while, owner.until = r.String(), record.While(r.Byte()), r.Int()
	if version == scopedVersion {
		owner.Scope = &record.Scope{By: r.String(), Namespace: r.String(), Queue: r.String(), Needs: record.ReadStrings(r), Imports: record.ReadStrings(r)}
	}
	if err := r.Done(); err != nil {
		panic("scheduler: unique key: " + err.Error())
	}
	return owner, true
}

// Expired reports whether the key was held for a period that is over at the log time now.
func (o *KeyOwner) Expired(now int64) bool { return o.while == record.WhilePeriod && o.until <= now }

// Hold gives a task its unique key. No other task may hold the key, except for a parent that passes
// it on. The rest of the parent's period then passes on too.
func (k *UniqueKeys) Hold(task *record.Task, now int64, level uint64) {
	unique := task.Options.Unique
	owner := KeyOwner{Task: task.ID, while: unique.While}
	if old, found := k.Owner(unique.Key); found {
		k.remove(unique.Key, &old)
		if old.until > now {
			owner.until, owner.scheduled = old.until, old.scheduled
		}
	}
	if unique.While == record.WhilePeriod {
		owner.until = max(owner.until, now+unique.Period)
		owner.scheduled = scheduledPeriod{} // the task begins a period of its own
		if level >= since.ScopedUniqueKeys {
			owner.Scope = new(task.Scope())
		}
	}
	k.put(unique.Key, &owner)
}

// HoldAgain gives a retried task its unique key again. A retry begins no new period, so it does
// nothing for a key with a period.
func (k *UniqueKeys) HoldAgain(task *record.Task, now int64, level uint64) {
	if unique := task.Options.UniqueOrNil(); unique != nil && unique.While != record.WhilePeriod {
		k.Hold(task, now, level)
	}
}

// Release releases the unique key of a task if the task no longer needs it. The scheduler calls it
// with isAssignment when it assigns an attempt, and without when the task ends.
func (k *UniqueKeys) Release(task *record.Task, isAssignment bool) {
	if task.Options == nil || task.Options.Unique == nil {
		return
	}
	unique := task.Options.Unique
	if unique.While == record.WhilePeriod || (isAssignment && unique.While != record.WhileQueued) {
		return
	}
	owner, found := k.Owner(unique.Key)
	if !found || owner.Task != task.ID {
		return
	}
	k.remove(unique.Key, &owner)
	if owner.until != 0 { // the key stays taken for the rest of an ancestor's period
		k.put(unique.Key, &KeyOwner{Task: task.ID, while: record.WhilePeriod, until: owner.until, Scope: new(task.Scope()), scheduled: owner.scheduled})
	}
}

// Expire removes the keys whose period is over. It removes only a portion of them, because an
// expired key has no effect anyway.
func (k *UniqueKeys) Expire(now int64) {
	if k.nextExpiry == 0 || k.nextExpiry > now {
		return
	}
	var expired []string
	k.nextExpiry = 0
	k.rec.Scan(expiryPrefix, "", func(indexKey string, _ []byte) bool {
		until, key := splitExpiryKey(indexKey)
		if until > now || len(expired) == record.MaxExpiredKeys {
			k.nextExpiry = until
			return false
		}
		expired = append(expired, key)
		return true
	})
	for _, key := range expired {
		if owner, found := k.Owner(key); found {
			k.remove(key, &owner)
		}
	}
}

// put stores the owner of a key that has none.
func (k *UniqueKeys) put(key string, owner *KeyOwner) {
	if owner.while == record.WhilePeriod {
		k.rec.Put(expiryKey(owner.until, key), []byte{record.RecordVersion})
		if k.nextExpiry == 0 || owner.until < k.nextExpiry {
			k.nextExpiry = owner.until
		}
	}
	b := append(wire.AppendString([]byte{record.RecordVersion}, owner.Task), byte(owner.while))
	b = wire.AppendInt(b, owner.until)
	if owner.Scope != nil {
		b[0] = scopedVersion
		b = owner.Scope.AppendKey(b)
	}
	if p := owner.scheduled; p.schedule != "" {
		prefix := wire.AppendInt(wire.AppendString([]byte{scheduledVersion}, p.schedule), p.until)
		b = append(prefix, b...)
	}
	k.rec.Put(ownerPrefix+key, b)
	k.addToHeld(1)
}

func (k *UniqueKeys) remove(key string, owner *KeyOwner) {
	k.rec.Delete(ownerPrefix + key)
	if owner.while == record.WhilePeriod {
		k.rec.Delete(expiryKey(owner.until, key))
	}
	k.addToHeld(-1)
}

func (k *UniqueKeys) addToHeld(delta int) {
	k.held += delta
	k.rec.Put(heldCountKey, wire.AppendUint([]byte{record.RecordVersion}, uint64(k.held)))
}

func expiryKey(until int64, key string) string {
	return expiryPrefix + string(binary.BigEndian.AppendUint64(nil, uint64(until))) + key
}

// splitExpiryKey is the opposite of expiryKey.
func splitExpiryKey(indexKey string) (until int64, key string) {
	const endOfTime = len(expiryPrefix) + keyNumberBytes
	return int64(trailingNumber(indexKey[:endOfTime])), indexKey[endOfTime:]
}

// The task of a schedule is submitted a little after its calendar time, so the period of its key
// begins late. It could then cover the next time of the same schedule. So for that schedule, the
// period counts from the calendar time instead.

// SetScheduled records that the task of a schedule has just taken a key. until is the calendar time
// at which the period ends for that schedule.
func (k *UniqueKeys) SetScheduled(key, schedule string, until int64) {
	if owner, held := k.Owner(key); held {
		k.remove(key, &owner)
		owner.scheduled = scheduledPeriod{schedule: schedule, until: until}
		k.put(key, &owner)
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
func (ts Tasks) RecordPassedKey(task *record.Task, children []*record.Submit, at record.Moment) {
	unique := task.Options.UniqueOrNil()
	if at.Level < since.RecordedPasses || unique == nil {
		return
	}
	successor := WithUniqueKey(children, unique.Key)
	if successor == nil || !StartsInPeriod(task, successor, at) {
		return
	}
	if parent := ts.Find(task.Parent); parent != nil {
		if parentUnique := parent.Options.UniqueOrNil(); parentUnique != nil && parentUnique.Key == unique.Key {
			return // the task is not the first of its series
		}
	}
	task.AddCause(fmt.Sprintf("passed: the unique key runs again within its period, with other code or input; to prevent that, do not submit subtask %s", successor.ID))
}

// StartsInPeriod reports whether a task holds its unique key for a period, and a subtask would
// start within that period. The task must have a unique key.
func StartsInPeriod(task *record.Task, subtask *record.Submit, at record.Moment) bool {
	unique := task.Options.UniqueOrNil()
	start := at.Now + subtask.Delay
	if subtask.Options.At > 0 {
		start = max(start, at.LogTime(subtask.Options.At))
	}
	return unique.While == record.WhilePeriod && start < task.Submitted+unique.Period
}

// WithUniqueKey returns the first submission that has the given unique key, or nil.
func WithUniqueKey(submits []*record.Submit, key string) *record.Submit {
	for _, cmd := range submits {
		if unique := cmd.Options.UniqueOrNil(); unique != nil && unique.Key == key {
			return cmd
		}
	}
	return nil
}
