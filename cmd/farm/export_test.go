package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
)

func TestGetSeveralVariablesAndFiles(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	dir := t.TempDir()
	startFarm(t, dir)
	run := func(command string) commandResult {
		t.Helper()
		return runProcess(t, dir, "", strings.Fields(command)...)
	}
	run(`exec a1 n,s:=1,"=x"`).check(t, 0, "", "")
	run(`exec a2 n:=2.5`).check(t, 0, "", "")

	run("get a* n s").check(t, 0, `a1: {"n":1,"s":"=x"}`+"\n"+`a2: {"n":2.5}`+"\n", "")
	run("get --type a1 s n").check(t, 0, `{"s":"string","n":"int"}`+"\n", "")
	run("get -o {{.key}}={{.value}} a* n s").check(t, 0, "n=1\ns==x\nn=2.5\n", "")
	run("get --raw-csv --out a.csv a* s n").check(t, 0, "", "")
	run("gather --out n.json a* n").check(t, 0, "", "")
	for command, want := range map[string]string{
		"get a* n typo":               "none of the namespaces has a variable typo",
		"get none n s":                "none",
		"get a1 n n":                  "twice",
		"get --out a.csv a* typo":     "none of the namespaces has a variable typo",
		"get --out a.xls a* n":        "does not write .xls",
		"get --type --out a.csv a* n": "remove",
		"gather --out a.csv a* s":     "a2",
	} {
		if r := run(command); r.code == 0 || r.out != "" || !strings.Contains(r.err, want) {
			t.Errorf("%s: %+v", command, r)
		}
	}
	for file, want := range map[string]string{"a.csv": "namespace,s,n\na1,=x,1\na2,,2.5\n", "n.json": "[1,2.5]\n"} {
		if got, err := os.ReadFile(filepath.Join(dir, file)); string(got) != want {
			t.Errorf("%s has %q, want %q; %v", file, got, want, err)
		}
	}
}

// pandas and DuckDB read the tables of variables from files and from a URL, and their own tables
// pass through farm unchanged. The script runs the commands.
func TestExportWithPython(t *testing.T) {
	tier.Nightly(t)
	tier.Need(t, "Python's libraries for tables", exec.Command("python3", "-c", "import pyarrow, pandas, duckdb, openpyxl").Run())
	script, err := filepath.Abs("testdata/export.py")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	nodes := startFarm(t, dir)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	python := exec.CommandContext(ctx, "python3", script, os.Args[0], "http://"+nodes.HTTPAddrs()[0]+"/v1", nodes.Token())
	python.Dir, python.Env = dir, farmProcess(ctx, dir).Env
	out, err := python.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatal(err)
	}
}
