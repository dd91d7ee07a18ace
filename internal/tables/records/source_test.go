package records

import (
	"errors"
	"io"
	"strings"
	"testing"
)

// listSource is a Source with fixed rows.
type listSource struct {
	columns []string
	rows    [][]Cell
	read    int
}

func (s *listSource) Columns() []string { return s.columns }
func (s *listSource) Layout() string    { return "list" }
func (s *listSource) Notes() []string   { return nil }
func (s *listSource) Close() error      { return nil }

func (s *listSource) Next() ([]Cell, int, error) {
	if s.read == len(s.rows) {
		return nil, 0, io.EOF
	}
	s.read++
	return s.rows[s.read-1], s.read, nil
}

// sourcesOf returns sources that deliver the rows if the file has the expected content.
func sourcesOf(content string, columns []string, rows ...[]Cell) map[Format]OpenSource {
	open := func(file io.ReaderAt, size int64, _ SourceOptions) (Source, error) {
		if b, err := io.ReadAll(io.NewSectionReader(file, 0, size)); err != nil || string(b) != content {
			return nil, errors.New("the source got other bytes than the file has")
		}
		return &listSource{columns: columns, rows: rows}, nil
	}
	return map[Format]OpenSource{XLSX: open, Parquet: open}
}

func TestSources(t *testing.T) {
	const zip, parquet = "PK\x03\x04zip", "PAR1\x15\x00"
	sheet := ReaderOptions{Sources: sourcesOf(zip, nil,
		[]Cell{{Text: "Report"}}, nil, []Cell{{Text: "a"}, {Text: "b"}},
		[]Cell{{Kind: NumberCell, Text: "1.125"}, {Text: "2,5"}}, []Cell{{Kind: NumberCell, Text: "3"}})}
	typed := ReaderOptions{Sources: sourcesOf(parquet, []string{"n", "b", "j", "x"},
		[]Cell{{Kind: NumberCell, Text: "NaN"}, {Kind: BoolCell, Text: "true"}, {Kind: JSONCell, Text: "[1]"}, {Kind: BytesCell, Text: "\xff"}},
		[]Cell{{Kind: NullCell}, {Kind: NullCell}, {Kind: NullCell}, {Kind: NullCell}})}
	const sheetRecords = `{"a":1.125,"b":"2,5"}` + "\n" + `{"a":3,"b":""}` + "\n"
	for _, c := range []sample{
		{name: "a.xlsx", text: zip, o: sheet, want: sheetRecords},
		{name: "-", text: gzipped(t, zip), o: sheet, want: sheetRecords},
		{name: "a.xlsx", text: zip, o: sheet, typ: "struct{A float64; B *float64}{}", want: `{"A":1.125,"B":2.5}` + "\n" + `{"A":3,"B":null}` + "\n"},
		{name: "a.xlsx", text: zip, o: sheet, typ: "struct{A int}{}", err: `a.xlsx: row 4 cannot be read: column "a": "1.125" is not a whole number`},
		{name: "-", text: parquet, o: typed, want: `{"n":"NaN","b":true,"j":[1],"x":"/w=="}` + "\n" + `{"n":null,"b":null,"j":null,"x":null}` + "\n"},
		{name: "-", text: parquet, o: typed, typ: "struct{B string; J []int}{}", want: `{"B":"true","J":[1]}` + "\n" + `{"B":"","J":null}` + "\n"},
		{name: "-", text: parquet, o: typed, typ: "struct{X string}{}", err: "use []byte"},
		{name: "a.xlsx", text: "[1]\n", o: sheet, want: "[1]\n"},
		{name: "a.csv", text: "a\n", o: ReaderOptions{Sheet: "x"}, err: "remove --sheet"},
	} {
		c.run(t)
	}
}

func TestTemporaryCopyIsBounded(t *testing.T) {
	f, size, err := temporaryCopy(strings.NewReader("1234"), 4)
	if err != nil || size != 4 {
		t.Fatal(size, err)
	}
	f.Close()
	if _, _, err := temporaryCopy(strings.NewReader("12345"), 4); !errors.Is(err, ErrLimit) {
		t.Errorf("a file above the limit: %v", err)
	}
}
