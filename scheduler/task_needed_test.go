package scheduler

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

const minute = 60 * record.Second

var inAllocation = []string{record.AllocationNeed + "a"}

// newEndingScene returns a scene without workers.
func newEndingScene(t *testing.T, level uint64) *scene {
	s := newScene(t, 1)
	s.do(&record.RaiseLevel{Level: level})
	s.do(&record.WorkerLost{Worker: "w", Incarnation: 1})
	return s
}

func (s *scene) startEnding(worker string, lifetime int64, has []string) {
	s.do(&record.WorkerUp{Worker: worker, Incarnation: 1, Slots: 1, Has: has, Offer: record.Offer{Ends: s.state.Clock + lifetime}})
	s.reload()
}

// leave lets a worker return its attempts and end.
func (s *scene) leave(worker string) {
	c := &record.Return{Worker: worker, Incarnation: 1}
	for _, t := range s.state.Assigned(worker) {
		c.Attempts = append(c.Attempts, record.AttemptRef{Task: t.ID, Number: t.Attempt})
	}
	s.do(&record.DrainWorker{Worker: worker, Drain: true})
	s.do(c)
	s.do(&record.WorkerLost{Worker: worker, Incarnation: 1, Guess: true})
}

// runsOn returns the worker of a running task, or "".
func (s *scene) runsOn(id string) string {
	if t := s.state.Task(id); t.State == record.Running {
		return t.Worker
	}
	return ""
}

// The task has run for an hour. The worker "a" has 30 minutes left, and "b" has two hours.
func TestWorkerForAReturnedTask(t *testing.T) {
	for name, c := range map[string]struct {
		level           uint64
		has             []string
		losses          int32
		saves, signal   bool
		lacksLongWorker bool
		want            string
	}{
		"earlier level":           {level: since.ThriftyAllocations - 1, has: inAllocation, want: "a"},
		"preference":              {want: "b"},
		"no better worker":        {lacksLongWorker: true, want: "a"},
		"allocation":              {has: inAllocation, want: "b"},
		"no better allocation":    {has: inAllocation, lacksLongWorker: true},
		"signal to all processes": {has: inAllocation, signal: true, lacksLongWorker: true},
		"checkpoint":              {has: inAllocation, saves: true, want: "a"},
		"restart file":            {has: inAllocation, losses: record.NoLossLimit, lacksLongWorker: true, want: "a"},
	} {
		t.Run(name, func(t *testing.T) {
			if c.level == 0 {
				c.level = since.ThriftyAllocations
			}
			s := newEndingScene(t, c.level)
			s.startEnding("w", 60*minute, c.has)
			s.do(&record.Submit{ID: "t", Kind: record.Run, Options: &record.TaskOptions{FailAfterLosses: c.losses}})
			s.startEnding("a", 90*minute, c.has)
			if !c.lacksLongWorker {
				s.startEnding("b", 180*minute, c.has)
			}
			s.wait(60 * minute)
			if c.saves {
				s.do(s.saving("t", 1, "progress"))
			}
			if c.signal {
				s.do(&record.Complete{Task: "t", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Disturbed, Cause: "signal"})
			}
			s.leave("w")
			s.reload()
			if got := s.runsOn("t"); got != c.want {
				t.Errorf("the task runs on %q, want %q", got, c.want)
			}
		})
	}
}

// Allocations come and go. A task starts only where it has more time than in its last attempt, or
// in a new allocation, and it never waits beside such a worker.
func TestReturnedTaskAmongAllocations(t *testing.T) {
	for seed := range seeds.Range(30, 300) {
		s, random := newEndingScene(t, since.ThriftyAllocations), rand.New(rand.NewPCG(seed, 0))
		s.do(&record.Submit{ID: "t", Kind: record.Run})
		var needed, began int64
		for step := range 40 {
			before, fresh := s.runsOn("t"), ""
			s.wait(int64(1+random.IntN(20)) * minute)
			if workers := s.state.Workers(); len(workers) > 0 && random.IntN(2) == 0 {
				leaving := workers[random.IntN(len(workers))].ID
				if leaving == before {
					needed = max(needed, s.state.Clock-began)
				}
				s.leave(leaving)
			} else {
				fresh = "n" + strconv.Itoa(step)
				s.startEnding(fresh, int64(30+random.IntN(200))*minute, inAllocation)
			}
			switch now := s.runsOn("t"); {
			case now == "" && fresh != "":
				t.Fatalf("seed %d: the task waits beside the new allocation %s", seed, fresh)
			case now == "":
				for _, w := range s.state.Workers() {
					if w.Offer.Ends-s.state.Clock > needed+needed/10+2*record.Second {
						t.Fatalf("seed %d: the task waits beside %s", seed, w.ID)
					}
				}
			case now != before:
				left := s.state.Worker(now).Offer.Ends - s.state.Clock
				if fresh != "" {
					needed = min(needed, s.state.Worker(fresh).Offer.Ends-s.state.Clock-2*record.FreshTime)
				}
				if needed > 0 && left <= needed {
					t.Fatalf("seed %d: the task has needed %d s, and %s has %d s left", seed, needed/record.Second, now, left/record.Second)
				}
				began = s.state.Clock
			}
		}
	}
}

func TestFirstFailuresInAllocationsPause(t *testing.T) {
	for level, want := range map[uint64]record.TaskState{since.ThriftyAllocations - 1: record.Running, since.ThriftyAllocations: record.Queued} {
		s := newEndingScene(t, level)
		s.startEnding("w", 60*minute, inAllocation)
		s.do(&record.OpenJob{ID: "j"})
		submit := func(id string) {
			s.do(&record.Submit{ID: id, Job: "j", Kind: record.Run, Inputs: 1, Retries: 1, Options: &record.TaskOptions{Needs: inAllocation}})
		}
		submit("first")
		s.end("first", record.Failure)
		s.wantState("first", want)
		s.wait(brokenMachineBackoff)
		s.end("first", record.Success)
		submit("later")
		s.end("later", record.Failure)
		s.wantState("later", record.Running)
	}
}

func TestJobWithoutLabelsPausesInAnAllocation(t *testing.T) {
	for level, want := range map[uint64]record.TaskState{since.PausesInAllAllocations - 1: record.Running, since.PausesInAllAllocations: record.Queued} {
		s := newEndingScene(t, level)
		s.startEnding("w", 60*minute, inAllocation)
		s.do(&record.OpenJob{ID: "j"})
		s.do(&record.Submit{ID: "first", Job: "j", Kind: record.Run, Inputs: 1, Retries: 1})
		s.end("first", record.Failure)
		s.wantState("first", want)
		s.wait(brokenMachineBackoff)
		s.wantState("first", record.Running)
	}
}

func TestInputsWaitForTheirOwnAllocations(t *testing.T) {
	own := []string{record.OwnAllocationNeed, inAllocation[0]}
	s := newEndingScene(t, since.SingleAttempts)
	s.startEnding("w", 60*minute, own)
	for _, id := range []string{"first", "second"} {
		s.do(&record.Submit{ID: id, Kind: record.Run, Options: &record.TaskOptions{Needs: own}})
	}
	s.do(&record.DrainWorker{Worker: "w", Drain: true})
	s.wantState("first", record.Running)
	second := s.wantState("second", record.Queued)
	if reason := s.state.WaitReasons().Of(second); second.Attempt != 0 || reason.Stuck {
		t.Errorf("after %d attempts, the task waits for %+v", second.Attempt, reason)
	}
}
