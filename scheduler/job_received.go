package scheduler

import (
	"slices"
	"sort"
	"strconv"
	"strings"

	"farm/internal/base/wire"
)

// From the level JobRules, a map remembers which inputs it has received. It therefore refuses an input whose task has
// expired, instead of counting and folding it twice. Submissions can overtake each other, so there can be gaps for a while.

// MaxReceivedSpans is the number of separate ranges of inputs that a job remembers. With more, it no longer knows its inputs.
const MaxReceivedSpans = 1024

// End returns the position behind the last input.
func (p Span) End() uint64 { return p.First + p.Count }

// Spans are ranges of inputs in ascending order, with a gap between each two.
type Spans []Span

// from returns the index of the first range that ends behind a position.
func (l Spans) from(position uint64) int {
	return sort.Search(len(l), func(i int) bool { return l[i].End() > position })
}

// Next returns the first position in the ranges that is not below the given one. ok is false if there is none.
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
	return l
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

// KnowsInputs reports whether Received has all inputs of the job. It does not if the job is not a map, or has got
// inputs below the level JobRules.
func (j *Job) KnowsInputs() bool {
	n := uint64(0)
	for _, p := range j.Received {
		n += p.Count
	}
	return n == j.Inputs
}

// hasReceivedUpTo reports whether the job has all inputs up to a position, as far as it knows.
func (j *Job) hasReceivedUpTo(position uint64) bool {
	return !j.KnowsInputs() || len(j.Received) > 0 && j.Received[0].First == 0 && j.Received[0].Count > position
}

// mapSpan returns the inputs of a submission if it is a task of a map, whose ID is JOB.POSITION. Otherwise the result is empty.
func (c *Submit) mapSpan() Span {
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
	position, err := strconv.ParseUint(rest[1:], 10, 62)
	return position, err == nil
}

// receive records the inputs of a new task. Call it before Inputs counts them.
func (j *Job) receive(c *Submit, level uint64) {
	if p := c.mapSpan(); level >= JobRules && p.Count > 0 && j.KnowsInputs() && !j.Received.overlaps(p) {
		j.Received = j.Received.with(p)
	}
}

// inputsAllowed checks that a job wants the inputs of a client's submission. j can be nil or finished.
func (j *Job) inputsAllowed(c *Submit) Result {
	p := c.mapSpan()
	switch {
	case j == nil || p.Count == 0:
	case j.Stop.Reached && p.First > j.Stop.At && j.Stage == nil: // a stage cancels them, so that a retry has them
		return Result{Code: Conflict, JobStopped: true, Detail: "job " + j.ID + " has reached its limit of failed inputs, and takes no further ones"}
	case j.Begin == BeginFailed:
		return Result{Code: Conflict, JobStopped: true, Detail: "job " + j.ID + " takes no inputs, because its fold could not begin"}
	case j.Received.overlaps(p):
		return refuse(Conflict, "job %s has already received input %d, and no longer has its task: use another ID", j.ID, p.First)
	}
	return Result{Code: OK}
}

// InputSpan returns the positions of the task's inputs in its map. It is empty for folds and for tasks that other
// tasks have submitted.
func (t *TaskRecord) InputSpan() Span {
	if t.FoldOf != "" || t.Parent != "" {
		return Span{}
	}
	if p := t.span(); p.Count > 0 {
		return p
	}
	return t.retriedInput()
}

// retriedInput returns the input of a task with the ID JOB.POSITION/rROUND or JOB.POSITION/INDEX/rROUND, see Replacement.
func (t *TaskRecord) retriedInput() Span {
	if !strings.Contains(t.ID, "/") || t.FoldOf != "" || t.Parent != "" {
		return Span{}
	}
	first, ok := firstInputOf(t.ID, t.Job)
	if !ok {
		return Span{}
	}
	return Span{first, 1}
}

// firstInputOf returns the position of the first input of a map's task, or of a task that replaces one.
func firstInputOf(id, job string) (first uint64, ok bool) {
	batch, rest, _ := strings.Cut(id, "/")
	first, ok = positionIn(batch, job)
	number, _, _ := strings.Cut(rest, "/")
	if index, err := strconv.ParseUint(number, 10, 32); err == nil {
		first += index
	}
	return first, ok
}
