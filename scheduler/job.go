package scheduler

import (
	"bytes"

	"farm/internal/base/wire"
)

// Job is a set of tasks that apply one function to many inputs.
type Job struct {
	ID         string
	Body       []byte
	Fold       string
	By         string // token that opened it, or empty
	Sealed     bool
	Cancelled  bool
	Total      uint64 // submitted tasks
	Spawned    uint64 // tasks that other tasks submitted, included in Total
	Succeeded  uint64
	Failed     uint64 // failed or cancelled tasks
	Folds      uint64 // fold tasks, including those of results in Waiting
	Folded     uint64 // fold tasks that succeeded
	FoldFailed uint64
	LastFold   string // newest fold task that succeeded
	FirstError string // first task that failed, in the order of the log
	Created    int64
	Finished   int64 // unix nanoseconds; 0 while the job is open

	// CancelledTasks counts the cancelled tasks among Failed, and CancelledFolds the same for FoldFailed. Both
	// leave out tasks that ended below the level WholeJobs.
	CancelledTasks, CancelledFolds uint64

	// Inputs is the number of inputs with which its tasks were submitted. Done is the number of
	// inputs that have a result. Both are 0 if the job does not count its inputs.
	Inputs, Done uint64
	Round        uint64 // number of retries of the job
	Mark         uint64 // order of the newest task that the current retry can replace

	// An ordered job folds results in the order of its inputs, see job_foldorder.go. FoldAt is the
	// position of the input whose result is next. Waiting is the number of results that have no
	// fold task yet.
	Ordered         bool
	FoldAt, Waiting uint64

	// AtCancel tells whether a cancelled job had received the end of its input.
	AtCancel InputEnd
	// Resuming is set while a retry brings back the tasks of a cancelled job, see job_resume.go.
	Resuming bool

	// CPUMicros is the processor time of all reported attempts, in microseconds. PeakKiB is their greatest
	// peak memory, see recordUsage.
	CPUMicros, PeakKiB uint64

	// Concurrency is the number of its attempts that can run at the same time, or 0 for any number. See LimitJob.
	Concurrency uint32
	// Attendance needs the level HeldJobs, see job_attend.go.
	Attendance Attendance

	// These fields need the level JobRules.
	Received Spans // see KnowsInputs
	Stop     Stop
	Begin    BeginState

	// Discarded counts the created files that its tasks have not kept.
	Discarded DiscardedFiles

	Pace  Pace
	Reuse JobReuse

	Guard    *FoldGuard // nil unless OpenJob.Guarded was set
	Progress FoldProgress
	Changed  ChangedLimits

	Tallies      Tallies
	LeastRetries uint32 // retries that the task of an input gets at least when it starts, see RaiseRetries

	Speculation JobSpeculation
	durations   recentDurations // see TypicalInput

	// Attached has the attachments that its tasks inherit, or is nil.
	Attached *Attachments

	Stage *JobStage // nil unless the job has earlier jobs

	released      bool // the job no longer holds Attached
	dirty, stored bool
}

func (s *State) addOpenJob(j *Job) {
	s.jobs.open[j.ID] = j
	s.memory.jobs += uint64(len(j.Body))
}

func (s *State) loadJob(b []byte) error {
	j, err := decodeJob(b)
	if err == nil {
		j.stored = true
		s.addOpenJob(j)
	}
	return err
}

// decodeJob reads the record of a job. Each optional field is a prefix, and their order is fixed.
// Do not add another prefix: new fields get tags, and follow at the end.
func decodeJob(b []byte) (*Job, error) {
	r := wire.NewReader(b)
	by, usage, _, v := readRecordHead(r)
	var attached *Attachments
	var released bool
	if v == attachedVersion {
		attached, released, v = readAttachments(r), r.Bool(), r.Byte()
	}
	var cancelledTasks, cancelledFolds uint64
	if v == cancelledTasksVersion {
		cancelledTasks, cancelledFolds, v = r.Uint(), r.Uint(), r.Byte()
	}
	var concurrency uint32
	if v == limitedVersion {
		concurrency, v = uint32(r.Uint()), r.Byte()
	}
	var attendance Attendance
	if v == attendedVersion {
		attendance, v = Attendance(r.Byte()), r.Byte()
	}
	var received Spans
	var stop Stop
	var begin BeginState
	if v == ruledVersion {
		received, stop, begin, v = readSpans(r), readStop(r), BeginState(r.Byte()), r.Byte()
	}
	var discarded DiscardedFiles
	if v == discardedVersion {
		discarded, v = readDiscarded(r), r.Byte()
	}
	var pace Pace
	if v == pacedVersion {
		pace, v = readPace(r), r.Byte()
	}
	var durations recentDurations
	if v == timedVersion {
		durations, v = readRecentDurations(r), r.Byte()
	}
	var speculation JobSpeculation
	if v == speculatingVersion {
		speculation, v = readJobSpeculation(r), r.Byte()
	}
	var reuse JobReuse
	if v == reusingVersion {
		reuse, v = JobReuse{Asked: true, Inputs: r.Uint()}, r.Byte()
	}
	var guard *FoldGuard
	if v == guardedVersion {
		guard, v = readFoldGuard(r), r.Byte()
	}
	var progress FoldProgress
	if v == foldProgressVersion {
		progress, v = readFoldProgress(r), r.Byte()
	}
	var changed ChangedLimits
	if v == changedLimitsVersion {
		changed, v = readChangedLimits(r), r.Byte()
	}
	var tallies Tallies
	if v == talliedVersion {
		tallies, v = readTallies(r), r.Byte()
	}
	var leastRetries uint32
	if v == raisedVersion {
		leastRetries, v = uint32(r.Uint()), r.Byte()
	}
	if v != recordVersion && (v < countedVersion || v > cancelledVersion) || v == 3 {
		return nil, &VersionError{"job record", v, cancelledVersion}
	}
	j := &Job{By: by, ID: r.String(), Body: r.Bytes(), Fold: r.String(), Sealed: r.Bool(), Cancelled: r.Bool(), Total: r.Uint(), Succeeded: r.Uint(),
		Failed: r.Uint(), Folds: r.Uint(), Folded: r.Uint(), FoldFailed: r.Uint(), LastFold: r.String(), FirstError: r.String(), Created: r.Int(), Finished: r.Int()}
	j.CPUMicros, j.PeakKiB = usage.CPUMicros, usage.PeakKiB
	j.Attached, j.released = attached, released
	j.Concurrency, j.Attendance = concurrency, attendance
	j.Received, j.Stop, j.Begin = received, stop, begin
	j.Discarded = discarded
	j.Pace = pace
	j.durations, j.Speculation = durations, speculation
	j.Reuse = reuse
	j.Guard, j.Progress, j.Changed = guard, progress, changed
	j.Tallies, j.LeastRetries = tallies, leastRetries
	j.CancelledTasks, j.CancelledFolds = cancelledTasks, cancelledFolds
	if v >= spawnedVersion {
		j.Spawned = r.Uint()
	}
	if v == countedVersion || v >= bothVersion {
		j.Inputs, j.Done, j.Round, j.Mark = r.Uint(), r.Uint(), r.Uint(), r.Uint()
	}
	if v >= orderedVersion {
		j.Ordered, j.FoldAt, j.Waiting = true, r.Uint(), r.Uint()
	}
	if v == cancelledVersion {
		j.Ordered, j.AtCancel, j.Resuming = r.Bool(), InputEnd(r.Byte()), r.Bool()
	}
	if err := j.readTagged(r); err != nil {
		return nil, err
	}
	return j, r.Done()
}

// tagStage is the tag of Job.Stage.
const tagStage = 1

// readTagged reads the fields at the end of the record.
func (j *Job) readTagged(r *wire.Reader) error {
	for len(r.Rest()) > 0 && r.Err() == nil {
		tag, value := r.Uint(), wire.NewReader(r.Bytes())
		if tag != tagStage {
			return &VersionError{What: "field of a job", Got: byte(min(tag, 255)), Want: tagStage}
		}
		j.Stage = readStage(value)
		if err := value.Done(); err != nil {
			return err
		}
	}
	return nil
}

// countedVersion is the record format of a job that counts its inputs.
const countedVersion = 2

// bothVersion is the record format of a job that counts its inputs and has tasks that other
// tasks submitted.
const bothVersion = 5

// orderedVersion is the record format of an ordered job. It has all fields of bothVersion.
const orderedVersion = 6

// cancelledVersion is the record format of a job with AtCancel or Resuming. It has all fields of
// orderedVersion.
const cancelledVersion = 7

// cancelledTasksVersion is the mark before the format of a job's record that counts cancelled tasks.
const cancelledTasksVersion = 35

// ruledVersion is the mark before the rest of the record of a job with Received, Stop or Begin.
const ruledVersion = 37

// counted reports whether the job counts its inputs. Such a job also records its failed tasks
// for a retry.
func (j *Job) counted() bool { return j.Inputs > 0 }

// format returns the record format of the job.
func (j *Job) format() byte {
	counts := j.counted() || j.Round > 0 // a job can be cancelled and resumed before its first input
	switch {
	case j.AtCancel != EndUnknown || j.Resuming || j.Waiting > 0 && !j.Ordered:
		return cancelledVersion
	case j.Ordered:
		return orderedVersion
	case counts && j.Spawned > 0:
		return bothVersion
	case counts:
		return countedVersion
	case j.Spawned > 0:
		return spawnedVersion
	}
	return recordVersion
}

func (j *Job) append(b []byte) []byte {
	format := j.format()
	b = appendOwner(b, j.By)
	if u := (AttemptUsage{j.CPUMicros, j.PeakKiB}); u.known() {
		b = u.append(append(b, usedVersion))
	}
	if j.Attached != nil {
		b = wire.AppendBool(j.Attached.append(append(b, attachedVersion)), j.released)
	}
	if j.CancelledTasks+j.CancelledFolds > 0 {
		b = wire.AppendUint(wire.AppendUint(append(b, cancelledTasksVersion), j.CancelledTasks), j.CancelledFolds)
	}
	if j.Concurrency > 0 {
		b = wire.AppendUint(append(b, limitedVersion), uint64(j.Concurrency))
	}
	if j.Attendance != 0 {
		b = append(b, attendedVersion, byte(j.Attendance))
	}
	if len(j.Received) > 0 || j.Stop != (Stop{}) || j.Begin != BeginDone {
		b = append(j.Stop.append(j.Received.append(append(b, ruledVersion))), byte(j.Begin))
	}
	b = j.Discarded.append(b, discardedVersion)
	if j.Pace != (Pace{}) {
		b = j.Pace.append(append(b, pacedVersion))
	}
	if j.durations.count > 0 {
		b = j.durations.append(append(b, timedVersion))
	}
	if !j.Speculation.none() {
		b = j.Speculation.append(append(b, speculatingVersion))
	}
	if j.Reuse.Asked {
		b = wire.AppendUint(append(b, reusingVersion), j.Reuse.Inputs)
	}
	b = j.Guard.append(b)
	b = j.Progress.append(b)
	b = j.Changed.append(b)
	if len(j.Tallies) > 0 {
		b = j.Tallies.append(append(b, talliedVersion))
	}
	if j.LeastRetries > 0 {
		b = wire.AppendUint(append(b, raisedVersion), uint64(j.LeastRetries))
	}
	b = append(b, format)
	b = wire.AppendString(b, j.ID)
	b = wire.AppendBytes(b, j.Body)
	b = wire.AppendString(b, j.Fold)
	b = wire.AppendBool(b, j.Sealed)
	b = wire.AppendBool(b, j.Cancelled)
	for _, v := range [...]uint64{j.Total, j.Succeeded, j.Failed, j.Folds, j.Folded, j.FoldFailed} {
		b = wire.AppendUint(b, v)
	}
	b = wire.AppendString(b, j.LastFold)
	b = wire.AppendString(b, j.FirstError)
	b = wire.AppendInt(b, j.Created)
	b = wire.AppendInt(b, j.Finished)
	if format >= spawnedVersion {
		b = wire.AppendUint(b, j.Spawned)
	}
	if format == countedVersion || format >= bothVersion {
		for _, v := range [...]uint64{j.Inputs, j.Done, j.Round, j.Mark} {
			b = wire.AppendUint(b, v)
		}
	}
	if format >= orderedVersion {
		b = wire.AppendUint(wire.AppendUint(b, j.FoldAt), j.Waiting)
	}
	if format == cancelledVersion {
		b = wire.AppendBool(append(wire.AppendBool(b, j.Ordered), byte(j.AtCancel)), j.Resuming)
	}
	if j.Stage != nil {
		b = wire.AppendBytes(wire.AppendUint(b, tagStage), j.Stage.append(nil))
	}
	return b
}

func (s *State) openJob(c *OpenJob) Result {
	if s.Job(c.ID) != nil {
		return Result{Code: Duplicate}
	}
	switch {
	case !validID(c.ID, s.Level) || (c.Fold != "" && !ValidName(c.Fold)):
		return refuse(Invalid, "a job id or namespace is not a name: %q, %q", c.ID, c.Fold)
	case len(c.Body) > MaxBodyBytes:
		return refuse(Limit, "the job's body has %d bytes, the limit is %d", len(c.Body), MaxBodyBytes)
	case s.BeingRemoved(c.ID):
		return refuse(Conflict, "an earlier job %s is being removed: try again when that has ended", c.ID)
	case len(s.jobs.open) >= MaxJobs:
		return crowded("%d jobs are open, which is the limit", len(s.jobs.open))
	}
	if r := firstRefusal(s.jobWorkAllowed(c), s.Pipelines.openAllowed(c, s.Level)); r.Code != OK {
		return r
	}
	s.blobs.hold(c.Attached)
	j := &Job{ID: c.ID, Attached: c.Attached, Body: bytes.Clone(c.Body), Fold: c.Fold, By: s.access.actor, Created: s.Clock, Ordered: c.Ordered && c.Fold != ""}
	j.Guard = newFoldGuard(c, s.Level)
	s.Pipelines.link(j, c.Earlier)
	s.addOpenJob(j)
	s.jobs.touch(j)
	s.awaitBegin(j)
	return Result{Code: OK}
}

func (s *State) sealJob(c *SealJob) Result {
	j := s.jobs.open[c.ID]
	switch {
	case j == nil && s.rec.Get("h/"+c.ID) != nil:
		s.jobs.sealStopped(c)
		return Result{Code: Duplicate}
	case j == nil:
		return refuse(NotFound, "there is no job %s", c.ID)
	case j.Sealed && j.Round > 0:
		return Result{Code: Duplicate} // retries have added tasks since, so Total no longer fits the client's number
	case c.Inputs > 0 && s.Level >= WholeJobs:
		if j.Inputs != c.Inputs {
			return refuse(Conflict, "job %s has %d inputs, not %d", c.ID, j.Inputs, c.Inputs)
		}
	case j.Total-j.Spawned != c.Total:
		return refuse(Conflict, "job %s has %d tasks, not %d", c.ID, j.Total-j.Spawned, c.Total)
	}
	if r := s.Pipelines.sealAllowed(j); r.Code != OK {
		return r
	}
	j.Sealed = true
	s.jobs.touch(j)
	s.endJob(j)
	return Result{Code: OK}
}

func (s *State) cancelJob(c *CancelJob) Result {
	j := s.jobs.open[c.ID]
	if j == nil {
		if s.rec.Get("h/"+c.ID) != nil {
			return Result{Code: Duplicate, Detail: "the job is finished"}
		}
		return refuse(NotFound, "there is no job %s", c.ID)
	}
	s.markCancelled(j)
	forgetFailures(s.rec, j) // the limit is no longer the reason for the end
	if s.Level >= portions {
		j.Stop.sweepFrom = 1
		s.sweep(j)
	} else {
		for _, t := range s.live.where(func(t *TaskRecord) bool { return t.Job == c.ID }) {
			s.cancelTask(t)
		}
	}
	s.cancelBegin(j)
	s.endJob(j)
	return Result{Code: OK}
}

// markCancelled lets an open job end as cancelled. The caller cancels its tasks.
func (s *State) markCancelled(j *Job) {
	if s.Level >= WholeJobs && !j.Cancelled {
		j.AtCancel = EndMissing
		if j.Sealed {
			j.AtCancel = EndReceived
		}
	}
	j.Sealed, j.Cancelled, j.Resuming = true, true, false
	s.jobs.touch(j)
	s.stopFolding(j)
}

// countJob updates a job when one of its tasks has ended.
func (s *State) countJob(j *Job, t *TaskRecord) {
	if j == nil {
		return // the job is already finished
	}
	s.jobs.touch(j)
	s.countForStop(j, t)
	if s.Level >= pacedJobs {
		j.Pace.add(t)
	}
	if s.Level >= Speculation {
		j.durations.add(t)
	}
	owed := false
	switch {
	case t.FoldOf != "" && t.State == Succeeded:
		j.Folded++
		if t.inputsDone > 0 || j.LastFold == "" || s.Level < valuedFolds {
			j.LastFold = t.ID
		}
		if t.inputsDone > 0 {
			j.recordFolded(t, s.Level)
		}
	case t.FoldOf != "":
		j.FoldFailed++
	case t.State == Succeeded:
		j.Succeeded++
		owed = !s.foldResults(j, t)
	default:
		j.Failed++
		if t.inputsDone > 0 {
			owed = !s.foldResults(j, t)
		} else if j.Ordered && !j.cutsOff(t) {
			s.foldInTurn(j, t, false)
		}
	}
	if t.State == Cancelled && s.Level >= WholeJobs {
		*j.cancelledCount(t)++
	}
	if j.counted() {
		s.unfinished.countInputs(j, t, owed)
	}
	if t.State != Succeeded && j.FirstError == "" {
		j.FirstError = t.ID
	}
	s.endJob(j)
}

// cancelledCount returns CancelledFolds for a fold task, and CancelledTasks for any other one.
func (j *Job) cancelledCount(t *TaskRecord) *uint64 {
	if t.FoldOf != "" {
		return &j.CancelledFolds
	}
	return &j.CancelledTasks
}

// uncountCancelled removes a task that a retry handles from the job's cancelled tasks, if it is one.
func (j *Job) uncountCancelled(t *TaskRecord) {
	if n := j.cancelledCount(t); t.State == Cancelled && *n > 0 {
		*n--
	}
}

// foldResults creates the fold task for the results of t, at once or in its turn. It returns
// false if the job is cancelled. A retry of the job then folds the results.
func (s *State) foldResults(j *Job, t *TaskRecord) bool {
	switch {
	case j.Fold == "":
		return true
	case j.Cancelled:
		return false
	case j.foldsInTurn():
		s.foldInTurn(j, t, true)
		return true
	}
	j.Folds++
	s.createFoldTask(j, t)
	return true
}

// createFoldTask creates the fold task for the results of t.
func (s *State) createFoldTask(j *Job, t *TaskRecord) {
	s.retention.freeFoldID(t, s.moment())
	s.addTask(&TaskRecord{ID: foldID(t.ID), Namespace: j.Fold, Job: j.ID, FoldOf: t.ID, Kind: Run, Timeout: t.Timeout, Retries: t.Retries, Priority: t.Priority,
		Depth: t.Depth, By: j.By, Options: foldOptions(t, j.Fold), facts: factsInJob(t, s.Level)})
}

// endJob finishes a job if nothing is left to do. Call it after each change of the job. In an
// ordered job it also creates the fold tasks that are next.
func (s *State) endJob(j *Job) {
	if j.Resuming {
		return
	}
	if j.foldsInTurn() && j.Finished == 0 {
		s.foldNext(j)
	}
	s.endStopped(j)
	if !j.Sealed || j.Begin == BeginLive || j.Finished != 0 || j.Succeeded+j.Failed < j.Total || j.Folded+j.FoldFailed < j.Folds {
		return
	}
	s.unfinished.countLostResults(j, s.Level)
	endFailures(s.rec, j)
	s.health.forgetJob(s.workers.list, j.ID)
	delete(s.folding, j.ID)
	if !j.Cancelled && j.Failed+j.FoldFailed == 0 { // no retry can open it again
		s.blobs.releaseJob(j, s.Clock)
		s.Pipelines.release(j)
	}
	s.Pipelines.recordCause(j)
	if j.wantsDigest() { // the first task of a retry continues it
		j.Stage.digest.state = digestUnwanted
	}
	j.endHold()
	j.Finished = max(s.Clock, 1)
	delete(s.jobs.open, j.ID)
	s.memory.jobs -= uint64(len(j.Body))
	if j.stored {
		s.rec.Delete("j/" + j.ID)
	}
	rec := j.append(nil)
	s.rec.Put("h/"+j.ID, rec)
	s.retention.retainJob(j, uint64(len(rec)), s.moment())
	s.emit(Effect{Kind: JobEnded, Job: j})
	if s.Pipelines.isHeld(j.ID) {
		s.dependencies.announce(j, s.Order, &s.pending.ended)
	}
}
