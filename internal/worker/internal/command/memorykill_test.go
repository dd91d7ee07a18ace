package command

import (
	"strings"
	"syscall"
	"testing"

	"farm/internal/sandbox"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/runner"
)

func TestOnlyACountedKillIsLackOfMemory(t *testing.T) {
	killed := sandbox.Exit{Code: -1, Signal: syscall.SIGKILL}
	for name, c := range map[string]struct {
		exit          sandbox.Exit
		kills         uint64
		memory, noted bool
	}{
		"killed by the kernel":   {exit: killed, kills: 1, memory: true},
		"the child of a shell":   {exit: sandbox.Exit{Code: 137}, kills: 2, memory: true},
		"killed by somebody":     {exit: killed},
		"exit code 137 alone":    {exit: sandbox.Exit{Code: 137}},
		"a helper may be killed": {exit: sandbox.Exit{Code: 1}, kills: 1, noted: true},
		"a success":              {kills: 1},
		"killed by the sandbox":  {exit: sandbox.Exit{Code: -1, Signal: syscall.SIGKILL, Exceeded: sandbox.ErrProcesses}, kills: 1},
	} {
		note, failure := explainByMemory(c.exit, c.kills)
		if (failure != nil) != c.memory || (note != "") != c.noted {
			t.Errorf("%s: the failure is %v, and the note %q", name, failure, note)
		}
		if failure == nil {
			continue
		}
		if f := runner.Blame(failure); f.Kind != outcome.Memory || !strings.Contains(f.Text(), "--memory") {
			t.Errorf("%s: %+v", name, f)
		}
	}
}
