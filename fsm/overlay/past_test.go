package overlay

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"sync"
	"testing"
)

func liveHeap() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// A shop creates a namespace for each order, while some of its handlers run again.
func TestPinsFitASmallNode(t *testing.T) {
	const memory = 128 << 20
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(memory))
	o, before := New(nil), liveHeap()
	var lock sync.Mutex
	lock.Lock() // no timer may end the pins
	var newest uint64
	for order := range 100_000 {
		if order%100 == 0 {
			newest++
			o.Pin(newest, &lock, func() {})
			o.Current = NewGeneration(nil) // as after a flush
		}
		o.Put(fmt.Sprintf("i/order-%d/total", order), []byte("17"))
	}
	// The margin is for the spare capacity in maps, which the estimates cannot know.
	if used, want := liveHeap()-before, memory/pastMemoryDivisor*5/4; used > want {
		t.Errorf("the pins use %d bytes, want at most %d", used, want)
	}
	if s, err := o.Pinned(newest, nil); s == nil {
		t.Errorf("the newest pin has ended; the error is %v", err)
	}
}
