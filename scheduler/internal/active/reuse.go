package active

import (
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

// ReusableTasks has a record r/<key> with the IDs of the newest successful tasks that have this
// key, the oldest first.
type ReusableTasks struct{ rec record.Records }

const (
	// ReusablePrefix begins the keys of these records.
	ReusablePrefix = "r/"
	// maxReusable is the number of tasks in one record. All have the same result, and the earlier
	// ones serve when the newest is removed.
	maxReusable = 8
)

// NewReusableTasks returns the table in the given records.
func NewReusableTasks(rec record.Records) ReusableTasks { return ReusableTasks{rec} }

// Add records a task that has just become final. A computed result replaces the earlier ones,
// because something that farm cannot see may have changed. A failed run can have replaced their
// outputs too.
func (l ReusableTasks) Add(t *record.Task, level uint64) {
	// From names the task whose result was reused, so without it the task has run itself.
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

// List returns the IDs of the tasks with a key, the oldest first.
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

func reusableKey(sum chunk.Hash) string { return ReusablePrefix + string(sum[:]) }

func decodeReusable(b []byte) ([]string, error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return nil, &record.VersionError{What: "record of reusable tasks", Got: v, Want: record.RecordVersion}
	}
	ids := record.ReadStrings(r)
	return ids, r.Done()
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

// IsOutdatedRepeat reports whether a task has repeated an input of its job, and the first of these
// inputs has run again since.
func (l Tasks) IsOutdatedRepeat(t *record.Task) bool {
	f := t.Options.Fingerprint
	// Repeat is the number of the job's earlier inputs with the same work.
	if f.Terms.Repeat == 0 {
		return false
	}
	return !slices.ContainsFunc(ReusableTasks{l.rec}.List(f.Sum), func(id string) bool { return l.Find(id).Job == t.Job })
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
