package present

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
)

// MaxNumbers is the greatest number of points in all series of one value.
const MaxNumbers = 20_000_000

// Series is a named list of points. If X is nil, the points are at the positions 0, 1, 2 and so on.
type Series struct {
	Name string
	X, Y []float64
}

func (s *Series) at(i int) (x, y float64) {
	if s.X == nil {
		return float64(i), s.Y[i]
	}
	return s.X[i], s.Y[i]
}

// SeriesOf returns the numbers of a value as the Y of one or more series:
//
//   - A list of numbers gives one series with the given name.
//   - A list of structs gives one for each field with numbers, and a matrix one for each column.
//   - A map or struct gives one for each member that is a list of numbers.
//
// Elements that are not numbers become NaN. SeriesOf returns an error for other values, and never
// returns a part of the numbers.
func SeriesOf(name string, v Value) ([]Series, error) {
	// A value has two forms: the one for people, which can be cut short, and v.JSON, which is
	// complete but lacks unexported fields. A list that is cut short uses v.JSON instead.
	data, cut := v.forPeople()
	if cut && isList(v.JSON) {
		data, cut = v.JSON, false
	}
	switch {
	case v.Missing != "":
		return nil, fmt.Errorf("cannot draw %s: %s", name, v.Missing)
	case cut:
		return nil, fmt.Errorf("cannot draw %s: it is too large in this form; copy its numbers to a slice", name)
	case isNull(data) || (isList(data) && memberCount(data) == 0):
		return []Series{{Name: name}}, nil
	}
	var c columns
	for key, element := range shownMembers(data) {
		if isList(data) {
			c.addRow(element)
		} else if isList(element) {
			c.addColumn(key, element)
		}
	}
	switch {
	case c.tooManyColumns:
		return nil, fmt.Errorf("cannot draw %s: it has more than %d columns of numbers; select some", name, MaxColumns)
	case c.numbers > MaxNumbers:
		return nil, fmt.Errorf("cannot draw %s: it has more than %s numbers", name, Count(MaxNumbers))
	case len(c.series) == 0:
		return nil, fmt.Errorf("cannot draw %s: a chart needs a list of numbers, a list of structs with numbers, a matrix, or a map of lists", name)
	}
	list := c.result()
	// Plain numbers, which are in no field or column, have the empty key.
	if i := slices.Index(c.keys, ""); i >= 0 {
		list[i].Name = name
	}
	return list, nil
}

// FieldSeries returns a series for each field that is a number in some of the values, up to
// MaxColumns series. Values that are plain numbers form a series without a name.
func FieldSeries(list []json.RawMessage) []Series {
	var c columns
	for _, row := range list {
		if isList(row) {
			row = nil // a list has no fields, so its row is a gap in each series
		}
		c.addRow(row)
	}
	return c.result()
}

// columns collects numbers in series.
type columns struct {
	keys           []string // JSON of the names
	series         []Series
	rows           int
	numbers        int  // size of the table, with its gaps
	tooManyColumns bool // a column beyond MaxColumns was left out
}

func (c *columns) addRow(row []byte) {
	if !isList(row) && !isObject(row) {
		c.add(nil, c.rows, row) // a plain value has no members for the loop below
	}
	i := 0
	for key, field := range shownMembers(row) {
		if key == nil { // the columns of a matrix are named by their indexes
			key = strconv.AppendInt(nil, int64(i), 10)
		}
		c.add(key, c.rows, field)
		i++
	}
	c.rows++
}

func (c *columns) addColumn(key, list []byte) {
	row := 0
	for _, element := range members(list) {
		c.add(key, row, element)
		row++
	}
}

// add stores a value if it is a number.
func (c *columns) add(key []byte, row int, value []byte) {
	n, ok := parseNumber(value)
	if !ok {
		return
	}
	i := slices.IndexFunc(c.keys, func(k string) bool { return k == string(key) })
	if i < 0 {
		i = len(c.keys)
		if i == MaxColumns {
			c.tooManyColumns = true
			return
		}
		c.keys = append(c.keys, string(key))
		c.series = append(c.series, Series{Name: cellText(key)})
	}
	c.numbers = max(c.numbers, (row+1)*len(c.keys))
	if c.numbers <= MaxNumbers {
		c.series[i].Y = append(padded(c.series[i].Y, row), n)
	}
}

// result returns the series, each with an element for every row.
func (c *columns) result() []Series {
	for i := range c.series {
		c.series[i].Y = padded(c.series[i].Y, min(c.rows, MaxNumbers/len(c.series)))
	}
	return c.series
}

// padded extends a list with NaN to the length n.
func padded(list []float64, n int) []float64 {
	for len(list) < n {
		list = append(list, math.NaN())
	}
	return list
}
