package active

import (
	"encoding/binary"
	"fmt"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A program or command of a job can have a fingerprint. When it succeeds, the state records it
// under that fingerprint, for as long as it keeps the task. A later task with the same fingerprint
// can then ask for its result. It gets a copy of the outcome and references of its own to the
// files, and succeeds in the command that submits it. From then on, it does not depend on the
// earlier task.
//
// A run serves at most one input of a job, because a job with equal inputs asks for as many runs,
// as for the replicates of a simulation.
//
// A run that has changed files outside the farm serves only while these files are as it has left
// them. Its worker reports their state, and the client of the later task states the present one.

// IsOutdatedRepeat reports whether a task has repeated an input of its job, and the first of these
// inputs has run again since.
func (l Tasks) IsOutdatedRepeat(t *record.Task) bool {
	f := t.Options.Fingerprint
	if f.Terms.Repeat == 0 {
		return false
	}
	return !slices.ContainsFunc(ReusableTasks{l.rec}.List(f.Sum), func(id string) bool { return l.Find(id).Job == t.Job })
}

// MayHaveServed reports whether the run behind a record of reusable tasks may have given a result
// to a job. j can be nil.
func (l Tasks) MayHaveServed(ids []string, j *record.Job) bool {
	if j == nil {
		return false
	}
	for i, id := range ids {
		t := l.Find(id)
		if t.Finished < j.Created {
			continue
		}
		// The record has lost the tasks before this one, and they may have belonged to the job.
		followsLostTasks := i == 0 && t.ReusedFrom() != ""
		if t.Job == j.ID || followsLostTasks {
			return true
		}
	}
	return false
}

// ApplyFingerprint applies the fingerprint of a submitted task that must run.
func (l *Jobs) ApplyFingerprint(t *record.Task, level uint64) {
	f := t.Options.FingerprintOrNil()
	if f != nil && f.Reuse {
		j := l.open[t.Job]
		j.Reuse.Asked = true
		l.Touch(j)
	}
	if f != nil && t.EndsReuse(level) {
		ReusableTasks{l.rec}.put(f.Key(), nil)
	}
}

// PassResult prepares a live task to succeed with the outcome of an earlier one.
func (l *Jobs) PassResult(earlier, t *record.Task, level uint64) {
	f := *earlier.Options.Fingerprint
	if f.From == "" {
		f.From = earlier.ID
		if level >= since.StagedJobs {
			f.RanAt = earlier.Finished
		}
	}
	t.Options.Fingerprint, t.LargeResult, t.InputsDone = &f, earlier.LargeResult, 1
	j := l.open[t.Job]
	j.Reuse = record.JobReuse{Asked: true, Inputs: j.Reuse.Inputs + 1}
	l.CountDiscarded(t, f.Discarded, level)
}

// ReusableTasks has a record r/<key> with the IDs of the newest successful tasks that have this
// key, the oldest first.
type ReusableTasks struct{ rec record.Records }

const (
	ReusablePrefix = "r/"
	// maxReusable is the number of tasks in one record. All have the same result, and the earlier
	// ones serve when the newest is removed.
	maxReusable = 8
)

func reusableKey(sum chunk.Hash) string { return ReusablePrefix + string(sum[:]) }

func decodeReusable(b []byte) ([]string, error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return nil, &record.VersionError{What: "record of reusable tasks", Got: v, Want: record.RecordVersion}
	}
	ids := record.ReadStrings(r)
	return ids, r.Done()
}

func (l ReusableTasks) List(sum chunk.Hash) []string {
	b := l.rec.Get(reusableKey(sum))
	if b == nil {
		return nil
	}
	ids, err := decodeReusable(b)
	if err != nil {
		panic("scheduler: reusable tasks: " + err.Error())
	}
	return ids
}

func (l ReusableTasks) put(sum chunk.Hash, ids []string) {
	if len(ids) == 0 {
		l.rec.Delete(reusableKey(sum))
		return
	}
	l.rec.Put(reusableKey(sum), record.AppendStrings([]byte{record.RecordVersion}, ids))
}

// Add records a task that has just become final. A computed result replaces the earlier ones,
// because something that farm cannot see may have changed. A failed run can have replaced their
// outputs too.
func (l ReusableTasks) Add(t *record.Task, level uint64) {
	if f := t.Options.FingerprintOrNil(); f != nil && f.From == "" && (t.Reusable() || t.EndsReuse(level)) {
		l.put(f.Key(), nil)
	}
	if t.Reusable() {
		sum := t.Options.Fingerprint.Key()
		ids := append(l.List(sum), t.ID)
		l.put(sum, ids[max(len(ids)-maxReusable, 0):])
	}
}

// Remove forgets a finished task.
func (l ReusableTasks) Remove(t *record.Task) {
	if t.Reusable() {
		sum := t.Options.Fingerprint.Key()
		l.put(sum, slices.DeleteFunc(l.List(sum), func(id string) bool { return id == t.ID }))
	}
}

// Check returns an error unless a record names only tasks that belong there.
func (l ReusableTasks) Check(key string, b []byte) error {
	ids, err := decodeReusable(b)
	for _, id := range ids {
		t, err := record.DecodeTask(l.rec.Get("t/" + id))
		if err != nil || !t.Reusable() || reusableKey(t.Options.Fingerprint.Key()) != key {
			return fmt.Errorf("there is no successful task %s with this fingerprint", id)
		}
	}
	return err
}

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
	While record.While
	until int64         // end of a period, which an ancestor can have passed on with the key; 0: none
	Scope *record.Scope // of the task, which can be gone before the period ends; only with scopedVersion

	Scheduled scheduledPeriod // see scheduler/schedule.go
}

const (
	scopedVersion    = 2 // format of an owner with a scope
	scheduledVersion = 3 // precedes the format, and is followed by a scheduledPeriod
)

func (k *UniqueKeys) Owner(key string) (h KeyOwner, there bool) {
	rec := k.rec.Get("U/" + key)
	if rec == nil {
		return h, false
	}
	r := wire.NewReader(rec)
	v := r.Byte()
	if v == scheduledVersion {
		h.Scheduled = scheduledPeriod{Schedule: r.String(), Until: r.Int()}
		v = r.Byte()
	}
	if v != record.RecordVersion && v != scopedVersion {
		panic("scheduler: unique key: " + (&record.VersionError{What: "unique key record", Got: v, Want: scheduledVersion}).Error())
	}
	h.Task, h.While, h.until = r.String(), record.While(r.Byte()), r.Int()
	if v == scopedVersion {
		h.Scope = &record.Scope{By: r.String(), Namespace: r.String(), Queue: r.String(), Needs: record.ReadStrings(r), Imports: record.ReadStrings(r)}
	}
	if err := r.Done(); err != nil {
		panic("scheduler: unique key: " + err.Error())
	}
	return h, true
}

func (h *KeyOwner) Expired(now int64) bool { return h.While == record.WhilePeriod && h.until <= now }

// Hold gives a task its unique key. No other task can hold the key, except for a parent that passes
// it on. The rest of the parent's period then passes on too.
func (k *UniqueKeys) Hold(t *record.Task, now int64, level uint64) {
	u := t.Options.Unique
	h := KeyOwner{Task: t.ID, While: u.While}
	if old, there := k.Owner(u.Key); there {
		k.Remove(u.Key, &old)
		if old.until > now {
			h.until, h.Scheduled = old.until, old.Scheduled
		}
	}
	if u.While == record.WhilePeriod {
		h.until = max(h.until, now+u.Period)
		h.Scheduled = scheduledPeriod{} // the task begins a period of its own
		if level >= since.ScopedUniqueKeys {
			h.Scope = new(t.Scope())
		}
	}
	k.Put(u.Key, &h)
}

// Put stores the owner of a key that has none.
func (k *UniqueKeys) Put(key string, h *KeyOwner) {
	if h.While == record.WhilePeriod {
		k.rec.Put(expiryKey(h.until, key), []byte{record.RecordVersion})
		if k.nextExpiry == 0 || h.until < k.nextExpiry {
			k.nextExpiry = h.until
		}
	}
	b := append(wire.AppendString([]byte{record.RecordVersion}, h.Task), byte(h.While))
	b = wire.AppendInt(b, h.until)
	if h.Scope != nil {
		b[0] = scopedVersion
		b = h.Scope.AppendKey(b)
	}
	if p := h.Scheduled; p.Schedule != "" {
		prefix := wire.AppendInt(wire.AppendString([]byte{scheduledVersion}, p.Schedule), p.Until)
		b = append(prefix, b...)
	}
	k.rec.Put("U/"+key, b)
	k.add(1)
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
	if u.While == record.WhilePeriod || begun && u.While != record.WhileQueued {
		return
	}
	h, there := k.Owner(u.Key)
	if !there || h.Task != t.ID {
		return
	}
	k.Remove(u.Key, &h)
	if h.until != 0 { // the period of an ancestor may last longer
		k.Put(u.Key, &KeyOwner{Task: t.ID, While: record.WhilePeriod, until: h.until, Scope: new(t.Scope()), Scheduled: h.Scheduled})
	}
}

func (k *UniqueKeys) Remove(key string, h *KeyOwner) {
	k.rec.Delete("U/" + key)
	if h.While == record.WhilePeriod {
		k.rec.Delete(expiryKey(h.until, key))
	}
	k.add(-1)
}

func expiryKey(until int64, key string) string {
	return "V/" + string(binary.BigEndian.AppendUint64(nil, uint64(until))) + key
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
			k.Remove(key, &h)
		}
	}
}

func (k *UniqueKeys) add(by int) {
	k.held += by
	k.rec.Put("U", wire.AppendUint([]byte{record.RecordVersion}, uint64(k.held)))
}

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
		if len(at) > 10 {
			k.nextExpiry = int64(binary.BigEndian.Uint64([]byte(at[2:10])))
		}
		return false
	})
	return nil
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

// RecordPassedKey adds a cause to a successful task whose unique key gets a second task within its
// period. The next page of an import needs that, but a crawler does not expect it. Only the first
// task of such a series gets the cause.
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

// WithUniqueKey returns the first submission with a unique key, or nil.
func WithUniqueKey(submits []*record.Submit, key string) *record.Submit {
	for _, c := range submits {
		if u := c.Options.UniqueOrNil(); u != nil && u.Key == key {
			return c
		}
	}
	return nil
}
