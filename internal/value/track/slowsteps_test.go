package track_test

import (
	"math/big"
	"slices"
	"strings"
	"testing"

	"farm/internal/base/wire/changes"
	"farm/internal/value/track"
)

// Each write keeps the address and the number of the digits.
func TestChangedDigits(t *testing.T) {
	type account struct {
		Name  string
		Sums  [2]big.Int
		Share big.Rat
	}
	type state struct {
		Pointers map[int]*big.Int
		Accounts []account
		Entries  map[int]big.Int
		Held     any
		Float    *big.Float
	}
	for _, blockBytes := range []int{16, 200} {
		setBlockBytes(t, blockBytes)
		s := newStoredReceiver[state](t, nil)
		entry, held := big.NewInt(5), big.NewInt(5)
		*s.state = state{Pointers: map[int]*big.Int{}, Accounts: make([]account, 50), Entries: map[int]big.Int{0: *entry}, Held: *held, Float: big.NewFloat(5)}
		for i := range 50 {
			s.state.Pointers[i] = big.NewInt(5)
		}
		a := &s.state.Accounts[30]
		a.Sums[1].SetInt64(5)
		a.Share.SetFrac64(5, 11)
		s.store()
		check := func(what any) {
			s.store()
			if err := s.check(s.encodeAll()); err != nil {
				t.Errorf("blocks of %d bytes, number %v: %v", blockBytes, what, err)
			}
		}
		for i, n := range []*big.Int{s.state.Pointers[7], &a.Sums[1], a.Share.Num(), a.Share.Denom(), entry, held} {
			n.Bits()[0] += 2
			check(i)
		}
		s.state.Float.SetFloat64(7)
		check("float")
		for _, name := range []string{"Pointers", "Accounts"} {
			if n := track.VolatileBytes(&s.Tracker, name); n > 0 {
				t.Errorf("each step encodes %d bytes of %s", n, name)
			}
		}
	}
}

func TestCausesOfSlowSteps(t *testing.T) {
	type state struct {
		Current *string
		Rows    []*string
		Totals  map[int]big.Int
	}
	s := newStoredReceiver[state](t, nil)
	step := func(name string, want ...changes.Cause) {
		var got []changes.Cause
		s.Tracker.Notes = func(w changes.Whole) { got = append(got, w.Cause) }
		s.store()
		if !slices.Equal(got, want) {
			t.Errorf("%s: the causes are %q, want %q", name, got, want)
		}
	}
	s.state.Rows = []*string{new("a"), new(strings.Repeat("b", changes.WholeBytes))}
	step("new rows", changes.Fresh)
	s.state.Current = s.state.Rows[0]
	step("set pointer", changes.Reshaped)
	s.state.Current = nil
	step("cleared pointer", changes.Reshaped)
	step("read")
	s.state.Totals = map[int]big.Int{0: *new(big.Int).Lsh(big.NewInt(1), 8*changes.WholeBytes)}
	step("new totals", changes.Fresh)
	step("read beside hidden state", changes.HiddenState)
}
