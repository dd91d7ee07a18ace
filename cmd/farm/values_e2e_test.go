package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// TestValuesOnARealFarm checks that data enters and leaves farm complete and unchanged:
// large variables, results, output, and types with their own JSON encoding.
func TestValuesOnARealFarm(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	dir := t.TempDir()
	startFarm(t, dir)
	run := func(stdin string, args ...string) commandResult { return runProcess(t, dir, stdin, args...) }

	run("", "exec", "a", "var rows []map[string]any\nfor i := range 60000 { rows = append(rows, map[string]any{\"sym\": \"A&B\", \"n\": i}) }").check(t, 0, "", "")
	got := run("", "get", "a", "rows")
	var rows []struct {
		Sym string
		N   int
	}
	if err := json.Unmarshal([]byte(got.out), &rows); err != nil || len(rows) != 60000 || rows[59999].N != 59999 || !strings.HasPrefix(got.out, `[{"n":0,"sym":"A&B"},`) {
		t.Fatalf("get: %v, %d rows, %.80s, %s", err, len(rows), got.out, got.err)
	}
	run(got.out, "set", "b", "rows", "-").check(t, 0, "", "")
	run("", "exec", "b", "len(rows)").check(t, 0, "60000\n", "")
	if lines := run("", "gather", "--lines", "a,b", "rows"); strings.Count(lines.out, "\n") != 120000 || lines.code != 0 {
		t.Errorf("gather: %d lines, %s", strings.Count(lines.out, "\n"), lines.err)
	}

	// A waiting client receives a value that is too large for the record of the task.
	big := run("", "exec", "a", "big := make([]int, 300000)\nbig")
	if want := "[0" + strings.Repeat(",0", 299999) + "]\n"; big.out != want || big.code != 0 {
		t.Errorf("a large value: %d bytes, want %d, %s", len(big.out), len(want), big.err)
	}

	run("", "exec", "a", "type Node struct { N int; Next *Node }\nring := &Node{N: 1}\nring.Next = ring").check(t, 0, "", "")
	if r := run("", "get", "a", "ring"); r.code == 0 || r.out != "" || !strings.Contains(r.err, "$.Next leads back to $") {
		t.Errorf("a value that holds itself: %+v", r)
	}
	if r := run("", "exec", "a", "ring.N = 2\nring"); r.code == 0 || r.out != "" || !strings.Contains(r.err, "leads back") {
		t.Errorf("a cell that ends in it: %+v", r)
	}
	run("", "exec", "a", "ring.N").check(t, 0, "2\n", "")

	run("", "exec", "d", `import "fmt"
type Day struct{ y, m int }
func (d Day) MarshalText() ([]byte, error) { return []byte(fmt.Sprintf("%d-%02d", d.y, d.m)), nil }
func (d *Day) UnmarshalText(b []byte) error { _, err := fmt.Sscanf(string(b), "%d-%d", &d.y, &d.m); return err }
days := []Day{{2024, 2}}`).check(t, 0, "", "")
	run("", "get", "d", "days").check(t, 0, "[\"2024-02\"]\n", "")
	run("", "set", "d", "days", `["2025-11"]`).check(t, 0, "", "")
	run("", "exec", "d", "days[0].m").check(t, 0, "11\n", "")

	run("", "exec", "s", "type P struct { Name string `json:\"name\"`; N int }\np := P{}").check(t, 0, "", "")
	run("", "set", "s", "p", `{"NAME":"x","n":2}`).check(t, 0, "", "")
	run(`{"NAME":"x","n":3,"more":[1]}`, "set", "--in", "-", "s", "p").check(t, 0, "", "")
	run("", "get", "s", "p").check(t, 0, "{\"name\":\"x\",\"N\":3}\n", "")
	for _, value := range []string{`{"name":"y"}`, `{"name":"y","N":null}`} {
		if r := run("", "set", "s", "p", value); r.code != 0 || !strings.Contains(r.err, `"N"`) {
			t.Errorf("%s leaves a zero without a message: %+v", value, r)
		}
	}
	// The argument is JSON, also for a variable that would take the lines of a text.
	run("", "exec", "s", `words := []string{"a"}`).check(t, 0, "", "")
	if r := run("", "set", "s", "words", `{"a":null}`); r.code == 0 {
		t.Errorf("an object became a list: %+v", r)
	}
	run("", "exec", "s", "var list []P").check(t, 0, "", "")
	if r := run(`[{"name":"x","nam":"y","N":1}]`, "set", "s", "list", "-"); r.code != 2 || !strings.Contains(r.err, "--in -") {
		t.Errorf("a misspelt name in a pipe: %+v", r)
	}
	run("", "set", "s", "words", "null").check(t, 0, "", "")
	run("", "get", "s", "words").check(t, 0, "null\n", "")
	if r := run("", "set", "s", "p", `{"nam":"y"}`); r.code == 0 || !strings.Contains(r.err, `no field "nam"`) {
		t.Errorf("a misspelt name: %+v", r)
	}

	lines := run("", "submit", "-c", "import \"fmt\"\nfor i := range 100000 { fmt.Printf(\"line %05d\\n\", i) }\nfmt.Print(\"end\")")
	var want strings.Builder
	for i := range 100000 {
		fmt.Fprintf(&want, "line %05d\n", i)
	}
	if lines.out != want.String()+"end" {
		t.Errorf("output: %d bytes, want %d, %s", len(lines.out), want.Len()+3, lines.err)
	}

	prog := filepath.Join(dir, "fold.go")
	if err := os.WriteFile(prog, []byte(`import "math"
type Node struct{ N int }
func Pair(n int) map[string]any { x := &Node{n}; return map[string]any{"half": float64(n) / 2, "nan": math.NaN(), "two": []*Node{x, x}} }
var sum float64
func Add(r map[string]any) float64 {
	two := r["two"].([]*Node)
	two[0].N++
	if two[1].N == two[0].N && r["nan"].(float64) != r["nan"].(float64) { sum += r["half"].(float64) }
	return sum
}`), 0o600); err != nil {
		t.Fatal(err)
	}
	run("2\n4\n", "map", "--call", "Pair", "--fold", "f:Add", "fold.go").check(t, 0, "3\n", "")
	run(`{"n":1,"s":"x","list":[1,"y"],"id":9007199254740993}`+"\n"+`{"n":2}`+"\n", "map", "--call", "T", writeProgram(t, dir, `import "fmt"
func T(x any) string { m := x.(map[string]any); return fmt.Sprintf("%T %T %v", m["n"], m["list"], m["id"]) }`)).check(t, 0,
		"\"float64 []interface {} 9007199254740993\"\n\"float64 <nil> <nil>\"\n", "")
}

func writeProgram(t *testing.T, dir, text string) string {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, "program.go"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return "program.go"
}

// TestDataFilesOnARealFarm follows tables from a file through a function into another file.
func TestDataFilesOnARealFarm(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	dir := t.TempDir()
	startFarm(t, dir)
	run := func(args ...string) commandResult { return runProcess(t, dir, "", args...) }
	for name, text := range map[string]string{
		"p.go": `import "math/big"
type Base struct{ ID int }
type Row struct { Base; ID string; N *big.Int }
func Same(r Row) Row { return r }`,
		"a.csv":   "id,n,note\n007,123456789012345678901234567890,x\n",
		"b.jsonl": "{}\n\n{\"id\":[1]}\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, magic := range map[string]string{"o.csv.gz": "\x1f\x8b", "o.tsv.zst": "\x28\xb5"} {
		run("map", "--call", "Same", "--in", "a.csv", "--out", name, "p.go").check(t, 0, "", "")
		if got := readFile(t, filepath.Join(dir, name)); !strings.HasPrefix(got, magic) {
			t.Errorf("%s is not compressed: %q", name, got)
		}
		if r := run("map", "--preview", "--in", name); r.out != `{"ID":"007","N":"123456789012345678901234567890"}`+"\n" {
			t.Errorf("%s: %+v", name, r)
		}
	}
	for command, want := range map[string]string{
		"map --call Same --strict --in a.csv p.go":     `line 1 has the column "note"`,
		"map --call Same --in a.csv --in b.jsonl p.go": "b.jsonl: input line 3 has [1]",
		"exec a ./p.go": "./p.go is a file name",
	} {
		if r := run(strings.Fields(command)...); r.code == 0 || !strings.Contains(r.err, want) {
			t.Errorf("%s: %+v, want the error %q", command, r, want)
		}
	}
}
