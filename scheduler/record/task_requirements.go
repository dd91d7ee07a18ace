package record

import (
	"cmp"

	"farm/internal/base/wire"
	"farm/internal/work/resources"
	"farm/scheduler/internal/placement"
	"farm/scheduler/since"
)

// A task can require CPUs, memory, counted resources such as GPUs, and a duration for which its
// worker must still live. [Requirements] is what the task has stated, and Task.Requirement is what
// the placement gets. That can be a longer duration, if a stopping worker has cut an earlier
// attempt short.

// Requirements are what each attempt of a task needs of its worker. They need the level Resources.
// Tasks share them, so they never change.
type Requirements struct {
	resources.Amounts
	Duration int64  // nanoseconds that an attempt is expected to take for each input; 0: not stated
	Inputs   uint64 // number of inputs if there are several and Duration is stated, and otherwise 0
}

// TotalDuration returns the nanoseconds for which the worker must still live when an attempt
// starts.
func (r *Requirements) TotalDuration() int64 {
	if r.Duration > 0 && r.Inputs > uint64(MaxAhead/r.Duration) {
		return MaxAhead // a year; the product could overflow
	}
	return r.Duration * max(int64(r.Inputs), 1)
}

// ForInputs returns the requirements of a task with a number of inputs. r can be nil.
func (r *Requirements) ForInputs(inputs uint64) *Requirements {
	if r == nil || r.Duration == 0 || max(inputs, 1) == max(r.Inputs, 1) {
		return r
	}
	if inputs == 1 {
		inputs = 0 // Inputs is 0 for a single input
	}
	return &Requirements{Amounts: r.Amounts, Duration: r.Duration, Inputs: inputs}
}

// ForPlacement returns the requirements for the placement. r can be nil.
func (r *Requirements) ForPlacement() placement.Requirement {
	if r == nil {
		return placement.Requirement{}
	}
	return placement.Requirement{Amounts: r.Amounts, Duration: r.TotalDuration()}
}

// Requirements returns the requirements of a live task, each raised to that of its deployment. It
// returns nil if neither has any.
func (t *Task) Requirements() *Requirements {
	if t.Options == nil {
		return nil
	}
	own, deployment := t.Options.Requires, t.Options.Deployment
	switch {
	case deployment == nil || deployment.Requires == nil:
		return own
	case own == nil:
		return deployment.Requires
	}
	return own.atLeast(deployment.Requires)
}

// atLeast returns the greater one of each requirement. other is for a single input.
func (r *Requirements) atLeast(other *Requirements) *Requirements {
	return &Requirements{Amounts: resources.Max(r.Amounts, other.Amounts), Duration: max(r.TotalDuration(), other.Duration)}
}

// Requirement returns what the task asks of its worker.
func (t *Task) Requirement() placement.Requirement {
	r := t.Requirements().ForPlacement()
	// A stopping worker has cut an attempt short, and the task waits for a worker that lives for
	// the time that it has needed.
	if timing := t.Timing(); timing.CutShort.Insists {
		r.Duration = max(r.Duration, int64(timing.Needed)*Second)
	}
	return r
}

// SetInputs adapts the requirements of a task that is not running to a new number of inputs.
func (t *Task) SetInputs(inputs uint64, p *placement.Placement) {
	if r := t.Requirements().ForInputs(inputs); r != t.Requirements() {
		t.Options.Requires = r
		t.UpdateRequirement(p)
	}
}

// UpdateRequirement tells the placement of a change in the requirement of a task that is not
// running.
func (t *Task) UpdateRequirement(p *placement.Placement) {
	if t.Placing.Joined() {
		p.SetRequirement(&t.Placing, t.Requirement())
	}
}

// usualTimeout is the timeout that most workers apply to a task without one, in nanoseconds.
const usualTimeout = 600 * Second

// expectedEnd returns the log time by which a running task will probably have ended.
func (t *Task) expectedEnd() int64 {
	stated := t.Requirements().ForPlacement().Duration
	return t.Began() + cmp.Or(stated, min(t.Timeout, MaxAhead), usualTimeout)
}

func (r *Requirements) append(b []byte) []byte {
	b = AppendAmounts(b, r.Amounts)
	b = wire.AppendInt(b, r.Duration)
	return wire.AppendUint(b, r.Inputs)
}

func readRequirements(r *wire.Reader) *Requirements {
	return &Requirements{Amounts: ReadAmounts(r), Duration: r.Int(), Inputs: r.Uint()}
}

// AppendAmounts appends the encoding of CPUs, memory and counted resources.
func AppendAmounts(b []byte, a resources.Amounts) []byte {
	b = wire.AppendInt(wire.AppendUint(b, uint64(a.CPUs)), a.Memory)
	b = wire.AppendUint(b, uint64(len(a.Counted)))
	for _, name := range a.Names() {
		b = wire.AppendUint(wire.AppendString(b, name), uint64(a.Counted[name]))
	}
	return b
}

// ReadAmounts reads the result of AppendAmounts.
func ReadAmounts(r *wire.Reader) resources.Amounts {
	a := resources.Amounts{CPUs: uint32(r.Uint()), Memory: r.Int()}
	for range r.Count() {
		if a.Counted == nil {
			a.Counted = map[string]uint32{}
		}
		name := r.String()
		a.Counted[name] = uint32(r.Uint())
	}
	return a
}

// RecordNeededTime must be called when a stopping worker has cut an attempt short and returned it.
// The task remembers that it needs more time than the attempt had, and prefers workers that have
// it.
func (t *Task) RecordNeededTime(worker *Worker, p *placement.Placement, at Moment) {
	if at.Level < since.ThriftyAllocations {
		return
	}
	options := t.Options
	// The attempt is counted in CutShort already, so InVain is 0 only if it has saved a checkpoint.
	if hasSavedCheckpoint := options.CutShort.InVain == 0; hasSavedCheckpoint {
		// The task continues from there, so the length of the attempt says nothing about the rest.
		options.Needed, options.CutShort.Insists = 0, false
	} else {
		options.Needed = max(options.Needed, secondsAbove(at.Now-t.Began()))
		// The task insists on a worker with that time only if Slurm will start a new one. A task in
		// a namespace queue would hold up the others, and a task with a high loss limit is meant to
		// outlast its workers.
		inNamespaceQueue := t.Home() != "" || t.IsTransaction()
		options.CutShort.Insists = worker.IsAllocation() && !inNamespaceQueue && !t.ToleratesLosses()
	}
	t.UpdateRequirement(p)
}

const (
	// neededBits is the number of significant bits in Timing.Needed. It is small, because each
	// different time is a further requirement for the placement.
	neededBits = 5
	// FreshTime is the longest time after its start in which a worker counts as new.
	FreshTime = 30 * Second
)

// secondsAbove rounds a duration in nanoseconds up to the next number of seconds that has at most
// neededBits significant bits. For example, 100 s give 104.
func secondsAbove(nanos int64) uint32 {
	seconds := uint32(min(max(nanos, 0), MaxAhead) / Second)
	droppedBits := 0
	for seconds>>droppedBits >= 1<<neededBits {
		droppedBits++
	}
	return (seconds>>droppedBits + 1) << droppedBits
}

// NeededUntil returns the log time until which a worker should live that starts the task, or 0.
func (t *Task) NeededUntil(now int64) int64 {
	if needed := t.Timing().Needed; needed > 0 {
		return now + int64(needed)*Second
	}
	return 0
}
