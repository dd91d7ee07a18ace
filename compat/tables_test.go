package compat

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/dev/released"
)

// The releases make different inputs of the same table. The same command line continues the job of each.
func TestJobsOfReleasesContinueWithTheirTables(t *testing.T) {
	needConfinement(t)
	dir := t.TempDir()
	d := startDev(t, dir, nil, "-n", "1")
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("t.csv", ",a\n,1\nx,2\n")
	write("other.csv", ",a\n,1\nx,3\n")
	write("one.jsonl", `{"a":"1"}`)
	if err := os.Mkdir(filepath.Join(dir, "year=2024"), 0o700); err != nil {
		t.Fatal(err)
	}
	d.mustRun(t, "run", "--in", "one.jsonl", "--with-inputs", "--out", "year=2024/t.parquet", "--", "echo", "{a}")
	for _, r := range []released.Release{released.Level3, released.Level4} {
		for name, table := range map[string]string{"unnamed": "t.csv", "folder": "year=2024/t.parquet"} {
			args := []string{"run", "--id", fmt.Sprint(name, r.Level), "--in", table, "--", "echo", "{a}"}
			old := d.command(t, args...)
			old.Path = releaseBinary(t, r)
			want, err := old.Output()
			if err != nil {
				t.Fatalf("%s, %s: %v", r.Version, name, err)
			}
			got := d.mustRun(t, args...)
			told := strings.Contains(got, "as an earlier version of farm has read it")
			if !strings.Contains(got+"\n", string(want)) || told != (r == released.Level3) {
				t.Errorf("%s, %s: %s\nwant %s", r.Version, name, got, want)
			}
			args[4] = "other.csv"
			if out, err := d.run(t, args...); err == nil || !strings.Contains(out, "conflict") {
				t.Errorf("%s, %s, with another table: %s, %v", r.Version, name, out, err)
			}
		}
	}
}

// The releases pass JSON to a function without a conversion. Their jobs continue with these inputs.
func TestJobsOfReleasesContinueWithTheirJSON(t *testing.T) {
	dir := t.TempDir()
	d := startDev(t, dir, nil, "-n", "1")
	for name, text := range map[string]string{
		"f.go":          "type Row struct{ ID, UnitPrice int }\nfunc ID(r Row) int { return r.ID }\n",
		"same.jsonl":    `{"id": 4711, "unitprice": null}`,
		"renamed.jsonl": `{"id": 4711, "unit_price": 2}`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, r := range []released.Release{released.Level3, released.Level4} {
		for _, name := range []string{"same", "renamed"} {
			args := []string{"map", "--id", fmt.Sprint(name, r.Level), "--call", "ID", "--in", name + ".jsonl", "f.go"}
			old := d.command(t, args...)
			old.Path = releaseBinary(t, r)
			if out, err := old.CombinedOutput(); err != nil {
				t.Fatalf("%s, %s: %v\n%s", r.Version, name, err, out)
			}
			got := d.mustRun(t, args...)
			told := strings.Contains(got, "as an earlier version of farm has read it")
			if !strings.Contains(got, "4711") || told != (name == "renamed") {
				t.Errorf("%s, %s: %s", r.Version, name, got)
			}
		}
		checkPipedJSON(t, r, func(args ...string) *exec.Cmd { return d.command(t, args...) })
	}
}

// checkPipedJSON continues a job that has read its JSON from a pipe. Only its last records need a conversion.
func checkPipedJSON(t *testing.T, r released.Release, command func(args ...string) *exec.Cmd) {
	t.Helper()
	input := strings.Repeat(`{"id": 1}`+"\n", 1100) + `{"id": 2, "unit_price": 2} {"id": 4711, "unit_price": 3}`
	run := func(binary, id, input string) (string, error) {
		cmd := command("map", "--id", fmt.Sprint(id, r.Level), "--call", "ID", "f.go")
		cmd.Path, cmd.Stdin = cmp.Or(binary, cmd.Path), strings.NewReader(input)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	for id, first := range map[string]string{"piped-old": releaseBinary(t, r), "piped-new": ""} {
		if out, err := run(first, id, input); err != nil {
			t.Fatalf("%s, %s: %v\n%s", r.Version, id, err, out)
		}
		out, err := run("", id, input)
		told := strings.Contains(out, "as an earlier version of farm has read it")
		if err != nil || !strings.Contains(out, "4711") || told != (first != "") {
			t.Errorf("%s, %s: %v\n%s", r.Version, id, err, out)
		}
		if out, err := run("", id, strings.Replace(input, ": 3}", ": 4}", 1)); err == nil || !strings.Contains(out, "the inputs differ") {
			t.Errorf("%s, %s with other inputs: %v\n%s", r.Version, id, err, out)
		}
	}
}
