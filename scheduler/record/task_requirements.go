package record

import (
	"cmp"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/internal/work/resources"
	"farm/scheduler/internal/placement"
	"farm/scheduler/since"
)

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
		// MaxAhead is a year; the product could overflow.
		return MaxAhead
	}
	return r.Duration * max(int64(r.Inputs), 1)
}

// ForInputs returns the requirements of a task with n inputs. r can be nil.
func (r *Requirements) ForInputs(n uint64) *Requirements {
	if r == nil || r.Duration == 0 || max(n, 1) == max(r.Inputs, 1) {
		return r
	}
	if n == 1 {
		n = 0 // Inputs is 0 for a single input
	}
	return &Requirements{r.Amounts, r.Duration, n}
}

// ForPlacement returns the requirements for the placement. r can be nil.
func (r *Requirements) ForPlacement() placement.Requirement {
	if r == nil {
		return placement.Requirement{}
	}
	return placement.Requirement{Amounts: r.Amounts, Duration: r.TotalDuration()}
}

// Requirements returns the greater requirements of a live task and its deployment, or nil.
func (t *Task) Requirements() *Requirements {
	if t.Options == nil {
		return nil
	}
	own, d := t.Options.Requires, t.Options.Deployment
	switch {
	case d == nil || d.Requires == nil:
		return own
	case own == nil:
		return d.Requires
	}
	return own.atLeast(d.Requires)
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
	if o := t.Timing(); o.CutShort.Insists {
		r.Duration = max(r.Duration, int64(o.Needed)*Second)
	}
	return r
}

// SetInputs adapts the requirements of a task that is not running to a new number of inputs.
func (t *Task) SetInputs(n uint64, p *placement.Placement) {
	if r := t.Requirements().ForInputs(n); r != t.Requirements() {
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
	return t.Began() + cmp.Or(t.Requirements().ForPlacement().Duration, min(t.Timeout, MaxAhead), usualTimeout)
}

func (r *Requirements) append(b []byte) []byte {
	return wire.AppendUint(wire.AppendInt(AppendAmounts(b, r.Amounts), r.Duration), r.Inputs)
}

func readRequirements(r *wire.Reader) *Requirements {
	return &Requirements{ReadAmounts(r), r.Int(), r.Uint()}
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

// RecordNeededTime follows the return of an attempt that a stopping worker has cut short. The task
// remembers that it needs more time than the attempt had, and prefers workers that have it.
func (t *Task) RecordNeededTime(w *Worker, p *placement.Placement, at Moment) {
	if at.Level < since.ThriftyAllocations {
		return
	}
	o := t.Options
	if o.CutShort.InVain == 0 { // the attempt has saved a checkpoint, from which the task continues
		o.Needed, o.CutShort.Insists = 0, false
	} else {
		o.Needed = max(o.Needed, secondsAbove(at.Now-t.Began()))
		// The task insists on a worker with that time only if Slurm will start a new one. A task in
		// a namespace queue would hold up the others, and a task with a high loss limit is meant to
		// outlast its workers.
		inNamespaceQueue := t.Home() != "" || t.IsTransaction()
		o.CutShort.Insists = w.IsAllocation() && !inNamespaceQueue && !t.ToleratesLosses()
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
func secondsAbove(d int64) uint32 {
	seconds := uint32(min(max(d, 0), MaxAhead) / Second)
	dropped := 0
	for seconds>>dropped >= 1<<neededBits {
		dropped++
	}
	return (seconds>>dropped + 1) << dropped
}

// NeededUntil returns the log time until which a worker should live that starts the task, or 0.
func (t *Task) NeededUntil(now int64) int64 {
	if needed := t.Timing().Needed; needed > 0 {
		return now + int64(needed)*Second
	}
	return 0
}

// AllocationNeed begins the label that a job of "farm run --slurm" requires, and that only the
// workers in its allocations have. The user has not chosen this label, so two rules differ from
// other labels: the subtasks in the job inherit it, and the reuse of results ignores it.
const AllocationNeed = NeedLabel + "slurm-options="

// OwnAllocationNeed is the label of --own-allocation. Each of its workers runs one attempt, and
// drains from the start of it.
const OwnAllocationNeed = NeedLabel + "slurm-allocation=own"

// RunsOneAttempt reports whether a worker would return each attempt that it gets in advance.
func (w *Worker) RunsOneAttempt(level uint64) bool {
	return level >= since.SingleAttempts && w.Slots == 1 && slices.Contains(w.Has, OwnAllocationNeed)
}

// NeedsOwnAllocation reports whether the task is an input of a job with --own-allocation.
func (t *Task) NeedsOwnAllocation() bool {
	return t.Namespace == "" && t.Options != nil && slices.Contains(t.Options.Needs, OwnAllocationNeed)
}

func isLabel(need string) bool { return strings.HasPrefix(need, NeedLabel) }

// IsAllocationLabel reports whether the rules of AllocationNeed apply to a need of a task.
func IsAllocationLabel(need string, level uint64) bool {
	return level >= since.AllocationLabels && strings.HasPrefix(need, AllocationNeed)
}

// IsAllocation reports whether --slurm has started the worker, and so starts another one for a task
// that waits.
func (w *Worker) IsAllocation() bool {
	return slices.ContainsFunc(w.Has, func(has string) bool { return strings.HasPrefix(has, AllocationNeed) })
}

// WithAllocationLabel keeps a subtask of a job in the allocations of its parent, unless it asks for
// labels or a handler itself.
func (c *Submit) WithAllocationLabel(parent *Task, level uint64) *Submit {
	if c.Job == "" || parent.Options == nil {
		return c
	}
	i := slices.IndexFunc(parent.Options.Needs, func(need string) bool { return IsAllocationLabel(need, level) })
	if i < 0 {
		return c
	}
	x, o := *c, TaskOptions{}
	if c.Options != nil {
		o = *c.Options
	}
	if kinds.Hosted(o.Needs) || slices.ContainsFunc(o.Needs, isLabel) {
		return c
	}
	o.Needs = append(slices.Clone(o.Needs), parent.Options.Needs[i])
	slices.Sort(o.Needs)
	x.Options = &o
	return &x
}
