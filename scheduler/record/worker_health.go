package record

import (
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/internal/placement"
	"farm/scheduler/since"
)

// WorkID identifies a work: the tasks that are expected to fail on the same workers. It is a result
// of [Task.Work].
type WorkID uint64

// Work returns a hash that is equal for the tasks with the same job, token, needs and resources.
// The needs contain the handler or the kind of work.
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

// WorkJob returns the job whose code the task runs, or "".
func (t *Task) WorkJob() string {
	if t.FoldOf != "" { // a fold task runs other code than the inputs
		return ""
	}
	return t.Job
}

// The grades of the marks that a worker has for a work on which it fails. A task avoids workers by
// their marks. Package workers says when a worker gets each grade.
const (
	FailedMark = iota + 1
	PendingMark
	SuspectMark
	UnfitMark
	QuarantineMark
	CooldownMark
	NearMark       // a worker of the same machine has PendingMark
	markGrades = 8 // above all grades, so that a mark can combine a work and a grade
)

// Mark returns the mark with a grade for the work.
func (id WorkID) Mark(grade uint64) placement.Mark {
	return placement.Mark(uint64(id)*markGrades + grade)
}

// HostMark returns the mark that all workers of a host have while one of them has FailedMark.
func (id WorkID) HostMark(host uint64) placement.Mark {
	return WorkID((uint64(id) ^ host) * hashPrime).Mark(FailedMark)
}

// MaxUnfit is the number of unfit workers at which an attempt fails although further workers
// are suitable.
const MaxUnfit = 100

// MaxFailedAttempts is the number of workers that a task remembers.
const MaxFailedAttempts = 8

// FailedAttempts has the workers on which attempts of a live task have failed. The task avoids
// them, and its later success or failure is evidence about them.
type FailedAttempts struct {
	List  []FailedOn // one for each worker, the oldest first
	Unfit uint8      // workers that could not start or store it since its last failure, up to MaxUnfit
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

// Hold tells which workers a task avoids besides the quarantined ones.
type Hold uint8

// The holds.
const (
	NotHeld    Hold = iota
	HeldByWork      // the workers with marks for its work
	HeldByTask      // if all workers have marks: the workers on which the task itself has failed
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

// AddFailedAttempt records a failure or fault. It replaces an earlier one on the same worker.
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
	// Keep the newest MaxFailedAttempts.
	x.List = append(x.List[max(len(x.List)+1-MaxFailedAttempts, 0):], f)
}

// InheritFailedAttempt lets a task that a client retries prefer another worker than the one on
// which the given earlier task has failed. The client may have removed the cause, so a success
// elsewhere proves nothing.
func (t *Task) InheritFailedAttempt(from *Task, level uint64) {
	if level >= since.SickWorkers && from.State == Failed && from.Failures > 0 && from.Worker != "" {
		t.AddFailedAttempt(FailedOn{Worker: from.Worker}) // At stays 0, so it is no evidence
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

// WasUnfit reports whether a worker was unfit for the task since its last failure.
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
