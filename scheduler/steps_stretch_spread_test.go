package scheduler

import (
	"testing"

	"farm/internal/resources"
)

// beginCrowded runs a loop of large members with a long interval into round 5, on a worker with one slot.
func (s *stretchScene) beginCrowded(worker func(*WorkerUp), options *TaskOptions) {
	s.t.Helper()
	s.replaceWorker(func(c *WorkerUp) {
		c.Slots = 1
		worker(c)
	})
	loop := stretchedLoop(20, false)
	loop.StoreEvery, loop.Task.Options = maxStoreEvery, options
	s.do(loop)
	for _, name := range trio {
		c := s.reportIn(name)
		c.Delta.Put = append(c.Delta.Put, Item{Key: "v/state", Value: make([]byte, 900<<10)})
		s.do(c)
	}
	s.runToRound(5)
}

// join starts a worker with one slot.
func (s *stretchScene) join(id string, change func(*WorkerUp)) {
	s.t.Helper()
	c := s.worker(id)
	c.Slots = 1
	change(c)
	s.do(c)
}

func TestJoiningWorkersGetMembers(t *testing.T) {
	type row struct {
		worker  func(*WorkerUp)
		options *TaskOptions
		want    []string
	}
	forEachCase(t, map[string]row{
		"too few slots": {asANode, nil, []string{"w", "x", "y"}},
		"too few CPUs": {
			func(c *WorkerUp) { c.Slots = 8 }, &TaskOptions{Requires: &Requirements{Amounts: resources.Amounts{CPUs: 16}}},
			[]string{"w", "x", "y"},
		},
	}, func(_ *testing.T, s *stretchScene, x row) {
		s.beginCrowded(x.worker, x.options)
		s.join("x", asANode)
		s.join("y", asANode)
		s.runRoundIn(spreadAfter - 1)
		s.wantRounds(Running, 1)
		s.wait(1)
		s.runToRound(8)
		if s.state.Level < spreadStretches {
			s.wantRounds(Running, 1)
			return
		}
		s.wantRounds(Running, 6)
		s.wantHolders(x.want...)
		s.wantSuccess()
		s.wantLosses(0, "")
	})
}

func TestWorkerThatCannotHelpCausesNoStore(t *testing.T) {
	type row struct {
		holder func(*WorkerUp)
		event  func(*stretchScene)
	}
	joinAnd := func(c Command) func(*stretchScene) {
		return func(s *stretchScene) {
			s.join("x", asANode)
			s.do(c)
		}
	}
	forEachCase(t, map[string]row{
		"each member has a slot": {func(c *WorkerUp) { c.Slots = 3 }, func(s *stretchScene) { s.join("x", asANode) }},
		"it lacks a need":        {asANode, func(s *stretchScene) { s.join("x", func(c *WorkerUp) { c.Has = nil }) }},
		"it ends soon":           {asANode, func(s *stretchScene) { s.join("x", func(c *WorkerUp) { c.Offer.Ends = s.now + spreadAfter }) }},
		"it is drained":          {asANode, joinAnd(&DrainWorker{Worker: "x", Drain: true})},
		"it is busy":             {asANode, joinAnd(&Submit{ID: "long", Kind: Run})},
		"the queue has a limit":  {asANode, joinAnd(&SetQueue{Name: DefaultQueue, Concurrency: new(uint32(1))})},
	}, func(_ *testing.T, s *stretchScene, x row) {
		s.beginCrowded(x.holder, nil)
		x.event(s)
		s.wait(spreadAfter)
		s.runToRound(8)
		s.wantRounds(Running, 1)
	})
}

func TestWorkerWithAMemberCausesNoFurtherStore(t *testing.T) {
	onPlannedEnds(t, func(_ *testing.T, s *stretchScene) {
		s.beginCrowded(asANode, nil)
		s.join("x", asANode)
		for _, round := range []uint64{8, 12} {
			s.wait(spreadAfter)
			s.runToRound(round)
			s.wantRounds(Running, 5)
		}
	})
}

func TestNewWorkerGetsNoMoreInAdvanceThanTheHolder(t *testing.T) {
	onPlannedEnds(t, func(t *testing.T, s *stretchScene) {
		s.beginCrowded(asANode, nil)
		s.join("x", asANode)
		s.wait(spreadAfter)
		s.runToStore()
		s.state.workers.stopAhead(s.state.Worker("w")) // as after long attempts
		s.runToRound(6)
		if old, joined := len(s.state.Assigned("w")), len(s.state.Assigned("x")); old != 1 || joined != 1 {
			t.Errorf("the workers have %d and %d cells, want one each", old, joined)
		}
	})
}
