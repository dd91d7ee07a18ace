package worker

import (
	"syscall"
	"testing"

	"farm/internal/worker/internal/outcome"
)

// The test kills a child itself, and counts the kill as the kernel would.
func TestKillForMemoryHasTheCauseMemory(t *testing.T) {
	kills, system := uint64(3), memoryKills
	t.Cleanup(func() { memoryKills = system })
	memoryKills = func() uint64 { return kills }
	for i, want := range []string{outcome.Crash, outcome.Memory} {
		command, err := selfCommand()
		if err != nil {
			t.Fatal(err)
		}
		limits := Limits{}.withDefaults()
		p, err := startProcess(command, limits, responseFD)
		if err == nil {
			err = p.awaitReady(limits)
		}
		if err != nil {
			t.Fatal(err)
		}
		kills += uint64(i)
		if err := p.cmd.Process.Signal(syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		_, err = p.awaitResponse(&request{}, nil)
		if got := p.connectionLost(err).Describe(cellSubject, limits.MemoryBytes, limits.StackBytes); got.Kind != want {
			t.Errorf("%+v, want %s", got, want)
		}
		p.close()
	}
}
