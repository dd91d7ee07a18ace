package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

const typedProgram = `package typed

import (
	"context"
	"time"
)

type Row struct {
	N    int16
	Half float64
	When time.Time
	Tags []string
	Raw  []byte
}

type Fault struct {
	text string
	undo func()
}

func (f *Fault) Error() string { return f.text }

func Make(ctx context.Context, n int16, tag string) (Row, *Fault) {
	if n < 0 {
		return Row{}, &Fault{text: "below zero"}
	}
	return Row{n, float64(n) / 2, time.Date(2026, 1, int(n), 3, 4, 5, 0, time.UTC), []string{tag}, []byte(tag)}, nil
}

var total int16

func Add(r Row) int16 { total += r.N; return total }

func AddWithContext(ctx context.Context, r Row) {}
`

// The declared types of a program give those of its tables. A first context and a final error are
// no part of them.
func TestDeclaredTypesOfAProgram(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	dir := t.TempDir()
	startFarm(t, dir)
	run := func(line string) commandResult { t.Helper(); return runProcess(t, dir, "", strings.Fields(line)...) }
	expect := func(line string, code int, text string) {
		t.Helper()
		if r := run(line); r.code != code || !strings.Contains(r.out+r.err, text) {
			t.Errorf("%s: %+v; want %q", line, r, text)
		}
	}
	if !strings.Contains(run("worker list -o {{.allows}}").out, "program") && os.Getenv("FARM_TEST_TOOLS") != "required" {
		t.Skip("this machine cannot confine programs")
	}
	writeTree(t, dir, map[string]string{"typed/typed.go": typedProgram, "in.csv": "tag,n\n007,2\nb,4\n", "cell.go": typedProgram,
		"plain.go": strings.Replace(typedProgram, "ctx context.Context, n", "n", 1)})

	// The same function as a cell writes the same file.
	for _, flags := range []string{"--out %.parquet", "--out %.xlsx", "--with-inputs --out %-inputs.parquet"} {
		var files []string
		for _, code := range []string{"typed", "plain.go"} {
			args := strings.Fields(strings.Replace(flags, "%", code, 1))
			expect("map --call Make --in in.csv "+strings.Join(args, " ")+" "+code, 0, "")
			files = append(files, readFileIn(t, dir, args[len(args)-1]))
		}
		if files[0] != files[1] {
			t.Errorf("%s: a program and a cell write different files", flags)
		}
	}
	expect("map --preview --in typed.parquet", 0, `{"N":2,"Half":1,"When":"2026-01-02T03:04:05Z","Tags":["007"],"Raw":"MDA3"}`)

	run("map --id rows --detach --call Make --in in.csv typed")
	expect("job results --out later.parquet rows", 0, `repeat the command "farm map" with --id rows and --out`)
	expect("map --id rows --call Make --in in.csv --out again.parquet typed", 0, "")
	if want := readFileIn(t, dir, "typed.parquet"); readFileIn(t, dir, "again.parquet") != want || readFileIn(t, dir, "later.parquet") == want {
		t.Error("only the repeated map must write the declared types")
	}

	folded := run("map --call Make --in in.csv --fold sum:Add typed")
	folded.prints(t, "6\n")
	folded.has(t, 0, "Make returns *Fault, which counts as its error")
	expect("map --call Make --grid n=-1 --grid tag=a typed", exitFailed, "below zero")
	expect("map --call Make --in in.csv --fold sum:AddWithContext typed", exitUsage, "gets no context.Context")
	expect("map --call Make --in in.csv cell.go", exitUsage, "farm gives only to programs")
}

func readFileIn(t *testing.T, dir, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
