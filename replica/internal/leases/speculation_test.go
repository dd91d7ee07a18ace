package leases

import (
	"testing"
	"time"

	"farm/internal/api"
)

// The record of a worker can lack its host. The state learns the host once, also without a job.
func TestHostIsRecorded(t *testing.T) {
	const host = 7
	w := startWaiting(t, &api.Hello{Host: host}, 0)
	w.pass(time.Second, true)
	if got := w.s.Worker("w").Host; got != host {
		t.Fatalf("the worker has the host %d, want %d", got, host)
	}
	v := review{SessionTable: w.r, state: w.s}
	if again := v.hostCommands(); len(again) > 0 {
		t.Errorf("the leader proposes %v again", again)
	}
}
