package scheduler

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// checkClaims checks that no limit holds back a task with reserved places, and that claims wait for nothing else than
// running tasks.
func checkClaims(s *State) error {
	if len(s.heldBack) > 0 {
		return fmt.Errorf("task %s has not stepped aside", s.heldBack[0].ID)
	}
	for id, t := range s.tasks.byID {
		if s.Level < heldTransactions && t.standing() != inLines {
			return fmt.Errorf("task %s has a standing at level %d", id, s.Level)
		}
		if want := t.State == Queued && t.standing().claims(); t.placing.HasClaim() != want {
			return fmt.Errorf("task %s is %s with the standing %d, and has a claim: %v", id, t.State, t.standing(), !want)
		}
		if s.Level < heldTransactions || t.State != Queued || t.Kind != Run {
			continue
		}
		if err := checkReserved(s, t); err != nil {
			return err
		}
	}
	return nil
}

func checkReserved(s *State, t *TaskRecord) error {
	queue, _ := namesOf(t)
	for _, n := range t.places {
		i, imported := t.findImport(n.Name)
		reserved := imported && (t.isHandler() || !t.Options.imports()[i].Written)
		if reserved && s.queueState(queue).Paused && s.memory.portion() == maxPortion { // beyond a portion, tasks step aside at their turn
			return fmt.Errorf("task %s of a paused queue has reserved %s", t.ID, n.Name)
		}
		if reserved && t.behindIn() == nil && !s.canStart(t) {
			return fmt.Errorf("a limit holds task %s back, which stops %s", t.ID, n.Name)
		}
		for _, ahead := range n.tasks[:slices.Index(n.tasks, t)] {
			if t.placing.HasClaim() && !ahead.holdsPlaces() && !ahead.placing.HasClaim() {
				return fmt.Errorf("task %s has a claim behind %s, which waits", t.ID, ahead.ID)
			}
		}
	}
	return nil
}

// contendedCommand is sharingCommand with many handlers that use the same namespaces, and that have limits.
func (g *traffic) contendedCommand() Command {
	if g.one(25) {
		return g.setQueue()
	}
	c := g.sharingCommand()
	if g.one(5) {
		c = g.submit()
		g.addImports(c.(*Submit))
	}
	switch c := c.(type) {
	case *WorkerUp:
		c.Has, c.Slots = nil, 4
		if c.Worker != "w0" {
			c.Has = []string{"handler:h"}
		}
	case *Submit:
		if c.Kind == Run && !g.one(4) {
			c.Namespace, c.Options.Needs, c.Options.Queue = "", []string{"handler:h"}, queueNames[g.rnd.IntN(2)]
			c.Options.Sharing = importing(g.selection("n2"), g.selection("n0", "n1"))
		}
	}
	return c
}

// TestInvariantsUnderContention is TestInvariants for transactions that step aside and return.
func TestInvariantsUnderContention(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := mustLoad(plainRecords{})
		s.Step(&RaiseLevel{heldTransactions - uint64(rapid.IntRange(0, 5).Draw(t, "age")/5)})
		g := newTraffic(rapid.Uint64().Draw(t, "seed"), s)
		g.share()
		playHistory(t, g, g.contendedCommand)
	})
}

// heldFarm has the namespace "stock", a worker for cells and one for handlers, and the paused queue "q".
type heldFarm struct {
	state *State
	t     *testing.T
}

func newHeldFarm(t *testing.T, limits SetQueue) heldFarm {
	s := heldFarm{mustLoad(plainRecords{}), t}
	s.state.Step(&RaiseLevel{NewestLevel})
	s.state.Step(&WorkerUp{Worker: "cells", Incarnation: 1, Slots: 9})
	s.state.Step(&WorkerUp{Worker: "handlers", Incarnation: 1, Slots: 99, Has: []string{"handler:h"}})
	s.state.Advance(second)
	s.state.Step(&Submit{ID: "create", Kind: Run, Namespace: "stock"})
	s.succeed(s.state.tasks.byID["create"])
	limits.Name, limits.Paused = "q", new(true)
	if r := s.state.Step(&limits); r.Code != OK {
		t.Fatalf("the limits of the queue: %+v", r)
	}
	return s
}

// submitHandler submits a handler to the queue. It is like one after a conflict if it writes namespaces.
func (s heldFarm) submitHandler(id string, writes ...string) {
	o := handling("h", nil)
	o.Queue, o.Key, o.Sharing = "q", "k", importing(nil, writes)
	submitted(s.t, s.state, Submit{ID: id, Options: o}, OK, "")
}

// report ends the attempt of a task. If it succeeds in the namespace, it changes that.
func (s heldFarm) report(x *TaskRecord, status Status) {
	c := &Complete{Task: x.ID, Attempt: x.Attempt, Worker: x.Worker, Incarnation: 1, Epoch: x.Epoch, Status: status, Duration: second}
	if x.Namespace != "" {
		c.BaseVersion, c.Delta = s.state.Namespace(x.Namespace).Version, Delta{Put: []Item{{Key: "by", Value: []byte(x.ID)}}}
	}
	if r := s.state.Step(c); r.Code != OK {
		s.t.Fatalf("the report of %s: %+v", x.ID, r)
	}
}

func (s heldFarm) succeed(x *TaskRecord) { s.report(x, Success) }

// endOne ends the first running task of the namespace, or else one that uses no namespace. The task "waiter" waits again.
func (s heldFarm) endOne(inNamespace bool) {
	running := s.state.live.where(func(x *TaskRecord) bool { return x.State == Running && (len(x.Namespaces()) > 0) == inNamespace })
	switch {
	case len(running) == 0:
	case running[0].ID == "waiter":
		s.report(running[0], Blocked)
	default:
		s.succeed(running[0])
	}
}

var heldLimits = map[string]SetQueue{
	"concurrency":     {Concurrency: new(uint32(1))},
	"rate":            {Rate: &Rate{Count: 1, Period: 3 * second}},
	"rate with burst": {Rate: &Rate{Count: 1, Period: 3 * second, Burst: 4}},
	"key concurrency": {KeyConcurrency: new(uint32(1))},
	"key rate":        {KeyRate: &Rate{Count: 1, Period: 3 * second}},
}

// A handler that has stepped aside gets its turn, although its namespace and its queue always have other work, and although
// each change wakes an older task.
func TestHeldTransactionDoesNotStarve(t *testing.T) {
	for name, limits := range heldLimits {
		t.Run(name, func(t *testing.T) {
			s := newHeldFarm(t, limits)
			submitted(t, s.state, Submit{ID: "waiter", Namespace: "stock"}, OK, "")
			s.submitHandler("held", "stock")
			for round := 0; s.state.tasks.byID["held"] != nil; round++ {
				if round == 9 {
					t.Fatalf("the task still waits for %s", s.state.WaitsFor(s.state.tasks.byID["held"]))
				}
				for i := range 2 {
					submitted(t, s.state, Submit{ID: fmt.Sprint("cell", round, "-", i), Namespace: "stock"}, OK, "")
					s.submitHandler(fmt.Sprint("other", round, "-", i))
				}
				s.endOne(true)
				if round == 0 {
					s.state.Step(&SetQueue{Name: "q", Paused: new(false)})
				}
				s.endOne(true)
				s.endOne(false)
				s.state.Advance(s.state.Clock + 3*second)
			}
		})
	}
}

// No step changes more than a few of the tasks that have stepped aside, however many there are.
func TestHeldTransactionsCostLittle(t *testing.T) {
	const held, few = 200, 12
	for name, limits := range heldLimits {
		t.Run(name, func(t *testing.T) {
			s := newHeldFarm(t, limits)
			for i := range held {
				s.submitHandler(fmt.Sprint("held", i), "stock")
				s.submitHandler(fmt.Sprint("other", i))
			}
			g := newTraffic(1, s.state)
			s.state.Settle()
			s.state.Step(&SetQueue{Name: "q", Paused: new(false)})
			for steps := 0; len(s.state.tasks.byID) > 0; steps++ {
				if len(s.state.dirtyTasks) > few {
					t.Fatalf("step %d has changed %d tasks", steps, len(s.state.dirtyTasks))
				}
				if steps == 100*held {
					t.Fatalf("%d tasks do not end", len(s.state.tasks.byID))
				}
				s.state.Settle()
				s.state.Advance(s.state.Clock + g.rnd.Int64N(9*second))
				s.endOne(g.one(2))
			}
		})
	}
}
