package live

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"

	ns "farm/internal/namespace"
)

// Calls that share a run of the engine have the outcomes that they have alone.
func TestBatchEqualsSingleCalls(t *testing.T) {
	const source = `import ("errors"; "os"; "runtime"; "time")
func F(n int) (s string, err error) {
	switch n {
	case 1: return "", errors.New("one")
	case 2: panic("two")
	case 3: os.Exit(0)
	case 4: runtime.Goexit()
	case 5: c := make(chan string); go func() { c <- "five" }(); return <-c, nil
	case 6: time.NewTimer(time.Hour)
	case 7: return "\n", nil
	case 8: defer func() { s = recover().(string) }(); panic("eight")
	case 9: go panic("nine")
	}
	return
}`
	l := New(LoadOptions{})
	call := func(inputs ...json.RawMessage) []ns.CallResult {
		res, err := l.Run(t.Context(), ns.Run{Source: source, Call: "F", Discard: true, Inputs: inputs})
		if err != nil {
			t.Fatal(err)
		}
		return res.Results
	}
	var inputs []json.RawMessage
	var want []ns.CallResult
	for in := range strings.FieldsSeq(`0 1 0 2 0 3 0 4 0 5 0 6 0 7 0 8 8 0 9 0 "x" 0 null 0`) {
		inputs = append(inputs, []byte(in))
		want = append(want, call([]byte(in))...)
	}
	if got := call(inputs...); !reflect.DeepEqual(got, want) {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestBatchKeepsMethodsAndEarlierInputs(t *testing.T) {
	for source, want := range map[string]string{
		`var first []int; func F(x []int) []int { if first == nil { first = x }; return first }`:                             `[1]`,
		`type N int; func (N) MarshalText() ([]byte, error) { return []byte("n"), nil }; func F(x []N) N { return x[0] }`:    `"n"`,
		`type N int; func (n *N) UnmarshalJSON([]byte) error { *n = 9; return nil }; func F(x []N) int { return int(x[0]) }`: `9`,
	} {
		res, err := New(LoadOptions{}).Run(t.Context(), ns.Run{Source: source, Call: "F", Discard: true, Inputs: []json.RawMessage{[]byte("[1]"), []byte("[2]")}})
		if err != nil || string(res.Results[0].JSON) != want || string(res.Results[1].JSON) != want {
			t.Errorf("%s: %s, %v", source, res.Results, err)
		}
	}
}

func TestBatchKeepsTheRulesOfInterfaces(t *testing.T) {
	for _, c := range []struct{ source, inputType, want string }{
		{`func F(x any) bool { return x == 1.0 }`, "", `true`},
		{`func F(x any) bool { return x == int8(1) }`, "int8", `true`},
		{`type N int; func (N) MarshalText() ([]byte, error) { return []byte("n"), nil }; func F(n int) any { return map[N]any{1: N(n)} }`, "", `{"n":"n"}`},
		{`type E struct{}; func (E) Error() string { return "e" }; func F(int) any { return []any{E{}} }`, "", `["e"]`},
		{`type L struct{ Next *L }; func F(int) any { return L{&L{}} }`, "", `{"Next":{"Next":null}}`},
		{`type S interface{ M() }; func F(s S) int { return 1 }`, "", ``},
		{`func F(s interface{ M() }) int { return 1 }`, "", ``},
		{`func F(int) (x any) { x = &x; return x }`, "", ``},
	} {
		isFold := c.inputType != "" // it has only its last result
		run := ns.Run{Source: c.source, Call: "F", Discard: true, InputType: c.inputType, Last: isFold, Inputs: []json.RawMessage{[]byte("1"), []byte("1")}}
		res, err := New(LoadOptions{}).Run(t.Context(), run)
		if err != nil || string(res.Results[0].JSON) != c.want || string(res.Results[len(res.Results)-1].JSON) != c.want {
			t.Errorf("%s: %s, %v", c.source, res.Results, err)
		}
	}
}

func TestAllocationsForEachInput(t *testing.T) {
	const inputs = 2000
	for _, c := range []struct {
		source, input string
		budget        int
	}{
		{"func F(n int) int { return n }", `1234`, 0},
		{"var sum float64; func F(x, y float64) (float64, error) { sum += x * y; return sum, nil }", `[1.5,2]`, 0},
		{"func F(s string) string { return s }", `"text"`, 1},
		{"func F(x []int) []int { return x }", `[1,2,3]`, 1},
		{"type R struct { N int `json:\"count\"`; S string }; func F(r R) R { return r }", `{"count":1,"S":"text"}`, 1},
		{"type P struct{ X, Y float64 }; func F(p *P) *P { return p }", `{"X":1e-9}`, 1},
		{"func F(m map[string]int) map[string]int { return m }", `{"one":1,"two":2}`, 9},
		{"func F(x any) bool { return x == nil }", `1.5`, 2},
	} {
		l := New(LoadOptions{})
		run := ns.Run{Source: c.source, Call: "F", Discard: true, Fold: true, Inputs: slices.Repeat([]json.RawMessage{[]byte(c.input)}, inputs)}
		n := testing.AllocsPerRun(1, func() {
			if res, err := l.Run(t.Context(), run); err != nil || res.Results[inputs-1].Error != "" {
				t.Fatalf("%s fails: %v", c.source, err)
			}
		})
		if int(n)/inputs > c.budget {
			t.Errorf("%s: %.1f allocations for each input, the budget is %d", c.source, n/inputs, c.budget)
		}
	}
}

func TestInputForSeveralParameters(t *testing.T) {
	run := ns.Run{
		Source:  "func F(a, b int) int { return a + b }",
		Call:    "F",
		Discard: true,
		Inputs:  []json.RawMessage{[]byte("7")},
	}
	res, err := New(LoadOptions{}).Run(t.Context(), run)
	if err != nil {
		t.Fatal(err)
	}
	const want = "the input must be a JSON array with 2 arguments, but is a JSON number"
	if got := res.Results[0].Error; !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
