package active

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/scheduler/record"
)

// A stage is a job that names earlier jobs, and the product of an input is its result with its
// created files. A stage uses each earlier job in one of three ways:
//
//	FromEach   each input gets the product at its own position, or those of its members
//	FromAll    each input gets all products
//	AfterAll   the stage only waits for the success of the job
//
// Each task of a job has a batch of consecutive inputs. A task of a stage depends on positions, and
// not on tasks, so each job can divide and retry its batches in any way.
//
// The task looks at its earlier jobs when it becomes live. If it must wait, Timing.After names one
// thing: a live task that has one of its positions, or the end of a job. After that event it looks
// again, until one of three things happens:
//
//   - It is skipped, because none of its inputs has a product, or because a whole job has not
//     succeeded.
//   - It reuses the result of an earlier task with the same fingerprint. That fingerprint includes
//     a hash of the products, so it is complete only now.
//   - It is queued. If some inputs lack a product, its worker reports these as skipped.

// Look examines the earlier jobs for a task of a stage. The result says whether the task is
// skipped, must wait, or has its products.
func (p *Pipelines) Look(job *record.Job, task *record.Task) (found record.StageLookup) {
	found.Skip, found.Awaits = p.checkWholeJobs(job)
	if found.Skip != "" || found.Awaits != "" {
		return found
	}
	found.Refusal = p.explainUnevenFiles(job, task)
	if found.Refusal != "" {
		return found
	}
	// A task that can reuse a result needs the digest: the hash of the products that all inputs of
	// the stage share.
	if task.Options.Fingerprint != nil {
		if job.Stage.Digest.State == record.DigestUnwanted {
			p.ContinueDigest(job)
		}
		if job.Stage.Digest.State != record.DigestComplete {
			return record.StageLookup{Awaits: jobEndPrefix + job.ID}
		}
		found.Sum = job.Stage.Digest.Sum
	}
	p.checkPositions(job, task, &found)
	return found
}

// checkWholeJobs examines the earlier jobs that must succeed as a whole (FromAll and AfterAll). It
// returns the reason to skip a task, or the event for which the task must wait. Both are empty if
// all these jobs have succeeded.
func (p *Pipelines) checkWholeJobs(job *record.Job) (skip, awaits string) {
	for _, ref := range job.Stage.Earlier {
		if ref.Use == record.FromEach {
			continue
		}
		switch earlier := p.earlierJob(ref); {
		case isOpen(earlier):
			awaits = cmp.Or(awaits, jobEndPrefix+ref.ID)
		case !earlier.HasSucceeded():
			return "job " + earlier.FirstCause() + " has not succeeded", ""
		}
	}
	return "", awaits
}

// explainUnevenFiles returns the reason why a task cannot have the files of an earlier stage, or "".
// The run that makes a stage uneven ends before any task gets its product. So at least that task
// fails, and no total follows.
func (p *Pipelines) explainUnevenFiles(job *record.Job, task *record.Task) string {
	if !task.Options.WorkKind().Has(kinds.Bundles) {
		return ""
	}
	for _, earlier := range p.Followed(job) {
		if stage := earlier.Stage; stage != nil && stage.Treatment.IsUneven {
			return fmt.Sprintf("job %s has changed or removed its received files for some inputs, such as %q, and left them alone for others. "+
				"Those would be missing here: repeat the pipeline with --pass-files for that stage", earlier.ID, stage.Treatment.ChangedFile)
		}
	}
	return ""
}

// digestPortion is the number of bytes that one log entry hashes for a stage. Each product counts
// as TaskMemory besides its result.
const digestPortion = 4 << 20

// ContinueDigest hashes the next digestPortion of the products that all inputs of a stage share.
func (p *Pipelines) ContinueDigest(job *record.Job) {
	p.jobs.Touch(job)
	digest := &job.Stage.Digest
	digest.State = record.DigestWanted
	spentBytes := 0
	// digest.Job is the index of the next earlier job, and digest.Position that of its next input.
	for ; digest.Job < len(job.Stage.Earlier); digest.Job, digest.Position = digest.Job+1, 0 {
		ref := job.Stage.Earlier[digest.Job]
		if ref.Use == record.FromEach {
			continue
		}
		earlier := p.earlierJob(ref)
		remaining := record.Spans{{First: digest.Position, Count: earlier.Inputs - digest.Position}}
		var noHint record.Span
		for product := range p.productsOf(earlier, remaining, noHint, nil) {
			// A portion ends only between two batches, so that each batch is decoded once.
			if beginsBatch := product.Position == product.Batch.First; beginsBatch && spentBytes >= digestPortion {
				return
			}
			if ref.Use == record.FromAll {
				digest.Sum = product.HashAfter(digest.Sum)
			} else { // with AfterAll, farm does not know what the job has changed, so each new run counts
				digest.Sum = product.Task.HashRunAfter(digest.Sum)
			}
			digest.Position++
			spentBytes += record.TaskMemory + len(product.Task.Outcome)/int(product.Batch.Count)
		}
		digest.EndJob(ref, earlier)
	}
	digest.State = record.DigestComplete
}

// checkPositions examines the earlier jobs from which each input of a task gets the product at its
// own position or those of its members (FromEach), and completes the result of Look.
func (p *Pipelines) checkPositions(job *record.Job, task *record.Task, found *record.StageLookup) {
	inputs := task.InputSpan()
	// All products of such a batch have the same effect below, so one can stand for them.
	isUniform := func(batch *record.Task) bool {
		return !batch.State.Final() || (batch.State == record.Succeeded && task.Options.Fingerprint == nil)
	}
	var skipReasons []string // by the index of the input; nil while none is skipped
	for i, ref := range job.Stage.Earlier {
		if ref.Use != record.FromEach {
			break // the jobs with FromEach come first
		}
		earlier := p.earlierJob(ref)
		// LastBatch and Facts.Batches remember the batches that were found, as hints for later
		// searches.
		found.Facts.Batches = append(found.Facts.Batches, record.Span{})
		var lastProducer *record.Task
		sources := task.SourcesIn(i)
		for product := range p.productsOf(earlier, sources, job.Stage.LastBatch[i], isUniform) {
			job.Stage.LastBatch[i] = product.Batch
			if product.Task != lastProducer { // each task that was read counts for the work budget
				lastProducer = product.Task
				found.Cost += record.TaskMemory
			}
			var index uint64 // of the input that needs the product
			if job.Stage.Shape == record.Paired {
				index = product.Position - inputs.First
			}
			if product.Position == sources[0].First {
				found.Facts.Batches[i] = product.Batch
				found.InheritOrder(&product, earlier, job) // the task keeps this input's place in the queue
			}
			switch {
			case !product.Task.State.Final():
				// The last live task is likely to end last, so the task seldom looks again in vain.
				found.Awaits = product.Task.ID
			case product.Skip != "":
				if skipReasons == nil {
					skipReasons = make([]string, inputs.Count)
				}
				if job.Stage.Shape == record.Grouped {
					product.Skip = fmt.Sprintf("the group lacks input %d of job %s: %s", product.Position, ref.ID, product.Skip)
				}
				skipReasons[index] = cmp.Or(skipReasons[index], product.Skip)
			case task.Options.Fingerprint != nil:
				found.Sum = product.HashAfter(found.Sum)
			}
		}
		if job.Stage.Shape == record.Grouped { // marks the end of this job's members
			found.Sum = chunk.HashOf(found.Sum[:])
		}
	}
	// The whole task is skipped only if all its inputs are, and for the same reason.
	hasOneReason := len(slices.Compact(skipReasons)) == 1
	if found.Awaits == "" && hasOneReason {
		found.Skip = skipReasons[0]
	}
}

// InputsAllowed checks that a client's submission to a stage has positions that the earlier jobs
// have too. The job can be nil.
func (p *Pipelines) InputsAllowed(job *record.Job, cmd *record.Submit) record.Result {
	if job == nil || job.Stage == nil || !isOpen(job) {
		return record.Result{Code: record.OK}
	}
	span := cmd.MapSpan()
	isBatch := span.Count > 0 && span.Count <= maxBatch && cmd.Kind == record.Run
	if !isBatch || len(cmd.Options.After) > 0 {
		return record.Refuse(record.Invalid, "job %s has earlier jobs, so it takes only the tasks of a map", job.ID)
	}
	if paired := p.pairedJob(job); paired != nil && span.End() > paired.Inputs {
		return record.Refuse(record.Conflict, "job %s takes its inputs from job %s, which has only %d", job.ID, paired.ID, paired.Inputs)
	}
	if !p.areMembers(job.Stage, cmd) {
		return record.Refuse(record.Invalid, "task %s does not name the right inputs of the earlier jobs of job %s", cmd.ID, job.ID)
	}
	return record.Result{Code: record.OK}
}

// areMembers reports whether the members of a submission suit the shape of its stage.
func (p *Pipelines) areMembers(stage *record.JobStage, cmd *record.Submit) bool {
	members := cmd.Options.Members()
	if stage.Shape == record.Paired {
		return members == nil
	}
	if cmd.MapSpan().Count > 1 || members.SpanCount() > record.MaxMemberSpans {
		return false
	}
	for _, ref := range stage.Earlier {
		if ref.Use != record.FromEach {
			break
		}
		if len(members) == 0 || !members[0].AreMembers(stage.Shape, p.earlierJob(ref).Inputs) {
			return false
		}
		members = members[1:]
	}
	return len(members) == 0
}

// SealAllowed checks that a stage whose client has submitted all inputs has one for each input of
// its earlier jobs with FromEach.
func (p *Pipelines) SealAllowed(job *record.Job) record.Result {
	if paired := p.pairedJob(job); paired != nil && job.Inputs != paired.Inputs {
		return record.Refuse(record.Conflict, "job %s has %d inputs, but it takes them from job %s, which has %d", job.ID, job.Inputs, paired.ID, paired.Inputs)
	}
	return record.Result{Code: record.OK}
}

// pairedJob returns the first earlier job whose inputs an open job has too, or nil.
func (p *Pipelines) pairedJob(job *record.Job) *record.Job {
	for _, ref := range job.EarlierJobs() {
		if ref.Use == record.FromEach && job.Stage.Shape == record.Paired {
			return p.earlierJob(ref)
		}
	}
	return nil
}

// StageOf returns the open job of a task that has inputs of a stage, and otherwise nil.
func (p *Pipelines) StageOf(task *record.Task) *record.Job {
	if !p.IsOpenStage(task.Job) || task.FoldOf != "" || task.Parent != "" {
		return nil
	}
	return p.jobs.open[task.Job]
}

// IsOpenStage reports whether a job is open, and has earlier jobs.
func (p *Pipelines) IsOpenStage(id string) bool {
	if len(p.holds) == 0 { // each open stage holds its earlier jobs, so there is none
		return false
	}
	job := p.jobs.open[id]
	return job != nil && job.Stage != nil
}

// EarlierOf returns the earlier jobs of a live task. It returns nil unless the task has inputs of a
// stage.
func (p *Pipelines) EarlierOf(task *record.Task) []record.EarlierJob {
	if job := p.StageOf(task); job != nil {
		return job.Stage.Earlier
	}
	return nil
}

// DescribeWait returns the words that follow "waits for" in the description of a task of a stage.
func (p *Pipelines) DescribeWait(task *record.Task) string {
	if _, awaited := p.awaitedJob(task); awaited != "" {
		return p.DescribeJobWait(task) + ", where task " + awaited + " has not ended"
	}
	return p.DescribeJobWait(task)
}

// DescribeJobWait is DescribeWait without the task, so that the tasks of a stage share the text.
func (p *Pipelines) DescribeJobWait(task *record.Task) string {
	job, _ := p.awaitedJob(task)
	if job == task.Job {
		return "a comparison of the results of its earlier jobs"
	}
	return "job " + job
}

// awaitedJob returns the job for which a task of a stage waits. That is its own job while that
// computes its digest. taskID is the awaited task in that job, or empty if the task waits for the
// whole job. Both are empty for other tasks.
func (p *Pipelines) awaitedJob(task *record.Task) (jobID, taskID string) {
	awaited := task.Awaits()
	if len(awaited) == 0 || p.StageOf(task) == nil {
		return "", ""
	}
	if jobID, isWhole := strings.CutPrefix(awaited[0], jobEndPrefix); isWhole {
		return jobID, ""
	}
	return jobOfInput(awaited[0]), awaited[0]
}

// Products returns the products that a task gets from the job with an index in EarlierOf, from a
// position on. It ends early at an input whose task the farm no longer keeps. One product
// stands for all those of a successful batch whose results are in chunks.
func (p *Pipelines) Products(task *record.Task, index int, from uint64) iter.Seq[record.Product] {
	ref := p.EarlierOf(task)[index]
	earlier := p.earlierJob(ref)
	var wanted record.Spans // it stays empty for AfterAll
	switch ref.Use {
	case record.FromEach:
		wanted = task.SourcesIn(index)
	case record.FromAll:
		wanted = record.Spans{{Count: earlier.Inputs}}
	}
	return p.productsOf(earlier, wanted.From(from), task.StageFacts().BatchIn(index), isInChunks)
}

func isInChunks(batch *record.Task) bool {
	return batch.State == record.Succeeded && batch.LargeResult != nil
}

// FirstProducer returns the task that has the first of the Products of a task, or nil.
func (p *Pipelines) FirstProducer(task *record.Task, index int) *record.Task {
	for product := range p.Products(task, index, 0) {
		return product.Task
	}
	return nil
}

// productsOf returns the products at the wanted positions of a job. It ends early if a batch is
// missing. The hint is a guess at a batch near the first position, and can be empty or wrong.
// If isWhole reports true for a batch, one product stands for the following ones too. It can be nil.
func (p *Pipelines) productsOf(job *record.Job, wanted record.Spans, hint record.Span, isWhole func(*record.Task) bool) iter.Seq[record.Product] {
	return func(yield func(record.Product) bool) {
		var batch *record.StoredOutcome
		batchSpan := hint
		for _, span := range wanted {
			for position := span.First; position < span.End(); position++ {
				if batch == nil || position >= batchSpan.End() {
					task := p.batchAt(job, position, batchSpan)
					if task == nil {
						return
					}
					batch, batchSpan = &record.StoredOutcome{Task: task}, task.InputSpan()
				}
				product := p.productAt(job, batch, batchSpan, position)
				if isWhole != nil && isWhole(batch.Task) {
					product.Following = min(batchSpan.End(), span.End()) - position - 1
				}
				if !yield(product) {
					return
				}
				position += product.Following
			}
		}
	}
}

// maxBatch is the greatest number of inputs that clients put into one task.
const maxBatch = 65_536

// batchAt returns the task of a map whose batch has a position, or nil. The ID of such a task is
// "<job>.<first position>". So batchAt tries the IDs from that position downwards, which is quick for
// small batches. In turn it goes from batch to batch, which is quick for large ones. That way begins
// at the hint if it lies before the position, and otherwise at the first batch.
func (p *Pipelines) batchAt(job *record.Job, position uint64, hint record.Span) *record.Task {
	beginningAt := func(first uint64) *record.Task {
		task := p.tasks.Find(inputTaskID(job.ID, first))
		if task == nil || task.Job != job.ID || task.Submitted < job.Created { // an older job can have had the same ID
			return nil
		}
		return task
	}
	var next uint64 // where the next batch of that way begins; beyond the position if the way has ended
	if hint.First <= position {
		next = hint.First
	}
	for distance := range min(position+1, maxBatch) {
		if task := beginningAt(position - distance); task != nil {
			if position >= task.InputSpan().End() {
				return nil
			}
			return task
		}
		if next > position {
			continue
		}
		task := beginningAt(next)
		switch {
		case task == nil:
			next = position + 1
		case position < task.InputSpan().End():
			return task
		default:
			next = task.InputSpan().End()
		}
	}
	return nil
}

// productAt returns the product of an input in its batch, or after a failure that of its newest
// retry.
func (p *Pipelines) productAt(job *record.Job, batch *record.StoredOutcome, batchSpan record.Span, position uint64) record.Product {
	product := record.Product{Position: position, Task: batch.Task, Index: int(position - batchSpan.First), Batch: batchSpan, Stored: batch}
	lacksResult, skipReason := batch.LacksResult(product.Index)
	if !lacksResult {
		return product
	}
	if retry := p.newestRetry(job, batch.Task, batchSpan, product.Index); retry != nil {
		product.Task = retry
		product.Index = 0 // a retry has only this input
		product.Stored = &record.StoredOutcome{Task: retry}
		lacksResult, skipReason = product.Stored.LacksResult(product.Index)
		if !lacksResult {
			return product
		}
	}
	switch {
	case skipReason != "": // this job has skipped the input too, and the reason names the first cause
		product.Skip = skipReason
	case product.Task.State == record.Cancelled:
		product.Skip = "this input was cancelled in job " + job.ID
	default: // the task has failed, or is still live, which the caller can see in product.Task
		product.Skip = "this input has failed in job " + job.ID
	}
	return product
}

// newestRetry returns the newest task with which a retry of the job has replaced the input with an
// index in a batch, or nil. Retry number 2 gives input 3 of the batch "j.0" the task "j.0/3/r2". A
// batch with one input gets "j.0/r2".
func (p *Pipelines) newestRetry(job *record.Job, batch *record.Task, batchSpan record.Span, index int) *record.Task {
	if !batch.State.Final() {
		return nil
	}
	for round := job.Round; round > 0; round-- {
		id := fmt.Sprintf("%s/%d/r%d", batch.ID, index, round)
		if batchSpan.Count == 1 {
			id = fmt.Sprintf("%s/r%d", batch.ID, round)
		}
		if retry := p.tasks.Find(id); retry != nil && retry.Replaces(batch) {
			return retry
		}
	}
	return nil
}
