package records

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/internal/value/valuejson"
)

// fitInputs converts inputs as a client does, with a type that has passed through its encoding.
func fitInputs(t *testing.T, typ *Type, strict bool, lines ...string) (fitted []string, in Inputs) {
	t.Helper()
	decoded, err := DecodeType(typ.Encode())
	if err != nil {
		t.Fatal(err)
	}
	in = NewInputs(func() (json.RawMessage, error) {
		if len(lines) == 0 {
			return nil, io.EOF
		}
		line := lines[0]
		lines = lines[1:]
		return json.RawMessage(line), nil
	}, decoded, strict)
	for input, _, err := in.Next(); err == nil; input, _, err = in.Next() {
		fitted = append(fitted, string(input))
	}
	return fitted, in
}

var someJSON = strings.Fields(`1 -2 -0 127 128 256 3.0 2.5 1e3 9223372036854775807 9223372036854775808 null true "" "4" "x" "yes" "NaN" "1+2i"
	"2024-01-31" "2/4/2012" "13/4/2012" [] [1,2] [1,"2"] [1,"x"] [["a",1]] {} {"N":1} {"n":"1"} {"N":[]} {"N":1,"other":2}`)

func TestInputsAreReadLikeAnArgument(t *testing.T) {
	typ := compileInferred(t, "struct{ID uint8; UnitPrice *float64; Pay int `column:\"a, b\"`; Pair [3]int; At time.Time; Q int `json:\",string\"`; "+
		"Opt bool `json:\",omitempty\"`; By map[string]int; Next *row; secret int}")
	keys := []string{"id", "unit_price", "UnitPrice", "a, b", "pair", "at", "q", "opt", "by", "secret", "other"}
	for seed := range seeds.Range(100, 2000) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		lines, strict := make([]string, 4), seed%2 == 0
		for i := range lines {
			lines[i] = "null"
			for range 1 + rnd.IntN(2*maxTypeDepth) {
				lines[i] = fmt.Sprintf(`{%q:%s,"next":%s}`, keys[rnd.IntN(len(keys))], someJSON[rnd.IntN(len(someJSON))], lines[i])
			}
			if !strict { // then only a file fails for a similar key with an unfit value
				lines[i] = strings.ReplaceAll(lines[i], `"unit_price"`, `"unit_price":"4","other"`)
			}
		}
		want := readAll(strings.NewReader(strings.Join(lines, "\n")), "a.jsonl", ReaderOptions{Type: typ, Partial: true, Strict: strict})
		got, in := fitInputs(t, typ, strict, lines...)
		if !slices.Equal(got, want.records) || len(in.Notes())-boolInt(in.Failure() != "") != len(want.notes) {
			t.Fatalf("seed %d: got %q with the notes %q, want %v", seed, got, in.Notes(), want)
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
				fitted, in := fitInputs(t, TypeOf(goType), strict, "null", input) // only a later input takes the quick path
				after, err := read(fitted[1])
				kind := reflect.TypeOf(sample).Kind()
				mayBePairs := kind == reflect.Map && input[0] == '['
				isDoubtful := input == "null" || input == "-0" || mayBePairs || kind == reflect.Complex128
				if announced := in.Failure() != ""; announced != (err != nil) && (announced || !isDoubtful) {
					t.Errorf("%s for %T: the failure is %q, but the decoder returns %v", input, sample, in.Failure(), err)
				}
				if before, err := read(input); err == nil && fitted[1] != input && !reflect.DeepEqual(before, after) {
					t.Errorf("%s for %T becomes %s", input, sample, fitted[1])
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
