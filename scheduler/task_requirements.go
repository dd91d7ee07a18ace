package scheduler

import (
	"cmp"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/resources"
	"farm/scheduler/internal/placement"
)

// Limits of the different combinations of resources and duration that live tasks can have.
const (
	MaxRequirements      = 5_000
	MaxKeyedRequirements = 500 // of tasks with keys, because each start and end of such a task examines all of them
)

// Requirements are what each attempt of a task needs of its worker. They need the level Resources. Tasks
// share them, so they never change.
type Requirements struct {
	resources.Amounts
	Duration int64  // nanoseconds that an attempt is expected to take for each input; 0: not stated
	Inputs   uint64 // number of inputs if there are several and Duration is stated, and otherwise 0
}

// TotalDuration returns the nanoseconds for which the worker must still live when an attempt starts.
func (r *Requirements) TotalDuration() int64 {
	if r.Duration > 0 && r.Inputs > uint64(MaxAhead/r.Duration) {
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
		n = 0
	}
	return &Requirements{r.Amounts, r.Duration, n}
}

// forPlacement returns the requirements for the placement. r can be nil.
func (r *Requirements) forPlacement() placement.Requirement {
	if r == nil {
		return placement.Requirement{}
	}
	return placement.Requirement{Amounts: r.Amounts, Duration: r.TotalDuration()}
}

// Requirements returns the greater requirements of a live task and its deployment, or nil.
func (t *TaskRecord) Requirements() *Requirements {
	if t.Options == nil {
		return nil
	}
	own, d := t.Options.Requires, t.Options.deployment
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

// setInputs adapts the requirements of a task that is not running to a new number of inputs.
func (t *TaskRecord) setInputs(n uint64, p *placement.Placement) {
	if r := t.Requirements().ForInputs(n); r != t.Requirements() {
		t.Options.Requires = r
		t.updateRequirement(p)
	}
}

// updateRequirement tells the placement of a change in the requirement of a task that is not running.
func (t *TaskRecord) updateRequirement(p *placement.Placement) {
	if t.placing.Joined() {
		p.SetRequirement(&t.placing, t.requirement())
	}
}

// requirementsAllowed checks the requirements of a submission, also against the state.
func (l queueList) requirementsAllowed(o *TaskOptions, level uint64) Result {
	switch r := o.Requires; {
	case r == nil:
		return Result{Code: OK}
	case level < Resources:
		return refuse(Invalid, "tasks can ask for resources and state a duration only from feature level %d on", Resources)
	case r.Check() != nil || r.Duration < 0 || r.Duration > MaxAhead || r.Duration == 0 && r.None():
		return refuse(Invalid, "the resources or the duration of the task are out of range")
	}
	return l.addRequirements(&newRequirements{}, o)
}

// newRequirements has the requirements of submissions that no live task has, and those that no task with a key has.
type newRequirements struct{ all, keyed []placement.RequirementKey }

// addRequirements adds the requirements in o, and checks the limits.
func (l queueList) addRequirements(to *newRequirements, o *TaskOptions) Result {
	if o.Requires == nil {
		return Result{Code: OK}
	}
	key := new(o.Requires.forPlacement()).Key()
	add := func(list *[]placement.RequirementKey, keyed bool) int {
		if l.placement.HasRequirement(key, keyed) || slices.Contains(*list, key) {
			return 0
		}
		*list = append(*list, key)
		return l.placement.Requirements(keyed) + len(*list)
	}
	switch {
	case add(&to.all, false) > MaxRequirements:
		return crowded("waiting and running tasks have %d different combinations of CPUs, memory, resources and duration, which is the limit: round the amounts up to fewer sizes", MaxRequirements)
	case o.Key != "" && add(&to.keyed, true) > MaxKeyedRequirements:
		return crowded("waiting and running tasks with keys have %d different combinations of CPUs, memory, resources and duration, which is the limit: round the amounts up to fewer sizes", MaxKeyedRequirements)
	}
	return Result{Code: OK}
}

// usualTimeout is the timeout that most workers apply to a task without one, in nanoseconds.
const usualTimeout = 600 * second

// expectedEnd returns the log time by which a running task will probably have ended.
func (t *TaskRecord) expectedEnd() int64 {
	return t.Began() + cmp.Or(t.Requirements().forPlacement().Duration, min(t.Timeout, MaxAhead), usualTimeout)
}

func (r *Requirements) append(b []byte) []byte {
	return wire.AppendUint(wire.AppendInt(appendAmounts(b, r.Amounts), r.Duration), r.Inputs)
}

func readRequirements(r *wire.Reader) *Requirements {
	return &Requirements{readAmounts(r), r.Int(), r.Uint()}
}

func appendAmounts(b []byte, a resources.Amounts) []byte {
	b = wire.AppendInt(wire.AppendUint(b, uint64(a.CPUs)), a.Memory)
	b = wire.AppendUint(b, uint64(len(a.Counted)))
	for _, name := range a.Names() {
		b = wire.AppendUint(wire.AppendString(b, name), uint64(a.Counted[name]))
	}
	return b
}

func readAmounts(r *wire.Reader) resources.Amounts {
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
