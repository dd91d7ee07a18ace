package valuejson

import (
	"bytes"
	"encoding/json"
	"go/types"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"farm/internal/value/codec"
)

// The short way from JSON takes the usual notations, and gives the same values as the way through a
// unit.
func TestSetBasic(t *testing.T) {
	texts := []string{"", " 1", "1 ", "0", "-0", "1", "-1", "+1", "01", "1_0", "0x1", "127", "128", "255", "256", "-129", "1.", ".5", "1.5", "2.0", "1e3", "1e39",
		"1e999", "0.1", "16777217", "9223372036854775807", "9223372036854775808", "18446744073709551616", "Inf", "nan", `"NaN"`, "null", "true", "false", "T",
		`"`, `""`, `"a"`, `"a" `, `"a"b"`, `"é<"`, `"a\n"`, "\"\n\"", "\"\xff\"", "\"\ufffd\"", `"1"`, "[1]", "{}"}
	for _, rt := range codec.BasicTypes[codec.Bool : codec.String+1] {
		pl := codec.PlanOf(types.Universe.Lookup(rt.Name()).Type(), rt)
		taken := 0
		for _, j := range texts {
			got, want := reflect.New(pl.Type).Elem(), reflect.New(pl.Type).Elem()
			if !setBasic(got, []byte(j)) {
				if !got.IsZero() {
					t.Errorf("%s: the refused %q has set %v", pl.ID, j, got)
				}
				continue
			}
			taken++
			if err := (ReadOptions{}).decodeThroughUnit(pl, pl.Static, want, []byte(j)); err != nil || !bytes.Equal(unitOf(t, pl.Static, got), unitOf(t, pl.Static, want)) {
				t.Errorf("%s: %q gives %v; want %v, %v", pl.ID, j, got, want, err)
			}
		}
		if taken == 0 && pl.Kind != codec.Complex64 && pl.Kind != codec.Complex128 {
			t.Errorf("%s: no text takes the short way", pl.ID)
		}
	}
	var n json.Number
	if err := DecodeJSON(nil, reflect.ValueOf(&n).Elem(), []byte(`"text"`)); err == nil {
		t.Errorf("a json.Number is read like a string: %q", n)
	}
}

// The short way to JSON gives the same JSON as the way through a unit, and leaves that way
// everything that is inexact or too large.
func TestMarshalBasic(t *testing.T) {
	const limit = 200
	for short, values := range map[bool][]any{
		true: {0, math.MinInt, int8(-5), uint8(200), uint64(math.MaxUint64), uintptr(1), 0.1, math.Copysign(0, -1), 1e21, 1e-7, -math.MaxFloat64, float32(0.1),
			true, false, "", "<a>\u2028\"\x00é", strings.Repeat("a", 100)},
		false: {math.NaN(), float32(math.Inf(1)), "\xff", strings.Repeat("a", limit-5), strings.Repeat("\n", 100), strings.Repeat("a", limit+1), 1i, []int{1},
			time.Second, json.Number("1")},
	} {
		for _, x := range values {
			v := reflect.New(reflect.TypeOf(x)).Elem()
			v.Set(reflect.ValueOf(x))
			j, ok := MarshalBasic(nil, v, limit)
			if ok != short {
				t.Errorf("%#v: %s, %v", x, j, ok)
			}
			if !ok {
				continue
			}
			unit := unitOf(t, nil, v)
			if want, exact, err := MarshalExact(unit, 0, MarshalOptions{}); err != nil || !exact || !bytes.Equal(j, want) {
				t.Errorf("%#v: %s; want %s, %v, %v", x, j, want, exact, err)
			}
			if _, ok := MarshalBasic(nil, v, len(unit)-1); ok {
				t.Errorf("%#v: a unit of %d bytes is below a smaller limit", x, len(unit))
			}
		}
	}
}

func unitOf(t *testing.T, typ types.Type, v reflect.Value) []byte {
	t.Helper()
	units, err := codec.Encode([]codec.Root{{Name: "x", Type: typ, Value: v}}, codec.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	return units[0].Data
}
