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
// chain of refold tasks resets the variables, and takes all results from the first position on. If
// such a task fails, it takes half as many results, until it has only the one that is to blame. That
// task fails for good, and the next one continues behind it.

// FoldPlan is the state of an ordered fold that takes results by their positions.
type FoldPlan struct {
	// HasEffects is set if the fold has done more than change the variables that it declares. Folding
	// the results again would repeat that.
	HasEffects bool
	// SinglyTo is the position up to which a task with further results has failed. The results before
	// it get fold tasks of their own, or refold tasks with ever fewer results.
	SinglyTo uint64
	Refold   RefoldState
	RefoldAt uint64 // position of the next result for a refold task
	ResetAt  uint64 // position of the refold task that resets the variables; all earlier ones have failed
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
func (p *FoldPlan) StartOver() { *p = FoldPlan{HasEffects: p.HasEffects, Refold: RefoldDue} }

// NeedsRefoldTask reports whether the time for the job's next refold task has come.
func (j *Job) NeedsRefoldTask() bool {
	hasEndedTasks := j.Sealed && j.Succeeded+j.Failed == j.Total && j.Folded+j.FoldFailed == j.Folds
	return j.Refolds() && j.Plan.Refold == RefoldDue && hasEndedTasks && !j.Cancelled && !j.Stop.Reached
}

// RefoldsWith reports whether a task is the one with which the job's refold continues.
func (j *Job) RefoldsWith(task *Task) bool {
	return j.Plan != nil && j.Plan.Refold == RefoldRunning && task.IsRefold() && task.RefoldPosition() == j.Plan.RefoldAt
}

// AdvanceRefold records the success of a refold task that has come to a position.
func (j *Job) AdvanceRefold(task *Task, position uint64) {
	plan := j.Plan
	if !j.RefoldsWith(task) {
		// Either a further retry has made the job start over, or the task has failed earlier, and has
		// now folded its result behind the others.
		j.Progress.OutOfOrder = true
		return
	}
	plan.Refold, plan.RefoldAt = RefoldDue, position
	if position >= j.Inputs {
		plan.Refold, plan.RefoldAt = NoRefold, 0
		j.Progress = FoldProgress{batch: j.Inputs} // the fold has passed every input, in their order
	}
}

// SkipFailedRefold lets a refold continue behind a task that has failed for its only result.
func (j *Job) SkipFailedRefold(task *Task) {
	if task.State != Failed || !j.RefoldsWith(task) || j.Plan.SinglyTo != j.Plan.RefoldAt+1 || j.FoldFailed >= MaxVainFolds {
		return
	}
	if j.Plan.ResetAt == j.Plan.RefoldAt {
		j.Plan.ResetAt++
	}
	j.AdvanceRefold(task, j.Plan.RefoldAt+1)
}

// MergesFolds reports whether the job's fold task may take the results that wait behind its own. After
// a retry, a batch and the tasks that have replaced its inputs can have the same positions.
func (j *Job) MergesFolds() bool {
	isUntroubled := j.Round == 0 && j.FoldFailed == 0 && !j.Cancelled && !j.Stop.Reached
	return j.Plan != nil && isUntroubled && j.FoldAt >= j.Plan.SinglyTo
}

// refoldMark follows the ID of the job's first task in the ID of a refold task.
const refoldMark = "/again"

// RefoldID returns the ID of a refold task that begins at a position, such as "j.0/again17at500/fold".
// first is the ID of the job's first task, and number is unique.
func RefoldID(first string, number, position uint64) string {
	return FoldID(fmt.Sprintf("%s%s%dat%d", first, refoldMark, number, position))
}

// RefoldPosition returns the position at which a refold task begins.
func (t *Task) RefoldPosition() (position uint64) {
	var number uint64
	_, _ = fmt.Sscanf(strings.TrimPrefix(t.ID, t.FoldOf+refoldMark), "%dat%d", &number, &position) // RefoldID has made the ID
	return position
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
	b = wire.AppendUint(append(b, byte(p.Refold)), p.RefoldAt)
	if p.ResetAt > 0 {
		b = wire.AppendUint(b, p.ResetAt)
	}
	return b
}

func readFoldPlan(r *wire.Reader) *FoldPlan {
	p := &FoldPlan{HasEffects: r.Bool(), SinglyTo: r.Uint(), Refold: RefoldState(r.Byte()), RefoldAt: r.Uint()}
	if hasMore(r) {
		p.ResetAt = r.Uint()
	}
	return p
}
