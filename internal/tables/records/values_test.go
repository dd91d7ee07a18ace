package records

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/internal/value/valuejson"
)

// fitInput converts an input as a client does, with a type that has passed through its encoding.
func fitInput(t *testing.T, values *Values, typ *Type, input string) (string, error) {
	t.Helper()
	decoded, err := DecodeType(typ.Encode())
	if err != nil {
		t.Fatal(err)
	}
	fitted, err := values.FitInput([]byte(input), decoded)
	return string(fitted), err
}

var someJSON = strings.Fields(`1 -2 -0 127 128 256 3.0 2.5 1e3 9223372036854775807 9223372036854775808 null true "" "4" "x" "yes" "NaN" "1+2i"
	"2024-01-31" "2/4/2012" "13/4/2012" [] [1,2] [1,"2"] [1,"x"] [["a",1]] {} {"N":1} {"n":"1"} {"N":[]} {"N":1,"other":2}`)

// The reader of a file with one record is the oracle, whichever values have come before.
func TestValuesAreReadLikeAnArgument(t *testing.T) {
	typ := compileInferred(t, "struct{ID uint8; UnitPrice *float64; Pay int `column:\"a, b\"`; Pair [3]int; At time.Time; Q int `json:\",string\"`; "+
		"Opt bool `json:\",omitempty\"`; By map[string]int; Next *row; secret int}")
	keys := []string{"id", "unit_price", "UnitPrice", "a, b", "pair", "at", "q", "opt", "by"}
	values := NewValues(ValueOptions{MayLackKeys: true})
	for seed := range seeds.Range(400, 8000) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		line := "null"
		for range 1 + rnd.IntN(3) {
			line = fmt.Sprintf(`{%q:%s,"next":%s}`, keys[rnd.IntN(len(keys))], someJSON[rnd.IntN(len(someJSON))], line)
		}
		got, err := fitInput(t, values, typ, line)
		alone, errAlone := fitInput(t, NewValues(ValueOptions{MayLackKeys: true}), typ, line)
		if got != alone || (err == nil) != (errAlone == nil) {
			t.Fatalf("%s becomes %s after other values, and %s alone", line, got, alone)
		}
		want := readAll(strings.NewReader(line), "a.jsonl", ReaderOptions{Type: typ, Partial: true})
		if err == nil && !slices.Equal([]string{got}, want.records) {
			t.Fatalf("%s becomes %s, want %v", line, got, want)
		}
	}
}

func TestKeysOfValues(t *testing.T) {
	for _, c := range []struct {
		parameters, value, want string
		refusal                 string // also where keys may be absent
		lacksKey                bool
	}{
		{parameters: "struct{ Files, NumReads int }", value: ` {"files": 1, "num_reads": 2}`, want: `[{1 2}]`},
		{parameters: "struct{ Files int }", value: `null`, refusal: "is null"},
		{parameters: "struct{ Files, Reads int }", value: `{"files":1,"name":"a","reads":2}`, want: `[{1 2}]`},
		{parameters: "struct{ Files, Reads int }", value: `{"files":1}`, want: `[{1 0}]`, lacksKey: true},
		{parameters: "struct{ Files, Reads int }", value: `{"files":1,"reads":null}`, refusal: "Reads"},
		{parameters: "struct{ Files, Reads int }", value: `{"files":1,"count":2}`, refusal: "Reads"},
		{parameters: "[]struct{ In struct{ N int } }", value: `[{"in":{"n":1}},{"in":{"files":2}}]`, refusal: "N"},
		{parameters: "struct{ Files, reads int }", value: `{"files":1,"reads":2}`, refusal: "not exported"},
	} {
		_, function := signatures(t, "package p\n", "", c.parameters)
		for _, mayLackKeys := range []bool{false, true} {
			got, err := NewValues(ValueOptions{MayLackKeys: mayLackKeys}).Fit([]byte(c.value), Parameters(function))
			if fails := c.refusal != "" || (c.lacksKey && !mayLackKeys); fails || err != nil {
				if !fails || err == nil || !strings.Contains(strings.ToLower(err.Error()), strings.ToLower(c.refusal)) {
					t.Errorf("%s for %s: %s, %v", c.value, c.parameters, got, err)
				}
				continue
			}
			var read struct{ Files, NumReads, Reads int }
			if err := json.Unmarshal(got, &read); err != nil || fmt.Sprintf("[{%d %d}]", read.Files, read.NumReads+read.Reads) != c.want {
				t.Errorf("%s for %s: %s, %v", c.value, c.parameters, got, err)
			}
		}
	}
}

// The decoder of cells is the oracle: each announced input fails, few others do, and a conversion
// changes no value that it reads.
func TestFailuresAreThoseOfTheDecoder(t *testing.T) {
	for _, sample := range []any{0, int8(0), uint8(0), uint64(0), 0.0, 0i, false, "", new(0), []int{}, []rune{}, map[string]int{}, struct{ N int }{}} {
		goType := checkInferred(t, fmt.Sprintf("= %T", sample))
		for _, input := range someJSON {
			for _, strict := range []bool{false, true} {
				read := func(j string) (any, error) {
					v := reflect.New(reflect.TypeOf(sample)).Elem()
					err := valuejson.ReadOptions{Strict: strict}.DecodeJSON(goType, v, []byte(j))
					return v.Interface(), err
				}
				fitted, failure := fitInput(t, NewValues(ValueOptions{Strict: strict, MayLackKeys: true}), TypeOf(goType), input)
				after, err := read(fitted)
				kind := reflect.TypeOf(sample).Kind()
				mayBePairs := kind == reflect.Map && input[0] == '['
				isDoubtful := input == "-0" || mayBePairs || kind == reflect.Complex128
				if announced := failure != nil; announced != (err != nil) && (announced || !isDoubtful) {
					t.Errorf("%s for %T: the failure is %v, but the decoder returns %v", input, sample, failure, err)
				}
				if before, err := read(input); err == nil && failure == nil && fitted != input && !reflect.DeepEqual(before, after) {
					t.Errorf("%s for %T becomes %s", input, sample, fitted)
				}
			}
		}
	}
}

func TestInvalidEncodedTypes(t *testing.T) {
	for _, data := range []string{``, `[]`, `[{"kind":7}]`, `[{"kind":99}]`, `[{"kind":10,"deeper":1}]`} {
		if _, err := DecodeType([]byte(data)); err == nil {
			t.Errorf("%q is accepted", data)
		}
	}
}
