package ledger

import (
	"math/rand/v2"
	"strings"
	"testing"
)

func TestReadCell(t *testing.T) {
	for _, c := range []struct{ source, defines, reads string }{
		{"x := 0", "x", ""},
		{"x := x + rate", "x", "x rate"},
		{"a, _ := f(b); c := a", "a c", "f b"},
		{"x++; y *= x", "", "x y"},
		{"x = 1.5e3 // z := 1\n/* w := 2 */", "", "x"},
		{"var (\n\tu = make([]float64, n)\n\tleft, right float64\n)", "u left right", "make float64 n"},
		{"import (\"farm\"; \"math\")\nfunc Add(n int) { total += n }", "Add", ""},
		{"for i := 0; i < n; i++ { s := p.i; sum += s }", "", "n p sum"},
		{"if v := x; v > 0 { y = v } else if w := z; w > 0 {}; k := 1", "k", "x y z"},
		{`farm.Send("tally-1", "Add", 'x', ` + "`raw y`)", "", "farm Add"},
		{"type T struct{ x int }\nfunc (t *T) Step() { t.x += rate }", "T T.Step", ""},
		{"const (\n\tA = iota\n\tB\n)", "A B", ""},
		{"func() { x = 1 }()", "", "x"},
		{"größe := 1", "größe", ""},
	} {
		got := ReadCell(c.source)
		if defines, reads := strings.Join(got.Defines, " "), strings.Join(got.Reads, " "); defines != c.defines || reads != c.reads {
			t.Errorf("%q defines %q and reads %q, want %q and %q", c.source, defines, reads, c.defines, c.reads)
		}
	}
}

// Each replica reads the source of a cell, also that of a worker which has lied about its success.
func TestReadCellTakesAnyText(t *testing.T) {
	pieces := strings.Fields(`func var const type for if else x y _ , ; := ( ) { } [ ] . " ' \ // /* */ 1. ` + "`")
	random := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		var source strings.Builder
		for range random.IntN(12) {
			source.WriteString(pieces[random.IntN(len(pieces))] + []string{"", " ", "\n"}[random.IntN(3)])
		}
		for _, name := range ReadCell(source.String()).Defines {
			if first, _, _ := strings.Cut(name, "."); !strings.Contains(source.String(), first) {
				t.Fatalf("%q defines %q", source.String(), name)
			}
		}
	}
}
