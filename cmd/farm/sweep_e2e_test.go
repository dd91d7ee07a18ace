package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// writeTree creates files with their folders.
func writeTree(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// wantFile checks the content of a file.
func wantFile(t *testing.T, path, want string) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("%s: %v, %q; want %q", path, err, got, want)
	}
}

// sweepModel is a cell, and the file of a program.
const sweepModel = `package model

import "errors"

type Result struct {
	Seed  int
	Value float64
}

func Simulate(rate float64, seed int) (Result, error) {
	if seed == 1 && rate == 0.5 {
		return Result{}, errors.New("=unlucky")
	}
	return Result{seed, rate * float64(seed)}, nil
}
`

// checkSweep runs sweepModel from a file or a folder, and reads the results in each format.
func checkSweep(t *testing.T, dir, code string) {
	t.Helper()
	run := func(line string) commandResult { t.Helper(); return runProcess(t, dir, "", strings.Fields(line)...) }
	const table = "rate,seed,result_Seed,Value,error\n0.5,1,,,call: =unlucky\n0.5,2,2,1,\n1.25,1,1,1.25,\n1.25,2,2,2.5,\n"
	if r := run("map --id sweep --call Simulate --grid rate=0.5,1.25 --grid seed=1..2 --with-inputs --max-failures -1 --out now.csv " + code); r.code != exitFailed || r.out != "" {
		t.Fatalf("%+v", r)
	}
	wantFile(t, filepath.Join(dir, "now.csv"), table)
	run("job results --with-inputs --max-failures -1 --out later.csv sweep")
	wantFile(t, filepath.Join(dir, "later.csv"), table)
	lines := strings.Split(run("job results --with-inputs --max-failures -1 sweep").out, "\n")
	if len(lines) != 5 || !strings.HasPrefix(lines[0], `{"input":{"rate":0.5,"seed":1},"result":null,"error":{"kind":"call","message":"=unlucky"`) ||
		lines[1] != `{"input":{"rate":0.5,"seed":2},"result":{"Seed":2,"Value":1},"error":null}` {
		t.Errorf("JSON lines: %q", lines)
	}
	for _, file := range []string{"later.xlsx", "later.parquet"} {
		run("job results --with-inputs --max-failures -1 --out " + file + " sweep")
		const want = `{"rate":0.5,"seed":1,"error":"call: =unlucky"}` + "\n" + `{"rate":0.5,"seed":2,"result_Seed":2,"Value":1,"error":null}` + "\n"
		if r := run("map --preview --in " + file); !strings.HasPrefix(r.out, want) {
			t.Errorf("%s: %+v", file, r)
		}
	}
	run("map --call Simulate --grid seed=2..3 --grid rate=2 --with-inputs -o {{.input.seed}}:{{.result.Value}} "+code).check(t, 0, "2:4\n3:6\n", "")
	run("map --preview --call Simulate --grid seed=08..09 --grid rate=1 "+code).check(t, 0, "[1,8]\n[1,9]\n", "farm: the job has 2 inputs\n")
}

func TestSweepOfACell(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	dir := t.TempDir()
	startFarm(t, dir)
	writeTree(t, dir, map[string]string{"model.go": sweepModel})
	checkSweep(t, dir, "model.go")

	// Each format gives the same table, with the columns that the function does not use.
	writeTree(t, dir, map[string]string{
		"grow.go": "package grow\n\ntype P struct{ Rate int }\n\ntype R struct{ Value int }\n\nfunc Grow(p P) R { return R{2 * p.Rate} }\n\n" +
			"func Same(row any) any { return row }\n",
		"in.csv":    "sample,rate,Value\n007,3,1\n",
		"in.jsonl":  `{"sample":"007","rate":3,"Value":1}`,
		"twice.csv": "Rate,rate\n3,4\n",
		"args.csv":  "sample,rate,seed\nA1,2,3\n",
	})
	expect := func(line, message, table string) {
		t.Helper()
		if r := runProcess(t, dir, "", strings.Fields("map --with-inputs --out out.csv "+line)...); r.code != 0 || !strings.Contains(r.err, message) {
			t.Errorf("%s: %+v; want %q", line, r, message)
		}
		wantFile(t, filepath.Join(dir, "out.csv"), table)
	}
	for _, file := range []string{"in.xlsx", "in.parquet"} {
		runProcess(t, dir, "", "map", "--call", "Same", "--in", "in.jsonl", "--out", file, "grow.go").check(t, 0, "", "")
	}
	for _, file := range []string{"in.csv", "in.jsonl"} {
		expect("--call Grow --in "+file+" grow.go", `"Value" is in the column "result_Value"`, "sample,rate,Value,result_Value,error\n007,3,1,6,\n")
	}
	for _, file := range []string{"in.xlsx", "in.parquet"} { // Same has sorted the keys
		expect("--call Grow --in "+file+" grow.go", `"Value" is in the column "result_Value"`, "Value,rate,sample,result_Value,error\n1,3,007,6,\n")
	}
	expect("--call Grow --in twice.csv grow.go", `leaves out "rate"`, "Rate,Value,error\n3,6,\n")
	expect("--call Simulate --in args.csv model.go", "", "sample,rate,seed,result_Seed,Value,error\nA1,2,3,3,6,\n")
}

// A table has the zeros that a tag omits from JSON, but none for a failed input.
func TestOmittedZerosInTables(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	dir := t.TempDir()
	startFarm(t, dir)
	writeTree(t, dir, map[string]string{"count.go": "package count\n\ntype R struct{ N int `json:\"n,omitempty\"` }\n\n" +
		"func Count(i int) R { return R{4 / i} }\n\nfunc Held(i int) any { return Count(i) }\n"})
	run := func(line, message string) {
		t.Helper()
		r := runProcess(t, dir, "4\n5\n0\n", strings.Fields("map --max-failures -1 "+line+" count.go")...)
		if r.code != exitFailed || !strings.Contains(r.err, message) {
			t.Errorf("%s: %+v; want %q", line, r, message)
		}
	}
	const filled = `farm wrote the zeros that omitempty or omitzero omits in "n"`
	run("--call Count --out a.csv", filled)
	wantFile(t, filepath.Join(dir, "a.csv"), "n\n1\n0\n\"\"\n")
	run("--call Count --with-inputs --out a.parquet", filled)
	if r := runProcess(t, dir, "", "map", "--preview", "--in", "a.parquet"); !strings.Contains(r.out, `{"input":5,"n":0,"error":null}`) {
		t.Errorf("the Parquet file has %+v", r)
	}
	run("--call Count --out a.jsonl", "")
	wantFile(t, filepath.Join(dir, "a.jsonl"), "{\"n\":1}\n{}\nnull\n")
	run("--call Held --out b.csv", `cells of "n" are empty`)
}
