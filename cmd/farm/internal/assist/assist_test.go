package assist

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"farm/internal/namespace"
	"farm/tasks"
)

// memoryStore has descriptions of namespaces. Each of their variables has the value [1,2,3].
type memoryStore struct {
	namespaces map[string]*tasks.NamespaceInfo
	down       bool
	peeked     []string
}

func (s *memoryStore) show(_ context.Context, namespace string) (*tasks.NamespaceInfo, error) {
	if s.down {
		return nil, tasks.ErrUnavailable
	}
	if info := s.namespaces[namespace]; info != nil {
		return info, nil
	}
	return nil, tasks.ErrNotFound
}

func (s *memoryStore) peek(_ context.Context, namespace, variable string) (*tasks.Variable, error) {
	s.peeked = append(s.peeked, namespace+"."+variable)
	return &tasks.Variable{JSON: []byte("[1,2,3]")}, nil
}

func sample() (*Assistant, *memoryStore) {
	s := &memoryStore{namespaces: map[string]*tasks.NamespaceInfo{
		"own": {Name: "own", Engine: "vm", Declarations: []tasks.DeclarationInfo{
			{Name: "str", Kind: "import", Source: "strings"}, {Name: "time", Kind: "import", Source: "time"}, {Name: "bank", Kind: "import", Source: "ns/bank"},
			{Name: "Point", Kind: "type", Source: "type Point struct{ X, Y float64; tag string }"},
			{Name: "Shape", Kind: "type", Source: "type Shape struct {\n\t*Point\n\tMade time.Time\n}"},
			{Name: "Point.Scale", Kind: "method", Source: "func (p *Point) Scale(k float64) Shape { return Shape{Point: p} }"},
			{Name: "origin", Kind: "func", Source: "func origin() Point { return Point{} }"},
			{Name: "limit", Kind: "const", Source: "const limit = 6 * 7"},
			{Name: "__lit_1", Kind: "func", Source: "func __lit_1() {}"},
		}, Variables: []tasks.VariableInfo{
			{Name: "huge", Type: "[]int", Bytes: 1 << 26}, {Name: "part", Type: "[]int"}, {Name: "p", Type: "Point", Bytes: 30}, {Name: "shapes", Type: "map[string][]Shape", Bytes: 90},
		}},
		"bank": {Name: "bank", Engine: "vm", Variables: []tasks.VariableInfo{{Name: "total", Type: "struct{ cents int }", Bytes: 9}}},
	}}
	return newAssistant(s, "own"), s
}

// completions have a cursor at ‸, or at their end.
var completions = [][2]string{
	{"p.", "Scale X Y tag"},
	{"origin().", "X Y tag"},
	{"func (q Point) To[T any](f func(float64) T) T { return f(q.t", "tag"},
	{"Point.", ""},
	{"(*Point).", "Scale"},
	{`shapes["a"][0].`, "Made Point Scale X Y tag"},
	{"p.Scale(2).Made.Add(1).Unix", "Unix UnixMicro UnixMilli UnixNano"},
	{"p.Scale(2).\n\tMa", "Made"},
	{"p.Scale(2).Made.w", ""},
	{"str.ToU", "ToUpper ToUpperSpecial"},
	{"time.After", "After"},
	{"import \"text/template\"\ntemplate.New(``).Pars", "Parse ParseName"},
	{"import m \"gonum.org/v1/gonum/mat\"\nm.NewDense(1, 1, nil).Dim", "Dims"},
	{"import \"farm\"\nfarm.Log", "Logf"},
	{"import (\n\"fmt\"\n\"math/r", "math/rand math/rand/v2"},
	{`import "os/e`, ""},
	{"bank.", "total"},
	{"bank.total.", "cents"},
	{"import b \"ns/bank\"\nb.t", "total"},
	{"import \"ns/nothing\"\nnothing.", ""},
	{"s", "select shapes str string struct switch"},
	{"x := appe", "append"},
	{"_", ""},
	{"f(", "Point Shape bank huge limit origin p part shapes str time"},
	{"counter, county := 1, 2\ncoun", "counter county"},
	{"coun‸\ncounter := 1", ""},
	{"lat‸\nfunc later() {}", "later"},
	{"größe := 1; grö", "größe"},
	{"p := p.Scale(1).Made\np.Yea", "Year YearDay"},
	{"v := 1\nv := p\nv.t", "tag"},
	{"type Point struct{ Z int }\np.", "Scale Z"},
	{"func (p Point) Norm() float64 { return 0 }\np.N", "Norm"},
	{"q := p\nfunc f() { q.t", "tag"},
	{"p := p\nfunc f() { p.t", "tag"},
	{"func (s Shape) f(factor int) {\n\tif s.Made.IsZ", "IsZero"},
	{"func f[T interface{ Len() int }](item T) { item.", "Len"},
	{"for key, list := range shapes {\n\tfor i := 0; i < len(list); i++ {\n\t\tprintln(list[i].M", "Made"},
	{"for _, one := range []Point{p} { one.t", "tag"},
	{"for index := 0; ind", "index"},
	{"for index := range 3 {}\nind", ""},
	{"switch v := any(p).(type) {\ncase Shape:\n\tv.M", "Made"},
	{"switch {\ncase p.t", "tag"},
	{"go func(arg Point) { unknown(arg.t", "tag"},
	{"func f() {\n\tdefer p.Sc‸\n}", "Scale"},
	{"if p.‸ > 0 {\n\tprintln()\n}", "Scale X Y tag"},
	{"p.S‸xyz(1)\nbroken +* )", "Scale"},
	{"x := := 1\np.t", "tag"},
	{"Point{X: 1, ", "Y tag"},
	{"[]*Point{{ta", "tag"},
	{"Point{X: lim", "limit"},
	{"var v Sh", "Shape"},
	{"package main\nvar q Point\nfunc main() { q.t‸ }", "tag"},
	{"p.X // p.", ""},
	{"/* p.", ""},
	{`println("p.`, ""},
	{"`\r\np.", ""},
	{"1.", ""},
	{"nope.", ""},
	{strings.Repeat("(", 501) + "p.", ""},
}

func cursorIn(text string) (code string, cursor int) {
	before, after, _ := strings.Cut(text, "‸")
	return before + after, len(before)
}

func matchTexts(c Completion) string {
	var texts []string
	for _, m := range c.Matches {
		texts = append(texts, m.Text)
	}
	return strings.Join(texts, " ")
}

func TestComplete(t *testing.T) {
	a, s := sample()
	for _, c := range completions {
		code, cursor := cursorIn(c[0])
		if got := matchTexts(a.complete(t.Context(), code, cursor)); got != c[1] {
			t.Errorf("%q: got %q, want %q", c[0], got, c[1])
		}
	}
	if got := fmt.Sprint(a.Complete(t.Context(), "é(p.S", 99)); got != "{5 6 [{Scale method func(k float64) Shape}]}" || s.peeked != nil {
		t.Errorf("%s, after reading %v", got, s.peeked)
	}
}

func TestCompletionFollowsTheNamespace(t *testing.T) {
	a, s := sample()
	expect := func(code, want string) {
		t.Helper()
		if got := matchTexts(a.Complete(t.Context(), code, len(code))); got != want {
			t.Errorf("%q: got %q, want %q", code, got, want)
		}
	}
	expect(`import "encoding/g`, "encoding/gob")
	s.down = true
	expect("hu", "huge")
	s.down, s.namespaces["own"] = false, &tasks.NamespaceInfo{Engine: "yaegi"}
	expect(`import "encoding/g`, "")
	delete(s.namespaces, "own")
	expect("hu", "")
	expect("swi", "switch")
}

// BenchmarkComplete uses a namespace with the greatest numbers of variables and declarations.
func BenchmarkComplete(b *testing.B) {
	a, s := sample()
	own := s.namespaces["own"]
	for i := range namespace.DefaultMaxVariables {
		own.Variables = append(own.Variables, tasks.VariableInfo{Name: fmt.Sprint("v", i), Type: "map[string][]Point", Bytes: 1 << 20})
	}
	for i := range namespace.DefaultMaxDecls {
		own.Declarations = append(own.Declarations, tasks.DeclarationInfo{Name: fmt.Sprint("f", i), Kind: "func", Source: fmt.Sprintf("func f%d(p Point) Shape { return p.Scale(2) }", i)})
	}
	for b.Loop() {
		if got := matchTexts(a.Complete(b.Context(), "f7(p).Made.Yea", 99)); got != "Year YearDay" {
			b.Fatal(got)
		}
	}
}

func TestInspect(t *testing.T) {
	a, s := sample()
	for text, want := range map[string]string{
		"sha‸pes":                    "var shapes map[string][]Shape = [1, 2, 3]",
		"huge":                       "var huge []int = … (67,108,864 bytes)",
		"part":                       "var part []int",
		"bank.total":                 "var bank.total struct{cents int} = [1, 2, 3]",
		"p := 1\np":                  "var p int",
		"‸p.X":                       "var p Point = [1, 2, 3]",
		"p.X":                        "field X float64",
		"limit":                      "const limit untyped int = 42\n\nconst limit = 6 * 7",
		"origin":                     "func origin() Point { return Point{} }",
		"p.Scale(1 + ":               "func (*Point).Scale(k float64) Shape\n\nfunc (p *Point) Scale(k float64) Shape { return Shape{Point: p} }",
		"func origin() {}\norigin":   "func origin() {}",
		"str.Repeat(\"a(\", nope":    "func strings.Repeat(s string, count int) string",
		"str":                        `package strings "strings"`,
		"len":                        "builtin len",
		"func f() { /*\x1b*/ }\nf()": "",
		"func f() { /*\x1b*/ }\nf":   `func f() { /*\u001b*/ }`,
		"time.AfterFunc":             "",
		"nope":                       "",
		"// p":                       "",
	} {
		code, cursor := cursorIn(text)
		if got, found := a.inspect(t.Context(), code, cursor); got.String() != want || found != (want != "") {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
	slices.Sort(s.peeked)
	if !slices.Equal(s.peeked, []string{"bank.total", "own.p", "own.shapes"}) {
		t.Errorf("read %v", s.peeked)
	}
}

func TestIsComplete(t *testing.T) {
	for code, want := range map[string]string{
		"": "complete", "x := 1 // c": "complete", "import \"os/exec\"": "complete", "func f() {}\nf()": "complete",
		"if x {\nf(": "incomplete\t\t", "1 +": "incomplete\t", "f(`a": "incomplete",
		"x := := 1": "invalid", "f())": "invalid", `"abc`: "invalid",
	} {
		if status, indent := IsComplete(code); string(status)+indent != want {
			t.Errorf("%q: got %s %q, want %q", code, status, indent, want)
		}
	}
}

// The test calls the functions behind guarded, so that it sees each panic.
func TestAnyCursorInAnyCode(t *testing.T) {
	a, _ := sample()
	r := rand.New(rand.NewPCG(1, 2))
	junk := strings.Fields("( ) [ ] { } . , ; : := = \" ` ' /* // func type import var const case for if range struct interface * <- ... 0x é \xff \x00 \ufeff p Point")
	for range 1500 {
		code, _ := cursorIn(completions[r.IntN(len(completions))][0] + "\n" + completions[r.IntN(len(completions))][0])
		for range r.IntN(4) {
			at := r.IntN(len(code) + 1)
			code = code[:at] + junk[r.IntN(len(junk))] + code[min(at+r.IntN(3), len(code)):]
		}
		checkCursor(t, a, code, r.IntN(len(code)+3)-1)
	}
}

func FuzzCursor(f *testing.F) {
	for _, c := range completions {
		code, cursor := cursorIn(c[0])
		f.Add(code, cursor)
	}
	a, _ := sample()
	f.Fuzz(func(t *testing.T, code string, cursor int) { checkCursor(t, a, code, cursor) })
}

func checkCursor(t *testing.T, a *Assistant, code string, cursor int) {
	t.Helper()
	finished := false
	defer func() {
		if !finished {
			t.Logf("at %d in %q", cursor, code)
		}
	}()
	cursor = clampCursor(code, cursor)
	c := a.complete(t.Context(), code, cursor)
	for _, m := range c.Matches {
		if !strings.HasPrefix(m.Text, code[c.Start:c.End]) || c.End != cursor {
			t.Fatalf("%+v", c)
		}
	}
	a.inspect(t.Context(), code, cursor)
	IsComplete(code)
	if got := a.rasterize(t.Context(), code); strings.Count(got, "\n") != strings.Count(code, "\n") {
		t.Fatalf("rasterized: %q", got)
	}
	finished = true
}
