package record

import (
	"slices"
	"sort"
	"strconv"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/internal/placement"
	"farm/scheduler/since"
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

	// CancelledTasks counts the cancelled tasks among Failed, and CancelledFolds the same for
	// FoldFailed. Both leave out tasks that ended below the level WholeJobs.
	CancelledTasks, CancelledFolds uint64

	// Inputs is the number of inputs with which its tasks were submitted. Done is the number of
	// inputs that have a result. Both are 0 if the job does not count its inputs.
	Inputs, Done uint64
	Round        uint64 // number of retries of the job
	Mark         uint64 // order of the newest task that the current retry can replace

	// An ordered job folds results in the order of its inputs, see scheduler/job_fold.go. FoldAt is
	// the position of the input whose result is next. Waiting is the number of results that have no
	// fold task yet.
	Ordered         bool
	FoldAt, Waiting uint64

	// AtCancel tells whether a cancelled job had received the end of its input.
	AtCancel InputEnd
	// Resuming is set while a retry brings back the tasks of a cancelled job, see
	// scheduler/job_retry.go.
	Resuming bool

	// CPUMicros is the processor time of all reported attempts, in microseconds. PeakKiB is their
	// greatest peak memory, see RecordUsage.
	CPUMicros, PeakKiB uint64

	// Concurrency is the number of its attempts that can run at the same time, or 0 for any number.
	// See LimitJob.
	Concurrency uint32
	// Attendance needs the level HeldJobs, see scheduler/job.go.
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
	Durations   RecentDurations // see TypicalInput

	// Attached has the attachments that its tasks inherit, or is nil.
	Attached *Attachments

	Stage *JobStage // nil unless the job has earlier jobs

	Released      bool // the job no longer holds Attached
	Dirty, Stored bool
}

// tagStage is the tag of Job.Stage.
const tagStage = 1

// ReadTagged reads the fields at the end of the record.
func (j *Job) ReadTagged(r *wire.Reader) error {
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

// CountedVersion is the record format of a job that counts its inputs.
const CountedVersion = 2

// BothVersion is the record format of a job that counts its inputs and has tasks that other
// tasks submitted.
const BothVersion = 5

// OrderedVersion is the record format of an ordered job. It has all fields of BothVersion.
const OrderedVersion = 6

// CancelledVersion is the record format of a job with AtCancel or Resuming. It has all fields of
// OrderedVersion.
const CancelledVersion = 7

// CancelledTasksVersion is the mark before the format of a job's record that counts cancelled
// tasks.
const CancelledTasksVersion = 35

// RuledVersion is the mark before the rest of the record of a job with Received, Stop or Begin.
const RuledVersion = 37

// Counted reports whether the job counts its inputs. Such a job also records its failed tasks
// for a retry.
func (j *Job) Counted() bool { return j.Inputs > 0 }

// format returns the record format of the job.
func (j *Job) format() byte {
	counts := j.Counted() || j.Round > 0 // a job can be cancelled and resumed before its first input
	switch {
	case j.AtCancel != EndUnknown || j.Resuming || j.Waiting > 0 && !j.Ordered:
		return CancelledVersion
	case j.Ordered:
		return OrderedVersion
	case counts && j.Spawned > 0:
		return BothVersion
	case counts:
		return CountedVersion
	case j.Spawned > 0:
		return SpawnedVersion
	}
	return RecordVersion
}

func (j *Job) Append(b []byte) []byte {
	format := j.format()
	b = AppendOwner(b, j.By)
	if u := (AttemptUsage{j.CPUMicros, j.PeakKiB}); u.Known() {
		b = u.Append(append(b, usedVersion))
	}
	if j.Attached != nil {
		b = wire.AppendBool(j.Attached.append(append(b, AttachedVersion)), j.Released)
	}
	if j.CancelledTasks+j.CancelledFolds > 0 {
		b = wire.AppendUint(wire.AppendUint(append(b, CancelledTasksVersion), j.CancelledTasks), j.CancelledFolds)
	}
	if j.Concurrency > 0 {
		b = wire.AppendUint(append(b, LimitedVersion), uint64(j.Concurrency))
	}
	if j.Attendance != 0 {
		b = append(b, AttendedVersion, byte(j.Attendance))
	}
	if len(j.Received) > 0 || j.Stop != (Stop{}) || j.Begin != BeginDone {
		b = append(j.Stop.append(j.Received.append(append(b, RuledVersion))), byte(j.Begin))
	}
	b = j.Discarded.append(b, DiscardedVersion)
	if j.Pace != (Pace{}) {
		b = j.Pace.append(append(b, PacedVersion))
	}
	if j.Durations.Count > 0 {
		b = j.Durations.append(append(b, TimedVersion))
	}
	if !j.Speculation.none() {
		b = j.Speculation.append(append(b, SpeculatingVersion))
	}
	if j.Reuse.Asked {
		b = wire.AppendUint(append(b, ReusingVersion), j.Reuse.Inputs)
	}
	b = j.Guard.append(b)
	b = j.Progress.append(b)
	b = j.Changed.append(b)
	if len(j.Tallies) > 0 {
		b = j.Tallies.append(append(b, TalliedVersion))
	}
	if j.LeastRetries > 0 {
		b = wire.AppendUint(append(b, RaisedVersion), uint64(j.LeastRetries))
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
	if format >= SpawnedVersion {
		b = wire.AppendUint(b, j.Spawned)
	}
	if format == CountedVersion || format >= BothVersion {
		for _, v := range [...]uint64{j.Inputs, j.Done, j.Round, j.Mark} {
			b = wire.AppendUint(b, v)
		}
	}
	if format >= OrderedVersion {
		b = wire.AppendUint(wire.AppendUint(b, j.FoldAt), j.Waiting)
	}
	if format == CancelledVersion {
		b = wire.AppendBool(append(wire.AppendBool(b, j.Ordered), byte(j.AtCancel)), j.Resuming)
	}
	if j.Stage != nil {
		b = wire.AppendBytes(wire.AppendUint(b, tagStage), j.Stage.append(nil))
	}
	return b
}

// CancelledCount returns CancelledFolds for a fold task, and CancelledTasks for any other one.
func (j *Job) CancelledCount(t *Task) *uint64 {
	if t.FoldOf != "" {
		return &j.CancelledFolds
	}
	return &j.CancelledTasks
}

// UncountCancelled removes a task that a retry handles from the job's cancelled tasks, if it is
// one.
func (j *Job) UncountCancelled(t *Task) {
	if n := j.CancelledCount(t); t.State == Cancelled && *n > 0 {
		*n--
	}
}

// From the level JobRules, a map remembers which inputs it has received. It therefore refuses an
// input whose task has expired, instead of counting and folding it twice. Submissions can overtake
// each other, so there can be gaps for a while.

// MaxReceivedSpans is the number of separate ranges of inputs that a job remembers. With more, it
// no longer knows its inputs.
const MaxReceivedSpans = 1024

// End returns the position behind the last input.
func (p Span) End() uint64 { return p.First + p.Count }

// Spans are ranges of inputs in ascending order, with a gap between each two.
type Spans []Span

// from returns the index of the first range that ends behind a position.
func (l Spans) from(position uint64) int {
	return sort.Search(len(l), func(i int) bool { return l[i].End() > position })
}

// Next returns the first position in the ranges that is not below the given one. ok is false if
// there is none.
func (l Spans) Next(position uint64) (next uint64, ok bool) {
	i := l.from(position)
	if i == len(l) {
		return 0, false
	}
	return max(position, l[i].First), true
}

func (l Spans) overlaps(p Span) bool {
	next, ok := l.Next(p.First)
	return ok && next < p.End()
}

// with adds a range that overlaps no other one.
func (l Spans) with(p Span) Spans {
	i := l.from(p.First)
	joinsLeft := i > 0 && l[i-1].End() == p.First
	joinsRight := i < len(l) && l[i].First == p.End()
	switch {
	case joinsLeft && joinsRight:
		l[i-1].Count += p.Count + l[i].Count
		return slices.Delete(l, i, i+1)
	case joinsLeft:
		l[i-1].Count += p.Count
	case joinsRight:
		l[i] = Span{p.First, p.Count + l[i].Count}
	case len(l) < MaxReceivedSpans:
		return slices.Insert(l, i, p)
	}
	return l
}

func (l Spans) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(l)))
	for _, p := range l {
		b = wire.AppendUint(wire.AppendUint(b, p.First), p.Count)
	}
	return b
}

func ReadSpans(r *wire.Reader) (l Spans) {
	for range r.Count() {
		l = append(l, Span{r.Uint(), r.Uint()})
	}
	return l
}

// KnowsInputs reports whether Received has all inputs of the job. It does not if the job is not a
// map, or has got inputs below the level JobRules.
func (j *Job) KnowsInputs() bool {
	n := uint64(0)
	for _, p := range j.Received {
		n += p.Count
	}
	return n == j.Inputs
}

// HasReceivedUpTo reports whether the job has all inputs up to a position, as far as it knows.
func (j *Job) HasReceivedUpTo(position uint64) bool {
	return !j.KnowsInputs() || len(j.Received) > 0 && j.Received[0].First == 0 && j.Received[0].Count > position
}

// MapSpan returns the inputs of a submission if it is a task of a map, whose ID is JOB.POSITION.
// Otherwise the result is empty.
func (c *Submit) MapSpan() Span {
	if c.Options == nil || c.Options.Span.Count != c.Inputs {
		return Span{}
	}
	position, ok := positionIn(c.ID, c.Job)
	if !ok || position != c.Options.Span.First {
		return Span{}
	}
	return c.Options.Span
}

// positionIn returns the position in an ID of the form JOB.POSITION.
func positionIn(id, job string) (position uint64, ok bool) {
	rest, ok := strings.CutPrefix(id, job)
	if !ok || !strings.HasPrefix(rest, ".") {
		return 0, false
	}
	position, err := strconv.ParseUint(rest[1:], 10, 62)
	return position, err == nil
}

// Receive records the inputs of a new task. Call it before Inputs counts them.
func (j *Job) Receive(c *Submit, level uint64) {
	if p := c.MapSpan(); level >= since.JobRules && p.Count > 0 && j.KnowsInputs() && !j.Received.overlaps(p) {
		j.Received = j.Received.with(p)
	}
}

// InputsAllowed checks that a job wants the inputs of a client's submission. j can be nil or
// finished.
func (j *Job) InputsAllowed(c *Submit) Result {
	p := c.MapSpan()
	switch {
	case j == nil || p.Count == 0:
	case j.Stop.Reached && p.First > j.Stop.At && j.Stage == nil: // a stage cancels them, so that a retry has them
		return Result{Code: Conflict, JobStopped: true, Detail: "job " + j.ID + " has reached its limit of failed inputs, and takes no further ones"}
	case j.Begin == BeginFailed:
		return Result{Code: Conflict, JobStopped: true, Detail: "job " + j.ID + " takes no inputs, because its fold could not begin"}
	case j.Received.overlaps(p):
		return Refuse(Conflict, "job %s has already received input %d, and no longer has its task: use another ID", j.ID, p.First)
	}
	return Result{Code: OK}
}

// InputSpan returns the positions of the task's inputs in its map. It is empty for folds and for
// tasks that other tasks have submitted.
func (t *Task) InputSpan() Span {
	if t.FoldOf != "" || t.Parent != "" {
		return Span{}
	}
	if p := t.Span(); p.Count > 0 {
		return p
	}
	return t.RetriedInput()
}

// RetriedInput returns the input of a task with the ID JOB.POSITION/rROUND or
// JOB.POSITION/INDEX/rROUND, see Replacement.
func (t *Task) RetriedInput() Span {
	if !strings.Contains(t.ID, "/") || t.FoldOf != "" || t.Parent != "" {
		return Span{}
	}
	first, ok := FirstInputOf(t.ID, t.Job)
	if !ok {
		return Span{}
	}
	return Span{first, 1}
}

// FirstInputOf returns the position of the first input of a map's task, or of a task that replaces
// one.
func FirstInputOf(id, job string) (first uint64, ok bool) {
	batch, rest, _ := strings.Cut(id, "/")
	first, ok = positionIn(batch, job)
	number, _, _ := strings.Cut(rest, "/")
	if index, err := strconv.ParseUint(number, 10, 32); err == nil {
		first += index
	}
	return first, ok
}

// AttendedVersion is the mark before the rest of the record of a job with an Attendance.
const AttendedVersion = 67

// Attendance states whether a job is meant to run without a client.
type Attendance uint8

// The kinds of attendance. A job whose client has not stated one has the zero value.
const (
	Attended Attendance = iota + 1 // a client has waited for the job
	Detached                       // its client has left it to the farm
	Held                           // only the tasks of its fold can start
)

// AttendJob sets the Attendance of a job. Attempts that have begun continue. A finished job keeps
// it for its retries, but neither it nor a cancelled one can be held. AttendJob needs the level
// HeldJobs.
type AttendJob struct {
	ID         string
	Attendance Attendance
}

// AppendTo implements Command.
func (c *AttendJob) AppendTo(b []byte) []byte {
	return append(wire.AppendString(append(b, cmdAttendJob), c.ID), byte(c.Attendance))
}

// EndHold lets the tasks of a later retry start, when the job ends.
func (j *Job) EndHold() {
	if j.Attendance == Held {
		j.Attendance = Attended
	}
}

// MaxJobConcurrency is the greatest limit of a job.
const MaxJobConcurrency = MaxLive

// LimitedVersion is the mark before the rest of the record of a job with a limit.
const LimitedVersion = 36

// LimitJob sets the number of a job's attempts that can run at the same time, or removes the limit
// if that is 0. The tasks of the fold do not count. Attempts beyond a new limit continue. A
// finished job keeps the limit for its retries. LimitJob needs the level JobLimits.
type LimitJob struct {
	ID          string
	Concurrency uint32
}

// AppendTo implements Command.
func (c *LimitJob) AppendTo(b []byte) []byte {
	return wire.AppendUint(wire.AppendString(append(b, cmdLimitJob), c.ID), uint64(c.Concurrency))
}

// LimitOf returns the limit that applies to a task of the job. j can be nil.
func (j *Job) LimitOf(t *Task) placement.JobLimit {
	if j == nil || t.FoldOf != "" {
		return placement.JobLimit{}
	}
	return placement.JobLimit{Job: j.ID, Concurrency: j.Concurrency, Held: j.Attendance == Held}
}

// A subtask gets its ID from its parent, so those of the job "sim" have IDs such as sim.1/0, and
// the removal of the job takes them along. But a user can also give the ID sim.1 to a loop, to a
// task, or to the part of a step. Their parts, messages and subtasks are namesakes: they have IDs
// of the same form, and nothing to do with the job.
//
// The parent may have expired before the removal, so a namesake gets a mark when it is created. The
// mark is on the namesakes because tasks from below the level RecordedDescent have none, and must
// still go with their jobs.

// jobInID returns JOB for an ID of the form JOB.POSITION/REST, and "" for any other ID.
func jobInID(id string) string {
	root, _, isDerived := strings.Cut(id, "/")
	if !isDerived {
		return ""
	}
	stem := strings.TrimRight(root, "0123456789")
	job, hasDot := strings.CutSuffix(stem, ".")
	if !hasDot || stem == root {
		return ""
	}
	return job
}

// MarkNamesake marks a new task if its ID names a job from which it does not come. parent can be
// nil.
func (t *Task) MarkUnrelatedID(parent *Task, level uint64) {
	job := jobInID(t.ID)
	if level < since.RecordedDescent || job == "" || job == t.Job {
		return
	}
	comesFromJob := parent != nil && (parent.Job == job || parent.DescendsFrom(job, level))
	if !comesFromJob {
		t.EnsureOptions().unrelatedID = true
	}
}

// DescendsFrom reports whether a task has derived its ID from a task of the job.
func (t *Task) DescendsFrom(job string, level uint64) bool {
	if jobInID(t.ID) != job {
		return false
	}
	if level < since.RecordedDescent {
		return true
	}
	isMarked := t.Options != nil && t.Options.unrelatedID
	// These facts reveal most namesakes of earlier levels. The work of a job has no origin.
	isOfOtherWork := t.Parent == "" || t.Link() != nil || t.Origin() != ""
	return !isMarked && !isOfOtherWork
}

// DiscardedFiles counts created files that the farm has not kept.
type DiscardedFiles struct {
	Count uint64
	More  bool // there are files whose number is unknown, such as those on a worker of an earlier release
}

// DiscardedVersion is the mark before the rest of the record of a job with discarded files.
const DiscardedVersion = 38

// append encodes the files after a mark. It appends nothing if there are none.
func (d DiscardedFiles) append(b []byte, mark byte) []byte {
	if d == (DiscardedFiles{}) {
		return b
	}
	return wire.AppendBool(wire.AppendUint(append(b, mark), d.Count), d.More)
}

func ReadDiscarded(r *wire.Reader) DiscardedFiles { return DiscardedFiles{r.Uint(), r.Bool()} }

func (c *AttendJob) TargetJob() string     { return c.ID }
func (c *CancelJob) TargetJob() string     { return c.ID }
func (c *LimitFailures) TargetJob() string { return c.ID }
func (c *LimitJob) TargetJob() string      { return c.ID }
func (c *RaiseRetries) TargetJob() string  { return c.ID }
func (c *SealJob) TargetJob() string       { return c.ID }
func (c *SpeculateJob) TargetJob() string  { return c.ID }

// DecodeJob reads the record of a job. Each optional field is a prefix, and their order is fixed.
// Do not add another prefix: new fields get tags, and follow at the end.
func DecodeJob(b []byte) (*Job, error) {
	r := wire.NewReader(b)
	by, usage, _, v := ReadRecordHead(r)
	var attached *Attachments
	var released bool
	if v == AttachedVersion {
		attached, released, v = ReadAttachments(r), r.Bool(), r.Byte()
	}
	var cancelledTasks, cancelledFolds uint64
	if v == CancelledTasksVersion {
		cancelledTasks, cancelledFolds, v = r.Uint(), r.Uint(), r.Byte()
	}
	var concurrency uint32
	if v == LimitedVersion {
		concurrency, v = uint32(r.Uint()), r.Byte()
	}
	var attendance Attendance
	if v == AttendedVersion {
		attendance, v = Attendance(r.Byte()), r.Byte()
	}
	var received Spans
	var stop Stop
	var begin BeginState
	if v == RuledVersion {
		received, stop, begin, v = ReadSpans(r), readStop(r), BeginState(r.Byte()), r.Byte()
	}
	var discarded DiscardedFiles
	if v == DiscardedVersion {
		discarded, v = ReadDiscarded(r), r.Byte()
	}
	var pace Pace
	if v == PacedVersion {
		pace, v = readPace(r), r.Byte()
	}
	var durations RecentDurations
	if v == TimedVersion {
		durations, v = readRecentDurations(r), r.Byte()
	}
	var speculation JobSpeculation
	if v == SpeculatingVersion {
		speculation, v = readJobSpeculation(r), r.Byte()
	}
	var reuse JobReuse
	if v == ReusingVersion {
		reuse, v = JobReuse{Asked: true, Inputs: r.Uint()}, r.Byte()
	}
	var guard *FoldGuard
	if v == GuardedVersion {
		guard, v = readFoldGuard(r), r.Byte()
	}
	var progress FoldProgress
	if v == FoldProgressVersion {
		progress, v = readFoldProgress(r), r.Byte()
	}
	var changed ChangedLimits
	if v == ChangedLimitsVersion {
		changed, v = readChangedLimits(r), r.Byte()
	}
	var tallies Tallies
	if v == TalliedVersion {
		tallies, v = readTallies(r), r.Byte()
	}
	var leastRetries uint32
	if v == RaisedVersion {
		leastRetries, v = uint32(r.Uint()), r.Byte()
	}
	if v != RecordVersion && (v < CountedVersion || v > CancelledVersion) || v == 3 {
		return nil, &VersionError{What: "job record", Got: v, Want: CancelledVersion}
	}
	j := &Job{By: by, ID: r.String(), Body: r.Bytes(), Fold: r.String(), Sealed: r.Bool(), Cancelled: r.Bool(), Total: r.Uint(), Succeeded: r.Uint(),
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
	if v >= SpawnedVersion {
		j.Spawned = r.Uint()
	}
	if v == CountedVersion || v >= BothVersion {
		j.Inputs, j.Done, j.Round, j.Mark = r.Uint(), r.Uint(), r.Uint(), r.Uint()
	}
	if v >= OrderedVersion {
		j.Ordered, j.FoldAt, j.Waiting = true, r.Uint(), r.Uint()
	}
	if v == CancelledVersion {
		j.Ordered, j.AtCancel, j.Resuming = r.Bool(), InputEnd(r.Byte()), r.Bool()
	}
	if err := j.ReadTagged(r); err != nil {
		return nil, err
	}
	return j, r.Done()
}

func readStop(r *wire.Reader) Stop {
	return Stop{After: uint32(r.Uint()), Failed: uint32(r.Uint()), Reached: r.Bool(), At: r.Uint(), SweepFrom: r.Uint(), Retried: r.Uint()}
}

func readFoldGuard(r *wire.Reader) *FoldGuard {
	return &FoldGuard{Disturbance: Disturbance{Job: r.String(), Removed: r.Bool()}, Variables: ReadStrings(r), Fresh: r.Bool(), Since: r.Uint(), Version: r.Uint()}
}

func readFoldProgress(r *wire.Reader) FoldProgress {
	return FoldProgress{OutOfOrder: r.Bool(), RetriedEnd: r.Uint(), Batch: r.Uint(), Part: r.Uint()}
}

func readTallies(r *wire.Reader) (l Tallies) {
	for range r.Count() {
		l = append(l, Tally{Worker: r.String(), Done: r.Uint(), Attempts: r.Uint(), Micros: r.Uint(), Failures: r.Uint()})
	}
	return l
}

func readPace(r *wire.Reader) Pace {
	return Pace{Inputs: r.Uint(), Time: r.Int(), Until: r.Int()}
}

func readRecentDurations(r *wire.Reader) (d RecentDurations) {
	d.Count = min(r.Count(), TimedTasks)
	for i := range d.Count {
		d.List[i] = r.Int()
	}
	return d
}

func readJobSpeculation(r *wire.Reader) JobSpeculation {
	return JobSpeculation{Mode: SpeculationMode(r.Byte()), Started: r.Uint(), Won: r.Uint(), Needless: r.Uint(), Time: r.Int(), Overtaken: ReadStrings(r)}
}

func readChangedLimits(r *wire.Reader) ChangedLimits {
	return ChangedLimits{Timeout: r.Int(), CPUs: uint32(r.Uint()), Memory: r.Int()}
}
