package directjson

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"farm/internal/value/valuejson"
)

// generator makes types and values. Values of one type often share their memory.
type generator struct {
	*rand.Rand
	last map[reflect.Type]reflect.Value
}

var leaves = []any{
	true, false, 0, 10, 9, -1, math.MaxInt64, int8(-128), uint64(math.MaxUint64),
	0.0, 0.1, 1e21, 1e-7, float32(1e-6), float32(3e38),
	"", "{", "é<\u2028", "\"\\\n\x01", "\ufffd",
	time.Time{}, time.Unix(1e9, 500).UTC(), time.Unix(1e9, 0).In(time.FixedZone("", 3600)),
}

func (g generator) leaf() reflect.Value { return reflect.ValueOf(leaves[g.IntN(len(leaves))]) }

func (g generator) typ(depth int) reflect.Type {
	if depth <= 0 {
		return g.leaf().Type()
	}
	elem := g.typ(depth - 1)
	switch g.IntN(8) {
	case 0:
		return reflect.SliceOf(elem)
	case 1:
		return reflect.ArrayOf(2, elem)
	case 2:
		return reflect.PointerTo(elem)
	case 3:
		return reflect.MapOf(reflect.TypeFor[string](), elem)
	case 4:
		return reflect.MapOf(reflect.TypeFor[int](), elem)
	case 5:
		return reflect.TypeFor[any]()
	}
	var fields []reflect.StructField
	for i, t := range []reflect.Type{elem, g.typ(depth - 1), elem}[:1+g.IntN(3)] {
		tags := []reflect.StructTag{"", "", `json:",omitempty"`, reflect.StructTag(fmt.Sprintf(`json:"n%d"`, i))}
		fields = append(fields, reflect.StructField{Name: fmt.Sprint("F", i), Type: t, Tag: tags[g.IntN(len(tags))]})
	}
	return reflect.StructOf(fields)
}

func (g generator) value(t reflect.Type) reflect.Value {
	if v, ok := g.last[t]; ok && g.IntN(3) == 0 {
		return v
	}
	v := reflect.New(t).Elem()
	if g.IntN(8) > 0 {
		g.fill(v)
	}
	g.last[t] = v
	return v
}

func (g generator) fill(v reflect.Value) {
	switch t := v.Type(); {
	case t.Name() != "":
		leaf := g.leaf()
		for leaf.Type() != t {
			leaf = g.leaf()
		}
		v.Set(leaf)
	case t.Kind() == reflect.Interface:
		v.Set(g.value(g.typ(g.IntN(2))))
	case t.Kind() == reflect.Pointer:
		v.Set(g.value(t.Elem()).Addr())
	case t.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(t))
		for range g.IntN(4) {
			v.SetMapIndex(g.value(t.Key()), g.value(t.Elem()))
		}
	case t.Kind() == reflect.Struct:
		for f, field := range v.Fields() {
			field.Set(g.value(f.Type))
		}
	default:
		if t.Kind() == reflect.Slice {
			v.Set(reflect.MakeSlice(t, g.IntN(3), 2))
		}
		for i := range v.Len() {
			v.Index(i).Set(g.value(t.Elem()))
		}
	}
}

func TestGeneratedValuesAgreeWithPackageValue(t *testing.T) {
	const seeds = 5000
	read := 0
	for seed := range uint64(seeds) {
		g := generator{rand.New(rand.NewPCG(seed, 0)), map[reflect.Type]reflect.Value{}}
		typ := g.typ(g.IntN(4))
		v := g.value(typ)
		if !checkResult(t, v) || t.Failed() {
			t.Fatalf("seed %d: %#v is refused, or written wrongly", seed, v)
		}
		j := NewResults(typ, false).JSON(v)
		got := g.value(typ) // it has the input of an earlier call
		if !NewArguments([]reflect.Value{got}, false /* needsKeys */).Set(j) {
			continue
		}
		read++
		want := reflect.New(typ).Elem()
		err := valuejson.ReadOptions{Strict: true}.DecodeJSON(nil, want, j)
		if err != nil || !reflect.DeepEqual(got.Interface(), want.Interface()) {
			t.Fatalf("seed %d: %s is read as %#v; want %#v, %v", seed, j, got, want, err)
		}
	}
	if read < seeds*9/10 {
		t.Errorf("only %d of %d values were read", read, seeds)
	}
}
