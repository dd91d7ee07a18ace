package records

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"
)

// schemaOfSource returns the schema of the type T in some declarations. They have ' in place of `.
func schemaOfSource(t *testing.T, declarations string) *Schema {
	t.Helper()
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "", "package main\n"+strings.ReplaceAll(declarations, "'", "`"), 0)
	if err != nil {
		t.Fatal(err)
	}
	pkg, err := new(types.Config).Check("main", files, []*ast.File{file}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return SchemaOf(pkg.Scope().Lookup("T").Type())
}

func TestZerosOfOmittedFields(t *testing.T) {
	const (
		inner  = "type In struct{ N int 'json:\",omitempty\"'; M int }\n"
		filled = "farm wrote the zeros that omitempty or omitzero omits in "
	)
	for _, c := range []struct {
		types              string
		format             Format
		record, want, note string
	}{
		{`type T struct{ A int 'json:"a,omitempty"'; B bool 'json:",omitzero"'; C float64 'json:",omitempty,string"' }`,
			CSV, `{}`, `{"a":0,"B":false,"C":"0"}`, filled + `"B", "C", "a"`},
		{`type T struct{ A *int 'json:",omitempty"'; B string 'json:",omitempty"'; C []int 'json:",omitempty"' }`, Parquet, `{}`, `{}`, ""},
		{inner + `type T = In`, CSV, `null`, `null`, ""},
		{inner + `type T = In`, CSV, `{"N":2,"M":0}`, `{"N":2,"M":0}`, ""},
		{inner + `type T struct{ L []In }`, CSV, `{"L":[{"M":1}]}`, `{"L":[{"M":1}]}`, ""},
		{inner + `type T struct{ L []*In }`, Parquet, `{"L":[{"M":1},null]}`, `{"L":[{"M":1,"N":0},null]}`, filled + `"L.N"`},
		{inner + `type T struct{ *In }`, CSV, `{}`, `{}`, ""},
		{inner + `type T struct{ *In }`, CSV, `{"M":0}`, `{"M":0,"N":0}`, filled + `"N"`},
		{`type In struct{ N int 'json:",omitempty"' }; type T struct{ *In }`, CSV, `{}`, `{}`, `cells of "N" are empty`},
		{`type G int; func (G) MarshalText() ([]byte, error) { return nil, nil }; type T struct{ G G 'json:",omitempty"' }`,
			CSV, `{}`, `{}`, `cells of "G" are empty`},
		{`type G int; func (g G) IsZero() bool { return g < 0 }; type T struct{ G G 'json:",omitzero"' }`, CSV, `{}`, `{}`, `cells of "G" are empty`},
	} {
		z := NewZeros(c.format)
		got := z.Fill(json.RawMessage(c.record), schemaOfSource(t, c.types))
		notes := strings.Join(z.Notes(), "\n")
		hasUnwantedNotes := c.note == "" && notes != ""
		if string(got) != c.want || !strings.HasPrefix(notes, c.note) || hasUnwantedNotes {
			t.Errorf("%s: %s becomes %s with the notes %q, want %s and %q", c.types, c.record, got, notes, c.want, c.note)
		}
	}
}
