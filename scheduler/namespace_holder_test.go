package scheduler

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"farm/internal/chunk"
	"farm/internal/work/kinds"
)

// newHolder returns a farm whose only worker w has one slot, and holds the namespaces n0, n1 and so on.
func newHolder(t *testing.T, level uint64, namespaces, bytes int) *bulk {
	b := newBulk(t)
	b.state.Step(&RaiseLevel{level})
	for i := range namespaces {
		b.complete(fmt.Sprint("n", i), Delta{Put: []Item{{Key: "v/x", Manifest: b.manifest(bytes / chunk.MaxBytes)}}})
	}
	return b
}

func (b *bulk) start(ns string) *TaskRecord {
	b.tasks++
	id := fmt.Sprint("t", b.tasks)
	b.state.Step(&Submit{ID: id, Namespace: ns, Kind: Run})
	return b.state.Task(id)
}

func TestLargeNamespaceWaitsForItsHolder(t *testing.T) {
	for _, c := range []struct {
		level        uint64
		bytes, stays int
	}{{stayingNamespaces, 30 << 20, maxStays}, {stayingNamespaces, 512 << 10, 0}, {stayingNamespaces - 1, 30 << 20, 0}} {
		b := newHolder(t, c.level, 1, c.bytes)
		b.start("")
		b.state.Step(&WorkerUp{Worker: "idle", Incarnation: 1, Slots: 1})
		x, stays := b.start("n0"), 0
		for ; x.Worker == "w" && stays < 10; stays++ {
			b.state.Step(&Return{Worker: "w", Incarnation: 1, Attempts: []AttemptRef{{x.ID, x.Attempt}}})
		}
		if stays != c.stays || x.Worker != "idle" {
			t.Errorf("%+v: the task has waited %d times, and runs on %q", c, stays, x.Worker)
		}
	}
}

func TestSmallerNamespaceStaysFromItsLevel(t *testing.T) {
	for level, want := range map[uint64]string{smallerStays - 1: "idle", smallerStays: "w"} {
		b := newHolder(t, level, 0, 0)
		b.start("")
		b.state.Step(&WorkerUp{Worker: "idle", Incarnation: 1, Slots: 1})
		if x := b.start("first"); x.Worker != want { // newBulk has given it 512 KiB
			t.Errorf("at level %d the task goes to %q, want %q", level, x.Worker, want)
		}
	}
}

func TestRaisedLevelCountsSmallerNamespaces(t *testing.T) {
	b := newHolder(t, smallerStays-1, 3, 512<<10)
	b.complete("small", Delta{Put: []Item{{Key: "v/x", Value: make([]byte, 200<<10)}}})
	check := func(when string, want int64) {
		t.Helper()
		b.state.Settle()
		for name, s := range map[string]*State{"applied": b.state, "loaded": mustLoad(b.state.rec)} {
			if got := s.namespaces.largeOn[holderKey{"w", 1}]; got != want {
				t.Errorf("%s the raise, the %s state counts %d large namespaces, want %d", when, name, got, want)
			}
		}
	}
	check("before", 0)
	b.state.Step(&RaiseLevel{smallerStays})
	check("after", 4) // with the namespace of newBulk
}

func TestLargeNamespaceLeavesDrainingHolder(t *testing.T) {
	b := newHolder(t, stayingNamespaces, 1, 30<<20)
	b.state.Step(&WorkerUp{Worker: "idle", Incarnation: 1, Slots: 1})
	b.state.Step(&DrainWorker{Worker: "w", Drain: true})
	if x := b.start("n0"); x.Worker != "idle" {
		t.Errorf("the task runs on %q", x.Worker)
	}
}

// TestLargeNamespacesSpreadAndStay runs rounds of steps in random order, and loads the state again between them.
func TestLargeNamespacesSpreadAndStay(t *testing.T) {
	for seed, took := range []int64{5e6, 30e6, 200e6} {
		rnd := rand.New(rand.NewPCG(uint64(seed), 0))
		b := newHolder(t, stayingNamespaces, 8, 30<<20)
		b.state.Step(&WorkerUp{Worker: "x", Incarnation: 1, Slots: 1})
		b.state.Step(&WorkerUp{Worker: "y", Incarnation: 1, Slots: 1})
		before := b.state.Epoch
		for range 30 {
			for _, i := range rnd.Perm(8) {
				b.start(fmt.Sprint("n", i))
			}
			for len(b.state.tasks.byID) > 0 {
				running := b.state.live.where(func(x *TaskRecord) bool { return x.State == Running })
				x := running[rnd.IntN(len(running))]
				b.state.Step(&Complete{Task: x.ID, Attempt: x.Attempt, Worker: x.Worker, Incarnation: 1, Epoch: x.Epoch, BaseVersion: 1, Status: Success, Duration: took})
			}
			b.state.Settle()
			counted := b.state.namespaces.largeOn
			b.state = mustLoad(b.state.rec)
			if !maps.Equal(counted, b.state.namespaces.largeOn) {
				t.Fatalf("the state has counted %v, and after loading %v", counted, b.state.namespaces.largeOn)
			}
		}
		held := b.state.namespaces.largeOn
		if moves := b.state.Epoch - before; moves > 8 || max(held[holderKey{"w", 1}], held[holderKey{"x", 1}], held[holderKey{"y", 1}]) != 3 {
			t.Errorf("steps of %d ns: after %d moves the workers hold %v", took, moves, held)
		}
	}
}

func TestLargeVariableNeedsItsLevel(t *testing.T) {
	for _, c := range []struct {
		level uint64
		bytes int
		want  TaskState
	}{
		{LargeVariables - 1, earlyValueBytes + chunk.MaxBytes, Failed},
		{LargeVariables, MaxValueBytes, Succeeded},
		{LargeVariables, MaxValueBytes + chunk.MaxBytes, Failed},
	} {
		b := newHolder(t, c.level, 0, 0)
		if x := b.complete("n", Delta{Put: []Item{{Key: "v/x", Manifest: b.manifest(c.bytes / chunk.MaxBytes)}}}); x.State != c.want {
			t.Errorf("%+v: %s %q", c, x.State, x.Causes)
		}
	}
}

func TestEarlyWorkerGetsNoLargeVariable(t *testing.T) {
	if x := newHolder(t, LargeVariables, 1, earlyVariableBytes).start("n0"); x.Worker != "w" {
		t.Errorf("with a variable that every worker can load, the task is %s", x.State)
	}
	b := newHolder(t, LargeVariables, 1, earlyVariableBytes+chunk.MaxBytes)
	id := b.start("n0").ID
	b.state.Settle()
	b.state = mustLoad(b.state.rec)
	if x := b.state.Task(id); x.State != Queued || x.placing.Served() {
		t.Fatalf("the task is %s, and served: %v", x.State, x.placing.Served())
	}
	b.state.Step(&WorkerUp{Worker: "x", Incarnation: 1, Slots: 1, Has: []string{kinds.LevelCapability(LargeVariables)}})
	if x := b.state.Task(id); x.Worker != "x" {
		t.Errorf("the task runs on %q", x.Worker)
	}
}
