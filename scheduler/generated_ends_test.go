package scheduler_test

import (
	"slices"
	"strings"
	"testing"

	"farm/internal/dev/seeds"
	. "farm/scheduler"
)

// This file has the workers that leave on purpose or join while a loop has stretches.

// changingWorkers is the situation in which a history has both loops with stretches, and workers that
// drain, have an end, or run cells beside w0.
const changingWorkers = "changing workers beside stretches"

// mixesStretchesAndWorkers reports whether a command would lead to changingWorkers. Otherwise it
// notes which of the two the history has.
func (h *history) mixesStretchesAndWorkers(command Command) bool {
	var stretches, changes bool
	switch c := command.(type) {
	case *OpenStep:
		stretches = c.StoreEvery != 0
	case *DrainWorker, *OrderWorker:
		changes = true
	case *WorkerOffers:
		changes = c.Offer.Ends != 0
	case *WorkerUp:
		changes = c.Worker != "h" && (c.Worker != "w0" || c.Offer.Ends != 0)
	}
	meetsChanges, meetsStretches := stretches && h.hasChangingWorkers, changes && h.hasStretches
	if meetsChanges || meetsStretches {
		return true
	}
	h.hasStretches, h.hasChangingWorkers = h.hasStretches || stretches, h.hasChangingWorkers || changes
	return false
}

// changeWorkers lets workers leave on purpose and join, while loops run their rounds.
func (h *history) changeWorkers() {
	for _, w := range slices.Clone(h.s.Workers()) {
		isDone := w.Drain && w.Assigned() == 0 && h.s.UnstoredDrafts(w) == 0
		if isDone && h.uses("leave after the store", 1) {
			h.send("", &WorkerLost{Worker: w.ID, Incarnation: w.Incarnation, Cause: "gone"})
			h.startWorker(w.ID)
		}
	}
	drafted := h.pickTask(slices.DeleteFunc(h.running(), func(t *TaskRecord) bool { return h.s.DraftOf(t).Stretch == 0 }))
	if drafted != nil && h.uses("drain a holder", 3) {
		h.send("", &DrainWorker{Worker: drafted.Worker, Drain: true})
	}
	name := oneOf(h, "joining worker", "w1", "w2")
	if !h.plan.allows("third worker") {
		name = "w1"
	}
	if drafted != nil && h.s.Worker(name) == nil && h.uses("join a worker", 3) {
		h.startWorker(name)
	}
}

// lossWatch counts the losses of loops, and the stretches that draining workers have stored.
type lossWatch struct {
	lastLoss      string
	drainedStores int
}

func (w *lossWatch) follow(h *history, e *event) {
	for _, x := range h.s.Loops(nil) {
		if x.Losses > 0 {
			w.lastLoss = x.LastLoss
		}
	}
	for _, x := range e.effects {
		if x.Kind == Assigned && h.drafts[AttemptRef{Task: x.Task.ID, Number: x.Attempt}].Stores && h.s.Worker(x.Worker).Drain {
			w.drainedStores++
		}
	}
}

func TestGeneratedPlannedEndsCostNoRound(t *testing.T) {
	only := &subject{name: "planned ends", isPure: true,
		features: []string{"loop", "stop a loop", "continued loop", "submit", "message", "resources", "prepared namespaces", "small portions", changingWorkers,
			"third worker", keptSlots, sprints, "early end of a sprint"},
		frequent: []string{"run rounds", "store now and then", "shared entry", "drain a holder", "leave after the store", "join a worker"}}
	var watch lossWatch
	for seed := range seeds.Range(25, 200) {
		p := newPlanAbout(only, seed)
		if seed%2 == 0 {
			p = p.without(sprints)
		}
		h := newHistory(p, NewestLevel)
		h.guard(func() {
			h.begin()
			h.promises = append(h.promises, &watch)
			for _, m := range p.moves {
				h.act(m)
			}
		})
		if len(h.faults) > 0 || watch.lastLoss != "" {
			t.Fatalf("seed %d has the faults %v and the loss %q", seed, h.faults, watch.lastLoss)
		}
	}
	if watch.drainedStores == 0 {
		t.Error("no draining worker has stored a draft")
	}
}

// ---- the differences of level 11 ----

// lastTaskOfLoop returns the task of a report and its loop, if that loop has stretches and no other live task.
func (h *history) lastTaskOfLoop(command Command) (*TaskRecord, *StepInfo) {
	c, isReport := command.(*Complete)
	if !isReport || !h.s.IsLive(c.Task) {
		return nil, nil
	}
	t := h.s.Task(c.Task)
	if x := h.loopOf(t); x != nil && x.StoreEvery != 0 && x.Cells+x.Messages == 1 {
		return t, x
	}
	return nil, nil
}

// expectStoreAtADrain tells the older level that a draining worker is about to end, and starts the tasks
// that continue a draft. It knows no messages, no limits, and no end of a drain.
func expectStoreAtADrain(e *evidence, want view) {
	if w := e.s.Worker("w0"); e.command == nil || w == nil || !w.Drain {
		return
	}
	e.wantAll(want, e.replayed(func(h *history, c Command) {
		if w := h.s.Worker("w0"); w.Drain {
			h.s.Step(&WorkerOffers{Worker: w.ID, Incarnation: w.Incarnation, Offer: Offer{Amounts: w.Offer.Amounts, Ends: h.s.Clock}})
		}
	}))
	for _, name := range allNamespaces {
		if t := e.s.Head(name); t != nil && e.s.DraftOf(t).Count > 0 {
			want[fact{taskState, strings.TrimSpace(want[fact{lineOrder, name}])}] = runningOn("w0")
		}
	}
}

// expectStoreBeforeAnEnd moves the end of w0 before each decision, so that the fixed margin of the
// older level stands for the time that a round and a store need. It knows no messages and no losses.
func expectStoreBeforeAnEnd(e *evidence, want view) {
	w := e.s.Worker("w0")
	if e.command == nil || w == nil || w.Offer.Ends == 0 {
		return
	}
	type times struct{ since, round, store int64 }
	loops := map[string]*times{}
	e.wantAll(want, e.replayed(func(h *history, command Command) {
		if c, opens := command.(*OpenStep); opens {
			loops[c.ID] = &times{since: h.s.Clock}
		}
		t, x := h.lastTaskOfLoop(command)
		if t == nil {
			return
		}
		p, d := loops[x.ID], h.s.DraftOf(t)
		if !d.Stores {
			p.round = max(h.s.Clock-p.since, p.round-p.round/8)
		}
		if d.Stores || d.Stretch == 0 {
			p.store = max(h.s.Clock-p.since, p.store-p.store/8)
		}
		p.since = h.s.Clock
		offer := w.Offer
		offer.Ends += 30*second - 3*second - 2*(p.round+p.store)
		h.s.Step(&WorkerOffers{Worker: w.ID, Incarnation: w.Incarnation, Offer: offer})
	}))
}
