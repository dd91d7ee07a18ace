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

// StageFacts is what a task of a stage has found. It is replaced, and never changed.
type StageFacts struct {
	// entered is the Order of the task with which the first input has entered the pipeline, or 0.
	entered uint64
	// Batches has an element for each earlier job with the use FromEach: the inputs of the task
	// there that has this task's first position. So the leader need not search.
	Batches []Span
	// covers tells that the task's WorkFingerprint includes the products. plain is the hash that
	// the fingerprint had before.
	covers bool
	plain  chunk.Hash
	// skipped is the number of skipped inputs in a task that has failed. onlySkipped tells that no
	// other input has failed.
	skipped     uint64
	onlySkipped bool
}

func (f *StageFacts) append(b []byte) []byte {
	b = wire.AppendBool(Spans(f.Batches).append(wire.AppendUint(b, f.entered)), f.covers)
	if f.covers {
		b = wire.AppendBytes(b, f.plain[:])
	}
	return wire.AppendBool(wire.AppendUint(b, f.skipped), f.onlySkipped)
}

func readStageFacts(r *wire.Reader) StageFacts {
	f := StageFacts{entered: r.Uint(), Batches: readSpans(r), covers: r.Bool()}
	if f.covers {
		f.plain = readHash(r)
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
func (t *Task) WasSkipped() bool { return t.verdict() == source.Skipped }

// StageLookup is what a task of a stage has found in its earlier jobs. If Skip and Awaits are
// empty, the task has all that it can get.
type StageLookup struct {
	Skip, Awaits string     // the reason to skip the task, and the event for which it must wait
	Sum          chunk.Hash // of the products, if the task has a fingerprint
	Facts        StageFacts // for the task, once it has its products
	Cost         uint64     // for the work budget of the log entry
}

// EnterWith lets a task keep the place in the queue that its first input had in the earlier stage.
// So an input passes all stages before later inputs begin, and a broken stage shows early. x is the
// product of that input in the job earlier, and j is the job of the task. An earlier job of another
// token gives no such advantage, nor does one that had ended before j was created.
func (f *StageLookup) EnterWith(x *Product, earlier, j *Job) {
	overlaps := earlier.Finished == 0 || earlier.Finished >= j.Created
	if overlaps && earlier.By == j.By {
		f.Facts.entered = max(f.Facts.entered, cmp.Or(x.Task.StageFacts().entered, x.Task.Order))
	}
}

// TakeProducts records in a task that it has its products.
func (t *Task) TakeProducts(found *StageLookup) {
	o, facts := t.Options, found.Facts
	if facts.entered != 0 && o.Place == nil { // a part has the place of its batch
		o.Place = &KeptPlace{Order: facts.entered, Position: t.InputSpan().First}
	}
	if o.Fingerprint != nil {
		f := *o.Fingerprint
		covering := t.hashForProducts(&f)
		facts.covers, facts.plain = true, *covering
		*covering = chunk.HashOf(slices.Concat(facts.plain[:], found.Sum[:]))
		o.Fingerprint = &f
	}
	o.setStageFacts(facts)
}

// ForgetProducts undoes TakeProducts, because a retry can find other ones.
func (t *Task) ForgetProducts() {
	facts := t.StageFacts()
	o := t.EnsureOptions()
	if facts.covers && o.Fingerprint != nil {
		f := *o.Fingerprint
		*t.hashForProducts(&f) = facts.plain
		o.Fingerprint = &f
	}
	o.setStageFacts(StageFacts{})
}

// hashForProducts returns the field of the task's fingerprint that covers products. That is
// Declared for a command that runs in the folder of its client. There, a run with other products
// replaces the outputs of the earlier runs, so it must end their reuse.
func (t *Task) hashForProducts(f *WorkFingerprint) *chunk.Hash {
	if t.Options.Folder() != "" {
		return &f.Declared
	}
	return &f.Sum
}

// CountSkipped records the skipped inputs of a task that has just failed.
func (t *Task) CountSkipped(j *Job) {
	facts, inputs := t.StageFacts(), t.InputSpan().Count
	if t.WasSkipped() {
		facts.skipped, facts.onlySkipped = inputs, true
	} else {
		facts.skipped, facts.onlySkipped = skippedIn(outcome.Read(t.Outcome), inputs)
	}
	if facts.skipped > 0 {
		t.Options.setStageFacts(facts)
		j.AddSkipped(t, 1)
	}
}

// skippedIn returns the number of skipped inputs in the outcome of a failed task, and whether all
// others have results.
func skippedIn(o *outcome.Outcome, inputs uint64) (skipped uint64, only bool) {
	word := FailureWords[source.Skipped]
	if len(o.Failed) == 0 && o.Error.Kind == word { // the task has failed as a whole
		return inputs, true
	}
	for i := range int(inputs) {
		if o.Failed[i].Kind == word {
			skipped++
		}
	}
	return skipped, skipped > 0 && skipped == uint64(len(o.Failed))
}

// OnlySkips reports whether all failed inputs in the report of a failure were skipped.
func (j *Job) OnlySkips(t *Task, c *Complete) bool {
	if j.Stage == nil {
		return false
	}
	_, only := skippedIn(outcome.Read(c.Outcome), t.InputSpan().Count)
	return only
}

// AddSkipped adds by, which is 1 or -1, times the skipped inputs of a failed task to its job.
func (j *Job) AddSkipped(t *Task, by int) {
	if j.Stage == nil {
		return
	}
	j.Stage.Skipped += uint64(by) * t.StageFacts().skipped // uint64(-1) wraps around, and so subtracts
	if t.OnlySkipped() {
		j.Stage.SkippedTasks += uint64(by)
	}
}

// Product is what an input of an earlier job has left.
type Product struct {
	Position uint64
	Task     *Task  // has the newest outcome of the input; the products of a batch share it
	Index    int    // of the input in Task
	Skip     string // unless it is empty, the input has no result, and later stages skip it with this reason

	Batch  Span // of the task with which the input was submitted, or of its part
	Stored *StoredOutcome
}

// StoredOutcome reads the outcome of a task when it is first needed.
type StoredOutcome struct {
	Task *Task
	read *outcome.Outcome
}

func (s *StoredOutcome) get() *outcome.Outcome {
	if s.read == nil {
		s.read = outcome.Read(s.Task.Outcome)
	}
	return s.read
}

// Lack reports whether an input of the task is without a result. If it was skipped, reason says
// why.
func (s *StoredOutcome) Lack(index int) (isLacking bool, reason string) {
	t := s.Task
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
	// The input has a result if it has not failed and the outcome has one for it.
	if !hasFailed && !isRefused && (t.LargeResult != nil || len(o.Result(index)) > 0) {
		return false, ""
	}
	if !hasFailed {
		e = o.Error
	}
	if e.Kind == FailureWords[source.Skipped] {
		return true, e.Message
	}
	return true, ""
}

// HashAfter returns a hash of sum and of all that a later stage can see of a product. It leaves out
// the position and the task, so that equal products of different jobs have the same hash.
func (x *Product) HashAfter(sum chunk.Hash) chunk.Hash {
	t, o := x.Task, x.Stored.get()
	b := wire.AppendBool(sum[:], o.Discarded) // whether the task has discarded created files
	b = wire.AppendString(b, t.Options.WorkKind().Stated())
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
	if t.Options.Folder() != "" { // its files are outside the farm, so each new run counts as a change
		return t.HashRunAfter(sum)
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
