package program_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"farm/internal/api"
	"farm/internal/testutil/tier"
	"farm/internal/worker/internal/workdir"
)

// wantFault waits for the next report, and acknowledges it.
func (m *machine) wantFault(ending api.Ending, cause string) {
	m.Helper()
	r := m.await(func(in *api.FromWorker) bool { return len(in.Completes) > 0 }).Completes[0]
	if r.Ending != ending || !strings.Contains(r.Cause, cause) {
		m.Errorf("the report is %v, want %v with %q", r, ending, cause)
	}
	m.say(&api.Instruction{Do: &api.Instruction_Settled{Settled: &api.AttemptRef{Task: r.Task, Attempt: 1}}})
}

func TestFaultsOfTheWorkerAreNotTheProgramsOwn(t *testing.T) {
	tier.Nightly(t)
	m := startMachine(t, 0)
	pid := m.hold("a1")
	folder, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", pid))
	m.must(err)
	m.must(os.Remove(folder))
	m.wantFault(api.Ending_DISTURBED, "has removed the task's folder")
	m.warm("a2")

	pid = m.holdIn("b", &api.Work{Call: "Catch"})
	m.signalWitness(syscall.SIGTERM)
	m.must(syscall.Kill(pid, syscall.SIGTERM))
	m.wantFault(api.Ending_DISTURBED, "SIGTERM")

	m.adjust = func(a *api.Assign) { a.Attached.Program[0].Arch = "other" }
	m.assign("c", &api.Work{Call: "Hold"})
	m.wantFault(api.Ending_UNFIT, "the program is not built for linux/")
}

// A waiting process would otherwise count as an attempt that is about to free space.
func TestWarmProcessGivesWayOnAFullDisk(t *testing.T) {
	tier.Nightly(t)
	m := startMachine(t, 0)
	pid := m.warm("a")
	err := m.dir.WithSpace(t.Context(), nil, func() error { return syscall.ENOSPC })
	if e, ok := errors.AsType[*workdir.DiskFullError](err); !ok || e.Crowded || syscall.Kill(pid, 0) == nil {
		t.Errorf("%#v, or process %d still runs", err, pid)
	}
}
