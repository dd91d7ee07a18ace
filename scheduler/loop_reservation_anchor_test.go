package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"farm/internal/work/resources"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func forEachStoreInterval(t *testing.T, test func(*testing.T, simulation)) {
	for _, name := range []string{"drafts", "sprint"} {
		t.Run(name, func(t *testing.T) { test(t, kindsOfLoop[name]) })
	}
}

func (f *sharedFarm) wantStored(rounds uint64) {
	f.t.Helper()
	if done := f.state.steps.Get("l").Done; done < rounds {
		f.t.Errorf("the loop has stored %d rounds, want at least %d", done, rounds)
	}
	f.wantNoLoss()
}

// Each job would keep the rest of the round waiting for an hour. It must get all that it would get
// alone.
func TestUrgentJobWaitsForTheStore(t *testing.T) {
	allCPUs := resources.Amounts{CPUs: 4}
	for name, c := range map[string]struct {
		slots        []uint32
		loop, inputs *record.TaskOptions
		queue        *record.SetQueue
		running      int
	}{
		"one slot":       {slots: []uint32{1}, running: 1},
		"one worker":     {slots: []uint32{4}, running: 4},
		"three workers":  {slots: []uint32{2, 1, 2}, running: 5},
		"whole workers":  {slots: []uint32{4, 4}, inputs: optionsFor(allCPUs), running: 2},
		"the only GPU":   {slots: []uint32{4}, loop: optionsFor(oneGPU), inputs: optionsFor(oneGPU), running: 1},
		"the loop's CPU": {slots: []uint32{4}, loop: optionsFor(allCPUs), running: 4},
		"a loop under a limit": {slots: []uint32{4}, loop: &record.TaskOptions{Queue: "sim"},
			queue: &record.SetQueue{Name: "sim", Concurrency: new(uint32(2))}, running: 4},
		"the same limit": {slots: []uint32{4}, loop: &record.TaskOptions{Queue: "sim"}, inputs: &record.TaskOptions{Queue: "sim"},
			queue: &record.SetQueue{Name: "sim", Concurrency: new(uint32(2))}, running: 2},
		"a loop at a rate": {slots: []uint32{2}, loop: &record.TaskOptions{Queue: "sim"},
			queue: &record.SetQueue{Name: "sim", Rate: &record.Rate{Count: 40, Period: record.Second, Burst: 1}}, running: 2},
	} {
		t.Run(name, func(t *testing.T) {
			forEachStoreInterval(t, func(t *testing.T, x simulation) {
				for _, reloads := range []bool{false, true} {
					f := newSharedFarm(t, since.FirmAnchors, c.slots...)
					if c.queue != nil {
						f.do(c.queue)
					}
					f.hasRing, x.options = true, c.loop
					f.openLoop("l", x, 0)
					f.run(2 * record.Second)
					finished := f.roundOf(f.state.steps.Get("l")) - 1
					f.reloads = reloads
					f.openMap(8, hour, 5, c.inputs)
					f.run(3 * record.Second / 2)
					f.wantStored(max(finished, 3))
					f.wantRunning("map", c.running)
				}
			})
		})
	}
}

// The job's inputs are fewer than the workers would get in advance, so they must not hide there
// from the review.
func TestUrgentJobBesideShortParts(t *testing.T) {
	forEachStoreInterval(t, func(t *testing.T, x simulation) {
		f := newSharedFarm(t, since.FirmAnchors, 2)
		f.openLoop("l", x, 0)
		f.takes["l"] = 2 * millisecond
		f.run(record.Second / 2)
		f.openMap(4, hour, 5, nil)
		f.run(record.Second / 2)
		f.wantStored(100)
		f.wantRunning("map", 2)
	})
}

func TestUrgentLoopWaitsForTheStore(t *testing.T) {
	forEachStoreInterval(t, func(t *testing.T, x simulation) {
		f := newSharedFarm(t, since.FirmAnchors, 2)
		f.openLoop("l", x, 0)
		f.run(2 * record.Second)
		f.openLoop("urgent", x, 1)
		f.takes["urgent"] = hour
		f.run(record.Second)
		f.wantStored(19)
		f.wantRunning("urgent", 2)
	})
}

func TestTaskThatMustRunAloneWaitsForTheStore(t *testing.T) {
	forEachStoreInterval(t, func(t *testing.T, x simulation) {
		f := newSharedFarm(t, since.FirmAnchors, 8)
		f.openLoop("l", x, 0)
		f.run(record.Second)
		f.do(&record.SetQueue{Name: "q", Paused: new(true)})
		f.submitTaking(hour, &record.Submit{ID: "suspect", Options: &record.TaskOptions{Queue: "q"}})
		task := f.wantState("suspect", record.Queued)
		task.Losses = record.SuspectLosses
		f.state.touch(task)
		f.do(&record.SetQueue{Name: "q", Paused: new(false)})
		f.run(record.Second)
		f.wantStored(19)
		f.wantState("suspect", record.Running)
	})
}

func TestStoreIntervalKeepsItsReservedSlotsDuringASilence(t *testing.T) {
	forEachStoreInterval(t, func(t *testing.T, x simulation) {
		f := newSharedFarm(t, since.FirmAnchors, 2, 2)
		f.openLoop("l", x, 0)
		f.run(record.Second)
		f.openMap(8, hour, -1, nil)
		f.silence("w0")
		f.run(10 * loops.SlotReservationTimeout)
		f.do(&record.WorkerHeard{Worker: "w0", Incarnation: 1})
		f.run(record.Second)
		f.wantRunning("map", 0)
		f.wantRounds(20)
		f.wantNoLoss()
	})
}

func TestAnchorsBeginWhenTheLevelRises(t *testing.T) {
	forEachStoreInterval(t, func(t *testing.T, x simulation) {
		f := newSharedFarm(t, since.ReservedSlots, 2)
		f.openLoop("l", x, 0)
		f.run(2 * record.Second)
		f.do(&record.RaiseLevel{Level: since.FirmAnchors})
		f.openMap(8, hour, 5, nil)
		f.run(record.Second)
		f.wantStored(19)
		f.wantRunning("map", 2)
	})
}

func TestShortTasksGetTheirShareBesideLongParts(t *testing.T) {
	forEachLoop(t, func(t *testing.T, x simulation) {
		f := newSharedFarm(t, since.FirmAnchors, 4)
		f.openLoop("l", x, 0)
		f.takes["l"] = 900 * millisecond
		f.run(3 * record.Second)
		f.openMap(1500, 10*millisecond, 0, nil)
		f.run(record.Second)
		if _, slots := f.measure(4 * record.Second); slots["map"] < 1.9 {
			t.Errorf("the map has %.2f of 4 slots", slots["map"])
		}
	})
}

func TestIdleLoopLeavesTheAdvanceToShortTasks(t *testing.T) {
	forEachLoop(t, func(t *testing.T, x simulation) {
		f := newSharedFarm(t, since.FirmAnchors, 6)
		x.members = 1
		f.openLoop("l", x, 0)
		f.takes["l"] = 300 * millisecond
		f.run(record.Second)
		f.openMap(3000, 2*millisecond, 0, nil)
		for range 10 {
			f.run(80 * millisecond)
			if assigned := f.state.Worker("w0").Assigned(); assigned < 50 {
				t.Fatalf("the worker has %d tasks", assigned)
			}
		}
		f.takes["map"] = hour // those that it has in advance must leave the loop its slot
		if rounds, _ := f.measure(3 * record.Second); rounds["l"] < 9 {
			t.Errorf("the loop has made %v rounds", rounds["l"])
		}
	})
}

func TestSingleTaskPassesTheQueueOfAStoreInterval(t *testing.T) {
	forEachLoop(t, func(t *testing.T, x simulation) {
		f := newSharedFarm(t, since.FirmAnchors, 4)
		x.members = 80
		f.openLoop("l", x, 0)
		f.takes["l"] = 200 * millisecond
		f.run(9 * record.Second)
		f.submitTaking(millisecond, &record.Submit{ID: "cell"})
		f.run(210 * millisecond)
		f.wantState("cell", record.Succeeded)
	})
}

func TestCrowdOfLoopsAdvancesAlike(t *testing.T) {
	for _, slots := range [][]uint32{{4}, {1, 1, 1, 1}} {
		t.Run(fmt.Sprint(slots), func(t *testing.T) {
			f := newSharedFarm(t, since.FirmAnchors, slots...)
			x := simulation{members: 2, every: hour, fastPaths: true}
			for i := range 40 {
				f.openLoop(fmt.Sprint("l", i), x, 0)
				f.takes[fmt.Sprint("l", i)] = 20 * millisecond
				f.run(30 * millisecond)
			}
			f.run(2 * record.Second)
			wantAlike := func(least float64) {
				t.Helper()
				rounds, _ := f.measure(4 * record.Second)
				made := slices.Sorted(maps.Values(rounds))
				if made[0] < least || made[len(made)-1] > made[0]+2 {
					t.Errorf("on %v slots, the loops have made %v rounds", slots, made)
				}
			}
			wantAlike(9)
			f.submitTaking(millisecond, &record.Submit{ID: "cell"})
			f.run(record.Second / 2)
			f.wantState("cell", record.Succeeded)
			f.openMap(20, hour, 0, nil)
			wantAlike(6)
			f.wantRunning("map", 1)
			f.wantNoLoss()
		})
	}
}

// No slot is kept for the loop, and the worker always has inputs in advance.
func TestLoopGetsTurnsBesideShortTasksInOneSlot(t *testing.T) {
	forEachLoop(t, func(t *testing.T, x simulation) {
		f := newSharedFarm(t, since.FirmAnchors, 1)
		x.members = 1
		f.openLoop("l", x, 0)
		f.takes["l"] = 10 * millisecond
		f.run(record.Second)
		f.openMap(1000, 5*millisecond, 0, nil)
		f.run(record.Second)
		if rounds, slots := f.measure(2 * record.Second); rounds["l"] < 20 || slots["map"] < 0.5 {
			t.Errorf("the loop has made %v rounds, and the map has %.2f slots", rounds["l"], slots["map"])
		}
	})
}
