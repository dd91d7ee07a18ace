package record

import (
	"slices"

	"farm/internal/base/wire"
)

// The total of a fold is wrong if other work disturbs its variables, for example if a second job
// resets total while the first still adds to it. State.NextDisturbance notices that by comparing
// the job's FoldGuard with the namespace:
//
//   - The VariableUse of one of the variables has a change after FoldGuard.Since. If the job has
//     reset the variables, any change by a job counts. Otherwise only a reset does.
//   - The version of the namespace is below FoldGuard.Version, which only a removal causes.

// FoldGuard has the facts by which a job notices that other work has changed the variables of its
// fold.
type FoldGuard struct {
	Disturbance

	Variables []string // the variables of the fold, sorted
	Fresh     bool     // the job has reset them
	// Since is the Task.Seq of the job's last task in the namespace, or 0. Seq orders the
	// assignments, so a change with a higher Seq has come after that task.
	Since   uint64
	Version uint64 // of the namespace after the last change by the fold, or 0
}

// Disturbance is the reason why the total of a fold is wrong. The zero value means that there is
// none.
type Disturbance struct {
	Job     string // other job that has changed the variables
	Removed bool   // the namespace was removed
}

// JobChange identifies a change of a variable by a job.
type JobChange struct {
	Job string
	Seq uint64 // Task.Seq of the task that has made the change
}

// VariableUse is the record of a variable that jobs have changed. Newest is the last change by any
// job, and Reset the last change by a task that begins a fold.
type VariableUse struct{ Newest, Reset JobChange }

// Disturbed reports whether the total of the job's fold is known to be wrong.
func (j *Job) Disturbed() bool { return j.Guard != nil && j.Guard.Disturbance != Disturbance{} }

// Begin records the task that has reset the variables. g can be nil.
func (g *FoldGuard) Begin(task *Task) {
	if g != nil {
		g.Fresh, g.Since = true, task.Seq
	}
}

// maxLearnedVariables is the number of variables up to which a job adds those that its fold changes
// to FoldGuard.Variables.
const maxLearnedVariables = 256

// Learn adds variables that the fold has changed.
func (g *FoldGuard) Learn(variables []string) {
	for _, name := range variables {
		i, known := slices.BinarySearch(g.Variables, name)
		if !known && len(g.Variables) < maxLearnedVariables {
			g.Variables = slices.Insert(g.Variables, i, name)
		}
	}
}

// append encodes the guard behind its prefix, or nothing if g is nil.
func (g *FoldGuard) append(b []byte) []byte {
	if g == nil {
		return b
	}
	b = append(b, prefixGuard)
	b = wire.AppendString(b, g.Job)
	b = wire.AppendBool(b, g.Removed)
	b = wire.AppendBool(AppendStrings(b, g.Variables), g.Fresh)
	return wire.AppendUint(wire.AppendUint(b, g.Since), g.Version)
}

func readFoldGuard(r *wire.Reader) *FoldGuard {
	disturbance := Disturbance{Job: r.String(), Removed: r.Bool()}
	return &FoldGuard{Disturbance: disturbance, Variables: ReadStrings(r), Fresh: r.Bool(), Since: r.Uint(), Version: r.Uint()}
}
