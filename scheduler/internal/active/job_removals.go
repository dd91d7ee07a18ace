package active

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/record"
)

// Removals has the removed jobs of which tasks may remain. Each has a record R/<job>.
type Removals struct {
	rec  record.Records
	list []*Removal // sorted by Job
}

const removalPrefix = "R/"

// NewRemovals returns a table without removals.
func NewRemovals(rec record.Records) Removals { return Removals{rec: rec} }

// Load reads the unfinished removals.
func (l *Removals) Load() error { return record.LoadEach(l.rec, removalPrefix, l.load) }

func (l *Removals) load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of a removal", Got: v, Want: record.RecordVersion}
	}
	l.Add(&Removal{Job: r.String(), By: r.String(), Created: r.Int(), Began: r.Int(), Stage: removalStage(r.Byte()), Entry: r.Uint(), Key: r.String()})
	return r.Done()
}

// Add enters a new removal. Update must follow.
func (l *Removals) Add(x *Removal) {
	i, _ := l.search(x.Job)
	l.list = slices.Insert(l.list, i, x)
}

// Update stores the progress of a removal, or forgets a complete one.
func (l *Removals) Update(x *Removal) {
	if x.Stage != RemovalDone {
		l.rec.Put(removalPrefix+x.Job, x.record())
		return
	}
	l.rec.Delete(removalPrefix + x.Job)
	i, _ := l.search(x.Job)
	l.list = slices.Delete(l.list, i, i+1)
}

func (l *Removals) search(job string) (int, bool) {
	return slices.BinarySearchFunc(l.list, job, func(x *Removal, job string) int { return strings.Compare(x.Job, job) })
}

// Len returns the number of unfinished removals.
func (l *Removals) Len() int { return len(l.list) }

// First returns the removal with the lowest ID, or nil.
func (l *Removals) First() *Removal {
	if len(l.list) == 0 {
		return nil
	}
	return l.list[0]
}

// Find returns the unfinished removal of a job, or nil.
func (l *Removals) Find(job string) *Removal {
	if i, found := l.search(job); found {
		return l.list[i]
	}
	return nil
}

// Removal is the progress of the removal of one job. Package retention advances it through the
// places in which finished tasks can be.
type Removal struct {
	Job, By        string
	Created, Began int64 // all its tasks have ended between these times
	Stage          removalStage
	Entry          uint64 // with RemovingListed: number of the next entry of the list
	Key            string // with RemovingClassEntries and RemovingKept: the next key
}

// removalStage is the part of the state that a removal searches.
type removalStage uint8

// Package retention keeps a finished task in its list, in a retention class or among its kept
// tasks. A removal searches these in this order, because tasks never move the other way.
const (
	RemovingListed removalStage = iota
	RemovingKept
	RemovingRecords
	RemovalDone
	RemovingClassEntries // follows RemovingListed from the level RetentionByOutcome on
)

// RemovalWork is the number of records and chunks after which a log entry stops removing.
const RemovalWork = 2000

func (x *Removal) record() []byte {
	b := wire.AppendString(wire.AppendString([]byte{record.RecordVersion}, x.Job), x.By)
	b = wire.AppendInt(wire.AppendInt(b, x.Created), x.Began)
	return wire.AppendString(wire.AppendUint(append(b, byte(x.Stage)), x.Entry), x.Key)
}

// Owns reports whether a task goes with the job. That includes the subtasks of its inputs, even if
// they have not joined the job. Their IDs are derived from the job's ID, so they would collide with
// the subtasks of a new job with that ID. [record.Task.DescendsFrom] recognizes them.
func (x *Removal) Owns(t *record.Task, level uint64) bool {
	switch {
	case t == nil: // its record is gone
		return false
	case t.Submitted < x.Created: // it belongs to an earlier job with the same ID
		return false
	case t.Job != "":
		return t.Job == x.Job
	}
	return t.By == x.By && t.DescendsFrom(x.Job, level)
}

// RemoveRecords removes a portion of the job's records of unfinished tasks ("e/") and of waiting
// results ("o/"), and returns their number.
func (x *Removal) RemoveRecords(rec record.Records) (work int) {
	for _, prefix := range []string{"e/" + x.Job + "/", orderPrefix(x.Job)} {
		for _, key := range FirstKeys(rec, prefix, "") {
			rec.Delete(key)
			work++
		}
	}
	if work == 0 {
		x.Stage = RemovalDone
	}
	return work
}

// KeysPerScan is large, because each scan of the records has a high fixed cost.
const KeysPerScan = RemovalWork / 2

// FirstKeys returns up to KeysPerScan keys with a prefix that are not below from.
func FirstKeys(rec record.Records, prefix, from string) (keys []string) {
	rec.Scan(prefix, from, func(key string, _ []byte) bool {
		keys = append(keys, key)
		return len(keys) < KeysPerScan
	})
	return keys
}
