package gobuild

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"strings"
	"testing"
)

// inspectText inspects one file without the go command. It can import a small package sync.
func inspectText(t *testing.T, text string) *inspection {
	t.Helper()
	p, x := &Package{fset: token.NewFileSet()}, newInspection()
	imports := &sourceImporter{p: p, checked: map[string]*types.Package{}}
	once := parseFile(p.fset, "once.go", []byte("package sync; type Once struct{}; func (*Once) Do(func()) {}"))
	imports.checked["sync"] = imports.check("sync", &Source{Files: []*File{once}}, nil)
	f := parseFile(p.fset, "app.go", []byte("package app\n"+text))
	pkg, err := (&types.Config{Importer: imports}).Check("app", p.fset, []*ast.File{f.Syntax}, x.Info)
	if f.err != nil || err != nil {
		t.Fatalf("%s: %v, %v", text, f.err, err)
	}
	x.packages = []*types.Package{pkg}
	x.add(f.Syntax)
	return x
}

func TestRolesOfConstants(t *testing.T) {
	const (
		label, amount, derived = "label", "", "derived"

		declarations = "type T int; type S string; type O struct{ V T; W S; N int; L []int }; var o O; "
	)
	list := func(last string) string { return "const (A T = iota; B; " + last + "); " }
	for source, want := range map[string]string{ // the role of the last constant
		list("Admin"): label,
		list("Admin") + "var names [Admin + 1]string":                 label,
		list("Admin") + "func f() { for r := A; r <= Admin; r++ {} }": label,
		list("Discount"):                                                                                               label,
		list("Max") + "func f() { o.V = Max }":                                                                         label,
		list("Count") + "func f() { switch o.V { case Count: } }":                                                      label,
		list("numStates"):                                                                                              derived,
		list("numStates") + "func f() bool { return o.V == numStates }":                                                derived,
		list("stateCount") + "func f() int { return int(stateCount) }":                                                 derived,
		list("maxState") + "func f() bool { return o.V < maxState }":                                                   derived,
		list("howMany") + "var names [howMany]string":                                                                  derived,
		list("stop") + "func f() { for s := A; s < stop; s++ {} }":                                                     derived,
		list("Default = B"):                                                                                            derived,
		list("Other T = 99"):                                                                                           label,
		"const (Open T = 1; Paid T = 2)":                                                                               label,
		"const (Open T = 10; Paid T = 20); var _ = o.V == Paid":                                                        label,
		"const (Low T = 10; Mid T = 20; Top T = 30); var _ = o.V >= Mid":                                               label,
		`const Paid S = "paid"; var _ = o.W == Paid`:                                                                   label,
		`const Greeting S = "Hi"; func f() { o.W = Greeting }`:                                                         amount,
		"const Limit T = 10; var _ = o.V == Limit":                                                                     amount,
		"const (Min T = 1; Max T = 10); var _ = o.V < Min || o.V > Max":                                                amount,
		"const (Basic T = 5; Pro T = 9); func f() { o.V = Pro }":                                                       amount,
		"const (Free T = 0; Fee T = 1); func f() { o.V -= Fee }":                                                       amount,
		"const (Free T = 0; Fee T = 1); var _ = int(Fee) * o.N":                                                        amount,
		"const (Viewer = iota; Admin); func f() { o.N = Admin }":                                                       label + " in N",
		"const (Viewer = iota; Admin); var _ = O{N: Admin}":                                                            label + " in N",
		"const (Viewer = iota; Admin); var _ = struct{ O }{V: 1, N: Admin}":                                            label + " in N",
		"const (Viewer = iota; Admin); func (o *O) set[X any](r int) { o.N = r }; func f() { o.set[T](Admin) }":        label + " in N",
		"const (Viewer = iota; Admin); var _ = append(o.L, Admin)":                                                     label + " in L",
		"const (Read = 1 << iota; Write); var _ = o.N&(Read|Write)":                                                    label + " in N",
		"const (Viewer = iota; Admin); func f() { switch o.N { case Admin: } }":                                        label + " in N",
		"const (Viewer = iota; Admin); func may(r int) bool { return r == Admin }; var _ = may(o.N)":                   label + " in N",
		"const (Viewer = iota; Admin); func f() bool { r := o.L[0]; return r >= Admin }":                               label + " in L",
		"const (Viewer = iota; Admin); func parse() (int, error) { return Admin, nil }; func f() { o.N, _ = parse() }": label + " in N",
		`const (Viewer = iota; Admin); var roles = map[string]int{"a": Admin}; func f() { o.N = roles["a"] }`:          label + " in N",
		`const (Viewer = iota; Admin); var names = []string{Admin: "a"}; var _ = names[o.N]`:                           label + " in N",
		`const (Viewer = iota; Admin); var _ = O{0, "", Admin, nil}`:                                                   label + " in N",
		"const (first = iota; second); func f(mode int) { if mode == second { o.N++ } }":                               label,
		list("Admin") + "func f() { o.N = int(Admin) }":                                                                label + " in N",
		"const (first = iota; second); const Viewer = iota; var _ = o.N == Viewer":                                     label,
		list("StageEnd"): label,
		"const (SizeSmall T = iota; SizeLarge); var _ = o.V >= SizeLarge": label,
		list("deleted") + "func f() { o.V = deleted }":                    label,
		list("NStates"):                                                         derived,
		list("STATE_COUNT"):                                                     derived,
		list("kinds") + "var _ = o.V >= kinds":                                  derived,
		list("stateEnd") + "var _ = o.V == stateEnd":                            derived,
		list("stateCount") + "func f() { print(stateCount) }":                   derived,
		"const (None T = 0; Fee T = 30); var _ = o.V == None":                   amount,
		"const (Free T = 5; Pro T = 50; Team T = 500); var _ = o.N > int(Pro)":  amount,
		"const (first = iota; second); func f(row []int) { o.N = row[second] }": label,
	} {
		lists := inspectText(t, declarations+source).constantLists()
		constants := lists[0].describe()
		got := string(constants[len(constants)-1].Role)
		for _, f := range lists[0].fields {
			got += " in " + f.name
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", source, got, want)
		}
	}
}

func TestHazardsOfFields(t *testing.T) {
	const declarations = `import "sync"
type plan struct{ fee int }
type node struct{ next *node }
type helper struct { once sync.Once; list []int }
type O struct {
	sync.Once
	once   sync.Once
	tagged sync.Once CACHE
	index  []int CACHE
	left   helper CACHE
	money  int
	plan   *plan
	head   *node
}
var table []int
var basic plan
var plans map[string]*plan
func (o *O) build() { o.index = []int{1} }
func (o *O) add() { o.money++; o.index = nil }
`
	for body, want := range map[string]string{
		"o.once.Do(func() { o.index = []int{1} })":          "once: farm stores this sync.Once, but not index",
		"o.once.Do(o.build)":                                "once: farm stores this sync.Once, but not index",
		"o.Do(func() { o.build() })":                        "Once: farm stores this sync.Once, but not index",
		"o.once.Do(func() { table = []int{1} })":            "once: farm stores this sync.Once, but not table",
		"o.once.Do(func() { basic.fee = 1 })":               "once: farm stores this sync.Once, but not basic",
		"o.once.Do(func() { o.money = basic.fee })":         "",
		"o.tagged.Do(o.build)":                              "",
		"o.once.Do(o.add); o.build()":                       "",
		"o.left.once.Do(func() { o.left.list = []int{1} })": "",
		`_ = plans["pro"] == o.plan`:                        "plan: the code compares this pointer with ==, and the package-level variable app.plans",
		`o.plan = plans["pro"]; _ = o.plan != nil`:          "",
		"_ = o.head == o.head.next":                         "",
	} {
		x := inspectText(t, strings.ReplaceAll(declarations, "CACHE", "`farm:\"-\"`")+"func (o *O) F() { "+body+" }")
		got := ""
		for _, h := range append(x.harmfulOnces(), x.comparedPointers()...) {
			got += fmt.Sprintf("%s: %s", h.name, h.text)
		}
		if !strings.HasPrefix(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: got %q, want %q", body, got, want)
		}
	}
}

func TestReadersOfArguments(t *testing.T) {
	for source, want := range map[string]bool{
		`import "farm"; var _ = farm.Arg("vat")`:        true,
		`import f "farm"; var _ = f.Arg("v" + "at")`:    true,
		`import "farm"; var _ = farm.Args()`:            true,
		`import "farm"; var get = farm.Arg`:             true,
		`import . "farm"; var _ = Arg("vat")`:           true,
		`import "farm"; var vat = farm.Arg("currency")`: false,
		`import "flag"; var _ = flag.Arg(1)`:            false,
	} {
		var r Readers
		r.addArgs(parseFile(token.NewFileSet(), "app.go", []byte("package app;"+source)), []string{"farm"})
		if got := r.MayReadArg("vat"); got != want {
			t.Errorf("%s: got %v, want %v", source, got, want)
		}
	}
}
