package active

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"

	"farm/scheduler/record"
)

// A stage is a job that names earlier jobs, and the product of an input is its result with its
// created files. A task of a stage depends on positions, and not on tasks: it needs the products of
// its own inputs. So each job of a pipeline can divide, yield and retry its batches in any way.
//
// The task looks at its earlier jobs when it becomes live. If it must wait, Timing.After names one
// thing: a live task that has one of its positions, or the end of a job. After that event it looks
// again, until one of three things happens:
//
//   - It is skipped, because none of its inputs has a product, or because a whole job has not
//     succeeded.
//   - It reuses a result. Only now does its fingerprint cover the products, so reuse goes by their
//     content.
//   - It is queued. If some inputs lack a product, its worker reports these as skipped.

// Look examines the earlier jobs for a task of the stage j. The result says whether the task is
// skipped, must wait, or has its products.
func (p *Pipelines) Look(j *record.Job, t *record.Task) (found record.StageLookup) {
	found.Skip, found.Awaits = p.lookAtWholeJobs(j)
	if found.Skip != "" || found.Awaits != "" {
		return found
	}
	// A task that can reuse a result needs the digest: the hash of the products that all inputs of
	// the stage share.
	if t.Options.Fingerprint != nil {
		if j.Stage.Digest.State == record.DigestUnwanted {
			p.ContinueDigest(j)
		}
		if j.Stage.Digest.State != record.DigestComplete {
			return record.StageLookup{Awaits: jobEndPrefix + j.ID}
		}
		found.Sum = j.Stage.Digest.Sum
	}
	p.lookAtPositions(j, t, &found)
	return found
}

// lookAtWholeJobs looks at the earlier jobs that must succeed as a whole: those whose products all
// inputs get (FromAll), and those for which the stage only waits (AfterAll). It returns the reason
// to skip a task, or the event for which the task must wait.
func (p *Pipelines) lookAtWholeJobs(j *record.Job) (skip, awaits string) {
	for _, e := range j.Stage.Earlier {
		if e.Use == record.FromEach {
			continue
		}
		switch earlier := p.earlierJob(e); {
		case earlier.Finished == 0:
			awaits = cmp.Or(awaits, jobEndPrefix+e.ID)
		case !earlier.HasSucceeded():
			return "job " + earlier.FirstCause() + " has not succeeded", ""
		}
	}
	return "", awaits
}

// digestPortion is the number of bytes that one log entry hashes for a stage. Each product counts
// as TaskMemory besides its result.
const digestPortion = 4 << 20

// ContinueDigest hashes the next digestPortion of the products that all inputs of a stage share.
func (p *Pipelines) ContinueDigest(j *record.Job) {
	p.jobs.Touch(j)
	d := &j.Stage.Digest
	d.State = record.DigestWanted
	spent := 0
	for ; d.Job < len(j.Stage.Earlier); d.Job, d.Position = d.Job+1, 0 {
		e := j.Stage.Earlier[d.Job]
		if e.Use == record.FromEach {
			continue
		}
		earlier := p.earlierJob(e)
		for x := range p.productsOf(earlier, record.Span{First: d.Position, Count: earlier.Inputs - d.Position}, record.Span{}) {
			if spent >= digestPortion && x.Position == x.Batch.First {
				return
			}
			if e.Use == record.FromAll {
				d.Sum = x.HashAfter(d.Sum)
			} else { // farm does not know what the job has changed, so each new run counts
				d.Sum = x.Task.HashRunAfter(d.Sum)
			}
			d.Position++
			spent += record.TaskMemory + len(x.Task.Outcome)/int(x.Batch.Count)
		}
		d.EndJob(e, earlier)
	}
	d.State = record.DigestComplete
}

// lookAtPositions looks at the earlier jobs from which each input gets the product at its own
// position (FromEach).
func (p *Pipelines) lookAtPositions(j *record.Job, t *record.Task, found *record.StageLookup) {
	own := t.InputSpan()
	var skips []string // by the index of the input; nil while none is skipped
	for i, e := range j.Stage.Earlier {
		if e.Use != record.FromEach {
			break // they come first
		}
		earlier := p.earlierJob(e)
		found.Facts.Batches = append(found.Facts.Batches, record.Span{})
		var last *record.Task
		for x := range p.productsOf(earlier, own, j.Stage.LastBatch[i]) {
			j.Stage.LastBatch[i] = x.Batch
			if x.Task != last {
				last = x.Task
				found.Cost += record.TaskMemory
			}
			if x.Position == own.First {
				found.Facts.Batches[i] = x.Batch
				found.EnterWith(&x, earlier, j)
			}
			switch {
			case !x.Task.State.Final():
				found.Awaits = x.Task.ID // the last one is likely to end last, so the task seldom looks in vain
			case x.Skip != "":
				if skips == nil {
					skips = make([]string, own.Count)
				}
				skips[x.Position-own.First] = cmp.Or(skips[x.Position-own.First], x.Skip)
			case t.Options.Fingerprint != nil:
				found.Sum = x.HashAfter(found.Sum)
			}
		}
	}
	// The whole task is skipped only if all its inputs are, and for the same reason.
	hasOneReason := len(slices.Compact(skips)) == 1
	if found.Awaits == "" && hasOneReason {
		found.Skip = skips[0]
	}
}

// InputsAllowed checks that a client's submission to a stage has positions that the earlier jobs
// have too. j can be nil.
func (p *Pipelines) InputsAllowed(j *record.Job, c *record.Submit) record.Result {
	if j == nil || j.Stage == nil || j.Finished != 0 {
		return record.Result{Code: record.OK}
	}
	span := c.MapSpan()
	if span.Count == 0 || span.Count > maxBatch || c.Kind != record.Run || len(c.Options.After) > 0 {
		return record.Refuse(record.Invalid, "job %s has earlier jobs, so it takes only the tasks of a map", j.ID)
	}
	if paired := p.pairedJob(j); paired != nil && span.End() > paired.Inputs {
		return record.Refuse(record.Conflict, "job %s takes its inputs from job %s, which has only %d", j.ID, paired.ID, paired.Inputs)
	}
	return record.Result{Code: record.OK}
}

// SealAllowed checks that a stage has all inputs of its earlier jobs.
func (p *Pipelines) SealAllowed(j *record.Job) record.Result {
	if paired := p.pairedJob(j); paired != nil && j.Inputs != paired.Inputs {
		return record.Refuse(record.Conflict, "job %s has %d inputs, but it takes them from job %s, which has %d", j.ID, j.Inputs, paired.ID, paired.Inputs)
	}
	return record.Result{Code: record.OK}
}

// pairedJob returns the first earlier job that an open job uses with FromEach, or nil.
func (p *Pipelines) pairedJob(j *record.Job) *record.Job {
	for _, e := range j.EarlierJobs() {
		if e.Use == record.FromEach {
			return p.earlierJob(e)
		}
	}
	return nil
}

// StageOf returns the open job of a task that has inputs of a stage, and otherwise nil.
func (p *Pipelines) StageOf(t *record.Task) *record.Job {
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

// EarlierOf returns the earlier jobs of a live task. It returns nil unless the task has inputs of a
// stage.
func (p *Pipelines) EarlierOf(t *record.Task) []record.EarlierJob {
	if j := p.StageOf(t); j != nil {
		return j.Stage.Earlier
	}
	return nil
}

// DescribeWait returns the words that follow "waits for" in the description of a task of a stage.
func (p *Pipelines) DescribeWait(t *record.Task) string {
	if _, task := p.awaitedJob(t); task != "" {
		return p.DescribeJobWait(t) + ", where task " + task + " has not ended"
	}
	return p.DescribeJobWait(t)
}

// DescribeJobWait is DescribeWait without the task, so that the tasks of a stage share the text.
func (p *Pipelines) DescribeJobWait(t *record.Task) string {
	job, _ := p.awaitedJob(t)
	if job == t.Job {
		return "a comparison of the results of its earlier jobs"
	}
	return "job " + job
}

// awaitedJob returns the job for which a task of a stage waits, and the task there, unless it waits
// for the whole job. The job is its own while that computes its digest. Both are empty for other
// tasks.
func (p *Pipelines) awaitedJob(t *record.Task) (job, task string) {
	awaited := t.Awaits()
	if len(awaited) == 0 || p.StageOf(t) == nil {
		return "", ""
	}
	if job, isWhole := strings.CutPrefix(awaited[0], jobEndPrefix); isWhole {
		return job, ""
	}
	return jobOfInput(awaited[0]), awaited[0]
}

// Products returns the products that a task gets from the job with an index in EarlierOf, from a
// position on. It ends early at an input whose task the farm no longer keeps.
func (p *Pipelines) Products(t *record.Task, index int, from uint64) iter.Seq[record.Product] {
	e := p.EarlierOf(t)[index]
	j := p.earlierJob(e)
	var wanted, hint record.Span
	switch e.Use {
	case record.FromEach:
		wanted, hint = t.InputSpan(), t.StageFacts().BatchIn(index)
	case record.FromAll:
		wanted.Count = j.Inputs
	case record.AfterAll:
	}
	from = min(max(from, wanted.First), wanted.End())
	return p.productsOf(j, record.Span{First: from, Count: wanted.End() - from}, hint)
}

// FirstProducer returns the task that has the first of the Products of a task, or nil.
func (p *Pipelines) FirstProducer(t *record.Task, index int) *record.Task {
	for x := range p.Products(t, index, 0) {
		return x.Task
	}
	return nil
}

// productsOf returns the products at some positions of a job. hint may be the batch that has the
// first one.
func (p *Pipelines) productsOf(j *record.Job, wanted, hint record.Span) iter.Seq[record.Product] {
	return func(yield func(record.Product) bool) {
		var batch *record.StoredOutcome
		var has record.Span
		for position := wanted.First; position < wanted.End(); position++ {
			if position >= has.End() {
				t := p.batchAt(j, position, hint)
				if t == nil {
					return
				}
				batch, has = &record.StoredOutcome{Task: t}, t.InputSpan()
			}
			if !yield(p.productAt(j, batch, has, position)) {
				return
			}
		}
	}
}

// maxBatch is the greatest number of inputs that clients put into one task.
const maxBatch = 4096

// batchAt returns the task of a map that has a position, or nil. Its ID names its first position,
// so the search goes backwards.
func (p *Pipelines) batchAt(j *record.Job, position uint64, hint record.Span) *record.Task {
	beginningAt := func(first uint64) *record.Task {
		t := p.tasks.Find(j.ID + "." + strconv.FormatUint(first, 10))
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

// productAt returns the product of an input in its batch, or after a failure that of its newest
// retry.
func (p *Pipelines) productAt(j *record.Job, batch *record.StoredOutcome, has record.Span, position uint64) record.Product {
	x := record.Product{Position: position, Task: batch.Task, Index: int(position - has.First), Batch: has, Stored: batch}
	isLacking, reason := batch.Lack(x.Index)
	if !isLacking {
		return x
	}
	// Retry number 2 of the job gives input 3 of the batch "j.0" the task "j.0/3/r2". A batch with
	// one input gets "j.0/r2". The newest retry counts.
	for round := j.Round; round > 0 && batch.Task.State.Final(); round-- {
		id := fmt.Sprintf("%s/%d/r%d", batch.Task.ID, x.Index, round)
		if has.Count == 1 {
			id = fmt.Sprintf("%s/r%d", batch.Task.ID, round)
		}
		if again := p.tasks.Find(id); again != nil && again.Replaces(batch.Task) {
			x.Task, x.Index, x.Stored = again, 0, &record.StoredOutcome{Task: again}
			isLacking, reason = x.Stored.Lack(0)
			break
		}
	}
	switch {
	case !isLacking:
	case reason != "": // it names the first cause
		x.Skip = reason
	case x.Task.State == record.Cancelled:
		x.Skip = "this input was cancelled in job " + j.ID
	default: // the leader can also meet a retry that has begun since
		x.Skip = "this input has failed in job " + j.ID
	}
	return x
}
