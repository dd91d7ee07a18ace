package active

import (
	"math"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/names"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Jobs finds jobs by their ID. Open jobs are in memory, and finished ones only in the records.
type Jobs struct {
	rec   record.Records
	open  map[string]*record.Job
	dirty []*record.Job // the jobs that Settle must write

	bodyBytes uint64          // of the open jobs
	unfolded  map[string]bool // IDs of the finished tasks whose results wait for their turn in a fold
}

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

// Touch marks a job that the current command changes.
func (l *Jobs) Touch(j *record.Job) {
	if !j.Dirty {
		j.Dirty = true
		l.dirty = append(l.dirty, j)
	}
}

// A task that keeps no files reports how many it has created. Its job adds them up when the task
// ends with results. Each input gets its result only once, so retries and repeated attempts count
// nothing twice.

// CountDiscarded adds the files of a task that ends with results to its job.
func (l *Jobs) CountDiscarded(t *record.Task, d record.DiscardedFiles, level uint64) {
	if d == (record.DiscardedFiles{}) || level < since.AccountedFiles {
		return
	}
	if f := t.Options.FingerprintOrNil(); f != nil {
		own := *f
		own.Discarded = d
		t.Options.Fingerprint = &own
	}
	if j := l.open[t.Job]; j != nil {
		j.Discarded.Count += min(d.Count, math.MaxInt64-j.Discarded.Count)
		j.Discarded.More = j.Discarded.More || d.More
		l.Touch(j)
	}
}

// BeginTask returns the task that begins the fold of a job, or nil.
func (l Tasks) BeginTask(j *record.Job) *record.Task {
	if t := l.Find(names.BeginID(j.ID)); t != nil && t.Namespace == j.Fold && t.Job == "" {
		return t
	}
	return nil
}

// The ID of a fold task follows from the ID of the task whose results it folds, and the fold task
// can outlive that task. For example, a nightly job submits the task "a" with a Keep of one hour.
// In the next night "a" is free, but "a/fold" stays for a week. Two tasks must never share a
// record, so from the level DistinctFolds on:
//
//   - A new fold task removes the finished one with its ID.
//   - A task cannot be removed while a live task has its FoldID.
//   - A fold task never gets the results of a later task.
//
// Below that level, the new fold task overwrites the record, and retention has two entries for it.

// HasFoldOf reports whether a live task folds the results of a task. That need not be "a/fold": the
// retry of a job replaces it by "a/fold/r1", and a part such as "a/0-3/fold" can outlast it. Below
// the level CountedFolds these keep no results, and fail if the results expire first.
func (l *LiveWork) HasFoldOf(task string, level uint64) bool {
	if level >= since.CountedFolds {
		return l.ordered.folds[task] > 0
	}
	return l.Tasks.byID[record.FoldID(task)] != nil
}

// LacksResultsToFold reports whether t is a fold task whose results are no longer kept.
func (l Tasks) LacksResultsToFold(t *record.Task, level uint64) bool {
	if t.FoldOf == "" {
		return false
	}
	from := l.Find(t.FoldOf)
	return from == nil || HasTakenFoldedID(from, t, level)
}

// HasTakenFoldedID reports whether x is a later task with the ID of the task whose results a fold
// task needs.
func HasTakenFoldedID(x, fold *record.Task, level uint64) bool {
	isLater := x.Job != fold.Job || x.Submitted > fold.Submitted
	return level >= since.DistinctFolds && x.ID == fold.FoldOf && isLater
}

// SideVersion is the record format of a share with a side or a pool, see
// scheduler/deployment_calls.go.
const SideVersion = 2

func (l Queues) loadShare(b []byte) error {
	r := wire.NewReader(b)
	v := r.Byte()
	if v != record.RecordVersion && v != SideVersion {
		return &record.VersionError{What: "record of a turn", Got: v, Want: SideVersion}
	}
	s := placement.Share{Owner: r.String(), Queue: r.String(), Needs: r.String(), Counted: r.Bool()}
	if v == SideVersion {
		s.Side, s.Pool = placement.Side(r.Byte()), r.String()
	}
	l.placement.LoadShare(placement.ShareRecord{Share: s, Served: r.Uint()})
	return r.Done()
}

// TalliedJob returns the job in whose Tallies a task counts, or nil.
func (l *Jobs) TalliedJob(t *record.Task, level uint64) *record.Job {
	if level < since.RestingWorkers || t.WorkJob() == "" || t.Parent != "" {
		return nil
	}
	return l.open[t.Job]
}

// openTally returns the Tally of a worker, or nil if the job has no space for it.
func (l *Jobs) openTally(j *record.Job, worker string) *record.Tally {
	i, found := j.Tallies.Index(worker)
	switch {
	case found:
	case len(j.Tallies) == record.MaxTallies:
		return nil
	default:
		j.Tallies = slices.Insert(j.Tallies, i, record.Tally{Worker: worker})
		l.Touch(j)
	}
	return &j.Tallies[i]
}

// TallyReport counts the report with which an attempt ends.
func (l *Jobs) TallyReport(t *record.Task, c *record.Complete, level uint64) {
	j := l.TalliedJob(t, level)
	if j == nil {
		return
	}
	x := l.openTally(j, t.Worker)
	if x == nil {
		return
	}
	l.Touch(j)
	done := c.InputsDone
	switch c.Status {
	case record.Success:
		done = max(done, 1)
	case record.Failure, record.Permanent, record.Unfit:
		if !j.OnlySkips(t, c) {
			x.Failures++
		}
		if !t.EndsWith(c.Status) {
			return // its results are dropped
		}
	default:
		return
	}
	if done > 0 {
		x.Done += done
		x.Attempts++
		x.Micros = min(x.Micros+uint64(max(c.Duration, 0))/1000, math.MaxInt64)
	}
}

// TallyFailure counts an attempt that has ended with a status while its task goes on with another
// one.
func (l *Jobs) TallyFailure(t *record.Task, worker string, status record.Status, level uint64) {
	j := l.TalliedJob(t, level)
	hasFailed := status == record.Failure || status == record.Permanent || status == record.Unfit
	if j == nil || !hasFailed {
		return
	}
	if x := l.openTally(j, worker); x != nil {
		x.Failures++
		l.Touch(j)
	}
}

const (
	// MaxMishaps is the number of attempts that can fail or be lost beside another one, until the
	// task gets no more second attempts.
	MaxMishaps = 4
	// secondPause is the time between the end of one of two attempts and the start of another
	// second attempt.
	secondPause = record.Second
)

// MayHaveSecond reports whether the state of a task allows a second attempt at the log time now. t
// can be a second attempt itself.
func (l Tasks) MayHaveSecond(t *record.Task, now int64, level uint64) bool {
	x := t.Speculation()
	single := l.byID[t.ID] == t && x.Second == nil
	private := t.Namespace == "" && len(t.Places) == 0 && t.Options.Folder() == ""
	repeatable := t.LossLimit() > 1 && !t.Suspect(level) && x.Mishaps < MaxMishaps
	return single && private && repeatable && !t.Cancelling && now >= x.Ended+secondPause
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

// Close moves a job that has just finished from memory into its record, and returns the size of
// that record.
func (l *Jobs) Close(j *record.Job) (size uint64) {
	delete(l.open, j.ID)
	l.bodyBytes -= uint64(len(j.Body))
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

// Update records a change of an open or finished job. A finished one is written at once, because
// it is only a copy of its record.
func (l *Jobs) Update(j *record.Job) {
	if j.Finished != 0 {
		l.rec.Put("h/"+j.ID, j.Append(nil))
		return
	}
	l.Touch(j)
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

// HasFinished reports whether a finished job has the ID.
func (l *Jobs) HasFinished(id string) bool { return l.rec.Get("h/"+id) != nil }

// CountOpen returns the number of open jobs.
func (l *Jobs) CountOpen() int { return len(l.open) }

// Footprint returns the bytes that the open jobs count in the memory budget.
func (l *Jobs) Footprint() uint64 { return l.bodyBytes + uint64(len(l.open)*record.JobMemory) }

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

func mustFinishedJob(b []byte) *record.Job {
	j, err := record.DecodeJob(b)
	if err != nil {
		panic("scheduler: finished job: " + err.Error())
	}
	return j
}

// NewUnfinishedTasks returns the table in the given records.
func NewUnfinishedTasks(rec record.Records) UnfinishedTasks { return UnfinishedTasks{rec} }

// NewReusableTasks returns the table in the given records.
func NewReusableTasks(rec record.Records) ReusableTasks { return ReusableTasks{rec} }

// NewPipelines returns a table without links.
func NewPipelines(rec record.Records, tasks Tasks, jobs *Jobs) Pipelines {
	return Pipelines{rec: rec, tasks: tasks, jobs: jobs, holds: map[string]int{}}
}

// Load counts the links that hold each job.
func (p *Pipelines) Load() error { return record.LoadEach(p.rec, LinkPrefix, p.load) }
