package scheduler

import (
	"slices"
	"strings"
	"testing"

	"farm/internal/work/resources"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// onPlannedEnds is onEachLevel for the levels at which a planned end costs no round.
func onPlannedEnds(t *testing.T, test func(*testing.T, *storeIntervalScene)) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		if s.state.Level >= since.PlannedEnds {
			test(t, s)
		}
	})
}

func (s *storeIntervalScene) drain(worker string) {
	s.t.Helper()
	s.do(&record.DrainWorker{Worker: worker, Drain: true})
}

// leave lets a worker end without a further word.
func (s *storeIntervalScene) leave(worker string) {
	s.t.Helper()
	s.do(&record.WorkerLost{Worker: worker, Incarnation: s.state.Worker(worker).Incarnation, Cause: "its connection broke"})
}

// endIn gives a worker a lifetime.
func (s *storeIntervalScene) endIn(worker string, lifetime int64) {
	s.t.Helper()
	w := s.state.Worker(worker)
	s.do(&record.WorkerOffers{Worker: worker, Incarnation: w.Incarnation, Offer: record.Offer{Amounts: w.Offer.Amounts, Ends: s.now + lifetime}})
}

// replaceWorker gives w other properties.
func (s *storeIntervalScene) replaceWorker(change func(*record.WorkerUp)) {
	s.t.Helper()
	s.incarnation++
	c := s.worker("w")
	change(c)
	s.do(c)
}

func asANode(*record.WorkerUp) {}

func asMachine(c *record.WorkerUp) { c.Node = "" }

func asMachineOfLevel10(c *record.WorkerUp) {
	c.Node = ""
	c.Has = slices.DeleteFunc(c.Has, func(x string) bool { return x == "level:11" })
}

func (s *storeIntervalScene) unstoredOn(worker string) int {
	return s.state.UnstoredWorkingCopies(s.state.Worker(worker))
}

func (s *storeIntervalScene) wantHolders(want ...string) {
	s.t.Helper()
	var got []string
	for _, name := range trio {
		got = append(got, s.state.Namespace(name).Worker)
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("the members are on %q, want %q", got, want)
	}
}

// spreadOverThree puts each member on its own worker, and runs the loop until the parts of round 5
// are assigned.
func (s *storeIntervalScene) spreadOverThree() {
	s.t.Helper()
	s.replaceWorker(func(c *record.WorkerUp) { c.Slots = 1 })
	for _, id := range []string{"x", "y"} {
		c := s.worker(id)
		c.Slots = 1
		s.do(c)
	}
	s.beginInRound(5)
	s.wantHolders("w", "x", "y")
}

// runRoundIn lets the present round take some time.
func (s *storeIntervalScene) runRoundIn(took int64) {
	s.t.Helper()
	round := s.loop().RunningRound
	s.wait(took)
	s.runUntil(func(x *record.StepInfo) bool { return x.RunningRound > round || x.Storing })
}

func TestDrainOfAHomeWorker(t *testing.T) {
	forEachCase(t, map[string]record.Command{
		"by itself":      &record.DrainWorker{Worker: "w", Drain: true},
		"by an operator": &record.OrderWorker{Worker: "w", Order: record.OrderDrain},
	}, func(t *testing.T, s *storeIntervalScene, drain record.Command) {
		s.beginInRound(5)
		s.do(s.worker("other"))
		s.do(drain)
		s.runIn(trio...)
		if s.state.Level < since.PlannedEnds {
			s.wantRepetition("takes no more tasks")
			return
		}
		s.runToRound(6)
		s.wantRounds(record.Running, 5)
		s.wantHolders("other", "other", "other")
		s.leave("w")
		s.runToRound(9)
		s.wantRounds(record.Running, 6) // one ordinary round, and then a new store interval
		s.wantSuccess()
		s.wantLosses(0, "")
	})
}

func TestLastWorkerStoresBeforeItLeaves(t *testing.T) {
	onPlannedEnds(t, func(t *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		s.drain("w")
		s.runIn(trio...)
		s.do(&record.Submit{ID: "new", Kind: record.Run})
		s.runToEnd()
		s.wantRounds(record.Running, 5)
		if list := s.state.Assigned("w"); len(list) > 0 || s.unstoredOn("w") > 0 {
			t.Errorf("the worker has %d drafts and the tasks %v", s.unstoredOn("w"), list)
		}
		s.do(&record.Cancel{ID: "new"})
		s.leave("w")
		s.restartWorker()
		s.wantSuccess()
		s.wantLosses(0, "")
	})
}

func TestLoopWithoutAWorkerAsksForNoUpgrade(t *testing.T) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		s.leave("w")
		if got := s.state.LoopWaitsFor("l", nil); !strings.HasSuffix(got, "there is none; start a worker that fits") {
			t.Errorf("the problem is %q", got)
		}
	})
}

func TestHomeWorkersLeaveTogether(t *testing.T) {
	onPlannedEnds(t, func(t *testing.T, s *storeIntervalScene) {
		s.spreadOverThree()
		workers := []string{"w", "x", "y"}
		for _, id := range workers {
			s.drain(id)
		}
		s.runToStore()
		for i, id := range workers { // each leaves as soon as it has reported its own working copy
			before := s.unstoredOn(id)
			s.runIn(trio[i])
			if after := s.unstoredOn(id); before != 1 || after != 0 {
				t.Errorf("%s has %d drafts before its store, and %d after it", id, before, after)
			}
			s.leave(id)
		}
		s.wantRounds(record.Running, 5)
		s.wantLosses(0, "")
	})
}

func TestHomeWorkersLeaveOneAfterAnother(t *testing.T) {
	onPlannedEnds(t, func(_ *testing.T, s *storeIntervalScene) {
		s.spreadOverThree()
		s.do(intervalLoop(30, false))
		for _, id := range []string{"w", "x", "y"} {
			round := s.loop().RunningRound
			s.drain(id)
			s.runToRound(round + 1)
			s.wantRounds(record.Running, round)
			s.leave(id)
			s.incarnation++
			s.do(s.worker(id))
			s.runToRound(round + 4)
		}
		s.wantSuccess()
		s.wantLosses(0, "")
	})
}

// The tasks of the other members wait for the single slot here.
func TestDrainFindsTheWaitingTasksOfWorkingCopies(t *testing.T) {
	onPlannedEnds(t, func(t *testing.T, s *storeIntervalScene) {
		s.replaceWorker(func(c *record.WorkerUp) { c.Offer.CPUs = 1 })
		loop := intervalLoop(9, false)
		loop.Task.Options = &record.TaskOptions{Requires: &record.Requirements{Amounts: resources.Amounts{CPUs: 1}}}
		s.do(loop)
		s.runToRound(5)
		before := len(s.heads())
		s.drain("w")
		if after := len(s.heads()); before != 1 || after != len(trio) {
			t.Errorf("the worker has %d tasks before the drain, and %d after it", before, after)
		}
	})
}

func TestDrainKeepsTheLimitsOfAQueue(t *testing.T) {
	onPlannedEnds(t, func(t *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		s.drain("w")
		s.join("x", asANode)
		s.do(&record.SetQueue{Name: record.DefaultQueue, Paused: new(true), Concurrency: new(uint32(1))})
		s.runToEnd()
		paused := len(s.heads())
		s.reload()
		s.do(&record.SetQueue{Name: record.DefaultQueue, Paused: new(false)})
		if resumed := len(s.heads()); paused != 0 || resumed != 1 {
			t.Errorf("%d tasks run in the paused queue, and then %d with a limit of 1", paused, resumed)
		}
		s.wantSuccess()
		s.wantLosses(0, "")
	})
}

func TestDrainDoesNotWaitForAPausedLoop(t *testing.T) {
	onPlannedEnds(t, func(t *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		s.runIn("c0", "c1")
		s.do(&record.SetQueue{Name: record.DefaultQueue, Paused: new(true)})
		c := s.reportIn("c2")
		if s.state.Level >= since.RequestedStores { // a new message would let the loop store before its superstep
			c.Submits = nil
		}
		s.do(c)
		s.drain("w")
		if workingCopies := s.unstoredOn("w"); workingCopies > 0 {
			t.Errorf("the drain waits for %d drafts", workingCopies)
		}
		s.leave("w")
		s.do(&record.SetQueue{Name: record.DefaultQueue, Paused: new(false)})
		s.restartWorker()
		s.wantRepetition("the queue was paused")
	})
}

func TestShortDrainNamesItsRemedy(t *testing.T) {
	returnPart := func(s *storeIntervalScene) {
		part := s.state.Head("c1")
		s.do(&record.Return{Worker: "w", Incarnation: s.incarnation, Attempts: []record.AttemptRef{{Task: part.ID, Number: part.Attempt}}})
	}
	leave := func(s *storeIntervalScene) { s.leave("w") }
	for name, x := range map[string]struct {
		worker func(*record.WorkerUp)
		end    func(*storeIntervalScene)
		remedy string
	}{
		"a returned task":     {asMachine, returnPart, "give it a longer --drain-timeout"},
		"an exit":             {asMachine, leave, "give it a longer --drain-timeout"},
		"a node":              {asANode, leave, `a node waits only briefly, so first use "farm node drain"`},
		"a worker of release": {asMachineOfLevel10, returnPart, `its release does not wait, so first use "farm worker drain"`},
	} {
		t.Run(name, func(t *testing.T) {
			onPlannedEnds(t, func(_ *testing.T, s *storeIntervalScene) {
				s.replaceWorker(x.worker)
				s.beginInRound(5)
				s.drain("w")
				x.end(s)
				s.restartWorker()
				s.wantRepetition("worker w has stopped before round 5 was stored: " + x.remedy)
			})
		})
	}
}

func TestDrainedWorkerThatDiesIsAnOrdinaryLoss(t *testing.T) {
	onPlannedEnds(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		s.do(s.worker("other"))
		s.do(&record.OrderWorker{Worker: "w", Order: record.OrderDrain})
		s.leave("w")
		s.wantRepetition("was lost or takes no more tasks")
	})
}

func TestFirstTaskOfAStoreIntervalLeavesADrainingWorker(t *testing.T) {
	onPlannedEnds(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginInRound(2)
		s.do(s.worker("other"))
		s.drain("w")
		part := s.state.Head("c1")
		s.do(&record.Return{Worker: "w", Incarnation: s.incarnation, Attempts: []record.AttemptRef{{Task: part.ID, Number: part.Attempt}}})
		s.wantHolders("w", "other", "w")
		s.wantSuccess()
		s.wantLosses(0, "")
	})
}

func TestWorkerKeepsWorkingCopiesUntilItsEndIsNear(t *testing.T) {
	type row struct {
		worker func(*record.WorkerUp)
		margin int64
	}
	forEachCase(t, map[string]row{
		"this release":       {asMachine, loops.EndMargin},
		"an earlier release": {asMachineOfLevel10, loops.EarlyEndMargin},
	}, func(_ *testing.T, s *storeIntervalScene, x row) {
		if s.state.Level < since.PlannedEnds {
			x.margin = loops.EarlyEndMargin
		}
		s.replaceWorker(x.worker)
		s.endIn("w", x.margin)
		s.beginInRound(5)
		s.wantRounds(record.Running, 1)
		s.wait(1)
		s.runToRound(6)
		s.wantRounds(record.Running, 5)
	})
}

// Each row has a store interval of rounds 3 to 5, after a store that has taken some time.
func TestLoopStoresWhileARoundAndAStoreStillFit(t *testing.T) {
	for name, x := range map[string]struct{ round, store, stated, needed int64 }{
		"long rounds":       {round: 10 * minute, store: 3 * minute, needed: 26 * minute},
		"a long store":      {round: record.Second / 1000, store: 5 * minute, needed: 10*minute + record.Second/500},
		"a stated duration": {stated: minute, needed: minute},
	} {
		t.Run(name, func(t *testing.T) {
			onPlannedEnds(t, func(_ *testing.T, s *storeIntervalScene) {
				loop := intervalLoop(9, false)
				loop.StoreEvery = record.MaxStoreEvery
				s.do(&record.WorkerHost{Worker: "w", Incarnation: s.incarnation, DrainTimeout: 60 * minute})
				if x.stated > 0 {
					loop.Task.Options = &record.TaskOptions{Requires: &record.Requirements{Duration: x.stated}}
				}
				s.do(loop)
				s.runToRound(2)
				s.state.steps.Get("l").StoreInterval.Wanted = loops.ByFiles
				s.runToStore()
				s.wait(x.store)
				s.state.steps.Get("l").StoreInterval.Wanted = loops.NoCause // or the next round would be an ordinary one
				s.runToRound(3)
				s.runRoundIn(x.round)

				s.endIn("w", x.round+x.needed+loops.EndMargin)
				s.runRoundIn(x.round)
				s.wantRounds(record.Running, 2)
				s.endIn("w", x.round+x.needed+loops.EndMargin-1)
				s.runRoundIn(x.round)
				s.runToRound(6)
				s.wantRounds(record.Running, 5)
			})
		})
	}
}

// Before its first store, a loop knows only the time of an ordinary round.
func TestNoStoreIntervalBeginsThatAWorkerCannotFinish(t *testing.T) {
	forEachCase(t, map[string]string{"the holder": "w", "another worker": "other"}, func(_ *testing.T, s *storeIntervalScene, ending string) {
		s.beginInRound(1)
		s.do(s.worker("other"))
		s.endIn(ending, 45*minute)
		s.runRoundIn(10 * minute)
		s.runIn("c0")
		if s.state.Level < since.PlannedEnds {
			s.wantLog("c0", logAfter(1))
			return
		}
		s.wantLog("c0", logAfter(1)+" 2")
	})
}

func TestRoundThatDoesNotFitRunsElsewhere(t *testing.T) {
	for name, bytes := range map[string]int{"small": 1, "large": 900 << 10} {
		t.Run(name, func(t *testing.T) {
			onPlannedEnds(t, func(_ *testing.T, s *storeIntervalScene) {
				s.beginInRound(1)
				s.do(s.worker("other"))
				s.endIn("w", 19*minute)
				s.wait(10 * minute)
				for _, name := range trio {
					c := s.reportIn(name)
					c.Delta.Put = append(c.Delta.Put, record.Item{Key: "v/state", Value: make([]byte, bytes)})
					s.do(c)
				}
				s.runToRound(2)
				s.wantHolders("other", "other", "other")
			})
		})
	}
}

func TestEstimateForgetsAnOutlierSlowly(t *testing.T) {
	if up, down := loops.RecentPeak(8, 80), loops.RecentPeak(80, 8); up != 80 || down != 70 {
		t.Errorf("the estimate rises to %d and falls to %d, want 80 and 70", up, down)
	}
}

func TestRisingLevelLetsADrainingWorkerStore(t *testing.T) {
	s := newStoreIntervalScene(t)
	s.beginInRound(5)
	s.drain("w")
	s.runToEnd()
	s.do(&record.RaiseLevel{Level: since.PlannedEnds})
	s.runToEnd()
	s.wantRounds(record.Running, 5)
}

func TestEndOfAWorkerThatGetsNoMemberDelaysNoStoreInterval(t *testing.T) {
	for name, drains := range map[string]bool{"it drains": true, "it lacks a need": false} {
		t.Run(name, func(t *testing.T) {
			onPlannedEnds(t, func(_ *testing.T, s *storeIntervalScene) {
				other := s.worker("other")
				other.Offer.Ends = s.now + 1
				loop := intervalLoop(9, false)
				if !drains {
					other.Has = slices.DeleteFunc(other.Has, func(x string) bool { return x == "label:disk=ssd" })
					loop.Task.Options = &record.TaskOptions{Needs: []string{"label:disk=ssd"}}
				}
				s.do(other)
				s.do(&record.DrainWorker{Worker: "other", Drain: drains})
				s.do(loop)
				s.runToRound(5)
				s.wantRounds(record.Running, 1)
			})
		})
	}
}

func TestDrainWhileTheDisksAreFull(t *testing.T) {
	onPlannedEnds(t, func(t *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		s.drain("w")
		s.do(&record.SetFull{Reason: "the disks are full"})
		s.runIn(trio...)
		if s.state.Level >= since.RequestedStores {
			s.runToEnd()
			s.wantRounds(record.Running, 5)
		}
		if list := s.heads(); len(list) > 0 {
			t.Errorf("task %s runs", list[0].ID)
		}
		s.do(&record.SetFull{})
		s.runToEnd()
		s.wantRounds(record.Running, 5)
	})
}

// Its time is not over, so the next report should name the real cause.
func TestReturnForALackingNamespaceBlamesNoTimeout(t *testing.T) {
	onPlannedEnds(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		s.drain("w")
		part := s.state.Head("c1")
		s.do(&record.Return{Worker: "w", Incarnation: s.incarnation, LacksNamespace: true, Attempts: []record.AttemptRef{{Task: part.ID, Number: part.Attempt}}})
		s.wantLosses(0, "")
		s.wantState(part.ID, record.Running)
	})
}

func TestWorkingCopyCountsBeforeItsStoreHasATask(t *testing.T) {
	onPlannedEnds(t, func(t *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		s.drain("w")
		s.runIn("c0", "c1", "c2", "c0", "c1")
		s.state.useUpWorkBudgets()
		s.runIn("c2")
		if x := s.loop(); !x.Storing || x.Cells > 0 || s.unstoredOn("w") != len(trio) {
			t.Errorf("the worker has %d drafts, and the loop is %+v", s.unstoredOn("w"), x)
		}
	})
}
