package live

import (
	"testing"

	ns "farm/internal/namespace"
)

// The vm inlines these functions, and loads the slices before the loop. Later cells must still see
// new code and new values, and the stored namespace must have each change.
func TestOptimizedLoopsAcrossCells(t *testing.T) {
	s := newSession(t, ns.EngineVM)
	for _, step := range []struct{ cell, want string }{
		{`type V struct{ N int }
var Sums, Calls, Pair = []int{0, 0}, 0, [2]int{}
func (v V) Size() int { return v.N }
func weight(i int) int { return V{i + 1}.Size() }
func add(i, n int) { Sums[i] += n; Pair[i%2]++; Calls++ }
func sweep() int { for i := range Sums { add(i, weight(i)) }; return Sums[1] }
sweep()`, "2"},
		{"sweep()", "4"},
		{"func weight(i int) int { return V{10}.Size() }\nsweep()", "14"},
		{"func (v V) Size() int { return 10 * v.N }\nsweep()", "114"},
		{"Sums = []int{1, 2, 3}; sweep()", "102"},
		{"append(Sums, Calls, Pair[0], Pair[1])", "[101,102,103,11,6,5]"},
	} {
		if got, err := s.run(step.cell); err != nil || got != step.want {
			t.Fatalf("%s: got %s, %v; want %s", step.cell, got, err, step.want)
		}
	}
}

// Only libraries write to these variables, and the vm calls them without package reflect.
func TestDirectCallsAcrossCells(t *testing.T) {
	needGonum(t)
	s := newSession(t, ns.EngineVM)
	for _, step := range []struct{ cell, want string }{
		{`import ("encoding/binary"; "sort"; "strings"; "gonum.org/v1/gonum/mat")
type Names []string
func (n Names) Len() int { return len(n) }
func (n Names) Less(i, j int) bool { return n[i] < n[j] }
func (n Names) Swap(i, j int) { n[i], n[j] = n[j], n[i] }
func shifter(by rune) func(rune) rune { return func(r rune) rune { by++; return r + by } }
var Data, Grid, List, Shift = make([]byte, 4), mat.NewDense(2, 2, nil), Names{"b", "a"}, shifter(0)
0`, "0"},
		{"binary.BigEndian.PutUint16(Data[1:], 258); 0", "0"},
		{"Grid.Set(1, 0, 2.5); 0", "0"},
		{"sort.Sort(List); 0", "0"},
		{`strings.Map(Shift, "aa")`, "bc"},
		{`[]any{binary.BigEndian.Uint32(Data), mat.Matrix(Grid).T().At(0, 1), List, strings.Map(Shift, "a")}`, `[66048,2.5,["a","b"],"d"]`},
	} {
		if got, err := s.run(step.cell); err != nil || got != step.want {
			t.Fatalf("%s: got %s, %v; want %s", step.cell, got, err, step.want)
		}
	}
}
