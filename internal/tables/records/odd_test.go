package records

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"farm/internal/value/valuejson"
)

func rules(t *testing.T, rule string) RowRules {
	t.Helper()
	parsed, err := ParseRowRules([]string{rule})
	if err != nil {
		t.Fatal(err)
	}
	return parsed
}

// farm stops at each kind of odd row, and both flags that it names work.
func TestOddRows(t *testing.T) {
	for _, c := range []struct {
		name, text, typ string
		kind            oddKind
		line            int
		skipped, kept   string
	}{
		{"t.csv", "a,b\nx,1\nTotal:,1\n\n", "", totalsRow, 3, "x 1", "x 1 Total: 1"},
		{"t.csv", "a,b\nx,1\nSUM,1\nSource: us,\n", "", totalsRow, 3, "x 1 Source: us ", "x 1 SUM 1 Source: us "},
		{"t.csv", "a,b\n,kg\nx,1\ny,2\n", "", unitsRow, 2, "x 1 y 2", " kg x 1 y 2"},
		{"t.csv", "a,b\nx,1\n# later\ny,2\n", "", commentRow, 3, "x 1 y 2", "x 1 # later  y 2"},
		{"t.csv", "a\nx\na\ny\n", "", headerRow, 3, "x y", "x a y"},
		{"t.csv", "a,b\nx,1\ny\nz,3\n", "", shortRow, 3, "x 1 z 3", "x 1 y  z 3"},
		{"t.csv", "a,b\nx,1\ny,2,5\n", "", longRow, 3, "x 1", "x 1 y 2"},
		{"t.tsv", "a\tb\nr1\t\"Great\nr2\t12\"\nr3\tok\n", "", joinedRow, 2, "r3 ok", "r1 Great\nr2\t12 r3 ok"},
		{"t.csv", "a,b\n1,2\n\"\",\n", "struct{A, B int}{}", emptyRow, 3, "1 2", "1 2"},
		{"t.csv", "a,b\nx,y\n\"\",\n", "struct{A, B string}{}", emptyRow, 3, "x y", "x y  "},
		{"t.jsonl", "{\"A\":1}\nnull\n", "struct{A int}{}", emptyRow, 2, "1", "1"},
	} {
		o := ReaderOptions{Type: typeOf(t, c.typ)}
		got := readAll(strings.NewReader(c.text), c.name, o)
		for _, want := range []string{fmt.Sprintf("%s: input line %d ", c.name, c.line), "--rows " + string(c.kind) + "=skip"} {
			if !strings.Contains(got.err, want) {
				t.Errorf("%q: the error %q lacks %q", c.text, got.err, want)
			}
		}
		for action, want := range map[string]string{"skip": c.skipped, "keep": c.kept} {
			o.Rows = rules(t, string(c.kind)+"="+action)
			got := readAll(strings.NewReader(c.text), c.name, o)
			var cells []string
			for _, record := range got.records {
				for _, part := range Parts([]byte(record)) {
					cells = append(cells, CellOf(part).Text)
				}
			}
			if strings.Join(cells, " ") != want || got.err != "" {
				t.Errorf("%q with %s: %s, want %q", c.text, action, got, want)
			}
		}
	}
}

func TestInvalidRowRules(t *testing.T) {
	for _, rule := range []string{"totals", "total=skip", "totals=drop", "unfit=keep"} {
		if _, err := ParseRowRules([]string{rule}); err == nil {
			t.Errorf("%q is accepted", rule)
		}
	}
}

// gaps are files in which the second record has no value for B, or a wrong one.
var gaps = []struct{ name, text string }{
	{"t.csv", "a,b\n1,2\n3,\n5,6\n"},
	{"t.tsv", "a\tb\n1\t2\n3\tNA\n5\t6\n"},
	{"t.jsonl", `{"a":1,"b":2}` + "\n" + `{"a":3,"b":null}` + "\n" + `{"a":5,"b":6}`},
	{"t.jsonl", `{"a":1,"b":2}` + "\n" + `{"a":3}` + "\n" + `{"a":5,"b":6}`},
	{"t.json", `[{"a":1,"b":2},{"a":3,"b":-999},{"a":5,"b":6}]`},
}

type pair struct{ A, B float64 }

// decodePairs returns what a function gets for each record, or "fails".
func decodePairs(t *testing.T, records []string) string {
	t.Helper()
	goType := checkInferred(t, "struct{A, B float64}")
	var got []string
	for _, record := range records {
		var ours, standard pair
		ourErr := valuejson.ReadOptions{}.DecodeJSON(goType, reflect.ValueOf(&ours).Elem(), []byte(record))
		switch err := json.Unmarshal([]byte(record), &standard); {
		case err != nil && ourErr != nil:
			got = append(got, "fails")
		case ours != standard || err != nil || ourErr != nil:
			t.Fatalf("%s: a cell gets %v, %v, and a program %v, %v", record, ours, ourErr, standard, err)
		default:
			got = append(got, fmt.Sprint(ours))
		}
	}
	return strings.Join(got, " ")
}

func TestNoNumberIsInvented(t *testing.T) {
	const plain = "struct{A, B float64}{}"
	for _, file := range gaps {
		for _, c := range []struct {
			typ        string
			o          ReaderOptions
			want, says string
		}{
			{plain, ReaderOptions{}, "{1 2}", "--zero "},
			{plain, ReaderOptions{Zero: []string{"a"}}, "{1 2}", "--zero "},
			{plain, ReaderOptions{Zero: []string{"x,b"}}, "{1 2} {3 0} {5 6}", ""},
			{plain, ReaderOptions{Rows: rules(t, "unfit=skip")}, "{1 2} {5 6}", ""},
			{plain, ReaderOptions{FailsUnfit: true}, "{1 2} fails {5 6}", ""},
			{"struct{A float64; B *float64}{}", ReaderOptions{}, "{1 2} {3 0} {5 6}", ""},
			{"struct{A float64; B float64 `json:\",omitempty\"`}{}", ReaderOptions{}, "{1 2} {3 0} {5 6}", ""},
		} {
			c.o.Type, c.o.Missing = typeOf(t, c.typ), []string{"NA", "-999"}
			got := readAll(strings.NewReader(file.text), file.name, c.o)
			if decodePairs(t, got.records) != c.want || !strings.Contains(got.err, c.says) || (c.says == "" && got.err != "") {
				t.Errorf("%q for %s with %+v: %s, want %s", file.text, c.typ, c.o, got, c.want)
			}
		}
	}
}

func TestMissingColumnsAndKeys(t *testing.T) {
	const named, lacks = "struct{A int; Name string}{}", "is called Name"
	failing := ReaderOptions{FailsUnfit: true}
	for _, c := range []example{
		{name: "t.csv", text: "a,nom\n1,x\n", typ: named, says: lacks},
		{name: "t.csv", text: "a,nom\n1,x\n", typ: named, o: failing, says: lacks},
		{name: "t.csv", text: "a\n1\n", typ: named, o: ReaderOptions{Zero: []string{"Name"}}, want: `{"A":1}`},
		{name: "t.csv", text: "a,c\n1,2\n", typ: "func(a, b int)", o: ReaderOptions{Zero: []string{"b"}}, want: `[1,null]`},
		{name: "t.csv", text: "n,p\n1,\"[1,2,3]\"\n", typ: "struct{P [2]int}{}", says: "has 3 elements"},
		{name: "t.csv", text: "a,b\n1\n", typ: "struct{A, B int}{}", o: failing, want: `"line 2 has only 1 of the 2 columns (\"1\")"`, says: "failed input"},
		{text: `{"a":1,"nom":"x"} {"a":2}`, typ: named, says: lacks},
		{text: `{"name":"x"}`, typ: named, o: failing, says: "is called A"},
		{text: `{"a":1} {"a":2,"name":"x"} {"a":3,"name":null}`, typ: named, want: `{"a":1} {"a":2,"name":"x"} {"a":3,"name":null}`},
		{text: `{"in":[{"nom":"x"}]}`, typ: "struct{In []struct{Name string}}{}", says: lacks},
		{text: `{"in":[{},{"name":"x"}]}`, typ: "struct{In []struct{Name string}}{}", want: `{"in":[{},{"name":"x"}]}`},
		{text: `{"x":1}`, typ: "struct{A *int}{}", says: "is called A"},
		{text: `{"a":1} {"a":1,"A":2}`, typ: "struct{A int}{}", want: `{"a":1}`, says: "two values for the field A"},
		{text: `{"p":[1]}`, typ: "struct{P [2]int}{}", says: "has 1 elements"},
		{text: `{"p":[1,2]} {"p":[1,2,3]}`, typ: "struct{P [2]byte}{}", want: `{"p":[1,2]}`, says: "has 3 elements"},
		{text: `[12,null]`, typ: "[]float64{}", says: `has null at "[1]"`},
		{text: `{"m":{"x":[{"n":null}]}}`, typ: "struct{M map[string][]struct{N int}}{}", says: `null at "m[x][0].n"`},
		{text: `{"a":1,"b":null}`, typ: "map[string]int{}", want: `{"a":1}`},
		{text: `{"a":"x"}`, typ: "struct{A int}{}", says: "is not a number"},
		{text: "1\nnull\n", typ: "new(int)", want: "1 null"},
		{text: "\"x\"\nnull\n", o: ReaderOptions{Command: command{}}, want: `"x"`, says: "failed input"},
		{text: `{"a":null}`, typ: named, o: ReaderOptions{Partial: true}, want: `{"a":null}`, says: "zero value"},
	} {
		if c.name == "" {
			c.name = "t.jsonl"
		}
		c.run(t)
	}
}

func TestTotalsThatAreNotLast(t *testing.T) {
	const typ = "struct{X float64}{}"
	skipping := ReaderOptions{Rows: rules(t, "totals=skip")}
	for _, c := range []example{
		{text: "n,x\na,0.1\nb,0.2\nTotal,0.3\nMean,0.15\n", want: `{"X":0.1} {"X":0.2}`, says: "line 4 looks like a row of totals"},
		{text: "n;x\nTotal;4,0\na;1,5\nb;2,5\n", says: "line 2 looks like a row of totals"},
		{text: "n,x\na,1\nb,2\nTotal,3\nc,4\nd,5\nTotal,9\nGrand total,12\n", o: skipping, want: `{"X":1} {"X":2} {"X":4} {"X":5}`, says: "left out 3"},
		{text: "n,x\nBP,1\nShell,2\nTotal,4\nYPF,4\n", want: `{"X":1} {"X":2} {"X":4} {"X":4}`},
	} {
		c.name, c.typ = "t.csv", typ
		c.run(t)
	}
}
