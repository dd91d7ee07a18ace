package agent

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/resources"
	"farm/internal/work/resources/offer"
)

func withOffer(c *Config) {
	c.Slots, c.Offers = 4, offer.Offer{CPUs: 4, Memory: 8 * resources.GiB, Units: map[string][]string{"gpu": {"7", "2", "5"}}}
}

func asking(task string, cpus uint32, gib int64, gpus uint32) *api.Instruction {
	i := assign(task, "")
	r := &api.Resources{Cpus: cpus, Memory: gib * resources.GiB}
	if gpus > 0 {
		r.Counted = map[string]uint32{"gpu": gpus}
	}
	i.GetAssign().Resources = r
	return i
}

func (r *rig) wantGPUs(task string, want ...string) {
	r.t.Helper()
	r.do(func() {
		if got := r.Granted(r.started[task]).Units["gpu"]; !slices.Equal(got, want) {
			r.t.Errorf("%s has the GPUs %v, want %v", task, got, want)
		}
	})
}

func TestAttemptWaitsForARevokedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { withOffer(c); c.ReturnAfter = time.Millisecond })
		s := r.run(r.manual(kinds.Cell))
		if o := s.await("the Hello", func(*api.FromWorker) bool { return true }).Hello.Offers; resources.Of(o).String() != "4 CPUs, 8GiB, gpu=3" {
			t.Errorf("the worker offers %v", o)
		}
		s.say(asking("old", 0, 0, 2))
		r.expect("start old as cell")
		r.wantGPUs("old", "7", "2")
		// The small task with a GPU would delay the large one, but the task without resources
		// cannot.
		s.say(void("old"), asking("large", 0, 0, 3), assign("plain", ""), asking("small", 0, 0, 1))
		r.expect("discard old", "start plain as cell")
		r.tick(time.Now().Add(time.Second))
		r.expectNothing()
		r.finish("old")
		r.expect("start large as cell")
		r.wantGPUs("large", "7", "2", "5")
		r.tick(time.Now().Add(ResourceWait + time.Second))
		s.awaitReturns("small")
	})
}

func TestRetainedResourcesStayBooked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withOffer)
		s := r.run(r.manual(kinds.Cell))
		s.say(asking("stuck", 3, 0, 1))
		r.expect("start stuck as cell")
		var release func()
		r.do(func() { release = r.Retain(r.started["stuck"]) })
		r.finish("stuck")
		s.say(settle("stuck"), asking("a", 0, 0, 1), asking("b", 3, 0, 1))
		r.expect("start a as cell")
		r.wantGPUs("a", "2")
		r.expectNothing()
		r.do(release)
		r.expect("start b as cell")
		r.wantGPUs("b", "7")
	})
}

// TestBookingsNeverExceedTheOffer uses a leader that assigns too much, and revokes attempts at
// random.
func TestBookingsNeverExceedTheOffer(t *testing.T) {
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 0))
		r := newRig(t, withOffer)
		r.events = make(chan string, 1000)
		r.Add(r.manual(kinds.Cell))
		leader := session{r.Agent, t.Context()}
		const tasks = 60
		for next := 0; next < tasks || len(r.started) > 0; {
			running := slices.Sorted(maps.Keys(r.started))
			switch step := random.IntN(4); {
			case next < tasks && (step == 0 || len(running) == 0):
				i := asking(fmt.Sprint("t", next), random.Uint32N(5)*random.Uint32N(2), random.Int64N(9)*random.Int64N(2), random.Uint32N(4)*random.Uint32N(2))
				leader.Handle(&api.ToWorker{Instructions: []*api.Instruction{i}})
				next++
			case step == 1:
				leader.Handle(&api.ToWorker{Instructions: []*api.Instruction{void(running[random.IntN(len(running))])}})
			default:
				task := running[random.IntN(len(running))]
				a := r.started[task]
				delete(r.started, task)
				r.do(func() { r.Finish(a, success(task)) })
			}
			checkBookings(t, seed, r.Agent, r.started)
		}
		if s := r.Stats(); s.Waiting > 0 || s.Returned > 0 || r.FreeMemory() != 8*resources.GiB {
			t.Fatalf("seed %d: %+v, with %d free bytes", seed, s, r.FreeMemory())
		}
	}
}

func checkBookings(t *testing.T, seed uint64, g *Agent, running map[string]*attempts.Attempt) {
	t.Helper()
	var cpus, memory int64
	var gpus []string
	for _, a := range running {
		ask, own := a.Assign.Resources, g.Granted(a).Units["gpu"]
		if len(own) != int(ask.Counted["gpu"]) {
			t.Fatalf("seed %d: %v has the GPUs %v", seed, ask, own)
		}
		cpus, memory, gpus = cpus+max(int64(ask.Cpus), 1), memory+max(ask.Memory, resources.GiB), append(gpus, own...)
	}
	slices.Sort(gpus)
	if cpus > 4 || memory > 8*resources.GiB || len(slices.Compact(slices.Clone(gpus))) < len(gpus) {
		t.Fatalf("seed %d: running attempts have %d CPUs, %d bytes and the GPUs %v", seed, cpus, memory, gpus)
	}
}

func TestUseIsSentAfterNoticeableChanges(t *testing.T) {
	r := newRig(t, nil)
	r.outbox.Open()
	for i, c := range []struct {
		millicpus uint32
		memory    int64
		sent      bool
	}{{0, 0, false}, {2000, 1 << 30, true}, {2100, 1<<30 + 1<<20, false}, {2300, 1 << 30, true}, {2300, 2 << 30, true}, {10, 1, true}, {0, 0, true}} {
		before := r.reportedUse
		r.SetUseOf(kinds.Cell, c.millicpus, c.memory)
		if (r.reportedUse != before) != c.sent {
			t.Errorf("step %d: the leader knows %v", i, r.reportedUse)
		}
	}
	r.SetUseOf(kinds.Cell, 1000, 1<<30)
	r.SetUseOf("other", 500, 1<<30)
	if r.reportedUse.Millicpus != 1500 || r.reportedUse.Memory != 2<<30 {
		t.Errorf("with two kinds the leader knows %v", r.reportedUse)
	}
}
