package records

import (
	"encoding/json"
	"slices"
)

// Pair is an entry of a map whose keys cannot be the keys of a JSON object, such as structs. The
// JSON of such a map is a list of [key, value].
type Pair [2]json.RawMessage

// The sides of a Pair, which are its indexes.
const (
	keySide   = 0
	valueSide = 1
)

// pairColumns has the columns for the keys and for the values, if these are not objects.
var pairColumns = [2]string{keyColumn, valueColumn}

// Pairs returns the entries in a JSON list of [key, value].
func Pairs(list json.RawMessage) (pairs []Pair) {
	for _, entry := range members(list) {
		key, rest := cutValue(entry[1 : len(entry)-1])
		value, _ := cutValue(rest)
		pairs = append(pairs, Pair{key, value})
	}
	return pairs
}

// PairRows returns a row for each pair, and the schema of these rows. A key or value that is an
// object has a column for each of its fields. If the key and the value have a column with the same
// name, the key's column gets the prefix "key_".
func PairRows(pairs []Pair, schemas [2]*Schema) (rows []json.RawMessage, row *Schema) {
	var columns [2][]SchemaField
	var positions [2]map[string]int
	for side, s := range schemas {
		columns[side], positions[side] = pairFields(pairs, side, s)
	}
	used := map[string]int{}
	for _, f := range columns[valueSide] {
		used[f.Name] = 1
	}
	for i, f := range columns[keySide] {
		if used[f.Name] > 0 {
			f.Name = keyColumn + "_" + f.Name
		}
		columns[keySide][i].Name = unusedName(f.Name, used)
	}
	for _, pair := range pairs {
		b := []byte{'{'}
		for side, part := range pair {
			eachPairColumn(part, side, func(name string, value json.RawMessage) {
				column := columns[side][positions[side][name]].Name
				b = append(appendKey(b, appendText(nil, column)), value...)
			})
		}
		rows = append(rows, append(b, '}'))
	}
	return rows, &Schema{Kind: Struct, Fields: slices.Concat(columns[keySide], columns[valueSide])}
}

// pairFields returns the columns for one side of the pairs, and their positions
// by name. A column has no schema if only its values tell its type.
func pairFields(pairs []Pair, side int, s *Schema) (fields []SchemaField, positions map[string]int) {
	switch s.Kind {
	case Any, Other, Map: // only the values tell the columns
	case Struct:
		fields = slices.Clone(s.Fields)
	default:
		fields = []SchemaField{{pairColumns[side], s}}
	}
	positions = map[string]int{}
	for i, f := range fields {
		positions[f.Name] = i
	}
	for _, pair := range pairs {
		eachPairColumn(pair[side], side, func(name string, _ json.RawMessage) {
			if _, known := positions[name]; !known {
				positions[name] = len(fields)
				fields = append(fields, SchemaField{Name: name})
			}
		})
	}
	return fields, positions
}

// eachPairColumn calls f with the columns of a key or value.
func eachPairColumn(part json.RawMessage, side int, f func(name string, value json.RawMessage)) {
	switch shapeOf(part) {
	case NullShape: // it has no columns
	case ObjectShape:
		for name, value := range Parts(part) {
			f(name, value)
		}
	default:
		f(pairColumns[side], part)
	}
}
