package records

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"
)

// example is a file with its records, separated by spaces, and a part of its notes or its error.
type example struct {
	name, text, typ string
	o               ReaderOptions
	want, says      string
}

func (c example) run(t *testing.T) {
	t.Helper()
	if c.o.Type == nil {
		c.o.Type = typeOf(t, c.typ)
	}
	got := readAll(strings.NewReader(c.text), c.name, c.o)
	said := strings.Join(got.notes, "\n") + got.err
	if strings.Join(got.records, " ") != c.want || !strings.Contains(said, c.says) || c.says == "" && said != "" {
		t.Errorf("%s %s for %q: %s\nwant %s and the message %q", c.name, quote(c.text), c.typ, got, c.want, c.says)
	}
}

func TestLayouts(t *testing.T) {
	const ab = "struct{A, B int}{}"
	for _, c := range []example{
		// Comments and headers.
		{text: "# gauge, daily\nday,level\nmon,1.5\n", want: `{"day":"mon","level":"1.5"}`, says: "begins on line 2"},
		{text: "# one; two; three\n# four; five; six\n#7;8;9\na,b\n1,2\n", want: `{"a":"1","b":"2"}`, says: "begins on line 4"},
		{text: "\ufeff\"a\",\"b\"\n1,2\n\ufeff\"a\",\"b\"\n3,4\n", want: `{"a":"1","b":"2"} {"a":"3","b":"4"}`},
		{text: "# x,y\n1,2\n", want: `{"# x":"1","y":"2"}`},
		{text: "#,name\nx,ann\n", want: `{"#":"x","name":"ann"}`},
		{text: "##VCF\n#CHROM\tPOS\nX\t1\n", want: `{"#CHROM":"X","POS":"1"}`, says: "begins on line 2"},
		{text: "# n,a,b\nn,a,b\n0,1,2\n", typ: ab, want: `{"A":1,"B":2}`, says: "begins on line 2"},
		{text: "Sales, 2024\nb;a\n1;2\n", typ: ab, want: `{"B":1,"A":2}`, says: "begins on line 2"},
		{text: "Sales, 2024\nid;name\n1,5;x\n2,5;y\n", want: `{"id":"1,5","name":"x"} {"id":"2,5","name":"y"}`, says: "begins on line 2"},
		{text: "\"Star\" report\na,b\n1,2\n", typ: ab, want: `{"A":1,"B":2}`, says: "begins on line 2"},
		{text: "tags\na;b\nc;d\n", says: "--header 1 reads it as the name"},
		{text: "tags\na;b\nc;d\n", o: ReaderOptions{Header: 1}, want: `{"tags":"a;b"} {"tags":"c;d"}`},
		{text: "path,kind\nx,dir\ny,file\nz,dir\n", typ: "struct{File string}{}", says: "line 3 has the only name that the work needs"},
		{text: "Report\n\nname\nann\n", says: "--header 3 takes the name"},
		{text: "Report\n\nname\nann\n", typ: "struct{Name string}{}", want: `{"Name":"ann"}`, says: "begins on line 3"},
		{text: "\"1\",\"2\"\n3,4\n", want: `{"1":"3","2":"4"}`},
		{text: "liver,l.fq\nbrain,b.fq\n", o: ReaderOptions{Command: command{}}, says: "can be a header or a record"},
		{text: "organ,n\nbrain,1\n", o: ReaderOptions{Command: command{}}, want: `{"organ":"brain","n":"1"}`},
		{text: "a,b\n1,2\n", o: ReaderOptions{Command: command{"1"}}, want: `{"a":"1","b":"2"}`},
		{text: "NA\n1\n", typ: "new(int)", o: ReaderOptions{Format: CSV, Missing: []string{"NA"}}, says: "can be a header or a record"},
		{text: "#fff,x\n#000,y\n", typ: "[]string{}", o: ReaderOptions{Header: NoHeader}, want: `["#fff","x"] ["#000","y"]`},
		{text: "# gauge\n1,2\n", typ: ab, o: ReaderOptions{Header: NoHeader}, want: `{"A":1,"B":2}`},
		{text: "\"1\",\"2\"\n\"3\",\"4\"\n", says: "has numbers where the names"},
		{text: "1,2\n", typ: ab, o: ReaderOptions{Header: NoHeader}, want: `{"A":1,"B":2}`},
		{text: "1,2,3\n", typ: ab, o: ReaderOptions{Header: NoHeader}, says: "a field can choose its column"},
		{text: "1,5\n2\n", typ: "1.5", o: ReaderOptions{Header: NoHeader}, want: "1.5 2"},
		{text: "ann\nbob\n", typ: `"s"`, says: "can be a header or a record"},
		{text: "2024\n1.5\n", typ: "1.5", o: ReaderOptions{Header: 1}, want: "1.5"},
		{text: "2024\n1.5\n", typ: "1.5", want: "2024 1.5"},
		{name: "-", text: "2024\n1.5\n", typ: "1.5", o: ReaderOptions{Header: 1}, want: "1.5"},
		{name: "-", text: "1,2\n", o: ReaderOptions{Header: NoHeader}, want: `{"column1":"1","column2":"2"}`},
		{name: "-", text: " a, b\n", typ: `"s"`, o: ReaderOptions{Header: NoHeader}, want: `" a, b"`},
		{name: "-", text: "\"a\"\n", typ: `"s"`, o: ReaderOptions{NoQuotes: true}, want: `"\"a\""`},
		{name: "t.jsonl", text: "{}\n", o: ReaderOptions{Separator: ';'}, want: "{}", says: "do not apply"},
		{name: "t.txt", text: "\"Hi,\" she said\n", typ: `"s"`, want: `"\"Hi,\" she said"`},
		{text: "true\nx\n", want: `{"true":"x"}`},

		// Rows and columns that a guess could join or drop.
		{text: "id;shop\n1;Corner\n2;\"Star\" mill\n", want: `{"id":"1","shop":"Corner"}`, says: "line 3 has a cell that begins with a quotation mark"},
		{text: "a,b\n1,\"x\ny\"\n", want: `{"a":"1","b":"x\ny"}`},
		{text: "a,b\r\n1,\"x\r\ny\"\r\n", want: `{"a":"1","b":"x\r\ny"}`},
		{text: "a,b\n1,\"Street 5\nBerlin, DE\"\n", want: `{"a":"1","b":"Street 5\nBerlin, DE"}`},
		{text: "a,b\n,\n1,2\n,\n\ufeffa,b\n3,4\n", typ: ab, want: `{"A":1,"B":2} {"A":3,"B":4}`},
		{text: "a\n1\n\n2\n\n", want: `{"a":"1"} {"a":"2"}`},
		{text: "a,n\nTotal,1\nx,1\n", want: `{"a":"Total","n":"1"} {"a":"x","n":"1"}`},
		{text: "a,a,b\n1,1,2\n3,4,5\n", typ: ab, want: `{"A":1,"B":2}`, says: `line 3 has different values in the columns 1 and 2`},
		{text: "a,a,b\n3,4,5\n", typ: ab, o: ReaderOptions{Header: 1}, want: `{"A":3,"B":5}`},
		{text: "a,x,x,b\n1,2,3,4\n", typ: ab, want: `{"A":1,"B":4}`},
		{text: "id,Id\n1,2\n", typ: "struct{ID int}{}", says: "has different values"},
		{text: "\"\",\"a\"\n1,2\n", want: `{"":"1","a":"2"}`},
		{text: "\"\",\"a\"\n\"1\",2\n", want: `{"column1":"1","a":"2"}`},
		{text: "value\nx;y\nx;z\n", want: `{"value":"x;y"} {"value":"x;z"}`},
		{text: "a,b\r1,\"x\ny\"\r", want: `{"a":"1","b":"x\ny"}`},
		{name: "t.tsv", text: "a,b\n1,2\n", typ: ab, want: `{"A":1,"B":2}`},
		{name: "t.tsv", text: "a;b\n1;2\n", want: `{"a":"1","b":"2"}`},

		// The point in a number such as 1.125.
		{text: "a,b\n1.125,1.200\n", typ: "[]float64{}", want: "[1.125,1.200]"},
		{text: "a,b\n1.125,\"1,5\"\n", typ: "[]float64{}", says: "can be 1.125 or 1125"},
		{text: "a,b\n1.000,1\n", typ: ab, says: "can be 1.000 or 1000"},
		{text: "a,b\n\"1,125\",1\n", typ: "[]float64{}", says: "can be 1.125 or 1125"},
		{text: "a\tb\n1.125\t1\n", typ: "[]float64{}", want: "[1.125,1]"},
		{text: "a\tb\n1.120\t1\n", typ: "[]float64{}", says: "--decimal"},
		{text: "a\tb\r\n1.125\t1\r\n", typ: "[]float64{}", says: "--decimal"},
		{text: "a\tb\n1.125\t" + long + "\n1,5\tx\n", typ: "struct{A float64}{}", want: `{"A":1.125}`, says: "does not fit the decimal sign"},
		{name: "-", text: "1.125\n", typ: "1.5", o: ReaderOptions{Decimal: ','}, want: "1125"},
		{name: "-", text: "1\nNA\n", typ: "new(int)", o: ReaderOptions{Missing: []string{"NA"}}, want: "1 null"},

		// Bytes.
		{text: "a\naGk=\nYWJj\n", typ: "struct{A []byte}{}", want: `{"A":"aGk="} {"A":"YWJj"}`, says: "holds base64"},
		{text: "a\nACGT\n", typ: "struct{A []byte}{}", says: "can hold base64 or plain text"},
		{text: "a\n\"[1,2]\"\n", typ: "struct{A [2]byte}{}", want: `{"A":[1,2]}`},

		// Signatures.
		{text: "PAR1,SQLite\nx,y\n", want: `{"PAR1":"x","SQLite":"y"}`},
		{text: "BZh9\nx\n", want: `{"BZh9":"x"}`},
		{text: "%PDF-1.4\nx\n", want: `{"%PDF-1.4":"x"}`},
		{text: "BZh9\x17\x72\x45\x38\x50\x90\x00\x00\x00\x00"},
		{name: "a.png", text: "\x89PNG\r\n\x1a\n", says: "is not UTF-8"},
		{text: "\ufeffa\né\n", o: ReaderOptions{Encoding: "latin1"}, want: `{"a":"é"}`},
	} {
		if c.name == "" {
			c.name = "t.csv"
		}
		c.run(t)
	}
}

func TestFieldsAndKeys(t *testing.T) {
	const pay, item = "struct{Pay int `json:\"Pay (£)\"`}", "struct{Price int}"
	for _, c := range []example{
		{name: "t.csv", text: "Pay (£)\n1\n", typ: pay + "{}", want: `{"Pay":1}`},
		{name: "t.csv", text: "Pay\n1\n", typ: pay + "{}", want: `{"Pay":1}`},
		{name: "t.csv", text: "a,\"a, b\"\n1,2\n", typ: "struct{X int `json:\"a, b\"`}{}", want: `{"a":2}`},
		{name: "t.csv", text: "a\n1\n", typ: "struct{X, Y int `json:\"a\"`}{}", says: "the same name in JSON as another"},
		{name: "t.csv", text: "a\n1\n", typ: "struct{}{}", want: "{}", says: "no exported field"},
		{text: `{"Pay (\u00a3)": 1, "x": [2]}`, typ: pay + "{}", want: `{"Pay":1,"x":[2]}`},
		{text: `{"Pay (£)":1,"Pay":2}`, typ: pay + "{}", want: `{"Pay":1}`},
		{text: `[0, {"k": [{"pay (£)": 1}, null]}]`, typ: "func(n int, m map[string][]*" + pay + ")", want: `[0,{"k":[{"Pay":1},null]}]`},
		{text: `{"data":[{"price":3}]}`, typ: item + "{}", says: `the list under "data"`},
		{text: `[{"price":3},{"cost":3}]`, typ: "[]" + item + "{}", says: `the keys are "cost"`},
		{text: `{"price":3}`, typ: "struct{price int}{}", says: "not exported"},
		{text: `{"id":1,"unit_price":3}`, typ: "struct{ID, UnitPrice int}{}", want: `{"id":1,"UnitPrice":3}`},
		{text: `{"id":1,"unit/price":3}`, typ: "struct{ID, UnitPrice int}{}", says: "give UnitPrice the tag"},
		{text: `{"x":"\"price\"","PRICE":3}`, typ: item + "{}", want: `{"x":"\"price\"","PRICE":3}`},
	} {
		if c.name == "" {
			c.name = "t.jsonl"
		}
		c.run(t)
	}
}

// rawMessage describes json.RawMessage.
var rawMessage = func() *Type {
	name := types.NewTypeName(token.NoPos, types.NewPackage("encoding/json", "json"), "RawMessage", nil)
	method := types.NewFunc(token.NoPos, name.Pkg(), "UnmarshalJSON", types.NewSignatureType(nil, nil, nil, nil, nil, false))
	return TypeOf(types.NewNamed(name, types.NewSlice(types.Typ[types.Byte]), []*types.Func{method}))
}()

// A type that reads JSON by itself gets JSON, not the text of the JSON.
func TestTypesWithJSONMethods(t *testing.T) {
	const source = `package p
type Own struct{ n int }
func (*Own) UnmarshalJSON([]byte) error
type Word struct{ n int }
func (*Word) UnmarshalText([]byte) error
type Row struct{ A, B Own }`
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "p.go", source, 0)
	if err != nil {
		t.Fatal(err)
	}
	pkg, err := (&types.Config{}).Check("p", fset, []*ast.File{file}, nil)
	if err != nil {
		t.Fatal(err)
	}
	of := func(name string) ReaderOptions { return ReaderOptions{Type: TypeOf(pkg.Scope().Lookup(name).Type())} }
	raw := ReaderOptions{Type: rawMessage}
	for _, c := range []example{
		{name: "-", text: `{"k":2}`, o: raw, want: `{"k":2}`},
		{name: "-", text: "[1,2]", o: raw, want: "[1,2]"},
		{name: "t.csv", text: "value\n5\nx\n", o: raw, want: `5 "x"`},
		{name: "t.csv", text: "a,b\n1,2\n", o: raw, want: `{"a":"1","b":"2"}`},
		{name: "-", text: "5\n{}\n", o: of("Own"), want: "5 {}"},
		{name: "-", text: "five\n", o: of("Own"), want: `"five"`},
		{name: "-", text: "5\n", o: of("Word"), want: `"5"`},
		{name: "t.csv", text: "a,b\n5,[5]\n", o: of("Row"), want: `{"A":"5","B":[5]}`},
	} {
		c.run(t)
	}
}

func TestMostColumnsWithOneName(t *testing.T) {
	line := strings.Repeat("a,", MaxColumns-1) + "a\n"
	got := readAll(strings.NewReader(line+strings.ReplaceAll(line, "a", "x")), "t.csv", ReaderOptions{})
	if len(got.records) != 1 || !strings.HasSuffix(got.records[0], `"a_16384":"x"}`) || len(got.notes) != 1 {
		t.Errorf("%d records, %d notes, error %q", len(got.records), len(got.notes), got.err)
	}
}
