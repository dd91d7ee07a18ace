package record

import (
	"cmp"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/group"
)

// A script that has run a loop can be started again. The farm must then decide whether the loop can
// continue from the variables that its namespaces have now. For that, a loop leaves a marker in
// each namespace of its group:
//
//   - It shows whether other work has overwritten the loop's variables.
//   - It tells a repeated setup, the work that prepares the variables before round 1, from other
//     work.
//   - It lists the other variables that have changed.
//   - It keeps the named tasks from before the loop, so that they do not run again.
//
// A marker lasts until the loop is forgotten, removed or undone. It outlasts its namespace, because
// many scripts begin with a removal.
//
// Markers exist from the level RestartedScripts on, until [AdoptWork] replaces them by receipts. So
// these rules serve only the replay of logs, and earlier data until that adoption.
//
// A "set" is a task that sets a variable without running code, as "farm set" does.

// The records of loop markers, and their limits.
const (
	MarkersPrefix = "Sm/" // the namespace follows; the record has its markers, the oldest first

	MaxMarks           = 8   // markers of a namespace
	MaxMarkedVariables = 256 // variables of a marker
)

// LoopMarker is the marker of one loop in one namespace.
type LoopMarker struct {
	ID        string
	Serial    uint64 // number of the loop, as in StepLink.Serial
	Opened    uint64 // Step.Opened when the loop last changed the namespace
	IsPartial bool   // the loop has changed variables that the list lacks
	Variables []MarkedVariable

	// The following fields are set from the level RecordedSetups on.
	KnowsSetups bool            // the loop has first changed the namespace at that level
	Setups      []ContentSum    // the SetupSum of each task that has prepared the variables
	Others      []OtherVariable // sorted by key, like variables
}

// FindVariable returns the position of a key in the variables of a marker, and whether it is there.
func (m *LoopMarker) FindVariable(key string) (at int, isKnown bool) {
	return slices.BinarySearchFunc(m.Variables, key, func(v MarkedVariable, key string) int { return strings.Compare(v.Key, key) })
}

// MarkedVariable is a variable that a loop has changed.
type MarkedVariable struct {
	Key   string
	First ContentSum // before the loop's first change

	// The next three fields are set if other work has changed the variable, and the loop has not
	// changed it since.
	Overwriter string     // the first such task, or empty
	Version    uint64     // of the namespace before that task
	Left       ContentSum // as the loop had left it

	Absorbed string // an earlier overwriter, on whose value the loop has built
	ResetAt  uint64 // Counters.Order when other work has reset it to the content First, or 0

	RepeatedBy string // the last other task that has changed it, if that task has repeated a setup
}

// AppendSetups appends the fields of the level RecordedSetups.
func (m *LoopMarker) AppendSetups(b []byte) []byte {
	b = wire.AppendUint(wire.AppendBool(b, m.KnowsSetups), uint64(len(m.Setups)))
	for _, sum := range m.Setups {
		b = wire.AppendUint(b, uint64(sum))
	}
	for _, v := range m.Variables {
		b = wire.AppendString(b, v.RepeatedBy)
	}
	b = wire.AppendUint(b, uint64(len(m.Others)))
	for _, v := range m.Others {
		b = wire.AppendString(b, v.Key)
		b = wire.AppendString(b, v.Task)
		b = wire.AppendUint(b, uint64(v.Left))
	}
	return b
}

// ReadSetups is the opposite of AppendSetups.
func (m *LoopMarker) ReadSetups(r *wire.Reader) {
	m.KnowsSetups = r.Bool()
	for range r.Count() {
		m.Setups = append(m.Setups, ContentSum(r.Uint()))
	}
	for i := range m.Variables {
		m.Variables[i].RepeatedBy = r.String()
	}
	for range r.Count() {
		m.Others = append(m.Others, OtherVariable{Key: r.String(), Task: r.String(), Left: ContentSum(r.Uint())})
	}
}

// IsSteeredBy reports whether the delta of another task steers a running or failed loop: it is
// meant for the later rounds. The loop history records such a change, and the marker does not.
//
// A script that starts again repeats its setup, and that does not steer. After a failure the user
// has often edited the setup. So in a failed loop, each change of the loop's own variables counts
// as a setup. The same holds for a marker that does not know the setups.
func (m *LoopMarker) IsSteeredBy(task *Task, delta *Delta, isRunning bool) bool {
	repeatsSetup := func(v MarkedVariable) bool {
		it, changes := delta.OutcomeOf(v.Key)
		if !changes {
			return false
		}
		eachChangeCounts := !isRunning || !m.KnowsSetups
		return eachChangeCounts || m.RepeatsSetup(task, &v, SumOf(it))
	}
	return !slices.ContainsFunc(m.Variables, repeatsSetup)
}

// ForgetOverwriter records that no change of other work is left in the variable.
func (v *MarkedVariable) ForgetOverwriter() { v.Overwriter, v.Version, v.Left = "", 0, 0 }

// Culprit returns the task that has overwritten the variable, or "".
func (v *MarkedVariable) Culprit() string { return cmp.Or(v.Overwriter, v.Absorbed) }

// OtherVariable is a variable that other work has changed, but that the loop had not changed then.
type OtherVariable struct {
	Key  string
	Task string     // the first one that has changed it
	Left ContentSum // before that task; 0 for a new variable
}

// IsNew reports whether the variable did not exist, so that the earlier rounds cannot have read it.
func (v OtherVariable) IsNew() bool { return v.Left == 0 }

// SetupSum identifies the work by which a task changes a variable. For a cell or method, it is the
// hash of the code and the arguments. For a set, it is the hash of the variable's key. The body of
// a set would not do, because it includes the version of the namespace, which differs in each run.
func SetupSum(task *Task, key string) ContentSum {
	if task.Kind == Run {
		return SumOfBytes(task.ReadBody())
	}
	return SumOfBytes([]byte(key))
}

// WasEmptiedBy reports whether a version has done nothing but empty the variables of a loop. Many
// scripts end with such a step. If the script then begins anew in the same namespace, that step
// must not count as the setup of the new loop.
//
// A task without a chosen ID is different, because it can be the reset between two loops. It counts
// as a setup, unless the first loop has already continued after an earlier reset of that variable.
func (m *LoopMarker) WasEmptiedBy(version Version) bool {
	emptied := 0
	for _, v := range m.Variables {
		// ResetAt is set if the variable again has its content from before the loop.
		isEmptied := v.Overwriter == version.Task && v.ResetAt != 0 && v.RepeatedBy == ""
		mayBeReset := v.Absorbed == "" && group.HasGeneratedRoot(version.Task)
		if isEmptied && !mayBeReset {
			emptied++
		}
	}
	// Changed counts all items that the version has changed.
	return m.KnowsSetups && emptied == version.Changed
}

// RepeatsSetup reports whether a task that changes a variable repeats the work from before round 1.
// sum identifies the new content of the variable. The removal of a namespace always counts as such
// a repetition. Many scripts begin with a removal, and it leaves no history in which to look for
// it.
func (m *LoopMarker) RepeatsSetup(task *Task, v *MarkedVariable, sum ContentSum) bool {
	link := task.Link()
	isOfLoop := link != nil && link.InLoop
	switch {
	case !m.KnowsSetups || isOfLoop:
		return false
	case task.Kind == Drop:
		return true
	case task.Kind != Run && sum != v.First: // a set with another value
		return false
	}
	return slices.Contains(m.Setups, SetupSum(task, v.Key))
}
