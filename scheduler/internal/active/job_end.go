package active

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func readStop(r *wire.Reader) record.Stop {
	return record.Stop{After: uint32(r.Uint()), Failed: uint32(r.Uint()), Reached: r.Bool(), At: r.Uint(), SweepFrom: r.Uint(), Retried: r.Uint()}
}

// AwaitsSweep reports whether a later entry will cancel a task for its job.
func (l *JobTable) AwaitsSweep(t *record.Task) bool {
	j := l.Open[t.Job]
	return j != nil && j.Stop.SweepFrom != 0 && j.CutsOff(t)
}

// StillStopping refuses a retry in a job that has reached its limit, but has not ended.
func StillStopping(j *record.Job) record.Result {
	return record.Refuse(record.Conflict, "job %s has reached its limit of failed inputs: wait for its end, and retry it then", j.ID)
}

// SealStopped records that a job which has ended at its limit has all its inputs. The limit can be
// faster than the client.
func (l *JobTable) SealStopped(c *record.SealJob) {
	j := l.Find(c.ID)
	if j.Stop.Reached && j.AtCancel == record.EndMissing && c.Inputs == j.Inputs {
		j.AtCancel = record.EndReceived
		l.Rec.Put("h/"+j.ID, j.Append(nil))
	}
}

// JobKeeps reports whether the removal of a finished task must leave its record to its job.
func (l *JobTable) JobKeeps(t *record.Task, level uint64) bool {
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

// RemovalList has the unfinished removals, by the ID of the job.
type RemovalList []*Removal

func (l *RemovalList) Load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of a removal", Got: v, Want: record.RecordVersion}
	}
	l.Add(&Removal{r.String(), r.String(), r.Int(), r.Int(), removalStage(r.Byte()), r.Uint(), r.String()})
	return r.Done()
}

func (l *RemovalList) Find(job string) (int, bool) {
	return slices.BinarySearchFunc(*l, job, func(x *Removal, job string) int { return strings.Compare(x.Job, job) })
}

func (l *RemovalList) Add(x *Removal) {
	i, _ := l.Find(x.Job)
	*l = slices.Insert(*l, i, x)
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

// LeaveList begins the stage after RemovingListed.
func (x *Removal) LeaveList(level uint64) {
	x.Stage = RemovingKept
	if level >= since.RetentionByOutcome {
		x.Stage, x.Key = RemovingClassEntries, record.KeySince(x.Created)
	}
}

// RemoveRecords removes some of the other records of the job, and returns their number.
func (x *Removal) RemoveRecords(rec record.Records) (work int) {
	for _, prefix := range []string{"e/" + x.Job + "/", record.OrderPrefix(x.Job)} {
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
