package datafile

import (
	"strings"
	"testing"

	"farm/cmd/farm/internal/front/console"
	"farm/internal/tables/records"
)

func TestValueNamesTheLineThatDoesNotFit(t *testing.T) {
	var said strings.Builder
	streams := &console.Streams{In: strings.NewReader("1\n\n\"2\"\n\"n/a\"\n"), Err: &said}
	v := NewValue(streams, []string{records.Stdin})
	v.Format = records.Lines
	v.ReadAs(&records.Type{Kind: records.List, Elem: &records.Type{Kind: records.Integer, Name: "int"}})
	err := v.ReadFiles(t.Context())
	if err != nil || !strings.Contains(said.String(), `line 4 has "n/a", which does not fit int`) {
		t.Errorf("the reader says %q, with the error %v", &said, err)
	}
}

func TestPlaceholderNamesTheFlagForMissingValues(t *testing.T) {
	var said strings.Builder
	streams := &console.Streams{In: strings.NewReader(`{"temp_c":1}` + "\n" + `{"temp_c":"n/a"}`), Err: &said}
	v := NewValue(streams, []string{records.Stdin})
	v.Format = records.Lines
	field := records.Field{Name: "TempC", Type: &records.Type{Kind: records.Float, Name: "float64"}}
	v.ReadAs(&records.Type{Kind: records.List, Elem: &records.Type{Kind: records.Struct, Name: "Row", Fields: []records.Field{field}}})
	err := v.ReadFiles(t.Context())
	first, _, _ := strings.Cut(said.String(), "\n")
	if err != nil || !strings.HasSuffix(first, `add --missing "n/a" and use *float64`) {
		t.Errorf("the reader says %q, with the error %v", &said, err)
	}
}
