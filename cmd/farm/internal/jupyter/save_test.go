package jupyter

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

func TestSave(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.run(`import "time"
type Row struct{ Name string; Price float64; Tags []string; note string "json:\"-\"" }
rows := []Row{{"=a", 2, []string{"x"}, "n"}, {"b", 2.5, nil, ""}}
var none []Row
at := time.Date(2024, 1, 31, 18, 0, 0, 0, time.FixedZone("", 3600))`)
	const first, second = `{"Name":"=a","Price":2,"Tags":["x"]}`, `{"Name":"b","Price":2.5,"Tags":null}`
	for _, s := range []struct{ args, file, want string }{
		{"rows", "a.csv", "Name,Price,Tags\n'=a,2,\"[\"\"x\"\"]\"\nb,2.5,\n"},
		{"--raw-csv rows", "a.tsv", "Name\tPrice\tTags\n=a\t2\t\"[\"\"x\"\"]\"\nb\t2.5\t\n"},
		{"rows", "a.jsonl", first + "\n" + second + "\n"},
		{"rows", "a.json", "[" + first + "," + second + "]\n"},
		{"none", "none.csv", "Name,Price,Tags\n"},
		{"at", "at.csv", "value\n2024-01-31T18:00:00+01:00\n"},
	} {
		c.run("%save " + s.args + " " + s.file)
		if got := must(os.ReadFile(filepath.Join(c.dir, s.file)))(t); string(got) != s.want {
			t.Errorf("%s has %q, want %q", s.file, got, s.want)
		}
	}
	for _, file := range []string{"b.parquet", "b.xlsx", "b.json.gz"} {
		c.run("%save rows " + file)
		c.run("none = nil\n%load none " + file)
		c.shows(`len(none) == 2 && none[0].Name == "=a" && none[0].Tags[0] == "x" && none[1].Price == 2.5`, "true")
	}
	c.run("%save at at.parquet", `converted 1 time in "value" to UTC`)
	c.fails("%save absent a.csv", "absent")
	c.fails("%save rows[0] a.csv", "only a name")
	c.fails("%save rows a.xls", "does not write .xls")
	c.fails("%save rows a.html", "does not write .html")
	c.fails("%save rows absent/a.csv", "absent")
}

func TestSaveWritesWhatTheNotebookShows(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	saves := func(name, file, want string, notes ...string) {
		t.Helper()
		c.run("%save "+name+" "+file, notes...)
		if got := must(os.ReadFile(filepath.Join(c.dir, file)))(t); string(got) != want {
			t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
	const table = "\"Amount (€)\",\"Size, total\",\"Size, female\",\"a,b\"\n1,2,3,4\n"
	c.write("in.csv", table)
	c.run("%load rows in.csv")
	saves("rows", "a.csv", table)
	saves("rows", "a.jsonl", `{"Amount (€)":1,"Size, total":2,"Size, female":3,"a,b":4}`+"\n")

	c.run(`type Stat struct{ N int; Mean float64 }
stats, byHour, pairs := map[string]Stat{"b": {2, 0.5}, "a": {1, 3}}, map[int]int{10: 1, 9: 2}, map[string][]int{"a": {1, 2}}
nested, none := map[string]map[string]int{"a": {"key": 1}, "b": {"x": 2}}, map[string]Stat{}
type Order struct{ ID, Amount int }
type Customer struct{ ID int }
joined := []struct{ Order; Customer }{{Order{1, 2}, Customer{3}}}`)
	saves("byHour", "a.csv", "\"10\",\"9\"\n1,2\n", "--row-per-key writes a row for each key")
	c.fails("%save --row-per-key byHour a.json", "needs a map and the name of a table")
	saves("--row-per-key stats", "a.csv", "key,N,Mean\na,1,3\nb,2,0.5\n")
	saves("--row-per-key byHour", "a.csv", "key,value\n9,2\n10,1\n")
	saves("--row-per-key pairs", "a.csv", "key,column1,column2\na,1,2\n")
	saves("--row-per-key nested", "a.csv", "key_2,key,x\na,1,\nb,,2\n")
	saves("--row-per-key none", "a.csv", "key,N,Mean\n")
	saves("byHour", "a.json", `{"10":1,"9":2}`+"\n")
	saves("--lossy joined", "a.csv", "Amount\n2\n", "lacks fields with the name ID")
}

func TestLoadGivesASavedMapBack(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.run("import \"fmt\"\ntype Stat struct{ Key string; Mean float64 `json:\"Mean (€)\"` }")
	const compare = `fmt.Println("same:", fmt.Sprint(loaded) == fmt.Sprint(saved), loaded, saved); loaded = nil`
	for i, m := range []struct{ typ, entries string }{
		{"map[string]int", `"007": 1, "7": 2, "a, b": 0`},
		{"map[int]string", `10: "x", -9: "12"`},
		{"map[string]string", ``},
		{"map[string]int", `"key": 1, "other": 2, "value": 3`},
		{"map[string]Stat", `"b": {"x", 0.5}, "a": {"y", 3}`},
		{"map[string][]int", `"a": {1, 2}, "b": {3, 4}`},
		{"map[string][]int", `"a": {1}, "b": {3, 4}`},
		{"map[string]map[string]int", `"a": {"key": 1}, "b": {"x": 0}`},
	} {
		c.run(fmt.Sprintf("saved := %s{%s}\nvar loaded %[1]s", m.typ, m.entries))
		for _, flag := range []string{"", "--row-per-key "} {
			for _, file := range []string{"m.csv", []string{"m.xlsx", "m.parquet"}[i%2]} {
				c.run("%save "+flag+"saved "+file+"\n%load loaded "+file+"\n"+compare, "same: true")
			}
		}
	}
	c.write("twice.csv", "key,value\na,1\na,2\n")
	c.fails("var counts map[string]int\n%load counts twice.csv", `several rows have the key "a"`)
	c.write("rows.csv", "a,b\n1,2\n3,4\n")
	c.fails("%load counts rows.csv", "needs either one row")
}

func TestSaveFindsLossesInTheValue(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.write("left.csv", "id,Amount (€)\n1,2\n")
	c.write("right.csv", "id,city\n1,Rome\n")
	c.run("%load left left.csv\n%load right right.csv")
	c.run(`import ("errors"; "strings"; "time"; "gonum.org/v1/gonum/mat")
type Fault struct{ code string }
func (f Fault) Error() string { return "fault " + f.code }
type Grade int
func (g Grade) MarshalText() ([]byte, error) { return []byte(strings.Repeat("*", int(g))), nil }
type Half struct{ B, secret int }
type Count struct{ ID int; N int "json:\"n,omitempty\"" }
type Place struct{ ID int; City string }
type Kid struct{ N int; parent *Kid }
type Link struct{ Next *Link }
func double(n int) int { return 2 * n }`)
	for _, s := range []struct{ value, flags, want, note string }{
		{value: `[]struct{ Err error }{{errors.New("boom")}}`, want: "Err\nboom\n"},
		{value: `[]error{Fault{"x"}, errors.Join(errors.New("a"))}`, want: "value\nfault x\na\n"},
		{value: `[]struct{ Err error; F func(int) int }{{Fault{"x"}, double}}`, want: "Err,F\n{},\"{\"\"$func\"\":\"\"double\"\"}\"\n", note: "has {} for values of Err"},
		{value: `[]any{Half{2, 4711}}`, want: "B,secret\n2,4711\n"},
		{value: `func() []*Kid { k := &Kid{N: 1}; k.parent = k; return []*Kid{k} }()`, want: "N\n1\n", note: "lacks parent,"},
		{value: `[]struct{ G Grade; In any }{{2, []Half{{0, 1}}}}`, want: "G,In\n**,\"[{\"\"B\"\":0}]\"\n", note: "lacks In.secret,"},
		{value: `map[Grade]int{1: 5, 2: 6}`, flags: "--row-per-key", want: "key,value\n*,5\n**,6\n"},
		{value: `[]struct{ By map[Grade]int }{{map[Grade]int{1: 5, 2: 6}}}`, want: "By\n\"{\"\"*\"\":5,\"\"**\"\":6}\"\n"},
		{value: `[]any{left[0]}`, want: "id,Amount (€)\n1,2\n"},
		{value: `[]struct{ A string }{{"Müller"[:2]}}`, want: "A\nM\ufffd\n", note: "texts in A are not valid UTF-8"},
		{value: `map[string]int{"\xff": 1}`, flags: "--row-per-key", want: "key,value\n\ufffd,1\n", note: "texts in key are not valid UTF-8"},
		{value: `[]Count{{1, 0}, {2, 4}}`, want: "ID,n\n1,0\n2,4\n", note: `farm wrote the zeros that omitempty or omitzero omits in "n"`},
		{value: `[]any{Count{1, 0}}`, want: "ID,n\n1,0\n", note: `omits in "n"`},
		{value: `[]any{Count{1, 0}, map[string]Grade{"n": 1}}`, want: "ID,n\n1,\n,*\n", note: `cells of "n" are empty`},
		{value: `map[string]*Count{"a": {1, 0}, "b": nil}`, flags: "--row-per-key", want: "key,ID,n\na,1,0\nb,,\n", note: `omits in "n"`},
		{value: `map[Place]Count{{7, "Rome"}: {1, 0}}`, flags: "--row-per-key", want: "key_ID,City,ID,n\n7,Rome,1,0\n", note: `omits in "n"`},
		{value: `map[[2]int]bool{{1, 2}: true}`, flags: "--row-per-key", want: "key,value\n\"[1,2]\",true\n"},
		{value: `map[Place]int(nil)`, flags: "--row-per-key", want: "ID,City,value\n"},
		{value: `[]struct{ leftRow; rightRow }{{left[0], right[0]}}`, want: "Amount (€),city\n2,Rome\n", note: "copy the values into a struct"},
		{value: `mat.NewDense(2, 2, []float64{1, 2, 3, 4})`, want: "column1,column2\n1,2\n3,4\n"},
		{value: `[]struct{ D time.Duration }{{time.Second}}`, want: "D\n1s\n"},
		{value: `[]time.Month{3}`, want: "value\n3\n", note: "the values of value, and not the texts"},
		{value: `[]time.Time{time.Date(12000, 1, 1, 0, 0, 0, 0, time.UTC)}`, want: "value\n12000-01-01T00:00:00Z\n"},
		{value: `[]struct{ time.Time; N int }{{time.Unix(0, 0).UTC(), 1}}`, want: "value\n1970-01-01T00:00:00Z\n", note: "lacks N, because of an embedded"},
	} {
		c.run("v := " + s.value)
		if regexp.MustCompile(`lacks|has \{}|not valid|copy the values`).MatchString(s.note) {
			c.fails("%save "+s.flags+" v v.csv", s.note, "--lossy")
			s.flags += " --lossy"
		}
		said := c.run("%save "+s.flags+" v v.csv", s.note).text()
		if got := must(os.ReadFile(filepath.Join(c.dir, "v.csv")))(t); string(got) != s.want || (s.note == "" && said != "") {
			t.Errorf("%s has %q, want %q; the notes are %q", s.value, got, s.want, said)
		}
	}
	c.run("counts := []Count{{1, 0}}\n%save counts counts.jsonl")
	if got := must(os.ReadFile(filepath.Join(c.dir, "counts.jsonl")))(t); string(got) != `{"ID":1}`+"\n" {
		t.Errorf("JSON has %s, although the tag omits the zero", got)
	}
	c.run("ring := &Link{}\nring.Next = ring")
	c.fails("%save ring ring.csv", "$.Next leads back to $")
}

func TestSaveAndGatherOtherNamespaces(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.run("xs := []int16{1, 2, 3}\n%scatter xs 2")
	c.run("%%px\nn := len(xs)")
	c.run("%gather n")
	c.shows("n", "[2, 1]")
	for magic, want := range map[string]string{
		"%save --from 2 n xs out.csv": ".px1,1,[3]\n",
		"%gather --out out.csv xs":    "value\n1\n2\n3\n",
		"%gather --out out.npy n 2":   "\n\x02\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00",
		"%save xs out.npy":            "\n\x01\x00\x02\x00\x03\x00",
	} {
		c.run(magic)
		file := magic[strings.Index(magic, "out."):][:len("out.csv")]
		if got := must(os.ReadFile(filepath.Join(c.dir, file)))(t); !strings.HasSuffix(string(got), want) {
			t.Errorf("%s writes %q, want the end %q", magic, got, want)
		}
	}
	c.fails("%save n xs out.csv", "--from")
}
