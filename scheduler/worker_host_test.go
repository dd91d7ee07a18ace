package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"farm/internal/base/wire"
	"farm/internal/testutil/seeds"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// machineMarks returns the marks for a work that a worker must have because of the failures on its
// machine.
func machineMarks(s *State, w *record.Worker, work record.WorkID) (marks []placement.Mark) {
	for _, o := range s.workers.All() {
		if s.Level < since.SickMachines || !o.SharesHost(w) {
			continue
		}
		own, _ := s.health.Marks(o)
		if slices.Contains(own, work.Mark(record.FailedMark)) {
			marks = append(marks, work.HostMark(w.Host))
		}
		if slices.Contains(own, work.Mark(record.PendingMark)) {
			marks = append(marks, work.Mark(record.NearMark))
		}
	}
	return marks
}

// haveSameMarks reports whether two states give their workers and machines the same marks.
func haveSameMarks(a, b *State) bool {
	return a.health.Size() == b.health.Size() && slices.EqualFunc(a.Workers(), b.Workers(), func(v, w *record.Worker) bool {
		ownA, machineA := a.health.Marks(v)
		ownB, machineB := b.health.Marks(w)
		return slices.Equal(ownA, ownB) && slices.Equal(machineA, machineB)
	})
}

// addMachine adds some workers with the same host and sickness. The first one of host 1 is "h1-0".
func (f *sickFarm) addMachine(host uint64, workers int, slots uint32, sickness record.Status) {
	for i := range workers {
		id := fmt.Sprintf("h%d-%d", host, i)
		f.addWorker(id, slots, sickness)
		f.state.Step(&record.WorkerHost{Worker: id, Incarnation: 1, Host: host})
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
				f.addMachine(uint64(1+host), 1+r.IntN(6), 1+r.Uint32N(4), record.Failure)
			}
			f.addMachine(9, 1+r.IntN(2), 1+r.Uint32N(2), 0)
			f.submit(1+r.IntN(60), broken)
			return f.run()
		}
		failedBefore += failures(since.SickMachines - 1)
		if n := failures(since.SickMachines); n > 0 {
			t.Errorf("seed %d: %d tasks have failed", seed, n)
		}
	}
	if failedBefore == 0 {
		t.Error("the rules of the released level have changed")
	}
}

func TestRetriesAvoidANewWorkerOfABrokenMachine(t *testing.T) {
	for level, want := range map[uint64]uint64{since.SickMachines - 1: 2, since.SickMachines: 0} {
		f := newSickFarm(t, level)
		f.addMachine(1, 1, 2, record.Failure)
		f.addMachine(2, 1, 2, 0)
		f.submit(4, 1)
		f.finishOn(f.state.Worker("h1-0"))
		r := wire.NewReader((&record.WorkerUp{Worker: "late", Incarnation: 1, Slots: 2, Host: 1}).AppendTo(nil))
		up, err := record.DecodeCommandOfType(r, r.Byte())
		if err != nil {
			t.Fatal(err)
		}
		f.sickness["late"] = record.Failure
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
	f := newSickFarm(t, since.SickMachines)
	f.addMachine(1, 3, 2, record.Failure)
	f.sickness["h1-1"] = 0
	f.submit(100, 2)
	if failed := f.run(); failed > 0 || f.wasAside["h1-1"] {
		t.Errorf("%d tasks have failed; set aside: %v", failed, f.wasAside)
	}
}

func TestNewWorkerOfBrokenMachineCoolsDownSoon(t *testing.T) {
	for level, want := range map[uint64]bool{since.SickMachines - 1: false, since.SickMachines: true} {
		f := newSickFarm(t, level)
		f.addMachine(1, 2, 1, record.Failure)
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
			f.state.Step(&record.SpeculateJob{ID: "job", Mode: record.SpeculateAlways})
			f.addMachine(9, 1, 1, 0)
			f.addMachine(1, 1+r.IntN(2), 2, 0)
			f.submit(12, 0)
			for step := 0; step < 600 && f.state.tasks.Len() > 0; step++ {
				f.state.Advance(f.state.Clock + record.Second)
				if step == 10 {
					f.addMachine(1+r.Uint64N(2), 3, 2, 0)
				}
				f.state.Step(&record.Speculate{})
				if step < 7 || r.IntN(3) == 0 {
					f.finishOn(f.state.Worker("h9-0"))
				}
			}
			return f.state.tasks.Len()
		}
		leftBefore += left(since.SickMachines - 1)
		if n := left(since.SickMachines); n > 0 {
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
		f := newSickFarm(t, since.SickMachines-seed%2)
		f.addMachine(1, 3, 1, record.Failure)
		f.addMachine(2, 2, 1, record.Failure)
		f.addMachine(3, 2, 1, 0)
		f.submit(12, 6)
		for step := range 80 {
			f.state.Advance(f.state.Clock + record.Second)
			f.state.Effects()
			loaded := *f
			loaded.state = mustLoad(f.state.settled())
			picked := f.state.Workers()[r.IntN(len(f.state.Workers()))]
			id, incarnation, event, host := picked.ID, picked.Incarnation, r.IntN(20), r.Uint64N(4)
			for _, s := range []*sickFarm{f, &loaded} {
				switch {
				case step == 20:
					s.state.Step(&record.RaiseLevel{Level: since.SickMachines})
				case event == 0 && len(s.state.Workers()) > 3:
					s.state.Step(&record.WorkerLost{Worker: id, Incarnation: incarnation})
				case event == 1:
					s.state.Step(&record.WorkerUp{Worker: id, Incarnation: incarnation + 1, Slots: 1})
				case event < 5:
					s.state.Step(&record.WorkerHost{Worker: id, Incarnation: incarnation, Host: host})
				default:
					s.finishOn(s.state.Worker(id))
				}
			}
			sameMarks := haveSameMarks(f.state, loaded.state)
			if a, b := f.state.take(), loaded.state.take(); !slices.Equal(a, b) || !sameMarks {
				t.Fatalf("seed %d, step %d: effects %q, after loading %q; same marks: %v", seed, step, a, b, sameMarks)
			}
		}
	}
}
