package leases

import (
	"testing"
	"time"

	"farm/api"
	"farm/scheduler"
)

// The state learns the host of a worker once, when a job exists and the level allows it.
func TestHostIsRecordedForJobs(t *testing.T) {
	const host = 7
	w := startWaiting(t, scheduler.Speculation-1, &api.Hello{Host: host}, 0)
	want := func(when string, host uint64) {
		t.Helper()
		w.pass(time.Second, true)
		if got := w.s.Worker("w").Host; got != host {
			t.Fatalf("%s, the worker has the host %d, want %d", when, got, host)
		}
	}
	w.commit(&scheduler.OpenJob{ID: "j"})
	want("below the level", 0)
	w.commit(&scheduler.RaiseLevel{Level: scheduler.Speculation})
	want("with a job", host)
	v := review{Roster: w.r, s: w.s}
	if again := v.missingHosts(); len(again) > 0 {
		t.Errorf("the leader proposes %v again", again)
	}
}

// The retries of single tasks avoid machines too.
func TestHostIsRecordedWithoutJobs(t *testing.T) {
	for level, want := range map[uint64]uint64{scheduler.SickMachines - 1: 0, scheduler.SickMachines: 7} {
		w := startWaiting(t, level, &api.Hello{Host: 7}, 0)
		w.pass(time.Second, true)
		if got := w.s.Worker("w").Host; got != want {
			t.Errorf("level %d: the worker has the host %d, want %d", level, got, want)
		}
	}
}
