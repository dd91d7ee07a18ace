package npy

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
)

type addition func(*Writer, reflect.Value) error

var set, appendRow, appendElements addition = (*Writer).Set, (*Writer).Append, (*Writer).AppendElements

// write returns the file that a Writer makes of values.
func write(t *testing.T, add addition, values ...any) ([]byte, error) {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "a.npy"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	w := NewWriter(f)
	for _, v := range values {
		if err := add(w, reflect.ValueOf(v)); err != nil {
			return nil, err
		}
	}
	size, err := w.Finish()
	if err != nil {
		return nil, err
	}
	content, err := os.ReadFile(f.Name())
	if int64(len(content)) != size {
		t.Errorf("the file has %d bytes, but Finish returns %d", len(content), size)
	}
	return content, err
}

// saved returns the bytes that np.save writes for a small shape.
func saved(code, shape string, elements any) []byte {
	order := nativeOrder()
	if code[1:] == "1" {
		order = "|"
	}
	text := dictionary(order+code, "False", shape)
	return file(1, text+strings.Repeat(" ", 117-len(text)), binary.NativeEndian, elements)
}

func TestWrite(t *testing.T) {
	type example struct {
		add    addition
		values []any
		want   []byte
	}
	two, none := 2.0, []byte{}
	examples := []example{
		{set, []any{2.5}, saved("f8", "()", 2.5)},
		{set, []any{[]time.Duration{3}}, saved("i8", "(1,)", int64(3))},
		{set, []any{[][][2]uint8{{{1, 2}}, {{3, 4}}}}, saved("u1", "(2, 1, 2)", []byte{1, 2, 3, 4})},
		{set, []any{&[2][1]int8{{1}, {2}}}, saved("i1", "(2, 1)", []byte{1, 2})},
		{set, []any{[]any{[]any{1.0, &two}, []float64{3, 4}}}, saved("f8", "(2, 2)", []float64{1, 2, 3, 4})},
		{appendRow, []any{[]int8{1, 2}, [2]int8{3, 4}}, saved("i1", "(2, 2)", []byte{1, 2, 3, 4})},
		{appendElements, []any{[]int8{1, 2}, []int8{3}, []int8(nil), []any{}}, saved("i1", "(3,)", []byte{1, 2, 3})},
		{appendElements, []any{[][]int8{}, [][]int8{{1, 2}}}, saved("i1", "(1, 2)", []byte{1, 2})},
		{appendElements, []any{true, false}, saved("b1", "(2,)", []byte{1, 0})},

		{set, []any{[]int16(nil)}, saved("i2", "(0,)", none)},
		{set, []any{[]any{}}, saved("f8", "(0,)", none)},
		{set, []any{[][0]int16{{}, {}}}, saved("i2", "(2, 0)", none)},
		{set, []any{[][][3]uint8{{}, nil}}, saved("u1", "(2, 0, 3)", none)},
		{appendElements, []any{[][]float32{}, [][]float32{}}, saved("f4", "(0, 0)", none)},
		{appendRow, nil, saved("f8", "(0,)", none)},

		{appendElements, []any{[]int8{-1}, []uint32{math.MaxUint32}}, saved("i8", "(2,)", []int64{-1, math.MaxUint32})},
		{appendElements, []any{1, uint64(math.MaxUint64)}, saved("u8", "(2,)", []uint64{1, math.MaxUint64})},
		{appendElements, []any{1, float32(0.1), negativeZero}, saved("f8", "(3,)", []float64{1, float64(float32(0.1)), negativeZero})},
		{appendElements, []any{int64(1<<53 + 1), 2.0}, saved("i8", "(2,)", []int64{1<<53 + 1, 2})},
		{appendElements, []any{1, complex64(2i)}, saved("c16", "(2,)", []complex128{1, 2i})},
	}
	for code, list := range extremes {
		examples = append(examples, example{set, []any{list}, saved(code, "(2,)", list)})
	}
	for _, e := range examples {
		if got, err := write(t, e.add, e.values...); err != nil || !bytes.Equal(got, e.want) {
			t.Errorf("%#v: %v\ngot  %q\nwant %q", e.values, err, got, e.want)
		}
	}
}

// Elements that grow within the file overwrite none of the others.
func TestWriteWidensManyBlocks(t *testing.T) {
	const n = 20_001
	small, middle, want := make([]uint8, n), make([]float32, n), make([]float64, 3*n)
	for i := range n {
		small[i], middle[i] = uint8(i%251), float32(i)/2
		want[i], want[n+i], want[2*n+i] = float64(i%251), float64(i)/2, float64(i%251)
	}
	if got, err := write(t, appendElements, small, middle, small); err != nil || !bytes.Equal(got, saved("f8", "(60003,)", want)) {
		t.Errorf("the file differs: %v", err)
	}
}

func TestWriteRefuses(t *testing.T) {
	cycle := []any{nil}
	cycle[0] = cycle
	for _, c := range []struct {
		add    addition
		values []any
		cause  string
	}{
		{set, []any{[][]int{{1, 2}, {3}}}, "ragged: the element [1] has the length 1, but earlier ones have 2"},
		{set, []any{[][]int{nil, {3}}}, "ragged: the element [1] has the length 1, but earlier ones have 0"},
		{set, []any{[]any{1, []int{3}}}, "ragged: the element [1] is a list"},
		{set, []any{[]any{[]int{}, 1}}, "ragged: the element [1] is no list"},
		{appendRow, []any{[]int{1}, []int{1, 2}}, "ragged: the value has the length 2"},
		{appendElements, []any{[][3]int{{}}, [][2]int{{}}}, "ragged: the element [0] has the length 2"},
		{appendElements, []any{[][]int{{1}}, []int{1}}, "ragged: the element [0] is no list"},
		{set, []any{[]*int{nil}}, "the element [0] is nil"},
		{set, []any{nil}, "the value is nil"},
		{set, []any{[]string{"a"}}, "the element [0] is of the type string"},
		{set, []any{[]string{}}, "the elements are of the type string"},
		{set, []any{struct{ X int }{}}, "the value is a struct"},
		{set, []any{cycle}, "more than 64 levels"},
		{appendRow, []any{true, 1}, "booleans and numbers share no array"},
		{appendRow, []any{int64(1<<53 + 1), 0.5}, "float64 cannot hold 9007199254740993, int64 cannot hold 0.5"},
		{appendRow, []any{-1, uint64(math.MaxUint64)}, "uint64 cannot hold -1"},
	} {
		if _, err := write(t, c.add, c.values...); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), c.cause) {
			t.Errorf("got %v, want %q", err, c.cause)
		}
	}
}
