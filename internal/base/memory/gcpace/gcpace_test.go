package gcpace

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"time"
)

func TestHeapOfANode(t *testing.T) {
	const mib = 1 << 20
	h := tickPacer{garbage: 48 * mib}
	at := uint64(0)
	for _, c := range []struct {
		live, more uint64 // MiB
		percent    int
		free       bool
	}{
		{0, 0, 300, false},    // before the first collection
		{10, 100, 0, false},   // small heap: no change
		{24, 100, 200, false}, // 48 MiB of garbage
		{25, 100, 0, false},   // almost the same
		{480, 100, 100, false},
		{500, 0, 0, false}, {500, 0, 0, false}, {500, 0, 0, false}, {500, 0, 0, false},
		{500, 0, 0, true}, // idle for five checks
		{500, 0, 0, false}, {500, 0, 0, false}, {500, 0, 0, false}, {500, 0, 0, false}, {500, 0, 0, false}, {500, 0, 0, false},
		{12, 2, 300, false},                                                                           // allocated a little
		{12, 0, 0, false}, {12, 0, 0, false}, {12, 0, 0, false}, {12, 0, 0, false}, {12, 0, 0, false}, // not enough to return
		{12, 20, 0, false},
		{12, 0, 0, false}, {12, 0, 0, false}, {12, 0, 0, false}, {12, 0, 0, false},
		{12, 0, 0, true},
	} {
		at += c.more * mib
		if percent, free := h.check(c.live*mib, at); percent != c.percent || free != c.free {
			t.Fatalf("at %d MiB, %+v: %d%%, %v", at/mib, c, percent, free)
		}
	}
}

// TestRuntimeTellsOfTheHeap checks that the runtime provides the metrics as numbers.
func TestRuntimeTellsOfTheHeap(t *testing.T) {
	sample := newSamples()
	metrics.Read(sample)
	for _, s := range sample {
		if s.Value.Kind() != metrics.KindUint64 {
			t.Errorf("%s is of kind %v", s.Name, s.Value.Kind())
		}
	}
}

// This test precedes TestFollow, whose follower never ends.
func TestDelayFirst(t *testing.T) {
	t.Setenv("GOGC", "")
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	runtime.GC() // so that no collection is under way
	DelayFirst()
	if p := percent(); p != firstPercent {
		t.Fatalf("%d%% at first", p)
	}
	settles(t, 100)
}

// TestFollow checks that the percentage follows the heap after each collection, not only
// after the first.
func TestFollow(t *testing.T) {
	before := debug.SetGCPercent(100)
	defer debug.SetGCPercent(before)
	const garbageBytes = 48 << 20
	AdjustEachCycle(garbageBytes)
	if p := percent(); p != maxPercent {
		t.Fatalf("%d%% at first", p)
	}
	func() {
		large := make([]byte, 8*garbageBytes)
		settles(t, minPercent)
		runtime.KeepAlive(large)
	}()
	settles(t, maxPercent)
}

// settles runs collections until the percentage is want.
func settles(t *testing.T, want int) {
	t.Helper()
	for range 500 {
		runtime.GC()
		if percent() == want {
			return
		}
		time.Sleep(10 * time.Millisecond) // the finalizer runs in another goroutine
	}
	t.Fatalf("%d%%, want %d%%", percent(), want)
}

func percent() int {
	s := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	metrics.Read(s)
	return int(s[0].Value.Uint64())
}
