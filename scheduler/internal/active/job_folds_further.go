package active

import (
	"iter"
	"slices"
	"strconv"

	"farm/scheduler/record"
)

// A fold task can take further results of its job besides its own, as [record.FoldPlan] explains.

// Limits of the waiting results that one fold task takes. They bound the work of its log entry, and
// the time for which its transaction holds the namespace.
const (
	maxFurtherBatches = 256
	maxFurtherInputs  = 1 << 20
)

// Further has the positions from which a fold task may take further results.
type Further struct {
	record.Span
	Stops  []uint64 // the positions at which it may stop; nil: any
	Resets bool     // it must first reset the variables
}

// FurtherOf returns the further results for a live fold task. Their span is empty if it has none.
func (p *Pipelines) FurtherOf(task *record.Task) (further Further) {
	job := p.jobs.open[task.Job]
	switch {
	case job == nil || job.Plan == nil:
		return Further{}
	case job.RefoldsWith(task):
		at, count := job.Plan.RefoldAt, job.Inputs-job.Plan.RefoldAt
		if failedTo := job.Plan.SinglyTo; at < failedTo {
			count = max((failedTo-at)/2, 1)
		}
		return Further{Span: record.Span{First: at, Count: count}, Resets: at == job.Plan.ResetAt}
	case task.IsRefold() && !job.Refolds(): // the retry of a task that the refold has skipped
		return Further{Span: record.Span{First: task.RefoldPosition(), Count: 1}}
	case !job.MergesFolds() || job.FoldTasks() != 1 || task.Depth > 0:
		return Further{}
	}
	further.First = job.FoldAt
	for len(further.Stops) < maxFurtherBatches && further.Count < maxFurtherInputs {
		b := p.jobs.rec.Get(foldKey(job.ID, further.End()))
		if b == nil {
			break
		}
		// The outcome of a task that has not succeeded can still change, and the products of a
		// position are those of the task that it names.
		entry := mustDecodeFoldEntry(b)
		batch := p.tasks.Find(entry.task)
		if entry.task != inputTaskID(job.ID, further.End()) || batch == nil || batch.State != record.Succeeded {
			break
		}
		further.Count += entry.inputs
		further.Stops = append(further.Stops, further.End())
	}
	return further
}

// OwnProducts returns the products at some positions of an open job, for its fold.
func (p *Pipelines) OwnProducts(job *record.Job, wanted record.Span) iter.Seq[record.Product] {
	return p.productsOf(job, record.Spans{wanted}, record.Span{}, isInChunks)
}

// RefusesFurther reports whether the attempt of a fold task must count for nothing, because it has
// taken further results. That is so if it has failed, and if those results no longer wait. They then
// get fold tasks of their own. A refold task that has failed takes fewer results instead.
func (p *Pipelines) RefusesFurther(task *record.Task, foldedTo uint64, verdict record.Verdict) bool {
	job := p.jobs.open[task.Job]
	if foldedTo == 0 || task.FoldOf == "" || job == nil || job.Plan == nil {
		return false
	}
	status := verdict.Report.Status
	hasFailed := status == record.Failure || status == record.Permanent || status == record.Blocked
	if task.IsRefold() {
		if !hasFailed || !job.RefoldsWith(task) {
			return false
		}
		job.Plan.SinglyTo = min(foldedTo, p.FurtherOf(task).End())
		p.jobs.Touch(job)
		return job.Plan.SinglyTo > job.Plan.RefoldAt+1
	}
	isOutdated := verdict.Succeeds() && !slices.Contains(p.FurtherOf(task).Stops, foldedTo)
	if !hasFailed && !isOutdated {
		return false
	}
	job.Plan.SinglyTo = max(job.Plan.SinglyTo, foldedTo)
	p.jobs.Touch(job)
	return true
}

// TakeFurther records that a fold task has succeeded with the further results before a position.
// RefusesFurther must have accepted them.
func (js *Jobs) TakeFurther(task *record.Task, foldedTo uint64) {
	job := js.open[task.Job]
	if foldedTo == 0 || task.FoldOf == "" || job == nil || job.Plan == nil {
		return
	}
	js.Touch(job)
	if task.IsRefold() {
		job.AdvanceRefold(task, foldedTo)
		return
	}
	task.TookFurther = true
	for job.FoldAt < foldedTo {
		job.RecordFoldedBatch(job.FoldAt)
		key := foldKey(job.ID, job.FoldAt)
		js.TakeResult(job, WaitingResult{key: key, value: js.rec.Get(key)})
		job.Folds-- // these results get no fold task
	}
}

// inputTaskID returns the ID of the task of a map that begins with the input at a position.
func inputTaskID(job string, first uint64) string { return job + "." + strconv.FormatUint(first, 10) }
