package gotypes

import (
	"errors"
	"fmt"
	"go/token"
	"net/netip"
	"reflect"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"farm/internal/value/codec"
)

// receiverOf returns a receiver with a copy of a struct, as a new process would make it.
func receiverOf[T any](v T) (*Receiver, error) {
	r, err := NewReceiver(reflect.TypeFor[T](), nil, []string{"time", "sync", "net/netip"}, codec.Limits{})
	if err == nil {
		r.Pointer.Elem().Set(reflect.ValueOf(v))
	}
	return r, err
}

func storeFields[T any](v T) ([]codec.Unit, error) {
	r, err := receiverOf(v)
	if err != nil {
		return nil, err
	}
	return r.Codec.Encode(r.Roots)
}

// move stores the fields of a struct, and loads them into another receiver.
func move[T any](t *testing.T, v T) T {
	t.Helper()
	units, err := storeFields(v)
	if err != nil {
		t.Fatal(err)
	}
	r, _ := receiverOf(*new(T))
	for _, u := range units {
		if err := r.Decode(u, false); err != nil {
			t.Fatal(err)
		}
	}
	return r.Pointer.Elem().Interface().(T)
}

func wantRefusal[T any](t *testing.T, v T, want string) {
	t.Helper()
	if _, err := storeFields(v); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%T has the error %v, want %q", v, err, want)
	}
}

// Empty structs have no stored bytes, so only the limit bounds the memory that they need once they
// have a cache.
func TestEmptyStructsWithNewCachesHaveOneLimit(t *testing.T) {
	store := func(length int) codec.Unit {
		type page struct{}
		type book struct{ Parts [2][]page }
		units, err := storeFields(book{[2][]page{make([]page, length), make([]page, length)}})
		if err != nil {
			t.Fatal(err)
		}
		return units[0]
	}
	type page struct {
		Cache [1 << 10]byte `farm:"-"`
	}
	type book struct{ Parts [2][]page }
	r, err := NewReceiver(reflect.TypeFor[book](), nil, nil, codec.Limits{MaxBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Decode(store(512), false); err != nil {
		t.Fatalf("at the limit: %v", err)
	}
	if parts := r.Pointer.Interface().(*book).Parts; len(parts[0]) != 512 || len(parts[1]) != 512 {
		t.Errorf("the parts have %d and %d pages, want 512 each", len(parts[0]), len(parts[1]))
	}
	if err := r.Decode(store(513), false); err == nil || !strings.Contains(err.Error(), "need too much memory") {
		t.Errorf("beyond the limit: %v, want a refusal", err)
	}
}

type anyField struct{ V any }

type boxOf[T any] struct{ content T }

func TestInterfacesHoldLinkedTypes(t *testing.T) {
	for _, v := range []any{
		token.ADD, &token.Position{Line: 3}, map[string][2]token.Pos{"a": {1, 2}}, netip.MustParseAddr("192.0.2.1"),
		boxOf[string]{"a"}, boxOf[*string]{new("b")}, []any{anyField{boxOf[any]{token.Pos(7)}}},
	} {
		if got := move(t, anyField{v}).V; !reflect.DeepEqual(got, v) {
			t.Errorf("%#v has become %#v", v, got)
		}
	}
	wantRefusal(t, anyField{boxOf[func()]{}}, "content is a function")
	wantRefusal(t, anyField{struct{ hidden int }{}}, "no unique name")
	type twin struct{ A int }
	wantRefusal(t, anyField{twin{}}, "no unique name")
	{
		type twin struct{ A int }
		wantRefusal(t, anyField{twin{}}, "no unique name")
	}
}

func TestFieldsWithTypesOfEqualNames(t *testing.T) {
	type boxes struct {
		One  boxOf[int]
		Many boxOf[[]int]
	}
	want := boxes{boxOf[int]{1}, boxOf[[]int]{[]int{2}}}
	if got := move(t, want); !reflect.DeepEqual(got, want) {
		t.Errorf("the fields are %v, want %v", got, want)
	}
}

func TestAtomicPointerKeepsItsTarget(t *testing.T) {
	type settings struct {
		Current *atomic.Pointer[int]
		Alias   *int
	}
	v := settings{new(atomic.Pointer[int]), new(7)}
	v.Current.Store(v.Alias)
	if got := move(t, v); got.Current.Load() != got.Alias || *got.Alias != 7 {
		t.Errorf("the pointers are %p and %p, with the value %d", got.Current.Load(), got.Alias, *got.Alias)
	}
}

// adder stores itself, because it has a function.
type adder struct{ add func(int) int }

func newAdder(n int) adder { return adder{func(m int) int { return n + m }} }

func (a adder) MarshalBinary() ([]byte, error) { return fmt.Append(nil, a.add(0)), nil }

func (a *adder) UnmarshalBinary(b []byte) error {
	n, err := strconv.ParseUint(string(b), 10, 8)
	*a = newAdder(int(n))
	return err
}

// forgetful has methods that farm must not use, because its fields can be stored.
type forgetful struct{ N int }

func (forgetful) MarshalBinary() ([]byte, error) { return nil, errors.New("called") }
func (*forgetful) UnmarshalBinary([]byte) error  { return errors.New("called") }

// funcWrapper asks for its methods, although farm would try to store an interface.
type funcWrapper struct {
	held any `farm:"binary"`
}

func (w funcWrapper) MarshalBinary() ([]byte, error) { return []byte(w.held.(func() string)()), nil }

func (w *funcWrapper) UnmarshalBinary(b []byte) error {
	w.held = func() string { return string(b) }
	return nil
}

type machine struct {
	One, Zero adder
	List      []adder
	ByName    map[string]*adder
	Held      any
	Plain     forgetful
	Wrapped   funcWrapper
}

func newMachine() machine {
	return machine{
		One: newAdder(1), List: []adder{newAdder(2)}, ByName: map[string]*adder{"a": new(newAdder(3))},
		Plain: forgetful{5}, Wrapped: funcWrapper{func() string { return "" }},
	}
}

func (m machine) String() string {
	return fmt.Sprintf("%d %t %d %d %d %q", m.One.add(10), m.Zero.add == nil, m.List[0].add(10), m.ByName["a"].add(10), m.Plain.N, m.Wrapped.held.(func() string)())
}

func TestTypesStoreThemselves(t *testing.T) {
	want := newMachine()
	want.Held = newAdder(4)
	got := move(t, want)
	if got.String() != want.String() {
		t.Errorf("the fields are %v, want %v", got, want)
	}
	if sum := got.Held.(adder).add(10); sum != 14 {
		t.Errorf("the interface computes %d, want 14", sum)
	}
	wantRefusal(t, anyField{newAdder(-1)}, "does not read its own bytes")
	wantRefusal(t, anyField{funcWrapper{1}}, "panic")

	type inherits struct {
		time.Time
		Next func()
	}
	wantRefusal(t, anyField{inherits{}}, "Next is a function")
}

func TestKeysThatDifferInACacheAreRefused(t *testing.T) {
	type key struct {
		Name string
		hash int `farm:"-"`
	}
	type index struct{ M map[key]int }
	wantRefusal(t, index{map[key]int{{"a", 1}: 1, {"a", 2}: 2}}, "equal when stored")
}

// warningsOf stores a struct twice, and returns all warnings.
func warningsOf[T any](t *testing.T, v T, global any) string {
	t.Helper()
	r, err := receiverOf(v)
	if err != nil {
		t.Fatal(err)
	}
	r.WatchGlobal("plans.All", reflect.ValueOf(&global).Elem(), true)
	var all []string
	for range 2 {
		if _, err := r.Codec.Encode(r.Roots); err != nil {
			t.Fatal(err)
		}
		all = append(all, r.TakeWarnings()...)
	}
	if len(all) > 1 {
		t.Errorf("%T has several warnings: %q", v, all)
	}
	return strings.Join(all, "")
}

// queue stores itself.
type queue struct {
	items []*forgetful `farm:"binary"`
	less  func(a, b *forgetful) bool
}

func (queue) MarshalBinary() ([]byte, error) { return nil, nil }
func (*queue) UnmarshalBinary([]byte) error  { return nil }

func TestWarningOfAPointerIntoATypeThatStoresItself(t *testing.T) {
	type shop struct {
		ByName       map[string]*forgetful
		First, Again *queue
		Second       queue
		Last         *forgetful `farm:"-"`
	}
	item := &forgetful{1}
	q := &queue{items: []*forgetful{item, item}, less: func(a, b *forgetful) bool { return a.N < b.N }}
	for name, c := range map[string]struct {
		shop shop
		want string
	}{
		"map and queue":    {shop{ByName: map[string]*forgetful{"a": item}, First: q}, "in the field First is also in the field ByName, but gotypes.queue stores itself"},
		"two queues":       {shop{First: q, Second: *q}, "in the field Second is also in the field First"},
		"copy":             {shop{ByName: map[string]*forgetful{"a": new(*item)}, First: q}, ""},
		"same queue twice": {shop{First: q, Again: q}, ""},
		"cache":            {shop{First: q, Last: item}, ""},
	} {
		if got := warningsOf(t, c.shop, nil); !strings.Contains(got, c.want) || (c.want == "") != (got == "") {
			t.Errorf("%s: the warning is %q, want %q", name, got, c.want)
		}
		for _, declared := range []any{c.shop, &c.shop} {
			got := ""
			if _, err := Exact.EncodeAndWarn(reflect.ValueOf(declared), func(message string) { got += message }); err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(got, c.want) || (c.want == "") != (got == "") {
				t.Errorf("%s: the warning for a declared %T is %q, want %q", name, declared, got, c.want)
			}
		}
	}
}

func TestWarningsOfPrograms(t *testing.T) {
	type site struct{ PerDay map[time.Time]int }
	in := func(zone *time.Location) site { return site{map[time.Time]int{time.Unix(0, 0).In(zone): 1}} }
	plan, zone := &token.Position{Line: 1}, time.FixedZone("Shop", 60)
	registry := map[string][]*token.Position{"pro": {plan}}
	for name, c := range map[string]struct{ got, want string }{
		"shared pointer":     {warningsOf(t, anyField{plan}, registry), "the field V shares a *token.Position with the package-level variable plans.All"},
		"copied pointer":     {warningsOf(t, anyField{new(*plan)}, registry), ""},
		"zone of a variable": {warningsOf(t, in(zone), zone), ""},
		"UTC":                {warningsOf(t, in(time.UTC), nil), ""},
	} {
		if !strings.Contains(c.got, c.want) || (c.want == "") != (c.got == "") {
			t.Errorf("%s: the warning is %q, want %q", name, c.got, c.want)
		}
	}
}

type planError struct{ plan string }

func (e *planError) Error() string { return e.plan }

func TestErrorOfAPackageLevelVariableIsRefused(t *testing.T) {
	type account struct{ Last *planError }
	closed := &planError{"closed"}
	for stored, isRefused := range map[*planError]bool{closed: true, new(*closed): false} {
		r, _ := receiverOf(account{stored})
		r.WatchGlobal("plans.ErrClosed", reflect.ValueOf(closed), true)
		if _, err := r.Codec.Encode(r.Roots); (err != nil) != isRefused {
			t.Errorf("the error is %v, want one: %v", err, isRefused)
		}
	}
}

func TestOwnTimeTypeLosesItsMonotonicReading(t *testing.T) {
	type date time.Time
	type calendar struct{ Day date }
	now := time.Now()
	if got := time.Time(move(t, calendar{date(now)}).Day); got != now.Round(0) {
		t.Errorf("the date is %v, want %v", got, now.Round(0))
	}
}
