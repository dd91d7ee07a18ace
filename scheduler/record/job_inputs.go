package record

import (
	"slices"
	"sort"
	"strconv"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/since"
)

// A map numbers its inputs from 0, and calls these numbers positions. The ID of a task names its
// first one: night.6 is the batch of the job night that begins with input 6. A retry runs each
// failed input alone, so night.6/1/r1 is input 7 in the first retry.

// Span is a range of inputs of a job.
type Span struct{ First, Count uint64 }

// MaxPosition is the greatest position of an input.
const MaxPosition = 1 << 62

// End returns the position behind the last input.
func (p Span) End() uint64 { return p.First + p.Count }

// Span returns the inputs of a task in an ordered job, or from the level JobRules in any map. It is
// empty for other tasks.
func (t *Task) Span() Span {
	if t.Options == nil {
		return Span{}
	}
	return t.Options.Span
}

// InputSpan returns the positions of the task's inputs in its map. It is empty for folds and for
// tasks that other tasks have submitted.
func (t *Task) InputSpan() Span {
	if t.FoldOf != "" || t.Parent != "" { // a fold task, or a subtask
		return Span{}
	}
	if p := t.Span(); p.Count > 0 {
		return p
	}
	return t.RetriedInput()
}

// RetriedInput returns the one input of a task that a retry of its job has created. Such a task has
// the ID JOB.POSITION/rROUND or JOB.POSITION/INDEX/rROUND. The result is empty for other tasks.
func (t *Task) RetriedInput() Span {
	if !strings.Contains(t.ID, "/") || t.FoldOf != "" || t.Parent != "" {
		return Span{}
	}
	first, ok := FirstInputOf(t.ID, t.Job)
	if !ok {
		return Span{}
	}
	return Span{first, 1}
}

// FirstInputOf returns the position of the first input of a map's task, or of a task that replaces
// one.
func FirstInputOf(id, job string) (first uint64, ok bool) {
	batch, rest, _ := strings.Cut(id, "/")
	first, ok = positionIn(batch, job)
	number, _, _ := strings.Cut(rest, "/")
	// An ID without an INDEX leaves first as it is.
	if index, err := strconv.ParseUint(number, 10, 32); err == nil {
		first += index
	}
	return first, ok
}

// MapSpan returns the inputs of a submission if it is a task of a map, whose ID is JOB.POSITION.
// Otherwise the result is empty.
func (c *Submit) MapSpan() Span {
	if c.Options == nil || c.Options.Span.Count != c.Inputs {
		return Span{}
	}
	position, ok := positionIn(c.ID, c.Job)
	if !ok || position != c.Options.Span.First {
		return Span{}
	}
	return c.Options.Span
}

// positionIn returns the position in an ID of the form JOB.POSITION.
func positionIn(id, job string) (position uint64, ok bool) {
	rest, ok := strings.CutPrefix(id, job)
	if !ok || !strings.HasPrefix(rest, ".") {
		return 0, false
	}
	position, err := strconv.ParseUint(rest[1:], 10, 62) // 62 bits, so it is below MaxPosition
	return position, err == nil
}

// HasInputsOfJob reports whether a client has submitted the task to a job. The other tasks of a job
// run other code.
func (t *Task) HasInputsOfJob() bool { return t.Job != "" && t.FoldOf == "" && t.Parent == "" }

// inputCount returns the number of inputs in a task of a job.
func (t *Task) inputCount() int64 { return int64(max(t.InputSpan().Count, 1)) }

// From the level JobRules, a map remembers which inputs it has received. It therefore refuses an
// input whose task has expired, instead of counting and folding it twice. Submissions can overtake
// each other, so there can be gaps for a while.

// InputsAllowed checks that a job wants the inputs of a client's submission. j can be nil or
// finished.
func (j *Job) InputsAllowed(c *Submit) Result {
	p := c.MapSpan()
	switch {
	case j == nil || p.Count == 0: // nothing to check
	// A stage of a pipeline takes such inputs and cancels them, so that a retry has them.
	case j.Stop.Reached && p.First > j.Stop.At && j.Stage == nil:
		return Result{Code: Conflict, JobStopped: true, Detail: "job " + j.ID + " has reached its limit of failed inputs, and takes no further ones"}
	case j.Begin == BeginFailed:
		return Result{Code: Conflict, JobStopped: true, Detail: "job " + j.ID + " takes no inputs, because its fold could not begin"}
	case j.Received.overlaps(p):
		return Refuse(Conflict, "job %s has already received input %d, and no longer has its task: use another ID", j.ID, p.First)
	}
	return Result{Code: OK}
}

// Receive records the inputs of a new task. Call it before Inputs counts them.
func (j *Job) Receive(c *Submit, level uint64) {
	if p := c.MapSpan(); level >= since.JobRules && p.Count > 0 && j.KnowsInputs() && !j.Received.overlaps(p) {
		j.Received = j.Received.with(p)
	}
}

// KnowsInputs reports whether Received has all inputs of the job. It does not if the job is not a
// map, or has got inputs below the level JobRules.
func (j *Job) KnowsInputs() bool {
	n := uint64(0)
	for _, p := range j.Received {
		n += p.Count
	}
	return n == j.Inputs
}

// HasReceivedUpTo reports whether the job has all inputs up to a position, as far as it knows.
func (j *Job) HasReceivedUpTo(position uint64) bool {
	return !j.KnowsInputs() || len(j.Received) > 0 && j.Received[0].First == 0 && j.Received[0].Count > position
}

// Spans are ranges of inputs in ascending order, with a gap between each two.
type Spans []Span

// MaxReceivedSpans is the number of separate ranges of inputs that a job remembers. With more, it
// no longer knows its inputs.
const MaxReceivedSpans = 1024

// from returns the index of the first range that ends behind a position.
func (l Spans) from(position uint64) int {
	return sort.Search(len(l), func(i int) bool { return l[i].End() > position })
}

// Next returns the first position in the ranges that is not below the given one. ok is false if
// there is none.
func (l Spans) Next(position uint64) (next uint64, ok bool) {
	i := l.from(position)
	if i == len(l) {
		return 0, false
	}
	return max(position, l[i].First), true
}

func (l Spans) overlaps(p Span) bool {
	next, ok := l.Next(p.First)
	return ok && next < p.End()
}

// with adds a range that overlaps no other one.
func (l Spans) with(p Span) Spans {
	i := l.from(p.First)
	joinsLeft := i > 0 && l[i-1].End() == p.First
	joinsRight := i < len(l) && l[i].First == p.End()
	switch {
	case joinsLeft && joinsRight:
		l[i-1].Count += p.Count + l[i].Count
		return slices.Delete(l, i, i+1)
	case joinsLeft:
		l[i-1].Count += p.Count
	case joinsRight:
		l[i] = Span{p.First, p.Count + l[i].Count}
	case len(l) < MaxReceivedSpans:
		return slices.Insert(l, i, p)
	}
	return l // unchanged if there are too many ranges
}

func (l Spans) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(l)))
	for _, p := range l {
		b = wire.AppendUint(wire.AppendUint(b, p.First), p.Count)
	}
	return b
}

func readSpans(r *wire.Reader) (l Spans) {
	for range r.Count() {
		l = append(l, Span{r.Uint(), r.Uint()})
	}
	return l
}

// A subtask gets its ID from its parent, so those of the job "sim" have IDs such as sim.1/0, and
// the removal of the job takes them along. But a user can also give the ID sim.1 to a loop, to a
// task, or to the part of a step. Their parts, messages and subtasks have IDs of the same form, and
// nothing to do with the job.
//
// The parent may have expired before the removal, so such an unrelated task gets a flag when it is
// created. The flag is on the unrelated tasks because tasks from below the level RecordedDescent
// have none, and must still go with their jobs.

// MarkUnrelatedID marks a new task if its ID names a job from which it does not come. parent can be
// nil.
func (t *Task) MarkUnrelatedID(parent *Task, level uint64) {
	job := jobInID(t.ID)
	if level < since.RecordedDescent || job == "" || job == t.Job {
		return
	}
	comesFromJob := parent != nil && (parent.Job == job || parent.DescendsFrom(job, level))
	if !comesFromJob {
		t.EnsureOptions().unrelatedID = true
	}
}

// DescendsFrom reports whether a task has derived its ID from a task of the job.
func (t *Task) DescendsFrom(job string, level uint64) bool {
	if jobInID(t.ID) != job {
		return false
	}
	if level < since.RecordedDescent {
		return true
	}
	isMarked := t.Options != nil && t.Options.unrelatedID
	// These facts reveal most unrelated tasks from earlier levels, which lack the flag. A
	// descendant of a job's task has a parent, belongs to no step, and has no Origin, the client's
	// task that has caused a message.
	isOfOtherWork := t.Parent == "" || t.Link() != nil || t.Origin() != ""
	return !isMarked && !isOfOtherWork
}

// jobInID returns JOB for an ID of the form JOB.POSITION/REST, and "" for any other ID.
func jobInID(id string) string {
	root, _, isDerived := strings.Cut(id, "/")
	if !isDerived {
		return ""
	}
	stem := strings.TrimRight(root, "0123456789")
	job, hasDot := strings.CutSuffix(stem, ".")
	if !hasDot || stem == root {
		return ""
	}
	return job
}
