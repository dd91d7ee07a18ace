package record

import (
	"math"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/scheduler/since"
)

// A straggler is an attempt that takes much longer than is typical for its job. It can get a second
// attempt on another worker, which is called speculation. The attempt that succeeds first counts. A
// second attempt is a Task of its own, to which the real task points.

// JobSpeculation describes the second attempts of a job.
type JobSpeculation struct {
	Mode     SpeculationMode
	Started  uint64 // second attempts
	Won      uint64 // those that have succeeded before the first attempt
	Needless uint64 // those whose first attempt has succeeded before them
	Time     int64  // nanoseconds for which tasks have had two attempts

	Overtaken []string // workers whose attempts have lost against second ones, the newest last
}

// SpeculationMode says which tasks of a job can get second attempts.
type SpeculationMode uint8

// The modes of a job.
const (
	// SpeculateCells means that the job has not asked. No task gets a second attempt, except at
	// feature level 5, where cells get one on another machine.
	SpeculateCells  SpeculationMode = iota
	SpeculateAlways                 // all kinds of work
	SpeculateNever
)

// none reports whether the record of the job can leave the speculation out.
func (s *JobSpeculation) none() bool { return s.Mode == SpeculateCells && s.Started == 0 }

func (s *JobSpeculation) append(b []byte) []byte {
	b = wire.AppendUint(append(b, byte(s.Mode)), s.Started)
	b = wire.AppendUint(wire.AppendUint(b, s.Won), s.Needless)
	return AppendStrings(wire.AppendInt(b, s.Time), s.Overtaken)
}

func readJobSpeculation(r *wire.Reader) JobSpeculation {
	return JobSpeculation{Mode: SpeculationMode(r.Byte()), Started: r.Uint(), Won: r.Uint(), Needless: r.Uint(), Time: r.Int(), Overtaken: ReadStrings(r)}
}

// AddTime adds nanoseconds to Time, without an overflow.
func (s *JobSpeculation) AddTime(nanos int64) { s.Time += min(nanos, math.MaxInt64-s.Time) }

// CountWin counts the success of one of two attempts.
func (s *JobSpeculation) CountWin(winner, loser *Task) {
	if winner.Attempt < loser.Attempt { // the first attempt has won
		s.Needless++
		return
	}
	s.Won++
	others := slices.DeleteFunc(s.Overtaken, func(id string) bool { return id == loser.Worker })
	displaced := max(len(others)+1-maxOvertaken, 0)
	s.Overtaken = append(others[displaced:], loser.Worker)
}

// Covers reports whether the mode allows second attempts of a task at a feature level.
func (s *JobSpeculation) Covers(task *Task, level uint64) bool {
	if level >= since.AskedSpeculation {
		return s.Mode == SpeculateAlways && !task.WritesGrantedFolder()
	}
	// A cell states no kind of work, and its needs name no handler.
	isCell := task.Options == nil || (task.Options.Work == "" && !kinds.HasHandlers(task.Options.Needs))
	return s.Mode == SpeculateAlways || (s.Mode == SpeculateCells && isCell)
}

// WritesGrantedFolder reports whether a task may write to a folder of its worker, so that two
// attempts could write the same file.
func (t *Task) WritesGrantedFolder() bool {
	return t.Options != nil && kinds.MayWrite(t.Options.Needs)
}

// Limits of second attempts.
const (
	// MinStraggler is the age in nanoseconds below which no attempt is a straggler.
	MinStraggler = Second
	// An attempt is a straggler from stragglerHalves/2 times the typical duration on.
	stragglerHalves = 3
	// A job whose second attempts seldom win becomes more patient: that age is multiplied by 1 +
	// steps. There is one step for each needlessPerStep needless attempts per attempt that has won,
	// and there are at most maxPatienceSteps.
	needlessPerStep  = 4
	maxPatienceSteps = 15

	maxOvertaken    = 32  // workers that a job remembers as slow
	MaxSecondStarts = 256 // second attempts that one command starts
	MaxMisses       = 64  // stragglers of a job for which one command searches a worker in vain
)

// Straggles reports whether an attempt of the job is a straggler that may deserve a second attempt
// at the log time now. j can be nil.
func (j *Job) Straggles(task *Task, now int64, level uint64) bool {
	if j == nil || !j.Speculation.Covers(task, level) {
		return false
	}
	typical := j.typicalDuration(task)
	if typical <= 0 { // it is unknown
		return false
	}
	minAge := max(typical*stragglerHalves/2, MinStraggler)
	needlessPerWin := j.Speculation.Needless / (j.Speculation.Won + 1)
	patience := 1 + int64(min(needlessPerWin/needlessPerStep, maxPatienceSteps))
	return now-task.Began() >= minAge*patience
}

// SpeculateJob sets the SpeculationMode of a job. A finished job keeps it for its retries.
// SpeculateJob needs the level Speculation.
type SpeculateJob struct {
	ID   string
	Mode SpeculationMode
}

// Speculate revokes the second attempts that keep other work waiting, and then starts those that
// are due. It needs the level Speculation.
type Speculate struct{}

// AppendTo implements Command.
func (c *SpeculateJob) AppendTo(b []byte) []byte {
	b = append(b, cmdSpeculateJob)
	b = wire.AppendString(b, c.ID)
	return append(b, byte(c.Mode))
}

// AppendTo implements Command.
func (c *Speculate) AppendTo(b []byte) []byte { return append(b, cmdSpeculate) }

// TaskSpeculation is the state of a task that has or has had a second attempt.
type TaskSpeculation struct {
	Second  *Task  // nil while the task has at most one attempt
	Highest uint32 // number of the newest second attempt; Task.Attempt can be lower

	// These fields last while the task is running.
	FailedOn  []string // workers on which an attempt has failed beside another one
	Mishaps   uint8    // attempts that have failed, were lost or were too slow while another one ran
	HasFailed bool     // an older attempt has failed, so the next failure counts
	Ended     int64    // log time at which one of two attempts last ended
}

func (s *TaskSpeculation) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(s.Highest))
	b = AppendStrings(b, s.FailedOn)
	b = wire.AppendBool(append(b, s.Mishaps), s.HasFailed)
	b = wire.AppendInt(b, s.Ended)
	if second := s.Second; second != nil {
		b = wire.AppendUint(wire.AppendString(b, second.Worker), second.Incarnation)
		b = wire.AppendUint(b, second.Seq)
		b = wire.AppendInt(b, second.Started)
		b = wire.AppendInt(b, second.Options.Resent)
	}
	return b
}

// readTaskSpeculation leaves the record of the second attempt incomplete. [Task.CopyToSecondAttempt]
// completes it.
func readTaskSpeculation(r *wire.Reader) *TaskSpeculation {
	s := &TaskSpeculation{Highest: uint32(r.Uint()), FailedOn: ReadStrings(r), Mishaps: r.Byte(), HasFailed: r.Bool(), Ended: r.Int()}
	if hasMore(r) {
		s.Second = &Task{Attempt: s.Highest, Worker: r.String(), Incarnation: r.Uint(), Seq: r.Uint(), Started: r.Int(), Options: &TaskOptions{}}
		s.Second.Options.Resent = r.Int()
	}
	return s
}

// NoSpeculation stands for the TaskSpeculation of each task that has none. Nothing changes it.
var NoSpeculation TaskSpeculation

// Speculation returns the state of the second attempts of t, which can be nil. The caller must not
// change that state unless the task has had a second attempt.
func (t *Task) Speculation() *TaskSpeculation {
	if t == nil || t.Options == nil || t.Options.Speculation == nil {
		return &NoSpeculation
	}
	return t.Options.Speculation
}

// SecondAttempt returns a copy of the task with the number, worker and start of its second attempt,
// or nil. t can be nil.
func (t *Task) SecondAttempt() *Task { return t.Speculation().Second }

// FailedBeside returns the last worker on which an attempt of a running task has failed while
// another one ran, or "".
func (t *Task) FailedBeside() string {
	if list := t.Speculation().FailedOn; len(list) > 0 {
		return list[len(list)-1]
	}
	return ""
}

// LiveAttempt returns the task or its SecondAttempt, whichever is running with this number.
// Otherwise it returns nil. t can be nil.
func (t *Task) LiveAttempt(number uint32) *Task {
	if second := t.SecondAttempt(); second != nil && second.Attempt == number {
		return second
	}
	if t != nil && t.State == Running && t.Attempt == number {
		return t
	}
	return nil
}

// OtherAttempt returns the attempt that runs beside the one with this number, or nil.
func (t *Task) OtherAttempt(number uint32) *Task {
	if t.Attempt == number {
		return t.SecondAttempt()
	}
	return t
}

// RunsOn reports whether an attempt, which can be nil, belongs to an incarnation of a worker.
func (t *Task) RunsOn(worker string, incarnation uint64) bool {
	return t != nil && t.Worker == worker && t.Incarnation == incarnation
}

// NextAttempt returns the number of the task's next attempt.
func (t *Task) NextAttempt() uint32 { return max(t.Attempt, t.Speculation().Highest) + 1 }

// CopyToSecondAttempt copies what a worker needs of the task into the record of its second attempt.
func (t *Task) CopyToSecondAttempt(second *Task) {
	second.ID, second.Job, second.Kind, second.Body, second.By = t.ID, t.Job, t.Kind, t.Body, t.By
	second.Separate = t.Separate
	second.Timeout, second.Retries, second.Priority = t.Timeout, t.Retries, t.Priority
	second.Failures, second.Losses = t.Failures, t.Losses
	second.Order, second.Submitted = t.Order, t.Submitted
	second.State = Running
	options := *t.Options
	options.Speculation = nil
	options.Resent = second.Timing().Resent // each attempt has its own
	second.Options = &options
}

// HasFailedOn reports whether an attempt of a task has failed on a worker.
func (t *Task) HasFailedOn(worker *Worker) bool {
	isOnWorker := func(attempt FailedOn) bool { return attempt.Worker == worker.ID }
	return slices.Contains(t.Speculation().FailedOn, worker.ID) || slices.ContainsFunc(t.FailedAttempts().List, isOnWorker)
}
