package gotypes

import (
	"encoding/json"
	"math"
	"reflect"
	"strings"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/internal/value/codec"
	"farm/internal/value/internal/valuetest"
	"farm/internal/value/valuejson"
)

// TestToGoAsJSON checks that ToGo has the same result as json.Unmarshal of the value's JSON, even
// if ToGo does not create JSON.
func TestToGoAsJSON(t *testing.T) {
	for seed := range seeds.Range(300, 3_000) {
		v := valuetest.RandomValue(seed)
		j, err := valuetest.StdJSON(v.Interface())
		if err != nil {
			continue
		}
		units, err := codec.Encode([]codec.Root{{Name: "v", Type: valuetest.StaticType(v.Type()), Value: v}}, codec.Limits{})
		if err != nil {
			continue
		}
		for _, rt := range []reflect.Type{v.Type(), codec.AnyType} {
			want, got := reflect.New(rt), reflect.New(rt)
			if json.Unmarshal([]byte(j), want.Interface()) != nil {
				continue
			}
			err1 := ToGo(units[0].Data, 0, got.Interface(), valuejson.MarshalOptions{})
			shown := withoutOmitZero(want.Type())
			a, _ := valuetest.StdJSON(want.Convert(shown).Interface())
			b, _ := valuetest.StdJSON(got.Convert(shown).Interface())
			if err1 != nil || !reflect.DeepEqual(withoutNull(t, b), withoutNull(t, a)) {
				t.Fatalf("seed %d, %v into %v: %v\n got %s\nwant %s", seed, v.Type(), rt, err1, b, a)
			}
		}
	}
}

// withoutOmitZero returns a type without the tag option omitzero in its unnamed structs. That
// option depends on data that ToGo restores and JSON loses, such as a field with the tag "-", or an
// empty map with the option omitempty.
func withoutOmitZero(rt reflect.Type) reflect.Type {
	if rt.Name() != "" {
		return rt
	}
	switch rt.Kind() {
	case reflect.Pointer:
		return reflect.PointerTo(withoutOmitZero(rt.Elem()))
	case reflect.Slice:
		return reflect.SliceOf(withoutOmitZero(rt.Elem()))
	case reflect.Array:
		return reflect.ArrayOf(rt.Len(), withoutOmitZero(rt.Elem()))
	case reflect.Map:
		return reflect.MapOf(rt.Key(), withoutOmitZero(rt.Elem()))
	case reflect.Struct:
		var fields []reflect.StructField
		for f := range rt.Fields() {
			f.Type = withoutOmitZero(f.Type)
			f.Tag = reflect.StructTag(strings.ReplaceAll(string(f.Tag), ",omitzero", ""))
			fields = append(fields, f)
		}
		return reflect.StructOf(fields)
	}
	return rt
}

// withoutNull removes members that are null. ToGo restores a pointer to a nil slice, and JSON
// does not.
func withoutNull(t *testing.T, j string) any {
	var v any
	j = strings.NewReplacer(`\\ufffd`, "\ufffd", `\ufffd`, "\ufffd").Replace(j) // text that is not valid UTF-8
	if err := json.Unmarshal([]byte(j), &v); err != nil {
		t.Fatal(err)
	}
	var drop func(any)
	drop = func(v any) {
		switch v := v.(type) {
		case map[string]any:
			for k, x := range v {
				drop(x)
				if x == nil {
					delete(v, k)
				}
			}
		case []any:
			for _, x := range v {
				drop(x)
			}
		}
	}
	drop(v)
	return v
}

func toGo(t *testing.T, from, into any) {
	t.Helper()
	units, err := codec.Encode([]codec.Root{valuetest.Root("v", valuetest.PointerTo(from))}, codec.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	if err := ToGo(units[0].Data, 0, into, valuejson.MarshalOptions{}); err != nil {
		t.Fatalf("%T: %v", from, err)
	}
}

// TestToGoBeyondJSON checks values that JSON cannot represent.
func TestToGoBeyondJSON(t *testing.T) {
	type point struct {
		X    int
		y    int8
		note string
	}
	type node struct {
		Val         int
		Left, Right *node
		Kids        []*node
		Index       map[string]*node
		Any         any
		Err         error
		F           func()
	}
	var fs []float64
	toGo(t, []float64{1, math.NaN(), math.Inf(-1)}, &fs)
	if len(fs) != 3 || fs[0] != 1 || !math.IsNaN(fs[1]) || !math.IsInf(fs[2], -1) {
		t.Errorf("%v", fs)
	}
	var x any
	toGo(t, map[string]float64{"a": math.Inf(1)}, &x)
	if !reflect.DeepEqual(x, map[string]any{"a": math.Inf(1)}) {
		t.Errorf("%v", x)
	}
	shared := &point{X: 3}
	var ps []*struct{ X int }
	toGo(t, []*point{shared, shared, nil, {X: 4}}, &ps)
	if len(ps) != 4 || ps[0] != ps[1] || ps[0].X != 3 || ps[2] != nil || ps[3].X != 4 {
		t.Errorf("%v", ps)
	}
	var flat []struct{ X int }
	toGo(t, []*point{shared, shared}, &flat)
	if len(flat) != 2 || flat[1].X != 3 {
		t.Errorf("%v", flat)
	}
	type ring struct {
		Val  int
		Left *ring
	}
	loop := &node{Val: 7}
	loop.Left = loop
	var r *ring
	toGo(t, loop, &r)
	if r.Val != 7 || r.Left != r {
		t.Errorf("%v", r)
	}
	var keys map[struct{ X int }]string
	toGo(t, map[point]string{{X: 1}: "a"}, &keys)
	if keys[struct{ X int }{1}] != "a" {
		t.Errorf("%v", keys)
	}
	var c []complex128
	toGo(t, []complex128{1 + 2i}, &c)
	if c[0] != 1+2i {
		t.Errorf("%v", c)
	}
	var unrolled struct{ Left struct{ Val int } } // follows the cycle once
	toGo(t, loop, &unrolled)
	if unrolled.Left.Val != 7 {
		t.Errorf("%v", unrolled)
	}
	var s string
	units := valuetest.MustEncode(t, valuetest.Root("v", valuetest.PointerTo([]float64{math.NaN()})))
	if err := ToGo(units[0].Data, 0, &s, valuejson.MarshalOptions{}); err == nil {
		t.Error("a list became a string")
	}
}
