package vm_test

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"farm/internal/engine/vm"
	"farm/internal/engine/vm/gonum"
	"farm/internal/testutil/tier"
)

// TestProgramsAsInGo compares the output of the programs in testdata/compared with compiled Go.
func TestProgramsAsInGo(t *testing.T) {
	tier.Gate(t)
	files, err := filepath.Glob("testdata/compared/*.go.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no programs", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".go.txt"), func(t *testing.T) {
			src, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			var out output
			if err := run(t.Context(), t, string(src), vm.MachineLimits{}, &out); err != nil {
				t.Fatal(err)
			}
			got, want := strings.Split(out.String(), "\n"), strings.Split(compiledOutput(t, string(src)), "\n")
			if len(got) != len(want) {
				t.Errorf("printed %d lines, want %d", len(got), len(want))
			}
			for i := range min(len(got), len(want)) {
				if got[i] != want[i] {
					t.Errorf("line %d is %q, want %q", i+1, got[i], want[i])
				}
			}
		})
	}
}

// TestFastPathsDoNotAllocate proves that each kind of loop avoids package reflect and the heap.
func TestFastPathsDoNotAllocate(t *testing.T) {
	for name, c := range map[string]struct {
		head, body string
		allowed    int // allocations in one iteration
	}{
		"library": {
			head: `import ("encoding/binary"; "image"; "time")
				var b, order, at = make([]byte, 8), binary.ByteOrder(binary.BigEndian), image.NewGray(image.Rect(0, 0, 1, 1)).GrayAt
				var unix = time.Unix`,
			body: `binary.LittleEndian.PutUint16(b, 1); order.Uint32(b); at(0, 0); unix(1, 2).Add(3).Sub(time.Time{}).Seconds()`,
		},
		"gonum": {
			head: `import "gonum.org/v1/gonum/mat"
				var m, v, s = mat.NewDense(2, 2, nil), mat.NewVecDense(2, nil), mat.NewSymDense(2, nil)
				var matrix, set = mat.Mutable(m), m.Set`,
			body: `m.Set(0, 1, m.At(1, 0)); matrix.Set(0, 0, matrix.At(1, 1)); set(1, 1, 2); v.SetVec(0, v.AtVec(1)); s.SetSym(0, 1, s.At(1, 0))`,
		},
		"callback": {
			head: `import "container/heap"
				type Q []int
				func (q Q) Len() int { return len(q) }
				func (q Q) Less(i, j int) bool { return false }
				func (q Q) Swap(i, j int) {}
				func (q Q) Push(any) {}
				func (q Q) Pop() any { return nil }
				var q heap.Interface = Q{}`,
			body:    `heap.Init(q)`,
			allowed: 1, // with the race detector, a sync.Pool drops some threads
		},
		"closure": {
			head: `func each(yield func(int) bool) { for i := range 3 { yield(i) } }
				var n, walk, visit = 0, each, func(i int) bool { n += i; return true }`,
			body: `walk(visit)`,
		},
		"recursion": {
			head: `type V struct{ x, y float64 }
				func (a V) plus(b V) V { return V{a.x + b.x, a.y + b.y} }
				func (a *V) grow() { a.x *= 2 }
				func walk(v V, n int) V { if v.grow(); n == 0 { return v }; return walk(v.plus(V{1, 2}), n-1) }`,
			body: `walk(V{}, 3)`,
		},
		"array": {
			head: `type M [3][3]float64
				func (a M) plus(b M) (c M) { for i := range 3 { for j := range 3 { c[i][j] = a[i][j] + b[i][j] } }; return }
				var sum, one M`,
			body:    `sum = sum.plus(one)`,
			allowed: 1,
		},
	} {
		if name == "callback" && runtime.GOARCH != "amd64" {
			continue // other processors call back with package reflect
		}
		if name == "gonum" && len(gonum.Packages()) == 0 {
			continue
		}
		t.Run(name, func(t *testing.T) {
			allocations := func(rounds string) int {
				src := "package main\n" + c.head + "\nfunc main() { for range " + rounds + " { " + c.body + " } }"
				return int(testing.AllocsPerRun(1, func() {
					if err := run(t.Context(), t, src, vm.MachineLimits{}, &output{}); err != nil {
						t.Fatal(err)
					}
				}))
			}
			if each := (allocations("10000") - allocations("1") + 5000) / 10000; each > c.allowed {
				t.Errorf("an iteration makes %d allocations, want at most %d", each, c.allowed)
			}
		})
	}
}

// TestEndedCallbacksDoNotCount lets callbacks return and panic, alone and inside another one. The
// limit is just enough for the nested ones.
func TestEndedCallbacksDoNotCount(t *testing.T) {
	const src = `package main
import ("fmt"; "sort")
func find(n int) (at int) {
	defer func() { recover() }()
	at, _ = sort.Find(10, func(i int) int { return (n - i) * n / n })
	return at
}
func main() {
	sum := 0
	for n := range 12 {
		at, _ := sort.Find(10, func(i int) int { return find(n%4) - i })
		sum += at + find(n%3)
	}
	fmt.Print(sum)
}`
	var out output
	if err := run(t.Context(), t, src, vm.MachineLimits{Callbacks: 2}, &out); err != nil || out.String() != "30" {
		t.Errorf("printed %q, and the error is %v", out.String(), err)
	}
}

// TestPanicInChainHasItsLine lets the first and the last instruction of a chain panic.
func TestPanicInChainHasItsLine(t *testing.T) {
	for receiver, want := range map[string]string{"(*T)(nil)": "main.go:4:", "new(T)": "main.go:5:"} {
		src := `package main
type T struct{ f func(int) int }
func (t *T) apply(n int) int {
	f := t.f
	return f(n) + n
}
func main() { ` + receiver + `.apply(1) }`
		err := run(t.Context(), t, src, vm.MachineLimits{}, &output{})
		if e, ok := errors.AsType[*vm.PanicError](err); !ok || !strings.Contains(e.Stack[0], want) {
			t.Errorf("%s: the error is %#v, want a panic at %s", receiver, err, want)
		}
	}
}
