package live

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
)

// switchShape is a switch with four clauses. Bit i of matches and of falls belongs to clause i.
type switchShape struct {
	defaultAt      int
	matches, falls uint
}

const switchClauses = 4

// source returns a switch that appends each tested case and each executed clause to the variable s.
func (shape switchShape) source(header, match, other string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "switch %s {\n", header)
	for i := range switchClauses {
		switch {
		case i == shape.defaultAt:
			b.WriteString("default:")
		case shape.matches>>i&1 == 1:
			fmt.Fprintf(&b, "case test(%d)%s:", i, match)
		default:
			fmt.Fprintf(&b, "case test(%d)%s:", i, other)
		}
		fmt.Fprintf(&b, " s += \"%d\"\n", i)
		if shape.falls>>i&1 == 1 {
			b.WriteString("fallthrough\n")
		}
	}
	return b.String() + "}\ns += \";\"\n"
}

// trace returns the text that the switch appends in Go.
func (shape switchShape) trace() (s string) {
	chosen := shape.defaultAt
	for i := range switchClauses {
		if i == shape.defaultAt {
			continue
		}
		s += "?" + strconv.Itoa(i)
		if shape.matches>>i&1 == 1 {
			chosen = i
			break
		}
	}
	for s += strconv.Itoa(chosen); shape.falls>>chosen&1 == 1; chosen++ {
		s += strconv.Itoa(chosen + 1)
	}
	return s + ";"
}

func TestDefaultClauseInEachPlace(t *testing.T) {
	l := newOn(t, "yaegi", LoadOptions{})
	defer l.Close()
	mustRun(t, l, "import \"fmt\"\nvar s string\nfunc test(i int) int { s += fmt.Sprint(\"?\", i); return 1 }")
	for _, form := range [][3]string{{"", " > 0", " < 0"}, {"n := 1; n", "", " + 1"}, {"any(1)", "", " + 1"}} {
		for at := range switchClauses {
			src, want := "s = \"\"\n", ""
			for _, matches := range []uint{0, 0b1111, 0b1110, 0b1100, 0b1000} {
				for falls := range uint(1 << (switchClauses - 1)) {
					shape := switchShape{at, matches, falls}
					src += "{\n" + shape.source(form[0], form[1], form[2]) + "}\n"
					want += shape.trace()
				}
			}
			if got := string(mustRun(t, l, src+"s").JSON); got != strconv.Quote(want) {
				t.Errorf("switch %s with the default at %d: got\n%s, want\n%q", form[0], at, got, want)
			}
		}
	}
}

func TestOperandsAndVariablesOfSwitches(t *testing.T) {
	onEngines(t, func(t *testing.T, engine string) {
		l := newOn(t, engine, LoadOptions{})
		defer l.Close()
		mustRun(t, l, "type C int")
		for _, src := range []string{
			"switch n := 1; n + 1 { case 2: r = 7 }",
			"switch list := []int{1}; len(list) { case 0: default: r = 1; case 1: r = 7 }",
			"n := 2; switch n { case n + 1, n + 0: r = 7 }",
			"n := 5; switch n := uint(1); n { case 1: r = 2 }; r += n",
			"n := 5; switch n := any(C(1)); n.(type) { case C: r = 2 }; r += n",
			"L: switch n := 1; n + 1 { case 2: for { break L }; r = 1 }; r += 7",
			"L: switch n := r; n + 1 { case 7: r++; break L; default: r++; goto L }",
			"for i := range 3 { L: switch i { default: r += 2; fallthrough; case 1: if i == 2 { break L }; if i == 0 { continue }; r++ }; r++ }",
		} {
			wantJSON(t, l, "func() (r int) { "+src+"; return }()", "7")
		}
	})
}

func TestConstantsOfAliasedTypes(t *testing.T) {
	l := newOn(t, "yaegi", LoadOptions{})
	defer l.Close()
	mustRun(t, l, "type G[X any] int\nfunc (g G[X]) Twice() int { return 2 * int(g) }\ntype U = G[int]\nconst c U = 2")
	wantJSON(t, l, "U(1).Twice() + c.Twice()", "6")
}
