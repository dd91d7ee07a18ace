package program_test

import (
	"syscall"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/tier"
)

// signalWitness does to the witness what a signal to all processes does.
func (m *machine) signalWitness(s syscall.Signal) {
	w, err := m.executor.Witness()
	m.must(err)
	m.must(syscall.Kill(w.Pid(), s))
	for w.Signal() == 0 {
		time.Sleep(time.Millisecond)
	}
}

func (m *machine) stop() {
	m.drain()
	m.await(func(in *api.FromWorker) bool { return in.Draining })
}

func (m *machine) wantReturn() {
	m.Helper()
	if in := m.await(func(in *api.FromWorker) bool { return len(in.Returns)+len(in.Completes) > 0 }); len(in.Completes) > 0 {
		m.Errorf("the attempt has a report: %v", in.Completes)
	}
}

func TestProgramThatCatchesTheSignalIsReturned(t *testing.T) {
	tier.Nightly(t)
	m := startMachineWith(t, time.Hour, time.Hour)
	pid := m.holdIn("function", &api.Work{Call: "Catch"})
	m.signalWitness(syscall.SIGTERM)
	m.must(syscall.Kill(pid, syscall.SIGTERM))
	m.wantFault(api.Ending_DISTURBED, "SIGTERM")
	m.awaitDeath(pid)

	pid = m.holdIn("main", &api.Work{Argv: []string{"catch"}})
	m.must(syscall.Kill(pid, syscall.SIGTERM))
	m.awaitDeath(pid)
	m.stop()
	m.signalWitness(syscall.SIGTERM)
	m.wantReturn()
}

func TestHarmlessSignalDoesNotHideTheNextOne(t *testing.T) {
	tier.Nightly(t)
	m := startMachineWith(t, time.Hour, time.Hour)
	pid := m.holdIn("main", &api.Work{Argv: []string{"catch"}})
	m.signalWitness(syscall.SIGUSR2)
	m.must(syscall.Kill(pid, syscall.SIGTERM))
	m.awaitDeath(pid)
	m.drain()
	m.wantReturn()
}

func TestProgramKilledBeforeItsWorkerIsReturned(t *testing.T) {
	tier.Nightly(t)
	m := startMachineWith(t, time.Hour, time.Hour)
	pid := m.hold("held")
	m.must(syscall.Kill(pid, syscall.SIGKILL))
	m.awaitDeath(pid)
	m.drain()
	m.wantReturn()
}

func TestUndisturbedProgramCounts(t *testing.T) {
	tier.Nightly(t)
	m := startMachine(t, time.Hour)
	pid := m.holdIn("catches another signal", &api.Work{Call: "Catch"})
	m.signalWitness(syscall.SIGHUP)
	m.must(syscall.Kill(pid, syscall.SIGHUP))
	m.must(syscall.Kill(pid, syscall.SIGUSR1))
	m.success()

	pid = m.holdIn("is the only receiver", &api.Work{Call: "Catch"})
	m.must(syscall.Kill(pid, syscall.SIGTERM))
	m.success()

	pid = m.hold("has no handler")
	m.signalWitness(syscall.SIGTERM)
	m.stop()
	m.must(syscall.Kill(pid, syscall.SIGTERM))
	m.must(syscall.Kill(pid, syscall.SIGUSR1))
	m.success()
}

// A process can remember a signal, as the context of signal.NotifyContext does.
func TestWarmProcessIsReplacedAfterASignal(t *testing.T) {
	tier.Nightly(t)
	m := startMachine(t, 0)
	first := m.warm("a1")
	m.signalWitness(syscall.SIGHUP)
	if second := m.warm("a2"); second == first || m.warm("a3") != second {
		t.Errorf("process %d follows process %d", second, first)
	}
}
