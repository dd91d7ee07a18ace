package cases

import (
	_ "embed"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	ns "farm/internal/namespace"
)

// The cases of this file are generated sequences of cells that declare the same variables again and
// again. redeclarations_test.go gets their answers from a Go program, in which each cell is a block
// inside the block of the preceding cell. In a namespace, functions see the newest declaration of a
// variable. So in that program they use pointers, which each declaration redirects.

// redeclarationsWant has the answers of compiled Go, one line for each cell after the first.
//
//go:embed redeclarations.want
var redeclarationsWant string

// The size of the generated cases.
const (
	sequenceCount    = 24
	cellsPerSequence = 7
)

// sequenceStart declares the variables in the first cell.
const sequenceStart = `x, y := 1, 2
var a [2]int
var t T
var ps []*int
var ss [][]int
var ts []*T
var fs []func() int`

// sequenceType is the type of the cases. sequenceFuncs are their functions, in which @ stands
// before each variable of the namespace. Cells drop the @, and the Go program follows the pointer.
const (
	sequenceType  = "type T struct{ N int }\nfunc (t *T) Add(n int) *T { t.N += n; return t }\n"
	sequenceFuncs = "func next() int { @x++; return @x }\nfunc sum() int { return @x + @y + @a[1] + @t.N }\nfunc at() *int { return &@y }\n"
)

// sequenceQuestion ends each cell, and shows all variables and what they refer to.
const sequenceQuestion = `show(x, y, sum(), a, t, ps, ss, ts, fs)`

const sequenceShow = `func show(x, y, sum int, a [2]int, t T, ps []*int, ss [][]int, ts []*T, fs []func() int) string {
	all := []int{x, y, sum, a[0], a[1], t.N}
	for _, p := range ps { all = append(all, *p) }
	for _, s := range ss { all = append(all, s[0]) }
	for _, p := range ts { all = append(all, p.N) }
	for _, f := range fs { all = append(all, f()) }
	return fmt.Sprint(all)
}
`

// statement is a statement with the variables that it declares. # stands for a random number.
type statement struct{ text, declares string }

var plainStatements = []statement{
	{"x := #", "x"}, {"x := x + #", "x"}, {"x := next()", "x"}, {"var y int", "y"}, {"y := sum()", "y"}, {"x, y := y, x", "x y"},
	{"var a [2]int", "a"}, {"a := [2]int{a[1], #}", "a"}, {"var t T", "t"}, {"t := T{t.N + #}", "t"}, {"var t = T{sum()}", "t"},
	{"ps = append(ps, &x)", ""}, {"ps = append(ps, at())", ""}, {"ps = append(ps, &t.N, &a[0])", ""},
	{"ss = append(ss, a[1:])", ""}, {"ts = append(ts, t.Add(#))", ""}, {"ps := append(ps, &y)", "ps"},
	{"x += #", ""}, {"y += #", ""}, {"a[1] += #", ""}, {"next()", ""},
	{"for _, p := range ps { *p += # }", ""}, {"for _, s := range ss { s[0]++ }", ""}, {"for _, p := range ts { p.Add(1) }", ""},
}

// closureStatements leave functions in variables, which only the vm can store.
var closureStatements = []statement{
	{"fs = append(fs, func() int { x++; return x })", ""},
	{"fs = append(fs, func() int { return y*100 + t.N + a[1] })", ""},
	{"fs = append(fs, func() int { n := x; return n + sum() })", ""},
	{"for i := range 2 { fs = append(fs, func() int { y += i; return y + len(ps) }) }", ""},
	{"fs = append(fs, func() func() int { n := #; return func() int { n++; return n + x } }())", ""},
	{"fs = append(fs, sum)", ""},
	{"for _, f := range fs { y += f() % 7 }", ""},
}

// sequence is a generated case.
type sequence struct {
	name     string
	closures bool
	cells    [][]statement
}

// sequences returns the generated cases. Their seeds are fixed, because their answers are stored.
func sequences() (list []sequence) {
	for seed := range uint64(sequenceCount) {
		r := rand.New(rand.NewPCG(seed, 0))
		s := sequence{name: fmt.Sprint("sequence ", seed), closures: seed%2 == 1}
		choice := plainStatements
		if s.closures {
			choice = slices.Concat(plainStatements, closureStatements, closureStatements) // twice as likely
		}
		for range cellsPerSequence {
			s.cells = append(s.cells, randomCell(r, choice))
		}
		list = append(list, s)
	}
	return list
}

// randomCell returns statements that declare no variable twice.
func randomCell(r *rand.Rand, choice []statement) (cell []statement) {
	var declared []string
	for range 2 + r.IntN(4) {
		s := choice[r.IntN(len(choice))]
		names := strings.Fields(s.declares)
		if !slices.ContainsFunc(names, func(n string) bool { return slices.Contains(declared, n) }) {
			s.text = strings.ReplaceAll(s.text, "#", strconv.Itoa(1+r.IntN(9)))
			cell = append(cell, s)
			declared = append(declared, names...)
		}
	}
	return cell
}

// Redeclarations returns the generated cases that an engine can run, with the answers of compiled
// Go.
func Redeclarations(engine string) (list []Case) {
	answers := strings.Split(redeclarationsWant, "\n")
	first := "import \"fmt\"\n" + sequenceType + sequenceShow + strings.ReplaceAll(sequenceFuncs, "@", "") + sequenceStart
	for _, s := range sequences() {
		if s.closures && engine != ns.EngineVM {
			continue
		}
		c := Case{Name: s.name, Cells: []string{first}, Want: []string{""}}
		headingLine := slices.Index(answers, "## "+s.name)
		for i, cell := range s.cells {
			src := ""
			for _, st := range cell {
				src += st.text + "\n"
			}
			c.Cells = append(c.Cells, src+sequenceQuestion)
			c.Want = append(c.Want, answers[headingLine+1+i])
		}
		list = append(list, c)
	}
	return list
}
