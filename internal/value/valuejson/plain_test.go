package valuejson

import (
	"go/types"
	"math"
	"reflect"
	"strings"
	"testing"

	"farm/internal/value/codec"
)

// TestMarshalPlain checks that the short way gives the same JSON as the general one, and that it
// leaves malformed units to it.
func TestMarshalPlain(t *testing.T) {
	for _, x := range []struct {
		value any
		plain bool
	}{
		{0, true}, {-1, true}, {42, true}, {math.MaxInt, true}, {math.MinInt, true},
		{0.0, true}, {math.Copysign(0, -1), true}, {1e21, true}, {1e-7, true}, {math.NaN(), true}, {math.Inf(-1), true},
		{"", true}, {"<a>\u2028\"\x00\xff", true}, {true, true}, {false, true},
		{strings.Repeat("long", 100), false}, {int8(5), false}, {uint(7), false}, {float32(0.1), false}, {[]int{1}, false},
	} {
		v := reflect.New(reflect.TypeOf(x.value)).Elem()
		v.Set(reflect.ValueOf(x.value))
		typ := types.Type(types.NewSlice(types.Typ[types.Int]))
		for _, b := range types.Typ {
			if b.Name() == v.Type().String() {
				typ = b
			}
		}
		units, err := codec.Encode([]codec.Root{{Name: "x", Type: typ, Value: v}}, codec.Limits{})
		if err != nil {
			t.Fatal(err)
		}
		data := units[0].Data
		want, _, err := marshal(data, 0, MarshalOptions{})
		if err != nil {
			t.Fatal(err)
		}
		j, plain := marshalPlain(data)
		if plain != x.plain || plain && string(j) != string(want) {
			t.Errorf("%v: %q, %v; want %q, %v", x.value, j, plain, want, x.plain)
		}
		if _, ok := marshalPlain(append(data[:len(data):len(data)], 0)); ok {
			t.Errorf("%v: a byte too many is accepted", x.value)
		}
		if _, ok := marshalPlain(data[:len(data)-1]); ok {
			t.Errorf("%v: a missing byte is accepted", x.value)
		}
	}
}
