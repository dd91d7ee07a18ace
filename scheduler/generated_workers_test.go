package scheduler_test

import (
	"maps"
	"slices"

	"farm/internal/work/kinds"
	"farm/internal/work/resources"
	. "farm/scheduler/record"
	"farm/scheduler/since"
)

// workerSubject has what happens to workers. The worker h serves a handler, and the others run all
// other kinds of work.
var workerSubject = subject{
	name: "workers",
	features: []string{"start a worker", "submit", "map", "failure", "unfit worker", "shared machine",
		"sick worker", "client's folder", "missing folder", "failure with output"},
	frequent: []string{"retries", "private task", "command"},
	actions: []action{
		{"start a worker", 3, func(h *history) bool { return h.startWorker(h.workerName()) }},
		{"lose a worker", 2, onWorker((*history).loseWorker)},
		{"silence a worker", 2, onWorker((*history).silenceWorker)},
		{"return attempts", 2, onWorker((*history).returnAttempts)},
		{"order a worker", 1, func(h *history) bool {
			return h.administer(&OrderWorker{Worker: h.workerName(), Order: WorkerOrder(1 + h.roll("order", 4))})
		}},
		{"drain a worker", 1, onWorker(func(h *history, w *Worker) bool { return h.send("", &DrainWorker{Worker: w.ID, Drain: !w.Drain}) })},
		{"change slots", 1, onWorker(func(h *history, w *Worker) bool {
			return h.send("", &WorkerSlots{Worker: w.ID, Incarnation: w.Incarnation, Slots: uint32(h.roll("slots", 4))})
		})},
		{"change an offer", 1, onWorker(func(h *history, w *Worker) bool {
			return h.send("", &WorkerOffers{Worker: w.ID, Incarnation: w.Incarnation, Offer: h.offer(w.ID)})
		})},
		{"name a machine", 1, onWorker(func(h *history, w *Worker) bool {
			return h.send("", &WorkerHost{Worker: w.ID, Incarnation: w.Incarnation, Host: uint64(1 + h.roll("host", 2))})
		})},
	},
}

func (h *history) workerName() string { return oneOf(h, "worker", "w0", "w0", "w1", "w2", "h") }

// onWorker returns an action for a worker that exists.
func onWorker(do func(*history, *Worker) bool) func(*history) bool {
	return func(h *history) bool {
		w := h.s.Worker(h.workerName())
		return w != nil && do(h, w)
	}
}

// ableWorker returns a worker that can run each task of its kind.
func (h *history) ableWorker(name string, servesHandler bool) *WorkerUp {
	h.incarnation++
	c := &WorkerUp{Worker: name, Incarnation: h.incarnation, Slots: 4, Has: []string{rareLabel}}
	c.Offer.Amounts = resources.Amounts{CPUs: 4, Memory: 4 * resources.GiB, Counted: map[string]uint32{"licence": 1}}
	if servesHandler {
		c.Has = append(c.Has, handlerNeed)
	} else {
		c.Has = append(c.Has, "arch:amd64", "kind:command", "kind:program")
	}
	for level := uint64(since.AccountedFiles); level <= NewestLevel; level++ {
		c.Has = append(c.Has, kinds.LevelCapability(level))
	}
	slices.Sort(c.Has)
	return c
}

func (h *history) offer(worker string) Offer {
	o := Offer{Amounts: resources.Amounts{CPUs: 4, Memory: 4 * resources.GiB, Counted: map[string]uint32{"licence": 1}}}
	if worker != "w0" && h.uses("small worker", 2) {
		o.Amounts = resources.Amounts{CPUs: 2}
	}
	if h.uses("worker with an end", 5) {
		o.Ends = h.s.Today() + oneOf(h, "end", 50*second, 300*second)
	}
	return o
}

func (h *history) startWorker(name string) bool {
	c := h.ableWorker(name, name == "h")
	c.Slots, c.Offer = uint32(1+h.roll("slots", 3)), h.offer(name)
	if h.uses("large worker", 8) {
		const plenty = 100
		c.Slots = plenty
		c.Offer.Amounts = resources.Amounts{CPUs: plenty, Memory: plenty * resources.GiB, Counted: map[string]uint32{"licence": plenty}}
	}
	if name != "w0" && h.uses("worker without the label", 2) {
		c.Has = slices.DeleteFunc(c.Has, func(x string) bool { return x == rareLabel })
	}
	if h.uses("shared machine", 2) {
		c.Host = uint64(1 + h.roll("host", 2))
	}
	if h.s.Worker(name) == nil && h.uses("returning worker", 1) {
		for _, t := range h.live() {
			if t.Worker == name && t.Incarnation > h.lastRefused {
				c.Incarnation, c.Held = t.Incarnation, append(c.Held, attemptOf(t))
			}
		}
	}
	switch {
	case name == "h" && h.uses("handler's token", 2):
		return h.send(h.tokens["handlers"], c)
	case name == "w2" && h.uses("machine's token", 1):
		return h.send(h.tokens["machine"], c)
	}
	return h.send("", c)
}

func attemptOf(t *Task) AttemptRef { return AttemptRef{Task: t.ID, Number: t.Attempt} }

// someAttempts returns about half of a worker's attempts.
func (h *history) someAttempts(w *Worker) (list []AttemptRef) {
	for _, t := range h.s.Assigned(w.ID) {
		if h.roll(stableID(t.ID), 2) == 0 {
			list = append(list, attemptOf(t))
		}
	}
	return list
}

func (h *history) loseWorker(w *Worker) bool {
	c := &WorkerLost{Worker: w.ID, Incarnation: w.Incarnation, Guess: h.roll("guess", 2) == 0, Cause: "gone"}
	if !c.Guess {
		c.Began = h.someAttempts(w)
	}
	lost := h.send("", c)
	if h.roll("stays away", 3) > 0 {
		h.startWorker(c.Worker)
	}
	return lost
}

// silenceWorker lets the farm wait for the attempts of a worker, or ends that wait.
func (h *history) silenceWorker(w *Worker) bool {
	if w.Silent() {
		return h.send("", &WorkerHeard{Worker: w.ID, Incarnation: w.Incarnation, Resent: h.someAttempts(w)})
	}
	c := &WorkerSilent{WorkerLost: WorkerLost{Worker: w.ID, Incarnation: w.Incarnation, Guess: true, Cause: "silence"}}
	for _, t := range h.s.Assigned(w.ID) {
		if h.canReport(t) {
			c.Awaited = append(c.Awaited, AwaitedAttempt{AttemptRef: attemptOf(t), Left: 90 * second})
		}
	}
	if loops := slices.Sorted(maps.Keys(h.s.StoreIntervalsOn(w))); len(loops) > 0 && h.uses("awaited stretch", 1) {
		c.Awaited = append(c.Awaited, AwaitedAttempt{AttemptRef: AttemptRef{Task: loops[0]}, Left: 90 * second})
	}
	return h.send("", c)
}

func (h *history) returnAttempts(w *Worker) bool {
	c := &Return{Worker: w.ID, Incarnation: w.Incarnation, LacksNamespace: h.roll("lacks", 3) == 0, Attempts: h.someAttempts(w)}
	return len(c.Attempts) > 0 && h.send("", c)
}

// receiveAssignments notes the versions from which transactions begin, and the working copies of
// other tasks.
func (h *history) receiveAssignments(effects []Effect) {
	for _, e := range effects {
		if e.Kind == Assigned {
			h.workingCopies[AttemptRef{Task: e.Task.ID, Number: e.Attempt}] = h.s.WorkingCopyOf(e.Task)
		}
		if e.Kind == Assigned && e.Task.IsTransaction() {
			h.reads[AttemptRef{Task: e.Task.ID, Number: e.Attempt}] = h.contentVersions(e.Task.Namespaces())
		}
	}
}
