package program_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/program/gobuild"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

// assignInSlots assigns a call in each of n new objects of a deployment with 100 slots. The machine
// has one ordinary slot.
func (m *machine) assignInSlots(method string, n int) {
	m.adjust = func(a *api.Assign) {
		a.Namespace, a.Epoch, a.Load = a.Task, 1, &api.Load{}
		a.Deployment, a.Pool, a.Slots = "t*", "t*", 100
	}
	for i := range n {
		m.assign(fmt.Sprint("t", method, i), &api.Work{Call: method})
	}
}

func (m *machine) running() int {
	m.executor.Agent.Lock()
	defer m.executor.Agent.Unlock()
	return m.executor.Agent.Stats().Running
}

func (m *machine) awaitRunning(n int) {
	m.Helper()
	for begun := time.Now(); m.running() < n; time.Sleep(time.Millisecond) {
		if time.Since(begun) > time.Minute {
			m.Fatalf("%d calls run, want %d", m.running(), n)
		}
	}
}

func TestOnlyWaitingCallsGetFurtherProcesses(t *testing.T) {
	tier.Nightly(t)
	const calls = 6
	m := startBoxes(t, (*gobuild.Package).Build)
	m.assignInSlots("Box.Sleep", calls)
	m.awaitRunning(calls)
	m.assignInSlots("Box.Compute", calls)
	processes, ended := map[string]bool{}, 0
	m.await(func(in *api.FromWorker) bool {
		for _, r := range in.Completes {
			if r.Ending != api.Ending_SUCCESS {
				t.Errorf("the report is %v", r)
			}
			processes[string(r.Outcome.Value)] = true
			ended++
		}
		return ended == calls
	})
	if len(processes) > 2 { // a new process can wait once, for the permission to start a thread
		t.Errorf("calls that compute have used %d processes", len(processes))
	}
	m.visit("ordinary", true)
}

func TestWaitingCallsStayWithinTheMemory(t *testing.T) {
	tier.Nightly(t)
	const fitting = 3 // into half of 1 GiB
	m := startBoxes(t, (*gobuild.Package).Build)
	m.assignInSlots("Box.SleepOn", 2*fitting)
	m.awaitRunning(fitting)
	told := m.await(func(in *api.FromWorker) bool { return len(in.Use.GetShortages()) > 0 }).Use.Shortages[0]
	if told.Deployment != "t*" || told.Method != "Box.SleepOn" || told.CallBytes < 150<<20 {
		t.Errorf("the shortage is %v", told)
	}
	if got := m.running(); got != fitting {
		t.Errorf("%d calls run, want %d", got, fitting)
	}
}

func TestLargeCallLeavesTheSlotsToOtherMethods(t *testing.T) {
	tier.Nightly(t)
	const calls = 10
	m := startBoxes(t, (*gobuild.Package).Build)
	m.assignInSlots("Box.Litter", 1)
	m.success()
	m.assignInSlots("Box.Sleep", calls) // the first one gets the process with the garbage
	m.awaitRunning(calls)
}

func TestFullSlotsStopNoOtherDeployment(t *testing.T) {
	tier.Nightly(t)
	u := use(t, boxes)
	status, err := u.Status(t.Context())
	u.must(err)
	slots := status.Workers[0].Slots
	slow, quick := u.deploy(tasks.Deployment{Slots: slots}), u.deploy(tasks.Deployment{})
	defer func() { u.must(u.RemoveDeployment(t.Context(), slow.prefix+"*", true)) }()
	for i := range slots*len(status.Workers) + 1 {
		_, err := u.Submit(t.Context(), slow.task(fmt.Sprint(i), "Box.Sleep"))
		u.must(err)
	}
	isAdvice := func(p tasks.Problem) bool { return p.Kind == "slots" }
	for begun := time.Now(); !slices.ContainsFunc(status.Problems, isAdvice); time.Sleep(100 * time.Millisecond) {
		if time.Since(begun) > time.Minute {
			t.Fatalf("the problems are %v", status.Problems)
		}
		status, err = u.Status(t.Context())
		u.must(err)
	}
	quick.place("a", "Box.Visit")
}
