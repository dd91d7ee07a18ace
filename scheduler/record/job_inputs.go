package record

import (
	"slices"
	"sort"
	"strconv"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/since"
)

// A map is a job whose tasks have inputs. It numbers its inputs from 0, and calls these numbers
// positions. The ID of a task names its first one: night.6 is the batch of the job night that
// begins with input 6. A retry runs each failed input alone, so night.6/1/r1 is input 7 in the
// first retry.

// Span is a range of inputs of a job.
type Span struct{ First, Count uint64 }

// MaxPosition is the greatest position of an input.
const MaxPosition = 1 << 62

// End returns the position after the last input.
func (s Span) End() uint64 { return s.First + s.Count }

func (s Span) isEmpty() bool { return s.Count == 0 }

func (s Span) append(b []byte) []byte { return wire.AppendUint(wire.AppendUint(b, s.First), s.Count) }

func readSpan(r *wire.Reader) Span { return Span{First: r.Uint(), Count: r.Uint()} }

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
	if t.isFold() || t.isSubtask() {
		return Span{}
	}
	if span := t.Span(); !span.isEmpty() {
		return span
	}
	return t.RetriedInput()
}

// RetriedInput returns the one input of a task that a retry of its job has created. Such a task has
// the ID JOB.POSITION/rROUND or JOB.POSITION/INDEX/rROUND. The result is empty for other tasks.
func (t *Task) RetriedInput() Span {
	if !strings.Contains(t.ID, "/") || t.isFold() || t.isSubtask() {
		return Span{}
	}
	first, ok := FirstInputOf(t.ID, t.Job)
	if !ok {
		return Span{}
	}
	return Span{First: first, Count: 1}
}

// FirstInputOf returns the position of the first input of a map's task, or of a task that replaces
// one. The ID has the form JOB.POSITION, which /INDEX and more can follow.
func FirstInputOf(id, job string) (first uint64, ok bool) {
	batch, rest, _ := strings.Cut(id, "/")
	first, ok = positionIn(batch, job)
	indexText, _, _ := strings.Cut(rest, "/")
	if index, err := strconv.ParseUint(indexText, 10, 32); err == nil { // the ID has an INDEX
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
	digits, hasDot := strings.CutPrefix(rest, ".")
	if !ok || !hasDot {
		return 0, false
	}
	position, err := strconv.ParseUint(digits, 10, 62) // 62 bits, so it is below MaxPosition
	return position, err == nil
}

// HasInputsOfJob reports whether a client has submitted the task to a job. The other tasks of a job
// run other code.
func (t *Task) HasInputsOfJob() bool { return t.Job != "" && !t.isFold() && !t.isSubtask() }

// inputCount returns the number of inputs in a task of a job.
func (t *Task) inputCount() int64 { return int64(max(t.InputSpan().Count, 1)) }

// From the level JobRules, a map remembers which inputs it has received. It therefore refuses an
// input whose task has expired, instead of counting and folding it twice. Submissions can overtake
// each other, so there can be gaps for a while.

// InputsAllowed checks that a job wants the inputs of a client's submission. j can be nil or
// finished.
func (j *Job) InputsAllowed(c *Submit) Result {
	span := c.MapSpan()
	if j == nil || span.isEmpty() {
		return Result{Code: OK}
	}
	switch {
	// A stage of a pipeline takes even the inputs beyond its stop and cancels them, so that a retry
	// has them.
	case j.Stop.Reached && span.First > j.Stop.At && j.Stage == nil:
		return Result{Code: Conflict, JobStopped: true, Detail: "job " + j.ID + " has reached its limit of failed inputs, and takes no further ones"}
	case j.Begin == BeginFailed:
		return Result{Code: Conflict, JobStopped: true, Detail: "job " + j.ID + " takes no inputs, because its fold could not begin"}
	case j.Received.overlaps(span):
		return Refuse(Conflict, "job %s has already received input %d, and no longer has its task: use another ID", j.ID, span.First)
	}
	return Result{Code: OK}
}

// Receive records the inputs of a new task. Call it before Inputs counts them.
func (j *Job) Receive(c *Submit, level uint64) {
	if level < since.JobRules {
		return
	}
	if span := c.MapSpan(); !span.isEmpty() && j.KnowsInputs() && !j.Received.overlaps(span) {
		j.Received = j.Received.insert(span)
	}
}

// KnowsInputs reports whether Received has all inputs of the job. It does not if the job is not a
// map, or has got inputs below the level JobRules.
func (j *Job) KnowsInputs() bool {
	n := uint64(0)
	for _, span := range j.Received {
		n += span.Count
	}
	return n == j.Inputs
}

// HasReceivedUpTo reports whether the job has all inputs up to a position, as far as it knows.
func (j *Job) HasReceivedUpTo(position uint64) bool {
	if !j.KnowsInputs() {
		return true
	}
	return len(j.Received) > 0 && j.Received[0].First == 0 && j.Received[0].Count > position
}

// Spans are ranges of inputs in ascending order, with a gap between each two.
type Spans []Span

// MaxReceivedSpans is the number of separate ranges of inputs that a job remembers. With more, it
// no longer knows its inputs.
const MaxReceivedSpans = 1024

// search returns the index of the first range that contains a position or comes after it.
func (s Spans) search(position uint64) int {
	return sort.Search(len(s), func(i int) bool { return s[i].End() > position })
}

// Next returns the first position in the ranges that is not below the given one. ok is false if
// there is none.
func (s Spans) Next(position uint64) (next uint64, ok bool) {
	i := s.search(position)
	if i == len(s) {
		return 0, false
	}
	return max(position, s[i].First), true
}

func (s Spans) overlaps(span Span) bool {
	next, ok := s.Next(span.First)
	return ok && next < span.End()
}

// insert adds a range that overlaps no other one.
func (s Spans) insert(span Span) Spans {
	i := s.search(span.First)
	joinsLeft := i > 0 && s[i-1].End() == span.First
	joinsRight := i < len(s) && s[i].First == span.End()
	switch {
	case joinsLeft && joinsRight:
		s[i-1].Count += span.Count + s[i].Count
		return slices.Delete(s, i, i+1)
	case joinsLeft:
		s[i-1].Count += span.Count
	case joinsRight:
		s[i] = Span{First: span.First, Count: span.Count + s[i].Count}
	case len(s) < MaxReceivedSpans:
		return slices.Insert(s, i, span)
	}
	return s // unchanged if there are too many ranges
}

func (s Spans) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(s)))
	for _, span := range s {
		b = span.append(b)
	}
	return b
}

func readSpans(r *wire.Reader) (spans Spans) {
	for range r.Count() {
		spans = append(spans, readSpan(r))
	}
	return spans
}
