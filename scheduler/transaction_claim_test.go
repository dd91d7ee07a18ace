package scheduler

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"farm/scheduler/internal/active"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// checkClaims checks that no limit holds back a task with reserved places, and that claims wait for
// nothing else than running tasks.
func checkClaims(s *State) error {
	if len(s.heldBack) > 0 {
		return fmt.Errorf("task %s has not stepped aside", s.heldBack[0].ID)
	}
	for id, t := range liveTasks(s) {
		if s.Level < since.HeldTransactions && t.Standing() != record.InNamespaceQueues {
			return fmt.Errorf("task %s has a standing at level %d", id, s.Level)
		}
		if want := t.State == record.Queued && t.Standing().Claims(); t.Placing.HasClaim() != want {
			return fmt.Errorf("task %s is %s with the standing %d, and has a claim: %v", id, t.State, t.Standing(), !want)
		}
		if s.Level < since.HeldTransactions || t.State != record.Queued || t.Kind != record.Run {
			continue
		}
		if err := checkReserved(s, t); err != nil {
			return err
		}
	}
	return nil
}

func checkReserved(s *State, t *record.Task) error {
	queue, _ := namesOf(t)
	for _, n := range t.Places {
		i, imported := t.FindImport(n.Name)
		reserved := imported && (t.IsHandler() || !t.Options.Imports()[i].Written)
		if reserved && s.queueState(queue).Paused && s.memory.WorkBudget() == active.MaxWorkBudget { // beyond a work budget, tasks step aside at their turn
			return fmt.Errorf("task %s of a paused queue has reserved %s", t.ID, n.Name)
		}
		if reserved && t.BehindIn() == nil && !s.canStart(t) {
			return fmt.Errorf("a limit holds task %s back, which stops %s", t.ID, n.Name)
		}
		for _, ahead := range n.Tasks[:slices.Index(n.Tasks, t)] {
			if t.Placing.HasClaim() && !ahead.HoldsPlaces() && !ahead.Placing.HasClaim() {
				return fmt.Errorf("task %s has a claim behind %s, which waits", t.ID, ahead.ID)
			}
		}
	}
	return nil
}

// contendedCommand is sharingCommand with many handlers that use the same namespaces, and that have
// limits.
func (g *traffic) contendedCommand() record.Command {
	if g.one(25) {
		return g.setQueue()
	}
	c := g.sharingCommand()
	if g.one(5) {
		c = g.submit()
		g.addImports(c.(*record.Submit))
	}
	switch c := c.(type) {
	case *record.WorkerUp:
		c.Has, c.Slots = nil, 4
		if c.Worker != "w0" {
			c.Has = []string{"handler:h"}
		}
	case *record.Submit:
		if c.Kind == record.Run && !g.one(4) {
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
		s.Step(&record.RaiseLevel{Level: since.HeldTransactions - uint64(rapid.IntRange(0, 5).Draw(t, "age")/5)})
		g := newTraffic(rapid.Uint64().Draw(t, "seed"), s)
		g.share()
		playHistory(t, g, g.contendedCommand)
	})
}

// heldFarm has the namespace "stock", a worker for cells and one for handlers, and the paused queue
// "q".
type heldFarm struct {
	state *State
	t     *testing.T
}

func newHeldFarm(t *testing.T, limits record.SetQueue) heldFarm {
	s := heldFarm{mustLoad(plainRecords{}), t}
	s.state.Step(&record.RaiseLevel{Level: record.NewestLevel})
	s.state.Step(&record.WorkerUp{Worker: "cells", Incarnation: 1, Slots: 9})
	s.state.Step(&record.WorkerUp{Worker: "handlers", Incarnation: 1, Slots: 99, Has: []string{"handler:h"}})
	s.state.Advance(record.Second)
	s.state.Step(&record.Submit{ID: "create", Kind: record.Run, Namespace: "stock"})
	s.succeed(s.state.tasks.Live("create"))
	limits.Name, limits.Paused = "q", new(true)
	if r := s.state.Step(&limits); r.Code != record.OK {
		t.Fatalf("the limits of the queue: %+v", r)
	}
	return s
}

// submitHandler submits a handler to the queue. It is like one after a conflict if it writes
// namespaces.
func (s heldFarm) submitHandler(id string, writes ...string) {
	o := handling("h", nil)
	o.Queue, o.Key, o.Sharing = "q", "k", importing(nil, writes)
	submitted(s.t, s.state, record.Submit{ID: id, Options: o}, record.OK, "")
}

// report ends the attempt of a task. If it succeeds in the namespace, it changes that.
func (s heldFarm) report(x *record.Task, status record.Status) {
	c := &record.Complete{Task: x.ID, Attempt: x.Attempt, Worker: x.Worker, Incarnation: 1, Epoch: x.Epoch, Status: status, Duration: record.Second}
	if x.Namespace != "" {
		c.BaseVersion, c.Delta = s.state.Namespace(x.Namespace).Version, record.Delta{Put: []record.Item{{Key: "by", Value: []byte(x.ID)}}}
	}
	if r := s.state.Step(c); r.Code != record.OK {
		s.t.Fatalf("the report of %s: %+v", x.ID, r)
	}
}

func (s heldFarm) succeed(x *record.Task) { s.report(x, record.Success) }

// endOne ends the first running task of the namespace, or else one that uses no namespace. The task
// "waiter" waits again.
func (s heldFarm) endOne(inNamespace bool) {
	running := s.state.live.Where(func(x *record.Task) bool {
		return x.State == record.Running && (len(x.Namespaces()) > 0) == inNamespace
	})
	switch {
	case len(running) == 0:
	case running[0].ID == "waiter":
		s.report(running[0], record.Blocked)
	default:
		s.succeed(running[0])
	}
}

var heldLimits = map[string]record.SetQueue{
	"concurrency":     {Concurrency: new(uint32(1))},
	"rate":            {Rate: &record.Rate{Count: 1, Period: 3 * record.Second}},
	"rate with burst": {Rate: &record.Rate{Count: 1, Period: 3 * record.Second, Burst: 4}},
	"key concurrency": {KeyConcurrency: new(uint32(1))},
	"key rate":        {KeyRate: &record.Rate{Count: 1, Period: 3 * record.Second}},
}

// A handler that has stepped aside gets its turn, although its namespace and its queue always have
// other work, and although each change wakes an older task.
func TestHeldTransactionDoesNotStarve(t *testing.T) {
	for name, limits := range heldLimits {
		t.Run(name, func(t *testing.T) {
			s := newHeldFarm(t, limits)
			submitted(t, s.state, record.Submit{ID: "waiter", Namespace: "stock"}, record.OK, "")
			s.submitHandler("held", "stock")
			for round := 0; s.state.tasks.Live("held") != nil; round++ {
				if round == 9 {
					t.Fatalf("the task still waits for %s", s.state.WaitsFor(s.state.tasks.Live("held")))
				}
				for i := range 2 {
					submitted(t, s.state, record.Submit{ID: fmt.Sprint("cell", round, "-", i), Namespace: "stock"}, record.OK, "")
					s.submitHandler(fmt.Sprint("other", round, "-", i))
				}
				s.endOne(true)
				if round == 0 {
					s.state.Step(&record.SetQueue{Name: "q", Paused: new(false)})
				}
				s.endOne(true)
				s.endOne(false)
				s.state.Advance(s.state.Clock + 3*record.Second)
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
			s.state.Step(&record.SetQueue{Name: "q", Paused: new(false)})
			for steps := 0; s.state.tasks.Len() > 0; steps++ {
				if len(s.state.dirtyTasks) > few {
					t.Fatalf("step %d has changed %d tasks", steps, len(s.state.dirtyTasks))
				}
				if steps == 100*held {
					t.Fatalf("%d tasks do not end", s.state.tasks.Len())
				}
				s.state.Settle()
				s.state.Advance(s.state.Clock + g.rnd.Int64N(9*record.Second))
				s.endOne(g.one(2))
			}
		})
	}
}
