package host

import (
	"container/list"
	"reflect"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"
)

func receiverFor[T any](t *testing.T) (*state, *T) {
	r, err := newReceiver(reflect.TypeFor[T](), 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	return &state{Receiver: r}, r.Pointer.Interface().(*T)
}

func TestUnstoredFieldsThatAreNoCaches(t *testing.T) {
	type padded struct {
		_    int
		Gone struct{} `farm:"-"`
		At   *timestamppb.Timestamp
	}
	if s, _ := receiverFor[struct{ P padded }](t); s.HasCaches() {
		t.Error("a message, a blank field or a removed field counts as a cache")
	}
}

type memo struct {
	N     int
	cache int `farm:"-"`
	Next  *memo
}

// rebuilt stores itself, and its UnmarshalBinary builds its tagged field.
type rebuilt struct {
	N     int `farm:"binary"`
	table int `farm:"-"`
}

func (*rebuilt) MarshalBinary() ([]byte, error) { return nil, nil }
func (*rebuilt) UnmarshalBinary([]byte) error   { return nil }

type memos struct {
	cache    int `farm:"-"`
	plain    memo
	Array    [1]memo
	Slice    []memo
	Keys     map[*memo]bool
	Pointers map[string]*memo
	List     list.List
	Atomic   atomic.Pointer[memo]
	Child    *memos
	Ring     *memo

	Values map[string]memo
	Any    any
	Self   rebuilt
}

func TestReadsAndCallsHaveTheirOwnCaches(t *testing.T) {
	s, m := receiverFor[memos](t)
	key, pointer, element, held := &memo{}, &memo{}, &memo{}, &memo{}
	m.Slice, m.Keys, m.Pointers = make([]memo, 2), map[*memo]bool{key: true}, map[string]*memo{"a": pointer}
	m.List.PushBack(element)
	m.Atomic.Store(held)
	m.Child = &memos{}
	last := &memo{}
	m.Ring = last
	for range 100_000 {
		m.Ring = &memo{Next: m.Ring}
	}
	last.Next = m.Ring
	m.Values, m.Any, m.Self.table = map[string]memo{"a": {N: 7, cache: 1}}, memo{N: 7, cache: 1}, 7
	caches := []*int{&m.cache, &m.plain.cache, &m.Array[0].cache, &m.Slice[1].cache, &m.Child.cache}
	caches = append(caches, &key.cache, &pointer.cache, &element.cache, &held.cache, &last.cache)
	exchange := func(want, next int) {
		t.Helper()
		for i, cache := range caches {
			if *cache != want {
				t.Errorf("cache %d has %d, want %d", i, *cache, want)
			}
			*cache = next
		}
	}
	const ofCalls, ofReads = 1, 2
	exchange(0, ofCalls)
	s.switchCaches(true)
	exchange(0, ofReads)
	if want := (memo{N: 7}); m.Values["a"] != want || m.Any != want || m.Self.table != 7 {
		t.Errorf("a read finds %+v in the map, %+v in the interface, and %+v", m.Values["a"], m.Any, m.Self)
	}
	s.switchCaches(false)
	exchange(ofCalls, ofCalls)
	s.switchCaches(true)
	exchange(ofReads, ofReads)
}
