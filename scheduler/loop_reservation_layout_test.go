package scheduler

import (
	"fmt"
	"strings"
	"testing"

	"farm/internal/work/resources"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// beginCrowded runs a loop of large members with a long interval into round 5, on a worker with one
// slot.
func (s *storeIntervalScene) beginCrowded(worker func(*record.WorkerUp), options *record.TaskOptions) {
	s.t.Helper()
	s.replaceWorker(func(c *record.WorkerUp) {
		c.Slots = 1
		worker(c)
	})
	loop := intervalLoop(20, false)
	loop.StoreEvery, loop.Task.Options = record.MaxStoreEvery, options
	s.do(loop)
	for _, name := range trio {
		c := s.reportIn(name)
		c.Delta.Put = append(c.Delta.Put, record.Item{Key: "v/state", Value: make([]byte, 900<<10)})
		s.do(c)
	}
	s.runToRound(5)
}

// join starts a worker with one slot.
func (s *storeIntervalScene) join(id string, change func(*record.WorkerUp)) {
	s.t.Helper()
	c := s.worker(id)
	c.Slots = 1
	change(c)
	s.do(c)
}

func TestJoiningWorkersGetMembers(t *testing.T) {
	type row struct {
		worker  func(*record.WorkerUp)
		options *record.TaskOptions
		want    []string
	}
	forEachCase(t, map[string]row{
		"too few slots": {asANode, nil, []string{"w", "x", "y"}},
		"too few CPUs": {
			func(c *record.WorkerUp) { c.Slots = 8 }, &record.TaskOptions{Requires: &record.Requirements{Amounts: resources.Amounts{CPUs: 16}}},
			[]string{"w", "x", "y"},
		},
	}, func(_ *testing.T, s *storeIntervalScene, x row) {
		s.beginCrowded(x.worker, x.options)
		s.join("x", asANode)
		s.join("y", asANode)
		s.waitAsShortRounds(loops.SpreadAfter - 1)
		s.runToRound(6)
		s.wantRounds(record.Running, 1)
		s.wait(1)
		s.runToRound(8)
		if s.state.Level < since.ReservedSlots {
			s.wantRounds(record.Running, 1)
			return
		}
		s.wantRounds(record.Running, 6)
		s.wantHolders(x.want...)
		s.wantSuccess()
		s.wantLosses(0, "")
	})
}

func TestWorkerThatCannotHelpCausesNoStore(t *testing.T) {
	type row struct {
		homeWorker func(*record.WorkerUp)
		event      func(*storeIntervalScene)
	}
	joinAnd := func(c record.Command) func(*storeIntervalScene) {
		return func(s *storeIntervalScene) {
			s.join("x", asANode)
			s.do(c)
		}
	}
	forEachCase(t, map[string]row{
		"each member has a slot": {func(c *record.WorkerUp) { c.Slots = 3 }, func(s *storeIntervalScene) { s.join("x", asANode) }},
		"it lacks a need":        {asANode, func(s *storeIntervalScene) { s.join("x", func(c *record.WorkerUp) { c.Has = nil }) }},
		"it ends soon": {asANode, func(s *storeIntervalScene) {
			s.join("x", func(c *record.WorkerUp) { c.Offer.Ends = s.now + loops.SpreadAfter })
		}},
		"it is drained":         {asANode, joinAnd(&record.DrainWorker{Worker: "x", Drain: true})},
		"it is busy":            {asANode, joinAnd(&record.Submit{ID: "long", Kind: record.Run})},
		"the queue has a limit": {asANode, joinAnd(&record.SetQueue{Name: record.DefaultQueue, Concurrency: new(uint32(1))})},
	}, func(_ *testing.T, s *storeIntervalScene, x row) {
		s.beginCrowded(x.homeWorker, nil)
		x.event(s)
		s.waitAsShortRounds(loops.SpreadAfter)
		s.runToRound(8)
		s.wantRounds(record.Running, 1)
	})
}

func TestWorkerWithAMemberCausesNoFurtherStore(t *testing.T) {
	onPlannedEnds(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginCrowded(asANode, nil)
		s.join("x", asANode)
		for _, round := range []uint64{8, 12} {
			s.waitAsShortRounds(loops.SpreadAfter)
			s.runToRound(round)
			s.wantRounds(record.Running, 5)
		}
	})
}

// beginRing runs a ring with a long interval into its first store interval.
func beginRing(t *testing.T, level uint64, x simulation, slots ...uint32) *sharedFarm {
	f := newSharedFarm(t, level, slots...)
	f.hasRing, x.every, x.fastPaths = true, hour, true
	f.openLoop("l", x, 0)
	f.takes["l"] = 2 * millisecond
	f.run(record.Second / 5)
	return f
}

// store lets the loop "l" store its store interval, and begin the next one.
func (f *sharedFarm) store() {
	f.wait(hour)
	clear(f.ends)
	clear(f.arrived)
	f.endFastPaths()
	f.run(record.Second / 5)
}

func TestNeighboursShareAWorker(t *testing.T) {
	for _, x := range []struct {
		level uint64
		slots []uint32
		want  string
	}{
		{since.ReservedSlots - 1, []uint32{1, 1, 1}, "012012012012"},
		{since.FirmAnchors, []uint32{1, 1, 1}, "000011112222"},
		{since.FirmAnchors, []uint32{8, 8, 8}, "000011112222"},
		{since.FirmAnchors, []uint32{1, 3, 2}, "001111112222"},
		{since.FirmAnchors, []uint32{1, 1, 1, 1, 1}, "000111223344"},
	} {
		t.Run(fmt.Sprint(x.slots, " at level ", x.level), func(t *testing.T) {
			f := beginRing(t, x.level, simulation{members: 12}, x.slots...)
			f.wantLayout(x.want)
			epoch := f.state.Epoch
			f.store()
			if f.state.Epoch != epoch {
				t.Errorf("the second stretch has moved %d members", f.state.Epoch-epoch)
			}
		})
	}
}

func TestFewMembersMoveWhenAWorkerComesOrGoes(t *testing.T) {
	blocks := func(runs ...any) string {
		var b strings.Builder
		for i := 0; i < len(runs); i += 2 {
			b.WriteString(strings.Repeat(fmt.Sprint(runs[i]), runs[i+1].(int)))
		}
		return b.String()
	}
	f := beginRing(t, since.FirmAnchors, simulation{members: 48}, 1, 1, 1)
	f.join("w3", 1)
	f.store()
	f.wantLayout(blocks(0, 12, 3, 4, 1, 12, 3, 4, 2, 12, 3, 4))

	f = beginRing(t, since.FirmAnchors, simulation{members: 48}, 1, 1, 1, 1)
	f.do(&record.DrainWorker{Worker: "w1", Drain: true})
	f.run(record.Second / 2)
	f.wantLayout(blocks(0, 16, 2, 16, 3, 16))
	f.wantNoLoss()
}

func TestLargeMembersMoveOnlyForAGain(t *testing.T) {
	for name, x := range map[string]struct {
		hasRing bool
		rounds  uint64
		want    string
	}{
		"a long ring":  {true, record.MaxRounds, "000111"},
		"a short ring": {true, 4, "010101"},
		"no messages":  {false, record.MaxRounds, "010101"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSharedFarm(t, since.FirmAnchors, 3, 3)
			f.hasRing = x.hasRing
			f.openLoop("l", simulation{members: 6, every: hour, bytes: 900 << 10}, 0)
			f.state.steps.Get("l").Rounds = x.rounds
			f.run(80 * millisecond)
			f.wantLayout(x.want)
		})
	}
}

// The last round of a fast-path run has sent messages, although the log has seen none.
func TestLargeMembersOfAFastPathGetNewBlocks(t *testing.T) {
	f := beginRing(t, since.FirmAnchors, simulation{members: 12, bytes: 300 << 10}, 1, 1)
	f.wantLayout("000000111111")
	f.join("w2", 1)
	f.run(loops.SpreadAfter + record.Second)
	f.wantLayout("000011112222")
}

func TestLayoutLeavesASickWorkerOut(t *testing.T) {
	f := newSharedFarm(t, since.ReservedSlots, 1, 1, 1)
	f.sick = "w1"
	f.openLoop("l", simulation{members: 40, every: hour, retries: 5, fastPaths: true}, 0)
	f.run(5 * record.Second)
	if len(f.state.QuarantinedFor(f.state.Worker("w1"))) == 0 {
		t.Fatal("w1 is not set aside")
	}
	f.wantLayout(strings.Repeat("0", 20) + strings.Repeat("2", 20))
	f.wantKept(2)
	f.wantNoLoss()
}

func TestLayoutLeavesUnsuitableWorkersOut(t *testing.T) {
	for name, spoil := range map[string]func(*sharedFarm){
		"it lacks a need": func(f *sharedFarm) { f.join("w1", 1) },
		"it is drained": func(f *sharedFarm) {
			f.join("w1", 1, "label:disk=ssd")
			f.do(&record.DrainWorker{Worker: "w1", Drain: true})
		},
		"it runs a long task": func(f *sharedFarm) {
			f.join("w1", 1, "label:disk=ssd", "label:other=yes")
			f.submitTaking(hour, &record.Submit{ID: "long", Priority: -1, Options: &record.TaskOptions{Needs: []string{"label:other=yes"}}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSharedFarm(t, since.FirmAnchors)
			f.join("w0", 1, "label:disk=ssd")
			f.join("w2", 1, "label:disk=ssd")
			spoil(f)
			f.openLoop("l", simulation{members: 6, every: hour, options: &record.TaskOptions{Needs: []string{"label:disk=ssd"}}}, 0)
			f.takes["l"] = 20 * millisecond
			f.run(record.Second)
			f.wantLayout("000222")
		})
	}
}

func TestMachineGetsOnlyGroupsThatItsTokenCovers(t *testing.T) {
	for pattern, want := range map[string]string{"l-*": "001122", "l-5": "000111"} {
		f := beginRing(t, since.FirmAnchors, simulation{members: 6}, 1, 1)
		f.join("w2", 1)
		token := &record.Token{ID: "lab", Grant: record.Grant{Role: record.RoleWorker, Queues: []string{"*"}, Namespaces: []string{pattern}}}
		f.state.access.Tokens.Put(token)
		f.state.Worker("w2").By = "lab"
		f.store()
		f.wantLayout(want)
		f.state.Worker("w2").By = ""
		f.state.Step(&record.RemoveToken{ID: "lab"})
	}
}

func TestMembersWithoutVariablesGetBlocksToo(t *testing.T) {
	f := newSharedFarm(t, since.FirmAnchors, 1, 1)
	f.takes["l"] = 20 * millisecond
	f.do(&record.OpenStep{ID: "l", Group: []string{"a", "b", "c", "d"}, Rounds: 100, StoreEvery: hour, Task: &record.Submit{Kind: record.Run, Body: []byte("x")}})
	f.run(record.Second / 5)
	f.wantLayout("0011")
}
