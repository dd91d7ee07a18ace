package datafile

import (
	"strings"
	"testing"

	"farm/internal/tables/records"
)

func TestTypeNoteNamesColumnsThatDifferFromJSON(t *testing.T) {
	number := &records.Schema{Kind: records.Integer, Bits: 64}
	list := &records.Schema{Kind: records.List, Elem: number}
	row := &records.Schema{Kind: records.Struct, Fields: []records.SchemaField{
		{Name: "N", Schema: number}, {Name: "At", Schema: &records.Schema{Kind: records.Time}}, {Name: "Sizes", Schema: list}}}
	for _, c := range []struct {
		schema *records.Schema
		format records.Format
		want   string
	}{
		{row, records.Parquet, `in "At", "Sizes" have`},
		{row, records.XLSX, `in "At" have`},
		{row, records.CSV, ""},
		{list, records.Parquet, ""},
		{nil, records.Parquet, ""},
	} {
		table, err := records.NewTable()
		if err != nil {
			t.Fatal(err)
		}
		defer table.Close()
		if err := table.Declare(c.schema, c.format); err != nil {
			t.Fatal(err)
		}
		if _, err := table.Write([]byte("null\n")); err != nil {
			t.Fatal(err)
		}
		got := (&Output{content: records.Output{Format: c.format}}).TypeNote(table)
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: %q, want %q", c.format, got, c.want)
		}
	}
}
