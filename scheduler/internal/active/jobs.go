package active

import (
	"slices"
	"strings"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Jobs finds jobs by their ID. Open jobs are in memory, and finished ones only in the records:
//
//	j/<job>   an open job, as of the last Settle
//	h/<job>   a finished job
//
// A job enters with Add, and leaves with Close. A retry brings it back with Reopen.
type Jobs struct {
	rec   record.Records
	open  map[string]*record.Job // by ID
	dirty []*record.Job          // the jobs that Settle must write

	bodyBytes uint64          // of the open jobs
	unfolded  map[string]bool // IDs of the finished tasks whose results wait for their turn in a fold
}

const (
	openJobPrefix     = "j/"
	finishedJobPrefix = "h/"
)

// isOpen reports whether a job has not finished. Job.Finished is the log time of its end.
func isOpen(job *record.Job) bool { return job.Finished == 0 }

// NewJobs returns a table without open jobs.
func NewJobs(rec record.Records) Jobs {
	return Jobs{rec: rec, open: map[string]*record.Job{}, unfolded: map[string]bool{}}
}

// Load reads the open jobs.
func (js *Jobs) Load() error {
	return record.LoadEach(js.rec, openJobPrefix, func(b []byte) error {
		job, err := record.DecodeJob(b)
		if err == nil {
			job.Stored = true
			js.Add(job)
		}
		return err
	})
}

// Add enters an open job. If the job is new, the caller must also call Touch.
func (js *Jobs) Add(job *record.Job) {
	js.open[job.ID] = job
	js.bodyBytes += uint64(len(job.Body))
}

// Touch marks an open job that the current command changes, so that Settle writes it.
func (js *Jobs) Touch(job *record.Job) {
	if !job.Dirty {
		job.Dirty = true
		js.dirty = append(js.dirty, job)
	}
}

// Update records a change of an open or finished job. A finished one is written at once, because
// the table does not keep it in memory.
func (js *Jobs) Update(job *record.Job) {
	if !isOpen(job) {
		js.rec.Put(finishedJobPrefix+job.ID, job.Append(nil))
		return
	}
	js.Touch(job)
}

// Close moves a job that has just finished from memory into its record, and returns the size of
// that record.
func (js *Jobs) Close(job *record.Job) (size uint64) {
	delete(js.open, job.ID)
	js.bodyBytes -= uint64(len(job.Body))
	if job.Stored { // a job that ends before its first Settle has no record yet
		js.rec.Delete(openJobPrefix + job.ID)
	}
	b := job.Append(nil)
	js.rec.Put(finishedJobPrefix+job.ID, b)
	return uint64(len(b))
}

// Reopen undoes Close for a retry. The caller must also call Touch.
func (js *Jobs) Reopen(job *record.Job) {
	js.rec.Delete(finishedJobPrefix + job.ID)
	job.Finished = 0
	job.Stored = false
	js.Add(job)
}

// Settle writes the open jobs that have been touched.
func (js *Jobs) Settle() {
	for _, job := range js.dirty {
		job.Dirty = false
		if isOpen(job) {
			js.rec.Put(openJobPrefix+job.ID, job.Append(nil))
			job.Stored = true
		}
	}
	js.dirty = Emptied(js.dirty)
}

// Unsettled returns the number of jobs that the next Settle examines.
func (js *Jobs) Unsettled() int { return len(js.dirty) }

// FindOpen returns an open job, or nil.
func (js *Jobs) FindOpen(id string) *record.Job { return js.open[id] }

// Find returns an open or finished job, or nil.
func (js *Jobs) Find(id string) *record.Job {
	if job := js.open[id]; job != nil {
		return job
	}
	b := js.rec.Get(finishedJobPrefix + id)
	if b == nil {
		return nil
	}
	return mustDecodeFinishedJob(b)
}

func mustDecodeFinishedJob(b []byte) *record.Job {
	job, err := record.DecodeJob(b)
	if err != nil {
		panic("scheduler: finished job: " + err.Error())
	}
	return job
}

// HasFinished reports whether a finished job has the ID.
func (js *Jobs) HasFinished(id string) bool { return js.rec.Get(finishedJobPrefix+id) != nil }

// AllOpen returns the open jobs, sorted by ID.
func (js *Jobs) AllOpen() []*record.Job {
	jobs := make([]*record.Job, 0, len(js.open))
	for _, job := range js.open { // sorted below
		jobs = append(jobs, job)
	}
	slices.SortFunc(jobs, func(a, b *record.Job) int { return strings.Compare(a.ID, b.ID) })
	return jobs
}

// Finished returns up to limit finished jobs, sorted by ID. The parameter from is the lowest ID.
func (js *Jobs) Finished(from string, limit int) (jobs []*record.Job) {
	js.rec.Scan(finishedJobPrefix, finishedJobPrefix+from, func(_ string, b []byte) bool {
		jobs = append(jobs, mustDecodeFinishedJob(b))
		return len(jobs) < limit
	})
	return jobs
}

// CountOpen returns the number of open jobs.
func (js *Jobs) CountOpen() int { return len(js.open) }

// Footprint returns the bytes that the open jobs count in the memory budget.
func (js *Jobs) Footprint() uint64 { return js.bodyBytes + uint64(len(js.open)*record.JobMemory) }

// NeedsRecordOf reports whether the removal of a finished task must leave its record to its job. A
// retry of the job needs the records of its failed and cancelled tasks ([record.Handling]).
func (js *Jobs) NeedsRecordOf(task *record.Task, level uint64) bool {
	if level < since.KeptFailures || task.Job == "" || task.State == record.Succeeded {
		return false
	}
	job := js.Find(task.Job)
	// A later job can have the same ID. Only a job that counts its inputs records its failed tasks.
	isOwnJob := job != nil && job.Created <= task.Submitted
	return isOwnJob && job.Counted()
}
