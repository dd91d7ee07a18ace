package value

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"gonum.org/v1/gonum/mat"

	"farm/internal/value/gotypes"
)

func TestNumbers(t *testing.T) {
	type Kelvin float32
	flat, long := []int16{1, -2, 3, -4}, make([]int, 1000)
	dense := mat.NewDense(2, 3, []float64{1, 2, 3, 4, 5, 6})
	for _, c := range []struct{ stored, want any }{
		{[][]Kelvin{{1, 2}, nil, {3}}, [][]float32{{1, 2}, nil, {3}}},
		{[][][3]uint8{{{1, 2, 3}, {4, 5, 6}}}, nil},
		{[][2]int{{1, -300}, {1 << 30, 4}}, nil},
		{[][]int16{flat[2:], flat[:3], flat}, nil},
		{[][0]bool{{}, {}}, nil},
		{slices.Repeat([][]int{long}, 100), nil},
		{dense, [][]float64{{1, 2, 3}, {4, 5, 6}}},
		{dense.Slice(0, 2, 1, 3), [][]float64{{2, 3}, {5, 6}}},
		{dense.T(), [][]float64{{1, 4}, {2, 5}, {3, 6}}},
		{dense.ColView(1), []float64{2, 5}},
		{mat.NewDiagDense(2, []float64{7, 8}), [][]float64{{7, 0}, {0, 8}}},
		{mat.NewCDense(1, 2, []complex128{1 + 2i, 3i}), [][]complex128{{1 + 2i, 3i}}},
	} {
		if c.want == nil {
			c.want = c.stored
		}
		unit, err := gotypes.FromGo(c.stored)
		if err != nil {
			t.Fatal(err)
		}
		got, err := gotypes.Numbers(unit, 0)
		if err != nil || got.Type() != reflect.TypeOf(c.want) || fmt.Sprint(got) != fmt.Sprint(c.want) {
			t.Errorf("%T: got %.20v and %v, want %.20v", c.stored, got, err, c.want)
		}
	}
}
