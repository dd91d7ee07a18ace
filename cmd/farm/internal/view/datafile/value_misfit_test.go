package datafile

import (
	"strings"
	"testing"

	"farm/cmd/farm/internal/view/console"
	"farm/internal/tables/records"
)

func TestValueNamesTheLineThatDoesNotFit(t *testing.T) {
	numbers := &records.Type{Kind: records.List, Elem: &records.Type{Kind: records.Integer, Name: "int"}}
	for text, want := range map[string]string{
		"1\n\n\"2\"\n\"n/a\"\n": `line 4 cannot be read: "n/a" is not a number, which int needs; --missing "n/a"`,
		"1\nnull\n":             "line 2 is null",
		"null\n1\n":             "line 1 is null",
		"[1,null]":              `line 1 has null at "[1]"`,
	} {
		v := NewValue(&console.Streams{In: strings.NewReader(text)}, []string{records.Stdin})
		if err := v.Configure("set", Settings{}); err != nil {
			t.Fatal(err)
		}
		v.ReadAs(numbers)
		if err := v.ReadFiles(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}
