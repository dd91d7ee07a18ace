package codec_test

import (
	"bytes"
	"errors"
	"io"
	"math"
	"math/big"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/value/internal/valuetest"
)

// checkInPieces checks a unit in pieces of a size, and also returns how many it has fetched.
func checkInPieces(unit []byte, size int) (fetched int, err error) {
	rest := unit
	err = codec.Check(len(unit), func() ([]byte, error) {
		piece := rest[:min(size, len(rest))]
		rest = rest[len(piece):]
		fetched++
		return piece, nil
	})
	return fetched, err
}

const randomValues = 150

// checkedValues returns pointers to values with each kind of reference and key, and to random ones.
func checkedValues() []any {
	n, flat := 4, []int16{1, -300, 3, 4, 5, 6}
	pn := &n
	v := fuzzVar{N: 1, U: []uint16{1, 65535}, B: []byte("b"), S: []string{"x"}, P: &point{X: 1}, Any: []any{1, time.Second, "s", [2]int{1, 2}},
		M: map[string]*fuzzVar{"a": nil, "b": {}}, K: map[any]int{1: 2, 2: 2, "x": 3, 0.0: 1, [1]any{1}: 1}, At: time.Unix(1, 0).UTC(),
		Inner: &pn, Err: errors.New("e")}
	v.Next = &v
	v.PK = map[*point]int{v.P: 1, &v.Arr[1]: 2}
	v.Anys = []any{map[string]any{"k": []int{1}, "l": true, "m": 1.5}, struct{ A, B int }{1, 2}, pn, time.UTC, io.EOF, big.NewInt(7)}
	list := []any{&v, &[][]int16{flat[:2], flat[2:4], flat[1:]}, &[]*[2]int16{(*[2]int16)(flat), (*[2]int16)(flat[1:])},
		&map[float32]bool{0: true, math.SmallestNonzeroFloat32: false, -math.SmallestNonzeroFloat32: true},
		&map[[2]bool]struct{}{{}: {}, {true}: {}}, &map[int]int{0: 0, 1: 1, 64: 2}, &[]*big.Rat{big.NewRat(1, 3)},
		&[]struct{}{{}}, &[]time.Time{time.Unix(5, 5).In(time.FixedZone("x", 60))}}
	for seed := range uint64(randomValues) {
		list = append(list, valuetest.RandomValue(seed).Addr().Interface())
	}
	return list
}

// damaged returns a copy of a unit with a few changes from an offset on.
func damaged(r *rand.Rand, unit []byte, from int) []byte {
	b := slices.Clone(unit)
	for range 1 + r.IntN(2) {
		at := from + r.IntN(len(b)-from)
		switch r.IntN(8) {
		case 0:
			b = slices.Insert(b, at, byte(r.IntN(6)))
		case 1:
			b = append(slices.Delete(b, at, at+1), 0)
		case 2: // the same varint, but longer
			b = slices.Insert(b, at+1, 0)
			b[at] |= 0x80
		case 3:
			b[at] ^= 1 << r.IntN(8)
		case 4:
			b[at] += byte(r.IntN(3) - 1)
		case 5:
			b[at] = byte(r.Uint32())
		default:
			b[at] = byte(r.IntN(6))
		}
	}
	return b
}

// The decoder is the oracle: whatever Check accepts, it loads.
func TestCheckAcceptsOnlyWhatDecodes(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var accepted, refused int
	values := checkedValues()
	for i, pointer := range values {
		v := reflect.ValueOf(pointer).Elem()
		unit, err := gotypes.Exact.Encode(v)
		isRandom := i >= len(values)-randomValues
		if err != nil && isRandom { // an interface has a type that only this process knows
			continue
		} else if err != nil {
			t.Fatalf("%v: %v", v.Type(), err)
		}
		header := codec.PlanOfReflect(v.Type()).SingleTable().Header
		for _, size := range []int{1, 7, len(unit)} {
			if _, err := checkInPieces(unit, size); err != nil {
				t.Fatalf("a sound %v in pieces of %d bytes: %v", v.Type(), size, err)
			}
		}
		rounds := 100
		if !isRandom {
			rounds = 8 * len(unit)
		}
		for round := range rounds {
			from := len(header)
			if round%4 == 0 {
				from = 0
			}
			b := damaged(r, unit, from)
			_, err := checkInPieces(b, len(b))
			if _, inPieces := checkInPieces(b, 1+r.IntN(20)); (err == nil) != (inPieces == nil) {
				t.Fatalf("%x: %v, but in pieces %v", b, err, inPieces)
			}
			if err != nil {
				refused++
			} else if bytes.HasPrefix(b, header) { // the leader compares that with the variable
				accepted++
				if err := codec.Decode(b, []codec.Root{{Value: reflect.New(v.Type()).Elem()}}, codec.Limits{}); err != nil {
					t.Fatalf("Check accepts the %v\n%x, made from\n%x: %v", v.Type(), b, unit, err)
				}
			}
		}
	}
	if accepted < 1000 || refused < 1000 {
		t.Errorf("only %d damaged units were accepted, and %d refused", accepted, refused)
	}
}

func TestCheckDoesNotFetchFloats(t *testing.T) {
	matrix := make([][]float32, 100)
	for i := range matrix {
		matrix[i] = make([]float32, 1000)
	}
	for _, v := range []any{make([]float64, 100_000), make([][3]uint8, 100_000), matrix} {
		unit, err := gotypes.Exact.Encode(reflect.ValueOf(v))
		if err != nil {
			t.Fatal(err)
		}
		if fetched, err := checkInPieces(unit, 4096); err != nil || fetched != 1 {
			t.Errorf("%T: %d pieces, %v", v, fetched, err)
		}
	}
}
