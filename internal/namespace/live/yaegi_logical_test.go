package live

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	ns "farm/internal/namespace"
	"farm/internal/testutil/tier"
)

// logicalOperands are conditions in which # stands for a digit and ? for a boolean variable.
var logicalOperands = []string{
	"?", "(?)", "!(?)", "(?) == ?", "n == #", "(n) == #", "n == (#)", "-(n) < -#", "(n+1)*2 > #", "true", "false",
	"struct{ A int }{1}.A == #", "(P{1}).X == #", "P{1}.X == #", "P{X: 1}.X == #", "(&P{1}).X == #", "(P{1}) == P{#}",
	"[]int{1, 2}[1] == #", "[...]bool{1: ?}[1]", "map[int]bool{1: ?}[#]", "struct{ B bool }{?}.B", "len([]P{{1}}) == #",
	"x == (#)", "(x) == #", "x.(int) == #", "interface{}(?).(bool)", "*(&?)", "bool(B(?))", "bool(B((?)) || B(?))",
	"note(#, ?)", "note((#), (?))", "func() bool { return ? }()", "flags[#]", "[]bool{?}[0]", "[1]any{x} == [1]any{#}",
}

func randomCondition(r *rand.Rand, depth int) string {
	if depth == 0 {
		operand := logicalOperands[r.IntN(len(logicalOperands))]
		operand = strings.ReplaceAll(operand, "#", fmt.Sprint(1+r.IntN(3)))
		return strings.ReplaceAll(operand, "?", []string{"yes", "no"}[r.IntN(2)])
	}
	forms := []string{"%s && %s", "%s || %s", "(%s || %s)", "(%s && %s)", "!(%s || %s)", "((%s) == (%s))"}
	return fmt.Sprintf(forms[r.IntN(len(forms))], randomCondition(r, r.IntN(depth)), randomCondition(r, r.IntN(depth)))
}

func TestLogicalOperatorsAgreeWithVM(t *testing.T) {
	tier.Nightly(t)
	const setup = `type P struct{ X int }
type B bool`
	const cell = `func() (log []int) {
	n, yes, no := 3, true, false
	var x any = 3
	flags := map[int]bool{1: true}
	note := func(i int, b bool) bool { log = append(log, i); return b }
	_ = []any{n, yes, no, x, flags, note}
	%s
	return append(log, 0)
}()`
	uses := []string{
		"v := %s; if v { note(9, v) }",
		"if note(8, %s) { note(9, no) }",
		"if (%s) { note(9, no) } else { note(8, no) }",
		"for i := 0; i < 2 && (%s); i++ { yes, no = no, yes; note(9, no) }",
		"switch { case (%s), no: note(9, no) }",
		"if func() bool { return %s }() { note(9, no) }",
	}
	vm, yaegi := newOn(t, ns.EngineVM, LoadOptions{}), newOn(t, "yaegi", LoadOptions{})
	defer vm.Close()
	defer yaegi.Close()
	mustRun(t, vm, setup)
	mustRun(t, yaegi, setup)
	r := rand.New(rand.NewPCG(1, 2))
	var conditions []string
	for _, operand := range logicalOperands {
		left := strings.NewReplacer("#", "2", "?", "no").Replace(operand)
		conditions = append(conditions, left+" || n == 3", left+" && note(7, yes)")
	}
	for range 300 {
		conditions = append(conditions, randomCondition(r, 3))
	}
	for _, condition := range conditions {
		statement := fmt.Sprintf(uses[r.IntN(len(uses))], condition)
		src := fmt.Sprintf(cell, statement)
		want := mustRun(t, vm, src).JSON
		if got, err := run(t, yaegi, src); err != nil || string(got.JSON) != string(want) {
			t.Errorf("%s: got %s, %v, want %s", statement, got.JSON, err, want)
		}
	}
}

func TestDefinitionSetsAllVariables(t *testing.T) {
	l := newOn(t, "yaegi", LoadOptions{})
	defer l.Close()
	for _, definition := range []string{
		"a, b := 3, []int{4}",
		"b, a := []int{4}, n",
		"a, _, b := n, map[int]bool{}, list",
		"a, b := <-c, list",
		"var a, b = n, []int{4}",
		"var (\n_ = 1\na, b = n, []int{4}\n)",
		"var _, b []int = []int{1}, list; a := n",
		"var z, b []int = []int{1}, list; a := n * len(z)",
		"var a, b any = n, []int{4}",
		"var a, z int = <-c, len(list); b := list[:z]",
		"var a int; var b []int; a, b = n, []int{4}",
		"var a int; var b []int; a, b = <-c, list",
		"a, b := 0, list; for i, l := 3, []int{4}; a == 0; { a, b = i, l }",
		"a, b := 0, list; if i, l := 3, []int{4}; a == 0 { a, b = i, l }",
	} {
		wantJSON(t, l, "func() []any {\nn, c := 3, make(chan int, 1)\nc <- n\nlist := []int{4}\n_ = list\n"+definition+"\nreturn []any{a, b}\n}()", "[3,[4]]")
	}
}
