package present

import (
	"encoding/json"
	"slices"
	"strconv"
)

// Limits of a table.
const (
	MaxColumns   = 16  // columns for the fields of values
	MaxCellBytes = 160 // bytes of a cell, or of the name of a column
)

// valueColumn is the name of the column for values that have no fields.
const valueColumn = "value"

// Table has the texts of some values, one row for each. Numbers keep all their digits.
type Table struct {
	Columns []string
	Rows    [][]string
	Narrow  bool // some fields have no column
}

// NewTable returns a table with a column for each field of the values.
func NewTable(list []json.RawMessage) *Table {
	t := &Table{Rows: make([][]string, len(list))}
	var keys []string
	for row, value := range list {
		t.Rows[row] = make([]string, MaxColumns)
		eachField(value, func(key, field []byte) {
			i := slices.Index(keys, string(key))
			if i < 0 {
				i = len(keys)
				if i == MaxColumns {
					t.Narrow = true
					return
				}
				keys = append(keys, string(key))
				t.Columns = append(t.Columns, cellText(key))
			}
			t.Rows[row][i] = cellText(field)
		})
	}
	for row := range t.Rows {
		t.Rows[row] = t.Rows[row][:len(keys)]
	}
	return t
}

// eachField calls do for the fields of an object, with numeric keys in the order of their numbers.
// Any other value is one field.
func eachField(value []byte, do func(key, field []byte)) {
	if !isObject(value) {
		if len(value) > 0 {
			do([]byte(`"`+valueColumn+`"`), value)
		}
		return
	}
	for key, field := range shownMembers(value) {
		do(key, field)
	}
}

// NewMatrix returns a table with up to limit columns for rows that are equally long lists of
// numbers, strings or booleans. It returns nil for other values.
func NewMatrix(rows []json.RawMessage, limit int) *Table {
	if len(rows) == 0 {
		return nil
	}
	width := memberCount(rows[0])
	t := &Table{Narrow: width > limit}
	for _, row := range rows {
		if !isList(row) || width == 0 || memberCount(row) != width {
			return nil
		}
		var cells []string
		for _, cell := range members(row) {
			if len(cells) == limit {
				break
			}
			if isList(cell) || isObject(cell) {
				return nil
			}
			cells = append(cells, cellText(cell))
		}
		t.Rows = append(t.Rows, cells)
	}
	for i := range min(width, limit) {
		t.Columns = append(t.Columns, strconv.Itoa(i))
	}
	return t
}

// cellText returns a value on one line. A string has no quotes.
func cellText(value []byte) string {
	if isList(value) || isObject(value) {
		return Line(Value{JSON: value}, MaxCellBytes)
	}
	return Clip(oneLine(unquote(value, MaxCellBytes)), MaxCellBytes)
}
