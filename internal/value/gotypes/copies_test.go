package gotypes

import (
	"reflect"
	"strings"
	"testing"
)

func TestWarningAboutOverlappingSlices(t *testing.T) {
	type grid struct {
		Cells []int
		Rows  [][]int
		Best  *int
	}
	cells := make([]int, 6)
	for name, c := range map[string]struct {
		value grid
		warns bool
	}{
		"neighbours": {grid{Rows: [][]int{cells[3:], cells[:3], cells[1:1]}}, false},
		"views":      {grid{Cells: cells, Rows: [][]int{cells[:3], cells[3:]}}, true},
		"windows":    {grid{Rows: [][]int{cells[2:], cells[:3]}}, true},
		"pointer":    {grid{Cells: cells, Best: &cells[5]}, true},
	} {
		for _, mode := range []Mode{Loose, Plain, Exact} {
			got := ""
			if _, err := mode.EncodeAndWarn(reflect.ValueOf(c.value), func(message string) { got += message }); err != nil {
				t.Fatal(err)
			}
			if want := c.warns && mode != Exact; strings.Contains(got, "overlap") != want {
				t.Errorf("%s in mode %d: the warning is %q", name, mode, got)
			}
		}
	}
}
