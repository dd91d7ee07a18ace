package scheduler

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// newHomeWorker returns a farm whose only worker w has one slot, and holds the namespaces n0, n1
// and so on.
func newHomeWorker(t *testing.T, level uint64, namespaces, bytes int) *bulk {
	b := newBulk(t)
	b.state.Step(&record.RaiseLevel{Level: level})
	for i := range namespaces {
		b.complete(fmt.Sprint("n", i), record.Delta{Put: []record.Item{{Key: "v/x", Manifest: b.manifest(bytes / chunk.MaxBytes)}}})
	}
	return b
}

func (b *bulk) start(ns string) *record.Task {
	b.tasks++
	id := fmt.Sprint("t", b.tasks)
	b.state.Step(&record.Submit{ID: id, Namespace: ns, Kind: record.Run})
	return b.state.Task(id)
}

func TestLargeNamespaceWaitsForItsHomeWorker(t *testing.T) {
	for _, c := range []struct {
		level        uint64
		bytes, stays int
	}{{since.StayingNamespaces, 30 << 20, namespaces.MaxStays}, {since.StayingNamespaces, 512 << 10, 0}, {since.StayingNamespaces - 1, 30 << 20, 0}} {
		b := newHomeWorker(t, c.level, 1, c.bytes)
		b.start("")
		b.state.Step(&record.WorkerUp{Worker: "idle", Incarnation: 1, Slots: 1})
		x, stays := b.start("n0"), 0
		for ; x.Worker == "w" && stays < 10; stays++ {
			b.state.Step(&record.Return{Worker: "w", Incarnation: 1, Attempts: []record.AttemptRef{{Task: x.ID, Number: x.Attempt}}})
		}
		if stays != c.stays || x.Worker != "idle" {
			t.Errorf("%+v: the task has waited %d times, and runs on %q", c, stays, x.Worker)
		}
	}
}

func TestSmallerNamespaceStaysFromItsLevel(t *testing.T) {
	for level, want := range map[uint64]string{since.SmallerStays - 1: "idle", since.SmallerStays: "w"} {
		b := newHomeWorker(t, level, 0, 0)
		b.start("")
		b.state.Step(&record.WorkerUp{Worker: "idle", Incarnation: 1, Slots: 1})
		if x := b.start("first"); x.Worker != want { // newBulk has given it 512 KiB
			t.Errorf("at level %d the task goes to %q, want %q", level, x.Worker, want)
		}
	}
}

func TestRaisedLevelCountsSmallerNamespaces(t *testing.T) {
	b := newHomeWorker(t, since.SmallerStays-1, 3, 512<<10)
	b.complete("small", record.Delta{Put: []record.Item{{Key: "v/x", Value: make([]byte, 200<<10)}}})
	check := func(when string, want int64) {
		t.Helper()
		b.state.Settle()
		for name, s := range map[string]*State{"applied": b.state, "loaded": mustLoad(b.state.rec)} {
			if got := largeByWorker(s)["w"]; got != want {
				t.Errorf("%s the raise, the %s state counts %d large namespaces, want %d", when, name, got, want)
			}
		}
	}
	check("before", 0)
	b.state.Step(&record.RaiseLevel{Level: since.SmallerStays})
	check("after", 4) // with the namespace of newBulk
}

func TestLargeNamespaceLeavesDrainingHomeWorker(t *testing.T) {
	b := newHomeWorker(t, since.StayingNamespaces, 1, 30<<20)
	b.state.Step(&record.WorkerUp{Worker: "idle", Incarnation: 1, Slots: 1})
	b.state.Step(&record.DrainWorker{Worker: "w", Drain: true})
	if x := b.start("n0"); x.Worker != "idle" {
		t.Errorf("the task runs on %q", x.Worker)
	}
}

// TestLargeNamespacesSpreadAndStay runs rounds of steps in random order, and loads the state again
// between them.
func TestLargeNamespacesSpreadAndStay(t *testing.T) {
	for seed, took := range []int64{5e6, 30e6, 200e6} {
		rnd := rand.New(rand.NewPCG(uint64(seed), 0))
		b := newHomeWorker(t, since.StayingNamespaces, 8, 30<<20)
		b.state.Step(&record.WorkerUp{Worker: "x", Incarnation: 1, Slots: 1})
		b.state.Step(&record.WorkerUp{Worker: "y", Incarnation: 1, Slots: 1})
		before := b.state.Epoch
		for range 30 {
			for _, i := range rnd.Perm(8) {
				b.start(fmt.Sprint("n", i))
			}
			for b.state.tasks.Len() > 0 {
				running := b.state.live.Where(func(x *record.Task) bool { return x.State == record.Running })
				x := running[rnd.IntN(len(running))]
				b.state.Step(&record.Complete{Task: x.ID, Attempt: x.Attempt, Worker: x.Worker, Incarnation: 1, Epoch: x.Epoch, BaseVersion: 1, Status: record.Success, Duration: took})
			}
			b.state.Settle()
			counted := largeByWorker(b.state)
			b.state = mustLoad(b.state.rec)
			if !maps.Equal(counted, largeByWorker(b.state)) {
				t.Fatalf("the state has counted %v, and after loading %v", counted, largeByWorker(b.state))
			}
		}
		held := largeByWorker(b.state)
		if moves := b.state.Epoch - before; moves > 8 || max(held["w"], held["x"], held["y"]) != 3 {
			t.Errorf("steps of %d ns: after %d moves the workers hold %v", took, moves, held)
		}
	}
}

func TestLargeVariableNeedsItsLevel(t *testing.T) {
	for _, c := range []struct {
		level uint64
		bytes int
		want  record.TaskState
	}{
		{since.LargeVariables - 1, record.EarlyValueBytes + chunk.MaxBytes, record.Failed},
		{since.LargeVariables, record.MaxValueBytes, record.Succeeded},
		{since.LargeVariables, record.MaxValueBytes + chunk.MaxBytes, record.Failed},
	} {
		b := newHomeWorker(t, c.level, 0, 0)
		if x := b.complete("n", record.Delta{Put: []record.Item{{Key: "v/x", Manifest: b.manifest(c.bytes / chunk.MaxBytes)}}}); x.State != c.want {
			t.Errorf("%+v: %s %q", c, x.State, x.Causes)
		}
	}
}

func TestEarlyWorkerGetsNoLargeVariable(t *testing.T) {
	if x := newHomeWorker(t, since.LargeVariables, 1, record.EarlyVariableBytes).start("n0"); x.Worker != "w" {
		t.Errorf("with a variable that every worker can load, the task is %s", x.State)
	}
	b := newHomeWorker(t, since.LargeVariables, 1, record.EarlyVariableBytes+chunk.MaxBytes)
	id := b.start("n0").ID
	b.state.Settle()
	b.state = mustLoad(b.state.rec)
	if x := b.state.Task(id); x.State != record.Queued || x.Placing.Served() {
		t.Fatalf("the task is %s, and served: %v", x.State, x.Placing.Served())
	}
	b.state.Step(&record.WorkerUp{Worker: "x", Incarnation: 1, Slots: 1, Has: []string{kinds.LevelCapability(since.LargeVariables)}})
	if x := b.state.Task(id); x.Worker != "x" {
		t.Errorf("the task runs on %q", x.Worker)
	}
}

// largeByWorker returns the number of large namespaces on each worker.
func largeByWorker(s *State) map[string]int64 {
	counts := map[string]int64{}
	for _, w := range s.Workers() {
		counts[w.ID] = s.namespaces.LargeOn(w)
	}
	return counts
}
