package record

import (
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/internal/placement"
	"farm/scheduler/since"
)

// Package workers keeps tasks away from the workers on which they fail. This file has the data for
// that. A "work" is a set of similar tasks. A worker gets marks for each work that fails there, and
// a task remembers its own [FailedAttempts]. A worker is "unfit" for a task if it could not start
// the attempt or store its result.

// WorkID identifies a work: the tasks that are expected to fail on the same workers. It is a result
// of [Task.Work].
type WorkID uint64

// Work returns a hash that is equal for the tasks with the same job, token, needs and resources.
// The needs contain the handler or the kind of work.
func (t *Task) Work() WorkID {
	h := hashText(hashText(fnvOffsetBasis, t.WorkJob()), t.By)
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
	if t.isFold() { // a fold task runs other code than the inputs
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
	return WorkID((uint64(id) ^ host) * fnvPrime).Mark(FailedMark)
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

// Hold tells which workers a task avoids besides those in a quarantine or cooldown for its work. A
// task that has failed before is "held" while it waits for a better worker than the free ones.
type Hold uint8

// The holds.
const (
	NotHeld    Hold = iota
	HeldByWork      // the workers with marks for its work
	HeldByTask      // also the workers on which the task itself has failed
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
func (t *Task) AddFailedAttempt(attempt FailedOn) {
	options := t.EnsureOptions()
	if options.failedAttempts == nil {
		options.failedAttempts = &FailedAttempts{}
	}
	failed := options.failedAttempts
	if attempt.Unfit && !failed.WasUnfit(attempt.Worker) {
		failed.Unfit = min(failed.Unfit+1, MaxUnfit)
	}
	failed.List = slices.DeleteFunc(failed.List, func(old FailedOn) bool { return old.Worker == attempt.Worker })
	displaced := max(len(failed.List)+1-MaxFailedAttempts, 0)
	failed.List = append(failed.List[displaced:], attempt)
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
	if options := t.Options; options != nil && options.failedAttempts != nil {
		options.failedAttempts = nil
		t.dropEmptyOptions()
	}
}

// WasUnfit reports whether a worker was unfit for the task since its last failure.
func (f *FailedAttempts) WasUnfit(worker string) bool {
	return slices.ContainsFunc(f.List, func(attempt FailedOn) bool { return attempt.Unfit && attempt.Worker == worker })
}

// BeginRound forgets which workers were unfit, so that a retry can try all workers again.
func (f *FailedAttempts) BeginRound() {
	f.Unfit = 0
	for i := range f.List {
		f.List[i].Unfit = false
	}
}

// Workers returns the IDs in the list.
func (f *FailedAttempts) Workers() (ids []string) {
	for _, attempt := range f.List {
		ids = append(ids, attempt.Worker)
	}
	return ids
}

// Hosts returns the known hosts in the list, each once, the newest first.
func (f *FailedAttempts) Hosts() (hosts []uint64) {
	for _, attempt := range slices.Backward(f.List) {
		if attempt.Host != 0 && !slices.Contains(hosts, attempt.Host) {
			hosts = append(hosts, attempt.Host)
		}
	}
	return hosts
}

func (f *FailedAttempts) append(b []byte) []byte {
	b = append(b, f.Unfit, byte(f.Hold))
	b = wire.AppendUint(b, uint64(len(f.List)))
	for _, attempt := range f.List {
		b = wire.AppendString(b, attempt.Worker)
		b = wire.AppendInt(b, attempt.At)
		switch {
		case attempt.Unfit:
			b = append(b, unfitFailedAttempt)
		case attempt.Host != 0:
			b = wire.AppendUint(append(b, hostFailedAttempt), attempt.Host)
		default:
			b = append(b, plainFailedAttempt)
		}
	}
	return b
}

func readFailedAttempts(r *wire.Reader) *FailedAttempts {
	failed := &FailedAttempts{Unfit: r.Byte(), Hold: Hold(r.Byte())}
	for range r.Count() {
		attempt := FailedOn{Worker: r.String(), At: r.Int()}
		switch r.Byte() {
		case unfitFailedAttempt:
			attempt.Unfit = true
		case hostFailedAttempt:
			attempt.Host = r.Uint()
		}
		failed.List = append(failed.List, attempt)
	}
	return failed
}
