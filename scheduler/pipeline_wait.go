package scheduler

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/work/source"
	"farm/scheduler/internal/outcome"
)

// A task of a stage depends on positions, and not on tasks: it needs the products of its own inputs. So each job of a pipeline
// can divide, yield and retry its batches in any way.
//
// The task looks at its earlier jobs when it becomes live. If it must wait, Timing.After names one thing: a live task that has
// one of its positions, or the end of a job. After that event it looks again, until one of three things happens:
//
//   - It is skipped, because none of its inputs has a product, or because a whole job has not succeeded.
//   - It reuses a result. Only now does its fingerprint cover the products, so reuse goes by their content.
//   - It is queued. If some inputs lack a product, its worker reports these as skipped.

// jobEndPrefix begins the name of the event that a job has ended, or has completed its digest. No task has a space in its ID.
const jobEndPrefix = "job "

// jobEndWaiters is the number of tasks that learn of such an event in one step. MaxDependents does not limit their number.
const jobEndWaiters = 256

// stageFacts is what a task of a stage has found. It is replaced, and never changed.
type stageFacts struct {
	entered uint64 // Order of the task with which its first input has entered the pipeline, or 0
	batches []Span // for each job of FromEach: the task that has its first position, so that the leader need not search
	// covers tells that the fingerprint covers the products. plain is the hash that it had before.
	covers bool
	plain  chunk.Hash
	// skipped is the number of skipped inputs in a task that has failed. onlySkipped tells that no other input has failed.
	skipped     uint64
	onlySkipped bool
}

func (f *stageFacts) append(b []byte) []byte {
	b = wire.AppendBool(Spans(f.batches).append(wire.AppendUint(b, f.entered)), f.covers)
	if f.covers {
		b = wire.AppendBytes(b, f.plain[:])
	}
	return wire.AppendBool(wire.AppendUint(b, f.skipped), f.onlySkipped)
}

func readStageFacts(r *wire.Reader) stageFacts {
	f := stageFacts{entered: r.Uint(), batches: readSpans(r), covers: r.Bool()}
	if f.covers {
		f.plain = readHash(r)
	}
	f.skipped, f.onlySkipped = r.Uint(), r.Bool()
	return f
}

func (f stageFacts) batchIn(index int) Span {
	if index >= len(f.batches) {
		return Span{}
	}
	return f.batches[index]
}

func (t *TaskRecord) stageFacts() stageFacts {
	if t.Options == nil || t.Options.remarks.get().stage == nil {
		return stageFacts{}
	}
	return *t.Options.remarks.stage
}

// IsOfStage reports whether a task has inputs of a stage.
func (t *TaskRecord) IsOfStage() bool {
	return t.Options != nil && t.Options.remarks.get().stage != nil
}

// OnlySkipped reports whether a task has failed only because earlier jobs lack results. That is no failure of its own.
func (t *TaskRecord) OnlySkipped() bool { return t.State == Failed && t.stageFacts().onlySkipped }

// WasSkipped reports whether a task has failed without an attempt at any of its inputs, because earlier jobs lack results.
func (t *TaskRecord) WasSkipped() bool { return t.verdict() == source.Skipped }

// inputsAllowed checks that a client's submission to a stage has positions that the earlier jobs have too. j can be nil.
func (p *Pipelines) inputsAllowed(j *Job, c *Submit) Result {
	if j == nil || j.Stage == nil || j.Finished != 0 {
		return Result{Code: OK}
	}
	span := c.mapSpan()
	if span.Count == 0 || span.Count > maxBatch || c.Kind != Run || len(c.Options.After) > 0 {
		return refuse(Invalid, "job %s has earlier jobs, so it takes only the tasks of a map", j.ID)
	}
	if paired := p.pairedJob(j); paired != nil && span.End() > paired.Inputs {
		return refuse(Conflict, "job %s takes its inputs from job %s, which has only %d", j.ID, paired.ID, paired.Inputs)
	}
	return Result{Code: OK}
}

// sealAllowed checks that a stage has all inputs of its earlier jobs.
func (p *Pipelines) sealAllowed(j *Job) Result {
	if paired := p.pairedJob(j); paired != nil && j.Inputs != paired.Inputs {
		return refuse(Conflict, "job %s has %d inputs, but it takes them from job %s, which has %d", j.ID, j.Inputs, paired.ID, paired.Inputs)
	}
	return Result{Code: OK}
}

// pairedJob returns the first job of an open one's FromEach, or nil.
func (p *Pipelines) pairedJob(j *Job) *Job {
	for _, e := range j.earlierJobs() {
		if e.Use == FromEach {
			return p.earlierJob(e)
		}
	}
	return nil
}

// awaitsEarlier lets a queued task of a stage look at its earlier jobs. It returns false if the task can go on to a worker, as
// all other tasks can.
func (s *State) awaitsEarlier(t *TaskRecord) bool {
	j := s.Pipelines.stageOf(t)
	if j == nil {
		return false
	}
	t.forgetProducts()
	s.dependencies.await(t, "")
	s.touch(t)
	found := s.Pipelines.look(j, t)
	s.entry.spent[informing] += found.cost
	if j.wantsDigest() {
		s.folding[j.ID] = true // Advance continues it
	}
	switch {
	case found.skip != "":
		s.fail(t, source.Skipped, found.skip)
		return true
	case found.awaits != "":
		s.dependencies.await(t, found.awaits)
		s.startWaiting(t)
		return true
	}
	t.takeProducts(&found)
	if t.Options.Fingerprint == nil {
		return false
	}
	earlier := s.reusableFor(&Submit{Job: t.Job, Options: t.Options})
	if earlier == nil {
		s.jobs.applyFingerprint(t, s.Level)
		return false
	}
	s.blobs.keepOutputFiles(t, earlier.OutputFiles(), !t.Options.Fingerprint.KeepsFiles, s.Clock)
	s.jobs.passResult(earlier, t, s.Level)
	s.finish(t, Succeeded, bytes.Clone(earlier.Outcome))
	return true
}

// await makes one event the only dependency of a live task that does not wait. An empty name leaves none.
func (d *dependencies) await(t *TaskRecord, name string) {
	d.add(t, -1)
	o := t.options()
	o.After, o.AfterWhen, o.endStates = nil, 0, ""
	if name != "" {
		o.After, o.AfterWhen, o.endStates = []string{name}, AllFinished, string([]byte{stillLive})
	}
	d.add(t, 1)
}

// AwaitedJob returns the job for which a task of a stage waits, and the task there, unless it waits for the whole job. The job
// is its own while that computes its digest. Both are empty for other tasks.
func (p *Pipelines) AwaitedJob(t *TaskRecord) (job, task string) {
	awaited := t.Awaits()
	if len(awaited) == 0 || p.stageOf(t) == nil {
		return "", ""
	}
	if job, isWhole := strings.CutPrefix(awaited[0], jobEndPrefix); isWhole {
		return job, ""
	}
	return jobOfInput(awaited[0]), awaited[0]
}

func (p *Pipelines) describeWait(t *TaskRecord) string {
	if _, task := p.AwaitedJob(t); task != "" {
		return p.describeJobWait(t) + ", where task " + task + " has not ended"
	}
	return p.describeJobWait(t)
}

// describeJobWait is describeWait without the task, so that the tasks of a stage share the text.
func (p *Pipelines) describeJobWait(t *TaskRecord) string {
	job, _ := p.AwaitedJob(t)
	if job == t.Job {
		return "a comparison of the results of its earlier jobs"
	}
	return "job " + job
}

// announce tells the tasks that wait for a job that they must look again. order is that of the newest task.
func (d *dependencies) announce(j *Job, order uint64, events *eventQueue) {
	if name := jobEndPrefix + j.ID; len(d.waiting[name]) > 0 {
		events.push(pendingEvent{name: name, upTo: order, state: hasSucceeded})
	}
}

// takeSome is like take for the end of a job, but takes at most jobEndWaiters tasks. more reports whether that leaves some.
func (d *dependencies) takeSome(end pendingEvent) (some []*TaskRecord, more bool) {
	list := d.waiting[end.name]
	concerns := func(i int) bool { return i < len(list) && list[i].Order <= end.upTo }
	n := 0
	for n < jobEndWaiters && concerns(n) {
		n++
	}
	some, more = slices.Clone(list[:n]), concerns(n)
	clear(list[:n])
	d.waiting[end.name] = list[n:]
	if n == len(list) {
		delete(d.waiting, end.name)
	}
	return some, more
}

// finding is the result of a look at the earlier jobs. If skip and awaits are empty, the task has all that it can get.
type finding struct {
	skip, awaits string
	sum          chunk.Hash // of the products, if the task has a fingerprint
	facts        stageFacts
	cost         uint64 // for the portion of the log entry
}

func (p *Pipelines) look(j *Job, t *TaskRecord) (found finding) {
	found.skip, found.awaits = p.lookAtWholeJobs(j)
	if found.skip != "" || found.awaits != "" {
		return found
	}
	if t.Options.Fingerprint != nil {
		if j.Stage.digest.state == digestUnwanted {
			p.continueDigest(j)
		}
		if j.Stage.digest.state != digestComplete {
			return finding{awaits: jobEndPrefix + j.ID}
		}
		found.sum = j.Stage.digest.sum
	}
	p.lookAtPositions(j, t, &found)
	return found
}

// lookAtWholeJobs looks at the jobs of FromAll and AfterAll.
func (p *Pipelines) lookAtWholeJobs(j *Job) (skip, awaits string) {
	for _, e := range j.Stage.Earlier {
		if e.Use == FromEach {
			continue
		}
		switch earlier := p.earlierJob(e); {
		case earlier.Finished == 0:
			awaits = cmp.Or(awaits, jobEndPrefix+e.ID)
		case !earlier.hasSucceeded():
			return "job " + earlier.firstCause() + " has not succeeded", ""
		}
	}
	return "", awaits
}

// lookAtPositions looks at the jobs of FromEach.
func (p *Pipelines) lookAtPositions(j *Job, t *TaskRecord, found *finding) {
	own := t.InputSpan()
	var skips []string // by the index of the input; nil while none is skipped
	for i, e := range j.Stage.Earlier {
		if e.Use != FromEach {
			break // they come first
		}
		earlier := p.earlierJob(e)
		found.facts.batches = append(found.facts.batches, Span{})
		var last *TaskRecord
		for x := range p.productsOf(earlier, own, j.Stage.lastBatch[i]) {
			j.Stage.lastBatch[i] = x.batch
			if x.Task != last {
				last = x.Task
				found.cost += taskMemory
			}
			if x.Position == own.First {
				found.facts.batches[i] = x.batch
				found.enterWith(&x, earlier, j)
			}
			switch {
			case !x.Task.State.Final():
				found.awaits = x.Task.ID // the last one is likely to end last, so the task seldom looks in vain
			case x.Skip != "":
				if skips == nil {
					skips = make([]string, own.Count)
				}
				skips[x.Position-own.First] = cmp.Or(skips[x.Position-own.First], x.Skip)
			case t.Options.Fingerprint != nil:
				found.sum = x.hashAfter(found.sum)
			}
		}
	}
	hasOneReason := len(slices.Compact(skips)) == 1
	if found.awaits == "" && hasOneReason {
		found.skip = skips[0]
	}
}

// enterWith lets the first input of a task keep its place in the queue from stage to stage. So it passes all stages before
// later inputs begin, and a broken stage shows early. A job that had ended before gives no such advantage.
func (f *finding) enterWith(x *Product, earlier, j *Job) {
	overlaps := earlier.Finished == 0 || earlier.Finished >= j.Created
	if overlaps && earlier.By == j.By {
		f.facts.entered = max(f.facts.entered, cmp.Or(x.Task.stageFacts().entered, x.Task.Order))
	}
}

// takeProducts records in a task that it has its products.
func (t *TaskRecord) takeProducts(found *finding) {
	o, facts := t.Options, found.facts
	if facts.entered != 0 && o.place == nil { // a part has the place of its batch
		o.place = &keptPlace{order: facts.entered, position: t.InputSpan().First}
	}
	if o.Fingerprint != nil {
		f := *o.Fingerprint
		covering := t.hashForProducts(&f)
		facts.covers, facts.plain = true, *covering
		*covering = chunk.HashOf(slices.Concat(facts.plain[:], found.sum[:]))
		o.Fingerprint = &f
	}
	o.setStageFacts(facts)
}

// forgetProducts undoes takeProducts, because a retry can find other ones.
func (t *TaskRecord) forgetProducts() {
	facts := t.stageFacts()
	o := t.options()
	if facts.covers && o.Fingerprint != nil {
		f := *o.Fingerprint
		*t.hashForProducts(&f) = facts.plain
		o.Fingerprint = &f
	}
	o.setStageFacts(stageFacts{})
}

// hashForProducts returns the field of the task's fingerprint that covers products. In the folder of a client, a run with other
// products replaces the outputs of the earlier runs, so it must end their reuse.
func (t *TaskRecord) hashForProducts(f *WorkFingerprint) *chunk.Hash {
	if t.Options.folder() != "" {
		return &f.Declared
	}
	return &f.Sum
}

// countSkipped records the skipped inputs of a task that has just failed.
func (t *TaskRecord) countSkipped(j *Job) {
	facts, inputs := t.stageFacts(), t.InputSpan().Count
	if t.WasSkipped() {
		facts.skipped, facts.onlySkipped = inputs, true
	} else {
		facts.skipped, facts.onlySkipped = skippedIn(outcome.Read(t.Outcome), inputs)
	}
	if facts.skipped > 0 {
		t.Options.setStageFacts(facts)
		j.addSkipped(t, 1)
	}
}

// skippedIn returns the number of skipped inputs in the outcome of a failed task, and whether all others have results.
func skippedIn(o *outcome.Outcome, inputs uint64) (skipped uint64, only bool) {
	word := failureWords[source.Skipped]
	if len(o.Failed) == 0 && o.Error.Kind == word {
		return inputs, true
	}
	for i := range int(inputs) {
		if o.Failed[i].Kind == word {
			skipped++
		}
	}
	return skipped, skipped > 0 && skipped == uint64(len(o.Failed))
}

// onlySkips reports whether the report of a failure has no other one than skipped inputs.
func (j *Job) onlySkips(t *TaskRecord, c *Complete) bool {
	if j.Stage == nil {
		return false
	}
	_, only := skippedIn(outcome.Read(c.Outcome), t.InputSpan().Count)
	return only
}

// addSkipped adds by, which is 1 or -1, times the skipped inputs of a failed task to its job.
func (j *Job) addSkipped(t *TaskRecord, by int) {
	if j.Stage == nil {
		return
	}
	j.Stage.Skipped += uint64(by) * t.stageFacts().skipped
	if t.OnlySkipped() {
		j.Stage.SkippedTasks += uint64(by)
	}
}
