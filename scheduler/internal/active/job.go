package active

import (
	"math"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/names"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// DecodeJob reads the record of a job. Each optional field is a prefix, and their order is fixed.
// Do not add another prefix: new fields get tags, and follow at the end.
func DecodeJob(b []byte) (*record.Job, error) {
	r := wire.NewReader(b)
	by, usage, _, v := record.ReadRecordHead(r)
	var attached *record.Attachments
	var released bool
	if v == record.AttachedVersion {
		attached, released, v = record.ReadAttachments(r), r.Bool(), r.Byte()
	}
	var cancelledTasks, cancelledFolds uint64
	if v == record.CancelledTasksVersion {
		cancelledTasks, cancelledFolds, v = r.Uint(), r.Uint(), r.Byte()
	}
	var concurrency uint32
	if v == record.LimitedVersion {
		concurrency, v = uint32(r.Uint()), r.Byte()
	}
	var attendance record.Attendance
	if v == record.AttendedVersion {
		attendance, v = record.Attendance(r.Byte()), r.Byte()
	}
	var received record.Spans
	var stop record.Stop
	var begin record.BeginState
	if v == record.RuledVersion {
		received, stop, begin, v = record.ReadSpans(r), readStop(r), record.BeginState(r.Byte()), r.Byte()
	}
	var discarded record.DiscardedFiles
	if v == record.DiscardedVersion {
		discarded, v = record.ReadDiscarded(r), r.Byte()
	}
	var pace record.Pace
	if v == record.PacedVersion {
		pace, v = readPace(r), r.Byte()
	}
	var durations record.RecentDurations
	if v == record.TimedVersion {
		durations, v = readRecentDurations(r), r.Byte()
	}
	var speculation record.JobSpeculation
	if v == record.SpeculatingVersion {
		speculation, v = readJobSpeculation(r), r.Byte()
	}
	var reuse record.JobReuse
	if v == record.ReusingVersion {
		reuse, v = record.JobReuse{Asked: true, Inputs: r.Uint()}, r.Byte()
	}
	var guard *record.FoldGuard
	if v == record.GuardedVersion {
		guard, v = readFoldGuard(r), r.Byte()
	}
	var progress record.FoldProgress
	if v == record.FoldProgressVersion {
		progress, v = readFoldProgress(r), r.Byte()
	}
	var changed record.ChangedLimits
	if v == record.ChangedLimitsVersion {
		changed, v = readChangedLimits(r), r.Byte()
	}
	var tallies record.Tallies
	if v == record.TalliedVersion {
		tallies, v = readTallies(r), r.Byte()
	}
	var leastRetries uint32
	if v == record.RaisedVersion {
		leastRetries, v = uint32(r.Uint()), r.Byte()
	}
	if v != record.RecordVersion && (v < record.CountedVersion || v > record.CancelledVersion) || v == 3 {
		return nil, &record.VersionError{What: "job record", Got: v, Want: record.CancelledVersion}
	}
	j := &record.Job{By: by, ID: r.String(), Body: r.Bytes(), Fold: r.String(), Sealed: r.Bool(), Cancelled: r.Bool(), Total: r.Uint(), Succeeded: r.Uint(),
		Failed: r.Uint(), Folds: r.Uint(), Folded: r.Uint(), FoldFailed: r.Uint(), LastFold: r.String(), FirstError: r.String(), Created: r.Int(), Finished: r.Int()}
	j.CPUMicros, j.PeakKiB = usage.CPUMicros, usage.PeakKiB
	j.Attached, j.Released = attached, released
	j.Concurrency, j.Attendance = concurrency, attendance
	j.Received, j.Stop, j.Begin = received, stop, begin
	j.Discarded = discarded
	j.Pace = pace
	j.Durations, j.Speculation = durations, speculation
	j.Reuse = reuse
	j.Guard, j.Progress, j.Changed = guard, progress, changed
	j.Tallies, j.LeastRetries = tallies, leastRetries
	j.CancelledTasks, j.CancelledFolds = cancelledTasks, cancelledFolds
	if v >= record.SpawnedVersion {
		j.Spawned = r.Uint()
	}
	if v == record.CountedVersion || v >= record.BothVersion {
		j.Inputs, j.Done, j.Round, j.Mark = r.Uint(), r.Uint(), r.Uint(), r.Uint()
	}
	if v >= record.OrderedVersion {
		j.Ordered, j.FoldAt, j.Waiting = true, r.Uint(), r.Uint()
	}
	if v == record.CancelledVersion {
		j.Ordered, j.AtCancel, j.Resuming = r.Bool(), record.InputEnd(r.Byte()), r.Bool()
	}
	if err := j.ReadTagged(r); err != nil {
		return nil, err
	}
	return j, r.Done()
}

// JobTable finds jobs by their ID. Open jobs are in memory, and finished ones only in the records.
type JobTable struct {
	Rec   record.Records
	Open  map[string]*record.Job
	Dirty []*record.Job // the jobs that Settle must write
}

// Find returns an open or finished job, or nil.
func (l *JobTable) Find(id string) *record.Job {
	if j := l.Open[id]; j != nil {
		return j
	}
	b := l.Rec.Get("h/" + id)
	if b == nil {
		return nil
	}
	j, err := DecodeJob(b)
	if err != nil {
		panic("scheduler: finished job: " + err.Error())
	}
	return j
}

// Touch marks a job that the current command changes.
func (l *JobTable) Touch(j *record.Job) {
	if !j.Dirty {
		j.Dirty = true
		l.Dirty = append(l.Dirty, j)
	}
}

// A task that keeps no files reports how many it has created. Its job adds them up when the task
// ends with results. Each input gets its result only once, so retries and repeated attempts count
// nothing twice.

// CountDiscarded adds the files of a task that ends with results to its job.
func (l *JobTable) CountDiscarded(t *record.Task, d record.DiscardedFiles, level uint64) {
	if d == (record.DiscardedFiles{}) || level < since.AccountedFiles {
		return
	}
	if f := t.Options.FingerprintOrNil(); f != nil {
		own := *f
		own.Discarded = d
		t.Options.Fingerprint = &own
	}
	if j := l.Open[t.Job]; j != nil {
		j.Discarded.Count += min(d.Count, math.MaxInt64-j.Discarded.Count)
		j.Discarded.More = j.Discarded.More || d.More
		l.Touch(j)
	}
}

// BeginTask returns the task that begins the fold of a job, or nil.
func (l TaskTable) BeginTask(j *record.Job) *record.Task {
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
		return l.Folds[task] > 0
	}
	return l.Tasks.ByID[record.FoldID(task)] != nil
}

// LacksResultsToFold reports whether t is a fold task whose results are no longer kept.
func (l TaskTable) LacksResultsToFold(t *record.Task, level uint64) bool {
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

func readFoldGuard(r *wire.Reader) *record.FoldGuard {
	return &record.FoldGuard{Disturbance: record.Disturbance{Job: r.String(), Removed: r.Bool()}, Variables: record.ReadStrings(r), Fresh: r.Bool(), Since: r.Uint(), Version: r.Uint()}
}

func readFoldProgress(r *wire.Reader) record.FoldProgress {
	return record.FoldProgress{OutOfOrder: r.Bool(), RetriedEnd: r.Uint(), Batch: r.Uint(), Part: r.Uint()}
}

// SideVersion is the record format of a share with a side or a pool, see
// scheduler/deployment_calls.go.
const SideVersion = 2

func (l QueueList) LoadShare(b []byte) error {
	r := wire.NewReader(b)
	v := r.Byte()
	if v != record.RecordVersion && v != SideVersion {
		return &record.VersionError{What: "record of a turn", Got: v, Want: SideVersion}
	}
	s := placement.Share{Owner: r.String(), Queue: r.String(), Needs: r.String(), Counted: r.Bool()}
	if v == SideVersion {
		s.Side, s.Pool = placement.Side(r.Byte()), r.String()
	}
	l.Placement.LoadShare(placement.ShareRecord{Share: s, Served: r.Uint()})
	return r.Done()
}

// TalliedJob returns the job in whose Tallies a task counts, or nil.
func (l *JobTable) TalliedJob(t *record.Task, level uint64) *record.Job {
	if level < since.RestingWorkers || t.WorkJob() == "" || t.Parent != "" {
		return nil
	}
	return l.Open[t.Job]
}

// openTally returns the Tally of a worker, or nil if the job has no space for it.
func (l *JobTable) openTally(j *record.Job, worker string) *record.Tally {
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
func (l *JobTable) TallyReport(t *record.Task, c *record.Complete, level uint64) {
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
func (l *JobTable) TallyFailure(t *record.Task, worker string, status record.Status, level uint64) {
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

func readTallies(r *wire.Reader) (l record.Tallies) {
	for range r.Count() {
		l = append(l, record.Tally{Worker: r.String(), Done: r.Uint(), Attempts: r.Uint(), Micros: r.Uint(), Failures: r.Uint()})
	}
	return l
}

func readPace(r *wire.Reader) record.Pace {
	return record.Pace{Inputs: r.Uint(), Time: r.Int(), Until: r.Int()}
}

func readRecentDurations(r *wire.Reader) (d record.RecentDurations) {
	d.Count = min(r.Count(), record.TimedTasks)
	for i := range d.Count {
		d.List[i] = r.Int()
	}
	return d
}

func readJobSpeculation(r *wire.Reader) record.JobSpeculation {
	return record.JobSpeculation{Mode: record.SpeculationMode(r.Byte()), Started: r.Uint(), Won: r.Uint(), Needless: r.Uint(), Time: r.Int(), Overtaken: record.ReadStrings(r)}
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
func (l TaskTable) MayHaveSecond(t *record.Task, now int64, level uint64) bool {
	x := t.Race()
	single := l.ByID[t.ID] == t && x.Second == nil
	private := t.Namespace == "" && len(t.Places) == 0 && t.Options.Folder() == ""
	repeatable := t.LossLimit() > 1 && !t.Suspect(level) && x.Mishaps < MaxMishaps
	return single && private && repeatable && !t.Cancelling && now >= x.Ended+secondPause
}
