package export

import (
	"fmt"

	"farm/internal/tables/records"
	"farm/internal/value/valuejson"
)

// rowSchema returns the schema of the rows of a table.
func (f *rowFile) rowSchema() *records.Schema {
	if f.perElement {
		row := f.schemaOf(f.columns[0].Type(), f.variables[0])
		return withUntypedColumns(row)
	}
	row := &records.Schema{Kind: records.Struct}
	row.Fields = []records.SchemaField{{Name: f.nameColumn(), Schema: &records.Schema{Kind: records.String}}}
	for i, variable := range f.variables {
		row.Fields = append(row.Fields, records.SchemaField{Name: variable, Schema: f.schemaOf(f.columns[i].Type(), variable)})
	}
	return withUntypedColumns(row)
}

// withUntypedColumns lets the values choose the type of each column that can hold any JSON. A
// big.Int then becomes a number if it fits.
func withUntypedColumns(row *records.Schema) *records.Schema {
	for i, column := range row.Fields {
		if column.Schema.Kind == records.Any {
			row.Fields[i].Schema = nil
		}
	}
	return row
}

// schemaOf returns the schema for a column or a part of it. place names it in notes.
func (f *rowFile) schemaOf(column *valuejson.Column, place string) *records.Schema {
	switch column.Kind {
	case valuejson.BoolColumn:
		return &records.Schema{Kind: records.Bool}
	case valuejson.NumberColumn:
		return numberSchema(column)
	case valuejson.DurationColumn:
		return &records.Schema{Kind: records.Integer, Bits: 64, Duration: true}
	case valuejson.TimeColumn:
		return f.timeSchema(column, place)
	case valuejson.TextColumn:
		return &records.Schema{Kind: records.String}
	case valuejson.BytesColumn:
		return &records.Schema{Kind: records.Bytes}
	case valuejson.ListColumn:
		return &records.Schema{Kind: records.List, Elem: f.schemaOf(column.Elem, place)}
	case valuejson.MapColumn:
		return &records.Schema{Kind: records.Map, Key: numberSchema(column), Elem: f.schemaOf(column.Elem, place)}
	case valuejson.StructColumn:
		s := &records.Schema{Kind: records.Struct}
		for _, field := range column.Fields {
			s.Fields = append(s.Fields, records.SchemaField{Name: field.Name, Schema: f.schemaOf(field, place+"."+field.Name)})
		}
		return s
	default:
		return &records.Schema{Kind: records.Any}
	}
}

// numberSchema returns the schema for the numbers in a column, or for the keys of its maps.
func numberSchema(column *valuejson.Column) *records.Schema {
	switch size, isFloat, isUnsigned := column.Number(); {
	case size == 0: // the keys of a map are no integers
		return &records.Schema{Kind: records.String}
	case isFloat:
		return &records.Schema{Kind: records.Float, Bits: size}
	default:
		return &records.Schema{Kind: records.Integer, Bits: size, Unsigned: isUnsigned}
	}
}

// timeSchema returns a schema with which Parquet keeps each digit of the times in a column.
func (f *rowFile) timeSchema(column *valuejson.Column, place string) *records.Schema {
	// HasRemoteTime: a time lies outside the years 1677 to 2262.
	if f.content.Format == records.Parquet && column.HasNanoseconds && column.HasRemoteTime {
		const note = "the times in %s are texts, because Parquet has nanoseconds only for the years 1677 to 2262; " +
			"a *time.Time can be nil instead of zero"
		f.notes = append(f.notes, fmt.Sprintf(note, place))
		return &records.Schema{Kind: records.String}
	}
	return &records.Schema{Kind: records.Time, Precise: column.HasNanoseconds}
}
