package records

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// command is a Command that mentions these columns.
type command []string

func (c command) Mentions(column string) bool { return slices.Contains(c, column) }

func TestCellsForCommands(t *testing.T) {
	o := ReaderOptions{Command: command{"a"}}
	missing := o
	missing.Missing = []string{"#N/A"}
	for _, c := range []example{
		{text: ",a\n,1\nx,2\n", o: o, want: `{"column1":"","a":"1"} {"column1":"x","a":"2"}`},
		{text: "a,b,\n1,2,\n", o: o, want: `{"a":"1","b":"2"}`},
		{text: "a,b\n#N/A,1\n", o: o, want: `{"a":"#N/A","b":"1"}`, says: `--missing "#N/A"`},
		{text: "a,b\n#N/A,1\n", o: missing, want: `{"a":null,"b":"1"}`},
	} {
		c.name = "t.csv"
		c.run(t)
	}
}

func TestColumnsWithTheWordsOfAField(t *testing.T) {
	const row = "struct{N, DurationMin int}{}"
	for _, c := range []example{
		{text: "n,duration_min\n1,2\n", typ: row, want: `{"N":1,"DurationMin":2}`},
		{text: "n,Duration (min)\n1,2\n", typ: row, want: `{"N":1,"DurationMin":2}`},
		{text: "n,duration_min,durationmin\n1,2,3\n", typ: row, want: `{"N":1,"DurationMin":3}`},
		{text: "n,duration_min,duration-min\n1,2,3\n", typ: row, says: "no column is called DurationMin"},
		{text: "n,duration_min %\n1,2\n", typ: row, says: "no column is called DurationMin"},
		{text: "duration_min,n\n2,1\n", typ: "func(n, durationMin int)", want: "[1,2]"},
	} {
		c.name = "t.csv"
		c.run(t)
	}
}

func TestValuesInsideCells(t *testing.T) {
	for _, c := range []example{
		{text: "[10,null]", typ: "[]float64", says: `column "v": element 2: the value is null, but float64 needs a value: use *float64`},
		{text: `[10,null,"NA",-999.0]`, typ: "[]*float64", want: "[10,null,null,null]"},
		{text: "[10.0, nan, -inf]", typ: "[]float64", want: `[10.0,"NaN","-Inf"]`},
		{text: "[1,null]", typ: "[2]byte", says: "element 2"},
		{text: "[null]", typ: "[][2]int", says: "use *[2]int"},
		{text: "NA", typ: "[2]int", says: "the cell is empty"},
		{text: "NA", typ: "[]byte", want: "null"},
		{text: "-999.0", typ: "*float64", want: "null"},
		{text: `{"a":1,"b":null}`, typ: "map[string]int", want: `{"a":1}`},
		{text: `[" a ","NA",null,7]`, typ: "[]string", want: `[" a ","","","7"]`},
		{text: `[{"a_b":2.0,"c":1}]`, typ: "[]struct{AB int}", want: `[{"AB":2,"c":1}]`},
		{text: `{"c":1}`, typ: "struct{A int}", says: "no key is called A"},
		{text: `{"A":"1.125"}`, typ: "struct{A float64 `json:\",string\"`}", want: `{"A":"1.125"}`},
		{text: `[[[[[[["aGk=",null]]]]]]]`, typ: "[][][][][][][][]byte", want: `[[[[[[["aGk=",null]]]]]]]`},
		{text: "[[[[[[[[[[[1,null]]]]]]]]]]]", typ: "[][][][][][][][][][][]int", says: "element 2: the value is null"},
	} {
		c.name, c.text, c.typ = "t.tsv", "n\tv\n1\t"+c.text+"\n", "struct{V "+c.typ+"}{}"
		c.o.Missing = []string{"NA", "-999"}
		if c.want != "" {
			c.want = `{"V":` + c.want + "}"
		}
		c.run(t)
	}
}

func TestRecursiveTypesAreConvertedAtAnyDepth(t *testing.T) {
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "p.go", "package p\ntype Link struct{ N int; Next *Link }", 0)
	if err != nil {
		t.Fatal(err)
	}
	pkg, err := (&types.Config{}).Check("p", fset, []*ast.File{file}, nil)
	if err != nil {
		t.Fatal(err)
	}
	o := ReaderOptions{Type: TypeOf(pkg.Scope().Lookup("Link").Type())}
	for depth := range 12 {
		chain := func(n string) string {
			return strings.Repeat(`{"N":1,"Next":`, depth) + `{"N":` + n + `,"Next":null}` + strings.Repeat("}", depth)
		}
		example{name: "t.tsv", text: "n\tnext\n1\t" + chain("2.0"), o: o, want: `{"N":1,"Next":` + chain("2") + "}"}.run(t)
		example{name: "t.tsv", text: "n\tnext\n1\t" + chain("null"), o: o, says: "the value is null"}.run(t)
	}
}

func TestSpellingsOfTimes(t *testing.T) {
	dates := []string{time.DateOnly, "2006/1/2", "02.01.2006", "2 Jan 2006", "02-Jan-2006", "January 2, 2006", "Mon, 02 Jan 2006", "20060102"}
	clocks := []string{"", " 15:04", "T15:04:05", " 15:04:05.000", " 15:04:05,999999", " 3:04:05 PM", " 3:04pm", "T15:04:05.999999999Z07:00", " 15:04:05-0700", " 15:04:05 -0700 MST", " 15:04:05 UTC"}
	rapid.Check(t, func(t *rapid.T) {
		zone := time.FixedZone("CET", 900*rapid.IntRange(-48, 56).Draw(t, "zone"))
		at := time.Unix(rapid.Int64Range(-1e10, 1e10).Draw(t, "seconds"), rapid.Int64Range(0, 1e9-1).Draw(t, "nanoseconds")).In(zone)
		for _, date := range dates {
			layout := date + rapid.SampledFrom(clocks).Draw(t, "clock")
			text := at.Format(layout)
			want, err := time.ParseInLocation(strings.TrimSuffix(layout, " MST"), strings.TrimSuffix(text, " CET"), time.UTC)
			if err != nil {
				t.Fatal(err)
			}
			out := readAll(strings.NewReader("at\n\""+text+"\"\n"), "t.csv", ReaderOptions{Type: &Type{Kind: Time}})
			var got time.Time
			if len(out.records) != 1 || json.Unmarshal([]byte(out.records[0]), &got) != nil || got.Format(time.RFC3339Nano) != want.Format(time.RFC3339Nano) {
				t.Fatalf("%s: %s, want %v", text, out, want)
			}
		}
	})
	for text, want := range map[string]string{
		"31/01/2024": "2024-01-31T00:00:00Z", "1/31/2024 12:05 AM": "2024-01-31T00:05:00Z", "3/3/2024": "2024-03-03T00:00:00Z", "2024-01-31T8:00:00Z": "2024-01-31T08:00:00Z",
		"01/02/2024": "can be 2024-01-02 or 2024-02-01", "01-02-2024 10:00": "can be", "01.02.24": "not a time", "2024-02-30": "not a time", "45322": "not a time",
		"2024-01-31 24:00": "not a time", "2024-01-31 13:00 PM": "not a time", "2024-01-31 18:00 CST": "not a time", "18:00": "not a time",
	} {
		got, err := timeText(text, 0)
		if err != nil && !strings.Contains(err.Error(), want) || err == nil && got != want {
			t.Errorf("%s: %s, %v; want %s", text, got, err, want)
		}
	}
}

func TestFloatsOfPython(t *testing.T) {
	for _, c := range []example{
		{name: "t.jsonl", text: `{"a": NaN, "NaN": "\" NaN", "b": [Infinity]}`, want: `{"a": "NaN", "NaN": "\" NaN", "b": ["+Inf"]}`},
		{name: "-", text: "[1, NaN]\n[-Infinity, null]\n", want: `[1, "NaN"] ["-Inf", null]`},
		{name: "t.json", text: "[\n 1,\n NaN\n]\n", want: `1 "NaN"`},
		{name: "t.json", text: `{"a": NaNs}`, says: "is not JSON"},
		{name: "t.json", text: `{NaN: 1}`, says: "is not JSON"},
	} {
		c.run(t)
	}
}

func TestLongDecimalsKeepTheirDigits(t *testing.T) {
	const file, long = "PAR1\x15\x00", "12345678901234567.89"
	sources := sourcesOf(file, []string{"a", "b"}, []Cell{{Kind: NumberCell, Text: long}, {Kind: JSONCell, Text: "[0.10000000000000001,1.500000000000000000," + long + "]"}})
	records := func(number string) string {
		return `{"a":` + number + `,"b":[0.10000000000000001,1.500000000000000000,` + number + "]}"
	}
	for _, c := range []example{
		{o: ReaderOptions{Sources: sources}, want: records(long)},
		{o: ReaderOptions{Sources: sources, GoValues: true}, want: records(`"` + long + `"`), says: "more digits"},
		{o: ReaderOptions{Sources: sources}, typ: "map[string]any{}", want: records(`"` + long + `"`), says: "more digits"},
	} {
		c.name, c.text = "-", file
		c.run(t)
	}
}

func TestChangedTextsOfASourceAreReported(t *testing.T) {
	const file = "PAR1\x15\x00"
	coded := sourcesOf(file, []string{"zip"}, []Cell{{Kind: NumberCell, Text: "42", Shown: "00042"}})
	spaced := sourcesOf(file, []string{" a"}, []Cell{{Text: "x"}})
	for _, c := range []example{
		{o: ReaderOptions{Sources: coded}, want: `{"zip":"00042"}`, says: `as the text "00042" that the sheet shows`},
		{o: ReaderOptions{Sources: coded}, typ: "struct{Zip int}{}", want: `{"Zip":42}`},
		{o: ReaderOptions{Sources: coded}, typ: "struct{Zip string}{}", want: `{"Zip":"00042"}`},
		{o: ReaderOptions{Sources: spaced}, want: `{"a":"x"}`, says: "spaces around the name"},
		{o: ReaderOptions{Sources: spaced}, typ: "struct{A string}{}", want: `{"A":"x"}`},
	} {
		c.name, c.text = "-", file
		c.run(t)
	}
}
