package scheduler_test

import (
	"farm/internal/work/resources"
	. "farm/scheduler"
	. "farm/scheduler/record"
)

const (
	inputsOutOfOrder faultKind = "a concurrency of 1 runs inputs out of order"
	overbooked       faultKind = "a resource is overbooked"
	lostResults      faultKind = "a fold task has lost its results"
)

// inputOrder has the position of the next input for each map that has had a concurrency of 1 from
// the start, and no failed attempt.
type inputOrder map[string]uint64

func (o inputOrder) follow(h *history, e *event) {
	switch c := e.command.(type) {
	case *OpenJob:
		if e.result.Code == OK {
			delete(o, c.ID)
		}
	case *LimitJob:
		if e.result.Code != OK {
			break
		}
		delete(o, c.ID)
		if c.Concurrency == 1 && h.s.Job(c.ID).Total == 0 {
			o[c.ID] = 0
		}
	}
	for _, x := range e.effects {
		if x.Task == nil || x.Task.InputSpan().Count == 0 {
			continue
		}
		t := x.Task
		next, isWatched := o[t.Job]
		switch {
		case !isWatched:
		case hasFailedAttempt(x):
			delete(o, t.Job)
		case x.Kind == TaskEnded && t.ReusedFrom() == "":
			if first := t.InputSpan().First; first < next {
				h.fail(inputsOutOfOrder, "input %d of job %s has run after input %d", first, t.Job, next-1)
			}
			o[t.Job] = t.InputSpan().End()
		}
	}
}

// hasFailedAttempt reports whether an effect shows that a task has not succeeded with its first
// attempt.
func hasFailedAttempt(x Effect) bool {
	if x.Kind == ReportAccepted {
		return x.Task.State != Succeeded
	}
	return x.Kind == Revoked || x.Attempt > 1 || (x.Kind == TaskEnded && x.Task.State != Succeeded)
}

// bookings has the resources for which a client or sender has asked, by task.
type bookings map[string]booking

type booking struct {
	submitted int64 // tells tasks with the same ID apart
	amounts   resources.Amounts
}

func (b bookings) follow(h *history, e *event) {
	switch c := e.command.(type) {
	case *Submit:
		if e.result.Code == OK {
			b.add(h, c)
		}
	case *Complete:
		for _, child := range c.Submits {
			if t := h.s.Task(child.ID); t != nil && t.Parent == c.Task && b[t.ID].submitted != t.Submitted {
				b.add(h, child)
			}
		}
	case *RemoveTask: // its ID can return before the clock has moved
		if e.result.Code == OK {
			delete(b, c.ID)
		}
	}
	for _, x := range e.effects {
		waitsOnHomeWorker := x.Kind == Assigned && WaitsForItsHomeWorker(h.s, x.Task) // that worker starts it when it has the resources
		if x.Kind == Assigned && x.Task.State == Running && !waitsOnHomeWorker {
			b.check(h, h.s.Worker(x.Worker), x.Task)
		}
	}
}

func (b bookings) add(h *history, c *Submit) {
	b[c.ID] = booking{submitted: h.s.Clock}
	if c.Options != nil && c.Options.Requires != nil {
		b[c.ID] = booking{h.s.Clock, c.Options.Requires.Amounts}
	}
}

func bookedFor(t *Task) resources.Amounts {
	if r := t.Requirements(); r != nil {
		return r.Amounts
	}
	return resources.Amounts{}
}

// check compares a new attempt with what its task has asked for, and with the offer of its worker.
func (b bookings) check(h *history, w *Worker, started *Task) {
	booked := bookedFor(started)
	if asked := b[started.ID]; asked.submitted == started.Submitted && !booked.Covers(asked.amounts) {
		h.fail(overbooked, "%s uses %+v, but has booked only %+v", started.ID, asked.amounts, booked)
	}
	used := resources.Amounts{Counted: map[string]uint32{}}
	for _, t := range h.s.Assigned(w.ID) {
		// The tasks of one namespace or series run one after the other.
		if isFirst := t.Predecessor() == nil && (t.Home() == "" || h.s.Head(t.Home()) == t); isFirst {
			used.CPUs += bookedFor(t).CPUs
			used.Memory += bookedFor(t).Memory
			used.Counted["licence"] += bookedFor(t).Counted["licence"]
		}
	}
	// An offer can have shrunk below the earlier attempts, so only the resources of the new one
	// count.
	offer := w.Offer.Amounts
	lacksCPUs := booked.CPUs > 0 && used.CPUs > offer.CPUs
	lacksMemory := booked.Memory > 0 && used.Memory > offer.Memory
	lacksLicence := len(booked.Counted) > 0 && used.Counted["licence"] > offer.Counted["licence"]
	if lacksCPUs || lacksMemory || lacksLicence || !offer.Covers(booked) {
		h.fail(overbooked, "with %s, worker %s uses %+v of %+v", started.ID, w.ID, used, offer)
	}
}

// foldedResults checks that each live fold task can read the results that it must fold.
type foldedResults struct{}

func (foldedResults) follow(h *history, e *event) {
	for _, x := range e.effects {
		if t := x.Task; x.Kind == Assigned && t.FoldOf != "" && h.s.InputOf(t, t.FoldOf) == nil {
			h.fail(lostResults, "%s starts without task %s", t.ID, t.FoldOf)
		}
	}
}
