package active

import (
	"fmt"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A program or command of a job can have a fingerprint, a hash of its code and inputs. When it
// succeeds, the state records it under that fingerprint, for as long as it keeps the task. A later
// task with the same fingerprint can then ask for its result. It gets a copy of the outcome and
// references of its own to the files, and succeeds in the command that submits it. From then on, it
// does not depend on the earlier task.
//
// One run gives its result to at most one input of a job. A job with equal inputs wants a run for
// each of them, for example for the replicates of a simulation.
//
// The result of a run that has changed files outside the farm is reused only while these files are
// as it has left them. Its worker reports their state, and the client of the later task states the
// present one.

// ReusableTasks has a record r/<key> for the key of each fingerprint, with the IDs of its newest
// successful tasks, the oldest first. The first task has run itself, unless the record has lost it.
// The others have reused its result.
type ReusableTasks struct{ rec record.Records }

const (
	// ReusablePrefix begins the keys of these records.
	ReusablePrefix = "r/"
	// maxReusable is the number of tasks in one record. All have the same result, and the earlier
	// ones serve when the newest is removed.
	maxReusable = 8
)

// NewReusableTasks returns the table in the given records.
func NewReusableTasks(rec record.Records) ReusableTasks { return ReusableTasks{rec: rec} }

// Add records a task that has just become final. A task that has run itself ends the reuse of the
// earlier results, because something that farm cannot see may have changed. Even a failed run can
// have replaced their output files.
func (r ReusableTasks) Add(task *record.Task, level uint64) {
	fingerprint := task.Options.FingerprintOrNil()
	hasRunItself := fingerprint != nil && fingerprint.From == "" // From is the task whose result it has reused
	if hasRunItself && (task.Reusable() || task.EndsReuse(level)) {
		r.forgetAll(fingerprint.Key())
	}
	if task.Reusable() {
		key := fingerprint.Key()
		ids := append(r.List(key), task.ID)
		r.put(key, ids[max(len(ids)-maxReusable, 0):])
	}
}

// Remove forgets a finished task.
func (r ReusableTasks) Remove(task *record.Task) {
	if task.Reusable() {
		key := task.Options.Fingerprint.Key()
		r.put(key, slices.DeleteFunc(r.List(key), func(id string) bool { return id == task.ID }))
	}
}

// Offers reports whether later tasks can get the result of a task with a fingerprint.
func (r ReusableTasks) Offers(task *record.Task) bool {
	return slices.Contains(r.List(task.Options.Fingerprint.Key()), task.ID)
}

// List returns the IDs of the tasks with a key, the oldest first.
func (r ReusableTasks) List(key chunk.Hash) []string {
	b := r.rec.Get(reusableKey(key))
	if b == nil {
		return nil
	}
	ids, err := decodeReusable(b)
	if err != nil {
		panic("scheduler: reusable tasks: " + err.Error())
	}
	return ids
}

func (r ReusableTasks) put(key chunk.Hash, ids []string) {
	if len(ids) == 0 {
		r.forgetAll(key)
		return
	}
	r.rec.Put(reusableKey(key), record.AppendStrings([]byte{record.RecordVersion}, ids))
}

// forgetAll ends the reuse of all tasks with a key.
func (r ReusableTasks) forgetAll(key chunk.Hash) { r.rec.Delete(reusableKey(key)) }

// Check returns an error unless a record names only tasks that belong there.
func (r ReusableTasks) Check(key string, b []byte) error {
	ids, err := decodeReusable(b)
	for _, id := range ids {
		task, err := record.DecodeTask(r.rec.Get(taskPrefix + id))
		if err != nil || !task.Reusable() || reusableKey(task.Options.Fingerprint.Key()) != key {
			return fmt.Errorf("there is no successful task %s with this fingerprint", id)
		}
	}
	return err
}

func reusableKey(key chunk.Hash) string { return ReusablePrefix + string(key[:]) }

func decodeReusable(b []byte) ([]string, error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return nil, &record.VersionError{What: "record of reusable tasks", Got: v, Want: record.RecordVersion}
	}
	ids := record.ReadStrings(r)
	return ids, r.Done()
}

// MayHaveServed reports whether a job may have got the result already that the tasks with these IDs
// share. The IDs are a result of ReusableTasks.List. The job can be nil.
func (ts Tasks) MayHaveServed(ids []string, job *record.Job) bool {
	if job == nil {
		return false
	}
	for i, id := range ids {
		task := ts.Find(id)
		if task.Finished < job.Created {
			continue
		}
		// If the first task has reused its result, the record has lost the tasks before it, and
		// they may have belonged to the job.
		followsLostTasks := i == 0 && task.ReusedFrom() != ""
		if task.Job == job.ID || followsLostTasks {
			return true
		}
	}
	return false
}

// IsOutdatedRepeat reports whether a task has repeated an earlier input of its job, and the first
// of these equal inputs has run again since, in another job.
func (ts Tasks) IsOutdatedRepeat(task *record.Task) bool {
	fingerprint := task.Options.Fingerprint
	// Repeat is the number of the job's earlier inputs with the same work.
	if fingerprint.Terms.Repeat == 0 {
		return false
	}
	// The first of equal inputs has the plain Sum as its key. A new run replaces all IDs there.
	idsOfFirst := NewReusableTasks(ts.rec).List(fingerprint.Sum)
	return !slices.ContainsFunc(idsOfFirst, func(id string) bool { return ts.Find(id).Job == task.Job })
}

// ReuseResult prepares a live task to succeed with the outcome of an earlier one.
func (js *Jobs) ReuseResult(earlier, task *record.Task, level uint64) {
	fingerprint := *earlier.Options.Fingerprint
	if hasRunItself := fingerprint.From == ""; hasRunItself {
		fingerprint.From = earlier.ID
		if level >= since.StagedJobs {
			fingerprint.RanAt = earlier.Finished
		}
	}
	if level >= since.CachedResults { // the earlier job may have had no reuse
		fingerprint.Reuse = true
	}
	task.Options.Fingerprint = &fingerprint
	task.LargeResult = earlier.LargeResult
	task.InputsDone = 1
	job := js.open[task.Job]
	job.Reuse = record.JobReuse{Asked: true, Inputs: job.Reuse.Inputs + 1}
	js.CountDiscarded(task, fingerprint.Discarded, level)
}

// ApplyFingerprint handles a submitted task that has found no result to reuse, and must run. Its
// job notes whether it has asked for one. The run can replace the output files of earlier tasks, so
// their reuse may end now.
func (js *Jobs) ApplyFingerprint(task *record.Task, level uint64) {
	fingerprint := task.Options.FingerprintOrNil()
	if fingerprint == nil {
		return
	}
	if fingerprint.Reuse {
		job := js.open[task.Job]
		job.Reuse.Asked = true
		js.Touch(job)
	}
	if task.EndsReuse(level) {
		NewReusableTasks(js.rec).forgetAll(fingerprint.Key())
	}
}
