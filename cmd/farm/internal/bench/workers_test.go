package bench

import (
	"testing"
	"time"

	"farm/internal/agent/leaderstream"
	"farm/internal/testutil/tier"
	"farm/localfarm"
)

func TestBusyShare(t *testing.T) {
	at := func(seconds int64) time.Time { return time.Unix(seconds, 0) }
	f := &fleet{size: 2, taskTime: 4 * time.Second, starts: []time.Time{at(0), at(7), at(12), at(19), at(30)}}
	if got := f.busyShare(at(10), at(20)); got != float64(1+4+1)/20 {
		t.Errorf("the share is %v", got)
	}
}

// The workers are so many that their heartbeats slow down while they connect.
func TestManyWorkersOutliveTheLeader(t *testing.T) {
	tier.Nightly(t)
	binary, err := localfarm.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	r, err := Run(t.Context(), Settings{Dir: t.TempDir(), Binary: binary, Only: []string{"workers"}, Workers: []int{leaderstream.FewWorkers + 10}, Run: 100 * time.Millisecond, Logf: t.Logf})
	if err != nil {
		t.Fatal(err)
	}
	x := r.Workers[0]
	if len(r.Results) > 0 || x.Connect <= 0 || x.IdleMemory <= 0 || x.Busy <= 0 || x.Recovery <= 0 {
		t.Errorf("%+v", r)
	}
	// On a starved machine, workers can be away for longer than their lease, and then lose their
	// tasks by right.
	const lease = 6 * time.Second
	if x.Repeated != 0 && x.Recovery < lease.Seconds() {
		t.Errorf("%d tasks have started twice, although all workers were back after %.1f s", x.Repeated, x.Recovery)
	}
}
