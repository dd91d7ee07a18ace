package live

import (
	"encoding/json"
	"errors"
	"fmt"
	"image"
	"maps"
	"math"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/engine/typeinfo"
	"farm/internal/engine/vm/gonum"
	"farm/internal/engine/vm/stdlib"
	ns "farm/internal/namespace"
	"farm/internal/namespace/form"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
)

type (
	sentRow struct {
		ID    int32 `json:"id"`
		Name  string
		Tags  map[string]bool
		At    time.Time
		Wait  time.Duration
		Place *image.Point
		Any   any
		sentPart
	}
	sentPart   struct{ Price float64 }
	sentSecret struct {
		ID   int
		Name []byte
		key  int
	}
	sentList []float32
)

// sentValues returns Go values of many types, of which some are versions of others.
func sentValues() []any {
	type sentPart struct {
		Price float64
		Count int
	}
	place := &image.Point{X: 1}
	rows := []sentRow{{ID: 1, Name: "a", Tags: map[string]bool{"x": true, "y": false}, At: time.Unix(9, 0).UTC(), Place: place, Any: []int{1}}, {Place: place}}
	return []any{rows, []sentRow{}, []sentPart{{1, 0}}, []sentPart{{1.5, 2}}, []*sentPart{nil, {}}, []sentSecret{{ID: 2}}, []sentSecret{{1, []byte("n"), 3}},
		sentList{0.1}, []int{1, 300}, []int8{1}, []float64{0.1, 2}, []float64{1}, []byte{1, 2}, [][]float32{{1}, nil}, [][2]int{{1, 2}}, []string{"a", "\xff"},
		[]any{1, "a", map[string]any{"ID": 1.0}}, map[string]int{"Price": 1}, map[int]string{1: "a"}, sentPart{2, 1}, &sentPart{}, "text", 7,
		[]*big.Int{big.NewInt(3)}, []url.URL{{Host: "h"}}, []image.Rectangle{{Max: *place}}, []json.RawMessage{[]byte("1")}, []error{errors.New("e")},
		[]*time.Location{time.UTC, time.FixedZone("x", 60)}, []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}
}

// sentSets returns a set of each such value in each way.
func sentSets(t *testing.T) (list []ns.Given) {
	for _, v := range sentValues() {
		for _, x := range []ns.Given{{Mode: gotypes.Exact}, {Mode: gotypes.Exact, Strict: true}, {Mode: gotypes.Loose}, {Mode: gotypes.Plain}} {
			var err error
			x.Unit = true
			if x.Value, err = x.Mode.Encode(reflect.ValueOf(v)); err != nil {
				t.Fatal(err)
			}
			list = append(list, x)
		}
		j, err := json.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, ns.Given{Value: j}, ns.Given{Value: j, Strict: true}, ns.Given{Value: j, Example: []byte("[0.5]")})
	}
	return list
}

// prepare does the work of a client. It returns the request and its item, or nil if the client
// leaves the value to the leader.
func prepare(items ns.Items, x ns.Given) (request ns.Given, item []byte) {
	request = x
	request.Value = nil
	if x.Mode == gotypes.Exact {
		request.Value, _ = codec.Types(x.Value) // after an error, there is no form
	}
	f := request.Form(items, "v")
	request.Prepared = &ns.Prepared{Form: f}
	if head := f.HeadFor(x.Value); head != nil && x.Mode == gotypes.Exact {
		return request, append(head, x.Value...)
	}
	head, unit, err := f.Make(form.Source{Value: x.Value, Unit: x.Unit, Strict: x.Strict, Mode: x.Mode})
	if err != nil {
		return request, nil
	}
	return request, append(head, unit...)
}

// setPrepared does the work of the leader.
func setPrepared(items ns.Items, request ns.Given, item []byte) (ns.Delta, error) {
	if err := ns.CheckItem(len(item), item, func() ([]byte, error) { return nil, nil }); err != nil {
		return ns.Delta{}, err
	}
	request.Prepared.Beginning = item
	return request.Set(items, "v")
}

// The oracle is the leader's own conversion.
func TestPreparedItemsEqualConvertedOnes(t *testing.T) {
	sets, r := sentSets(t), rand.New(rand.NewPCG(1, 2))
	succeeded, prepared := 0, 0
	for range 1500 {
		items := ns.Items{}
		for step := range 6 {
			i := r.IntN(len(sets))
			if step > 0 && r.IntN(8) == 0 { // its types stay in the namespace
				items[fmt.Sprint("v/w", step)] = items["v/v"]
				delete(items, "v/v")
				maps.DeleteFunc(items, func(_ string, b []byte) bool { return b == nil })
			}
			want, err := sets[i].Set(items, "v")
			if request, item := prepare(items, sets[i]); item != nil {
				prepared++
				if got, gotErr := setPrepared(items, request, item); err != nil || gotErr != nil || !reflect.DeepEqual(got, want) {
					t.Fatalf("set %d in %q:\nthe client gives %q, %v\nthe leader gives %q, %v", i, items, got, gotErr, want, err)
				}
			}
			if err == nil {
				succeeded++
				want.Apply(items)
			}
		}
	}
	if prepared < succeeded*9/10 {
		t.Errorf("the client has made only %d of %d items", prepared, succeeded)
	}
}

// The oracle is an engine, which must load whatever the leader accepts.
func TestDamagedValuesAreRefusedOrLoad(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	damage := func(b []byte) []byte {
		b = slices.Clone(b)
		b[r.IntN(len(b))] += byte([]int{1, -1, 2, 32, r.Int()}[r.IntN(5)])
		return b
	}
	accepted := 0
	for i, x := range sentSets(t) {
		for round := 0; x.Mode == gotypes.Exact && !x.Strict && round < len(x.Value); round++ {
			items, sent := ns.Items{}, x
			sent.Value = damage(x.Value)
			var d ns.Delta
			var err error
			switch round % 3 {
			case 0: // the leader converts the value
				d, err = sent.Set(items, "v")
			case 1:
				request, item := prepare(items, sent)
				d, err = setPrepared(items, request, item)
			default:
				request, item := prepare(items, x)
				d, err = setPrepared(items, request, damage(item))
			}
			if err != nil {
				continue
			}
			accepted++
			d.Apply(items)
			l := New(LoadOptions{})
			if err := l.Restore(items); err != nil {
				t.Errorf("set %d leaves %q: %v", i, items, err)
			} else if _, err := run(t, l, "_ = v"); err != nil {
				t.Errorf("set %d leaves %q: %v", i, items, err)
			}
			l.Close()
		}
	}
	if accepted < 100 {
		t.Errorf("only %d damaged values were accepted", accepted)
	}
}

// The client and the leader have the same version of Go here, so the leader must know each type.
func TestValuesCanHaveEachTypeOfTheLibrary(t *testing.T) {
	libraries := maps.Clone(stdlib.Std())
	maps.Copy(libraries, gonum.Packages())
	for path, library := range libraries {
		pkg, err := typeinfo.New().Import(path)
		if err != nil || library.Type == nil || strings.HasSuffix(path, "/graph/iterator") { // its types point into the runtime's maps
			continue
		}
		for _, name := range pkg.Scope().Names() {
			rt := library.Type(name)
			if rt == nil {
				continue
			}
			unit, err := gotypes.Exact.Encode(reflect.MakeSlice(reflect.SliceOf(rt), 1, 1))
			if err != nil {
				continue
			}
			_, err = ns.Given{Value: unit, Unit: true, Mode: gotypes.Exact}.Set(ns.Items{}, "v")
			if err != nil && !strings.Contains(err.Error(), "cannot declare") {
				t.Errorf("%v: %v", rt, err)
			}
		}
	}
}

// declaredVariable returns the items of a namespace after a cell, and the unit of its variable v.
func declaredVariable(t *testing.T, source string) (ns.Items, []byte) {
	t.Helper()
	l, items := New(LoadOptions{}), ns.Items{}
	defer l.Close()
	r, err := run(t, l, source)
	if err != nil {
		t.Fatal(err)
	}
	r.Delta.Apply(items)
	return items, items["v/v"][len(ns.VariableHead(items["v/v"])):]
}

func TestJSONWithKeysThatCouldNotLoadIsRefused(t *testing.T) {
	for typ, j := range map[string]string{
		"map[float64]int":           `{"0": 1, "-0": 2}`,
		"map[complex128]int":        `{"(NaN+1i)": 1}`,
		"map[struct{F float64}]int": `[[{"F": "NaN"}, 1]]`,
	} {
		items, _ := declaredVariable(t, "var v "+typ)
		if _, err := ns.SetJSON(items, "v", []byte(j)); !errors.Is(err, ns.ErrBadValue) {
			t.Errorf("%s gets %s: %v", typ, j, err)
		}
	}
}

// A notebook sends the stored form of a variable in place of JSON.
func TestStoredFormsAreChecked(t *testing.T) {
	for source, hasOnlyData := range map[string]bool{
		`type T struct{ a []int; P *T; Ok bool }; v := []T{{a: make([]int, 1, 9), P: &T{}}, {Ok: true}}`:        true,
		`import "time"; v := map[time.Time]bool{}; for i := range int64(300) { v[time.Unix(i<<30, i)] = true }`: true,
		`type T bool; v := []any{T(true)}`:              false,
		`import "strings"; v := []any{strings.ToUpper}`: false,
	} {
		items, unit := declaredVariable(t, source)
		x := ns.Given{Value: unit, Strict: true}
		if d, err := x.Set(items, "v"); err != nil || !d.Empty() {
			t.Errorf("%s: %v, %v", source, d, err)
		}
		request, item := prepare(items, x)
		if (item != nil) != hasOnlyData {
			t.Errorf("%s: the client makes %q", source, item)
		}
		if item == nil {
			continue
		}
		if d, err := setPrepared(items, request, item); err != nil || !d.Empty() {
			t.Errorf("%s, prepared: %v, %v", source, d, err)
		}
		x.Value = append(slices.Clone(unit[:len(unit)-1]), 2)
		if _, err := x.Set(items, "v"); !errors.Is(err, ns.ErrBadValue) {
			t.Errorf("%s, with a wrong bool: %v", source, err)
		}
	}
}

func TestArraysFitBitForBit(t *testing.T) {
	negativeZero := math.Copysign(0, -1)
	for _, c := range []struct{ stored, sent, want any }{
		{[]float64{}, []float32{0.1, float32(math.Inf(-1))}, []float64{float64(float32(0.1)), math.Inf(-1)}},
		{[]float32{}, []float64{0.5, negativeZero, math.NaN()}, []float32{0.5, float32(negativeZero), float32(math.NaN())}},
		{[]float32{}, []float64{0.1}, nil},
		{[]int{}, []float64{3}, []int{3}},
		{[]int{}, []float64{negativeZero}, nil},
		{[]int{}, []float64{math.NaN()}, nil},
		{[]int32{}, []int64{1 << 40}, nil},
		{[]float64{}, []uint64{1<<53 + 1}, nil},
		{[]uint64{}, []int64{math.MaxInt64}, []uint64{math.MaxInt64}},
		{[][]int{}, [][2]uint8{{1, 255}}, [][]int{{1, 255}}},
		{[][3]int{}, [][2]int{{1, 2}}, nil},
		{"", []uint8{1}, nil},
		{[]int{}, []bool{true}, nil},
		{[]complex128{}, []complex64{0.1 + 2i}, []complex128{complex128(complex64(0.1 + 2i))}},
		{[]complex64{}, []complex128{0.1}, nil},
		{[]complex64{}, []int{2}, []complex64{2}},
		{[]float64{}, []complex128{1i}, nil},
	} {
		set := func(items ns.Items, v any) (ns.Items, error) {
			unit, err := gotypes.Exact.Encode(reflect.ValueOf(v))
			if err != nil {
				t.Fatal(err)
			}
			d, err := ns.Given{Value: unit, Unit: true, Mode: gotypes.Exact, Strict: true}.Set(items, "v")
			d.Apply(items)
			return items, err
		}
		stored, _ := set(ns.Items{}, c.stored)
		got, err := set(stored, c.sent)
		if c.want == nil {
			if !errors.Is(err, ns.ErrBadValue) {
				t.Errorf("%T gets %v: %v", c.stored, c.sent, err)
			}
		} else if want, _ := set(ns.Items{}, c.want); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%T gets %v: %q, %v", c.stored, c.sent, got, err)
		}
	}
}
