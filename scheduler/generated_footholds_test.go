package scheduler_test

import (
	"fmt"
	"slices"
	"strings"

	. "farm/scheduler"
)

// This file has the slots that loops keep: their promises, and what the comparison of levels expects.

const (
	idleKeeper faultKind = "a loop keeps slots although it does not run"
	takenSeat  faultKind = "a task takes a slot that a loop keeps"
	shutOut    faultKind = "loops leave no slot to a task with their priority"
)

// keptSlots is the situation in which the foothold of a loop matters, because slots are scarce or
// there is a choice of workers.
const keptSlots = "kept slots"

// Upper bounds for the time between two reviews of a loop, and for its patience.
const (
	reviewWithin   = second
	patienceWithin = 4 * second
)

// avoidFoothold puts a new loop into a queue with a rate if the plan does not allow keptSlots. Such a
// loop keeps nothing, and no history reaches that rate.
func (h *history) avoidFoothold(c *OpenStep) {
	if h.plan.allows(keptSlots) || !h.plan.allows("scarce workers") {
		return
	}
	if c.Task.Options == nil {
		c.Task.Options = &TaskOptions{}
	}
	c.Task.Options.Queue = "of-" + c.ID
	h.do(&SetQueue{Name: c.Task.Options.Queue, Rate: &Rate{Count: 1000, Period: second / 1000, Burst: 1000}})
}

// mixesLoopsAndWorkers reports whether a command would lead to keptSlots on plentiful workers. Otherwise
// it notes which of the two the history has.
func (h *history) mixesLoopsAndWorkers(command Command) bool {
	var loops, workers bool
	switch c := command.(type) {
	case *OpenStep:
		loops = c.Rounds > 0 && !h.plan.allows("scarce workers")
	case *WorkerSlots:
		workers = true
	case *WorkerUp:
		workers = c.Worker != "h" && c.Worker != "w0"
	}
	loopMeetsWorkers, workerMeetsLoops := loops && h.hasOtherWorkers, workers && h.hasKeepingLoops
	if loopMeetsWorkers || workerMeetsLoops {
		return true
	}
	h.hasKeepingLoops, h.hasOtherWorkers = h.hasKeepingLoops || loops, h.hasOtherWorkers || workers
	return false
}

// runsAnotherLoop reports whether a new loop would share the workers with another one, although the
// comparison of levels knows only one foothold.
func (h *history) runsAnotherLoop(id string) bool {
	isOther := func(x *StepInfo) bool { return x.State == Running && x.ID != id }
	return h.plan.subject.isPure && h.plan.has(keptSlots) && slices.ContainsFunc(h.s.Loops(nil), isOther)
}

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

// slotsOf returns the tasks that have booked a slot of a worker.
func slotsOf(h *history, worker string) []*TaskRecord {
	return slices.DeleteFunc(h.s.Assigned(worker), func(t *TaskRecord) bool {
		pool, _ := t.OwnSlots()
		waitsInLine := t.Home() != "" && h.s.Head(t.Home()) != t
		return pool != "" || t.Predecessor() != nil || waitsInLine
	})
}

// seatWatch checks the footholds of all loops.
type seatWatch struct {
	ran     map[string]int64 // when each loop last had a running task, or no seats
	idle    map[string]int64 // the first entry in which a review must have seen that it has none
	shutOut map[uint64]int64 // since when the shares have left nothing to a task, by its Order
}

func newSeatWatch() *seatWatch {
	return &seatWatch{ran: map[string]int64{}, idle: map[string]int64{}}
}

func (u *seatWatch) follow(h *history, e *event) {
	loops := h.s.Loops(nil)
	for _, x := range loops {
		u.checkKeeper(h, x, e.command == entryBegins)
	}
	for _, x := range e.effects {
		if len(loops) > 0 && x.Kind == Assigned && slices.Contains(slotsOf(h, x.Worker), x.Task) {
			u.checkStart(h, x.Task, e)
		}
	}
	if len(loops) > 0 && e.command == entryBegins {
		u.checkWaiting(h)
	}
}

func (u *seatWatch) checkKeeper(h *history, x *StepInfo, entryBegins bool) {
	keeps := len(SeatsOf(h.s, x.ID)) > 0
	isOwn := func(t *TaskRecord) bool { return StepOf(t) == x.ID }
	hasNoTask := x.Cells+x.Messages == 0 // it sprints, or the next portion of its parts is due
	goesOnWithoutTask := hasNoTask && !sprintsOnSilentWorker(h, x.ID)
	switch now := h.s.Clock; {
	case keeps && (x.State != Running || IsQueuePaused(h.s, x.Task)):
		h.fail(idleKeeper, "loop %s is %s, or its queue is paused", x.ID, x.State)
	case !keeps || goesOnWithoutTask || slices.ContainsFunc(h.running(), isOwn):
		u.ran[x.ID], u.idle[x.ID] = now, 0
	case !entryBegins:
	case u.idle[x.ID] == 0 && now >= u.ran[x.ID]+reviewWithin:
		u.idle[x.ID] = now
	case u.idle[x.ID] != 0 && now >= u.idle[x.ID]+patienceWithin:
		h.fail(idleKeeper, "loop %s has had no running task for %s", x.ID, describeTime(now-u.ran[x.ID]))
	}
}

// sprintsOnSilentWorker reports whether the sprint of a loop has a member on a silent worker.
func sprintsOnSilentWorker(h *history, loop string) bool {
	isSprinting := func(v SprintInfo) bool { return v.Loop == loop && !v.Ended }
	holdsItUp := func(w *Worker) bool { return w.Silent() && h.s.StretchesOn(w)[loop] != 0 }
	return slices.ContainsFunc(h.s.Workers(), holdsItUp) && slices.ContainsFunc(h.s.Sprints(h.now), isSprinting)
}

// checkStart checks a task outside loops that has got a slot, or waits for one on its worker.
func (u *seatWatch) checkStart(h *history, t *TaskRecord, e *event) {
	isOfLoop := func(t *TaskRecord) bool { return h.loopOf(t) != nil }
	servesLoop := func(t *TaskRecord) bool { // it belongs to one, or is ahead of one in a line
		isBehind := func(other *TaskRecord) bool {
			return isOfLoop(other) && slices.Contains(other.Namespaces(), t.Namespace)
		}
		return isOfLoop(t) || (t.Namespace != "" && slices.ContainsFunc(h.live(), isBehind))
	}
	endsInItsLine := func(y Effect) bool { return y.Kind == TaskEnded && len(y.Task.Namespaces()) > 0 }
	mayHaveFollowed := len(t.Namespaces()) > 0 && slices.ContainsFunc(e.effects, endsInItsLine)
	if servesLoop(t) || mayHaveFollowed {
		return
	}
	others := len(slices.DeleteFunc(slotsOf(h, t.Worker), servesLoop))
	for _, x := range h.s.Loops(nil) {
		if kept := SeatsOf(h.s, x.ID)[t.Worker].From(t.Priority); kept > 0 && others+kept > int(h.s.Worker(t.Worker).Slots) {
			h.fail(takenSeat, "%s is one of %d tasks on %s, where loop %s keeps %d slots", t.ID, others, t.Worker, x.ID, kept)
		}
	}
}

// checkWaiting checks that the shares of the loops soon leave a slot to each task with their priority.
func (u *seatWatch) checkWaiting(h *history) {
	since := map[uint64]int64{}
	for _, t := range h.live() {
		if t.Kind != Run || !h.s.Waiting(t) || h.loopOf(t) != nil || !isPlain(h, t) || !IsShutOutByShares(h.s, t) {
			continue
		}
		if followsHigherPriority(h, t) {
			continue
		}
		began, isKnown := u.shutOut[t.Order]
		if !isKnown {
			began = h.s.Clock
		}
		if h.s.Clock > began+reviewWithin {
			h.fail(shutOut, "%s has been shut out for %s", t.ID, describeTime(h.s.Clock-began))
		}
		since[t.Order] = began
	}
	u.shutOut = since
}

// followsHigherPriority reports whether a task of the same share would take each slot before a waiting task.
// Loops make room only for the task that is next.
func followsHigherPriority(h *history, t *TaskRecord) bool {
	return slices.ContainsFunc(h.live(), func(other *TaskRecord) bool {
		isAhead := other.Priority > t.Priority && h.s.Waiting(other) && waitsForAnyWorker(h, other)
		return isAhead && other.Requirements() == nil && partyOf(h, other) == partyOf(h, t)
	})
}

// ---- the differences of level 11 ----

// layouts has the workers that the newer level gives to the members of stretches. It knows w0 and w1.
type layouts struct {
	stretch uint64
	homes   map[string]string // by namespace; the last worker outside a stretch
}

func (l *layouts) follow(h *history, e *event) {
	for _, x := range e.effects {
		if x.Kind == ReportAccepted {
			l.homes[x.Namespace] = x.Worker
		}
	}
	for _, x := range h.s.Loops(nil) {
		first := h.s.Head(x.Group[0])
		if first == nil || h.s.DraftOf(first).Stretch <= l.stretch {
			continue
		}
		l.stretch = h.s.DraftOf(first).Stretch
		if !knowsLayout(h) {
			continue
		}
		var holders []string
		for _, name := range x.Group {
			holders = append(holders, l.homes[name])
		}
		for position, home := range layoutOfTwo(h, holders) {
			l.homes[x.Group[position]] = fmt.Sprint("w", home)
		}
	}
}

func knowsLayout(h *history) bool {
	return h.plan.subject.isPure && h.plan.has("join a worker") && h.s.Worker("w1") != nil
}

// expectKeptSlots expects that tasks of a lower priority leave one slot for each member of a loop.
// It knows one worker and one loop, which has begun on an empty farm.
func expectKeptSlots(e *evidence, want view) {
	loops := e.s.Loops(nil)
	if len(loops) != 1 || loops[0].State != Running || !e.plan.subject.isPure || !e.plan.has("task below a loop") {
		return
	}
	slots, hasStarted := int(e.s.Worker("w0").Slots), map[*TaskRecord]bool{}
	for _, x := range e.effects {
		hasStarted[x.Task] = hasStarted[x.Task] || x.Kind == Assigned
	}
	others := slices.DeleteFunc(slotsOf(e.history, "w0"), func(t *TaskRecord) bool { return e.loopOf(t) != nil })
	own := len(slotsOf(e.history, "w0")) - len(others)
	for i, t := range others {
		if hasStarted[t] && i+max(own, len(loops[0].Group)) >= slots {
			want[factOf(taskState, t)] = Queued.String()
		}
	}
}

// seatsOfTwo returns the slots of a loop on w0 and w1, and the members there. Each worker has a slot for
// each of its members, if it can, and for those that lack one on the other worker.
func seatsOfTwo(h *history, holders []string) (slots, members [2]int) {
	var offered [2]int
	for i := range offered {
		offered[i] = int(h.s.Worker(fmt.Sprint("w", i)).Slots)
		members[i] = strings.Count(strings.Join(holders, " "), fmt.Sprint("w", i))
	}
	for i := range slots {
		slots[i] = min(offered[i], members[i]+max(members[1-i]-offered[1-i], 0))
	}
	return slots, members
}

func turnsOf(members, slots int) int { return (members + max(slots, 1) - 1) / max(slots, 1) }

func holdersOf(h *history, x *StepInfo) (holders []string) {
	for _, name := range x.Group {
		if n := h.s.Namespace(name); n != nil {
			holders = append(holders, n.Worker)
		}
	}
	return holders
}

// expectStoreForASpareWorker lets the older level store a loop whose rounds w1 would shorten. The loop
// notices that in the first entry after a wait. It knows one loop, and only slots.
func expectStoreForASpareWorker(e *evidence, want view) {
	if e.command == nil || !knowsLayout(e.history) {
		return
	}
	var last, noticedAfter int64
	e.wantAll(want, e.replayed(func(h *history, c Command) {
		hasWaited := h.s.Clock > last+reviewWithin
		last = h.s.Clock
		for _, x := range h.s.Loops(nil) {
			if !hasWaited || h.s.Worker("w1") == nil || x.State != Running {
				continue
			}
			slots, members := seatsOfTwo(h, holdersOf(h, x))
			if turnsOf(len(x.Group), slots[0]+slots[1]) < max(turnsOf(members[0], slots[0]), turnsOf(members[1], slots[1])) {
				noticedAfter = x.StoredAt
			}
		}
		if t, x := h.lastTaskOfLoop(c); t != nil && x.StoredAt == noticedAfter && h.s.Clock >= x.StoredAt+30*second {
			WantSpread(h.s, x.ID)
		}
	}))
}

// expectLayout expects that the first task of each member in a stretch waits on the worker of the layout.
// It is assigned as soon as any worker has capacity.
func expectLayout(e *evidence, want view) {
	if !knowsLayout(e.history) {
		return
	}
	room := map[string]int{}
	for _, id := range []string{"w0", "w1"} {
		room[id] = CapacityOf(e.s.Worker(id))
	}
	var first []*TaskRecord
	for _, t := range e.live() {
		switch d := e.s.DraftOf(t); {
		case e.previous[factOf(taskState, t)] == runningOn(t.Worker):
			room[t.Worker]--
		case d.Stretch != 0 && d.Count == 0:
			first = append(first, t)
		}
	}
	for _, t := range first {
		want[factOf(taskState, t)] = Queued.String()
		if home := e.seen.layouts.homes[t.Namespace]; room["w0"] > 0 || room["w1"] > 0 {
			want[factOf(taskState, t)] = runningOn(home)
			room[home]--
		}
	}
}

// layoutOfTwo returns 0 or 1 for each of at most four members.
func layoutOfTwo(h *history, holders []string) (homes []int) {
	slots, members := seatsOfTwo(h, holders)
	all := len(holders)
	quotas := [2]int{all * slots[0] / (slots[0] + slots[1]), all * slots[1] / (slots[0] + slots[1])}
	if quotas[0]+quotas[1] < all {
		first, second := turnsOf(quotas[0]+1, slots[0]), turnsOf(quotas[1]+1, slots[1])
		onlySecondHoldsIt := members[1] > quotas[1] && members[0] <= quotas[0]
		if second < first || (second == first && onlySecondHoldsIt) {
			quotas[1]++
		} else {
			quotas[0]++
		}
	}
	left := quotas
	for _, holder := range holders {
		home := int(holder[1] - '0')
		if left[home] == 0 {
			home = 1 - home
		}
		homes = append(homes, home)
		left[home]--
	}
	if len(slices.Compact(slices.Clone(homes))) > 2 {
		slices.Sort(homes)
	}
	return homes
}
