package live

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"testing"

	ns "farm/internal/namespace"
	"farm/internal/testutil/tier"
)

var memoryCells = flag.Int("cells", 3000, "how many cells of each kind TestMemoryIsFlat runs")

// maxLeft is the number of bytes that a cell can leave in memory forever if it creates no
// types. Other cells can leave more, because the run-time types of both engines cannot be
// freed.
const (
	maxLeft      = 512
	maxTypesLeft = 12 << 10
)

// cellKinds contains endless sequences of cells in one namespace. Each has a first cell, a
// function that returns cell i, the share of cells to run, and the bytes that each cell can
// leave in memory.
var cellKinds = []struct {
	name  string
	share int
	most  uint64
	first string
	cell  func(i int) string
}{
	{"same cell", 1, maxLeft, "n := 0", func(int) string { return "n++" }},
	{"new expression", 1, maxLeft, "n := 0", func(i int) string { return fmt.Sprintf("n += %d - %d", i+1, i) }},
	{"new function", 3, maxLeft, "n := 0\nfunc f() int { return 1 }", func(i int) string {
		return fmt.Sprintf("func f() int { return %d - %d }\nn += f()", i+1, i)
	}},
	{"redefinition beside types", 5, maxTypesLeft, `import "fmt"
type Shape interface{ Area() int }
type Square struct{ a int }
func (s Square) Area() int { return s.a * s.a }
func (s *Square) Grow(k int) { s.a += k }
func (s Square) String() string { return fmt.Sprint("square ", s.a) }
var shapes = []Shape{Square{1}, &Square{2}}
n := 0
func f() int { return 1 }`, func(i int) string {
		return fmt.Sprintf("func f() int { return %d - %d }\nn += f() * shapes[0].Area()", i+1, i)
	}},
	{"new type", 5, maxTypesLeft, "n := 0", func(i int) string {
		return fmt.Sprintf("type T struct{ n, of%d int }\nfunc (t T) Get() int { return t.n }\nfunc (t *T) Add(k int) { t.n += k }\n{\n\tt := T{}\n\tt.Add(1)\n\tn += t.Get()\n}", i)
	}},
}

// TestMemoryIsFlat runs thousands of cells of each kind in one namespace, on each engine.
// Kinds that need a new instance for each cell run fewer cells. After the live namespace
// has emptied its caches, the remaining memory must not grow with the number of cells. Each
// measurement has its own process, because the heap also holds what other tests leave behind.
//
//	go test ./internal/namespace/live -run TestMemoryIsFlat/.*/ssa -v -timeout 0 -cells 100000
//
// prints the memory of the process during the test, including caches.
func TestMemoryIsFlat(t *testing.T) {
	tier.Nightly(t)
	for _, kind := range cellKinds {
		t.Run(kind.name, func(t *testing.T) {
			onEngines(t, func(t *testing.T, engine string) {
				if !inOwnProcess(t, "-cells", strconv.Itoa(*memoryCells)) {
					return
				}
				n := *memoryCells / kind.share
				if engine == ns.EngineYaegi && kind.share > 1 {
					n /= 2
				}
				flat(t, engine, n, kind.first, kind.cell, kind.most)
			})
		})
	}
}

func flat(t *testing.T, engine string, total int, first string, cell func(int) string, most uint64) {
	l := newOn(t, engine, LoadOptions{})
	mustRun(t, l, first)
	i := 0
	upTo := func(n int) {
		for ; i < n; i++ {
			mustRun(t, l, cell(i))
		}
	}
	upTo(total / 5)
	t.Logf("after %d cells: %s", i, processMemory())
	before := leftForGood(l)
	upTo(total)
	t.Logf("after %d cells: %s", i, processMemory())
	after := leftForGood(l)
	if r := mustRun(t, l, "n"); string(r.JSON) != strconv.Itoa(total) {
		t.Errorf("n is %s after %d cells", r.JSON, total)
	}
	cells := uint64(total - total/5)
	grown := uint64(0)
	if after > before {
		grown = after - before
	}
	t.Logf("left for good: %d bytes a cell", grown/cells)
	if grown > most*cells {
		t.Errorf("%d cells leave %d bytes each for good, more than %d", cells, grown/cells, most)
	}
}

// leftForGood returns the bytes in use after a live namespace has emptied its caches.
func leftForGood(l *Loaded) uint64 {
	for _, c := range l.caches {
		c.reset()
	}
	l.env = nil
	return liveHeap()
}

// liveHeap returns the bytes in use, without garbage.
func liveHeap() uint64 {
	var m runtime.MemStats
	for range 2 { // the second collection frees the content of pools
		runtime.GC()
	}
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// Values that no later cell can reach must not take its memory.
func TestUnreachableValuesAreReleased(t *testing.T) {
	const size = 16 << 20
	buffer := fmt.Sprintf(`"7" + string(make([]byte, %d))`, size)
	onEngines(t, func(t *testing.T, engine string) {
		if !inOwnProcess(t) {
			return
		}
		l := newOn(t, engine, LoadOptions{})
		mustRun(t, l, "var small string; data := "+buffer)
		mustRun(t, l, "func f() byte { return data[0] }; f()")
		for _, r := range []ns.Run{
			{Source: "func f() byte { return data[0] + 1 }; f()"},
			{Source: "func f() byte { return data[0] + 2 }; f()"},
			{Source: "b := " + buffer + "; panic(len(b))"},
			{Source: "small = " + buffer + "; panic(1)"},
			{Source: "c := " + buffer + "; len(c)", Discard: true},
		} {
			before := liveHeap()
			if _, err := l.Run(t.Context(), r); (err != nil) != strings.Contains(r.Source, "panic") {
				t.Fatalf("%s: %v", r.Source, err)
			}
			if after := liveHeap(); after > before+size/2 {
				t.Errorf("%s keeps %d MiB", r.Source, (after-before)>>20)
			}
		}
		if r := mustRun(t, l, "func f() byte { return data[0] }; int(f()-'0') + len(small)"); string(r.JSON) != "7" {
			t.Errorf("the first function returns %s, want 7", r.JSON)
		}
	})
}

// A variable that equals its item can still refer to a variable of a failed cell.
func TestReleaseKeepsEqualValues(t *testing.T) {
	onEngines(t, func(t *testing.T, engine string) {
		for _, c := range []struct{ first, failing, read string }{
			{"d := make([]int, 5000); d[9] = 7", "var a [5000]int; a[9] = 7; d = a[:]", "d[9]"},
			{"d := make([]*int, 5000); d[9] = new(int); *d[9] = 7", "x := 7; d[9] = &x", "*d[9]"},
			{"x := 7; d := make([]*int, 5000); d[9] = new(int); *d[9] = 7", "d[9] = &x", "*d[9]"},
			{"x := 7; d := make([]*int, 5000); d[9] = &x", "_ = d", "*d[9]"},
			{`import "math/big"; w := [1]big.Word{7}; p := new(big.Int).SetBits(w[:])`, "_ = w", "p.Int64()"},
		} {
			l := newOn(t, engine, LoadOptions{})
			mustRun(t, l, c.first)
			mustRun(t, l, c.read)
			if _, err := l.Run(t.Context(), ns.Run{Source: c.failing + "; panic(`on purpose`)"}); !strings.Contains(fmt.Sprint(err), "on purpose") {
				t.Fatalf("%s: %v", c.failing, err)
			}
			if r := mustRun(t, l, c.read); string(r.JSON) != "7" {
				t.Errorf("after %s, %s is %s, want 7", c.failing, c.read, r.JSON)
			}
		}
	})
}

// processMemory describes the memory of the process, including caches and garbage.
func processMemory() string {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	resident := "unknown"
	if b, err := os.ReadFile("/proc/self/status"); err == nil {
		for l := range bytes.Lines(b) {
			if v, ok := bytes.CutPrefix(l, []byte("VmRSS:")); ok {
				resident = string(bytes.TrimSpace(v))
			}
		}
	}
	return fmt.Sprintf("%d MiB of heap, %s resident", m.HeapAlloc>>20, resident)
}

// TestManyMethods redefines a function in a namespace that has a type with many methods.
// Instances in the cache must not use up the methods that the process can have.
func TestManyMethods(t *testing.T) {
	var src strings.Builder
	src.WriteString("type T struct{ n int }\nfunc f() int { return 0 }\n")
	const methods = 300
	for i := range methods {
		fmt.Fprintf(&src, "func (t T) M%d() int { return t.n + %d }\n", i, i)
	}
	src.WriteString("var v any = T{1}")
	l := newOn(t, ns.EngineVM, LoadOptions{})
	mustRun(t, l, src.String())
	for i := range 2 * maxInstances {
		r := mustRun(t, l, fmt.Sprintf("func f() int { return %d }\nv.(interface{ M%d() int }).M%d() + f()", i, methods-1, methods-1))
		if string(r.JSON) != fmt.Sprint(methods+i) {
			t.Fatalf("%d: %s", i, r.JSON)
		}
	}
}
