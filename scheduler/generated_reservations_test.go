package scheduler_test

import (
	"slices"

	. "farm/scheduler"
	. "farm/scheduler/record"
)

// This file has the bound of the slots that loops keep: they can delay other work, but never block
// it. testdata/slotreservations.txt shows which slots a loop keeps.

const idleStatefulProcess faultKind = "a loop keeps slots although it does not run"

// Upper bounds for the time between two reviews of a loop, and for its patience.
const (
	reviewWithin   = second
	patienceWithin = 4 * second
)

// submitBelowLoop can submit a private task with a lower priority than a running loop.
func (h *history) submitBelowLoop(id string) bool {
	x := h.s.StepInfo(id, nil)
	if x == nil || x.State != Running || !h.uses("task below a loop", 2) {
		return false
	}
	c := cell(h.freshID(), "")
	c.Priority = x.Task.Priority - 1
	return h.request(c)
}

// allocationWatch checks the slot reservations of all loops.
type allocationWatch struct {
	ran  map[string]int64 // when each loop last had a running task, or no allocations
	idle map[string]int64 // the first entry in which a review must have seen that it has none

	hadNoTask map[string]bool // at the last event; a review precedes the end of a pause in the same entry
}

func newAllocationWatch() *allocationWatch {
	return &allocationWatch{ran: map[string]int64{}, idle: map[string]int64{}, hadNoTask: map[string]bool{}}
}

func (u *allocationWatch) follow(h *history, e *event) {
	for _, x := range h.s.Loops(nil) {
		u.checkStatefulProcess(h, x, e.command == entryBegins)
	}
}

func (u *allocationWatch) checkStatefulProcess(h *history, x *StepInfo, entryBegins bool) {
	keeps := KeptSlots(h.s, x.ID) > 0
	isOwn := func(t *Task) bool { return StepOf(t) == x.ID }
	hasNoTask := x.Cells+x.Messages == 0 // it uses the fast path, or the next portion of its parts is due
	goesOnWithoutTask := (hasNoTask || u.hadNoTask[x.ID]) && !hasFastPathOnSilentWorker(h, x.ID)
	u.hadNoTask[x.ID] = hasNoTask
	_, isKnown := u.ran[x.ID] // the watch begins anew at an upgrade or a restore
	switch now := h.s.Clock; {
	case keeps && x.State == Running && HoldsAnchors(h.s, x.ID):
		u.ran[x.ID], u.idle[x.ID] = now, 0
	case keeps && (x.State != Running || IsQueuePaused(h.s, x.Task)):
		h.fail(idleStatefulProcess, "loop %s is %s, or its queue is paused", x.ID, x.State)
	case !isKnown || !keeps || goesOnWithoutTask || slices.ContainsFunc(h.running(), isOwn):
		u.ran[x.ID], u.idle[x.ID] = now, 0
	case !entryBegins:
	case u.idle[x.ID] == 0 && now >= u.ran[x.ID]+reviewWithin:
		u.idle[x.ID] = now
	case u.idle[x.ID] != 0 && now >= u.idle[x.ID]+patienceWithin:
		h.fail(idleStatefulProcess, "loop %s has had no running task for %s", x.ID, describeTime(now-u.ran[x.ID]))
	}
}

// hasFastPathOnSilentWorker reports whether the fast-path run of a loop has a member on a silent
// worker.
func hasFastPathOnSilentWorker(h *history, loop string) bool {
	isOnFastPath := func(v FastPathInfo) bool { return v.Loop == loop && !v.Ended }
	holdsItUp := func(w *Worker) bool { return w.Silent() && h.s.StoreIntervalsOn(w)[loop] != 0 }
	return slices.ContainsFunc(h.s.Workers(), holdsItUp) && slices.ContainsFunc(h.s.FastPaths(h.now), isOnFastPath)
}
