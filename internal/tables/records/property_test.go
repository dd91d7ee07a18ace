package records

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/text/encoding/htmlindex"
	"pgregory.net/rapid"

	"farm/internal/tables/codecs"
	_ "farm/internal/testutil/seeds"
)

// outcome is everything that a user sees of a file.
type outcome struct {
	records, notes []string
	lines          []int
	layout, err    string
}

func readAll(in io.Reader, name string, o ReaderOptions) (out outcome) {
	if o.MaxRecord == 0 {
		o.MaxRecord = 1 << 20
	}
	o.Codecs = codecs.All{}
	r, err := NewReader(in, name, o)
	for err == nil {
		var rec Record
		if rec, err = r.Next(); err == nil {
			out.records, out.lines = append(out.records, string(rec.JSON)), append(out.lines, rec.Line)
		}
		out.notes, out.layout = r.Notes(), r.Layout()
	}
	if !errors.Is(err, io.EOF) {
		out.err = err.Error()
	}
	return out
}

func (o outcome) String() string {
	return fmt.Sprintf("records %q on lines %d, notes %q, layout %q, error %q", o.records, o.lines, o.notes, o.layout, o.err)
}

// pieces delivers a text in reads of the given sizes, in turn.
type pieces struct {
	text  string
	sizes []int
	reads int
}

func (p *pieces) Read(b []byte) (int, error) {
	if p.text == "" {
		return 0, io.EOF
	}
	n := copy(b[:min(len(b), p.sizes[p.reads%len(p.sizes)])], p.text)
	p.text, p.reads = p.text[n:], p.reads+1
	return n, nil
}

// parameterTypes returns a parameter type of each kind.
func parameterTypes(t testing.TB) (all []*Type) {
	for _, text := range []string{"", `"s"`, "1.5", "[]string{}", "[][]int{}", "map[string]int{}", "struct{A int8; B float64; C *bool}{}", "func(a string, b uint)",
		"struct{A []byte; B *string; C struct{X int `json:\"£\"`}}{}"} {
		all = append(all, typeOf(t, text))
	}
	return all
}

var fileNames = []string{"-", "t.csv", "t.tsv", "t.json", "t.jsonl", "t.txt"}

// storage is the encoding and the compression of a file.
type storage struct{ encoding, mark, compression string }

var storages = rapid.Custom(func(t *rapid.T) storage {
	s := rapid.SampledFrom([]storage{{}, {}, {mark: "\ufeff"}, {encoding: "utf-16le", mark: "\xff\xfe"}, {encoding: "utf-16be", mark: "\xfe\xff"},
		{encoding: "utf-16le"}, {encoding: "gb18030"}}).Draw(t, "encoding")
	s.compression = rapid.SampledFrom([]string{"", "", "gzip", "zstd"}).Draw(t, "compression")
	return s
})

var (
	zstdEncoder, _ = zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	gzipEncoder    = gzip.NewWriter(nil)
)

// store encodes and compresses a text. A compressed file has two members or frames, and the
// first one has at most cut bytes.
func (s storage) store(t *rapid.T, text string, cut int) string {
	if s.encoding != "" {
		e, err := htmlindex.Get(s.encoding)
		if err == nil {
			text, err = e.NewEncoder().String(text)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	text = s.mark + text
	var out bytes.Buffer
	for _, part := range []string{text[:min(cut, len(text))], text[min(cut, len(text)):]} {
		switch s.compression {
		case "gzip":
			gzipEncoder.Reset(&out)
			io.WriteString(gzipEncoder, part)
			gzipEncoder.Close()
		case "zstd":
			out.WriteString("\x5a\x2a\x4d\x18\x01\x00\x00\x00x") // a skippable frame
			out.Write(zstdEncoder.EncodeAll([]byte(part), nil))
		default:
			out.WriteString(part)
		}
	}
	return out.String()
}

// Records, notes and errors do not depend on how a file arrives, even if the file is wrong.
func TestWhereReadsEndNeverMatters(t *testing.T) {
	types := parameterTypes(t)
	token := rapid.SampledFrom([]string{"a", "b", "a,b\n", "1,2\n", ",", ";", "\t", "\n", "\n", "\r", "\r\n", `"`, `""`, " ", "1", "1.125", "[", "[", "]", "[1]", `{"a":1}`, "{", "é", "山", "😀", "#", "\xe9", "PAR1", "BZh", "xxxxxxxxxxxxxxxxxxxxxxxx"})
	rapid.Check(t, func(t *rapid.T) {
		for range 5 {
			text, s := strings.Join(rapid.SliceOfN(token, 0, 14).Draw(t, "text"), ""), storages.Draw(t, "storage")
			name := rapid.SampledFrom(fileNames).Draw(t, "name")
			o := ReaderOptions{Encoding: s.encoding, Type: rapid.SampledFrom(types).Draw(t, "type"), MaxRecord: rapid.SampledFrom([]int{8, 30, 1000}).Draw(t, "limit"), Arrays: Arrays(rapid.IntRange(0, 2).Draw(t, "arrays"))}
			want := readAll(strings.NewReader(s.store(t, text, len(text)*5)), name, o).String()
			file := s.store(t, text, rapid.IntRange(0, 9).Draw(t, "cut"))
			for _, in := range []io.Reader{&pieces{text: file, sizes: []int{1}}, iotest.DataErrReader(&pieces{text: file, sizes: rapid.SliceOfN(rapid.IntRange(1, 9), 1, 4).Draw(t, "sizes")})} {
				if got := readAll(in, name, o).String(); got != want {
					t.Fatalf("%q in pieces: %s\nas a whole: %s", text, got, want)
				}
			}
		}
	})
}

// Each byte of a record can be the last one of a buffer or of the sample.
func TestWhereBuffersEndNeverMatters(t *testing.T) {
	const text = "山😀é\"x"
	rapid.Check(t, func(t *rapid.T) {
		s := storages.Draw(t, "storage")
		size := rapid.SampledFrom([]int{2048, sampleBytes / 2, sampleBytes, sampleBytes, 2 * sampleBytes}).Draw(t, "buffer") - rapid.IntRange(0, 50).Draw(t, "less")
		texts := []string{"x", strings.Repeat("x", size), text, text, text}
		name, end := rapid.SampledFrom(fileNames[1:]).Draw(t, "name"), rapid.SampledFrom([]string{"\n", "\r\n", "\r"}).Draw(t, "end")
		var lines, want []string
		for _, text := range texts {
			line, record := text, string(appendText(nil, text))
			switch name {
			case "t.csv", "t.tsv":
				line, record = `1,"`+strings.ReplaceAll(text, `"`, `""`)+`"`, `{"n":"1","s":`+record+"}"
			case "t.json", "t.jsonl":
				line = record
			}
			lines, want = append(lines, line), append(want, record)
		}
		file := strings.Join(lines, end) + end
		switch name {
		case "t.csv":
			file = "n,s" + end + file
		case "t.tsv":
			file = strings.ReplaceAll("n,s"+end+file, ",", "\t")
		case "t.json":
			file = "[" + strings.Join(lines, ","+end) + "]"
		}
		in := &pieces{text: s.store(t, file, size), sizes: []int{rapid.SampledFrom([]int{4093, 1 << 20}).Draw(t, "read")}}
		if got := readAll(in, name, ReaderOptions{Encoding: s.encoding}); got.err != "" || !slices.Equal(got.records, want) {
			t.Fatalf("%d records, error %q", len(got.records), got.err)
		}
	})
}

// JSON Lines, as farm writes them under any name that is not a table's, give the same records.
func TestWrittenJSONIsRead(t *testing.T) {
	values := map[string]*rapid.Generator[any]{
		"":                         rapid.OneOf(rapid.String().AsAny(), rapid.Float64().AsAny(), rapid.Bool().AsAny(), rapid.Just[any](nil), rapid.MapOf(rapid.String(), rapid.Int()).AsAny()),
		`"s"`:                      rapid.String().AsAny(),
		"1.5":                      rapid.OneOf(rapid.Float64().AsAny(), rapid.Just[any](1.125), rapid.Just[any]("NaN")),
		"[]byte{}":                 rapid.SliceOf(rapid.Byte()).AsAny(),
		"[]int{}":                  rapid.SliceOf(rapid.Int()).AsAny(),
		"[][]int{}":                rapid.SliceOf(rapid.SliceOf(rapid.Int())).AsAny(),
		"[]struct{A int}{}":        rapid.SliceOf(rapid.Make[struct{ A int }]()).AsAny(),
		"struct{A int; B []int}{}": rapid.Just(map[string]any{"A": 1, "B": []int{2}}).AsAny(),
		"func(a, b int)":           rapid.SliceOfN(rapid.Int(), 2, 2).AsAny(),
	}
	values["json.RawMessage"] = rapid.OneOf(values[""], rapid.SliceOf(rapid.Int()).AsAny())
	for goType, value := range values {
		typ := rawMessage
		if goType != "json.RawMessage" {
			typ = typeOf(t, goType)
		}
		t.Run(goType, rapid.MakeCheck(func(t *rapid.T) {
			var want []string
			for _, v := range rapid.SliceOfN(value, 0, 3).Draw(t, "results") {
				j, err := json.Marshal(v)
				if err != nil {
					t.Fatal(err)
				}
				want = append(want, string(j))
			}
			text := strings.Join(append(slices.Clone(want), ""), "\n")
			name := rapid.SampledFrom([]string{"-", "out", "out.txt", "out.json", "out.jsonl", "out.ndjson"}).Draw(t, "name")
			if name == "out.json" && typ == rawMessage && len(want) == 1 { // one array in such a file is a list of records
				name = "out"
			}
			got := readAll(strings.NewReader(text), name, ReaderOptions{Type: typ})
			if !slices.Equal(got.records, want) || got.err != "" || len(got.notes) > 0 {
				t.Fatalf("%q: %s", text, got)
			}
		}))
	}
}

// table is a generated file with known records.
type table struct {
	text      string
	separator rune
	header    int      // its line
	want      []string // the records for the type any
}

// tables generates tables of words and numbers, below lines that are not part of them.
var tables = rapid.Custom(func(t *rapid.T) (out table) {
	out.separator = rapid.SampledFrom(separators).Draw(t, "separator")
	sep := string(out.separator)
	names := []string{"a", "b", "c"}[:rapid.IntRange(2, 3).Draw(t, "columns")]
	above := rapid.SliceOfN(rapid.SampledFrom([]string{"", "Report", "Report" + strings.Repeat(sep, len(names)-1), "# gauge" + sep + " daily", "# by Ann, Bob; Eve", "#made" + sep + "today",
		`# the "new" one`, `"Star" report`, "Exported" + sep + "today"}), 0, 2).Draw(t, "above")
	var b strings.Builder
	for _, line := range above {
		b.WriteString(line + "\n")
	}
	out.header = len(above) + 1
	w := csv.NewWriter(&b)
	w.Comma = out.separator
	w.Write(names)
	for range rapid.IntRange(1, 4).Draw(t, "rows") {
		cells, record := []string{strconv.Itoa(rapid.IntRange(1, 99).Draw(t, "number"))}, map[string]string{}
		for range names[1:] {
			cells = append(cells, rapid.SampledFrom([]string{"x", "y z", "", "1,5", "x;y", "x|y", "two\nlines", `5" pipe`}).Draw(t, "cell"))
		}
		for i, name := range names {
			record[name] = cells[i]
		}
		w.Write(cells)
		j, _ := json.Marshal(record)
		out.want = append(out.want, string(j))
	}
	w.Flush()
	out.text = b.String()
	return out
})

// Flags describe a table completely, whatever its name says.
func TestFlagsBeatTheExtension(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		table := tables.Draw(t, "table")
		for _, name := range fileNames {
			for _, format := range []Format{Auto, CSV, TSV} {
				o := ReaderOptions{Format: format, Separator: table.separator, Header: table.header}
				if got := readAll(strings.NewReader(table.text), name, o); !slices.Equal(got.records, table.want) || got.err != "" {
					t.Fatalf("%s with --format %q: %s", name, format, got)
				}
			}
		}
	})
}

// damaged generates tables with a mistake that can join or drop rows or columns.
var damaged = rapid.Custom(func(t *rapid.T) table {
	out := tables.Draw(t, "table")
	sep := string(out.separator)
	rest := strings.Repeat(sep+"x", strings.Count(out.want[0], `":`)-2)
	added := rapid.SampledFrom([][]string{{}, {}, {`"Come`, "Sit", `tea"`}, {`"Star" mill`}, {"x" + sep + "x"}, {"x\r7" + sep + "x"}}).Draw(t, "mistake")
	for _, cell := range added {
		out.text += "7" + rest + sep + cell + "\n"
		out.want = append(out.want, "a row that cannot be read as it is meant")
	}
	return out
})

// A table gives all its records, or an error. A sound table needs no flag if the work names its
// columns.
func TestNoRowIsLost(t *testing.T) {
	typ := typeOf(t, "struct{A int; B string}{}")
	rapid.Check(t, func(t *rapid.T) {
		table := damaged.Draw(t, "table")
		isSound := json.Valid([]byte(table.want[len(table.want)-1]))
		got := readAll(strings.NewReader(table.text), "t.csv", ReaderOptions{Type: typ})
		if (got.err == "" && len(got.records) != len(table.want)) || (got.err != "" && isSound) {
			t.Fatalf("%q for a struct: %s", table.text, got)
		}
		if strings.Contains(table.text, "Exported") || strings.Contains(table.text, "#made") { // these lines can be headers
			return
		}
		got = readAll(strings.NewReader(table.text), "t.csv", ReaderOptions{})
		if got.err == "" && !slices.Equal(got.records, table.want) {
			t.Fatalf("%q: %s", table.text, got)
		}
	})
}

// advisedFlag matches a flag with its value in a message.
var advisedFlag = regexp.MustCompile(`--(rows \w+=\w+|zero [\w,]+|header (?:\d+|none)|no-quotes|format [a-z]+|decimal [.,]|encoding windows-1252|separator ".+?"|missing ".+?")`)

// follow returns the options with a flag that advisedFlag has found.
func follow(o ReaderOptions, flag string) ReaderOptions {
	name, value, _ := strings.Cut(flag, " ")
	unquoted, _ := strconv.Unquote(value)
	switch name {
	case "header":
		o.Header, _ = strconv.Atoi(value)
		if value == "none" {
			o.Header = NoHeader
		}
	case "rows":
		rules, _ := ParseRowRules([]string{value})
		maps.Copy(rules, o.Rows)
		o.Rows = rules
	case "zero":
		o.Zero = []string{value}
	case "no-quotes":
		o.NoQuotes = true
	case "format":
		o.Format = Format(value)
	case "decimal":
		o.Decimal = rune(value[0])
	case "encoding":
		o.Encoding = value
	case "separator":
		o.Separator = rune(unquoted[0])
	case "missing":
		o.Missing = []string{unquoted}
	}
	return o
}

// leadsOn reports whether a file is read, after following at most some further pieces of advice.
func leadsOn(text, name string, o ReaderOptions, steps int) bool {
	err := readAll(strings.NewReader(text), name, o).err
	works := func(m []string) bool { return leadsOn(text, name, follow(o, m[1]), steps-1) }
	return err == "" || (steps > 0 && slices.ContainsFunc(advisedFlag.FindAllStringSubmatch(err, -1), works))
}

// Each flag that a message advises leads to a reading of the file.
func TestAdviceWorks(t *testing.T) {
	texts, numbers := []string{"", "[]string{}", "map[string]string{}", "struct{A, B string}{}", "func(a, b string)"}, []string{"struct{A, B *float64}{}", "map[string]float64{}"}
	cases := []struct {
		name, start, row string
		types            []string
	}{
		{"t.csv", "", "1;2\n", texts},
		{"t.csv", "a;b\n", "1;2;3\n", texts},
		{"t.csv", "Report\na;b\n", "1;2\n", texts},
		{"t.csv", "Report;\na;b\n", "1;2\n", texts},
		{"t.csv", "# gauge; daily\na;b\n", "x;y\n", texts},
		{"t.csv", "#gauge;daily\na;b\n", "x;y\n", texts},
		{"t.csv", "Exported;today\na;b\n", "1;2\n", texts},
		{"t.csv", "Details;;Values\na;b;c\n", "1;2;3\n", texts},
		{"t.csv", "a;b\n1;\"Star\" mill\n", "1;2\n", texts},
		{"t.csv", "a;b\n1;\"Come\n", "1;2\n", texts},
		{"t.csv", "a;b\n1;\"Come\n2;tea\"\n", "1;2\n", texts},
		{"t.csv", "a;b\n", "1;Jos\xe9\n", texts},
		{"t.csv", "a;b\n", "1;1.200\n", numbers},
		{"t.csv", "a;b\n", "1;NA\n", numbers},
		{"t.csv", "2024\n", "15\n", []string{"", "1.5"}},
		{"t.csv", "", "ann\n", []string{`"s"`, "[]string{}"}},
		{"t.tsv", "a;b\n", "x;y\n", texts},
		{"t.json", "a;b\n", "x;y\n", texts},
		{"t.json", "", "ann\n", []string{"", `"s"`}},
		{"-", "a;b\n", "x;y\n", texts},
		{"-", "[1,2]", "\n", []string{""}},
	}
	advised := 0
	for _, c := range cases {
		for _, goType := range c.types {
			for _, sep := range separators {
				for rows := 1; rows <= 3; rows++ {
					text, o := strings.ReplaceAll(c.start+strings.Repeat(c.row, rows), ";", string(sep)), ReaderOptions{Type: typeOf(t, goType)}
					first := readAll(strings.NewReader(text), c.name, o)
					for _, m := range advisedFlag.FindAllStringSubmatch(cmp.Or(first.err, strings.Join(first.notes, "\n")), -1) {
						advised++
						if !leadsOn(text, c.name, follow(o, m[1]), 2) {
							t.Errorf("%s %q for %q: %s\n%s leads nowhere", c.name, text, goType, first, m[0])
						}
					}
				}
			}
		}
	}
	if advised < 500 {
		t.Errorf("the messages advised only %d flags", advised)
	}
}

// For any table and options, each record is valid JSON on one line, the lines ascend, and reads
// of one byte change nothing.
func FuzzTables(f *testing.F) {
	for i, text := range []string{"a,b,c\n1,2.5,true\n", "# x, y\nsep=;\nTitle;\na;b\n\"1\"\";2\n", "a\tb\n1.234,5\t+2e3\r\n\"\"\t\n", "column1,column2\n1,\n", "a\r\"b\n\"\r", "a,c\naGk=,\"{\"\"£\"\":1}\"\n", "value\n\"\"\n", "\xff\xfea\x00\n\x00"} {
		f.Add(text, uint8(i), uint8(0))
		f.Add(text, uint8(i+3), uint8(1<<i))
	}
	types := parameterTypes(f)
	f.Fuzz(func(t *testing.T, text string, typ, flags uint8) {
		o := ReaderOptions{Type: types[int(typ)%len(types)], MaxRecord: 200, NoQuotes: flags&1 != 0, Header: []int{0, 1, 2, NoHeader}[flags>>1&3], Format: []Format{Auto, CSV}[flags>>3&1],
			Decimal: []rune{0, ','}[flags>>4&1], Missing: [][]string{nil, {"NA"}}[flags>>5&1]}
		name := []string{"t.csv", "t.tsv", "-", "t.json"}[flags>>6]
		got := readAll(strings.NewReader(text), name, o)
		for i, record := range got.records {
			if !json.Valid([]byte(record)) || strings.Contains(record, "\n") || len(record) > o.MaxRecord || i > 0 && got.lines[i] < got.lines[i-1] {
				t.Fatalf("record %d is wrong: %s", i, got)
			}
		}
		if slow := readAll(&pieces{text: text, sizes: []int{1}}, name, o); slow.String() != got.String() {
			t.Fatalf("in pieces: %s\nas a whole: %s", slow, got)
		}
	})
}
