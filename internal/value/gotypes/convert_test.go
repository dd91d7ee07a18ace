package gotypes

import (
	"math"
	"math/rand/v2"
	"reflect"
	"sync"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/internal/value/codec"
	"farm/internal/value/internal/valuetest"
	"farm/internal/value/valuejson"
)

type kin struct {
	Name     string `json:"name"`
	Age      int
	Share    float64
	Left     *kin
	Right    *kin
	Known    map[string]*kin
	Tags     map[string]int
	More     []*kin
	Any      any
	Score    *float64
	embedded // its fields are those of kin in JSON
}

type embedded struct{ Depth int16 }

// randomKin makes people who know each other, perhaps in circles.
func randomKin(rnd *rand.Rand) *kin {
	all := make([]*kin, 1+rnd.IntN(6))
	for i := range all {
		all[i] = &kin{}
	}
	one := func() *kin {
		if rnd.IntN(3) == 0 {
			return nil
		}
		return all[rnd.IntN(len(all))]
	}
	half := 0.5
	for i, k := range all {
		k.Name, k.Age, k.Depth, k.Left, k.Right = string(rune('a'+i)), rnd.IntN(9), int16(i), one(), one()
		k.Share = []float64{0, 1, 2.5, math.Inf(1), -3}[rnd.IntN(5)]
		if rnd.IntN(2) == 0 {
			k.Known = map[string]*kin{"x": one(), "y": one()}
		}
		switch o := one(); {
		case o == nil:
			k.Tags, k.Score = map[string]int{"t": i}, &half
		case o.Tags != nil:
			k.Tags = o.Tags
		default:
			k.More = []*kin{o, one(), o}
		}
		k.Any = []any{nil, "text", 2.5, math.Inf(-1), true, map[string]any{"n": 1.0}, []any{"l", math.Inf(1)}}[rnd.IntN(7)]
	}
	return all[0]
}

// same reports whether two values are equal, with the same pointers and maps at the same
// places.
type same struct {
	there, back map[uintptr]uintptr
	copies      bool // pointers to numbers may lead to copies: new variables have none
}

func (s same) values(a, b reflect.Value) bool {
	if a.Type() != b.Type() {
		return false
	}
	switch a.Kind() {
	case reflect.Pointer, reflect.Map:
		if a.IsNil() || b.IsNil() {
			return a.IsNil() == b.IsNil()
		}
		if s.copies && a.Kind() == reflect.Pointer && a.Elem().Kind() != reflect.Struct {
			return s.values(a.Elem(), b.Elem())
		}
		to, known := s.there[a.Pointer()]
		from, met := s.back[b.Pointer()]
		if known || met {
			return to == b.Pointer() && from == a.Pointer()
		}
		s.there[a.Pointer()], s.back[b.Pointer()] = b.Pointer(), a.Pointer()
		if a.Kind() == reflect.Pointer {
			return s.values(a.Elem(), b.Elem())
		}
		for _, k := range a.MapKeys() {
			if x := b.MapIndex(k); !x.IsValid() || !s.values(a.MapIndex(k), x) {
				return false
			}
		}
		return a.Len() == b.Len()
	case reflect.Interface:
		return a.IsNil() && b.IsNil() || !a.IsNil() && !b.IsNil() && s.values(a.Elem(), b.Elem())
	case reflect.Slice:
		if a.Len() != b.Len() || a.IsNil() != b.IsNil() {
			return false
		}
		for i := range a.Len() {
			if !s.values(a.Index(i), b.Index(i)) {
				return false
			}
		}
		return true
	case reflect.Struct:
		for i := range a.NumField() {
			if !s.values(a.Field(i), b.Field(i)) {
				return false
			}
		}
		return true
	case reflect.Float64:
		return math.Float64bits(a.Float()) == math.Float64bits(b.Float())
	}
	return a.Equal(b)
}

// TestGoToGo checks that a Go value comes back equal, with the same sharing, from a new
// variable, from one of its own type, and from one of a similar type.
func TestGoToGo(t *testing.T) {
	type other struct {
		Right, Left *other
		NAME        string
		Known       map[string]*other
		Tags        map[string]int
		Score       *float64
		More        []*other
		Any         any
		Age         int64
		Share       float64
		Depth       int
	}
	for seed := range seeds.Range(100, 2_000) {
		v := randomKin(rand.New(rand.NewPCG(seed, 1)))
		unit, err := FromGo(v)
		if err != nil {
			t.Fatal(err)
		}
		for name, set := range map[string]func() ([]byte, error){
			"new": func() ([]byte, error) { data, _, err := Loose.Infer(unit); return data, err },
			"own": func() ([]byte, error) { return Loose.Convert(unit, unit, valuejson.ReadOptions{}) },
			"other": func() ([]byte, error) {
				sample, err := FromGo(&other{})
				if err != nil {
					return nil, err
				}
				return Loose.Convert(sample, unit, valuejson.ReadOptions{})
			},
		} {
			data, err := set()
			if err != nil {
				t.Fatalf("seed %d, %s: %v", seed, name, err)
			}
			var got *kin
			if err := ToGo(data, 0, &got, valuejson.MarshalOptions{}); err != nil {
				t.Fatalf("seed %d, %s: %v", seed, name, err)
			}
			if !(same{map[uintptr]uintptr{}, map[uintptr]uintptr{}, name == "new"}).values(reflect.ValueOf(v), reflect.ValueOf(got)) {
				a, _ := valuejson.View(unit, 0, valuejson.ViewLimits{})
				b, _ := valuejson.View(data, 0, valuejson.ViewLimits{})
				t.Fatalf("seed %d, %s:\n got %s\nfrom %s", seed, name, b, a)
			}
		}
	}
}

// TestInfer checks the types of new variables.
func TestInfer(t *testing.T) {
	p := new(int)
	for _, x := range []struct {
		v    any
		want string
	}{
		{5, "int"}, {int64(5), "int"}, {math.NaN(), "float64"}, {[]float64{1, math.NaN()}, "[]float64"}, {[]*int{p, p}, "[]int"},
		{map[string]float32{"a": float32(math.Inf(1))}, "map[string]float64"}, {[]complex64{1}, "[]any"}, {2i, "complex128"},
		{map[string]any{"a": 1}, "map[string]int"}, {[]any{1, "a"}, "[]any"}, {struct{ A []int }{[]int{1}}, "map[string]any"},
	} {
		unit, err := FromGo(x.v)
		if err != nil {
			t.Fatal(err)
		}
		data, typ, err := Loose.Infer(unit)
		if err != nil || typ != x.want {
			t.Errorf("%v: %s %v, want %s", x.v, typ, err, x.want)
			continue
		}
		if s, err := codec.TypeString(data, 0); err != nil || s != x.want {
			t.Errorf("%v: encoded as %s %v", x.v, s, err)
		}
	}
}

func TestWholeFloatsStayFloats(t *testing.T) {
	for want, v := range map[string]any{
		"float64": 2.0, "[]float64": []float64{1, 1 << 63}, "map[string]float64": map[string]float64{"a": 0},
		"map[string]int": map[float64]int{1: 2},
	} {
		unit, err := FromGo(v)
		if err != nil {
			t.Fatal(err)
		}
		if _, typ, err := Loose.Infer(unit); typ != want || err != nil {
			t.Errorf("%#v: type %s, %v, want %s", v, typ, err, want)
		}
	}
}

// A struct whose fields all stay behind has no memory at its receiver, so no reference to it can
// name an object.
func TestReferencesToStructsWithoutData(t *testing.T) {
	type hooks struct {
		Done func() `json:"-"`
		mu   sync.Mutex
	}
	type config[T any] struct {
		One  *T
		Many []T
		Pair *[2]T
		N    int
	}
	want := config[struct{}]{One: &struct{}{}, Many: make([]struct{}, 3), Pair: &[2]struct{}{}, N: 7}
	sample, _ := FromGo(want)
	for _, mode := range []Mode{Loose, Exact} {
		unit, err := mode.Encode(reflect.ValueOf(config[hooks]{One: &hooks{}, Many: make([]hooks, 3), Pair: &[2]hooks{}, N: 7}))
		if err == nil {
			unit, err = mode.Convert(sample, unit, valuejson.ReadOptions{})
		}
		var got config[struct{}]
		if err == nil {
			err = codec.Decode(unit, []codec.Root{{Value: reflect.ValueOf(&got).Elem()}}, codec.Limits{})
		}
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("mode %d: %+v, %v", mode, got, err)
		}
	}
}

// A node converts what clients send. So for any pair of types, and for damaged bytes, a conversion
// must end with an error or with a unit. The unit of an intact value must be one that Decode
// accepts.
func TestConvertBetweenAnyTypes(t *testing.T) {
	converted := 0
	for seed := range seeds.Range(2_000, 20_000) {
		r := rand.New(rand.NewPCG(seed, 2))
		mode, from, to := Mode(r.IntN(5)), valuetest.RandomValue(seed), valuetest.RandomValue(seed+r.Uint64N(2))
		unit, err := mode.Encode(from)
		sample, sampleErr := FromGo(to.Addr().Interface())
		if err != nil || sampleErr != nil {
			continue
		}
		if data, err := mode.Convert(sample, unit, valuejson.ReadOptions{}); err == nil {
			converted++
			if err := codec.Decode(data, []codec.Root{{Value: reflect.New(to.Addr().Type()).Elem()}}, codec.Limits{}); err != nil {
				t.Fatalf("seed %d, %v to %v: %v", seed, from.Type(), to.Type(), err)
			}
		}
		for range 4 {
			unit[r.IntN(len(unit))] = byte(r.IntN(int(codec.Refused) + 1))
			_, _ = mode.Convert(sample, unit, valuejson.ReadOptions{})
			_, _, _ = mode.Infer(unit)
			_ = CheckJSON(unit, 0)
		}
	}
	if converted < 500 {
		t.Errorf("only %d values were converted", converted)
	}
}
