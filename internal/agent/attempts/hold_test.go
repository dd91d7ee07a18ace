package attempts

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/chunk"
)

// messages records how many reports each urgent one takes with it.
type messages struct {
	outbox
	waiting int
	sizes   []int
}

func (m *messages) ReportSoon(*api.Complete) { m.waiting++ }

func (m *messages) Report(*api.Complete) { m.sizes, m.waiting = append(m.sizes, m.waiting+1), 0 }

// A report waits for others while more attempts are queued, unless it is a failure or comes from a
// handler.
func TestReportsWaitWhileWorkIsAhead(t *testing.T) {
	for _, c := range []struct {
		attempts int
		ending   api.Ending
		handler  string
		want     []int
	}{
		{2, api.Ending_SUCCESS, "", []int{1, 1}},
		{30, api.Ending_SUCCESS, "", []int{15, 8, 4, 2, 1}},
		{5, api.Ending_FAILURE, "", []int{1, 1, 1, 1, 1}},
		{5, api.Ending_SUCCESS, "send", []int{1, 1, 1, 1, 1}},
	} {
		out := &messages{}
		tr := New(out, 1)
		for i := range c.attempts {
			tr.Handle(assign(&api.Assign{Task: fmt.Sprint("t", i)}), time.Time{})
		}
		for a := tr.Next(); a != nil; a = tr.Next() {
			a.Work = &api.Work{Handler: c.handler}
			tr.Start(a, nil, time.Time{})
			tr.Finish(a, Report{Complete: &api.Complete{Task: a.Task, Attempt: a.Number, Ending: c.ending}}, time.Time{})
		}
		if !slices.Equal(out.sizes, c.want) {
			t.Errorf("%+v: the messages have %v reports", c, out.sizes)
		}
	}
}

// A worker asks for more tasks of a step when half of its queue is done, as long as that brings
// some.
func TestReportsOfAStepNeedFewMessages(t *testing.T) {
	for _, c := range []struct {
		more int // tasks that the first message brings
		want []int
	}{
		{0, []int{50, 50}},
		{50, []int{50, 50, 50}},
	} {
		out := &messages{}
		tr := New(out, 1)
		add := func(prefix string, n int) {
			for i := range n {
				tr.Handle(assign(&api.Assign{Task: fmt.Sprint(prefix, i), Step: &api.StepPlace{}}), time.Time{})
			}
		}
		add("first", 100)
		for a := tr.Next(); a != nil; a = tr.Next() {
			tr.Start(a, nil, time.Time{})
			tr.Finish(a, Report{Complete: &api.Complete{Task: a.Task, Attempt: a.Number, Ending: api.Ending_SUCCESS}}, time.Time{})
			if len(out.sizes) == 1 && out.waiting == 0 {
				add("later", c.more)
			}
		}
		if !slices.Equal(out.sizes, c.want) {
			t.Errorf("%+v: the messages have %v reports", c, out.sizes)
		}
	}
}

// The next attempt starts before an upload ends, and still counts as work that is ahead.
func TestReportsWithUploadsShareMessages(t *testing.T) {
	out := &messages{}
	tr := New(out, 1)
	for i := range 3 {
		tr.Handle(assign(&api.Assign{Task: fmt.Sprint("t", i)}), time.Time{})
	}
	for a := tr.Next(); a != nil; {
		tr.Start(a, nil, time.Time{})
		done := &api.Complete{Task: a.Task, Attempt: a.Number, Ending: api.Ending_SUCCESS}
		tr.Finish(a, Report{Complete: done, Chunks: []chunk.Chunk{{}}}, time.Time{})
		next := tr.Next()
		tr.Uploaded(a, nil)
		a = next
	}
	if want := []int{2, 1}; !slices.Equal(out.sizes, want) {
		t.Errorf("the messages have %v reports, want %v", out.sizes, want)
	}
}

// After an upload, the rest of a series starts only when the leader has answered.
func TestReportThatBlocksASeriesDoesNotWait(t *testing.T) {
	s, out := newSeries(t, "one", "two", "three"), &messages{}
	a := s.start("one" + untouched)
	s.Tracker.out = out
	r := reportOf(a, api.Ending_SUCCESS)
	r.Chunks = []chunk.Chunk{{}}
	s.Finish(a, r, time.Time{})
	s.Uploaded(a, nil)
	if !slices.Equal(out.sizes, []int{1}) {
		t.Errorf("the messages have %v reports, and %d reports wait", out.sizes, out.waiting)
	}
}
