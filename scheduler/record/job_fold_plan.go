package record

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/wire"
)

// A fold task has the results of one batch. With a FoldPlan, it can also take the results at further
// positions of its job, and reports in Complete.FoldedTo how far it has come. That serves two ends.
//
// First, a fold stores its total once for all the results that are ready. The job has only one fold
// task at a time, and the later results wait in their records. The attempt takes those that wait when
// it is assigned, and its success removes their records. Its failure counts for nothing: the results
// then get fold tasks of their own, which find the result that is to blame.
//
// Second, a retry ends with the total of the plain loop. If the fold has passed an input that the
// retry runs again, the job refolds: it folds nothing more until all its tasks have ended. Then a
// chain of refold tasks resets the variables, and takes all results from the first position on.

// FoldPlan is the state of an ordered fold that takes results by their positions.
type FoldPlan struct {
	// HasEffects is set if the fold has done more than change the variables that it declares. Folding
	// the results again would repeat that.
	HasEffects bool
	SinglyTo   uint64 // the results before this position get fold tasks of their own
	Refold     RefoldState
	RefoldAt   uint64 // position of the next result for a refold task
}

// RefoldState is the progress of a refold, in which a job's fold starts over.
type RefoldState uint8

// The values of RefoldState.
const (
	NoRefold      RefoldState = iota
	RefoldDue                 // the job needs a refold task once all its other tasks have ended
	RefoldRunning             // it has one, which is live or has not succeeded
)

// Refolds reports whether the job folds all its results again, so that none needs a fold task.
func (j *Job) Refolds() bool { return j.Plan != nil && j.Plan.Refold != NoRefold }

// StartOver makes the next refold task begin with the first result.
func (p *FoldPlan) StartOver() { p.Refold, p.RefoldAt = RefoldDue, 0 }

// NeedsRefoldTask reports whether the time for the job's next refold task has come.
func (j *Job) NeedsRefoldTask() bool {
	hasEndedTasks := j.Sealed && j.Succeeded+j.Failed == j.Total && j.Folded+j.FoldFailed == j.Folds
	return j.Refolds() && j.Plan.Refold == RefoldDue && hasEndedTasks && !j.Cancelled && !j.Stop.Reached
}

// AdvanceRefold records the success of a refold task that has come to a position.
func (j *Job) AdvanceRefold(position uint64) {
	plan := j.Plan
	if plan.Refold != RefoldRunning { // a further retry has made the job start over
		return
	}
	plan.Refold, plan.RefoldAt = RefoldDue, position
	if position >= j.Inputs {
		plan.Refold, plan.RefoldAt = NoRefold, 0
		j.Progress = FoldProgress{batch: j.Inputs} // the fold has passed every input, in their order
	}
}

// MergesFolds reports whether the job's fold task may take the results that wait behind its own. After
// a retry, a batch and the tasks that have replaced its inputs can have the same positions.
func (j *Job) MergesFolds() bool {
	isUntroubled := j.Round == 0 && j.FoldFailed == 0 && !j.Cancelled && !j.Stop.Reached
	return j.Plan != nil && isUntroubled && j.FoldAt >= j.Plan.SinglyTo
}

// refoldMark follows the ID of the job's first task in the ID of a refold task.
const refoldMark = "/again"

// RefoldID returns the ID of a refold task. first is the ID of the job's first task, and number is
// unique.
func RefoldID(first string, number uint64) string {
	return FoldID(fmt.Sprint(first, refoldMark, number))
}

// IsRefold reports whether the task is a refold task.
func (t *Task) IsRefold() bool { return t.FoldOf != "" && strings.HasPrefix(t.ID, t.FoldOf+refoldMark) }

// RecordEffects examines the successful report of a fold task, which has changed the given variables.
func (j *Job) RecordEffects(report *Complete, changed []string) {
	if j.Plan == nil {
		return
	}
	isUndeclared := func(name string) bool { return !slices.Contains(j.Guard.Variables, name) }
	writesElsewhere := report.Access != nil && slices.ContainsFunc(report.Access.Writes, func(w Write) bool { return w.Namespace != j.Fold })
	if len(report.Submits) > 0 || writesElsewhere || slices.ContainsFunc(changed, isUndeclared) {
		j.Plan.HasEffects = true
	}
}

func (p *FoldPlan) append(b []byte) []byte {
	b = wire.AppendUint(wire.AppendBool(b, p.HasEffects), p.SinglyTo)
	return wire.AppendUint(append(b, byte(p.Refold)), p.RefoldAt)
}

func readFoldPlan(r *wire.Reader) *FoldPlan {
	return &FoldPlan{HasEffects: r.Bool(), SinglyTo: r.Uint(), Refold: RefoldState(r.Byte()), RefoldAt: r.Uint()}
}
