package scheduler

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"farm/internal/testutil/tier"
	"farm/internal/work/resources"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// slotFarm has the worker n1 with one ordinary slot, and the deployments slow-* with three slots
// and quick-* without any.
type slotFarm struct{ *bank }

func newSlotFarm(t *testing.T) slotFarm {
	s := slotFarm{&bank{securedState: newSecuredState(t)}}
	s.want(record.OK, "", &record.RaiseLevel{Level: since.Services})
	s.addWorker("n1")
	s.want(record.OK, "", uploadOf("v1"))
	s.want(record.OK, s.admin, withSlots("slow-*", 0, 3))
	s.want(record.OK, s.admin, withSlots("quick-*", 0, 0))
	return s
}

func withSlots(pattern string, base uint64, slots uint32) *record.Deploy {
	c := deployCommand(pattern, "v1", base, "A.Pay")
	c.Deployment.Slots = slots
	return c
}

func (s slotFarm) addWorker(id string) {
	s.want(record.OK, "", &record.WorkerUp{Worker: id, Node: id, Incarnation: 1, Slots: 1, Has: runsEverything, Offer: record.Offer{Amounts: resources.Amounts{CPUs: 1}}})
}

// call submits one call to each of n objects. The tasks have the names of their objects.
func (s slotFarm) call(prefix string, n int) {
	for i := range n {
		name := fmt.Sprint(prefix, i)
		s.want(record.OK, s.admin, methodCall(name, name, "A.Pay", ""))
	}
}

func (s slotFarm) wantAssigned(worker string, want int) {
	s.t.Helper()
	if got := s.state.Worker(worker).Assigned(); got != want {
		s.t.Errorf("%s has %d attempts, want %d", worker, got, want)
	}
}

func TestOwnSlotsAreBesideTheOrdinaryOnes(t *testing.T) {
	s := newSlotFarm(t)
	s.call("slow-", 9)
	s.wantAssigned("n1", 3)
	if got, want := s.state.WaitsFor(s.state.Task("slow-3")), "a slot of its deployment, all are busy (--slots 3)"; got != want {
		t.Errorf("the call waits for %q, want %q", got, want)
	}
	whole := methodCall("whole", "slow-whole", "A.Pay", "")
	whole.Options.Requires = &record.Requirements{Amounts: resources.Amounts{CPUs: 1}}
	s.want(record.OK, s.admin, whole)
	s.wantState("whole", record.Running)
	if _, slots := s.state.Task("whole").OwnSlots(); slots != 0 {
		t.Error("a call with resources has no ordinary slot")
	}
	s.report("slow-0", record.Complete{Status: record.Success, Duration: record.Second})
	s.wantState("slow-3", record.Running)
	s.wantState("slow-4", record.Queued)
	s.want(record.OK, "", &record.Return{Worker: "n1", Incarnation: 1, Attempts: []record.AttemptRef{{Task: "slow-1", Number: 1}}})
	if got := s.state.Worker("n1").Average; got != record.InitialAverage {
		t.Errorf("the calls have changed the average of the ordinary slots to %d", got)
	}
	s.addWorker("n2")
	s.wantAssigned("n2", 3)
}

func TestQuickCallsComeInAdvanceOfOwnSlots(t *testing.T) {
	s := newSlotFarm(t)
	s.call("slow-", 60)
	for i := range 30 {
		s.report(fmt.Sprint("slow-", i), record.Complete{Status: record.Success})
	}
	s.wantAssigned("n1", 30)
	s.want(record.OK, s.admin, methodCall("call", "slow-30", "A.Pay", ""))
	s.want(record.OK, s.admin, &record.Submit{ID: "cell", Namespace: "slow-30", Kind: record.Run})
	s.wantState("call", record.Running)
	s.wantState("cell", record.Queued) // it needs an ordinary slot
}

func TestNewVersionChangesTheSlots(t *testing.T) {
	s := newSlotFarm(t)
	s.call("slow-", 9)
	s.want(record.OK, s.admin, withSlots("slow-*", 1, 5))
	s.wantAssigned("n1", 5)
	s.report("slow-0", record.Complete{Status: record.Success, Duration: record.Second})
	s.want(record.OK, s.admin, withSlots("slow-*", 2, 0))
	if w := s.state.Worker("n1"); w.Busy() != 1 || len(w.Averages) > 0 {
		t.Errorf("the worker has %d busy slots and the averages %v", w.Busy(), w.Averages)
	}
	both := withSlots("slow-*", 3, 5)
	both.Deployment.Requires = &record.Requirements{Amounts: resources.Amounts{CPUs: 1}}
	s.want(record.Invalid, s.admin, both)
}

func TestPatternsOfAServiceShareTheirSlots(t *testing.T) {
	s := newSlotFarm(t)
	service := withSlots("a-*", 0, 3)
	service.Others = []record.Deploy{*withSlots("b-*", 0, 3)}
	s.want(record.OK, s.admin, service)
	s.call("a-", 2)
	s.call("b-", 2)
	s.wantAssigned("n1", 3)
}

func TestPatternsWithDifferentSlotsDoNotShareThem(t *testing.T) {
	s := newSlotFarm(t)
	service := withSlots("a-*", 0, 3)
	service.Others = []record.Deploy{*withSlots("b-*", 0, 1)}
	s.want(record.OK, s.admin, service)
	s.call("a-", 2)
	s.call("b-", 1)
	s.wantState("b-0", record.Running)
}

func TestLostWorkerCountsAgainstCallsInOwnSlots(t *testing.T) {
	s := newSlotFarm(t)
	s.call("slow-", 3)
	s.call("quick-", 2)
	s.want(record.OK, "", &record.WorkerLost{Worker: "n1", Incarnation: 1, Guess: true})
	for id, want := range map[string]uint32{"slow-2": 1, "quick-0": 1, "quick-1": 0} {
		if got := s.state.Task(id).Losses; got != want {
			t.Errorf("%s has %d losses, want %d", id, got, want)
		}
	}
}

func TestSlotHolders(t *testing.T) {
	s := newSlotFarm(t)
	want := func(after int64, n int) {
		t.Helper()
		if got := s.state.Worker("n1").SlotHolders(s.state.Clock + after); len(got) != n {
			t.Errorf("%d deployments hold slots, want %d", len(got), n)
		}
	}
	s.call("slow-", 3)
	s.want(record.OK, s.admin, methodCall("second", "slow-0", "A.Pay", ""))
	want(record.LongWait, 0)
	s.call("slow-more", 1)
	want(0, 0)
	want(record.LongWait, 1)
	s.call("quick-", 60)
	want(record.LongWait, 2)
}

// randomStep returns a command for the present state, and its token.
func (s slotFarm) randomStep(random *rand.Rand, id string) (c record.Command, by string) {
	prefix := []string{"slow-", "quick-"}[random.IntN(2)]
	name := fmt.Sprint(prefix, random.IntN(12))
	switch head, step := s.state.Head(name), random.IntN(40); {
	case step == 0:
		d := s.state.DeploymentOf(name)
		return withSlots(d.Pattern, d.Version, (d.Slots+1)%4), s.admin
	case step < 3:
		return &record.Submit{ID: id, Namespace: name, Kind: record.Run}, s.admin
	case step < 10, head == nil, head.State != record.Running:
		return methodCall(id, name, "A.Pay", ""), s.admin
	case step == 10:
		return &record.Return{Worker: head.Worker, Incarnation: 1, Attempts: []record.AttemptRef{{Task: head.ID, Number: head.Attempt}}}, ""
	default:
		return &record.Complete{Task: head.ID, Attempt: head.Attempt, Worker: head.Worker, Incarnation: 1, Epoch: head.Epoch, Status: record.Success}, ""
	}
}

func TestLoadedStateFillsOwnSlotsAlike(t *testing.T) {
	tier.Gate(t)
	random := rand.New(rand.NewPCG(1, 0))
	running, loaded := newSlotFarm(t), newSlotFarm(t)
	running.addWorker("n2")
	loaded.addWorker("n2")
	describe := func(s slotFarm) (b []byte) {
		for _, w := range s.state.Workers() {
			b = fmt.Appendln(b, w.Averages, w.Place.Load(), w.Place.LoadIn(s.state.DeploymentOf("slow-").Pool))
			for _, x := range w.AssignedTasks() {
				b = fmt.Append(b, x.ID, " ")
			}
		}
		return b
	}
	for i := range 800 {
		c, by := running.randomStep(random, fmt.Sprint("t", i))
		running.want(record.OK, by, c)
		if by != "" {
			by = loaded.admin
		}
		loaded.want(record.OK, by, c)
		loaded.state = mustLoad(loaded.state.settled())
		if got, want := describe(loaded), describe(running); !bytes.Equal(got, want) {
			t.Fatalf("after step %d the loaded state has\n%s\nwant\n%s", i, got, want)
		}
	}
}
