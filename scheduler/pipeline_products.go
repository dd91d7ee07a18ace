package scheduler

import (
	"fmt"
	"iter"
	"strconv"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/work/source"
	"farm/scheduler/internal/outcome"
)

// Product is what an input of an earlier job has left.
type Product struct {
	Position uint64
	Task     *TaskRecord // has the newest outcome of the input; the products of a batch share it
	Index    int         // of the input in Task
	Skip     string      // unless it is empty, the input has no result, and later stages skip it with this reason

	batch  Span // of the task with which the input was submitted, or of its part
	stored *storedOutcome
}

// storedOutcome reads the outcome of a task when it is first needed.
type storedOutcome struct {
	task *TaskRecord
	read *outcome.Outcome
}

func (s *storedOutcome) get() *outcome.Outcome {
	if s.read == nil {
		s.read = outcome.Read(s.task.Outcome)
	}
	return s.read
}

// lack reports whether an input of the task is without a result. If it was skipped, reason says why.
func (s *storedOutcome) lack(index int) (isLacking bool, reason string) {
	t := s.task
	switch {
	case t.State == Succeeded:
		return false, ""
	case !t.State.Final():
		return true, ""
	case t.verdict() == source.Skipped:
		_, reason = t.Verdict()
		return true, reason
	}
	o := s.get()
	e, hasFailed := o.Failed[index]
	isRefused := t.State == Failed && len(o.Failed) == 0 // the results of a refused report do not count
	if !hasFailed && !isRefused && (t.LargeResult != nil || len(o.Result(index)) > 0) {
		return false, ""
	}
	if !hasFailed {
		e = o.Error
	}
	if e.Kind == failureWords[source.Skipped] {
		return true, e.Message
	}
	return true, ""
}

// EarlierOf returns the earlier jobs of a live task. It returns nil unless the task has inputs of a stage.
func (p *Pipelines) EarlierOf(t *TaskRecord) []EarlierJob {
	if j := p.stageOf(t); j != nil {
		return j.Stage.Earlier
	}
	return nil
}

// stageOf returns the open job of a task that has inputs of a stage, and otherwise nil.
func (p *Pipelines) stageOf(t *TaskRecord) *Job {
	if !p.IsOpenStage(t.Job) || t.FoldOf != "" || t.Parent != "" {
		return nil
	}
	return p.jobs.open[t.Job]
}

// IsOpenStage reports whether a job is open, and has earlier jobs.
func (p *Pipelines) IsOpenStage(job string) bool {
	if len(p.holds) == 0 {
		return false
	}
	j := p.jobs.open[job]
	return j != nil && j.Stage != nil
}

// Products returns the products that a task gets from the job with an index in EarlierOf, from a position on. It ends early at
// an input whose task the farm no longer keeps.
func (p *Pipelines) Products(t *TaskRecord, index int, from uint64) iter.Seq[Product] {
	e := p.EarlierOf(t)[index]
	j := p.earlierJob(e)
	var wanted, hint Span
	switch e.Use {
	case FromEach:
		wanted, hint = t.InputSpan(), t.stageFacts().batchIn(index)
	case FromAll:
		wanted.Count = j.Inputs
	case AfterAll:
	}
	from = min(max(from, wanted.First), wanted.End())
	return p.productsOf(j, Span{First: from, Count: wanted.End() - from}, hint)
}

// firstProducer returns the task that has the first of the Products of a task, or nil.
func (p *Pipelines) firstProducer(t *TaskRecord, index int) *TaskRecord {
	for x := range p.Products(t, index, 0) {
		return x.Task
	}
	return nil
}

// productsOf returns the products at some positions of a job. hint may be the batch that has the first one.
func (p *Pipelines) productsOf(j *Job, wanted, hint Span) iter.Seq[Product] {
	return func(yield func(Product) bool) {
		var batch *storedOutcome
		var has Span
		for position := wanted.First; position < wanted.End(); position++ {
			if position >= has.End() {
				t := p.batchAt(j, position, hint)
				if t == nil {
					return
				}
				batch, has = &storedOutcome{task: t}, t.InputSpan()
			}
			if !yield(p.productAt(j, batch, has, position)) {
				return
			}
		}
	}
}

// productAt returns the product of an input in its batch, or after a failure that of its newest retry.
func (p *Pipelines) productAt(j *Job, batch *storedOutcome, has Span, position uint64) Product {
	x := Product{Position: position, Task: batch.task, Index: int(position - has.First), batch: has, stored: batch}
	isLacking, reason := batch.lack(x.Index)
	if !isLacking {
		return x
	}
	for round := j.Round; round > 0 && batch.task.State.Final(); round-- {
		id := fmt.Sprintf("%s/%d/r%d", batch.task.ID, x.Index, round)
		if has.Count == 1 {
			id = fmt.Sprintf("%s/r%d", batch.task.ID, round)
		}
		if again := p.tasks.find(id); again != nil && again.replaces(batch.task) {
			x.Task, x.Index, x.stored = again, 0, &storedOutcome{task: again}
			isLacking, reason = x.stored.lack(0)
			break
		}
	}
	switch {
	case !isLacking:
	case reason != "": // it names the first cause
		x.Skip = reason
	case x.Task.State == Cancelled:
		x.Skip = "this input was cancelled in job " + j.ID
	default: // the leader can also meet a retry that has begun since
		x.Skip = "this input has failed in job " + j.ID
	}
	return x
}

// maxBatch is the greatest number of inputs that clients put into one task.
const maxBatch = 4096

// batchAt returns the task of a map that has a position, or nil. Its ID names its first position, so the search goes backwards.
func (p *Pipelines) batchAt(j *Job, position uint64, hint Span) *TaskRecord {
	beginningAt := func(first uint64) *TaskRecord {
		t := p.tasks.find(j.ID + "." + strconv.FormatUint(first, 10))
		if t == nil || t.Job != j.ID || t.Submitted < j.Created { // an earlier job can have had the same ID
			return nil
		}
		return t
	}
	if hint.First <= position && position < hint.End() {
		if t := beginningAt(hint.First); t != nil && position < t.InputSpan().End() { // it may have been divided since
			return t
		}
	}
	for back := range min(position+1, maxBatch) {
		if t := beginningAt(position - back); t != nil {
			if position >= t.InputSpan().End() {
				return nil
			}
			return t
		}
	}
	return nil
}

// hashAfter returns a hash of sum and of all that a later stage can see of a product. It leaves out the position and the
// task, so that equal products of different jobs have the same hash.
func (x *Product) hashAfter(sum chunk.Hash) chunk.Hash {
	t, o := x.Task, x.stored.get()
	b := wire.AppendBool(sum[:], o.Discarded)
	b = wire.AppendString(b, t.Options.workKind().Stated())
	for _, form := range o.Forms(x.Index) {
		b = wire.AppendBytes(b, form)
	}
	b = wire.AppendBool(b, t.LargeResult != nil)
	if t.LargeResult != nil {
		b = wire.AppendUint(t.LargeResult.AppendTo(b), uint64(x.Index))
	}
	if files := t.OutputFiles(); files != nil {
		b = files.AppendTo(b)
	}
	sum = chunk.HashOf(b)
	if t.Options.folder() != "" { // its files are outside the farm, so each new run counts as a change
		return t.hashRunAfter(sum)
	}
	return sum
}

// hashRunAfter returns a hash of sum and of the run that has given a task its outcome. Tasks that reuse this run have the same one.
func (t *TaskRecord) hashRunAfter(sum chunk.Hash) chunk.Hash {
	id, ranAt := t.ID, t.Finished // a removed job can return with the same IDs
	if t.ReusedFrom() != "" {
		id, ranAt = t.ReusedFrom(), t.Options.Fingerprint.RanAt
	}
	return chunk.HashOf(wire.AppendInt(wire.AppendString(sum[:], id), ranAt))
}
