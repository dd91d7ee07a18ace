package live

import (
	"strings"
	"testing"

	ns "farm/internal/namespace"
	"farm/internal/testutil/tier"
	"farm/internal/value/valuejson"
)

func TestDisplayUsesString(t *testing.T) {
	const types = `import ("errors"; "fmt"; "math/big"; "time")
var _, _, _ = errors.New, big.NewInt, time.Now
type color int
var names = []string{"red", "green", "blue"}
func (c color) String() string { return names[c] }
type point struct{ x, y int }
func (p *point) String() string { return fmt.Sprintf("(%d|%d)", p.x, p.y) }
type node struct{ c color; next *node }
type plain struct{ x int }
`
	for _, c := range []struct{ source, json, display string }{
		{`90 * time.Second`, `90000000000`, `"1m30s"`},
		{`color(1)`, `1`, `"green"`},
		{`[]*point{{1, 2}, nil}`, `[{},null]`, `["(1|2)",null]`},
		{`map[string]point{"a": {1, 2}}`, `{"a":{}}`, `{"a":"(1|2)"}`},
		{`map[time.Month]int{10: 1, 2: 2}`, `{"10":1,"2":2}`, `{"February":2,"October":1}`},
		{`map[int]color{10: 0, 9: 1}`, `{"10":0,"9":1}`, `{"9":"green","10":"red"}`},
		{`map[plain]color{{1}: 2}`, `[[{},2]]`, `[[{"x":1},"blue"]]`},
		{`[]any{1.5, color(2), errors.New("a"), []byte("a")}`, `[1.5,2,"a","YQ=="]`, `[1.5,"blue","a","YQ=="]`},
		{"struct{ plain; A color `json:\"a\"`; b time.Time; C int `json:\"-\"`; N *big.Int }{N: big.NewInt(3)}", `{"a":0,"N":3}`, `{"x":0,"a":"red","b":"0001-01-01T00:00:00Z","N":3}`},
		{`n := &node{}; n.next = &node{1, n}; n`, `{}`, `{"c":"red","next":{"c":"green","next":{"$ref":"$"}}}`},
		{`func two() (int, color) { return 1, 2 }; two()`, `[1,2]`, `[1,"blue"]`},
		{`time.Time{}`, `"0001-01-01T00:00:00Z"`, ``},
		{`[]any{1, plain{2}}`, `[1,{}]`, `[1,{"x":2}]`},
	} {
		res, err := runOn(t, New(LoadOptions{}), ns.EngineVM, types+c.source)
		if err != nil || string(res.JSON) != c.json || res.Display != c.display {
			t.Errorf("%s: JSON %s, display %s, %v", c.source, res.JSON, res.Display, err)
		}
	}
	res, err := runOn(t, New(LoadOptions{}), ns.EngineVM, types+"make([]color, 100000)")
	if d := res.Display; err != nil || !strings.HasPrefix(d, `["red",`) || !strings.HasSuffix(d, "…") || len(d) > valuejson.DefaultViewBytes+len("…") {
		t.Errorf("a long list has the display %.40s of %d bytes, %v", d, len(d), err)
	}
}

func TestDisplayOfAMatrixBesideAString(t *testing.T) {
	needGonum(t)
	res, err := runOn(t, New(LoadOptions{}), ns.EngineVM, `import ("time"; "gonum.org/v1/gonum/mat")
[]any{time.Second, mat.NewDense(1, 2, []float64{1, 2}).T(), mat.NewVecDense(2, []float64{3, 4})}`)
	if want := `["1s",[[1],[2]],[3,4]]`; err != nil || res.Display != want {
		t.Errorf("the display is %s, want %s; %v", res.Display, want, err)
	}
}

// checkHarmless checks that a method String with a body neither changes the namespace nor fails a
// cell.
func checkHarmless(t *testing.T, body, display string) {
	t.Helper()
	l := New(LoadOptions{StackBytes: 1 << 20})
	for _, source := range []string{`import ("farm"; "fmt"; "os"; "time")
type counter struct{ N int }
var calls int
func (c *counter) String() string { c.N++; calls++; ` + body + `; return fmt.Sprint("call ", calls, c.N) }
func unused() { _, _, _ = farm.Submit, os.Exit, time.Now }
c := &counter{}`, "calls += 10", "c"} {
		res, err := runOn(t, l, ns.EngineVM, source)
		if err != nil || source == "c" && (res.Display != display || string(res.JSON) != `{"N":0}` || !res.Delta.Empty() || len(res.Submissions) > 0) {
			t.Fatalf("%s: %+v, %v", body, res, err)
		}
	}
	if res, err := runOn(t, l, ns.EngineVM, "[]int{calls, c.N}"); err != nil || string(res.JSON) != "[10,0]" {
		t.Errorf("%s: the variables are %s, %v", body, res.JSON, err)
	}
}

func TestStringIsHarmless(t *testing.T) {
	checkHarmless(t, "", `"call 11 1"`)
	for _, body := range []string{`panic(1)`, `os.Exit(3)`, `os.Exit(0)`, `farm.Submit(farm.Task{Source: "1"})`, `farm.Wait(false)`, `c.String()`, `_ = fmt.Sprint(c)`} {
		checkHarmless(t, body, "")
	}
}

// TestEndlessStringIsHarmless waits for maxStringTime.
func TestEndlessStringIsHarmless(t *testing.T) {
	tier.Nightly(t)
	checkHarmless(t, "for calls > 0 {}", "")
}
