package gcpace

import (
	"math"
	"runtime"
	"runtime/debug"
	"sync"
	"testing"
)

func TestCollectMeasuresGrowthButNoGarbage(t *testing.T) {
	const size = 8 << 20
	debug.FreeOSMemory()
	g := NewGauge(func(Phase, int64) int64 { return math.MaxInt64 })
	var item, variable, old, added []byte
	task := func(copies int64, forgets bool, code func()) {
		t.Helper()
		hasForgotten := false
		g.Begin(1<<30, size)
		code()
		g.Keep(func() { old, hasForgotten = nil, true })
		g.Collect()
		g.End()
		if got := (g.Held() + size/2) / size; got != copies || hasForgotten != forgets {
			t.Errorf("the process holds %d bytes, want %d times %d; it has forgotten its records: %v", g.Held(), copies, size, hasForgotten)
		}
	}
	task(3, false, func() { // the variables take more memory than their item
		g.BeforeLoading(size)
		item, variable = make([]byte, size), make([]byte, 2*size)
		old = variable
		g.BeforeRunning()
	})
	task(3, true, func() { variable = make([]byte, 2*size) })
	task(4, false, func() { added = make([]byte, size) })
	runtime.KeepAlive([][]byte{item, variable, old, added})
}

func TestCollectMeasuresNoLeftovers(t *testing.T) {
	const size = 8 << 20
	var buffers sync.Pool
	for name, leave := range map[string]func(*Gauge){
		"buffer of a store": func(g *Gauge) {
			g.BeforeStoring()
			buffers.Put(new([size]byte))
		},
		"last namespace during a load": func(g *Gauge) {
			g.BeforeLoading(size)
			last := make([]byte, 3*size) // enough to make the gauge measure
			g.BeforeRunning()
			runtime.KeepAlive(last)
		},
	} {
		t.Run(name, func(t *testing.T) {
			defer debug.SetGCPercent(debug.SetGCPercent(-1))
			runtime.GC()
			debug.FreeOSMemory()
			g := NewGauge(func(Phase, int64) int64 { return math.MaxInt64 })
			g.Begin(64<<20, size)
			leave(g)
			g.End()
			g.Begin(64<<20, size)
			g.Keep(func() {})
			g.Collect()
			if held := g.Held(); held > size/2 {
				t.Errorf("the process holds %d bytes without a variable", held)
			}
		})
	}
}
