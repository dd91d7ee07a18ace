package record

import (
	"cmp"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/work/source"
	"farm/scheduler/internal/outcome"
)

// A task of a stage needs the products of earlier jobs: the results and created files of their
// inputs. It looks for them each time that it is queued, and keeps what it has found in StageFacts.
// An input without a product is skipped, which fails it without an attempt.
//
// A task reuses an earlier result if it has the same [WorkFingerprint]. So the fingerprint of a
// task in a stage also covers a hash of its products.

// StageFacts is what a task of a stage has found. It is replaced, and never changed.
type StageFacts struct {
	// entryOrder is the Order of the task with which the first input has entered the pipeline, or
	// 0.
	entryOrder uint64
	// Batches has an element for each earlier job with the use FromEach: the inputs of the task
	// there that has this task's first position. So the leader need not search.
	Batches []Span
	// coversProducts tells that the task's WorkFingerprint includes the products. hashBefore is the
	// hash that the fingerprint had without them.
	coversProducts bool
	hashBefore     chunk.Hash
	// skipped is the number of skipped inputs in a task that has failed. onlySkipped tells that no
	// other input has failed.
	skipped     uint64
	onlySkipped bool
}

func (f *StageFacts) append(b []byte) []byte {
	b = wire.AppendUint(b, f.entryOrder)
	b = Spans(f.Batches).append(b)
	b = wire.AppendBool(b, f.coversProducts)
	if f.coversProducts {
		b = wire.AppendBytes(b, f.hashBefore[:])
	}
	return wire.AppendBool(wire.AppendUint(b, f.skipped), f.onlySkipped)
}

func readStageFacts(r *wire.Reader) StageFacts {
	f := StageFacts{entryOrder: r.Uint(), Batches: readSpans(r), coversProducts: r.Bool()}
	if f.coversProducts {
		f.hashBefore = readHash(r)
	}
	f.skipped, f.onlySkipped = r.Uint(), r.Bool()
	return f
}

// BatchIn returns the element of Batches for an earlier job, or an empty span.
func (f StageFacts) BatchIn(index int) Span {
	if index >= len(f.Batches) {
		return Span{}
	}
	return f.Batches[index]
}

// StageFacts returns what the task has found in its earlier jobs. It is zero unless the task has
// inputs of a stage.
func (t *Task) StageFacts() StageFacts {
	if t.Options == nil || t.Options.Remarks.Get().stage == nil {
		return StageFacts{}
	}
	return *t.Options.Remarks.stage
}

// IsOfStage reports whether a task has inputs of a stage.
func (t *Task) IsOfStage() bool {
	return t.Options != nil && t.Options.Remarks.Get().stage != nil
}

// OnlySkipped reports whether a task has failed only because earlier jobs lack results. That is no
// failure of its own.
func (t *Task) OnlySkipped() bool { return t.State == Failed && t.StageFacts().onlySkipped }

// WasSkipped reports whether a task has failed without an attempt at any of its inputs, because
// earlier jobs lack results.
func (t *Task) WasSkipped() bool { return t.verdictKind() == source.Skipped }

// StageLookup is what a task of a stage has found in its earlier jobs. If its three texts are
// empty, the task has all that it can get.
type StageLookup struct {
	Skip, Awaits string     // the reason to skip the task, and the event for which it must wait
	Refusal      string     // the reason why the task fails, although the earlier jobs have its results
	Sum          chunk.Hash // of the products, if the task has a fingerprint
	Facts        StageFacts // for the task, once it has its products
	Cost         uint64     // for the work budget of the log entry
}

// InheritOrder lets a task of the job keep the place in the queue that its first input had in the
// earlier stage. So an input passes all stages before later inputs begin, and a broken stage shows
// early. product is what that input has left in the earlier job. An earlier job of another token
// gives no such advantage, nor does one that had ended before the job was created.
func (l *StageLookup) InheritOrder(product *Product, earlier, job *Job) {
	overlaps := !earlier.hasEnded() || earlier.Finished >= job.Created
	if overlaps && earlier.By == job.By {
		entryOrder := cmp.Or(product.Task.StageFacts().entryOrder, product.Task.Order)
		l.Facts.entryOrder = max(l.Facts.entryOrder, entryOrder)
	}
}

// TakeProducts records in a task that it has its products.
func (t *Task) TakeProducts(lookup *StageLookup) {
	options, facts := t.Options, lookup.Facts
	if facts.entryOrder != 0 && options.Place == nil { // a part has the place of its batch
		options.Place = &KeptPlace{Order: facts.entryOrder, Position: t.InputSpan().First}
	}
	if options.Fingerprint != nil {
		fingerprint := *options.Fingerprint // a copy, because tasks share it
		hash := t.hashForProducts(&fingerprint)
		facts.coversProducts, facts.hashBefore = true, *hash
		*hash = chunk.HashOf(slices.Concat(facts.hashBefore[:], lookup.Sum[:]))
		options.Fingerprint = &fingerprint
	}
	options.setStageFacts(facts)
}

// ForgetProducts undoes TakeProducts, because a retry can find other ones.
func (t *Task) ForgetProducts() {
	facts := t.StageFacts()
	options := t.EnsureOptions()
	if facts.coversProducts && options.Fingerprint != nil {
		fingerprint := *options.Fingerprint // a copy, because tasks share it
		*t.hashForProducts(&fingerprint) = facts.hashBefore
		options.Fingerprint = &fingerprint
	}
	options.setStageFacts(StageFacts{})
}

// hashForProducts returns the field of the task's fingerprint that covers products. That is
// Declared for a command that runs in the folder of its client. There, a run with other products
// replaces the outputs of the earlier runs, so it must end their reuse.
func (t *Task) hashForProducts(fingerprint *WorkFingerprint) *chunk.Hash {
	if t.Options.Folder() != "" {
		return &fingerprint.Declared
	}
	return &fingerprint.Sum
}

// CountSkipped records the skipped inputs of a task that has just failed.
func (t *Task) CountSkipped(job *Job) {
	facts, inputs := t.StageFacts(), t.InputSpan().Count
	if t.WasSkipped() {
		facts.skipped, facts.onlySkipped = inputs, true
	} else {
		facts.skipped, facts.onlySkipped = skippedIn(outcome.Read(t.Outcome), inputs)
	}
	if facts.skipped > 0 {
		t.Options.setStageFacts(facts)
		job.AddSkipped(t, 1)
	}
}

// skippedIn returns the number of skipped inputs in the outcome of a failed task, and whether all
// others have results.
func skippedIn(decoded *outcome.Outcome, inputs uint64) (skipped uint64, onlySkipped bool) {
	skippedKind := FailureWords[source.Skipped]
	if len(decoded.Failed) == 0 && decoded.Error.Kind == skippedKind { // the task has failed as a whole
		return inputs, true
	}
	for i := range int(inputs) {
		if decoded.Failed[i].Kind == skippedKind {
			skipped++
		}
	}
	return skipped, skipped > 0 && skipped == uint64(len(decoded.Failed))
}

// OnlySkips reports whether all failed inputs in the report of a failure were skipped.
func (j *Job) OnlySkips(task *Task, c *Complete) bool {
	if j.Stage == nil {
		return false
	}
	_, onlySkipped := skippedIn(outcome.Read(c.Outcome), task.InputSpan().Count)
	return onlySkipped
}

// AddSkipped adds the skipped inputs of a failed task to its job if sign is 1, and subtracts them
// if it is -1.
func (j *Job) AddSkipped(task *Task, sign int) {
	if j.Stage == nil {
		return
	}
	j.Stage.Skipped += uint64(sign) * task.StageFacts().skipped // uint64(-1) wraps around, and so subtracts
	if task.OnlySkipped() {
		j.Stage.SkippedTasks += uint64(sign)
	}
}

// Product is what an input of an earlier job has left.
type Product struct {
	Following uint64 // number of the next positions of its batch for which it stands too
	Position  uint64
	Task      *Task  // has the newest outcome of the input; the products of a batch share it
	Index     int    // of the input in Task
	Skip      string // unless it is empty, the input has no result, and later stages skip it with this reason

	Batch  Span // of the task with which the input was submitted, or of its part
	Stored *StoredOutcome
}

// StoredOutcome reads the outcome of a task when it is first needed.
type StoredOutcome struct {
	Task    *Task
	decoded *outcome.Outcome
}

func (s *StoredOutcome) get() *outcome.Outcome {
	if s.decoded == nil {
		s.decoded = outcome.Read(s.Task.Outcome)
	}
	return s.decoded
}

// LacksResult reports whether an input of the task is without a result. If it was skipped, reason says
// why.
func (s *StoredOutcome) LacksResult(index int) (isLacking bool, reason string) {
	task := s.Task
	switch {
	case task.State == Succeeded:
		return false, ""
	case !task.State.Final():
		return true, ""
	case task.verdictKind() == source.Skipped:
		_, reason = task.Verdict()
		return true, reason
	}
	decoded := s.get()
	inputError, hasFailed := decoded.Failed[index]
	isRefused := task.State == Failed && len(decoded.Failed) == 0 // the results of a refused report do not count
	mayHaveResult := !hasFailed && !isRefused
	if mayHaveResult && (task.LargeResult != nil || len(decoded.Result(index)) > 0) {
		return false, ""
	}
	if !hasFailed {
		inputError = decoded.Error // the error of the whole task
	}
	if inputError.Kind == FailureWords[source.Skipped] {
		return true, inputError.Message
	}
	return true, ""
}

// HashAfter returns a hash of sum and of all that a later stage can see of a product. It leaves out
// the position and the task, so that equal products of different jobs have the same hash.
func (p *Product) HashAfter(sum chunk.Hash) chunk.Hash {
	task, decoded := p.Task, p.Stored.get()
	b := wire.AppendBool(sum[:], decoded.Discarded) // whether the task has discarded created files
	b = wire.AppendString(b, task.Options.WorkKind().Stated())
	for _, form := range decoded.Forms(p.Index) {
		b = wire.AppendBytes(b, form)
	}
	b = wire.AppendBool(b, task.LargeResult != nil)
	if task.LargeResult != nil {
		b = wire.AppendUint(task.LargeResult.AppendTo(b), uint64(p.Index))
	}
	if files := task.OutputFiles(); files != nil {
		b = files.AppendTo(b)
	}
	if passed := task.Passed(); passed != nil || decoded.LostLink {
		b = wire.AppendBool(appendPassed(b, passed), decoded.LostLink)
	}
	sum = chunk.HashOf(b)
	if task.Options.Folder() != "" { // its files are outside the farm, so each new run counts as a change
		return task.HashRunAfter(sum)
	}
	return sum
}

// HashRunAfter returns a hash of sum and of the run that has given a task its outcome. Tasks that
// reuse this run have the same one.
func (t *Task) HashRunAfter(sum chunk.Hash) chunk.Hash {
	// The ID alone would not do, because a removed job can return with the same IDs.
	id, ranAt := t.ID, t.Finished
	if t.ReusedFrom() != "" {
		id, ranAt = t.ReusedFrom(), t.Options.Fingerprint.RanAt
	}
	return chunk.HashOf(wire.AppendInt(wire.AppendString(sum[:], id), ranAt))
}
