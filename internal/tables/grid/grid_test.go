package grid

import (
	"encoding/json"
	"errors"
	"fmt"
	"go/token"
	"go/types"
	"math/big"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"farm/internal/tables/records"
	_ "farm/internal/testutil/seeds"
)

func valuesOf(a *Axis) (values []string) {
	for i := range a.Len() {
		values = append(values, a.Value(i))
	}
	return values
}

func TestValues(t *testing.T) {
	for list, want := range map[string]string{
		"a, b c ,d=e":               "a|b c|d=e",
		"1..3,7,10..30..10":         "1|2|3|7|10|20|30",
		"-2..1":                     "-2|-1|0|1",
		"3..1,9..1..4,9..1..-4":     "3|2|1|9|5|1|9|5|1",
		"0.1..0.35..0.1":            "0.1|0.2|0.3",
		"-0.5..0.5..0.25":           "-0.50|-0.25|0.00|0.25|0.50",
		"08..10,1..002,-01..01,007": "08|09|10|001|002|-01|00|01|007",
		`2024-01,01-2024,2024-01-31,5.4-10,1-12:00,4-1,"1-4"`: "2024-01|01-2024|2024-01-31|5.4-10|1-12:00|4-1|1-4",
		"5..5":                      "5",
		`"a,b","1..3",""," ""x"" "`: `a,b|1..3|| "x" `,
		`../a,a/../b,..,5"`:         `../a|a/../b|..|5"`,
		"18446744073709551615..18446744073709551616": "18446744073709551615|18446744073709551616",
	} {
		a, err := Parse("x=" + list)
		if err != nil {
			t.Errorf("%s: %v", list, err)
		} else if got := strings.Join(valuesOf(a), "|"); got != want {
			t.Errorf("%s: %s, want %s", list, got, want)
		}
	}
}

func TestWrongValues(t *testing.T) {
	for text, want := range map[string]string{
		"x": "NAME=VALUES", "=1": "NAME=VALUES", "x=": "empty value", "x=1,,2": "empty value", "x=1,": "empty value",
		"x=a..z": "not a range", "x=1..": "not a range", "x=1...3": "not a range", "x=1..9/2": "not a range", "x=1..9..2..3": "not a range",
		"x=0.1..0.5": "needs a step", "x=1..5..0": "never reaches", "x=1..5..-1": "never reaches",
		"x=1-4": `write 1..4 for the range, or put each such text in double quotes, as in 'x="1-4",…'`, "x=7,0-20:5": "write 0..20..5 ", "x=01-10": "write 01..10 ", "x=0.1-0.5": "0.1..0.5..STEP",
		"x=1..2..9": "write 1..9..2,", "x=0..0.1..1": "write 0..1..0.1,",
		`x="a`: "never closed", `x="a"b`: "after a closing", "x=\xff": "UTF-8",
		"x=0..10000000": "more than 10000000", "x=a,1..10000000": "more than 10000000", "x=1..1" + strings.Repeat("0", 30): "more than 10000000",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}

// A range has exactly the multiples of its step that do not pass its end.
func TestRangesAreExact(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		draw := func(name string, least, most int64) (*big.Rat, string) {
			places := rapid.IntRange(0, 3).Draw(r, name+" places")
			unit := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(places)), nil).Int64()
			x := big.NewRat(rapid.Int64Range(least, most).Draw(r, name), unit)
			return x, x.FloatString(places)
		}
		first, firstText := draw("first", -50, 50)
		last, lastText := draw("last", -50, 50)
		step, stepText := draw("step", 20, 90)
		a, err := Parse(fmt.Sprintf("x=%s..%s..%s", firstText, lastText, stepText))
		distance := new(big.Rat).Sub(last, first)
		if distance.Sign() != 0 && distance.Abs(distance).Cmp(step) < 0 && err != nil {
			return
		}
		if err != nil {
			r.Fatal(err)
		}
		direction := 1
		if last.Cmp(first) < 0 {
			direction, step = -1, step.Neg(step)
		}
		for _, text := range valuesOf(a) {
			if x, ok := new(big.Rat).SetString(text); !ok || x.Cmp(first) != 0 || x.Cmp(last) == direction || !json.Valid([]byte(text)) {
				r.Fatalf("%s, want %s", text, first.FloatString(3))
			}
			first.Add(first, step)
		}
		if first.Cmp(last) != direction {
			r.Fatalf("%s is missing", first.FloatString(3))
		}
	})
}

// Any text in quotes is one value, and reaches a function unchanged.
func TestQuotedTextStaysText(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		piece := rapid.SampledFrom([]string{"1", "..", ",", `"`, " ", "=", `\`, "true", "{}", "\n", "é", "<", "-"})
		text := strings.Join(rapid.SliceOf(piece).Draw(r, "text"), "")
		for _, signature := range []string{"", "func(x string, y int)"} {
			got, err := inputsOf(t, signature, false, `x="`+strings.ReplaceAll(text, `"`, `""`)+`"`, "y=1")
			var object struct{ X string }
			into := any(&object)
			if signature != "" {
				into = &[]any{&object.X}
			}
			if err != nil || json.Unmarshal([]byte(got), into) != nil || object.X != text {
				r.Fatalf("%q for %s: %s, %v", text, signature, got, err)
			}
		}
	})
}

// inputsOf returns the inputs of a grid for a type of function, which can be "".
func inputsOf(t *testing.T, signature string, asText bool, flags ...string) (string, error) {
	t.Helper()
	o := Options{AsText: asText, Missing: []string{"NA"}}
	if signature != "" {
		tv, err := types.Eval(token.NewFileSet(), nil, token.NoPos, signature)
		if err != nil {
			t.Fatal(err)
		}
		o.Type = records.Parameters(tv.Type.(*types.Signature))
	}
	var axes []*Axis
	for _, flag := range flags {
		a, err := Parse(flag)
		if err != nil {
			return "", err
		}
		axes = append(axes, a)
	}
	g, err := New(axes, o)
	if err != nil {
		return "", err
	}
	var inputs []string
	for input, err := range g.Inputs {
		if err != nil {
			t.Fatalf("New has overlooked that %v", err)
		}
		inputs = append(inputs, string(input))
	}
	if int64(len(inputs)) != g.Len() {
		t.Errorf("%d inputs, but Len is %d", len(inputs), g.Len())
	}
	return strings.Join(inputs, " "), nil
}

func TestInputs(t *testing.T) {
	for _, c := range []struct{ signature, flags, want string }{
		{"func(seed int, rate float64)", "rate=0.1,1.125 seed=1..2", "[1,0.1] [2,0.1] [1,1.125] [2,1.125]"},
		{"func(struct{ Name string; N *uint8; On bool })", "name=007 n=007,NA on=yes", `{"Name":"007","N":7,"On":true} {"Name":"007","N":null,"On":true}`},
		{"func(n int)", "any=-1..1", "-1 0 1"},
		{"func(s string)", "s=1..2", `"1" "2"`},
		{"func(b []byte)", "b=a", `"YQ=="`},
		{"func(sizes []int, n int)", `sizes="[1,2]" n=1e3`, "[[1,2],1000]"},
		{"func([]float64)", "a=1 b=.5", "[1,0.5]"},
		{"func(map[string]int)", "a=1 b=02", `{"a":1,"b":2}`},
		{"func(any)", "a=1.50 b=x", `{"a":1.50,"b":"x"}`},
		{"", `a=true b=null c="1" d=01..01`, `{"a":true,"b":"null","c":"1","d":"01"}`},
		{"", "a=007,100", `{"a":"007"} {"a":"100"}`},
		{"func(seed int, rate float64)", "seed=1", "error: the parameter rate has no value"},
		{"func(seed int, rate float64)", "sead=1 rate=1", `error: no parameter "sead"; its parameters are "seed, rate"`},
		{"func(struct{ A, b int })", "b=1", "error: not exported"},
		{"func(struct{ A int })", "a=1 A=2", "error: both mean the field A"},
		{"func(n int)", "a=1 b=2", "error: cannot hold a, b"},
		{"func(n int)", "n=1..3..0.5", `error: n: "1.5" is not a whole number`},
		{"func(n int8)", "n=1..300", `error: "300" is out of the range of int8`},
		{"", "a=1 a=2", "error: appears twice"},
	} {
		got, err := inputsOf(t, c.signature, false, strings.Fields(c.flags)...)
		if part, fails := strings.CutPrefix(c.want, "error: "); fails != (err != nil) || fails && !strings.Contains(err.Error(), part) || !fails && got != c.want {
			t.Errorf("%s with %s: %s, %v; want %s", c.signature, c.flags, got, err, c.want)
		}
	}
	if got, err := inputsOf(t, "", true, "a=1.50,1e3", "b=true"); got != `{"a":"1.50","b":"true"} {"a":"1e3","b":"true"}` {
		t.Errorf("as text: %s, %v", got, err)
	}
}

// The largest grid starts at once, and a larger one is refused.
func TestLimitOfGrids(t *testing.T) {
	long, _ := Parse(fmt.Sprint("a=1..", MaxInputs))
	g, err := New([]*Axis{long}, Options{})
	if err != nil || g.Len() != MaxInputs {
		t.Fatal(g, err)
	}
	for input := range g.Inputs {
		if !slices.Equal(input, []byte(`{"a":1}`)) {
			t.Errorf("%s", input)
		}
		break
	}
	if _, err := New([]*Axis{long, Texts("b", []string{"x", "y"})}, Options{}); !errors.Is(err, records.ErrLimit) {
		t.Error(err)
	}
}
