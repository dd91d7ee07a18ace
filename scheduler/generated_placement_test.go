package scheduler_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"farm/internal/resources"
	. "farm/scheduler"
)

const (
	inputsOutOfOrder faultKind = "a concurrency of 1 runs inputs out of order"
	missedTurn       faultKind = "a token or key misses its turn"
	overbooked       faultKind = "a resource is overbooked"
	lostResults      faultKind = "a fold task has lost its results"
)

// inputOrder has the position of the next input for each map that has had a concurrency of 1 from
// the start, and no setback.
type inputOrder map[string]uint64

func newInputOrder() inputOrder { return inputOrder{} }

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
		case hasSetback(x):
			delete(o, t.Job)
		case x.Kind == TaskEnded && t.ReusedFrom() == "":
			if first := t.InputSpan().First; first < next {
				h.fail(inputsOutOfOrder, "input %d of job %s has run after input %d", first, t.Job, next-1)
			}
			o[t.Job] = t.InputSpan().End()
		}
	}
}

// hasSetback reports whether an effect shows that a task has not succeeded with its first attempt.
func hasSetback(x Effect) bool {
	if x.Kind == ReportAccepted {
		return x.Task.State != Succeeded
	}
	return x.Kind == Revoked || x.Attempt > 1 || (x.Kind == TaskEnded && x.Task.State != Succeeded)
}

// turns checks that the maps of different tokens take turns, and likewise the keys of a queue. It
// compares each task that starts with the waiting tasks that differ only in their token or key. No
// party may have a second turn while another one waits, and has no running attempt.
type turns struct {
	clock    int
	priority map[string]int32        // of each map, as its client has stated it
	troubled map[string]bool         // jobs that may avoid a worker
	waiting  map[uint64]int          // since when a task could start, by its Order
	running  map[AttemptRef][]string // the parties of each attempt
	served   map[string]int          // when the last attempt of a party has ended
}

func newTurns() *turns {
	return &turns{priority: map[string]int32{}, troubled: map[string]bool{}, served: map[string]int{}}
}

// partiesOf returns the token and the key for which a task takes turns, as far as it has them.
func partiesOf(h *history, t *TaskRecord) (list []string) {
	if t.Job != "" && h.s.Job(t.Job).By != "" {
		list = append(list, "token "+h.s.Job(t.Job).By)
	}
	if t.Options != nil && t.Options.Key != "" {
		list = append(list, "key "+t.Options.Queue+"/"+t.Options.Key)
	}
	return list
}

// shareOf names the turns that count against a task: a token has separate ones for each queue and kind of
// worker. But it competes only with its earliest task, so it can miss a turn only as a whole.
func shareOf(h *history, t *TaskRecord) string {
	party := partiesOf(h, t)[0]
	if strings.HasPrefix(party, "key ") {
		return party
	}
	return fmt.Sprint(party, " for ", optionsOf(t).Queue, optionsOf(t).Needs)
}

func (u *turns) follow(h *history, e *event) {
	u.clock++
	if c, ok := e.command.(*Submit); ok && e.result.Code == OK && c.Inputs > 0 && c.Options.Span.First == 0 {
		u.priority[c.Job] = c.Priority
	}
	for _, x := range e.effects {
		if x.Task != nil && hasSetback(x) {
			u.troubled[x.Task.Job] = true
		}
	}
	if len(e.effects) == 0 && e.command == entryBegins {
		return
	}
	u.followTasks(h)
	for _, x := range e.effects {
		if x.Kind == Assigned && x.Task.State == Running && u.competes(h, x.Task) {
			u.checkStart(h, x.Task)
		}
	}
}

func (u *turns) followTasks(h *history) {
	running, waiting := map[AttemptRef][]string{}, map[uint64]int{}
	for _, t := range h.live() {
		switch parties := partiesOf(h, t); {
		case t.State == Running && t.Job == "" && h.s.Level >= levelOfCommonTurns: // it counts for its token too
			running[attemptOf(t)] = append(parties, partyOf(h, t).owner)
		case parties == nil:
		case t.State == Running:
			running[attemptOf(t)] = append(parties, shareOf(h, t))
		case h.s.Waiting(t):
			waiting[t.Order] = cmp.Or(u.waiting[t.Order], u.clock)
		}
	}
	for attempt, parties := range u.running {
		for _, party := range parties {
			if running[attempt] == nil {
				u.served[party] = u.clock
			}
		}
	}
	u.running, u.waiting = running, waiting
}

func (u *turns) isIdle(party string) bool {
	for _, parties := range u.running {
		if slices.Contains(parties, party) {
			return false
		}
	}
	return true
}

// competes reports whether only its turn decides when a task starts.
func (u *turns) competes(h *history, t *TaskRecord) bool {
	if len(partiesOf(h, t)) != 1 || len(t.Namespaces()) > 0 || t.Requirements() != nil {
		return false
	}
	if t.Job == "" {
		return true
	}
	_, isKnown := u.priority[t.Job]
	return isKnown && t.InputSpan().Count > 0 && optionsOf(t).Key == ""
}

// optionsOf is never nil. The task that repeats a single input can lack options.
func optionsOf(t *TaskRecord) *TaskOptions { return cmp.Or(t.Options, &TaskOptions{}) }

func (u *turns) priorityOf(t *TaskRecord) int32 {
	if t.Job != "" {
		return u.priority[t.Job]
	}
	return t.Priority
}

// areRivals reports whether a waiting task could have started in the place of another.
func (u *turns) areRivals(h *history, started, t *TaskRecord) bool {
	since, waits := u.waiting[t.Order]
	if !waits || since == u.clock || t.Attempt > 0 || !u.competes(h, t) {
		return false
	}
	isAlike := (t.Job == "") == (started.Job == "") && u.priorityOf(t) == u.priorityOf(started)
	hasSameWorkers := optionsOf(t).Queue == optionsOf(started).Queue && slices.Equal(t.Needs(), started.Needs())
	isFree := !h.s.WaitReasons().Of(t).Limited && (t.Job == "" || !u.troubled[t.Job])
	followsItsToken := followsSingleTask(h, t) || (started.By != t.By && followsJob(h, t))
	return isAlike && hasSameWorkers && isFree && !followsItsToken && h.s.Worker(started.Worker).By == ""
}

func (u *turns) checkStart(h *history, started *TaskRecord) {
	if HasPendingChanges(h.s) { // a waiting task may be about to end
		return
	}
	winner := shareOf(h, started)
	for _, t := range h.live() {
		if !u.areRivals(h, started, t) {
			continue
		}
		loser := partiesOf(h, t)[0]
		hasHadTurn := u.served[winner] > max(u.waiting[t.Order], u.served[loser])
		if hasHadTurn && u.isIdle(loser) {
			h.fail(missedTurn, "%s of %s starts, although %s of %s has waited since before its last turn", started.ID, winner, t.ID, loser)
		}
	}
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
	}
	for _, x := range e.effects {
		waitsOnHolder := x.Kind == Assigned && WaitsForItsHolder(h.s, x.Task) // that worker starts it when it has the resources
		if x.Kind == Assigned && x.Task.State == Running && !waitsOnHolder {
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

func bookedFor(t *TaskRecord) resources.Amounts {
	if r := t.Requirements(); r != nil {
		return r.Amounts
	}
	return resources.Amounts{}
}

// check compares a new attempt with what its task has asked for, and with the offer of its worker.
func (b bookings) check(h *history, w *Worker, started *TaskRecord) {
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
	// An offer can have shrunk below the earlier attempts, so only the resources of the new one count.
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
