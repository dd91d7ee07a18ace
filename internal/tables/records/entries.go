package records

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// This file writes a map as the rows of a table (MapRows), and reads such a table back into a map
// (MapLayout).

// keyColumn is the name of the column for the keys of a map.
const keyColumn = "key"

// MapRows returns a row for each entry of a map, in the order in which a notebook shows them, and
// the schema of these rows. The first column has the key: {"a":1} gives {"key":"a","value":1}. A
// value that is an object gets a column for each of its keys. Lists get a column for each element
// only if they form a matrix: all have the same length, and none is nested.
func MapRows(object json.RawMessage, schema *Schema) (rows []json.RawMessage, row *Schema) {
	type entry struct {
		key   string
		value json.RawMessage
	}
	var entries []entry
	isNumeric := true // all keys are numbers
	isMatrix := true
	width := 0               // the length of the previous value
	used := map[string]int{} // the names that the column of the keys must avoid, for unusedName
	for key, value := range Parts(object) {
		entries = append(entries, entry{key: key, value: value})
		isNumeric = isNumeric && json.Valid([]byte(key)) && isJSONNumber([]byte(key))
		length := 0
		for name, part := range Parts(value) {
			used[name] = 1
			isMatrix = isMatrix && !isNested(part)
			length++
		}
		sameWidth := len(entries) == 1 || width == length
		isMatrix = isMatrix && value[0] == '[' && length > 0 && sameWidth
		width = length
	}
	if isNumeric {
		slices.SortStableFunc(entries, func(a, b entry) int { return compareNumbers(a.key, b.key) })
	}
	row = entrySchema(schema, isMatrix, width)
	for _, f := range row.Fields[1:] {
		used[f.Name] = 1
	}
	row.Fields[0].Name = unusedName(keyColumn, used)
	for _, e := range entries {
		encoded := append(appendText([]byte{'{'}, row.Fields[0].Name), ':')
		if schema.Key.is(Integer) {
			encoded = append(encoded, e.key...)
		} else {
			encoded = appendText(encoded, e.key)
		}
		shape := shapeOf(e.value)
		if shape == ListShape && !isMatrix {
			shape = ValueShape
		}
		// eachColumn fails only if the callback does.
		_ = eachColumn(e.value, shape, func(column string, value json.RawMessage) error {
			encoded = append(encoded, ',')
			encoded = append(appendText(encoded, column), ':')
			encoded = append(encoded, value...)
			return nil
		})
		rows = append(rows, append(encoded, '}'))
	}
	return rows, row
}

// entrySchema returns the schema of the rows for a map. Lists have a column for each element if
// they form a matrix.
func entrySchema(s *Schema, isMatrix bool, width int) *Schema {
	row := &Schema{Kind: Struct, Fields: []SchemaField{{keyColumn, cmp.Or(s.Key, &Schema{Kind: String})}}}
	switch elem := s.Elem; {
	case elem == nil, elem.Kind == Any, elem.Kind == Other, elem.Kind == Map: // the values decide
	case elem.Kind == Struct:
		row.Fields = append(row.Fields, elem.Fields...)
	case elem.Kind == List && isMatrix:
		for i := range width {
			row.Fields = append(row.Fields, SchemaField{ListColumn(i), elem.Elem})
		}
	default:
		row.Fields = append(row.Fields, SchemaField{valueColumn, elem})
	}
	return row
}

// compareNumbers compares two JSON numbers.
func compareNumbers(a, b string) int {
	x, _ := strconv.ParseFloat(a, 64) // too large a number is an infinity
	y, _ := strconv.ParseFloat(b, 64)
	// Long integers can round to the same float, and then their digits decide.
	return cmp.Or(cmp.Compare(x, y), cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
}

// MapLayout describes how a table holds a map: in one row with a column for each key, or as MapRows
// writes it.
type MapLayout struct {
	Row  *Type  // the type with which to read the rows
	Note string // tells the user how farm reads an ambiguous table; "": no remark

	key   string // the column of the keys; "": the only row is the map
	shape Shape  // of the value that the other columns make; NullShape: the map is empty
}

// LayoutOfMap returns the layout of a table for the type of a map. rows were read without a type.
func LayoutOfMap(t *Type, rows []json.RawMessage) (*MapLayout, error) {
	// A table without columns is written as the column "value" with one empty cell.
	if len(rows) == 1 && string(rows[0]) == `{"`+valueColumn+`":""}` {
		return &MapLayout{Row: t, shape: NullShape, Note: "the table has only an empty cell, which farm reads as an empty map"}, nil
	}
	var columns []string
	seen := map[string]bool{}
	for _, row := range rows {
		for name := range Parts(row) {
			if !seen[name] {
				seen[name] = true
				columns = append(columns, name)
			}
		}
	}
	if len(columns) == 0 || !isKeyColumn(columns[0]) {
		if len(rows) > 1 {
			return nil, fmt.Errorf("a table for %s needs either one row, or the keys in a first column %q; a list takes any rows", t.Name, keyColumn)
		}
		return &MapLayout{Row: t}, nil
	}
	// Each row is an entry. It is read as a struct with fields for the key and the value.
	layout := &MapLayout{Row: &Type{Kind: Struct, Name: t.Name}, key: columns[0], shape: ObjectShape}
	layout.Row.Fields = []Field{{Name: layout.key, Type: &Type{Kind: String, Name: "string"}}}
	if len(rows) == 1 {
		layout.Note = fmt.Sprintf("farm reads the only row as one entry of the map, with its key in the column %q", layout.key)
	}
	elem, valueColumns := t.Elem.complete(), columns[1:]
	cellType := elem.Elem
	switch {
	case elem.Kind == Struct:
		layout.Row.Fields = append(layout.Row.Fields, elem.Fields...)
		layout.Row.Private, layout.Row.Hidden, layout.Row.hasTags = elem.Private, elem.Hidden, elem.hasTags
		return layout, nil
	case elem.Kind == Map: // the inner maps can have different keys, so any cell can be empty
		optional := *cellType
		optional.Pointer = true
		cellType = &optional
	case slices.Equal(valueColumns, []string{valueColumn}):
		layout.shape = ValueShape
		cellType = elem
	case elem.Kind == List:
		layout.shape = ListShape
	case len(rows) == 1: // the row is the whole map, and "key" is just one of its keys
		return &MapLayout{Row: t}, nil
	default:
		return nil, fmt.Errorf("a table for %s needs only the column %q beside %q; a list of structs takes any columns", t.Name, valueColumn, layout.key)
	}
	for _, name := range valueColumns {
		layout.Row.Fields = append(layout.Row.Fields, Field{Name: name, Type: cellType})
	}
	return layout, nil
}

// isKeyColumn reports whether MapRows can give this name to the column of the keys.
func isKeyColumn(name string) bool {
	number, isNumbered := strings.CutPrefix(name, keyColumn+"_")
	if isNumbered {
		return isAllDigits(number)
	}
	return name == keyColumn
}

// Join returns the JSON of the map, from rows that were read with the type l.Row.
func (l *MapLayout) Join(rows []json.RawMessage) (json.RawMessage, error) {
	if l.shape == NullShape {
		return json.RawMessage("{}"), nil
	}
	if l.key == "" && len(rows) == 1 {
		return rows[0], nil
	}
	out, seen := []byte{'{'}, map[string]bool{}
	for i, row := range rows {
		key, value := l.entry(row)
		if seen[key] {
			return nil, fmt.Errorf("several rows have the key %s, and a map keeps only one; a list takes all rows", quote(key))
		}
		seen[key] = true
		if i > 0 {
			out = append(out, ',')
		}
		out = append(append(appendText(out, key), ':'), value...)
	}
	return append(out, '}'), nil
}

// entry returns the key and the value that a row has.
func (l *MapLayout) entry(row json.RawMessage) (key string, value json.RawMessage) {
	var parts []string
	for name, part := range Parts(row) {
		switch {
		case name == l.key:
			key = CellOf(part).Text
		case l.shape != ObjectShape:
			parts = append(parts, string(part))
		case !isNull(part):
			parts = append(parts, string(appendText(nil, name))+":"+string(part))
		}
	}
	joined := strings.Join(parts, ",")
	switch l.shape {
	case ObjectShape:
		joined = "{" + joined + "}"
	case ListShape:
		joined = "[" + joined + "]"
	default:
		joined = cmp.Or(joined, "null")
	}
	return key, json.RawMessage(joined)
}
