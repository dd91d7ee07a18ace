package main

import (
	"bytes"
	"compress/gzip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"farm/internal/testutil/tier"
)

// enterFolder creates files in a new folder and makes it the current one.
func enterFolder(t *testing.T, files map[string]string) {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func gzipped(t *testing.T, text string) string {
	t.Helper()
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	w.Write([]byte(text))
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// The fake farm returns each input in a list.
func TestMapReadsDataFiles(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	enterFolder(t, map[string]string{
		"any.go":       "func F(v any) any { return v }",
		"row.go":       "func F(r struct{ ID int; Price float64 }) any { return r }",
		"two.go":       "func F(price float64, id string) any { return id }",
		"word.go":      "func F(s string) any { return s }",
		"a.csv":        "id;price\n007;1.234,5\n8;0,5\n",
		"b.csv.gz":     gzipped(t, "id,price\n9,1.5\n"),
		"odd,name.csv": "id\n1\n",
		"words.txt":    "one\n2\n",
		"data/1.jsonl": "1\n",
		"data/2.jsonl": "\ufeff2\r\n",
		"cp1252.csv":   "id\nJos\xe9\n",
		"bad.csv":      "id,price\n1,x\n",
	})
	run := func(args ...string) commandResult {
		t.Helper()
		return farmCommand(t.Context(), t, f, "", append([]string{"map", "--call", "F"}, args...)...)
	}
	run("--in", "a.csv", "any.go").check(t, 0, `[{"id":"007","price":"1.234,5"}]`+"\n"+`[{"id":"8","price":"0,5"}]`+"\n", "")
	run("--in", "a.csv", "--in", "b.csv.gz", "row.go").check(t, 0, `[{"ID":7,"Price":1234.5}]`+"\n"+`[{"ID":8,"Price":0.5}]`+"\n"+`[{"ID":9,"Price":1.5}]`+"\n", "")
	run("--in", "a.csv", "two.go").check(t, 0, `[[1234.5,"007"]]`+"\n"+`[[0.5,"8"]]`+"\n", "")
	run("--in", "words.txt", "word.go").check(t, 0, "[\"one\"]\n[\"2\"]\n", "")
	run("--in", "data/*.jsonl", "any.go").check(t, 0, "[1]\n[2]\n", "")
	run("--in", "odd,name.csv", "any.go").check(t, 0, `[{"id":"1"}]`+"\n", "")
	run("--in", "cp1252.csv", "--encoding", "windows-1252", "any.go").check(t, 0, `[{"id":"José"}]`+"\n", "")
	before := len(f.submitted())
	for want, args := range map[string][]string{
		"cp1252.csv: input line 2 is not UTF-8":                     {"--in", "cp1252.csv", "any.go"},
		`bad.csv: input line 2 cannot be read: column "price": "x"`: {"--in", "bad.csv", "row.go"},
		`no file matches "data/*.csv"`:                              {"--in", "data/*.csv", "any.go"},
		"did you mean words.txt?":                                   {"--in", "wrods.txt", "any.go"},
		"did you mean any.go?":                                      {"--in", "a.csv", "Any.g"},
		"data is a folder; 'data/**' selects the files in it":       {"--in", "data", "any.go"},
		"--format \"csv tsv\" is not one of":                        {"--format", "csv tsv", "any.go"},
		"--format \"xml\" is not one of":                            {"--format", "xml", "any.go"},
		"--separator \"ab\" is neither a single character":          {"--separator", "ab", "any.go"},
		"--decimal \"x\" is neither":                                {"--decimal", "x", "any.go"},
		"--header \"0\" is neither":                                 {"--header", "0", "any.go"},
		"--encoding \"x\" is not known":                             {"--encoding", "x", "any.go"},
	} {
		if r := run(args...); r.code != exitUsage || !strings.Contains(r.err, want) {
			t.Errorf("%q: %+v, want %q", args, r, want)
		}
	}
	if len(f.submitted()) != before {
		t.Error("something was submitted although the input is wrong")
	}
}

func TestPatternsSkipFoldersAndHiddenFiles(t *testing.T) {
	tier.Nightly(t)
	enterFolder(t, map[string]string{"d/a": "1", "d/.b": "2", "d/sub/c": "3", "[x]/e": "4"})
	for pattern, want := range map[string]string{"d/*": "1\n", "d/**": "1\n3\n", "d/{sub/c,.b}": "3\n2\n", `\[x]/*`: "4\n"} {
		r := farmCommand(t.Context(), t, nil, "", "map", "--preview", "--in", pattern)
		if r.out != want || strings.Contains(r.err, "skips folders such as d/sub") != (pattern == "d/*") {
			t.Errorf("%s: %+v", pattern, r)
		}
	}
	if r := farmCommand(t.Context(), t, nil, "", "map", "--preview", "--in", "[x]"); !strings.Contains(r.err, `'\[x]/**' selects`) {
		t.Errorf("%+v", r)
	}
}

func TestPreview(t *testing.T) {
	tier.Nightly(t)
	enterFolder(t, map[string]string{
		"row.go": "func F(r struct{ ID int }) any { return r }",
		"a.csv":  "Report 2024;\n\nid;price\n" + strings.Repeat("007;1.234,5\n", 20),
	})
	run := func(args ...string) commandResult {
		t.Helper()
		return farmCommand(t.Context(), t, nil, "", args...)
	}
	const note = "farm: a.csv: table of 2 columns, separated by semicolon, header on line 3\n" +
		"farm: a.csv: the table begins on line 3\n"
	run("map", "--preview", "--in", "a.csv").check(t, 0, strings.Repeat(`{"id":"007","price":"1.234,5"}`+"\n", 10), note)
	run("map", "--preview", "--in", "a.csv", "--call", "F", "row.go").check(t, 0, strings.Repeat(`{"ID":7}`+"\n", 10), note)
	farmCommand(t.Context(), t, newFakeFarm(t), "", "scatter", "--preview", "c0", "x", "a.csv").check(t, 0, strings.Repeat(`{"id":"007","price":"1.234,5"}`+"\n", 10), note)
	farmCommand(t.Context(), t, newFakeFarm(t), "", "set", "--preview", "--in", "a.csv", "c0", "x").check(t, 0, strings.Repeat(`{"id":"007","price":"1.234,5"}`+"\n", 10), note)
}

func TestSetReadsFiles(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	enterFolder(t, map[string]string{"a.csv": "id\n1\n", "b.json": "[1,\n 2]\n", "c.jsonl": "1\n", "d.txt": "words\n", "d": "words\n", "n.txt": "1\n2\n", "v.txt": "{}"})
	run := func(stdin string, args ...string) commandResult {
		t.Helper()
		return farmCommand(t.Context(), t, f, stdin, append([]string{"set"}, args...)...)
	}
	for _, c := range []struct{ in, want string }{{"a.csv", `[{"id":"1"}]`}, {"b.json", "[1,2]"}, {"c.jsonl", "[1]"}, {"d.txt", `["words"]`}, {"n.txt", "[1,2]"}, {"v.txt", "{}"}} {
		run("", "--in", c.in, "c0", "x").check(t, 0, "", "")
		if got := f.vars["c0"]["x"]; got != c.want {
			t.Errorf("%s: %s, want %s", c.in, got, c.want)
		}
	}
	run("\ufeff{\"a\":\n1}\n", "c0", "x", "-").check(t, 0, "", "")
	if got := f.vars["c0"]["x"]; got != "{\"a\":1}" {
		t.Errorf("%q", got)
	}
	run("a\nb\n", "--format", "text", "c0", "x", "-").check(t, 0, "", "")
	if got := f.vars["c0"]["x"]; got != `["a","b"]` {
		t.Errorf("%q", got)
	}
	for want, args := range map[string][]string{
		"the input has 2 JSON values, not one":                     {"c0", "x", "-"},
		`"b.json" is a file, not JSON: use --in b.json to read it`: {"c0", "x", "b.json"},
		"d: input line 1 is not JSON: \"words\"":                   {"--in", "d", "c0", "x"},
		"usage: farm set":                                          {"--in", "b.json", "c0", "x", "1"},
	} {
		if r := run("1\n2\n", args...); r.code != exitUsage || !strings.Contains(r.err, want) {
			t.Errorf("%q: %+v, want %q", args, r, want)
		}
	}
}

// The output replaces its file only when it is complete, so it can replace the input.
func TestOutputFiles(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	enterFolder(t, map[string]string{"f.go": "func F(v any) any { return v }", "data.jsonl": "1\n2\n", "bad.jsonl": "// fail\n"})
	run := func(stdin string, args ...string) commandResult {
		t.Helper()
		return farmCommand(t.Context(), t, f, stdin, append([]string{"map", "--call", "F"}, args...)...)
	}
	run("", "--in", "data.jsonl", "--out", "data.jsonl", "f.go").check(t, 0, "", "")
	if got := readFile(t, "data.jsonl"); got != "[1]\n[2]\n" {
		t.Errorf("%q", got)
	}
	if r := run("1\n{\n", "--out", "data.jsonl", "f.go"); r.code != exitUsage || !strings.Contains(r.err, "data.jsonl was not written") {
		t.Errorf("%+v", r)
	}
	if got := readFile(t, "data.jsonl"); got != "[1]\n[2]\n" {
		t.Errorf("%q after a map that failed", got)
	}
	run("1\n{\"a\": \"x,y\"}\n", "--out", "data.csv", "f.go").check(t, 0, "", "")
	if got := readFile(t, "data.csv"); got != "column1\n1\n\"{\"\"a\"\": \"\"x,y\"\"}\"\n" {
		t.Errorf("%q", got)
	}
	if err := syscall.Mkfifo("pipe", 0o600); err != nil {
		t.Fatal(err)
	}
	got := make(chan string)
	go func() { got <- readFile(t, "pipe") }()
	run("5\n", "--out", "pipe", "f.go").check(t, 0, "", "")
	if s := <-got; s != "[5]\n" {
		t.Errorf("through a pipe: %q", s)
	}
	list, err := filepath.Glob(".farm-*")
	if err != nil || len(list) > 0 {
		t.Errorf("left behind: %v, %v", list, err)
	}
}

// Commas in text stay as typed. Lists of IDs and labels can be separated by commas.
func TestCommasInFlags(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	enterFolder(t, map[string]string{"a,b.csv": "1", "c.csv": "2", "d.csv": "3", "day=1/e.csv": "4", "x y.csv": "5"})
	farmCommand(t.Context(), t, f, "", "submit", "--id", "t", "--arg", "a=x,b=y", "--arg", "sp= z ", "--file", "a,b.csv", "--file", "c.csv,d.csv", "--file", "day=1/e.csv", "--file", "n=x y.csv",
		"--after", "one,two", "--after", "three", "--label", "gpu=1,zone=west", "-c", "1").check(t, 0, "", "")
	s := f.submitted()[0]
	if a := s.Work.Args; len(a) != 2 || a["a"] != "x,b=y" || a["sp"] != " z " {
		t.Errorf("arguments: %q", a)
	}
	want := map[string]string{"a,b.csv": "1", "c.csv": "2", "d.csv": "3", "e.csv": "4", "n": "5"}
	if len(s.Work.Files) != len(want) {
		t.Errorf("files: %q", s.Work.Files)
	}
	for name, text := range want {
		if string(s.Work.Files[name]) != text {
			t.Errorf("file %s: %q, want %q", name, s.Work.Files[name], text)
		}
	}
	if got := strings.Join(s.After, " "); got != "one two three" {
		t.Errorf("after %q", got)
	}
	if got := strings.Join(s.Needs, " "); got != "label:gpu=1 label:zone=west" {
		t.Errorf("labels %q", got)
	}
}
