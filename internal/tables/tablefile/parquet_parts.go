package tablefile

import (
	"encoding/json"
	"slices"
	"strings"

	"farm/internal/tables/records"
)

// In a Parquet file, a result or input that is a list or map is stored twice. One column holds it
// as a whole, and has the same type in every file. Before that column stands a column for each
// element or key, as in a CSV file. These are the parts: [3,4] gives column1, column2 and value.

// MaxEmptyParts is the largest number of empty cells in the columns for the elements or keys of a
// Parquet file. They cost time although they hold nothing.
const MaxEmptyParts = 50_000_000

// partColumns are the columns for the elements of the lists, or for the keys of the maps, in one
// column.
type partColumns struct {
	records.Spreading
	elem   *records.Schema // the type of each part
	names  []string
	index  map[string]int // position in names, for the keys of maps
	filled int            // number of cells with a value
}

// position returns the position in names for a part of raw: element i of a list, or a key of a map.
// It adds a column if necessary.
func (p *partColumns) position(raw json.RawMessage, key string, i int) int {
	if raw[0] == '[' {
		if i == len(p.names) {
			p.names = append(p.names, p.ElementColumn(i))
		}
		return i
	}
	if _, known := p.index[key]; !known {
		p.index[key] = len(p.names)
		p.names = append(p.names, key)
	}
	return p.index[key]
}

// observe adds the columns for a value. It stops when there are more than a table can have.
func (p *partColumns) observe(raw json.RawMessage) {
	i := 0
	for key := range records.Parts(raw) {
		if len(p.names) > records.MaxColumns {
			return
		}
		p.position(raw, key, i)
		i++
		p.filled++
	}
}

// appendValues appends the value of each column for a list or map, which can be null.
func (p *partColumns) appendValues(values []json.RawMessage, raw json.RawMessage) []json.RawMessage {
	first := len(values)
	values = append(values, make([]json.RawMessage, len(p.names))...)
	if !hasValue(raw) {
		return values
	}
	i := 0
	for key, part := range records.Parts(raw) {
		values[first+p.position(raw, key, i)] = part
		i++
	}
	return values
}

// fields returns the columns. taken has the names in use, in lower case, and a column with such a
// name gets a prefix.
func (p *partColumns) fields(taken map[string]bool, changes *Changes) (fields []records.SchemaField) {
	names := slices.Clone(p.names)
	if p.Prefix != "" {
		changes.Renamed = append(changes.Renamed, records.RenameTaken(names, p.Prefix, taken)...)
	}
	for _, name := range names {
		fields = append(fields, records.SchemaField{Name: name, Schema: p.elem})
	}
	return fields
}

// leafCount returns the number of physical columns (leaves) into which Parquet splits a type.
func leafCount(s *records.Schema) int {
	return len(newShredder([]records.SchemaField{{Schema: s}}, nil).leaves)
}

// limitParts gives up the columns for parts if the file would exceed a limit with them.
func (p *parquetPlan) limitParts(t *records.Table, changes *Changes) {
	width, emptyCells := 0, 0
	for i := range p.columns {
		c := &p.columns[i]
		width += leafCount(c.schema())
		if c.parts != nil {
			leaves := leafCount(c.parts.elem)
			width += leaves * len(c.parts.names)
			emptyCells += leaves * (t.Len()*len(c.parts.names) - c.parts.filled)
		}
	}
	// This is an upper bound of the row groups. WriteParquet counts the bytes of a record plus one
	// for each value, and a value takes at least two bytes of the record.
	groups := 1 + (2*p.recordBytes+t.Len()*width)/rowGroupBytes
	if width <= records.MaxColumns && emptyCells <= MaxEmptyParts && groups*width <= maxChunks {
		return
	}
	for i, name := range t.Columns() {
		if c := &p.columns[i]; c.parts != nil {
			c.parts = nil
			changes.OnlyWhole = append(changes.OnlyWhole, name)
		}
	}
}

// planWholeColumn completes the plan for a table whose records are just lists or maps. Readers are
// to take each record from the last column, which holds it as a whole, and not from the columns of
// its parts.
func (p *parquetPlan) planWholeColumn(columns []records.SchemaField, changes *Changes) {
	whole, parts := &columns[len(columns)-1], p.columns[0].parts
	name := whole.Name
	for slices.Contains(parts.names, whole.Name) {
		whole.Name += "_"
	}
	if whole.Name != name {
		changes.Renamed = append(changes.Renamed, records.Renaming{From: name, To: whole.Name})
	}
	p.Whole, p.Shape, p.Omitted = whole.Name, records.ListShape, nil
	if whole.Schema.Kind == records.Map {
		p.Shape = records.ObjectShape
	}
}

// lowerNames returns the set of names in lower case.
func lowerNames(names []string) map[string]bool {
	set := map[string]bool{}
	for _, name := range names {
		set[strings.ToLower(name)] = true
	}
	return set
}
