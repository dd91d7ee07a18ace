package jupyter

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
)

// pandas writes awkward tables in each format. They pass "farm map", and %load and %save, and
// DuckDB reads the results. Each value is the same, or farm has named its column.
func TestRoundTripsWithPython(t *testing.T) {
	tier.Nightly(t)
	tier.Need(t, "Python's libraries for tables", exec.Command("python3", "-c", "import pyarrow, pandas, duckdb, openpyxl").Run())
	c := open(t)
	var tables []string
	for seed := range seeds.Range(2, 6) {
		tables = append(tables, fmt.Sprint(seed))
	}
	command := func(name string, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Dir, cmd.Env = c.dir, slices.Concat(os.Environ(), c.env)
		return cmd
	}
	python := func(verb string) {
		script := must(filepath.Abs("testdata/round_trip.py"))(t)
		if out, err := command("python3", append([]string{script, verb}, tables...)...).CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	load := func(file, way, flags string) {
		o := c.outcome(c.submit(fmt.Sprintf("%%load %s rows %s\n%%save rows %[2]s.%s.parquet", flags, file, way)))
		o.outputs = slices.DeleteFunc(o.outputs, func(m message) bool { return m.Name == "stdout" }) // the declaration names every column
		c.write(file+"."+way+".txt", o.text())
	}
	python("write")
	for _, table := range tables {
		for _, extension := range []string{".csv", ".json", ".jsonl", ".xlsx", ".parquet"} {
			file := table + extension
			// The script decides whether a missing result is a fault.
			said, _ := command(must(binary())(t), "map", "--call", "Same", "--in", file, "--out", file+".map.parquet", table+".go").CombinedOutput()
			c.write(file+".map.txt", string(said))

			// A column keeps the type of the last load, and unrelated tables share names of columns.
			c.run("%reset")
			load(file, "load", "")
			load(file, "dates", "--dates "+string(must(os.ReadFile(filepath.Join(c.dir, table+".order")))(t)))
		}
	}
	python("compare")
}
