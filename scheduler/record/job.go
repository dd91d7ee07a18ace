package record

import (
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/internal/placement"
	"farm/scheduler/since"
)

// Job is a set of tasks that apply one function to many inputs. In a map, each task has a batch of
// consecutive inputs. A job can have a fold, which combines the results in the variables of a
// namespace: each task with results gets a fold task there.
//
// A job is open from OpenJob until it is sealed, and all its tasks and fold tasks have ended. A
// retry can open it again. Job.Round counts these retries, and has nothing to do with the rounds of
// a loop.
//
// The files job_*.go have the rules for its inputs, its fold, its end and its retries.
type Job struct {
	ID         string
	Body       []byte // what workers need to run its tasks
	Fold       string // namespace of its fold, or empty
	By         string // token that opened it, or empty
	Sealed     bool   // its client submits no further tasks
	Cancelled  bool
	Total      uint64 // submitted tasks
	Spawned    uint64 // tasks that other tasks submitted, included in Total
	Succeeded  uint64
	Failed     uint64 // failed or cancelled tasks
	Folds      uint64 // fold tasks, including the future ones for the results that Waiting counts
	Folded     uint64 // fold tasks that succeeded
	FoldFailed uint64 // fold tasks that failed or were cancelled
	LastFold   string // newest fold task that succeeded
	FirstError string // first task that failed, in the order of the log
	Created    int64  // log time
	Finished   int64  // log time; 0 while the job is open

	// CancelledTasks counts the cancelled tasks among Failed, and CancelledFolds the same for
	// FoldFailed. Both leave out tasks that ended below the level WholeJobs.
	CancelledTasks, CancelledFolds uint64

	// Inputs is the number of inputs with which its tasks were submitted. Done is the number of
	// inputs that have a result. Both are 0 if the job does not count its inputs.
	Inputs, Done uint64
	Round        uint64 // number of retries of the job
	RetryUpTo    uint64 // Order of the newest task that the current retry can replace

	// An ordered job folds results in the order of its inputs. FoldAt is the position of the input
	// whose result is next. Waiting is the number of results that have no fold task yet.
	Ordered         bool
	FoldAt, Waiting uint64

	// AtCancel tells whether a cancelled job had received the end of its input.
	AtCancel InputEnd
	// Resuming is set while a retry brings back the tasks of a cancelled job. The job neither ends
	// nor folds results in order meanwhile.
	Resuming bool

	// CPUMicros is the processor time of all reported attempts, in microseconds. PeakKiB is their
	// greatest peak memory, without the fold.
	CPUMicros, PeakKiB uint64

	// Concurrency is the number of its attempts that can run at the same time, or 0 for any number.
	// See LimitJob.
	Concurrency uint32
	// Attendance tells whether the job may run without a client. It needs the level HeldJobs.
	Attendance Attendance

	// These fields need the level JobRules.
	Received Spans      // the positions of its inputs, if KnowsInputs is true
	Stop     Stop       // its limit of failed inputs
	Begin    BeginState // of the task that resets the variables of its fold

	// Discarded counts the created files that its tasks have not kept.
	Discarded DiscardedFiles

	Pace  Pace     // its recent speed
	Reuse JobReuse // its inputs that have taken an earlier result

	Guard    *FoldGuard    // notices changes of its fold's variables; nil unless OpenJob.Guarded was set
	Progress FoldProgress  // whether its fold has kept the order of the inputs
	Plan     *FoldPlan     // nil unless OpenJob.PlansFold was set
	Changed  ChangedLimits // the limits that retries have given to its inputs

	Tallies      Tallies // what each worker has done for it
	LeastRetries uint32  // retries that the task of an input gets at least when it starts, see RaiseRetries

	Speculation JobSpeculation  // its second attempts
	Durations   RecentDurations // of its last successful tasks, for TypicalInput

	// Attached has the attachments that its tasks inherit, or is nil.
	Attached *Attachments

	Stage *JobStage // nil unless the job has earlier jobs

	Released bool // the job no longer keeps the chunks of Attached
	Dirty    bool // it has changed since its record was written
	Stored   bool // it has a record as an open job
}

// Counted reports whether the job counts its inputs. Such a job also records its failed tasks
// for a retry.
func (j *Job) Counted() bool { return j.Inputs > 0 }

// IsMap reports whether the tasks that clients have submitted to the job have inputs. That is true
// for a job without tasks.
func (j *Job) IsMap() bool { return j.Counted() || j.Total == 0 }

// HasSucceeded reports whether a job has ended, and has all its results, and no other job or
// removal has spoilt the variables of its fold.
func (j *Job) HasSucceeded() bool { return j.hasEnded() && !j.NeedsRetry() && !j.Disturbed() }

func (j *Job) hasEnded() bool { return j.Finished != 0 }

// NeedsRetry reports whether the job is cancelled, or has a task that has not succeeded.
func (j *Job) NeedsRetry() bool { return j.Cancelled || j.Failed+j.FoldFailed > 0 }

// CancelledCount returns a pointer to CancelledFolds for a fold task, and to CancelledTasks for any
// other task.
func (j *Job) CancelledCount(task *Task) *uint64 {
	if task.FoldOf != "" {
		return &j.CancelledFolds
	}
	return &j.CancelledTasks
}

// UncountCancelled removes a task that a retry handles from the job's cancelled tasks, if it is
// one.
func (j *Job) UncountCancelled(task *Task) {
	if count := j.CancelledCount(task); task.State == Cancelled && *count > 0 {
		*count--
	}
}

// MaxJobConcurrency is the greatest limit of a job.
const MaxJobConcurrency = MaxLive

// LimitJob sets the number of a job's attempts that can run at the same time, or removes the limit
// if that is 0. The tasks of the fold do not count. Attempts beyond a new limit continue. A
// finished job keeps the limit for its retries. LimitJob needs the level JobLimits.
type LimitJob struct {
	ID          string
	Concurrency uint32
}

// AppendTo implements Command.
func (c *LimitJob) AppendTo(b []byte) []byte {
	b = append(b, cmdLimitJob)
	b = wire.AppendString(b, c.ID)
	return wire.AppendUint(b, uint64(c.Concurrency))
}

// LimitOf returns the limit that applies to a task of the job. j can be nil.
func (j *Job) LimitOf(task *Task) placement.JobLimit {
	if j == nil || task.FoldOf != "" { // the limit does not apply to fold tasks
		return placement.JobLimit{}
	}
	return placement.JobLimit{Job: j.ID, Concurrency: j.Concurrency, Held: j.Attendance == Held}
}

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
	b = append(b, cmdAttendJob)
	b = wire.AppendString(b, c.ID)
	return append(b, byte(c.Attendance))
}

// EndHold must be called when the job ends. A held job becomes Attended, so that the tasks of a
// later retry can start.
func (j *Job) EndHold() {
	if j.Attendance == Held {
		j.Attendance = Attended
	}
}

// TargetJob returns the ID of the job that the command changes.
func (c *AttendJob) TargetJob() string { return c.ID }

// TargetJob returns the ID of the job that the command changes.
func (c *CancelJob) TargetJob() string { return c.ID }

// TargetJob returns the ID of the job that the command changes.
func (c *LimitFailures) TargetJob() string { return c.ID }

// TargetJob returns the ID of the job that the command changes.
func (c *LimitJob) TargetJob() string { return c.ID }

// TargetJob returns the ID of the job that the command changes.
func (c *RaiseRetries) TargetJob() string { return c.ID }

// TargetJob returns the ID of the job that the command changes.
func (c *SealJob) TargetJob() string { return c.ID }

// TargetJob returns the ID of the job that the command changes.
func (c *SpeculateJob) TargetJob() string { return c.ID }

// The tasks of different tokens take turns on the workers, so that one user's large job does not
// hold up the others. The placement groups the tasks into shares for that. A share has the tasks of
// one owner that compete for the same workers and limits.

// HasToken reports whether a token has opened the job. j can be nil.
func (j *Job) HasToken() bool { return j != nil && j.By != "" }

// TurnsOf returns the share with which a task takes turns for the token of its job. j can be nil.
func (j *Job) TurnsOf(task *Task, level uint64) placement.Turns {
	if !j.HasToken() || level < since.FairTokens {
		return placement.Turns{}
	}
	share := placement.Share{Owner: j.By, Queue: task.Options.QueueName()}
	if options := task.Options; options != nil {
		share.Needs = strings.Join(options.Needs, "\x00")
		share.Counted = options.Requires != nil && len(options.Requires.Counted) > 0 // such as GPUs
	}
	return placement.Turns{OfOwner: share}
}

// ShareOf returns the share of a task outside jobs among the tasks of its owner.
func (t *Task) ShareOf(owner string) placement.Share {
	share := placement.Share{Owner: owner, Queue: t.Options.QueueName(), Needs: strings.Join(t.Needs(), "\x00")}
	if r := t.Requirements(); r != nil {
		share.Counted = len(r.Counted) > 0
	} else {
		share.Pool = t.DeployedPool().Name
	}
	return share
}
