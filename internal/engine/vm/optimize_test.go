package vm_test

import (
	"context"
	"errors"
	"flag"
	"math/rand/v2"
	"os"
	"regexp"
	"strings"
	"testing"

	"farm/internal/engine/vm"
	"farm/internal/testutil/tier"
)

var (
	shortcutSeed  = flag.Uint64("seed", 1, "seed of TestShortcutsAsInGo")
	shortcutFuncs = flag.Int("funcs", 40, "number of wholly random functions in TestShortcutsAsInGo")
)

// grammar has the forms for each placeholder of testdata/shortcuts.txt.
type grammar map[string][]string

var placeholder = regexp.MustCompile(`\$.`)

// expand replaces all placeholders. Below the given depth, it prefers short forms.
func (g grammar) expand(r *rand.Rand, text string, depth int) string {
	return placeholder.ReplaceAllStringFunc(text, func(name string) string {
		forms := g[name[1:]]
		form := forms[r.IntN(len(forms))]
		for range -depth {
			if other := forms[r.IntN(len(forms))]; len(other) < len(form) {
				form = other
			}
		}
		return g.expand(r, form, depth-1)
	})
}

// TestShortcutsAsInGo compares loops that tempt the optimiser with compiled Go. They are full of
// aliases, closures, goroutines and panics. Each form of a statement occurs at least once.
func TestShortcutsAsInGo(t *testing.T) {
	tier.Gate(t)
	b, err := os.ReadFile("testdata/shortcuts.txt")
	if err != nil {
		t.Fatal(err)
	}
	sections := strings.Split(strings.TrimSpace(string(b)), "\n== ")
	g := grammar{}
	for _, section := range sections[1:] {
		lines := strings.Split(section, "\n")
		g[lines[0]] = lines[1:]
	}
	r := rand.New(rand.NewPCG(*shortcutSeed, 2))
	var funcs []string
	for _, name := range []string{"A", "S", "X"} {
		for _, form := range g[name] {
			loop := "for i := range 3 { record(s[0] + g + gp.X + i); " + form + "; record(s[0] + g + gp.X) }"
			funcs = append(funcs, g.expand(r, strings.Replace(g["P"][0], "$S; $L; $S; $L", loop, 1), 1))
		}
	}
	for range *shortcutFuncs {
		funcs = append(funcs, g.expand(r, "$P", 3))
	}
	src := sections[0] + "\nfunc main() {\ntry(" + strings.Join(funcs, ")\ntry(") + ")\n}\n"

	var out output
	if err := run(t.Context(), t, src, vm.MachineLimits{}, &out); err != nil {
		t.Fatal(err)
	}
	got, want := strings.Split(out.String(), "\n"), strings.Split(compiledOutput(t, src), "\n")
	if len(got) != len(funcs)+1 || len(want) != len(got) {
		t.Fatalf("%d functions printed %d lines, and %d in compiled Go", len(funcs), len(got)-1, len(want)-1)
	}
	for i, f := range funcs {
		if got[i] != want[i] {
			t.Errorf("%s\nprinted %s\nwant    %s", f, got[i], want[i])
		}
	}
}

// The optimiser inlines, moves or merges the instruction that panics.
func TestOptimizedPanicsKeepTheirStack(t *testing.T) {
	const head = `package main
type T struct { in struct{ x int }; a [3]int }
var s, rows, none = []int{1}, [][2]int{{}}, (*T)(nil)
func at(i int) int { return s[i] }
func twice(i int) int { return 2 * at(i) }
func get(p *int) int { return *p }
func pick(a *[3]int, i int) int { return a[i] }
func main() { loop(5, &T{}) }
func loop(k int, p *T) (n int) { for i := range 4 {
`
	columns := regexp.MustCompile(`main\.go:|main\.|:\d+$`)
	for body, want := range map[string]string{
		"n += twice(i)":                  "at at 4, twice at 5, loop at 10",
		"n += twice(k) + i":              "at at 4, twice at 5, loop at 10",
		"n += twice(0)\nn += s[i]":       "loop at 11",
		"n += get(&none.in.x) + i":       "loop at 10",
		"n += get(nil) + i":              "get at 6, loop at 10",
		"n += pick(&p.a, i)":             "pick at 7, loop at 10",
		"var a [3]int\nn += pick(&a, i)": "pick at 7, loop at 11",
		"q := &rows[0][i]\nn += *q":      "loop at 10",
		"x := s[i]\ns[i] = x + k":        "loop at 10",
		"n += 1 / i\nn += s[k]":          "loop at 10",
	} {
		err := run(t.Context(), t, head+body+"\n}; return }", vm.MachineLimits{}, &output{})
		e, ok := errors.AsType[*vm.PanicError](err)
		if !ok {
			t.Fatalf("%s: error is %v", body, err)
		}
		var calls []string
		for _, call := range e.Stack {
			calls = append(calls, columns.ReplaceAllString(call, ""))
		}
		if got := strings.Join(calls, ", "); got != want+", main at 8" {
			t.Errorf("%s: stack is %s, want %s", body, got, want)
		}
	}
}

func TestOptimizedLoopsCanBeCancelled(t *testing.T) {
	for _, body := range []string{"for { v = v.next() }", "v.spin()", "for range 1 << 62 { _ = s[0] }"} {
		ctx, cancel := context.WithCancel(t.Context())
		var out output
		done := make(chan error, 1)
		go func() {
			done <- run(ctx, t, `package main
type V struct{ n int }
var s = []int{1}
func (v V) next() V { return V{v.n + 1} }
func (v *V) spin() { for v.n == 0 {} }
func f(v V) { println(); `+body+` }
func main() { f(V{}) }`, vm.MachineLimits{}, &out)
		}()
		wait(t, "the loop", func() bool { return out.String() != "" })
		cancel()
		wait(t, "the end of "+body, func() bool { return len(done) > 0 })
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("%s: error is %v", body, err)
		}
	}
}

func TestNumericLoopsDoNotAllocate(t *testing.T) {
	const src = `package main
import ("math"; "math/bits"; "math/rand"; v2 "math/rand/v2")
type V struct{ x, y float64 }
type Body struct { at, speed V; path [8]float64 }
func (a V) plus(b V) V { return V{a.x + b.x, a.y + b.y} }
func (a *V) grow(f [2]float64) { a.x *= f[0] }
func main() {
	r, sum := v2.New(v2.NewPCG(1, 2)), 0.0
	for i, b := range make([]Body, rounds) {
		v := b.at.plus(V{r.Float64(), rand.NormFloat64()})
		v.grow([2]float64{math.Ldexp(b.path[i%8], bits.Len(uint(r.IntN(9))))})
		sum += v.x
	}
	println(sum)
}
const rounds = `
	allocations := func(rounds string) float64 {
		return testing.AllocsPerRun(1, func() {
			if err := run(t.Context(), t, src+rounds, vm.MachineLimits{}, &output{}); err != nil {
				t.Fatal(err)
			}
		})
	}
	if more := allocations("20000") - allocations("1"); more > 10000 {
		t.Errorf("20000 iterations make %v allocations", more)
	}
}
