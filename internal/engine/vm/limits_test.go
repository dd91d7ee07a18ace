package vm_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"

	"farm/internal/engine/vm"
)

// No optimisation may lower a limit. The tests in this file compare the limits of the machine with
// those of a machine without optimisations.

// recursionHead has the helpers of the generated recursions. Each level calls visit once, and
// reports its depth and the sum so far. So the last line shows how far a program has come.
const recursionHead = `package main
import ("math"; "sort")
var _, _ = math.Sqrt, sort.Search
type P struct{ x, y int }
func (p P) add(q P) P { return P{p.x + q.x, p.y + q.y} }
func (p *P) scale(k int) { p.x *= k; p.y *= k }
func (p P) inside() bool { return p.x >= 0 && p.y >= 0 && p.x < 200 && p.y < 200 }
type V [4]float64
type Pair struct{ a, b V }
func (v V) plus(w V) V { return V{v[0] + w[0], v[1] + w[1], v[2] + w[2], v[3] + w[3]} }
func mix(n int) int { var a [24]int; a[n%24] = n; return a[3] }
var sum, pair, vs = 0, Pair{V{1}, V{2}}, []V{{1}, {2}}
func use(a, b Pair) int { sum += len(make([]int, 1)); return int(a.a[0] + b.b[0]) }
func report(n int) { println(n, sum) }
type Walker interface{ Walk(string, int) }
type walker struct{}
func (walker) Walk(_ string, n int) { visit(n) }
`

// recursionWork has statements that tempt an optimisation to enlarge the frame.
var recursionWork = []string{
	"if q := (P{n, 1}).add(P{1, n}); q.inside() { sum += q.y }",
	"{ p := P{n, 2}; p.scale(3); sum += p.x }",
	"sum += mix(n) + mix(n+1)",
	"{ var a [32]int; a[n%32] = n; sum += a[1] }",
	"sum += int(vs[0].plus(vs[1]).plus(vs[n%2])[0])",
	"sum += use(pair, pair) + use(pair, pair)",
	"sum += int(math.Sqrt(math.Abs(math.Floor(math.Max(float64(n)*2, float64(n)*3)))))",
	"for i := range 3 { sum += mix(i + n) }",
}

// recursionShapes has the ways in which visit calls itself. %s is the work of each level.
var recursionShapes = map[string]string{
	"direct":   "func visit(n int) { report(n); %s; visit(n + 1) }",
	"mutual":   "func visit(n int) { report(n); other(n) }\nfunc other(n int) { %s; visit(n + 1) }",
	"callback": "func visit(n int) { report(n); each(n, func(k int, _ bool) { visit(k) }) }\nfunc each(n int, f func(int, bool)) { %s; f(n+1, true) }",
	"iterator": `func visit(n int) { report(n); for k := range next(n) { visit(k) } }
func next(n int) func(func(int) bool) { return func(yield func(int) bool) { for range 2 { %s; yield(n + 1) } } }`,
	"interface": "var w Walker = walker{}\nfunc visit(n int) { report(n); %s; w.Walk(\"\", n+1) }",
	"defer":     "func visit(n int) { report(n); defer visit(n + 1); defer clear(map[V]int{}); %s }",
	"panic":     "func visit(n int) { report(n); defer func() { recover(); visit(n + 1) }(); %s; panic(n) }",
	"sort":      "func visit(n int) { report(n); %s; sort.Search(1, func(int) bool { visit(n + 1); return true }) }",
	"returns":   "func visit(n int) { report(n); step(n, false); step(n, true) }\nvar again func(string, int)\nfunc init() { again = walker{}.Walk }\nfunc step(n int, on bool) { %s; if on { again(\"\", n+1) } }",
}

// overflow runs a runaway recursion, and returns its output.
func overflow(t *testing.T, src string, registers int, optimized bool) string {
	t.Helper()
	var out output
	m, pkg := load(t, src, vm.MachineLimits{Registers: registers}, &out)
	if !optimized {
		m.TurnOffOptimizations()
	}
	err := m.RunMain(t.Context(), pkg)
	if e, ok := errors.AsType[*vm.ResourceError](err); !ok || e.What != vm.StackOverflow || len(e.Stack) == 0 {
		t.Fatalf("the error is %v in\n%s", err, src)
	}
	return out.String()
}

func TestOptimizationsKeepTheDepthOfRecursions(t *testing.T) {
	for name, shape := range recursionShapes {
		t.Run(name, func(t *testing.T) {
			r := rand.New(rand.NewPCG(1, uint64(len(shape))))
			works := append([]string{strings.Join(recursionWork, "; ")}, recursionWork...)
			for range 3 {
				works = append(works, works[1+r.IntN(len(works)-1)]+"; "+works[1+r.IntN(len(works)-1)])
			}
			for _, work := range works {
				src := recursionHead + fmt.Sprintf(shape, work) + "\nfunc main() { visit(0) }"
				plain, fast := overflow(t, src, 2000, false), overflow(t, src, 2000, true)
				if strings.Count(plain, "\n") < 5 || !strings.HasPrefix(fast, plain) {
					t.Errorf("%s: the depth is %d, and %d without optimisations, or the sums differ",
						work, strings.Count(fast, "\n"), strings.Count(plain, "\n"))
				}
			}
		})
	}
}

// Inlining makes the frame of each about 50 times as large as its charge.
func TestRunawayRecursionNeedsBoundedMemory(t *testing.T) {
	const registers = 1 << 18
	src := `package main
var sum int
func mix(n int) int { var a [24]int; a[n%24] = n; return a[3] }
func two(n int) int { return mix(n) }
func each(n int, f func(int, bool)) { if n < 0 { ` + strings.Repeat("two(n); ", 20) + ` }; f(n+1, true) }
func visit(n int, _ bool) { each(n, visit) }
func main() { visit(0, true) }`
	var before, after runtime.MemStats
	m, pkg := load(t, src, vm.MachineLimits{Registers: registers}, &output{})
	runtime.ReadMemStats(&before)
	err := m.RunMain(t.Context(), pkg)
	runtime.ReadMemStats(&after)
	if e, ok := errors.AsType[*vm.ResourceError](err); !ok || e.What != vm.StackOverflow {
		t.Fatal(err)
	}
	// The sum includes all smaller copies of both kinds of registers, the frames, and the error.
	if bytes := after.TotalAlloc - before.TotalAlloc; bytes > 32*registers*8 {
		t.Errorf("%d registers take %d bytes", registers, bytes)
	}
}

// With inlined calls, each frame of visit would have more than 500 registers.
func TestDeepRecursionKeepsSmallFrames(t *testing.T) {
	const depth = 20_000
	for name, call := range map[string]string{"direct": "visit(n-1)", "closure": "again(n-1)"} {
		src := `package main
var again func(int) int
func mix(n int) int { var a [24]int; a[n%24] = n; return a[3] }
func visit(n int) int { if n < 0 { ` + strings.Repeat("mix(n); ", 20) + ` }; if n == 0 { return 0 }; return ` + call + ` + 1 }
func main() { again = visit; println(visit(` + strconv.Itoa(depth) + `)) }`
		var before, after runtime.MemStats
		var out output
		m, pkg := load(t, src, vm.MachineLimits{}, &out)
		runtime.ReadMemStats(&before)
		err := m.RunMain(t.Context(), pkg)
		runtime.ReadMemStats(&after)
		if err != nil || out.String() != strconv.Itoa(depth)+"\n" {
			t.Fatalf("%s: printed %q, %v", name, out.String(), err)
		}
		if each := (after.TotalAlloc - before.TotalAlloc) / depth; each > 2500 {
			t.Errorf("%s: each level takes %d bytes", name, each)
		}
	}
}

// numbered joins n copies of a text, in which # becomes the number of the copy.
func numbered(n int, text string) string {
	var b strings.Builder
	for i := range n {
		b.WriteString(strings.ReplaceAll(text, "#", strconv.Itoa(i)))
	}
	return b.String()
}

// TestLargeCodeRuns has programs whose registers do not fit into the short operand of an
// instruction, or into the registers with which a thread begins.
func TestLargeCodeRuns(t *testing.T) {
	const head = `package main
type V [4]float64
type Pair struct{ a, b V }
var v, x, s = V{1, 2, 3, 4}, 2.0, "s"
var pair = Pair{v, v}
func cross(a, b, c float64) float64 { return a*b - b*c + c }
func near(a, b, c float64) bool { if a*a+b*b <= c { return true }; return false }
`
	// Each of these operations keeps a register in the short operand.
	const operations = `if x*x+x*x <= 8 { print("in ") }; println(int(x*x-x*3+7), s+"t", s+s, int(cross(x, 3, 4)), near(x, x, 7))`
	const results = "in 5 st ss -2 false\n"
	const arrays = 100
	wide := "func wide(" + numbered(arrays, "p# Pair, ") + ") (" + numbered(arrays, "Pair, ") + ") { print(int(p99.b[3])); return " +
		numbered(arrays-1, "p#, ") + "p99 }\n"
	wideCall := "(" + numbered(arrays, "pair, ") + ")"
	for name, c := range map[string]struct{ src, want string }{
		"literal": {
			"func main() { points := [][3]float64{" + numbered(6000, "{#, 1, 2}, ") + "}; println(int(points[5999][0])); " + operations + " }",
			"5999\n" + results,
		},
		"literal of variables": {"func main() { _ = []Pair{" + numbered(9000, "pair, ") + "}; " + operations + " }", results},
		"function":             {"func main() { n := 0; " + numbered(9000, "n += int(x) * #\n") + "println(n); " + operations + " }", "80991000\n" + results},
		"expression": {
			"func id(v V) V { return v }\nfunc main() { println(int(" + numbered(2500, "id(v)[1] + ") + "0)); " + operations + " }",
			"5000\n" + results,
		},
		"inlining in a large frame": {
			"func many() (" + numbered(arrays, "p# Pair, ") + ") { return }\nfunc f(int) { " +
				numbered(25, "{ p"+strings.Repeat(", _", arrays-1)+" := many(); many(); pair = p }; ") +
				operations + " }\nfunc main() { f(0) }",
			results,
		},
		"arguments": {
			wide + "func main() { done := make(chan bool); go func(" + numbered(arrays, "_ Pair, ") + ") { defer close(done); defer wide" + wideCall +
				" }" + wideCall + "; <-done; wide" + wideCall + "; defer func() { recover() }(); defer wide" + wideCall + "; panic(1) }",
			"444",
		},
	} {
		for _, optimized := range []bool{false, true} {
			var out output
			m, pkg := load(t, head+c.src, vm.MachineLimits{}, &out)
			if !optimized {
				m.TurnOffOptimizations()
			}
			if err := m.RunMain(t.Context(), pkg); err != nil || out.String() != c.want {
				t.Errorf("%s, optimised %t: printed %q, %v; want %q", name, optimized, out.String(), err, c.want)
			}
		}
	}
}

// The compiler compiles a small callee before its caller, on the stack of the process.
func TestLongChainOfSmallFunctions(t *testing.T) {
	const length = 5000
	var src strings.Builder
	src.WriteString("package main\nfunc f0(n int) int { return n }\n")
	for i := range length {
		fmt.Fprintf(&src, "func f%d(n int) int { return f%d(n) + 1 }\n", i+1, i)
	}
	fmt.Fprintf(&src, "func main() { println(f%d(0)) }", length)
	var out output
	m, pkg := load(t, src.String(), vm.MachineLimits{}, &out)
	done := make(chan error)
	defer debug.SetMaxStack(debug.SetMaxStack(1 << 20))
	go func() { done <- m.RunMain(t.Context(), pkg) }() // a new stack must grow, which checks the limit
	if err := <-done; err != nil || out.String() != "5000\n" {
		t.Errorf("printed %q, %v", out.String(), err)
	}
}
