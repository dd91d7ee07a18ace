package tablefile

import (
	"bytes"
	"strings"
	"testing"

	"farm/cmd/farm/internal/data/records"
)

// Folders become columns, and a column without a field does not count towards the limit of a record.
func TestPartitionsAndUnusedColumns(t *testing.T) {
	type row struct{ Label, Image string }
	typ := &records.Type{Kind: records.Struct}
	for _, name := range []string{"Label", "Place", "Year"} {
		typ.Fields = append(typ.Fields, records.Field{Name: name, Type: &records.Type{Kind: records.String, Pointer: true}})
	}
	file := parquetOf(t, []row{{"cat", strings.Repeat("x", 2000)}})
	r, err := records.NewReader(bytes.NewReader(file), "label=x/place=a%2Fb+/year="+nullPartition+"/t.parquet",
		records.ReaderOptions{Type: typ, MaxRecord: 1000, Sources: map[records.Format]records.OpenSource{records.Parquet: OpenParquet}})
	must(t, err)
	defer r.Close()
	if got, err := r.Next(); err != nil || string(got.JSON) != `{"Label":"cat","Place":"a/b+","Year":null}` {
		t.Errorf("%s, %v", got.JSON, err)
	}
}
