package gotypes

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"farm/internal/value/codec"
)

// anchored remembers where it was decoded, as a callback would.
type anchored struct {
	home *anchored `farm:"binary"`
}

func (*anchored) MarshalBinary() ([]byte, error) { return nil, nil }

func (a *anchored) UnmarshalBinary([]byte) error {
	a.home = a
	return nil
}

func TestUnmarshalBinaryRunsInPlace(t *testing.T) {
	type order struct {
		Root   anchored
		Nested struct{ Array [1]anchored }
		List   []anchored
		Held   any
	}
	used := anchored{new(anchored)}
	v := order{Root: used, List: []anchored{used}, Held: new(used)}
	v.Nested.Array[0] = used
	units, err := storeFields(v)
	if err != nil {
		t.Fatal(err)
	}
	r, _ := receiverOf(order{})
	for _, u := range units {
		if err := r.Decode(u, false); err != nil {
			t.Fatal(err)
		}
	}
	got := r.Pointer.Interface().(*order)
	for i, a := range []*anchored{&got.Root, &got.Nested.Array[0], &got.List[0], got.Held.(*anchored)} {
		if a.home != a {
			t.Errorf("value %d is a copy of the decoded one", i)
		}
	}

	got.Root = used
	last := len(units) - 1
	if err := r.Codec.Decode(append(units[last].Data, 0), r.Roots[last:]); err == nil || got.Root != used {
		t.Errorf("a damaged unit has the error %v, and leaves %v instead of %v", err, got.Root, used)
	}
}

type pricing interface{ price() int }

type flatRate int

func (r flatRate) price() int { return int(r) }

// cachedOrder has methods for a cache, which lack a field.
type cachedOrder struct {
	ID    string
	Rule  pricing `json:"-"`
	Made  time.Time
	cents int
}

func (o cachedOrder) MarshalBinary() ([]byte, error)  { return json.Marshal(o) }
func (o *cachedOrder) UnmarshalBinary(b []byte) error { return json.Unmarshal(b, o) }

// passed returns what arrives of an argument, and the warnings of its receiver.
func passed[T any](t *testing.T, v T) (got T, warnings string) {
	t.Helper()
	unit, err := Exact.Encode(reflect.ValueOf(v))
	if err == nil {
		err = Exact.DecodeAndWarn(codec.Codec{}, unit, 0, codec.Root{Value: reflect.ValueOf(&got).Elem()}, func(text string) { warnings += text })
	}
	if err != nil {
		t.Fatal(err)
	}
	return got, warnings
}

func TestArgumentsTravelByTheirFields(t *testing.T) {
	order := cachedOrder{ID: "a", cents: 1999}
	if got, warnings := passed(t, order); got != order || warnings != "" {
		t.Errorf("the order is %v with the warnings %q, want %v", got, warnings, order)
	}
	type mixed struct {
		Orders []cachedOrder
		Needs  adder
		Asks   anchored
	}
	got, _ := passed(t, &mixed{Orders: []cachedOrder{order}, Needs: newAdder(2), Asks: anchored{new(anchored)}})
	if text, want := fmt.Sprint(got.Orders[0].cents, got.Needs.add(1), got.Asks.home == &got.Asks), "1999 3 true"; text != want {
		t.Errorf("beside types that store themselves, the result is %s, want %s", text, want)
	}
}

func TestMethodWithoutTheTagMustKeepEachField(t *testing.T) {
	for lost, order := range map[string]cachedOrder{"": {ID: "a", Made: time.Now()}, "Rule": {Rule: flatRate(1)}, "cents": {cents: 1999}} {
		_, err := Exact.EncodeAndWarn(reflect.ValueOf(order), func(text string) { t.Error(text) })
		if (err == nil) != (lost == "") || (err != nil && !strings.Contains(err.Error(), "loses the field "+lost)) {
			t.Errorf("%v has the error %v, want the lost field %q", order, err, lost)
		}
	}
	if _, err := Exact.Encode(reflect.ValueOf(cachedOrder{Rule: flatRate(1)})); err == nil {
		t.Error("an argument loses its rule")
	}
}

// Release 0.7 sends each argument in the form of a declared variable, and reads no mixed form.
func TestFormsMixOnlyToSaveAField(t *testing.T) {
	type batch[T any] struct {
		orders map[string][]*cachedOrder
		Other  T
	}
	for cents, wantMixed := range map[int]bool{0: false, 1999: true} {
		orders := map[string][]*cachedOrder{"a": {nil, {ID: "a", Made: time.Now(), cents: cents}}}
		for _, v := range []any{batch[adder]{orders, newAdder(2)}, batch[anchored]{orders, anchored{}}} {
			released, _ := Exact.EncodeAndWarn(reflect.ValueOf(v), func(string) {})
			got, err := Exact.Encode(reflect.ValueOf(v))
			if isMixed := !bytes.Equal(got, released); err != nil || isMixed != wantMixed {
				t.Errorf("%T with %d cents: mixed is %v, and the error is %v", v, cents, isMixed, err)
			}
		}
	}
}

// A slice has the address of its own beginning, but more elements.
func TestSearchesPassTheBeginningOfASlice(t *testing.T) {
	type order = struct{ Cents int }
	orders := []order{{1}, {2}}
	sent, arrived := reflect.ValueOf([][]order{orders[:1], orders}), reflect.ValueOf([][]order{{{1}}, {{1}, {0}}})
	search := lossSearch{seen: map[visitedRef]int{}}
	if !search.losesField(codec.PlanOfReflect(sent.Type()), sent, arrived) {
		t.Error("losesField misses the field of the last element")
	}
	values := []any{1, ownText(0)}
	if !ReadsJSON([][]any{values[:1], values}) {
		t.Error("ReadsJSON misses the method of the last element")
	}
}

type ownText int

func (ownText) MarshalJSON() ([]byte, error) { return []byte(`"own"`), nil }
