package records

import (
	"encoding/json"
	"fmt"
	"go/types"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Omission describes a field whose zero the tag option omitempty or omitzero drops from JSON,
// although a table must show it: 0 and false are values. An empty cell is right only for nil, an
// empty text, list or map, and the zero time.
type Omission struct {
	Zero json.RawMessage `json:"zero,omitempty"` // nil if only the code of the type knows it
	// Witnesses matter for a field behind an embedded pointer, which also vanishes from JSON if the
	// pointer is nil. They are the positions of all fields behind that pointer. A record with any
	// of them proves that the pointer is set.
	Witnesses      []int `json:"witnesses,omitempty"`
	HasSureWitness bool  `json:"sure,omitempty"` // a record has one of the witnesses unless the pointer is nil
}

// omissionOf returns the omission of a field, or nil. siblings are all fields of its struct.
func omissionOf(field *writtenField, schema *Schema, siblings []*writtenField) *Omission {
	if !field.omitEmpty && !field.omitZero {
		return nil
	}
	omitted := &Omission{}
	switch u := field.typ.Underlying().(type) {
	case *types.Basic:
		if u.Info()&types.IsString != 0 {
			return nil
		}
		omitted.Zero = basicZero(field, u, schema)
	case *types.Struct, *types.Array:
		if !field.omitZero || isTimeMethod(methodOf(field.typ, "IsZero")) {
			return nil
		}
	default:
		return nil
	}
	for i, other := range siblings {
		if field.pointers != "" && strings.HasPrefix(other.pointers, field.pointers) {
			omitted.Witnesses = append(omitted.Witnesses, i)
			isAlwaysWritten := other.pointers == field.pointers && !other.omitEmpty && !other.omitZero
			omitted.HasSureWitness = omitted.HasSureWitness || isAlwaysWritten
		}
	}
	return omitted
}

// basicZero returns the JSON that an omitted number or bool would have, or nil if a method decides
// about it.
func basicZero(f *writtenField, b *types.Basic, s *Schema) json.RawMessage {
	hasOwnJSON := schemaByMethod(f.typ) != nil && !s.Duration
	if hasOwnJSON || (f.omitZero && methodOf(f.typ, "IsZero") != nil) {
		return nil
	}
	zero := "0"
	switch {
	case b.Info()&types.IsComplex != 0:
		return json.RawMessage(`"(0+0i)"`)
	case b.Info()&types.IsBoolean != 0:
		zero = "false"
	}
	if f.quoted {
		zero = strconv.Quote(zero)
	}
	return json.RawMessage(zero)
}

// Zeros gives the records of a table the zeros that the tag options omitempty and omitzero have
// taken from their JSON. Without them, readers of the table would see missing values.
type Zeros struct {
	nested  bool            // the fields inside a cell have columns too
	filled  map[string]bool // the columns that have got a zero
	unknown map[string]bool // the columns that may lack a zero which Zeros cannot supply
}

// NewZeros returns the Zeros for a table of a format.
func NewZeros(f Format) *Zeros {
	return &Zeros{nested: f == Parquet, filled: map[string]bool{}, unknown: map[string]bool{}}
}

// Fill returns a valid JSON record with the zeros of its schema, which can be nil.
func (z *Zeros) Fill(record json.RawMessage, s *Schema) json.RawMessage {
	if s == nil || !s.Omits || isNull(record) {
		return record
	}
	return z.appendFilled(nil, trimBlank(record), s, "")
}

// FillEntries is like Fill for a map whose values are records.
func (z *Zeros) FillEntries(object json.RawMessage, s *Schema) json.RawMessage {
	if !s.Omits || isNull(object) {
		return object
	}
	b := []byte{'{'}
	for key, value := range members(object) {
		b = append(appendKey(b, key), z.Fill(value, s.Elem)...)
	}
	return append(b, '}')
}

// appendFilled appends a value with its zeros. prefix begins the names of its fields in notes.
func (z *Zeros) appendFilled(b, value []byte, schema *Schema, prefix string) []byte {
	if schema == nil || !schema.Omits || !isNested(value) {
		return append(b, value...)
	}
	b = append(b, value[0])
	present := make([]bool, len(schema.Fields)) // the fields for which the object has a key
	position := 0
	for key, member := range members(value) {
		inner, innerPrefix := schema.Elem, prefix
		switch {
		case schema.Tuple && position < len(schema.Fields):
			inner = schema.Fields[position].Schema
		case schema.Kind == Struct && key != nil:
			if i := fieldIndex(schema.Fields, unquote(key)); i >= 0 {
				present[i] = true
				inner = schema.Fields[i].Schema
				innerPrefix = prefix + schema.Fields[i].Name + "."
			}
		}
		if !z.nested { // the member is one cell, whose JSON stays as it is
			inner = nil
		}
		b = z.appendFilled(appendKey(b, key), member, inner, innerPrefix)
		position++
	}
	if value[0] == '{' {
		b = z.appendOmitted(b, schema.Fields, present, prefix)
	}
	return append(b, value[len(value)-1])
}

// appendOmitted appends the members for the fields that an object lacks because they are zero.
func (z *Zeros) appendOmitted(b []byte, fields []SchemaField, present []bool, prefix string) []byte {
	for i, f := range fields {
		omitted := f.Schema.Omission
		if omitted == nil || present[i] {
			continue
		}
		fieldExists := omitted.Witnesses == nil || slices.ContainsFunc(omitted.Witnesses, func(j int) bool { return present[j] })
		switch {
		case fieldExists && omitted.Zero != nil:
			b = append(appendKey(b, appendText(nil, f.Name)), omitted.Zero...)
			z.MarkFilled(prefix + f.Name)
		// The zero is unknown, or the record does not show whether the embedded pointer is nil.
		case fieldExists || !omitted.HasSureWitness:
			z.MarkUnknown(prefix + f.Name)
		}
	}
	return b
}

// MarkFilled records that a column has a zero that its tag omits.
func (z *Zeros) MarkFilled(column string) { z.filled[column] = true }

// MarkUnknown records that a column lacks such a zero.
func (z *Zeros) MarkUnknown(column string) { z.unknown[column] = true }

// Notes names the columns that have got zeros, and those that may lack some.
func (z *Zeros) Notes() (notes []string) {
	add := func(columns map[string]bool, format string) {
		if len(columns) > 0 {
			notes = append(notes, fmt.Sprintf(format, columnList(slices.Sorted(maps.Keys(columns)))))
		}
	}
	add(z.filled, "farm wrote the zeros that omitempty or omitzero omits in %s; use a pointer for a value that can be missing")
	add(z.unknown, "cells of %s are empty where omitempty or omitzero omits a value; remove the option from the tag to keep all values")
	return notes
}

// maxListedColumns limits the names in a columnList.
const maxListedColumns = 20

// columnList returns the names of columns for a message.
func columnList(names []string) string {
	var quoted []string
	for _, name := range names[:min(len(names), maxListedColumns)] {
		quoted = append(quoted, quote(name))
	}
	if len(names) > maxListedColumns {
		quoted = append(quoted, "…")
	}
	return strings.Join(quoted, ", ")
}
