package record

import (
	"math"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/scheduler/since"
)

// JobSpeculation describes the second attempts of a job. A straggler, an attempt that takes much
// longer than is typical, can get a second attempt on another worker.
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

func (x *JobSpeculation) none() bool { return x.Mode == SpeculateCells && x.Started == 0 }

func (x *JobSpeculation) append(b []byte) []byte {
	b = wire.AppendUint(append(b, byte(x.Mode)), x.Started)
	b = wire.AppendUint(wire.AppendUint(b, x.Won), x.Needless)
	return AppendStrings(wire.AppendInt(b, x.Time), x.Overtaken)
}

func readJobSpeculation(r *wire.Reader) JobSpeculation {
	return JobSpeculation{Mode: SpeculationMode(r.Byte()), Started: r.Uint(), Won: r.Uint(), Needless: r.Uint(), Time: r.Int(), Overtaken: ReadStrings(r)}
}

// AddTime adds nanoseconds to Time, without an overflow.
func (x *JobSpeculation) AddTime(d int64) { x.Time += min(d, math.MaxInt64-x.Time) }

// CountWin counts the success of one of two attempts.
func (x *JobSpeculation) CountWin(winner, loser *Task) {
	if winner.Attempt < loser.Attempt { // the first attempt has won
		x.Needless++
		return
	}
	x.Won++
	others := slices.DeleteFunc(x.Overtaken, func(id string) bool { return id == loser.Worker })
	// Keep the newest maxOvertaken workers.
	x.Overtaken = append(others[max(len(others)+1-maxOvertaken, 0):], loser.Worker)
}

// Covers reports whether the mode allows second attempts of a task at a feature level.
func (x *JobSpeculation) Covers(t *Task, level uint64) bool {
	if level >= since.AskedSpeculation {
		return x.Mode == SpeculateAlways && !t.WritesGrantedFolder()
	}
	// Hosted tells whether the needs name a handler.
	isCell := t.Options == nil || (t.Options.Work == "" && !kinds.Hosted(t.Options.Needs))
	return x.Mode == SpeculateAlways || (x.Mode == SpeculateCells && isCell)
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
	// The age of a straggler is multiplied by 1 + steps. There is one step for each needlessPerStep
	// needless attempts per attempt that has won, and there are at most maxPatienceSteps.
	needlessPerStep  = 4
	maxPatienceSteps = 15

	maxOvertaken    = 32  // workers that a job remembers as slow
	MaxSecondStarts = 256 // second attempts that one command starts
	MaxMisses       = 64  // stragglers of a job for which one command searches a worker in vain
)

// Straggles reports whether an attempt of the job is a straggler that may deserve a second attempt
// at the log time now. j can be nil.
func (j *Job) Straggles(t *Task, now int64, level uint64) bool {
	if j == nil || !j.Speculation.Covers(t, level) {
		return false
	}
	x := &j.Speculation
	typical := j.typicalTask(t)
	patience := 1 + int64(min(x.Needless/(x.Won+1)/needlessPerStep, maxPatienceSteps))
	return typical > 0 && now-t.Began() >= max(typical*stragglerHalves/2, MinStraggler)*patience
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
	return append(wire.AppendString(append(b, cmdSpeculateJob), c.ID), byte(c.Mode))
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

func (x *TaskSpeculation) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(x.Highest))
	b = AppendStrings(b, x.FailedOn)
	b = wire.AppendBool(append(b, x.Mishaps), x.HasFailed)
	b = wire.AppendInt(b, x.Ended)
	if a := x.Second; a != nil {
		b = wire.AppendUint(wire.AppendString(b, a.Worker), a.Incarnation)
		b = wire.AppendInt(wire.AppendInt(wire.AppendUint(b, a.Seq), a.Started), a.Options.Resent)
	}
	return b
}

// readTaskSpeculation leaves the record of the second attempt incomplete. [Task.DescribeSecond]
// completes it.
func readTaskSpeculation(r *wire.Reader) *TaskSpeculation {
	x := &TaskSpeculation{Highest: uint32(r.Uint()), FailedOn: ReadStrings(r), Mishaps: r.Byte(), HasFailed: r.Bool(), Ended: r.Int()}
	if len(r.Rest()) > 0 {
		x.Second = &Task{Attempt: x.Highest, Worker: r.String(), Incarnation: r.Uint(), Seq: r.Uint(), Started: r.Int(), Options: &TaskOptions{}}
		x.Second.Options.Resent = r.Int()
	}
	return x
}

// NoSpeculation stands for the TaskSpeculation of each task that has none. Nothing changes it.
var NoSpeculation TaskSpeculation // never changed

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
	if a := t.SecondAttempt(); a != nil && a.Attempt == number {
		return a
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

// DescribeSecond copies what a worker needs of the task into the record of its second attempt.
func (t *Task) DescribeSecond(a *Task) {
	a.ID, a.Job, a.Kind, a.Body, a.By = t.ID, t.Job, t.Kind, t.Body, t.By
	a.Separate = t.Separate
	a.Timeout, a.Retries, a.Failures, a.Losses, a.Priority = t.Timeout, t.Retries, t.Failures, t.Losses, t.Priority
	a.Order, a.Submitted, a.State = t.Order, t.Submitted, Running
	options := *t.Options
	options.Speculation, options.Resent = nil, a.Timing().Resent
	a.Options = &options
}

// HasFailedOn reports whether an attempt of a task has failed on a worker.
func (t *Task) HasFailedOn(w *Worker) bool {
	return slices.Contains(t.Speculation().FailedOn, w.ID) || slices.ContainsFunc(t.FailedAttempts().List, func(f FailedOn) bool { return f.Worker == w.ID })
}
