package main

import (
	"bytes"
	"compress/gzip"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"pgregory.net/rapid"

	"farm/internal/tables/tablefile"
	_ "farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
)

const sameValue = "func F(v any) any { return v }"

// A file has the format that its name says, and farm reads it. Other names are refused before the
// command connects.
func TestNamesOfOutputFiles(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	enterFolder(t, map[string]string{"f.go": sameValue, "g.go": "func G(list []string) int { return 0 }"})
	const lines, refused = `["a"]` + "\n", "refused"
	beginnings := map[string]string{"": lines, ".txt": lines, ".out": lines, ".2024": lines, ".json": lines, ".jsonl": lines, ".csv": "column1\n", ".tsv": "column1\n",
		".xlsx": "PK", ".parquet": "PAR1", ".xls": refused, ".xlsm": refused, ".ods": refused, ".feather": refused, ".sqlite": refused, ".xml": refused, ".tar": refused}
	extensions := slices.Sorted(maps.Keys(beginnings))
	rapid.Check(t, func(r *rapid.T) {
		extension := rapid.SampledFrom(extensions).Draw(r, "extension")
		packing := rapid.SampledFrom([]string{"", "", ".gz", ".zst", ".zstd", ".bz2", ".xz", ".zip"}).Draw(r, "packing")
		name := rapid.SampledFrom([]string{"out", "a.csv.old"}).Draw(r, "stem") + extension + packing
		if rapid.Bool().Draw(r, "upper") {
			name = strings.ToUpper(name)
		}
		want, args := beginnings[extension], []string{"map", "--call", "F", "--out", name, "f.go"}
		if want == refused || packing == ".bz2" || packing == ".xz" || packing == ".zip" || packing != "" && want[0] == 'P' {
			if got := farmCommand(t.Context(), t, nil, `"a"`, args...); got.code != exitUsage || !strings.Contains(got.err, name) || fileExists(name) {
				r.Fatalf("%+v", got)
			}
			return
		}
		farmCommand(t.Context(), t, f, "\"a\"\n\"b\"\n", args...).check(t, 0, "", "")
		content, err := io.Reader(strings.NewReader(readFile(t, name))), error(nil)
		switch packing {
		case ".gz":
			content, err = gzip.NewReader(content)
		case ".zst", ".zstd":
			content, err = zstd.NewReader(content, zstd.WithDecoderConcurrency(1))
		}
		if err != nil {
			r.Fatal(err)
		}
		if got, err := io.ReadAll(content); err != nil || !bytes.HasPrefix(got, []byte(want)) {
			r.Fatalf("%.40q, %v", got, err)
		}
		if got := farmCommand(t.Context(), t, nil, "", "map", "--preview", "--in", name, "--call", "G", "g.go"); got.out != lines+`["b"]`+"\n" {
			r.Fatalf("read again: %+v", got)
		}
	})
}

func TestOtherNamesThatAreRefused(t *testing.T) {
	tier.Nightly(t)
	enterFolder(t, map[string]string{"f.go": sameValue, "many": strings.Repeat("1\n", tablefile.MaxSheetRows+1)})
	for command, code := range map[string]int{
		"ns export a a.csv": exitUsage, "ns export a a.XLSX": exitUsage, "ns export a a.farm.gz": exitUsage,
		"map --call F -o {{.}} --out a.xlsx f.go": exitUsage, "map --call F --in many --out a.xlsx f.go": exitRefused,
	} {
		if r := farmCommand(t.Context(), t, nil, "1", strings.Fields(command)...); r.code != code || !strings.Contains(r.err, " a.") {
			t.Errorf("%s: %+v", command, r)
		}
	}
	for _, name := range []string{"-", "a", "a.farm", "a.json", "a.bin"} {
		f := newFakeFarm(t)
		f.vars["a"] = map[string]string{}
		if r := farmCommand(t.Context(), t, f, "", "ns", "export", "a", name); r.code != 0 {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

// farm names the values that a table changes, and keeps a job whose results do not fit a sheet.
func TestTablesOnARealFarm(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	dir := t.TempDir()
	startFarm(t, dir)
	program := `import "strings"
func F(v int) any { return []any{"=1+1", -5, uint64(1<<63), strings.Repeat("x", 40000)}[v] }
type result struct{ n int }
type Fault struct{}
func (*Fault) Error() string { return "fault" }
func OwnError(n int) (int, *Fault) { return n, nil }
func PlainError(n int) (int, error) { return n, nil }
func Hidden(n int) result { return result{n} }
func Any(n int) any { return result{n} }`
	if err := os.WriteFile(filepath.Join(dir, "f.go"), []byte(program), 0o600); err != nil {
		t.Fatal(err)
	}
	run := func(stdin, command string, code int, says string) commandResult {
		t.Helper()
		r := runProcess(t, dir, stdin, strings.Fields(command)...)
		if r.code != code || !strings.Contains(r.err, says) || says == "" && r.err != "" {
			t.Errorf("%s: %.300v, want code %d and %q", command, r, code, says)
		}
		return r
	}
	run("0\n1\n", "map --id j --call F --out safe.csv f.go", 0, "safe.csv: farm put ' into 1 text")
	run("", "job results --raw-csv --out raw.csv j", 0, "")
	if safe, raw := readFile(t, filepath.Join(dir, "safe.csv")), readFile(t, filepath.Join(dir, "raw.csv")); safe != "value\n'=1+1\n-5\n" || raw != "value\n=1+1\n-5\n" {
		t.Errorf("%q and %q", safe, raw)
	}
	run("0\n9\n2\n", "map --call F --max-failures 1 --retries 0 --out a.xlsx f.go", exitFailed, "a.xlsx: farm wrote 1 number in \"value\" as text")
	run("3\n", "map --id long --call F --out a.xlsx f.go", exitRefused, `"farm job results --out FILE long"`)
	if r := run("", "map --preview --in a.xlsx", 0, "workbook"); r.out != "\"=1+1\"\nnull\n9223372036854775808\n" {
		t.Errorf("the workbook has %q", r.out)
	}
	run("", "job results --out a.parquet long", 0, "")
	if r := run("", "map --preview --in a.parquet", 0, "Parquet"); len(r.out) != 40003 {
		t.Errorf("the Parquet file has %d bytes", len(r.out))
	}
	run("1\n", "map --id h --call Hidden f.go", exitUsage, "result has no exported field")
	run("1\n", "map --id h --call Any f.go", 0, "export their fields")
	run("", "job results h", 0, "export their fields")
	if r := run("1\n2\n", "map --call OwnError f.go", 0, "OwnError returns *Fault, which counts as its error"); r.out != "1\n2\n" || strings.Count(r.err, "\n") != 1 {
		t.Errorf("%.300v, want two numbers and one message", r)
	}
	run("1\n", "map --call PlainError f.go", 0, "")
	run("1\n", "map --call Any --out a.csv f.go", 0, "export their fields")
}
