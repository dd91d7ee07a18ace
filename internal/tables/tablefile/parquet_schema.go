package tablefile

import (
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"farm/internal/tables/records"
)

var _ records.TypedSource = (*parquetFile)(nil)

// Schemas returns the types of the columns that the file stores.
func (p *parquetFile) Schemas() map[string]*records.Schema {
	schemas := map[string]*records.Schema{}
	for _, f := range p.fields {
		if f.computed == nil {
			schemas[f.name] = p.schemaOf(f)
		}
	}
	return schemas
}

// schemaOf returns the type of the values that appendField returns as JSON.
func (p *parquetFile) schemaOf(f *field) *records.Schema {
	switch {
	case f.isMapEntry: // its children are the key and the value
		return &records.Schema{Kind: records.Map, Elem: p.schemaOf(f.children[1])}
	case f.column.Repeated():
		return &records.Schema{Kind: records.List, Elem: p.contentSchema(f)}
	}
	return p.contentSchema(f)
}

// contentSchema returns the type of the values that appendContent returns as JSON: without the list
// around a repeated field.
func (p *parquetFile) contentSchema(f *field) *records.Schema {
	switch {
	case f.isLeaf():
		// Bytes in the file of another program (no plan) may be text that is not marked as such.
		return &records.Schema{Kind: leafKind(f), Unmarked: p.plan == nil}
	case f.isWrapper:
		return p.schemaOf(f.children[0])
	}
	s := &records.Schema{Kind: records.Struct}
	for _, child := range f.children {
		s.Fields = append(s.Fields, records.SchemaField{Name: child.name, Schema: p.schemaOf(child)})
	}
	return s
}

// leafKind returns the kind of the values of a field without children. It is Any if only the values
// tell.
func leafKind(f *field) records.Kind {
	switch f.logical.(type) {
	case *format.StringType, *format.EnumType, *format.UUIDType, *format.TimeType:
		return records.String
	case *format.JsonType, *format.DecimalType, *format.NullType:
		return records.Any
	case *format.DateType, *format.TimestampType:
		return records.Time
	case *format.Float16Type:
		return records.Float
	}
	switch stored := f.column.Type().Kind(); {
	case f.isDuration, stored == parquet.Int32, stored == parquet.Int64:
		return records.Integer
	case stored == parquet.Boolean:
		return records.Bool
	case stored == parquet.Float, stored == parquet.Double:
		return records.Float
	case stored == parquet.Int96:
		return records.Time
	}
	return records.Bytes
}
