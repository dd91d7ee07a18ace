package record

import (
	"math"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/since"
)

const (
	// MaxUnfit is the number of unfit workers at which an attempt fails although further workers
	// are suitable.
	MaxUnfit = 100
)

// MaxFailedAttempts is the number of workers that a task remembers.
const MaxFailedAttempts = 8

// FailedAttempts has the workers on which attempts of a live task have failed, see
// scheduler/task_fault.go.
type FailedAttempts struct {
	List  []FailedOn // one for each worker, the oldest first
	Unfit uint8      // workers that were unfit since the last failure of the task, up to MaxUnfit
	Hold  Hold
}

// FailedOn is the last failure or fault of a task on a worker.
type FailedOn struct {
	Worker string
	At     int64 // log time; 0 if the failure is no evidence against the worker
	Unfit  bool
	Host   uint64 // machine of the worker; 0 if it is unknown, or if the attempt has used no retry
}

// The forms of a FailedOn in a record.
const (
	plainFailedAttempt = iota
	unfitFailedAttempt
	hostFailedAttempt // the host follows
)

// Hold says which workers a task avoids besides those that are quarantined.
type Hold uint8

const (
	NotHeld    Hold = iota
	HeldByWork      // those with marks for its work
	HeldByTask      // if all have marks, those on which it has failed itself
)

var noFailedAttempts FailedAttempts // never changed

// FailedAttempts returns the failed attempts of a task. The caller must not change them if the list
// is empty.
func (t *Task) FailedAttempts() *FailedAttempts {
	if t.Options == nil || t.Options.failedAttempts == nil {
		return &noFailedAttempts
	}
	return t.Options.failedAttempts
}

func (t *Task) AddFailedAttempt(f FailedOn) {
	o := t.EnsureOptions()
	if o.failedAttempts == nil {
		o.failedAttempts = &FailedAttempts{}
	}
	x := o.failedAttempts
	if f.Unfit && !x.WasUnfit(f.Worker) {
		x.Unfit = min(x.Unfit+1, MaxUnfit)
	}
	x.List = slices.DeleteFunc(x.List, func(old FailedOn) bool { return old.Worker == f.Worker })
	x.List = append(x.List[max(len(x.List)+1-MaxFailedAttempts, 0):], f)
}

// InheritFailedAttempt lets a task that a client retries prefer another worker than the one on
// which from has failed. The client may have removed the cause, so a success elsewhere proves
// nothing.
func (t *Task) InheritFailedAttempt(from *Task, level uint64) {
	if level >= since.SickWorkers && from.State == Failed && from.Failures > 0 && from.Worker != "" {
		t.AddFailedAttempt(FailedOn{Worker: from.Worker})
	}
}

// DropFailedAttempts removes the failed attempts of a task that has ended.
func (t *Task) DropFailedAttempts() {
	if o := t.Options; o != nil && o.failedAttempts != nil {
		o.failedAttempts = nil
		if o.None() {
			t.Options = nil // as after decoding
		}
	}
}

func (x *FailedAttempts) WasUnfit(worker string) bool {
	return slices.ContainsFunc(x.List, func(f FailedOn) bool { return f.Unfit && f.Worker == worker })
}

// BeginRound lets a retry try all workers again.
func (x *FailedAttempts) BeginRound() {
	x.Unfit = 0
	for i := range x.List {
		x.List[i].Unfit = false
	}
}

// Workers returns the IDs in the list.
func (x *FailedAttempts) Workers() (ids []string) {
	for _, f := range x.List {
		ids = append(ids, f.Worker)
	}
	return ids
}

// Hosts returns the known hosts in the list, each once, the newest first.
func (x *FailedAttempts) Hosts() (hosts []uint64) {
	for _, f := range slices.Backward(x.List) {
		if f.Host != 0 && !slices.Contains(hosts, f.Host) {
			hosts = append(hosts, f.Host)
		}
	}
	return hosts
}

func (x *FailedAttempts) append(b []byte) []byte {
	b = append(b, x.Unfit, byte(x.Hold))
	b = wire.AppendUint(b, uint64(len(x.List)))
	for _, f := range x.List {
		b = wire.AppendString(b, f.Worker)
		b = wire.AppendInt(b, f.At)
		switch {
		case f.Unfit:
			b = append(b, unfitFailedAttempt)
		case f.Host != 0:
			b = wire.AppendUint(append(b, hostFailedAttempt), f.Host)
		default:
			b = append(b, plainFailedAttempt)
		}
	}
	return b
}

func readFailedAttempts(r *wire.Reader) *FailedAttempts {
	x := &FailedAttempts{Unfit: r.Byte(), Hold: Hold(r.Byte())}
	for range r.Count() {
		f := FailedOn{Worker: r.String(), At: r.Int()}
		switch r.Byte() {
		case unfitFailedAttempt:
			f.Unfit = true
		case hostFailedAttempt:
			f.Host = r.Uint()
		}
		x.List = append(x.List, f)
	}
	return x
}

// WorkJob returns the job whose code the task runs, or "".
func (t *Task) WorkJob() string {
	if t.FoldOf != "" {
		return ""
	}
	return t.Job
}

// Work returns the same for the tasks with the same job, token, needs and resources. The needs
// contain the handler or the kind of work.
func (t *Task) Work() WorkID {
	h := hashText(hashText(hashBasis, t.WorkJob()), t.By)
	if t.Options == nil {
		return WorkID(h)
	}
	for _, need := range t.Options.Needs {
		h = hashText(h, need)
	}
	if r := t.Options.Requires; r != nil && !r.None() {
		h = hashText(h, string(AppendAmounts(nil, r.Amounts)))
	}
	return WorkID(h)
}

// Limits of lost workers.
const (
	DefaultLossLimit = MaxLosses + 1
	MaxLossLimit     = 1_000_000
	NoLossLimit      = -1 // in TaskOptions.FailAfterLosses
)

// LossLimitAllowed checks the option FailAfterLosses of a submission.
func (o *TaskOptions) LossLimitAllowed(level uint64) Result {
	switch n := o.FailAfterLosses; {
	case n != 0 && level < since.LossLimits:
		return Refuse(Invalid, "tasks can have a loss limit only from feature level %d on", since.LossLimits)
	case n < NoLossLimit || n > MaxLossLimit:
		return Refuse(Invalid, "the loss limit of the task is out of range")
	}
	return Result{Code: OK}
}

// LossLimit returns the number of lost workers that fails the task.
func (t *Task) LossLimit() uint32 {
	switch {
	case t.Options == nil || t.Options.FailAfterLosses == 0:
		return DefaultLossLimit
	case t.Options.FailAfterLosses == NoLossLimit:
		return math.MaxUint32
	}
	return uint32(t.Options.FailAfterLosses)
}

// MustNotRepeat reports whether the task has the loss limit 1, and a worker may have begun it.
func (t *Task) MustNotRepeat() bool { return t.LossLimit() == 1 && t.Attempt > 0 }

// ToleratesLosses reports whether the task has a loss limit above the default.
func (t *Task) ToleratesLosses() bool { return t.LossLimit() > DefaultLossLimit }

// LostTooOften reports whether the task has lost so many workers that it fails.
func (t *Task) LostTooOften() bool { return t.Losses >= t.LossLimit() }

// SettleLoss applies the loss limit to a task that has been taken from a lost worker, together with
// the tasks in lost. It reports whether the task fails.
//
// The limit 1 promises that a loss never repeats the task. A worker can begin a task without a
// report, so the loss counts against such a task even if it was not blamed.
func (t *Task) SettleLoss(lost []*Task) (fails bool) {
	switch {
	case t.LossLimit() == 1 && t.Losses == 0:
		t.Losses++
		t.AddCause("worker " + t.Worker + " was lost: it may have begun the task")
	case t.ToleratesLosses():
		t.Options.SingledOut = t.Losses >= SuspectLosses && slices.ContainsFunc(lost, (*Task).endangered)
	}
	return t.LostTooOften()
}

// Numbers of attempts that stopping workers must have cut short before a task is circling.
const (
	CirclingInVain = 3   // in a row, if none of them has saved a checkpoint
	CirclingAtAll  = 100 // in all, because a checkpoint is no proof of progress
)

// CutShort counts the attempts of a task that stopping workers have returned, or that ended as
// Disturbed. Both numbers end at CirclingAtAll.
type CutShort struct {
	All     uint8
	InVain  uint8 // those since the last one that saved a checkpoint
	Insists bool  // the task waits for a worker with the time in Timing.Needed
}

// Circling reports whether so many workers have stopped during the attempts of the task that it may
// never finish.
func (t *Task) Circling() bool {
	c := t.Timing().CutShort
	return c.InVain >= CirclingInVain || c.All >= CirclingAtAll
}
