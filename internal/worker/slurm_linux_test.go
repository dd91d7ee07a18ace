package worker

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/command/batch"
	"farm/internal/testutil/tier"
)

// startWarned returns a worker whose allocation has --signal.
func startWarned(t *testing.T, s syscall.Signal, toScript bool) commandMachine {
	name, value, _ := strings.Cut(batch.Warning{Signal: int(s), Lead: time.Hour, ToScript: toScript}.Variable(), "=")
	t.Setenv(name, value)
	return startCommands(t, 0)
}

func sendCarrier(t *testing.T) {
	if err := syscall.Kill(os.Getpid(), batch.CarrierSignal); err != nil {
		t.Fatal(err)
	}
}

// saver saves its state after a warning, which takes until its gate opens.
const saver = `trap 'echo saving >&2; read line <&3; echo saved >&2; exit 0' USR1; echo ready >&2; while :; do sleep 0.1; done`

func TestWarningSignalSparesProcessesWithoutHandlers(t *testing.T) {
	tier.Gate(t)
	m := startWarned(t, syscall.SIGUSR1, false)
	m.run("plain", `bash -c 'trap true EXIT; echo ready >&2; read line <&3'`, 0)
	m.run("solver", "("+saver+"); echo copied >&2", 0)
	sendCarrier(t)
	m.awaitText("solver", "saving")
	m.open("solver")
	m.awaitText("solver", "copied")
	m.wantReturns("solver")
	m.open("plain")
	if c := m.report("plain", 1); c.Ending != api.Ending_SUCCESS {
		t.Errorf("the command without a handler: %v", c)
	}
}

func TestWarningSignalReachesTheScript(t *testing.T) {
	tier.Gate(t)
	m := startWarned(t, syscall.SIGUSR1, true)
	m.run("without-trap", "pause", 0)
	sendCarrier(t)
	m.wantReturns("without-trap")
}

// The signal kills the script. The solver then needs longer than the processes that a command has
// left usually get.
func TestWarningSignalToAllProcessesLeavesTime(t *testing.T) {
	tier.Gate(t)
	m := startWarned(t, syscall.SIGUSR1, false)
	m.run("solver", "("+strings.Replace(saver, "read line <&3", "sleep 6", 1)+"); :", 0)
	for _, p := range handles(t) {
		_ = p.Signal(syscall.SIGUSR1) // it may have ended
	}
	m.awaitText("solver", "saved")
	m.wantReturns("solver")
}

// The script can save the state only after the end of its solver, which has no handler.
func TestWarningSignalTermEndsCommandsAndWorker(t *testing.T) {
	tier.Gate(t)
	m := startWarned(t, syscall.SIGTERM, false)
	m.run("solver", `trap 'echo saving >&2; read line <&3; exit 0' TERM; sh -c 'echo ready >&2; read line <&3'`, 0)
	sendCarrier(t)
	m.awaitText("solver", "saving")
	m.await("the drain", func() bool { return m.draining })
	m.open("solver")
	m.wantReturns("solver")
}
