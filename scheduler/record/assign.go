package record

import (
	"cmp"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/resources"
	"farm/scheduler/internal/placement"
	"farm/scheduler/since"
)

// Dequeue is the opposite of State.enqueueNamespace. Call it before the first task of a namespace
// queue changes.
func (n *Namespace) Dequeue(p *placement.Placement) {
	if len(n.Tasks) > 0 && !n.Tasks[0].IsTransaction() {
		p.Dequeue(&n.Tasks[0].Placing)
	}
}

// HoldsPlaces reports whether no task can pass t in its namespace queues.
func (t *Task) HoldsPlaces() bool {
	return t.State == Running || t.Granted() || t.Standing() == Unpassable
}

// CompareInNamespaceQueue orders the tasks of a namespace queue.
func CompareInNamespaceQueue(a, b *Task) int {
	switch {
	case a.HoldsPlaces() == b.HoldsPlaces():
		return cmp.Compare(a.Order, b.Order)
	case a.HoldsPlaces():
		return -1
	}
	return 1
}

// Position returns the index that a task has or would get in the namespace queue.
func (n *Namespace) Position(t *Task) int {
	at := len(n.Tasks)
	if at > 0 && CompareInNamespaceQueue(t, n.Tasks[at-1]) <= 0 {
		at, _ = slices.BinarySearchFunc(n.Tasks, t, CompareInNamespaceQueue)
	}
	return at
}

// Has reports whether a task stands in the namespace queue.
func (n *Namespace) Has(t *Task) bool {
	at := n.Position(t)
	return at < len(n.Tasks) && n.Tasks[at] == t
}

// Insert adds a task to the namespace queue, and returns its index.
func (n *Namespace) Insert(t *Task) int {
	at := n.Position(t)
	n.Tasks = slices.Insert(n.Tasks, at, t)
	n.CountAwaited(t, 1)
	return at
}

// Remove removes a task from the namespace queue, if it is there.
func (n *Namespace) Remove(t *Task) {
	if i := slices.Index(n.Tasks, t); i >= 0 {
		copy(n.Tasks[1:], n.Tasks[:i]) // most tasks leave near the front
		n.Tasks[0] = nil
		n.Tasks = n.Tasks[1:]
		n.CountAwaited(t, -1)
	}
}

// PlaceNames returns the namespaces in whose queues a transaction stands.
func (t *Task) PlaceNames() (names []string) {
	if t.Namespace != "" {
		names = append(names, t.Namespace)
	}
	for _, im := range t.Options.Imports() {
		if t.wantsPlace(im) && (t.Standing() != Aside || t.isOrderedIn(im)) {
			names = append(names, im.Name)
		}
	}
	return names
}

// QueuedIn returns the namespaces in whose queues a transaction stands now. It is empty for other
// tasks.
func (t *Task) QueuedIn() (names []string) {
	for _, n := range t.Places {
		names = append(names, n.Name)
	}
	return names
}

// wantsPlace reports whether a transaction stands in the queue of an import while it is neither
// stranded nor aside.
func (t *Task) wantsPlace(im Import) bool {
	return (im.Written || t.Options.Sharing.Conflicts >= MaxConflicts) && !im.Absent
}

// BehindIn returns a namespace in whose queue a transaction is not first, or nil.
func (t *Task) BehindIn() *Namespace {
	for _, n := range t.Places {
		if n.Tasks[0] != t {
			return n
		}
	}
	return nil
}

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

func AppendAmounts(b []byte, a resources.Amounts) []byte {
	b = wire.AppendInt(wire.AppendUint(b, uint64(a.CPUs)), a.Memory)
	b = wire.AppendUint(b, uint64(len(a.Counted)))
	for _, name := range a.Names() {
		b = wire.AppendUint(wire.AppendString(b, name), uint64(a.Counted[name]))
	}
	return b
}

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

const (
	// neededBits is the precision of the needed time. Each different time costs the placement a
	// requirement.
	neededBits = 5
	// FreshTime is the longest time after its start in which a worker counts as new.
	FreshTime = 30 * Second
)

// RecordNeededTime follows the return of a task whose attempt was counted as cut short.
func (t *Task) RecordNeededTime(w *Worker, p *placement.Placement, at Moment) {
	if at.Level < since.ThriftyAllocations {
		return
	}
	o := t.Options
	if o.CutShort.InVain == 0 { // it continues from a checkpoint
		o.Needed, o.CutShort.Insists = 0, false
	} else {
		o.Needed = max(o.Needed, secondsAbove(at.Now-t.Began()))
		// A task in a namespace queue would hold up the others, and one with a high loss limit is
		// meant to outlast its workers.
		inNamespaceQueue := t.Home() != "" || t.IsTransaction()
		o.CutShort.Insists = w.IsAllocation() && !inNamespaceQueue && !t.ToleratesLosses()
	}
	t.UpdateRequirement(p)
}

// secondsAbove returns the first number of seconds with neededBits that exceeds a duration.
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

// Requirement returns what the task asks of its worker.
func (t *Task) Requirement() placement.Requirement {
	r := t.Requirements().ForPlacement()
	if o := t.Timing(); o.CutShort.Insists {
		r.Duration = max(r.Duration, int64(o.Needed)*Second)
	}
	return r
}
