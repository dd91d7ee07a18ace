package scheduler

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"farm/internal/base/wire"
	"farm/internal/testutil/seeds"
	"farm/scheduler/internal/placement"
)

// machineMarks returns the marks that a worker must have because of the doubts on its machine.
func machineMarks(s *State, w *Worker) (marks []placement.Mark) {
	for o, doubts := range s.health.byWorker {
		if s.Level < SickMachines || !o.sharesHost(w) {
			continue
		}
		for _, d := range doubts {
			own := d.appendMarks(nil)
			if slices.Contains(own, d.work.mark(failedMark)) {
				marks = append(marks, d.work.hostMark(w.Host))
			}
			if slices.Contains(own, d.work.mark(pendingMark)) {
				marks = append(marks, d.work.mark(nearMark))
			}
		}
	}
	return marks
}

// addMachine adds some workers with the same host and sickness. The first one of host 1 is "h1-0".
func (f *sickFarm) addMachine(host uint64, workers int, slots uint32, sickness Status) {
	for i := range workers {
		id := fmt.Sprintf("h%d-%d", host, i)
		f.addWorker(id, slots, sickness)
		f.state.Step(&WorkerHost{Worker: id, Incarnation: 1, Host: host})
	}
	f.endLookahead()
}

// One retry for each broken machine is enough, however many workers it has.
func TestRetriesLeaveBrokenMachines(t *testing.T) {
	var failedBefore uint64
	for seed := range seeds.Range(60, 600) {
		failures := func(level uint64) uint64 {
			r := rand.New(rand.NewPCG(seed, 0))
			f, broken := newSickFarm(t, level), 1+r.Uint32N(3)
			for host := range broken {
				f.addMachine(uint64(1+host), 1+r.IntN(6), 1+r.Uint32N(4), Failure)
			}
			f.addMachine(9, 1+r.IntN(2), 1+r.Uint32N(2), 0)
			f.submit(1+r.IntN(60), broken)
			return f.run()
		}
		failedBefore += failures(SickMachines - 1)
		if n := failures(SickMachines); n > 0 {
			t.Errorf("seed %d: %d tasks have failed", seed, n)
		}
	}
	if failedBefore == 0 {
		t.Error("the rules of the released level have changed")
	}
}

func TestRetriesAvoidANewWorkerOfABrokenMachine(t *testing.T) {
	for level, want := range map[uint64]uint64{SickMachines - 1: 2, SickMachines: 0} {
		f := newSickFarm(t, level)
		f.addMachine(1, 1, 2, Failure)
		f.addMachine(2, 1, 2, 0)
		f.submit(4, 1)
		f.finishOn(f.state.Worker("h1-0"))
		r := wire.NewReader((&WorkerUp{Worker: "late", Incarnation: 1, Slots: 2, Host: 1}).AppendTo(nil))
		up, err := decodeCommand(r, r.Byte())
		if err != nil {
			t.Fatal(err)
		}
		f.sickness["late"] = Failure
		f.state.Step(up)
		if loaded := mustLoad(f.state.settled()).Worker("late"); loaded.Host != f.state.Worker("late").Host {
			t.Errorf("level %d: the stored worker has the host %d", level, loaded.Host)
		}
		if failed := f.run(); failed != want {
			t.Errorf("level %d: %d tasks have failed, want %d", level, failed, want)
		}
	}
}

func TestHealthyWorkerBesideBrokenOnes(t *testing.T) {
	f := newSickFarm(t, SickMachines)
	f.addMachine(1, 3, 2, Failure)
	f.sickness["h1-1"] = 0
	f.submit(100, 2)
	if failed := f.run(); failed > 0 || f.wasAside["h1-1"] {
		t.Errorf("%d tasks have failed; set aside: %v", failed, f.wasAside)
	}
}

func TestNewWorkerOfBrokenMachineCoolsDownSoon(t *testing.T) {
	for level, want := range map[uint64]bool{SickMachines - 1: false, SickMachines: true} {
		f := newSickFarm(t, level)
		f.addMachine(1, 2, 1, Failure)
		f.addMachine(2, 1, 1, 0)
		f.submit(20, 0)
		for _, id := range []string{"h1-0", "h1-0", "h1-1"} {
			f.finishOn(f.state.Worker(id))
		}
		if got := f.state.Rests("h1-1", "job"); got != want {
			t.Errorf("level %d: the worker rests after one failure: %v", level, got)
		}
	}
}

// A job with second attempts ends if one machine works, however many others hang.
func TestSecondAttemptsLeaveHungMachines(t *testing.T) {
	leftBefore := 0
	for seed := range seeds.Range(40, 400) {
		left := func(level uint64) int {
			r := rand.New(rand.NewPCG(seed, 0))
			f := newSickFarm(t, level)
			f.state.Step(&SpeculateJob{ID: "job", Mode: SpeculateAlways})
			f.addMachine(9, 1, 1, 0)
			f.addMachine(1, 1+r.IntN(2), 2, 0)
			f.submit(12, 0)
			for step := 0; step < 600 && len(f.state.tasks.byID) > 0; step++ {
				f.state.Advance(f.state.Clock + second)
				if step == 10 {
					f.addMachine(1+r.Uint64N(2), 3, 2, 0)
				}
				f.state.Step(&Speculate{})
				if step < 7 || r.IntN(3) == 0 {
					f.finishOn(f.state.Worker("h9-0"))
				}
			}
			return len(f.state.tasks.byID)
		}
		leftBefore += left(SickMachines - 1)
		if n := left(SickMachines); n > 0 {
			t.Errorf("seed %d: %d tasks never end", seed, n)
		}
	}
	if leftBefore == 0 {
		t.Error("the rules of the released level have changed")
	}
}

// The marks of machines have no record, so a state that is loaded must find the same ones.
func TestMachinesAfterLoad(t *testing.T) {
	for seed := range seeds.Range(10, 200) {
		r := rand.New(rand.NewPCG(seed, 0))
		f := newSickFarm(t, SickMachines-seed%2)
		f.addMachine(1, 3, 1, Failure)
		f.addMachine(2, 2, 1, Failure)
		f.addMachine(3, 2, 1, 0)
		f.submit(12, 6)
		for step := range 80 {
			f.state.Advance(f.state.Clock + second)
			f.state.Effects()
			loaded := *f
			loaded.state = mustLoad(f.state.settled())
			picked := f.state.Workers()[r.IntN(len(f.state.Workers()))]
			id, incarnation, event, host := picked.ID, picked.Incarnation, r.IntN(20), r.Uint64N(4)
			for _, s := range []*sickFarm{f, &loaded} {
				switch {
				case step == 20:
					s.state.Step(&RaiseLevel{Level: SickMachines})
				case event == 0 && len(s.state.Workers()) > 3:
					s.state.Step(&WorkerLost{Worker: id, Incarnation: incarnation})
				case event == 1:
					s.state.Step(&WorkerUp{Worker: id, Incarnation: incarnation + 1, Slots: 1})
				case event < 5:
					s.state.Step(&WorkerHost{Worker: id, Incarnation: incarnation, Host: host})
				default:
					s.finishOn(s.state.Worker(id))
				}
			}
			sameMarks := maps.EqualFunc(f.state.health.machines.marks, loaded.state.health.machines.marks, slices.Equal)
			if a, b := f.state.take(), loaded.state.take(); !slices.Equal(a, b) || !sameMarks {
				t.Fatalf("seed %d, step %d: effects %q, after loading %q; same marks: %v", seed, step, a, b, sameMarks)
			}
		}
	}
}
