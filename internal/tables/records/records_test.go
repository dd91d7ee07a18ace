package records

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/simplifiedchinese"
	"golang.org/x/text/encoding/unicode"

	"farm/internal/tables/codecs"
)

// typeOf returns the description of a type in Go syntax.
func typeOf(t testing.TB, text string) *Type {
	t.Helper()
	if text == "" {
		return nil
	}
	fset := token.NewFileSet()
	if strings.HasPrefix(text, "func") {
		v, err := types.Eval(fset, nil, token.NoPos, text+"{}")
		if err != nil {
			t.Fatal(err)
		}
		return Parameters(v.Type.(*types.Signature))
	}
	if _, err := parser.ParseExpr(text); err != nil {
		t.Fatal(err)
	}
	v, err := types.Eval(fset, nil, token.NoPos, text)
	if err != nil {
		t.Fatal(err)
	}
	return TypeOf(v.Type)
}

// read returns the records of a text, one on each line, and the final error.
func read(name, text string, o ReaderOptions) (string, *Reader, error) {
	if o.MaxRecord == 0 {
		o.MaxRecord = 1 << 20
	}
	o.Codecs = codecs.All{}
	r, err := NewReader(strings.NewReader(text), name, o)
	if err != nil {
		return "", r, err
	}
	var out strings.Builder
	for {
		rec, err := r.Next()
		if errors.Is(err, io.EOF) {
			return out.String(), r, nil
		}
		if err != nil {
			return out.String(), r, err
		}
		out.Write(rec.JSON)
		out.WriteByte('\n')
	}
}

type sample struct {
	name string // file name
	text string
	typ  string // type of the function's parameter
	o    ReaderOptions
	want string // expected records, one on each line
	err  string // part of the expected error
}

func (c *sample) run(t *testing.T) {
	t.Helper()
	c.o.Type = typeOf(t, c.typ)
	got, _, err := read(c.name, c.text, c.o)
	if got != c.want {
		t.Errorf("%s %q for %q: %s, want %s", c.name, quote(c.text), c.typ, got, c.want)
	}
	if (err != nil) != (c.err != "") || err != nil && !strings.Contains(err.Error(), c.err) {
		t.Errorf("%s %q for %q: error %v, want %q", c.name, quote(c.text), c.typ, err, c.err)
	}
}

func TestJSON(t *testing.T) {
	for _, c := range []sample{
		{name: "a.jsonl", text: "1\n\n 2 \n\"x\"\nnull\n{\"a\": 1e400}", want: "1\n2\n\"x\"\nnull\n{\"a\": 1e400}\n"},
		{name: "a.jsonl", text: "12345678901234567890.10\n0.30000000000000004\n", want: "12345678901234567890.10\n0.30000000000000004\n"},
		{name: "a.jsonl", text: "[1,2]\n[3,4]\n", want: "[1,2]\n[3,4]\n"},
		{name: "-", text: "[1,2]\n[3,4]\n", want: "[1,2]\n[3,4]\n"},
		{name: "-", text: "[1,2]", want: "[1,2]\n"},
		{name: "a.json", text: "[1,2]\n[3,4]\n", want: "[1,2]\n[3,4]\n"},
		{name: "a.json", text: "[1,2]\n", want: "1\n2\n"},
		{name: "a.json", text: "[1,2]\n", typ: "[]int(nil)", want: "[1,2]\n"},
		{name: "a.json", text: "[1,\n2]\n", typ: "func(a, b int)", want: "[1,2]\n"},
		{name: "a.json", text: "[[1,2],[3,4]]\n", typ: "func(a, b int)", want: "[1,2]\n[3,4]\n"},
		{name: "a.json", text: "[[1,2],[3,4]]\n", typ: "[][]int(nil)", want: "[[1,2],[3,4]]\n"},
		{name: "-", text: `[{"a":1},{"a":2}]`, typ: "struct{A int}{}", want: "{\"a\":1}\n{\"a\":2}\n"},
		{name: "a.json", text: "[\n  {\"a\": \"]\\\"\"},\n  2 , true\n]\n", want: "{\"a\": \"]\\\"\"}\n2\ntrue\n"},
		{name: "a.jsonl", text: "[\n  {\"a\": 1},\n  {\"a\": 2}\n]\n", want: "{\"a\": 1}\n{\"a\": 2}\n"},
		{name: "a.json", text: "[]", want: ""},
		{name: "a.json", text: " [ ] \n", want: ""},
		{name: "a.json", text: "", want: ""},
		{name: "a.json", text: "[1,2]\n[3]", o: ReaderOptions{Format: JSON}, want: "1\n2\n3\n"},
		{name: "a.json", text: "[1,2]", o: ReaderOptions{Format: Lines}, want: "[1,2]\n"},
		{name: "-", text: "[1,2]", o: ReaderOptions{Arrays: ArraysSplit}, want: "1\n2\n"},
		{name: "-", text: "[1,2]\n[3]", o: ReaderOptions{Arrays: ArraysSplit}, want: "[1,2]\n[3]\n"},
		{name: "a.json", text: "[1,\n2]", o: ReaderOptions{Arrays: ArraysWhole}, want: "[1,2]\n"},
		{name: "a.jsonl", text: "{\n \"a\": 1\n}\n{\n \"a\": 2\n}{\"a\":3}\n", want: "{\"a\":1}\n{\"a\":2}\n{\"a\":3}\n"},
		{name: "a.jsonl", text: "{\"a\":1}\r{\"a\":2}\r", want: "{\"a\":1}\n{\"a\":2}\n"},

		{name: "a.jsonl", text: "1\n2\nthree\n4\n", want: "1\n2\n", err: `a.jsonl: input line 3 is not JSON: "three"`},
		{name: "a.jsonl", text: "1 2\n", err: "line 1 is not JSON"},
		{name: "a.jsonl", text: "{\"a\":1}\n{\"a\":\n{\"a\":3}\n", want: "{\"a\":1}\n", err: `line 2 is not JSON: "{\"a\":": it ends inside a value`},
		{name: "a.jsonl", text: "{\"a\":1\n{\"a\":2}\n", err: `line 1 is not JSON: "{\"a\":1": it ends inside a value`},
		{name: "a.json", text: "[\n {\"a\": 1},\n {\"a\": 3,},\n {\"a\": 4}\n]\n", want: "{\"a\": 1}\n", err: "line 3 is not JSON"},
		{name: "a.json", text: "[1,\n2,\n]", want: "1\n2\n", err: "line 2 is not JSON"},
		{name: "a.json", text: "[1\n2]", want: "1\n", err: "line 2 is not JSON"},
		{name: "a.json", text: "[{}\n{}]", want: "{}\n", err: `line 2 is not JSON: "{}]"`},
		{name: "a.json", text: "[1,\n2", want: "1\n2\n", err: "the file ends inside a value"},
		{name: "a.json", text: "[1,2] x", want: "1\n2\n", err: "comes after the end"},
		{name: "a.json", text: "// list\n[1]", err: "line 1 is not JSON"},
		{name: "a.json", text: "<html>\n", err: "begins a web page"},
		{name: "a.csv", text: "1\n2\n", want: "1\n2\n"},
		{name: "a.csv", text: "{\"a\":1}\n", want: "{\"a\":1}\n"},
		{name: "a.json", text: "```json\n[1]\n```", err: "Markdown"},
		{name: "a.jsonl", text: strings.Repeat("[", 20_000), err: "max depth"},
		{name: "a.jsonl", text: "1\n\"" + strings.Repeat("x", 2000) + "\"\n", o: ReaderOptions{MaxRecord: 1000}, want: "1\n", err: "line 2 begins a record of more than 1000 bytes"},
		{name: "a.json", text: "[1,\"" + strings.Repeat("x", 2000) + "\"]\n", o: ReaderOptions{MaxRecord: 1000}, want: "1\n", err: "more than 1000 bytes"},
	} {
		c.run(t)
	}
}

func TestPlainText(t *testing.T) {
	for _, c := range []sample{
		{name: "words.txt", text: "apple\n\n 007 \r\n\"q\"\n\n\n", want: "\"apple\"\n\"\"\n\" 007 \"\n\"\\\"q\\\"\"\n"},
		{name: "words.txt", text: "12\n007\n", typ: `"s"`, want: "\"12\"\n\"007\"\n"},
		{name: "words.txt", text: "\"12\"\n\"x\"\n", typ: `"s"`, want: "\"12\"\n\"x\"\n"},
		{name: "words.txt", text: "<b>&\u2028\n", want: "\"<b>&\\u2028\"\n"},
		{name: "words.txt", text: "null\n\"x\"\n", typ: `new(string)`, want: "null\n\"x\"\n"},
		{name: "words.txt", text: "\na\n \nb\n", typ: `"s"`, want: "\"\"\n\"a\"\n\" \"\n\"b\"\n"},
		{name: "n.txt", text: "12\n13\n", typ: "int(1)", want: "12\n13\n"},
		{name: "n.txt", text: "1,5\n1.234\n\n2.000,25\n", typ: "1.5", want: "1.5\n1234\n2000.25\n"},
		{name: "n.txt", text: "x,1\n", err: "--format csv reads a table"},
		{name: "n.txt", text: "x,1\n", o: ReaderOptions{Format: Text}, want: "\"x,1\"\n"},
		{name: "n.txt", text: "seven\n", typ: "int(1)", err: `line 1 cannot be read: "seven" is not a number, which int needs`},
	} {
		c.run(t)
	}
}

// long is longer than the sample that detects the layout of a table.
var long = strings.Repeat("xxx", sampleBytes/2)

const person = `struct{ID int; Name string; Price float64}{}`

func TestTables(t *testing.T) {
	const want = `{"ID":1,"Name":"Müller, Anna","Price":12.5}` + "\n" + `{"ID":2,"Name":"007","Price":1234.50}` + "\n"
	for _, c := range []sample{
		{text: "id,name,price\n1,\"Müller, Anna\",12.5\n2,007,1234.50\n", typ: person, want: want},
		{text: "id;name;price\r\n1;Müller, Anna;12,5\r\n2;007;1.234,50\r\n", typ: person, want: want},
		{text: "id\tname\tprice\n1\tMüller, Anna\t12.5\n\n2\t007\t1 234.50\n", typ: person, want: want},
		{text: "id|name|price\n1|Müller, Anna|12,5\n2|007|1'234,50", typ: person, want: want},
		{text: "sep=;\nid;name;price\n1;Müller, Anna;12,5\n2;007;1234,50\n;;\n;;\n", typ: person, want: want},
		{text: "\"sep=;\"\nid;name;price\n1;Müller, Anna;12,5\n2;007;1234,50\n", typ: person, want: want},
		{text: "\"sep=a\"\n0.5\n", typ: "map[string]float64{}", want: `{"sep=a":0.5}` + "\n"},
		{text: "\"sep=a\n\"\n0.5\n", typ: "map[string]float64{}", want: `{"sep=a\n":0.5}` + "\n"},
		{text: "\ufeff\"\x00\"\n1.001\n", typ: "map[string]float64{}", want: `{"\u0000":1.001}` + "\n"},
		{text: "Report 2024,,\n,,\nid,name,price\n1,\"Müller, Anna\",12.5\n2,007,\"1,234.50\"\n", typ: person, want: want},
		{text: "# Exported: today\nprice,NAME , id,extra\n12.5, \"Müller, Anna\",1,x\n1234.50, 007 ,2,\n", typ: person,
			want: `{"Price":12.5,"Name":"Müller, Anna","ID":1}` + "\n" + `{"Price":1234.50,"Name":"007","ID":2}` + "\n"},
		{text: "id,name,price\n1.0,a,1.25E+01\n2e3,b,-.5\n", typ: person, want: `{"ID":1,"Name":"a","Price":1.25e1}` + "\n" + `{"ID":2000,"Name":"b","Price":-0.5}` + "\n"},

		// Tables of one column.
		{text: "name,\nann,\nbob,\n", want: `{"name":"ann"}` + "\n" + `{"name":"bob"}` + "\n"},
		{text: "name,\nann,\nbob,x\n", typ: "struct{Name string}{}", want: `{"Name":"ann"}` + "\n" + `{"Name":"bob"}` + "\n"},
		{text: "Name\nid,name\n1,ann\n", typ: "struct{Name string}{}", want: `{"Name":"ann"}` + "\n"},
		{text: "n\n1,5\n2,5\n3\n", typ: "1.5", want: "1.5\n2.5\n3\n"},
		{text: "n\n1,5\n", typ: "struct{N float64}{}", want: `{"N":1.5}` + "\n"},
		{text: "n\n1,5\n", o: ReaderOptions{Decimal: ','}, want: `{"n":"1,5"}` + "\n"},
		{text: "value\n\" \"\n", typ: `"s"`, want: "\" \"\n"},

		// Options and tags.
		{text: "a,b\n1,2\n", typ: "struct{A, b int}{}", err: `column "b", but its field is not exported`},
		{text: "a,b\n1,2\n", typ: "struct{A int}{}", o: ReaderOptions{Strict: true}, err: `line 1 has the column "b"`},
		{text: "a,b,\n1,2,\n", typ: "struct{A, B int}{}", o: ReaderOptions{Strict: true}, want: `{"A":1,"B":2}` + "\n"},
		{text: "a,b\n1,NA\n", typ: "map[string]int{}", o: ReaderOptions{Missing: []string{"NA"}}, want: `{"a":1}` + "\n"},
		{text: "a,b\n1,NA\n", typ: "map[string]int{}", err: `--missing "NA"`},
		{text: "a,b\n1,\n", typ: "struct{A, B *int `json:\",string\"`}{}", want: `{"A":"1","B":null}` + "\n"},
		{text: "Unit Price €\n1\n", typ: "struct{UnitPrice int}{}", err: "give UnitPrice the tag `json:\"Unit Price €\"`"},

		// With the type any, every cell is text.
		{text: "id,n\n007,1.50\n2,\n", want: `{"id":"007","n":"1.50"}` + "\n" + `{"id":"2","n":""}` + "\n"},
		{text: "id,n\n007,1.50\n2,NA\n", o: ReaderOptions{Missing: []string{"NA"}}, want: `{"id":"007","n":"1.50"}` + "\n" + `{"id":"2","n":null}` + "\n"},
		{text: "id,note\n1,\"two\nlines \"\"here\"\" \"\n2,5\" pipe\n", want: `{"id":"1","note":"two\nlines \"here\" "}` + "\n" + `{"id":"2","note":"5\" pipe"}` + "\n"},
		{text: ",a,a,a_2,\n0,1,2,3,\n", want: `{"column1":"0","a":"1","a_3":"2","a_2":"3"}` + "\n"},
		{text: "\n \n\ta\n0\t1\n", want: `{"column1":"0","a":"1"}` + "\n"},
		{text: "name\nAnna\n\n\"\"\n", want: `{"name":"Anna"}` + "\n" + `{"name":""}` + "\n"},
		{text: "country,2019,2020\nFR,1,2\n", want: `{"country":"FR","2019":"1","2020":"2"}` + "\n"},

		{text: "a,b\n1,2.5\n3,\n", typ: "map[string]float64{}", want: "{\"a\":1,\"b\":2.5}\n{\"a\":3}\n"},
		{text: "a,b\n1,2\n", typ: "map[string]string{}", want: "{\"a\":\"1\",\"b\":\"2\"}\n"},
		{text: "a,b\n1,2\n", typ: "[]int{}", want: "[1,2]\n"},
		{text: "NAME,Name\n1,2\n", typ: "struct{Name string}{}", want: "{\"Name\":\"2\"}\n"},
		{text: "b,a\n1,x\n", typ: "func(a string, b int)", want: "[\"x\",1]\n"},
		{text: "n\n1\n2\n", typ: "int(1)", want: "1\n2\n"},
		{text: "\"n\"\n\"1\"\n", want: "{\"n\":\"1\"}\n"},
		{text: "1,2\n3,4\n", o: ReaderOptions{Header: NoHeader}, want: `{"column1":"1","column2":"2"}` + "\n" + `{"column1":"3","column2":"4"}` + "\n"},
		{text: "a,b\n,x\n1,NA\n", typ: "struct{A *int; B *string}{}", o: ReaderOptions{Missing: []string{"NA"}}, want: `{"A":null,"B":"x"}` + "\n" + `{"A":1,"B":null}` + "\n"},
		{text: "ok,x\nTRUE,{}\nno,{}\n", typ: "struct{OK bool; X struct{}}{}", want: `{"OK":true,"X":{}}` + "\n" + `{"OK":false,"X":{}}` + "\n"},
		{text: "x\nnan\n-inf\n", typ: "struct{X float64}{}", want: `{"X":"NaN"}` + "\n" + `{"X":"-Inf"}` + "\n"},

		{text: "a,b\n1,\"x\"y\n", err: "line 2 has a cell that begins with a quotation mark"},
		{text: "a,b\n1,\"x\"y\n", o: ReaderOptions{NoQuotes: true}, want: "{\"a\":\"1\",\"b\":\"\\\"x\\\"y\"}\n"},
		{text: "a,b\n1,\"x\n", err: "does not end with one"},
		{text: "a,b\n1,\"x\n" + strings.Repeat("3,4\n", 1000), o: ReaderOptions{MaxRecord: 1000}, err: "more than 1000 bytes"},
		{text: "a,b\n1,2\n3", want: "{\"a\":\"1\",\"b\":\"2\"}\n", err: "line 3 has only 1 of the 2 columns"},
		{text: "a,b\n1,2\n3,4,5\n", want: "{\"a\":\"1\",\"b\":\"2\"}\n", err: "line 3 has 3 columns, but the table has 2"},
		{text: "n;m\n1.234;1\n", typ: "struct{N float64}{}", err: `line 2 cannot be read: column "n": "1.234" can be 1.234 or 1234: --decimal`},
		{text: "n\n1.234\n", typ: "struct{N float64}{}", o: ReaderOptions{Decimal: ','}, want: "{\"N\":1234}\n"},
		{text: "n\n1.234\n", typ: "struct{N float64}{}", o: ReaderOptions{Decimal: '.'}, want: "{\"N\":1.234}\n"},
		{text: "n\n1.5\n\"1,5\"\n", typ: "struct{N float64}{}", want: "{\"N\":1.5}\n", err: "does not fit the decimal sign"},
		{text: "n\n1.5\n", typ: "struct{N int}{}", err: `"1.5" is not a whole number`},
		{text: "n\n300\n", typ: "struct{N uint8}{}", err: "out of the range of uint8"},
		{text: "n\n$5\n", typ: "struct{N int}{}", err: `"$5" is not a number`},
		{text: "n,m\n,1\n", typ: "struct{N int}{}", err: "the cell is empty, but int needs a value: use *int"},
		{text: "d\n2024-01-31\n", typ: "struct{D string}{}", want: "{\"D\":\"2024-01-31\"}\n"},
		{text: "1,2\n3,4\n", err: "line 1 has numbers where the names"},
		{text: "Details,,Values,\nid,name,price,day\n1,Anna,2,x\n", err: "line 1 has no name for column 2: --header 1 uses it as the header anyway, --header 2 uses line 2"},
		{text: "Details,,Values,\nid,name,price,day\n1,Anna,2,x\n", o: ReaderOptions{Header: 2}, want: `{"id":"1","name":"Anna","price":"2","day":"x"}` + "\n"},
		{text: "Doe, J;x\n1;2\n\"Roe, R\";3\n", want: "{\"Doe, J\":\"1\",\"x\":\"2\"}\n{\"Doe, J\":\"Roe, R\",\"x\":\"3\"}\n"},
		{text: "a;b,c\n1;2,3\n", err: "choose one with --separator"},
		{text: "a,b\n1,2\n", typ: "struct{C int}{}", err: `no column is called C; the columns are "a, b"`},
		{text: "a,b\n1,2\n", typ: "func(a, c int)", err: `no column is called c`},
		{text: "a,b\n1,2\n", typ: "int(1)", err: "2 columns, and the function takes int"},
		{text: strings.Repeat("a,", MaxColumns+1) + "\n", err: "line 1 has more than 16384 columns"},
		{text: strings.Repeat(",", 900_000) + "\n", err: "line 1 has more than 16384 columns"},
		{text: "", want: ""},
		{text: "a,b\n", want: ""},
		{text: "\n\na,b\n1,2", want: "{\"a\":\"1\",\"b\":\"2\"}\n"},
		{text: long + ",b\n1,2\n", want: "{\"" + long + "\":\"1\",\"b\":\"2\"}\n"},
		{text: "\"" + strings.ReplaceAll(long, "xxx", "xx\n") + "\",b\n1,2\n", want: "{\"" + strings.ReplaceAll(long, "xxx", `xx\n`) + "\":\"1\",\"b\":\"2\"}\n"},
	} {
		c.name = "t.csv"
		c.run(t)
	}
}

// A table gives the same records with every encoding and compression.
func TestEncodings(t *testing.T) {
	const table, want = "id,name\n1,José\n2,Ægir\n", `{"id":"1","name":"José"}` + "\n" + `{"id":"2","name":"Ægir"}` + "\n"
	encode := func(e interface{ String(string) (string, error) }, s string) string {
		t.Helper()
		out, err := e.String(s)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	little, big := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder(), unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM).NewEncoder()
	var packed, zipped bytes.Buffer
	g := gzip.NewWriter(&packed)
	io.WriteString(g, table)
	g.Close()
	z, _ := zstd.NewWriter(&zipped)
	io.WriteString(z, table)
	z.Close()
	for name, c := range map[string]struct{ text, encoding string }{
		"UTF-8":             {table, ""},
		"byte-order mark":   {"\ufeff" + table, ""},
		"UTF-16LE":          {encode(little, table), ""},
		"UTF-16BE, no mark": {encode(big, table), "utf-16be"},
		"windows-1252":      {encode(charmap.Windows1252.NewEncoder(), table), "windows-1252"},
		"latin1":            {encode(charmap.ISO8859_1.NewEncoder(), table), "latin1"},
		"gzip":              {packed.String(), ""},
		"two gzip members":  {packed.String() + gzipped(t, "3,x\n"), ""},
		"zstd":              {zipped.String(), ""},
		"UTF-8 by name":     {table, "utf8"},
		"old Mac":           {strings.ReplaceAll(table, "\n", "\r"), ""},
	} {
		got, _, err := read("t.csv", c.text, ReaderOptions{Encoding: c.encoding})
		if name == "two gzip members" {
			got = strings.TrimSuffix(got, "{\"id\":\"3\",\"name\":\"x\"}\n")
		}
		if got != want || err != nil {
			t.Errorf("%s: %s, %v", name, got, err)
		}
	}
	if got, _, err := read("t.txt", encode(simplifiedchinese.GBK.NewEncoder(), "北京\n"), ReaderOptions{Encoding: "gbk"}); got != "\"北京\"\n" || err != nil {
		t.Errorf("GBK: %s, %v", got, err)
	}
	if got, _, err := read("t.jsonl", encode(little, "\"😀\"\n"), ReaderOptions{}); got != "\"😀\"\n" || err != nil {
		t.Errorf("a pair of units: %s, %v", got, err)
	}
}

func gzipped(t *testing.T, s string) string {
	t.Helper()
	var b bytes.Buffer
	g := gzip.NewWriter(&b)
	if _, err := io.WriteString(g, s); err != nil {
		t.Fatal(err)
	}
	if err := g.Close(); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// Files that cannot be read exactly are refused with the reason.
func TestRefusedFiles(t *testing.T) {
	cut := gzipped(t, "{\"a\":1}\n")
	for _, c := range []sample{
		{name: "a.csv", text: "id,name\n1,Anna\n2,Jos\xe9 M\n", err: `line 3 is not UTF-8: if the file is text, name its encoding, as in --encoding windows-1252`},
		{name: "a.csv", text: "r\xe9gion,n\n1,2\n", typ: "struct{N int}{}", err: "line 1 is not UTF-8"},
		{name: "a.jsonl", text: "1\n\"Jos\xe9\"\n", want: "1\n", err: "line 2 is not UTF-8"},
		{name: "a.jsonl", text: "1\n\"Jos\xc3", want: "1\n", err: "line 2 is not UTF-8"},
		{name: "a.txt", text: "a\x00b\x00", err: "needs --encoding utf-16le"},
		{name: "a.txt", text: "\x81\x81\n", o: ReaderOptions{Encoding: "shift_jis"}, err: ""},
		{name: "a.txt", text: "\x81\x20\n", o: ReaderOptions{Encoding: "shift_jis"}, err: "this encoding does not define"},
		{name: "a.txt", text: "x\n", o: ReaderOptions{Encoding: "klingon"}, err: `--encoding "klingon" is not known`},
		{name: "a.csv", text: "PK\x03\x04zip", err: "workbook"},
		{name: "a.json", text: "PAR1\x15xxx", err: "Parquet"},
		{name: "a.json.gz", text: cut[:len(cut)-4], want: "{\"a\":1}\n", err: "the gzip file is not complete"},
	} {
		if c.name == "a.txt" && c.err == "" {
			c.want = "\"＝\"\n"
		}
		c.run(t)
	}
}

// A small compressed file can contain a huge record. The reader refuses it at the limit.
func TestCompressedRecordOfAnySize(t *testing.T) {
	pr, pw := io.Pipe()
	go func() {
		g := gzip.NewWriter(pw)
		io.WriteString(g, "\"")
		zeros := bytes.Repeat([]byte{'0'}, 1<<20)
		for range 200 {
			if _, err := g.Write(zeros); err != nil {
				return
			}
		}
		pw.CloseWithError(g.Close())
	}()
	defer pr.Close()
	r, err := NewReader(pr, "a.jsonl.gz", ReaderOptions{Codecs: codecs.All{}, MaxRecord: 1 << 20})
	if err == nil {
		_, err = r.Next()
	}
	if !errors.Is(err, ErrLimit) {
		t.Errorf("%v", err)
	}
}

// endless repeats a line and counts the bytes that were read.
type endless struct {
	line string
	left int
	at   int
}

func (e *endless) Read(p []byte) (int, error) {
	if e.left <= 0 {
		return 0, io.EOF
	}
	n := copy(p, e.line[e.at:])
	e.at = (e.at + n) % len(e.line)
	if e.at == 0 {
		e.left--
	}
	return n, nil
}

// If a pipe delivers one line at a time, the reader returns each record at once.
func TestPipesAreReadLineByLine(t *testing.T) {
	pr, pw := io.Pipe()
	defer pw.Close()
	go io.WriteString(pw, "1\n")
	r, err := NewReader(pr, "standard input", ReaderOptions{Codecs: codecs.All{}, MaxRecord: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	for _, next := range []string{"22\n", "{\"a\":3}\n"} {
		if rec, err := r.Next(); err != nil {
			t.Fatal(rec, err)
		}
		go io.WriteString(pw, next)
	}
	if rec, err := r.Next(); string(rec.JSON) != `{"a":3}` || err != nil {
		t.Errorf("%s, %v", rec.JSON, err)
	}
}

// For any input, reading ends and each record is valid JSON.
func FuzzRecords(f *testing.F) {
	f.Add("a.csv", "a;b\n\"1\"\";2\n")
	f.Add("a.csv", "a\tb\n1.234,5\t+2e3\n")
	f.Add("a.json", "[{\"a\":1},\n2]")
	f.Add("a.txt", "\xff\xfea\x00")
	f.Add("a.jsonl", "{\"a\"\n:1}{}")
	f.Fuzz(func(t *testing.T, name, text string) {
		for _, typ := range []string{"", `"s"`, "1.5", "[]string{}", "map[string]int{}", "struct{A int8; B float64; C *bool}{}", "func(a string, b uint)"} {
			r, err := NewReader(strings.NewReader(text), name, ReaderOptions{Codecs: codecs.All{}, MaxRecord: 1000, Type: typeOf(t, typ)})
			for n := 0; err == nil; n++ {
				var rec Record
				if rec, err = r.Next(); err == nil && (!json.Valid(rec.JSON) || n > len(text)) {
					t.Fatalf("record %d of %q for %s is %q", n, text, typ, rec.JSON)
				}
			}
		}
	})
}
