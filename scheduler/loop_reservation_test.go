package scheduler

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"

	"farm/internal/work/resources"
	"farm/scheduler/internal/loops"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

var oneGPU = resources.Amounts{Counted: map[string]uint32{"gpu": 1}}

// kindsOfLoop has loops of four members that are bound to their workers in different ways.
var kindsOfLoop = map[string]simulation{
	"small":  {members: 4},
	"large":  {members: 4, bytes: 300 << 10},
	"drafts": {members: 4, every: hour},
	"sprint": {members: 4, every: hour, fastPaths: true},
}

func forEachLoop(t *testing.T, test func(*testing.T, simulation)) {
	for name, x := range kindsOfLoop {
		t.Run(name, func(t *testing.T) { test(t, x) })
	}
}

// besideMap lets a map arrive beside a ring on four workers. It returns the part of its rate alone
// that the loop keeps, and the mean number of slots in which the map runs.
func besideMap(t *testing.T, level uint64, slots uint32, x simulation, input int64, priority int32) (rate, mapSlots float64) {
	f := newSharedFarm(t, level, slots, slots, slots, slots)
	f.hasRing = true
	f.openLoop("l", x, 0)
	f.takes["l"] = 90 * millisecond
	f.run(record.Second / 2)
	alone, _ := f.measure(record.Second)
	f.openMap(12*int(slots), input, priority, nil)
	f.run(record.Second)
	rounds, used := f.measure(2 * record.Second)
	f.wantNoLoss()
	return rounds["l"] / 2 / alone["l"], used["map"]
}

func TestLoopAndMapShareAFarm(t *testing.T) {
	shapes := []struct {
		slots   uint32
		members int
	}{{1, 3}, {1, 4}, {1, 8}, {2, 7}}
	forEachLoop(t, func(t *testing.T, x simulation) {
		for _, shape := range shapes {
			for _, input := range []int64{record.Second, hour} {
				x.members = shape.members
				all, name := 4*int(shape.slots), fmt.Sprintf("%d members, %d slots a worker, inputs of %d s", x.members, shape.slots, input/record.Second)
				if rate, slots := besideMap(t, since.FirmAnchors, shape.slots, x, input, 0); rate < 1.0/3 || slots < float64(all)/3 {
					t.Errorf("%s, equal priority: the loop has %.2f of its rate, and the map %.2f of %d slots", name, rate, slots, all)
				}
				if rate, slots := besideMap(t, since.FirmAnchors, shape.slots, x, input, -1); rate < 0.8 || slots != float64(max(all-x.members, 0)) {
					t.Errorf("%s, lower priority: the loop has %.2f of its rate, and the map %.2f of %d slots", name, rate, slots, all)
				}
			}
		}
	})
}

func TestMapStopsALoopAtLevel10(t *testing.T) {
	if rate, slots := besideMap(t, since.ReservedSlots-1, 1, kindsOfLoop["drafts"], hour, -1); rate != 0 || slots == 0 {
		t.Errorf("the loop has %.2f of its rate, and the map %.2f slots", rate, slots)
	}
}

// beginLoop returns four workers with one slot each, on which the loop "l" has run for a second.
func beginLoop(t *testing.T, x simulation) *sharedFarm {
	f := newSharedFarm(t, since.FirmAnchors, 1, 1, 1, 1)
	f.openLoop("l", x, 0)
	f.run(record.Second)
	return f
}

// wantRounds lets a second pass, and checks the rounds of the loop "l". Its parts take a twentieth
// of that.
func (f *sharedFarm) wantRounds(want float64) {
	f.t.Helper()
	if rounds, _ := f.measure(record.Second); rounds["l"] < want-1 || rounds["l"] > want+1 {
		f.t.Errorf("the loop has run %v rounds in a second, want %v", rounds["l"], want)
	}
}

func TestLoopAloneIsAsFastAsAtLevel10(t *testing.T) {
	forEachLoop(t, func(t *testing.T, x simulation) {
		x.members = 11
		var made []float64
		for _, level := range []uint64{since.ReservedSlots - 1, since.FirmAnchors} {
			f := newSharedFarm(t, level, 2, 2, 2)
			f.openLoop("l", x, 0)
			rounds, _ := f.measure(5 * record.Second)
			made = append(made, rounds["l"])
			if at := f.state.NextDeadline(); at != 0 && at < f.now+record.Second {
				t.Errorf("level %d: the farm asks for an entry in %d ns", level, at-f.now)
			}
		}
		if x.fastPaths {
			made[1]++ // the opening takes time, and the scene has no slow log that a fast-path run would avoid
		}
		if made[1] < made[0] {
			t.Errorf("the loop has made %v rounds, and %v at level 10", made[1], made[0])
		}
	})
}

func TestSlotReservationIsTheSameAfterARestart(t *testing.T) {
	forEachLoop(t, func(t *testing.T, x simulation) {
		var records []plainRecords
		for _, reloads := range []bool{false, true} {
			f := beginLoop(t, x)
			f.reloads = reloads
			f.openMap(4, record.Second/2, 0, nil)
			f.run(record.Second)
			f.openLoop("other", simulation{members: 2, every: hour, options: optionsFor(oneGPU)}, 0)
			f.run(record.Second)
			records = append(records, f.state.settled())
		}
		if !maps.EqualFunc(records[0], records[1], slices.Equal) {
			t.Error("the records differ")
		}
	})
}

func TestLoopSpreadsAgainAfterAMap(t *testing.T) {
	forEachLoop(t, func(t *testing.T, x simulation) {
		f := beginLoop(t, x)
		f.openMap(6, record.Second, 0, nil)
		f.run(record.Second)
		f.wantRounds(10)
		f.run(loops.SpreadAfter)
		f.wantRounds(20)
		f.wantNoLoss()
	})
}

func TestSingleTaskTakesOneSlotOfALoop(t *testing.T) {
	forEachLoop(t, func(t *testing.T, x simulation) {
		f := beginLoop(t, x)
		f.openMap(8, hour, -1, nil)
		f.submitTaking(record.Second, &record.Submit{ID: "cell"})
		f.run(record.Second / 2)
		f.wantState("cell", record.Running)
		f.wantRunning("map", 0)
		f.run(loops.SpreadAfter + record.Second)
		f.wantRounds(20) // the slot was only lent, so the map has not got it
	})
}

func TestSingleTaskCausesNoStoreIfAWorkerHasASlotToSpare(t *testing.T) {
	f := newSharedFarm(t, since.FirmAnchors, 4, 4)
	f.openLoop("l", simulation{members: 8, every: hour}, 0)
	f.run(record.Second)
	f.submitTaking(record.Second, &record.Submit{ID: "cell"})
	f.run(record.Second + 60*millisecond)
	f.wantState("cell", record.Succeeded)
	if done := f.state.StepInfo("l", nil).Done; done != 1 {
		t.Errorf("the loop has stored round %d", done)
	}
}

func TestHigherPriorityComesBeforeALoop(t *testing.T) {
	forEachLoop(t, func(t *testing.T, x simulation) {
		f := beginLoop(t, x)
		f.openMap(20, record.Second, 1, nil)
		f.run(record.Second / 2)
		if _, slots := f.measure(4 * record.Second); slots["map"] < 3.8 {
			t.Errorf("the map has %.2f of 4 slots", slots["map"])
		}
		f.run(loops.SpreadAfter + 2*record.Second)
		f.wantRounds(20)
		f.wantNoLoss()
	})
}

func TestHigherPriorityPrefersASlotThatNoLoopKeeps(t *testing.T) {
	for _, options := range []*record.TaskOptions{nil, optionsFor(oneGPU)} {
		f := newSharedFarm(t, since.FirmAnchors, 1, 1, 1)
		f.openLoop("l", simulation{members: 2, every: hour}, 0)
		f.run(record.Second)
		f.do(f.success(f.state.Head("l-0")))
		f.submitTaking(hour, &record.Submit{ID: "urgent", Priority: 1, Options: options})
		if w := f.wantState("urgent", record.Running).Worker; w != "w2" {
			t.Errorf("the task runs on %s", w)
		}
	}
}

// The workers have run short tasks, so they would get many inputs in advance.
func TestNoTaskWaitsOnAWorkerForAKeptSlot(t *testing.T) {
	f := newSharedFarm(t, since.FirmAnchors, 3)
	f.openLoop("l", simulation{members: 2, every: hour}, 0)
	f.takes["l"] = millisecond
	f.run(record.Second / 2)
	f.openMap(20, hour, -1, nil)
	f.wantRunning("map", 1)
}

// keepForOtherLoop lets a loop without tasks keep one slot of w0.
func (f *sharedFarm) keepForOtherLoop() {
	f.state.placement.SetKeep("w0", math.MaxUint64, placement.Keep{Slots: 1, Share: 1})
	f.t.Cleanup(func() { f.state.placement.SetKeep("w0", math.MaxUint64, placement.Keep{}) }) // before CheckInvariants
}

func TestSeriesLeavesAKeptSlot(t *testing.T) {
	f := newSharedFarm(t, since.FirmAnchors, 1)
	for i := range 100 {
		f.submitTaking(10*millisecond, &record.Submit{ID: fmt.Sprint("call", i), Namespace: "object"})
	}
	f.run(record.Second / 4)
	f.keepForOtherLoop()
	f.run(record.Second / 4)
	if left := f.state.Assigned("w0"); len(left) > 0 {
		t.Errorf("the worker still has %s", left[0].ID)
	}
}

// Tasks that wait on w0 would take each slot before the other loop could.
func TestWorkingCopiesDoNotQueueOnTheAllocationOfAnotherLoop(t *testing.T) {
	f := newSharedFarm(t, since.FirmAnchors, 1, 1)
	f.openLoop("l", simulation{members: 4, every: hour}, 0)
	f.run(record.Second)
	f.keepForOtherLoop()
	for x, round := f.state.steps.Get("l"), f.state.steps.Get("l").Round; x.Round == round; {
		f.do(f.success(f.heads()[0]))
	}
	if got := len(f.state.Assigned("w0")); got != 1 {
		t.Errorf("w0 has %d tasks", got)
	}
}

func TestLoopKeepsItsResources(t *testing.T) {
	for name, x := range map[string]struct {
		asked, other resources.Amounts
		priority     int32
		rounds       float64
		inputs       int
	}{
		"GPUs from a lower priority":    {oneGPU, oneGPU, -1, 20, 0},
		"CPUs from a lower priority":    {resources.Amounts{CPUs: 3}, resources.Amounts{}, -1, 20, 4},
		"half of the GPUs":              {oneGPU, oneGPU, 0, 10, 2},
		"all GPUs if nobody wants them": {oneGPU, resources.Amounts{}, 0, 20, 12},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSharedFarm(t, since.FirmAnchors, 4, 4, 4, 4)
			f.openLoop("l", simulation{members: 4, every: hour, options: optionsFor(x.asked)}, 0)
			f.run(record.Second)
			var options *record.TaskOptions
			if !x.other.None() {
				options = optionsFor(x.other)
			}
			f.openMap(20, hour, x.priority, options)
			f.run(record.Second)
			f.wantRounds(x.rounds)
			f.wantRunning("map", x.inputs)
		})
	}
}

func TestLoopShutsNoTaskOut(t *testing.T) {
	for name, x := range map[string]struct {
		slots   []uint32
		options *record.TaskOptions
	}{
		"the only slot":                 {[]uint32{1}, nil},
		"a whole worker":                {[]uint32{4}, optionsFor(resources.Amounts{CPUs: 4})},
		"the only worker with its need": {[]uint32{1, 1, 1}, &record.TaskOptions{Needs: []string{"label:disk=ssd"}}},
	} {
		t.Run(name, func(t *testing.T) {
			forEachLoop(t, func(t *testing.T, loop simulation) {
				f := newSharedFarm(t, since.FirmAnchors, x.slots[1:]...)
				f.join("first", x.slots[0], "label:disk=ssd")
				f.openLoop("l", loop, 0)
				f.run(record.Second)
				f.submitTaking(millisecond, &record.Submit{ID: "other", Options: x.options})
				f.run(record.Second)
				f.wantState("other", record.Succeeded)
				f.wantNoLoss()
			})
		})
	}
}

// Small inputs must not take each slot that is freed for the large task, and the loop must not wait
// for it.
func TestLargeTaskGetsRoomBesideALoop(t *testing.T) {
	f := newSharedFarm(t, since.FirmAnchors, 4)
	f.openLoop("l", simulation{members: 2}, 0)
	f.run(record.Second)
	f.submitTaking(2*record.Second, &record.Submit{ID: "long"})
	f.submitTaking(millisecond, &record.Submit{ID: "large", Options: optionsFor(resources.Amounts{CPUs: 2})})
	f.openMap(100, 700*millisecond, 0, nil)
	f.wantRounds(20)
	f.run(record.Second + 10*millisecond)
	f.wantState("large", record.Succeeded)
}

func TestLoopsShareAFarm(t *testing.T) {
	forEachLoop(t, func(t *testing.T, x simulation) {
		for _, loops := range []int{2, 5} {
			f := beginLoop(t, x)
			for i := 1; i < loops; i++ {
				f.openLoop(fmt.Sprint("l", i), x, 0)
			}
			f.run(3 * record.Second)
			if loops == 5 {
				f.openMap(20, hour, 0, nil)
				f.run(2 * record.Second)
			}
			rounds, slots := f.measure(2 * record.Second)
			for id, made := range rounds {
				if want := map[int]float64{2: 19, 5: 3}[loops]; made < want {
					t.Errorf("loop %s of %d has made %v rounds, want %v", id, loops, made, want)
				}
			}
			if loops == 5 && slots["map"] < 1 {
				t.Errorf("the map has %.2f slots", slots["map"])
			}
			f.wantNoLoss()
		}
	})
}

func TestLoopLeavesForALoopOfAHigherPriority(t *testing.T) {
	f := beginLoop(t, kindsOfLoop["drafts"])
	f.openLoop("urgent", simulation{members: 2, every: hour}, 1)
	f.run(2 * record.Second)
	if rounds, _ := f.measure(record.Second); rounds["urgent"] != 20 || rounds["l"] != 10 {
		t.Errorf("the loops have made %v rounds", rounds)
	}
	f.wantNoLoss()
}

func TestHaltedLoopKeepsNothing(t *testing.T) {
	for name, halt := range map[string]func(*sharedFarm){
		"stopped": func(f *sharedFarm) { f.do(&record.ChangeStep{ID: "l", Change: record.StopStep}) },
		"succeeded": func(f *sharedFarm) {
			x := f.state.steps.Get("l")
			x.Rounds = f.roundOf(x)
		},
		"failed": func(f *sharedFarm) {
			f.endFastPaths()
			f.do(asFailure(f.success(f.state.Head("l-0"))))
			f.run(2 * record.Second) // a store interval computes its rounds again
		},
		"paused": func(f *sharedFarm) { f.do(&record.SetQueue{Name: "sim", Paused: new(true)}) },
		"at a rate": func(f *sharedFarm) {
			f.do(&record.SetQueue{Name: "sim", Rate: &record.Rate{Count: 1, Period: 60 * record.Second}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			forEachLoop(t, func(t *testing.T, x simulation) {
				if name == "at a rate" && x.every != 0 {
					t.Skip("its anchors hold until the round has ended")
				}
				x.options = &record.TaskOptions{Queue: "sim"}
				f := beginLoop(t, x)
				f.openMap(8, hour, -1, nil)
				f.wantKept(4)
				halt(f)
				f.run(150*millisecond + loops.ReviewInterval)
				f.wantKept(0)
				if _, slots := f.measure(record.Second); slots["map"] != 4 {
					t.Errorf("the map has %.2f of 4 slots", slots["map"])
				}
			})
		})
	}
}

// The loop has no running task, so it can be removed although nobody has stopped it.
func TestRemovedLoopKeepsNothing(t *testing.T) {
	f := newSharedFarm(t, since.FirmAnchors, 1, 1)
	f.openLoop("l", simulation{members: 2}, 0)
	f.run(record.Second)
	f.submitTaking(record.Second, &record.Submit{ID: "look", Namespace: "l-0"})
	f.run(record.Second / 2)
	f.wantKept(2)
	f.do(&record.ChangeStep{ID: "l", Change: record.RemoveStep})
	f.openMap(8, hour, -1, nil)
	f.run(record.Second)
	f.wantRunning("map", 2)
}

func TestWaitingLoopGivesItsSlotsAway(t *testing.T) {
	f := beginLoop(t, kindsOfLoop["drafts"])
	f.openMap(8, hour, -2, nil)
	f.submitTaking(hour, &record.Submit{ID: "other", Namespace: "l-0", Priority: -1})
	f.run(record.Second / 2)
	f.wantState("other", record.Running)
	f.wantRunning("map", 0)
	f.run(loops.PauseWithSlots + loops.SlotReservationTimeout + record.Second/2)
	f.wantKept(0)
	f.wantRunning("map", 3)
}

// silence lets the leader wait for the attempts of a worker, and for the store interval of the loop
// "l".
func (f *sharedFarm) silence(worker string) {
	c := &record.WorkerSilent{WorkerLost: record.WorkerLost{Worker: worker, Incarnation: 1, Guess: true, Cause: "silence"}}
	c.Awaited = []record.AwaitedAttempt{{AttemptRef: record.AttemptRef{Task: "l"}, Left: record.DefaultPatience}}
	for _, t := range f.state.Assigned(worker) {
		c.Awaited = append(c.Awaited, record.AwaitedAttempt{AttemptRef: refOf(t), Left: record.DefaultPatience})
	}
	f.do(c)
}

func TestLoopThatWaitsForASilentWorkerGivesItsSlotsAway(t *testing.T) {
	forEachLoop(t, func(t *testing.T, x simulation) {
		if x.every != 0 {
			t.Skip("see TestStoreIntervalKeepsItsReservedSlotsDuringASilence")
		}
		f := beginLoop(t, x)
		f.openMap(3, 4*record.Second, -1, nil)
		f.silence("w0")
		f.run(loops.SlotReservationTimeout - record.Second/2)
		f.wantRunning("map", 0)
		f.run(record.Second + record.Second/2)
		f.wantKept(0)
		f.wantRunning("map", 3)

		f.do(&record.WorkerHeard{Worker: "w0", Incarnation: 1})
		f.run(loops.SpreadAfter + 5*record.Second)
		f.wantKept(4)
		f.wantRounds(20)
		f.wantNoLoss()
	})
}

func TestSlotReservationOutlastsALongPause(t *testing.T) {
	forEachLoop(t, func(t *testing.T, x simulation) {
		f := beginLoop(t, x)
		f.openMap(8, hour, -2, nil)
		f.submitTaking(2*loops.SteerGracePeriod, &record.Submit{ID: "analysis", Namespace: "l-0"})
		f.run(2*loops.SteerGracePeriod + record.Second)
		f.wantState("analysis", record.Succeeded)
		f.wantRunning("map", 0)
	})
}

func TestSlotReservationOutlastsALookAtAMember(t *testing.T) {
	forEachLoop(t, func(t *testing.T, x simulation) {
		f := beginLoop(t, x)
		f.openMap(8, hour, -2, nil)
		f.submitTaking(record.Second, &record.Submit{ID: "look", Namespace: "l-0", Priority: -1})
		f.run(record.Second + record.Second/2)
		f.wantState("look", record.Succeeded)
		f.wantRounds(20)
	})
}

func TestLoopKeepsNoMoreThanItsQueueAllows(t *testing.T) {
	f := newSharedFarm(t, since.FirmAnchors, 4)
	f.do(&record.SetQueue{Name: "sim", Concurrency: new(uint32(2))})
	f.openLoop("l", simulation{members: 4, every: hour, options: &record.TaskOptions{Queue: "sim"}}, 0)
	f.run(record.Second)
	f.openMap(8, hour, -1, nil)
	f.wantRounds(10)
	f.wantRunning("map", 2)
}

// The parts are so short that the next one waits on the worker, behind the long task. A loop that
// is steered would pause for that task instead.
func TestTaskInAdvanceDoesNotCountAsRunning(t *testing.T) {
	f := newSharedFarm(t, since.SteeredLoops-1, 2)
	f.openLoop("l", simulation{members: 2}, 0)
	f.takes["l"] = millisecond
	f.run(record.Second / 2)
	f.openMap(8, hour, -1, nil)
	f.submitTaking(hour, &record.Submit{ID: "long", Namespace: "l-0"})
	f.run(loops.SlotReservationTimeout + record.Second)
	f.wantRunning("l", 1)
	f.wantKept(0)
}

func TestWaitForAKeptSlotNamesTheLoop(t *testing.T) {
	for priority, want := range map[int32]string{
		-1: "; loop l has a higher priority, and keeps its slots between rounds",
		0:  "; loop l keeps the free slots for its next round",
	} {
		f := beginLoop(t, kindsOfLoop["drafts"])
		f.do(f.success(f.state.Head("l-0")))
		f.submitTaking(record.Second, &record.Submit{ID: "other", Priority: priority})
		if got := f.state.WaitReasons().OfTask(f.wantState("other", record.Queued), nil, 0); !strings.HasSuffix(got, want) {
			t.Errorf("the task waits for %q, want the end %q", got, want)
		}
	}
}

// withIdleAllocation returns a farm in which the loop "l" has just ended its task on w0, and runs
// another on w1.
func withIdleAllocation(t *testing.T, before func(*sharedFarm)) *sharedFarm {
	f := newSharedFarm(t, since.FirmAnchors, 1, 1, 1)
	before(f)
	f.openLoop("l", simulation{members: 2, every: hour}, 0)
	f.run(record.Second)
	f.wantLayout("01")
	f.do(f.success(f.state.Head("l-0")))
	return f
}

func TestNoDetourLeadsToAKeptSlot(t *testing.T) {
	nothing := func(*sharedFarm) {}
	t.Run("a large namespace whose holder it is", func(t *testing.T) {
		f := withIdleAllocation(t, func(f *sharedFarm) {
			large := record.Delta{Put: []record.Item{{Key: "v/state", Value: make([]byte, 300<<10)}}}
			f.do(&record.Submit{ID: "set", Namespace: "large", Kind: record.Patch, Body: large.Encode()})
			f.submitTaking(millisecond, &record.Submit{ID: "first", Namespace: "large"})
			f.run(record.Second)
		})
		f.submitTaking(hour, &record.Submit{ID: "second", Namespace: "large", Priority: -1})
		if w := f.wantState("second", record.Running).Worker; w != "w2" {
			t.Errorf("the task runs on %s", w)
		}
	})
	t.Run("a task that avoids the free worker", func(t *testing.T) {
		f := withIdleAllocation(t, nothing)
		f.do(&record.Submit{ID: "again", Kind: record.Run, Priority: -1, Retries: 1})
		f.end("again", record.Failure)
		f.wait(record.Second / 10)
		if x := f.state.Task("again"); x.State == record.Running && x.Worker != "w2" {
			t.Errorf("the task runs on %s", x.Worker)
		}
	})
	t.Run("a second attempt", func(t *testing.T) {
		f := withIdleAllocation(t, nothing)
		f.submitTaking(hour, &record.Submit{ID: "slow", Priority: 1})
		if f.state.Worker("w0").Place.CanSpare(&f.wantState("slow", record.Running).Placing, f.now) {
			t.Error("w0 can spare its slot")
		}
	})
}

func TestLongTasksNeedNoEventForAReview(t *testing.T) {
	f := newSharedFarm(t, since.FirmAnchors, 1, 1)
	f.openLoop("l", simulation{members: 2}, 0)
	f.run(record.Second)
	f.submitTaking(hour, &record.Submit{ID: "long", Namespace: "l-0"})
	f.openMap(2, hour, -1, nil)
	f.run(loops.PauseWithSlots + loops.SlotReservationTimeout + record.Second)
	f.wantRunning("map", 1)
}

func TestFirstRoundWaitsForTheEarlierWorkOfItsToken(t *testing.T) {
	f := newSharedFarm(t, since.FirmAnchors, 1, 1)
	f.openLoop("l", simulation{members: 200}, 0)
	f.run(record.Second / 2)
	f.wantKept(0)
}

// Five members take two turns on three slots, and also on four.
func TestStoreIntervalKeepsNoSlotThatWouldNotHelp(t *testing.T) {
	f := newSharedFarm(t, since.FirmAnchors, 1, 1, 1)
	f.openLoop("l", simulation{members: 5, every: hour}, 0)
	f.run(record.Second)
	f.join("w3", 1)
	f.run(record.Second)
	f.wantKept(3)
}

func TestMemberLeavesAHomeWorkerThatKeepsReturningIt(t *testing.T) {
	f := newSharedFarm(t, since.FirmAnchors, 1, 1)
	f.openLoop("l", simulation{members: 3, every: hour}, 0)
	f.run(110 * millisecond) // the store interval has just begun
	f.do(f.success(f.state.Head("l-2")))
	for range namespaces.MaxStays {
		f.wantLayout("001")
		f.do(&record.Return{Worker: "w0", Incarnation: 1, Attempts: []record.AttemptRef{refOf(f.state.Head("l-1"))}})
	}
	f.wantLayout("011")
}

// The idle worker is no help to the loop's part, so the series must let it have their slot.
func TestSeriesTakeTurnsIfTheOnlyFreeSlotIsKept(t *testing.T) {
	f := newSharedFarm(t, since.FirmAnchors, 1, 1)
	f.keepForOtherLoop()
	f.do(&record.SetQueue{Name: "sim", Rate: &record.Rate{Count: 1000, Period: millisecond, Burst: 1000}}) // so the loop has no allocation
	f.openLoop("l", simulation{members: 1, options: &record.TaskOptions{Queue: "sim"}}, 0)
	f.takes["l"] = 20 * millisecond
	f.run(2 * record.Second)
	f.do(&record.SetQueue{Name: "sim", Paused: new(true)})
	for i := range 200 {
		f.submitTaking(20*millisecond, &record.Submit{ID: fmt.Sprint("call", i), Namespace: fmt.Sprint("object", i%2)})
	}
	f.run(record.Second / 4)
	f.do(&record.SetQueue{Name: "sim", Paused: new(false)})
	if rounds, _ := f.measure(record.Second); rounds["l"] < 3 {
		t.Errorf("the loop has made %v rounds", rounds["l"])
	}
}
