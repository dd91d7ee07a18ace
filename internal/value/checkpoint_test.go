package value

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"
)

type state struct {
	Step    int
	private []float64
	Any     any
	Keys    map[[2]int]string
	Self    *state
	When    time.Time
	Big     *big.Int
	Random  rand.PCG
}

func restore(t *testing.T, from, to any) {
	t.Helper()
	data, err := EncodeCheckpoint(from)
	if err == nil {
		err = DecodeCheckpoint(data, to)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestValuesThatJSONLoses(t *testing.T) {
	s := state{1, []float64{math.NaN(), math.Inf(-1), math.Copysign(0, -1)}, int64(1<<63 - 1), map[[2]int]string{{1, 2}: "\xff"}, nil,
		time.Unix(1, 2).UTC(), big.NewInt(-5), *rand.NewPCG(1, 2)}
	s.Self = &s
	got := state{Keys: map[[2]int]string{{3, 4}: "is replaced, not merged"}}
	restore(t, &s, &got)
	if fmt.Sprint(got.private) != "[NaN -Inf -0]" || got.Self != &got {
		t.Errorf("restored %v, and the cycle %p in %p", got.private, got.Self, &got)
	}
	s.private, got.private = nil, nil
	if !reflect.DeepEqual(s, got) {
		t.Errorf("restored %+v, want %+v", got, s)
	}
	var n int
	restore(t, 7, &n)
	if n != 7 {
		t.Errorf("restored %d", n)
	}
}

func TestRefusals(t *testing.T) {
	for _, v := range []any{nil, (*state)(nil), func() {}, make(chan int), state{Any: state{}}} {
		if _, err := EncodeCheckpoint(v); err == nil {
			t.Errorf("%T is encoded", v)
		}
	}
	for _, v := range []any{nil, (*state)(nil), state{}} {
		if CheckCheckpointTarget(v) == nil {
			t.Errorf("%T is a target", v)
		}
	}
	data, err := EncodeCheckpoint(struct{ A, B int }{1, 2})
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range []any{new(int), &struct{ A int }{}, &struct{ A, C int }{}, &struct{ A, B float64 }{}} {
		if err := DecodeCheckpoint(data, v); err == nil || !reflect.ValueOf(v).Elem().IsZero() {
			t.Errorf("%T gets %v, %v", v, v, err)
		}
	}
}

func TestTypeGainsAField(t *testing.T) {
	var old any
	{
		type progress struct{ A int }
		old = progress{1}
	}
	type progress struct{ A, B int }
	got := progress{5, 5}
	restore(t, old, &got)
	if got != (progress{1, 0}) {
		t.Errorf("restored %+v", got)
	}
}

func TestLargestValue(t *testing.T) {
	data, err := EncodeCheckpoint(strings.Repeat("x", MaxCheckpointBytes/2))
	if err != nil {
		t.Fatal(err)
	}
	largest, got := strings.Repeat("x", MaxCheckpointBytes-(len(data)-MaxCheckpointBytes/2)), ""
	restore(t, largest, &got)
	if got != largest {
		t.Error("the largest value has changed")
	}
	if _, err := EncodeCheckpoint(largest + "x"); !errors.Is(err, ErrCheckpointTooLarge) {
		t.Errorf("one byte more: %v", err)
	}
}
