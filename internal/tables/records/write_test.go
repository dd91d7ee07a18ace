package records

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"go/token"
	"go/types"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// written returns JSON Lines as a table, and the number of escaped texts.
func written(t rapid.TB, lines string, f Format, raw bool) (string, int) {
	t.Helper()
	table, err := NewTable()
	if err != nil {
		t.Fatal(err)
	}
	defer table.Close()
	for line := range strings.Lines(lines) {
		if _, err := table.Write([]byte(line)); err != nil {
			t.Fatal(err)
		}
	}
	var out strings.Builder
	escaped, err := table.WriteText(&out, f, raw)
	if err != nil {
		t.Fatal(err)
	}
	return out.String(), escaped
}

func jsonLines[T any](t rapid.TB, values []T) string {
	var b strings.Builder
	for _, v := range values {
		if err := json.NewEncoder(&b).Encode(v); err != nil {
			t.Fatal(err)
		}
	}
	return b.String()
}

func TestWriteText(t *testing.T) {
	for _, c := range []struct{ in, csv string }{
		{`{"b":1.50,"a":"x"}` + "\n" + `{"a":"","c":[1,{"d":null}]}` + "\nnull\n" + `{"b":12345678901234567890,"a":null}` + "\n",
			"b,a,c\n1.50,x,\n,\"\",\"[1,{\"\"d\"\":null}]\"\n\"\",,\n12345678901234567890,,\n"},
		{"1\n\"a,b\"\n\"two\\nlines \\\"q\\\"\"\nnull\n\" x\"\ntrue\n", "value\n1\n\"a,b\"\n\"two\nlines \"\"q\"\"\"\n\"\"\n\" x\"\ntrue\n"},
		{"[1,\"é\"]\n[2]\n", "column1,column2\n1,é\n2,\n"},
		{"", ""},
		{"null\n{}\n", "value\n\"\"\n\"\"\n"},
		{`{"Pay (£)":-5,"note":"","b":"x;y|z"}` + "\n", "Pay (£),note,b\n-5,,x;y|z\n"},
		{`{"a":"x;=1+1","b":"'=1","c":"48.1;-11.5","d":"'tis"}` + "\n", "a,b,c,d\nx;'=1+1,''=1,48.1;-11.5,'tis\n"},
		{`{"=a":"-5","b":"-5+5","c":-1e-7,"d":" @x","e":"-1.234,50"}` + "\n", "\"'=a\",\"b\",\"c\",\"d\",\"e\"\n-5,'-5+5,-1e-7,' @x,\"-1.234,50\"\n"},
	} {
		if got, _ := written(t, c.in, CSV, false); got != c.csv {
			t.Errorf("%s: %s, want %s", c.in, got, c.csv)
		}
	}
}

// awkwardText generates texts that a reader or a spreadsheet may take for something else.
var awkwardText = rapid.Custom(func(t *rapid.T) string {
	pieces := []string{"a", "é", "Total", " ", ",", ";", "\t", "|", `"`, "'", "\n", "\r", "\r\n", "#", "=", "+", "-", "@", "＝", "1", "1.125", "1,5", "2024",
		"null", "true", "{}", "[1]", "sep=", "```", "<html", "PAR1", "BZh", "PK\x03\x04", "%PDF", "\ufeff", "\x00", "\u00a0", "NA", "column1", "value", "'=", ";-"}
	return strings.Join(rapid.SliceOfN(rapid.SampledFrom(pieces), 0, 3).Draw(t, "pieces"), "")
})

var beginsWithNumber = regexp.MustCompile(`^[+-][0-9.,]+(e[+-]?[0-9]+)?($|[,\t\r\n"])`)

// cellsAtSemicolons returns the cells that a spreadsheet sees if it expects semicolons.
func cellsAtSemicolons(t rapid.TB, text string) []string {
	r := csv.NewReader(strings.NewReader(text))
	r.Comma, r.LazyQuotes, r.FieldsPerRecord = ';', true, -1
	rows, err := r.ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	return slices.Concat(rows...)
}

// No cell or header is a formula, each changed text is counted, and nothing else changes.
func TestTextStaysText(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		value := rapid.OneOf(awkwardText.AsAny(), rapid.Float64().AsAny(), rapid.Int().AsAny())
		lines := jsonLines(t, rapid.SliceOfN(rapid.MapOfN(awkwardText, value, 1, 4), 1, 4).Draw(t, "records"))
		f := rapid.SampledFrom([]Format{CSV, TSV}).Draw(t, "format")
		parse := func(raw bool) (cells []string, escaped int) {
			text, escaped := written(t, lines, f, raw)
			r := csv.NewReader(strings.NewReader(strings.TrimPrefix(text, "\ufeff")))
			r.Comma = map[Format]rune{CSV: ',', TSV: '\t'}[f]
			rows, err := r.ReadAll()
			if err != nil {
				t.Fatal(err)
			}
			for _, row := range rows {
				cells = append(cells, row...)
			}
			return cells, escaped
		}
		safe, escaped := parse(false)
		raw, none := parse(true)
		for i, cell := range safe {
			if cell != raw[i] {
				escaped--
			}
			if Unescape(cell) != raw[i] {
				t.Fatalf("%q became %q", raw[i], cell)
			}
		}
		text, _ := written(t, lines, f, false)
		for _, cell := range slices.Concat(safe, cellsAtSemicolons(t, text)) {
			start := strings.TrimLeft(cell, " \t\r\n\x00\u00a0\ufeff")
			isSigned := start != "" && strings.ContainsRune("=+-@＝", []rune(start)[0])
			if isSigned && !beginsWithNumber.MatchString(start) {
				t.Fatalf("%q has the formula %q", text, cell)
			}
		}
		if escaped != 0 || none != 0 {
			t.Fatalf("the counts are wrong by %d and %d", escaped, none)
		}
	})
}

// readsBack checks that a function that takes the type of some results gets them from their table.
func readsBack[T any](t *testing.T, goType string, record *rapid.Generator[T]) {
	t.Run(goType, rapid.MakeCheck(func(t *rapid.T) {
		want := rapid.SliceOfN(record, 1, 6).Draw(t, "records")
		f := rapid.SampledFrom([]Format{CSV, TSV}).Draw(t, "format")
		if strings.HasPrefix(goType, "*struct") && strings.Trim(jsonLines(t, want), "nul\n") == "" {
			t.Skip("a table of failed inputs alone has no column for any field")
		}
		text, _ := written(t, jsonLines(t, want), f, false)
		v, err := types.Eval(token.NewFileSet(), nil, token.NoPos, goType)
		if err != nil {
			t.Fatal(err)
		}
		lines, _, err := read("t."+string(f), text, ReaderOptions{Type: TypeOf(v.Type)})
		if err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		var got []T
		for line := range strings.Lines(lines) {
			var v T
			if err := json.Unmarshal([]byte(line), &v); err != nil {
				t.Fatal(err)
			}
			got = append(got, v)
		}
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("%q gives\n%swant\n%s", text, lines, jsonLines(t, want))
		}
	}))
}

// A Reader gets the same records from each table that farm wrote, without options.
func TestWrittenTablesAreRead(t *testing.T) {
	number := rapid.OneOf(rapid.Float64(), rapid.Map(rapid.IntRange(-9999, 9999), func(n int) float64 { return float64(n) / 1000 }))
	readsBack(t, "string", awkwardText)
	readsBack(t, "float64", number)
	readsBack(t, "*int", rapid.Ptr(rapid.Int(), true))
	readsBack(t, "[]float64", rapid.SliceOfN(number, 1, 4))
	readsBack(t, "[]string", rapid.SliceOfN(awkwardText, 2, 4))
	type texts struct{ A, B string }
	readsBack(t, "struct{ A, B string }", rapid.Custom(func(t *rapid.T) texts { return texts{awkwardText.Draw(t, "a"), awkwardText.Draw(t, "b")} }))
	type result struct {
		N    int
		F    float64
		S    string
		P    *float64
		OK   bool
		List []int
		Rare int `json:",omitempty"`
	}
	readsBack(t, "*struct{ N int; F float64; S string; P *float64; OK bool; List []int; Rare int `json:\",omitempty\"` }", rapid.Ptr(rapid.Custom(func(t *rapid.T) result {
		r := result{rapid.Int().Draw(t, "n"), number.Draw(t, "f"), awkwardText.Draw(t, "s"), rapid.Ptr(number, true).Draw(t, "p"), rapid.Bool().Draw(t, "ok"), nil, rapid.IntRange(0, 1).Draw(t, "rare")}
		r.List = append(r.List, rapid.SliceOfN(rapid.Int(), 0, 2).Draw(t, "list")...)
		return r
	}), true))
	// A column without a name is called column1, because R writes the names of rows like this.
	// A carriage return in the first line is the line end of an old Mac.
	readsBack(t, "map[string]float64", rapid.MapOfN(awkwardText.Filter(func(s string) bool { return s != "" && !strings.Contains(s, "\r") }), number, 1, 3))
}

// A table tells an empty text from nil, and keeps floats that JSON lacks.
func TestSpecialValuesAreRead(t *testing.T) {
	for goType, lines := range map[string]string{
		"struct{ N int; S *string }": `{"N":1,"S":""}` + "\n" + `{"N":2,"S":null}` + "\n",
		"struct{ N int; F float64 }": `{"N":1,"F":"-Inf"}` + "\n" + `{"N":2,"F":"+Inf"}` + "\n" + `{"N":3,"F":"NaN"}` + "\n",
	} {
		text, _ := written(t, lines, CSV, false)
		if got, _, err := read("t.csv", text, ReaderOptions{Type: typeOf(t, goType)}); got != lines || err != nil {
			t.Errorf("%q gives %s, %v", text, got, err)
		}
	}
}

func TestOutputOf(t *testing.T) {
	for name, want := range map[string]string{
		"out": "{  }", "out.txt": "{  }", "a.xls/out": "{  }", "run.2024-01-31": "{  }", "out.csv.tmp": "{  }", "out.dat": "{  }", "/dev/stdout": "{  }",
		"out.json": "{json  }", "out.gz": "{ gzip }", "OUT.CSV.GZ": "{csv gzip }", "a.tab.zstd": "{tsv zstd }", "a.Xlsx": "{xlsx  }", "a.parquet": "{parquet  }", "a.html.gz": "{ gzip .html}",
		"a.XLS": "does not write .xls", "a.xlsm": "does not write .xlsm", "a.ods": "does not write .ods", "a.csv.bz2": "does not write .bz2", "a.tar.gz": "does not write .tar",
		"a.csv.zip": "does not write .zip", "a.csv.zst.gz": "two compressions", "a.xlsx.gz": "compressed inside", "a.parquet.gzip": "remove .gzip",
	} {
		o, err := OutputOf(name)
		got := fmt.Sprint(o)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}
