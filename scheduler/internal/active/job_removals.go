package active

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/record"
)

// Removals has the removed jobs of which finished tasks may remain. A job can have millions of
// them, so each log entry removes only a portion. Until that is done, the record R/<job> has the
// progress.
type Removals struct {
	rec  record.Records
	list []*Removal // sorted by Job
}

const removalPrefix = "R/"

// NewRemovals returns a table without removals.
func NewRemovals(rec record.Records) Removals { return Removals{rec: rec} }

// Load reads the unfinished removals.
func (rs *Removals) Load() error { return record.LoadEach(rs.rec, removalPrefix, rs.load) }

func (rs *Removals) load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of a removal", Got: v, Want: record.RecordVersion}
	}
	rs.Add(&Removal{
		Job: r.String(), By: r.String(), Created: r.Int(), Began: r.Int(),
		Stage: removalStage(r.Byte()), Entry: r.Uint(), Key: r.String(),
	})
	return r.Done()
}

// Add enters a new removal. Update must follow.
func (rs *Removals) Add(removal *Removal) {
	i, _ := rs.search(removal.Job)
	rs.list = slices.Insert(rs.list, i, removal)
}

// Update stores the progress of a removal, or forgets a complete one.
func (rs *Removals) Update(removal *Removal) {
	if removal.Stage != RemovalDone {
		rs.rec.Put(removalPrefix+removal.Job, removal.encode())
		return
	}
	rs.rec.Delete(removalPrefix + removal.Job)
	i, _ := rs.search(removal.Job)
	rs.list = slices.Delete(rs.list, i, i+1)
}

func (rs *Removals) search(job string) (int, bool) {
	return slices.BinarySearchFunc(rs.list, job, func(removal *Removal, job string) int { return strings.Compare(removal.Job, job) })
}

// Len returns the number of unfinished removals.
func (rs *Removals) Len() int { return len(rs.list) }

// First returns the removal with the lowest ID, or nil.
func (rs *Removals) First() *Removal {
	if len(rs.list) == 0 {
		return nil
	}
	return rs.list[0]
}

// Find returns the unfinished removal of a job, or nil.
func (rs *Removals) Find(job string) *Removal {
	if i, found := rs.search(job); found {
		return rs.list[i]
	}
	return nil
}

// Removal is the progress of the removal of one job. Package retention advances it through the
// places in which finished tasks can be.
type Removal struct {
	Job, By string // the IDs of the job and of its token
	// Created is the log time of the job's creation, and Began that of the command to remove it.
	// All its tasks have ended between the two.
	Created, Began int64
	Stage          removalStage
	Entry          uint64 // with RemovingListed: number of the next entry of the list
	Key            string // with RemovingClassEntries and RemovingKept: the next key
}

// removalStage is the part of the state that a removal searches.
type removalStage uint8

// Package retention keeps a finished task in its list, in a retention class or among its kept
// tasks. A removal searches these in this order, because tasks never move the other way. Records
// store the numbers of the stages, so RemovingClassEntries has the last one although it comes
// second.
const (
	RemovingListed  removalStage = iota // the list
	RemovingKept                        // the kept tasks
	RemovingRecords                     // the job's own records; see RemoveRecords
	RemovalDone
	RemovingClassEntries // the retention classes, from the level RetentionByOutcome on
)

// RemovalWork is the number of records and chunks after which a log entry stops removing.
const RemovalWork = 2000

func (r *Removal) encode() []byte {
	b := wire.AppendString(wire.AppendString([]byte{record.RecordVersion}, r.Job), r.By)
	b = wire.AppendInt(wire.AppendInt(b, r.Created), r.Began)
	return wire.AppendString(wire.AppendUint(append(b, byte(r.Stage)), r.Entry), r.Key)
}

// Owns reports whether a task goes with the job. That includes the subtasks of its inputs, even if
// they have not joined the job. Their IDs are derived from the job's ID, so they would collide with
// the subtasks of a new job with that ID. [record.Task.DescendsFrom] recognizes them.
func (r *Removal) Owns(task *record.Task, level uint64) bool {
	switch {
	case task == nil: // its record is gone
		return false
	case task.Submitted < r.Created: // it belongs to an earlier job with the same ID
		return false
	case task.Job != "":
		return task.Job == r.Job
	}
	return task.By == r.By && task.DescendsFrom(r.Job, level)
}

// RemoveRecords removes a portion of the records that the job has in UnfinishedTasks and for its
// fold, and returns their number. If none was left, the removal is done.
func (r *Removal) RemoveRecords(rec record.Records) (work int) {
	for _, prefix := range []string{unfinishedPrefix(r.Job), foldPrefix(r.Job)} {
		for _, key := range FirstKeys(rec, prefix, "") {
			rec.Delete(key)
			work++
		}
	}
	if work == 0 {
		r.Stage = RemovalDone
	}
	return work
}

// KeysPerScan limits the result of FirstKeys. It is large, because each scan of the records has a
// high fixed cost.
const KeysPerScan = RemovalWork / 2

// FirstKeys returns the first KeysPerScan keys with a prefix, beginning at the key from.
func FirstKeys(rec record.Records, prefix, from string) (keys []string) {
	rec.Scan(prefix, from, func(key string, _ []byte) bool {
		keys = append(keys, key)
		return len(keys) < KeysPerScan
	})
	return keys
}
