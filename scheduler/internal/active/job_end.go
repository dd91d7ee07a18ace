package active

import (
	"encoding/binary"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// AwaitsSweep reports whether a later entry will cancel a task for its job.
func (l *Jobs) AwaitsSweep(t *record.Task) bool {
	j := l.open[t.Job]
	return j != nil && j.Stop.SweepFrom != 0 && j.CutsOff(t)
}

// StillStopping refuses a retry in a job that has reached its limit, but has not ended.
func StillStopping(j *record.Job) record.Result {
	return record.Refuse(record.Conflict, "job %s has reached its limit of failed inputs: wait for its end, and retry it then", j.ID)
}

// SealStopped records that a job which has ended at its limit has all its inputs. The limit can be
// faster than the client.
func (l *Jobs) SealStopped(c *record.SealJob) {
	j := l.Find(c.ID)
	if j.Stop.Reached && j.AtCancel == record.EndMissing && c.Inputs == j.Inputs {
		j.AtCancel = record.EndReceived
		l.rec.Put("h/"+j.ID, j.Append(nil))
	}
}

// JobKeeps reports whether the removal of a finished task must leave its record to its job.
func (l *Jobs) NeedsRecordOf(t *record.Task, level uint64) bool {
	if level < since.KeptFailures || t.Job == "" || t.State == record.Succeeded {
		return false
	}
	j := l.Find(t.Job)
	return j != nil && j.Counted() && j.Created <= t.Submitted // a later job can have the same ID
}

// RemovalWork is the number of records and chunks after which a log entry stops removing.
const RemovalWork = 2000

// KeysPerScan is large, because each scan of the records has a high fixed cost.
const KeysPerScan = RemovalWork / 2

// removalStage is the part of the state that a removal searches.
type removalStage uint8

// A removal searches the list, the retention classes and the kept tasks in this order, because
// tasks never move the other way.
const (
	RemovingListed removalStage = iota
	RemovingKept
	RemovingRecords
	RemovalDone
	RemovingClassEntries // follows RemovingListed from the level RetentionByOutcome on
)

// Removal is a job of which tasks may remain.
type Removal struct {
	Job, By        string
	Created, Began int64 // all its tasks have ended between these times
	Stage          removalStage
	Entry          uint64 // with RemovingListed: number of the next entry of the list
	Key            string // with RemovingClassEntries and RemovingKept: the next key
}

func (x *Removal) Record() []byte {
	b := wire.AppendString(wire.AppendString([]byte{record.RecordVersion}, x.Job), x.By)
	b = wire.AppendInt(wire.AppendInt(b, x.Created), x.Began)
	return wire.AppendString(wire.AppendUint(append(b, byte(x.Stage)), x.Entry), x.Key)
}

// Removals has the unfinished removals, by the ID of the job.
type Removals struct {
	rec  record.Records
	list []*Removal // sorted by Job
}

func (l *Removals) load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of a removal", Got: v, Want: record.RecordVersion}
	}
	l.Add(&Removal{r.String(), r.String(), r.Int(), r.Int(), removalStage(r.Byte()), r.Uint(), r.String()})
	return r.Done()
}

func (l *Removals) search(job string) (int, bool) {
	return slices.BinarySearchFunc(l.list, job, func(x *Removal, job string) int { return strings.Compare(x.Job, job) })
}

func (l *Removals) Add(x *Removal) {
	i, _ := l.search(x.Job)
	l.list = slices.Insert(l.list, i, x)
}

// Owns reports whether a task goes with the job. Tasks that its inputs have submitted do, even if
// they have not joined it: their IDs are derived from that of the job, so a new job with this ID
// could not submit its own. See record/job.go.
func (x *Removal) Owns(t *record.Task, level uint64) bool {
	switch {
	case t == nil: // see IsOverwritten
		return false
	case t.Submitted < x.Created: // it belongs to an earlier job with the same ID
		return false
	case t.Job != "":
		return t.Job == x.Job
	}
	return t.By == x.By && t.DescendsFrom(x.Job, level)
}

// RemoveRecords removes some of the other records of the job, and returns their number.
func (x *Removal) RemoveRecords(rec record.Records) (work int) {
	for _, prefix := range []string{"e/" + x.Job + "/", OrderPrefix(x.Job)} {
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

// FirstKeys returns up to KeysPerScan keys with a prefix that are not below from.
func FirstKeys(rec record.Records, prefix, from string) (keys []string) {
	rec.Scan(prefix, from, func(key string, _ []byte) bool {
		keys = append(keys, key)
		return len(keys) < KeysPerScan
	})
	return keys
}

func FailurePrefix(job string) string { return "x/" + job + "/" }

func FailureKey(job string, position uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(FailurePrefix(job)), ^position))
}

// UncountFailedTask no longer counts the inputs of a task that runs again.
func (l *Jobs) UncountFailedTask(j *record.Job, t *record.Task) {
	p := t.InputSpan()
	for position := p.First; position < p.End() && j.Stop.Failed > 0; position++ {
		if key := FailureKey(j.ID, position); l.rec.Get(key) != nil {
			l.rec.Delete(key)
			j.Stop.Failed--
		}
	}
}

// lastFailure returns the greatest position of a failed input that counts. There must be one.
func (l *Jobs) lastFailure(job string) (position uint64) {
	l.rec.Scan(FailurePrefix(job), "", func(key string, _ []byte) bool {
		position = ^binary.BigEndian.Uint64([]byte(key[len(key)-8:]))
		return false
	})
	return position
}

// removeFailures removes the records of a job's failed inputs.
func (l *Jobs) removeFailures(j *record.Job) {
	if j.Stop.Failed == 0 {
		return
	}
	var keys []string
	l.rec.Scan(FailurePrefix(j.ID), "", func(key string, _ []byte) bool {
		keys = append(keys, key)
		return true
	})
	for _, key := range keys {
		l.rec.Delete(key)
	}
}

// ForgetFailures lets a job count its failed inputs from 0.
func (l *Jobs) ForgetFailures(j *record.Job) {
	l.removeFailures(j)
	j.Stop = record.Stop{After: j.Stop.After, Retried: j.Stop.Retried}
}

// EndFailures removes what a job that ends no longer needs. One that has reached its limit keeps
// the reason.
func (l *Jobs) EndFailures(j *record.Job) {
	l.removeFailures(j)
	j.Stop.SweepFrom = 0
	if !j.Stop.Reached {
		j.Stop.Failed = 0
	}
}

// CountFailure counts the failure of an input, and reports whether it is a new one.
func (l *Jobs) CountFailure(j *record.Job, position uint64) bool {
	key := FailureKey(j.ID, position)
	if l.rec.Get(key) != nil {
		return false
	}
	l.rec.Put(key, []byte{record.RecordVersion})
	j.Stop.Failed++
	return true
}

// StopAtLimit reports whether a job has enough failed inputs to stop. If so, it sets the position
// of the stop, and forgets the failures behind that position.
func (l *Jobs) StopAtLimit(j *record.Job) bool {
	if j.Stop.After == 0 || j.Stop.Failed < j.Stop.After {
		return false
	}
	for ; j.Stop.Failed > j.Stop.After; j.Stop.Failed-- {
		l.rec.Delete(FailureKey(j.ID, l.lastFailure(j.ID)))
	}
	j.Stop.Reached, j.Stop.At = true, l.lastFailure(j.ID)
	return true
}

const removalPrefix = "R/"

// NewRemovals returns a table without removals.
func NewRemovals(rec record.Records) Removals { return Removals{rec: rec} }

// Load reads the unfinished removals.
func (l *Removals) Load() error { return record.LoadEach(l.rec, removalPrefix, l.load) }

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

// Update stores the progress of a removal, or forgets a complete one.
func (l *Removals) Update(x *Removal) {
	if x.Stage != RemovalDone {
		l.rec.Put(removalPrefix+x.Job, x.Record())
		return
	}
	l.rec.Delete(removalPrefix + x.Job)
	i, _ := l.search(x.Job)
	l.list = slices.Delete(l.list, i, i+1)
}
