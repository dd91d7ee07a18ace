package overlay

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"farm/scheduler"
)

// holdTest is an overlay whose pins end only when the test says so.
type holdTest struct {
	*Overlay
	state *scheduler.State
}

// newHoldTest returns the overlay, and keeps its lock, so that no timer can change it.
func newHoldTest(t *testing.T, limit int) holdTest {
	o, lock := New(nil), new(sync.Mutex)
	state, err := scheduler.Load(o)
	if err != nil {
		t.Fatal(err)
	}
	lock.Lock()
	o.past = &past{lock: lock, limit: limit, values: map[string][]pastValue{}, groups: map[string]map[string]bool{}, cleanupScheduled: true}
	return holdTest{o, state}
}

func (h holdTest) hold(scan, index uint64) { h.Hold(scan, index, h.state, h.past.lock, func() {}) }

// Pins end in any order, and their values are forgotten at any pace. The others must not notice.
func TestEndedPinsLeaveTheOthersWhole(t *testing.T) {
	h, random := newHoldTest(t, MaxPastBytes), rand.New(rand.NewPCG(1, 2))
	keys := []string{"i/a/x", "i/a/y", "i/b/x", "n/a"}
	present, want := map[string]string{}, map[uint64]map[string]string{}
	for index, step := uint64(1), 0; step < 20_000; step++ {
		switch key := keys[random.IntN(len(keys))]; random.IntN(9) {
		case 0, 1:
			h.hold(1, index)
			want[index] = maps.Clone(present)
		case 2, 3:
			if held := slices.Sorted(maps.Keys(want)); len(held) > 0 {
				at := held[random.IntN(len(held))]
				h.Release(1, at)
				delete(want, at)
			}
		case 4, 5:
			for i := 0; i < 3 && len(h.past.ended) > 0; i++ {
				h.past.forgetOne()
			}
		case 6:
			index, present[key] = index+1, ""
			h.Delete(key)
		default:
			index, present[key] = index+1, fmt.Sprint(step)
			h.Put(key, []byte(present[key]))
		}
		for at, records := range want {
			for _, key := range keys {
				if got := (pinnedRecords{h.Overlay, h.past.use(at)}).Get(key); string(got) != records[key] {
					t.Fatalf("step %d: %s at index %d is %q, want %q", step, key, at, got, records[key])
				}
			}
		}
	}
}

// Handlers that run again pin one index after the other, and each of these pins keeps a copy of the
// same record.
func TestScanOutlastsOtherPins(t *testing.T) {
	const limit = 64 << 10
	h := newHoldTest(t, limit)
	h.Put("i/a/x", []byte("first"))
	h.hold(7, 1)
	for index := range uint64(1000) {
		h.Pin(index+2, h.past.lock, func() {})
		h.Put("i/a/x", make([]byte, 1000))
	}
	if h.Moment(1) == nil || string(pinnedRecords{h.Overlay, h.past.use(1)}.Get("i/a/x")) != "first" {
		t.Fatal("the scan has lost its moment")
	}
	for i := range limit / pastEntryBytes {
		h.NamespaceRemoved(fmt.Sprint("gone", i))
		h.Put(fmt.Sprint("i/a/", i), nil)
		if h.PastBytes() > limit {
			t.Fatalf("the pins keep %d bytes", h.PastBytes())
		}
	}
	if h.Moment(1) != nil {
		t.Error("a scan beyond the limit has stayed")
	}
}

func TestHoldEnds(t *testing.T) {
	h := newHoldTest(t, MaxPastBytes)
	h.hold(7, 1)
	h.hold(8, 1)
	h.Put("i/a/x", nil)
	h.Release(7, 1)
	h.Release(7, 1) // a client repeats a request whose answer it has missed
	if h.Moment(1) == nil {
		t.Fatal("one scan has ended the hold of another")
	}
	h.Release(8, 1)
	if h.Moment(1) != nil || h.PastBytes() > 0 {
		t.Fatalf("%d bytes have outlasted the last scan", h.PastBytes())
	}

	h.hold(9, 2)
	sweeps := 0
	for ; h.Moment(2) != nil && sweeps < 1000; sweeps++ { // each question is a sign of life
		h.SweepPins(new(sync.Mutex))
	}
	if want := int(MaxHold/pinIdle) + 1; sweeps != want {
		t.Errorf("a busy scan has ended after %d sweeps, want %d", sweeps, want)
	}
}
