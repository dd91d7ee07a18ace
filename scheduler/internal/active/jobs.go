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

// NewJobs returns a table without open jobs.
func NewJobs(rec record.Records) Jobs {
	return Jobs{rec: rec, open: map[string]*record.Job{}, unfolded: map[string]bool{}}
}

// Load reads the open jobs.
func (l *Jobs) Load() error {
	return record.LoadEach(l.rec, "j/", func(b []byte) error {
		j, err := record.DecodeJob(b)
		if err == nil {
			j.Stored = true
			l.Add(j)
		}
		return err
	})
}

// Add enters an open job. The caller must touch a new one.
func (l *Jobs) Add(j *record.Job) {
	l.open[j.ID] = j
	l.bodyBytes += uint64(len(j.Body))
}

// Touch marks an open job that the current command changes, so that Settle writes it.
func (l *Jobs) Touch(j *record.Job) {
	if !j.Dirty {
		j.Dirty = true
		l.dirty = append(l.dirty, j)
	}
}

// Update records a change of an open or finished job. A finished one is written at once, because
// it is only a copy of its record.
func (l *Jobs) Update(j *record.Job) {
	if j.Finished != 0 {
		l.rec.Put("h/"+j.ID, j.Append(nil))
		return
	}
	l.Touch(j)
}

// Close moves a job that has just finished from memory into its record, and returns the size of
// that record.
func (l *Jobs) Close(j *record.Job) (size uint64) {
	delete(l.open, j.ID)
	l.bodyBytes -= uint64(len(j.Body))
	// A job that ends before its first Settle has no record "j/".
	if j.Stored {
		l.rec.Delete("j/" + j.ID)
	}
	b := j.Append(nil)
	l.rec.Put("h/"+j.ID, b)
	return uint64(len(b))
}

// Reopen undoes Close for a retry. The caller must touch the job.
func (l *Jobs) Reopen(j *record.Job) {
	l.rec.Delete("h/" + j.ID)
	j.Finished, j.Stored = 0, false
	l.Add(j)
}

// Settle writes the open jobs that have been touched.
func (l *Jobs) Settle() {
	for _, j := range l.dirty {
		j.Dirty = false
		if j.Finished == 0 {
			l.rec.Put("j/"+j.ID, j.Append(nil))
			j.Stored = true
		}
	}
	l.dirty = Emptied(l.dirty)
}

// Unsettled returns the number of jobs that the next Settle examines.
func (l *Jobs) Unsettled() int { return len(l.dirty) }

// FindOpen returns an open job, or nil.
func (l *Jobs) FindOpen(id string) *record.Job { return l.open[id] }

// Find returns an open or finished job, or nil.
func (l *Jobs) Find(id string) *record.Job {
	if j := l.open[id]; j != nil {
		return j
	}
	b := l.rec.Get("h/" + id)
	if b == nil {
		return nil
	}
	return mustFinishedJob(b)
}

func mustFinishedJob(b []byte) *record.Job {
	j, err := record.DecodeJob(b)
	if err != nil {
		panic("scheduler: finished job: " + err.Error())
	}
	return j
}

// HasFinished reports whether a finished job has the ID.
func (l *Jobs) HasFinished(id string) bool { return l.rec.Get("h/"+id) != nil }

// AllOpen returns the open jobs by ID.
func (l *Jobs) AllOpen() []*record.Job {
	out := make([]*record.Job, 0, len(l.open))
	for _, j := range l.open { // sorted below
		out = append(out, j)
	}
	slices.SortFunc(out, func(a, b *record.Job) int { return strings.Compare(a.ID, b.ID) })
	return out
}

// Finished returns up to limit finished jobs by ID, beginning with from.
func (l *Jobs) Finished(from string, limit int) (out []*record.Job) {
	l.rec.Scan("h/", "h/"+from, func(_ string, b []byte) bool {
		out = append(out, mustFinishedJob(b))
		return len(out) < limit
	})
	return out
}

// CountOpen returns the number of open jobs.
func (l *Jobs) CountOpen() int { return len(l.open) }

// Footprint returns the bytes that the open jobs count in the memory budget.
func (l *Jobs) Footprint() uint64 { return l.bodyBytes + uint64(len(l.open)*record.JobMemory) }

// NeedsRecordOf reports whether the removal of a finished task must leave its record to its job. A
// retry of the job needs the records of its failed and cancelled tasks ([record.Handling]).
func (l *Jobs) NeedsRecordOf(t *record.Task, level uint64) bool {
	if level < since.KeptFailures || t.Job == "" || t.State == record.Succeeded {
		return false
	}
	j := l.Find(t.Job)
	return j != nil && j.Counted() && j.Created <= t.Submitted // a later job can have the same ID
}
