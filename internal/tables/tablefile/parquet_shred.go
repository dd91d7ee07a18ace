package tablefile

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"strconv"
	"time"

	"github.com/parquet-go/parquet-go"

	"farm/internal/tables/records"
)

// This file serves the writer of Parquet files. schemaNode maps a records.Schema to a type of
// Parquet, and fitsSchema tests whether a JSON value has that type. The shredder then splits
// ("shreds") nested values into the flat columns that the file stores.

// orderedGroup is a group of columns in a given order. A parquet.Group sorts them by name.
type orderedGroup struct {
	parquet.Group
	fields []parquet.Field
}

func (g *orderedGroup) Fields() []parquet.Field { return g.fields }

// groupNode returns the type of Parquet for a struct or a row.
func groupNode(fields []records.SchemaField) parquet.Node {
	g := &orderedGroup{Group: parquet.Group{}}
	for _, f := range fields {
		g.Group[f.Name] = parquet.Optional(schemaNode(f.Schema))
		g.fields = append(g.fields, parquet.Group{f.Name: g.Group[f.Name]}.Fields()...)
	}
	return g
}

// isGroup reports whether a schema is a struct that Parquet can store. A group needs a field.
func isGroup(s *records.Schema) bool { return s.Kind == records.Struct && len(s.Fields) > 0 }

// schemaNode returns the type of Parquet for a schema.
func schemaNode(s *records.Schema) parquet.Node {
	switch {
	case s.Kind == records.String:
		return parquet.String()
	case s.Kind == records.Bool:
		return parquet.Leaf(parquet.BooleanType)
	case s.Kind == records.Integer && s.Unsigned:
		return parquet.Uint(s.Bits)
	case s.Kind == records.Integer:
		return parquet.Int(s.Bits)
	case s.Kind == records.Float && s.Bits == 32:
		return parquet.Leaf(parquet.FloatType)
	case s.Kind == records.Float:
		return parquet.Leaf(parquet.DoubleType)
	case s.Kind == records.Time && s.Precise:
		return parquet.Timestamp(parquet.Nanosecond)
	case s.Kind == records.Time: // nanoseconds would reach only from 1677 to 2262, and so lack the zero time
		return parquet.Timestamp(parquet.Microsecond)
	case s.Kind == records.Bytes:
		return parquet.Leaf(parquet.ByteArrayType)
	case s.Kind == records.List:
		return parquet.List(parquet.Optional(schemaNode(s.Elem)))
	case s.Kind == records.Map:
		return parquet.Map(schemaNode(s.Key), parquet.Optional(schemaNode(s.Elem)))
	case isGroup(s):
		return groupNode(s.Fields)
	}
	return parquet.JSON()
}

// fitsSchema reports whether the type of Parquet for a schema can hold a valid JSON value.
func fitsSchema(s *records.Schema, raw json.RawMessage) bool {
	switch {
	case !hasValue(raw):
		return true
	case s.Kind == records.Float && isShortNumber(raw): // usual, and much faster
		return true
	case s.Kind == records.String:
		return raw[0] == '"'
	case s.Elem != nil: // a list or map
		for key, part := range records.Parts(raw) {
			if !fitsSchema(s.Elem, part) || (s.Key != nil && !fitsKey(s.Key, key)) {
				return false
			}
		}
		return (s.Kind == records.List && raw[0] == '[') || (s.Kind == records.Map && raw[0] == '{')
	case isGroup(s):
		values, ok := s.Split(raw)
		for i, value := range values {
			ok = ok && fitsSchema(s.Fields[i].Schema, value)
		}
		return ok
	}
	_, ok := leafValue(s, raw, "", &Changes{}) // only a trial, so its changes do not count
	return ok
}

// isShortNumber reports whether a valid JSON value is a number that is too short to overflow a
// float32.
func isShortNumber(raw json.RawMessage) bool {
	const maxDigits = 38
	return isNumber(raw) && len(raw) <= maxDigits && bytes.IndexByte(raw, 'e') < 0 && bytes.IndexByte(raw, 'E') < 0
}

func isNumber(raw json.RawMessage) bool { return raw[0] == '-' || (raw[0] >= '0' && raw[0] <= '9') }

func fitsKey(s *records.Schema, key string) bool {
	_, ok := keyValue(s, key)
	return ok
}

// keyValue converts the key of a map. ok is false if it does not fit the schema.
func keyValue(s *records.Schema, key string) (v parquet.Value, ok bool) {
	if s.Kind == records.Integer {
		return integerValue(s, key)
	}
	return parquet.ByteArrayValue([]byte(key)), true
}

// leafValue converts a JSON value of a column that is not null. ok is false if it does not fit the
// schema.
func leafValue(s *records.Schema, raw json.RawMessage, column string, changes *Changes) (v parquet.Value, ok bool) {
	switch { // numbers need no copy of their text
	case s.Kind == records.Integer:
		return integerValue(s, string(raw))
	case s.Kind == records.Float && isNumber(raw):
		return floatValue(s, string(raw))
	}
	c := records.CellOf(raw)
	isText := c.Kind == records.TextCell
	switch s.Kind {
	case records.String:
		return parquet.ByteArrayValue([]byte(c.Text)), isText
	case records.Bool:
		return parquet.BooleanValue(c.Text == "true"), c.Kind == records.BoolCell
	case records.Float: // JSON has NaN and the infinities only as text
		v, ok = floatValue(s, c.Text)
		return v, ok && isNotFinite(c.Text)
	case records.Time:
		t, err := time.Parse(time.RFC3339, c.Text)
		if s.Precise {
			changes.countTime(column, t, time.Nanosecond)
			return parquet.Int64Value(t.UnixNano()), err == nil
		}
		changes.countTime(column, t, time.Microsecond)
		return parquet.Int64Value(t.UnixMicro()), err == nil
	case records.Bytes:
		b, err := base64.StdEncoding.DecodeString(c.Text)
		return parquet.ByteArrayValue(b), isText && err == nil
	default:
		return parquet.ByteArrayValue(bytes.Clone(raw)), true // a copy, because the row outlasts raw
	}
}

func floatValue(s *records.Schema, digits string) (v parquet.Value, ok bool) {
	f, err := strconv.ParseFloat(digits, s.Bits)
	if s.Bits == 32 {
		return parquet.FloatValue(float32(f)), err == nil
	}
	return parquet.DoubleValue(f), err == nil
}

func integerValue(s *records.Schema, digits string) (v parquet.Value, ok bool) {
	n, err := strconv.ParseInt(digits, 10, s.Bits)
	if s.Unsigned {
		var u uint64
		u, err = strconv.ParseUint(digits, 10, s.Bits)
		n = int64(u)
	}
	if s.Bits <= 32 {
		return parquet.Int32Value(int32(n)), err == nil
	}
	return parquet.Int64Value(n), err == nil
}

// shredder turns JSON values into rows of a Parquet file. Such a file has a column for each leaf of
// its types, and two levels beside each value keep the structure: the definition level is the
// number of optional and repeated types above the leaf that are present, and the repetition level
// is the depth of the list that the value continues.
type shredder struct {
	columns []*shredPart
	leaves  [][]parquet.Value // the values of the current row
	changes *Changes

	rows   []parquet.Row   // since the last call of takeRows
	joined []parquet.Value // their values
}

// shredPart is a column, or a part of its type.
type shredPart struct {
	column             string
	schema             *records.Schema
	firstLeaf, endLeaf int          // the range of its leaves; in a map, the first leaf has the keys
	parts              []*shredPart // the fields of a struct, or the element of a list or map
	depth              int          // number of lists and maps, from the column down to this part
}

func newShredder(columns []records.SchemaField, changes *Changes) *shredder {
	s := &shredder{changes: changes}
	for _, c := range columns {
		s.columns = append(s.columns, s.newPart(c.Name, c.Schema, 0))
	}
	return s
}

// newPart returns the tree of parts for a type, and adds its leaves to the shredder.
func (s *shredder) newPart(column string, schema *records.Schema, depth int) *shredPart {
	p := &shredPart{column: column, schema: schema, firstLeaf: len(s.leaves), depth: depth}
	// A plain value has a leaf, and so have the keys of a map.
	if schema.Kind != records.List && !isGroup(schema) {
		s.leaves = append(s.leaves, nil)
	}
	if schema.Elem != nil {
		p.depth++
		p.parts = append(p.parts, s.newPart(column, schema.Elem, p.depth))
	}
	for _, f := range schema.Fields {
		p.parts = append(p.parts, s.newPart(column, f.Schema, depth))
	}
	p.endLeaf = len(s.leaves)
	return p
}

// addRow adds the row with a value for each column, which must fit it. It returns the number of
// values in its leaves.
func (s *shredder) addRow(values []json.RawMessage) int {
	for i, c := range s.columns {
		s.add(c, values[i], 0, 0)
	}
	first := len(s.joined)
	for i, leaf := range s.leaves {
		s.joined = append(s.joined, leaf...)
		s.leaves[i] = leaf[:0]
	}
	s.rows = append(s.rows, s.joined[first:])
	return len(s.joined) - first
}

// takeRows removes the rows, and returns them. They are valid until the next call of addRow.
func (s *shredder) takeRows() []parquet.Row {
	rows := s.rows
	s.rows, s.joined = s.rows[:0], s.joined[:0]
	return rows
}

// add appends a value to the leaves of a part. definition is the level of the type around it.
func (s *shredder) add(p *shredPart, raw json.RawMessage, repetition, definition int) {
	switch {
	case !hasValue(raw):
		s.addNulls(p, repetition, definition)
	case p.schema.Elem != nil: // a list or map
		s.addElements(p, raw, repetition, definition+1)
	case isGroup(p.schema):
		values, _ := p.schema.Split(raw)
		for i, field := range p.parts {
			s.add(field, values[i], repetition, definition+1)
		}
	default:
		v, _ := leafValue(p.schema, raw, p.column, s.changes)
		s.put(p.firstLeaf, v, repetition, definition+1)
	}
}

// addElements appends a list or map, whose own level is definition.
func (s *shredder) addElements(p *shredPart, raw json.RawMessage, repetition, definition int) {
	empty := true
	for key, element := range records.Parts(raw) {
		if p.schema.Key != nil {
			v, _ := keyValue(p.schema.Key, key)
			s.put(p.firstLeaf, v, repetition, definition+1)
		}
		s.add(p.parts[0], element, repetition, definition+1)
		repetition = p.depth // all further elements continue this list
		empty = false
	}
	if empty {
		s.addNulls(p, repetition, definition)
	}
}

func (s *shredder) addNulls(p *shredPart, repetition, definition int) {
	for leaf := p.firstLeaf; leaf < p.endLeaf; leaf++ {
		s.put(leaf, parquet.NullValue(), repetition, definition)
	}
}

func (s *shredder) put(leaf int, v parquet.Value, repetition, definition int) {
	s.leaves[leaf] = append(s.leaves[leaf], v.Level(repetition, definition, leaf))
}
