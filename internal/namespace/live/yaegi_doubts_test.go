package live

import (
	"errors"
	"strings"
	"testing"

	ns "farm/internal/namespace"
)

func TestLostTypeNamesAreRefused(t *testing.T) {
	const setup = `import ("encoding/json"; "fmt"; "io"; "text/template"; "time")
type C int
type K string
func (k K) String() string { return "k" }
type S struct{ N int }
func (s S) Close() error { return nil }
type D struct{ S; M int }
type Row []K
func isC(v any) bool {
	_, ok := v.(C)
	return ok
}
var x, text, half, k, d, row any = 5, "a", 0.5, K("a"), D{S{1}, 2}, Row{"a"}
type Pair struct{ V any; N int }
type hidden struct{ n int }
type Target struct{ S; Z int }
var h, target, plain any = hidden{1}, &Target{}, &S{}
pair, pairs := Pair{5, 1}, map[Pair]int{{5, 1}: 1}
m := map[any]int{1: 1}
type Delay time.Duration
type Raw json.RawMessage
type Set map[string]bool
func (s Set) Len() int { return len(s) }
func same(format string) string { return format }
func fill(text string, data any) { _ = template.Must(template.New("").Parse(text)).Execute(io.Discard, data) }`
	first := newOn(t, "yaegi", LoadOptions{})
	defer first.Close()
	mustRun(t, first, setup)
	l := New(LoadOptions{})
	defer l.Close()
	if err := l.Restore(first.Items()); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ src, place, typ string }{
		{"x.(C)", "cell:1", "C"},
		{"x.(int)", "cell:1", "C"},
		{"for range 3 {\n\t_ = x.(C)\n}", "cell:2", "C"},
		{"switch v := x.(type) {\ncase string, nil:\ncase int:\n\t_ = v + 1\n}", "cell:1", "C"},
		{"switch x {\ncase 4:\ncase 5:\n}", "cell:3", "C"},
		{"isC(x)", "isC:2", "C"},
		{"x == 5", "cell:1", "C"},
		{"x != C(5)", "cell:1", "C"},
		{"m[C(1)]", "cell:1", "C"},
		{"m[1]", "cell:1", "C"},
		{`fmt.Sprintf("%T", x)`, "cell:1", "C"},
		{"fmt.Sprint(row)", "cell:1", "Row"},
		{"_, _ = json.Marshal([]any{d})", "cell:1", "D"},
		{"pair == Pair{C(5), 1}", "cell:1", "C"},
		{"[1]any{x} != [1]any{5}", "cell:1", "C"},
		{"[1]any{d} == [1]any{D{S{1}, 2}}", "cell:1", "D"},
		{"any(Pair{x, 1}) == any(Pair{5, 1})", "cell:1", "C"},
		{"switch pair {\ncase Pair{5, 1}:\n}", "cell:2", "C"},
		{"pairs[Pair{C(5), 1}]", "cell:1", "C"},
		{"{\n_ = json.Unmarshal\nn := map[any]int{C(7): 1}\nn[7]++\n}", "cell:4", "C"},
		{`fmt.Sprintf("%#v", h)`, "cell:1", "hidden"},
		{`fmt.Sprintf("%+v", h)`, "cell:1", "hidden"},
		{"fmt.Sprint([]any{1, row}...)", "cell:1", "Row"},
		{`fmt.Sprintf("%v %T", []any{1, x}...)`, "cell:1", "C"},
		{`fmt.Sprintf("%[1]v", row)`, "cell:1", "Row"},
		{`_ = template.Must(template.New("").Parse("{{.}}")).Execute(io.Discard, row)`, "cell:1", "Row"},
		{`_ = json.Unmarshal([]byte("{}"), target)`, "cell:1", "*Target"},
		{"{\ntype L struct{ V any }\n_ = map[L]int{{x}: 1}\n}", "cell:3", "C"},
		{`fmt.Sprintf(same("%T"), x)`, "cell:1", "C"},
		{`fmt.Sprintf(same("%+v"), h)`, "cell:1", "hidden"},
		{`fmt.Sprintf(same("%#v"), []any{h}...)`, "cell:1", "hidden"},
		{"{\n_ = json.Unmarshal\ntype L uint8\n_ = any(L(1)).(uint8)\n}", "cell:4", "L"},
		{"{\n_ = json.Unmarshal\n_ = any(Delay(1)).(time.Duration)\n}", "cell:3", "Delay"},
		{"{\n_ = json.Unmarshal\n_ = any(map[C]uint{}).(map[int]uint)\n}", "cell:3", "map[C]uint"},
		{"{\n_ = json.Unmarshal\n_ = any(func(C) {}).(func(int))\n}", "cell:3", "func(C)"},
		{"{\n_ = json.Unmarshal\n_ = any(make(chan C)).(chan int)\n}", "cell:3", "chan C"},
		{"{\n_ = json.Unmarshal\n_ = any(struct{ A C }{}).(struct{ A int })\n}", "cell:3", "struct { A C }"},
		{"var delay any = Delay(1)", "cell:1", "Delay"},
		{"var local any\n{\ntype L uint8\nlocal = L(1)\n}", "cell:1", "L"},
		{"var byKey any = map[C]uint{}", "cell:1", "map[C]uint"},
		{"fmt.Sprint([]Delay{1})", "cell:1", "[]Delay"},
		{"{\ntype L struct{ A K }\n_ = fmt.Sprint(any(L{}))\n}", "cell:3", "L"},
		{"{\ntype L struct{ a, B int }\n_, _ = json.Marshal(any(L{}))\n}", "cell:3", "L"},
		{"_, _ = json.Marshal(Raw{49})", "cell:1", "Raw"},
		{src: `fmt.Sprintf("%d", []Delay{1})`},
		{src: "_, _ = json.Marshal(Delay(1))"},
		{`fill("{{.}}", k)`, "fill:1", "K"},
		{`fill("{{.a}}", map[string]any{"a": []K{"a"}})`, "fill:1", "[]K"},
		{`fill("{{.Len}}", Set{})`, "fill:1", "Set"},
		{src: `fill("{{.N}}", S{1})`},
		{src: `fmt.Sprintf(same("%v %v"), x, h)`},
		{src: `fmt.Sprintf("%[2]T %[1]v", x, half)`},
		{src: "{\ntype L struct{ V any }\n_ = map[L]int{{C(1)}: 1, {1}: 2}\n}"},
		{src: "{\ntype L struct{ A int }\n_ = fmt.Sprint(any(L{}))\n}"},
		{src: "var named any = []C{1}"},
		{src: "pair == Pair{5, 2}"},
		{src: "pair == Pair{6, 1}"},
		{src: "Pair{C(5), 1} == Pair{5, 1}"},
		{src: "[2]any{half, k} == [2]any{0.5, k}"},
		{src: "pairs[Pair{6, 1}]"},
		{src: "{\n_ = json.Unmarshal\nn := map[any]int{C(7): 1}\nn[C(7)]++\nn[8]++\n}"},
		{src: `fmt.Sprintf("%#v %+v %v", x, d, h)`},
		{src: `fmt.Sprintf("%v %T", []any{x, half}...)`},
		{src: `_ = template.Must(template.New("").Parse("{{.}}")).Execute(io.Discard, x)`},
		{src: `_ = json.Unmarshal([]byte("{}"), plain)`},
		{src: "x == 6"},
		{src: "x == nil"},
		{src: "x == [2]int{1, 2}"},
		{src: "m[2]"},
		{src: "isC(half)"},
		{src: "isC(C(1))"},
		{src: "any(5) == any(5)"},
		{src: "half.(float64)"},
		{src: "text.(string)"},
		{src: "k.(K)"},
		{src: `k == K("a")`},
		{src: "fmt.Sprint(x, d, k)"},
		{src: `fmt.Sprintf("%T %T", half, k)`},
		{src: "_, _ = json.Marshal([]any{x, k})"},
	} {
		_, err := run(t, l, c.src)
		if (c.place == "" && err != nil) || (c.place != "" && !refusesType(err, c.place, c.typ)) {
			t.Errorf("%s: got %v, want the place %q and the type %q", c.src, err, c.place, c.typ)
		}
	}
}

// refusesType reports whether an error is a refusal at a place such as "cell:1" that names a type
// and the way on.
func refusesType(err error, place, typ string) bool {
	refusal, ok := errors.AsType[*ns.NotAllowedError](err)
	if !ok || refusal.Pos != strings.TrimPrefix(place, "cell:")+":1" {
		return false
	}
	return strings.Contains(refusal.Why, "the type "+typ+" ") && strings.Contains(refusal.Why, "--engine vm")
}

func TestMissedMethodsAreRefused(t *testing.T) {
	const setup = `import ("bytes"; "encoding/json"; "fmt"; "io"; "math/rand"; "time")
type W struct{}
func (W) Write([]byte) (int, error) { return 1, nil }
func (W) WriteString(string) (int, error) { return 2, nil }
type Plain struct{ N int }
func (*Plain) Write([]byte) (int, error) { return 1, nil }
type Buffer struct{ bytes.Buffer }
func (*Buffer) Write([]byte) (int, error) { return 7, nil }
type Source struct{}
func (Source) Int63() int64 { return 1 }
func (Source) Seed(int64) {}
func (Source) Uint64() uint64 { return 5 }
type Zero struct{ N int }
func (Zero) IsZero() bool { return true }
type Omits struct{ Z Zero "json:\",omitzero\"" }
type Row struct{ d time.Duration }
type Loose struct{ v any; e error; D time.Duration }
type Fault struct{ N int }
func (*Fault) Error() string { return "e" }
func (*Fault) String() string { return "s" }
type Level int
func (*Level) Scan(fmt.ScanState, rune) error { return nil }
var stored, row = io.Writer(&Buffer{}), any(Row{1})`
	first := newOn(t, "yaegi", LoadOptions{})
	defer first.Close()
	mustRun(t, first, setup)
	l := New(LoadOptions{})
	defer l.Close()
	if err := l.Restore(first.Items()); err != nil {
		t.Fatal(err)
	}
	for source, typ := range map[string]string{
		`io.WriteString(W{}, "a")`:                      "W",
		`io.WriteString(stored, "a")`:                   "*Buffer",
		`f := io.WriteString; f(W{}, "a")`:              "Buffer",
		`rand.New(Source{}).Uint64()`:                   "Source",
		`json.Marshal(Omits{Zero{1}})`:                  "Omits",
		`json.Marshal([]any{Omits{}})`:                  "Omits",
		`fmt.Sprint(Row{1})`:                            "Row",
		`fmt.Sprint(row)`:                               "Row",
		`fmt.Sprint([]struct{ d time.Month }{{1}})`:     "[]struct { d time.Month }",
		`fmt.Sprint(&Loose{v: time.Second})`:            "*Loose",
		`fmt.Sprint(fmt.Stringer(&Fault{}))`:            "*Fault",
		`fmt.Sprint(io.Writer(&Plain{}))`:               "*Plain",
		`fmt.Sprintf("%#v", error(&Fault{}))`:           "*Fault",
		`json.Marshal(error(&Fault{}))`:                 "*Fault",
		`fmt.Sprintf("%s", Level(1))`:                   "Level",
		`fmt.Sprintf("%s", any(Level(1)))`:              "Level",
		`fmt.Sprintf("", Level(1))`:                     "Level",
		`fmt.Sscan("1", any(new(Level)))`:               "Level",
		`io.WriteString(&Plain{}, "a")`:                 "",
		`fmt.Fprint(W{}, error(&Fault{}), Loose{v: 1})`: "",
		`fmt.Sprintf("%d %x", Row{1}, []Level{1})`:      "",
		`fmt.Sscan("1", new(Level))`:                    "",
	} {
		_, err := run(t, l, "func() { "+source+" }()")
		if (typ == "" && err != nil) || (typ != "" && !refusesType(err, "cell:1", typ)) {
			t.Errorf("%s: got %v, want the type %q", source, err, typ)
		}
	}
}

func TestKeysBeyondTheLimitAreRefused(t *testing.T) {
	h := newInterpreterHost(LoadOptions{})
	h.table.beginRun()
	for key := range maxRecordedKeys {
		if h.recordKeyUse(key, "int") {
			t.Fatalf("the key %d has a twin", key)
		}
	}
	if h.recordKeyUse(0, "int") || !h.recordKeyUse(0, "main.C") || !h.recordKeyUse(maxRecordedKeys, "int") {
		t.Error("got wrong doubts with a full list of keys")
	}
}

func TestFormatsThatAreNotConstant(t *testing.T) {
	l := newOn(t, "yaegi", LoadOptions{})
	defer l.Close()
	mustRun(t, l, `import ("fmt"; "time")
type C int
type H struct{ n int }
type Delay time.Duration
var calls int
func format(text string) string { calls++; return text }
func nested(n int) string {
	if n == 0 { return "" }
	return fmt.Sprintf(format([]string{"%s%T", "%s%d"}[n%2]), nested(n-1), []any{1, C(2)}[n%2])
}`)
	wantJSON(t, l, `fmt.Sprintf(format("%v %*d %v"), H{1}, C(2), C(3), Delay(5))`, `"{1}  3 5"`)
	wantJSON(t, l, `fmt.Sprintf("%[2]T %[1]d", C(1), 2)`, `"int 1"`)
	wantJSON(t, l, "nested(3)", `"2int2"`)
	wantJSON(t, l, "calls", "4")
	wantJSON(t, l, "fmt.Sprint(Delay(5), any(Delay(6)))", `"5 6"`)
	for _, src := range []string{`fmt.Sprintf(format("%T"), C(1))`, `fmt.Sprintf(format("%T"), any(C(1)))`, `fmt.Sprintf(format("%+v"), H{})`} {
		_, err := run(t, l, src)
		if refusal, ok := errors.AsType[*ns.NotAllowedError](err); !ok || refusal.Internal {
			t.Errorf("%s: got %v, want a refusal", src, err)
		}
	}
}

func TestLaterTypeRaisesDoubtInEarlierFunction(t *testing.T) {
	l := newOn(t, "yaegi", LoadOptions{})
	defer l.Close()
	mustRun(t, l, "func number(v any) int { return v.(int) }\nvar x any = 5")
	mustRun(t, l, "number(x)")
	mustRun(t, l, "type C int\nx = C(5)")
	if _, err := run(t, l, "number(x)"); !refusesType(err, "number:1", "C") {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestDoubtfulCellChangesNothing(t *testing.T) {
	l := newOn(t, "yaegi", LoadOptions{})
	defer l.Close()
	mustRun(t, l, "type C int\nvar x any = C(5)\nvar runs int")
	const cell = "runs++\nfunc() { defer func() { recover() }(); _ = x.(int) }()"
	if _, err := run(t, l, cell); !refusesType(err, "cell:2", "C") {
		t.Errorf("got %v, want a refusal", err)
	}
	wantJSON(t, l, "runs", "0")
	mustRun(t, l, "func (C) named() {}\nx = C(5)") // the manual's way to keep the name
	wantJSON(t, reloaded(t, l), "_, ok := x.(int)\nok", "false")
}
