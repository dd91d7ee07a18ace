package scheduler_test

import (
	"slices"
	"testing"

	"farm/internal/testutil/seeds"
	. "farm/scheduler"
	. "farm/scheduler/record"
)

// This file has the workers that leave on purpose or join while a loop has store intervals.

// changeWorkers lets workers leave on purpose and join, while loops run their rounds.
func (h *history) changeWorkers() {
	for _, w := range slices.Clone(h.s.Workers()) {
		isDone := w.Drain && w.Assigned() == 0 && h.s.UnstoredWorkingCopies(w) == 0
		if isDone && h.uses("leave after the store", 1) {
			h.send("", &WorkerLost{Worker: w.ID, Incarnation: w.Incarnation, Cause: "gone"})
			h.startWorker(w.ID)
		}
	}
	uncommitted := h.pickTask(slices.DeleteFunc(h.running(), func(t *Task) bool { return h.s.WorkingCopyOf(t).StoreInterval == 0 }))
	if uncommitted != nil && h.uses("drain a holder", 3) {
		h.send("", &DrainWorker{Worker: uncommitted.Worker, Drain: true})
	}
	name := oneOf(h, "joining worker", "w1", "w2")
	if uncommitted != nil && h.s.Worker(name) == nil && h.uses("join a worker", 3) {
		h.startWorker(name)
	}
}

// lossWatch counts the losses of loops, and the store intervals that draining workers have stored.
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
		if x.Kind == Assigned && h.workingCopies[AttemptRef{Task: x.Task.ID, Number: x.Attempt}].Stores && h.s.Worker(x.Worker).Drain {
			w.drainedStores++
		}
	}
}

func TestGeneratedPlannedEndsCostNoRound(t *testing.T) {
	only := &subject{name: "planned ends", isPure: true,
		features: []string{"loop", "stop a loop", "continued loop", "submit", "message", "resources", "prepared namespaces", "small portions",
			fastPaths, "early end of a sprint", defaultStoreEvery},
		frequent: []string{"run rounds", "store now and then", "shared entry", "drain a holder", "leave after the store", "join a worker"}}
	var watch lossWatch
	for seed := range seeds.Range(25, 200) {
		p := newPlanAbout(only, seed)
		if seed%2 == 0 {
			p = p.without(fastPaths)
		}
		if seed%3 == 0 {
			p = p.without("store now and then")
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
	if HasUsualSeed() && watch.drainedStores == 0 {
		t.Error("no draining worker has stored a draft")
	}
}
