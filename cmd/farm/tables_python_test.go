package main

import (
	"context"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
)

// tableFunctions is a cell whose results have many types.
const tableFunctions = `import (
	"fmt"
	"time"
)

type Item struct {
	Name string
	Qty  int32
}

type Row struct {
	ID    int
	Price float64
	Note  *string
	At    time.Time
	Items []Item
	Sizes map[string]float32
	Raw   []byte
}

func Make(n int) Row {
	if n == 0 {
		return Row{}
	}
	note := "3.10"
	return Row{n, float64(n) / 2, &note, time.Date(2024, 1, 31, 18, 0, n, 5e8, time.UTC), []Item{{"a", 1}, {"b", 2}}, map[string]float32{"s": 0.5}, []byte{0xff, 0}}
}

type Timed struct {
	Row  Row
	Took []time.Duration
	Odd  map[uint8]bool
	Any  any
}

func Time(n int) Timed {
	return Timed{Make(n), []time.Duration{90 * time.Second}, map[uint8]bool{7: true}, []int{n}}
}

func Count(n int) map[string]int {
	if n == 1 {
		return map[string]int{"a": 1}
	}
	return map[string]int{"a": n, "b": n * n}
}

func Show(r Row) string {
	return fmt.Sprint(r.ID, r.Price, " ", *r.Note, " ", r.At.UTC().Format(time.RFC3339Nano), " ", r.Items, r.Sizes, r.Raw)
}
`

// Other programs read the types and values that farm wrote, and farm reads theirs. The script has
// their side.
func TestTablesWithPython(t *testing.T) {
	tier.Nightly(t)
	tier.Need(t, "Python's libraries for tables", exec.Command("python3", "-c", "import pyarrow, pandas, duckdb, openpyxl").Run())
	script, err := filepath.Abs("testdata/tables.py")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	startFarm(t, dir)
	writeTree(t, dir, map[string]string{"f.go": tableFunctions})
	run := func(stdin, command string) string {
		t.Helper()
		r := runProcess(t, dir, stdin, strings.Fields(command)...)
		if r.code != 0 {
			t.Fatalf("%s: %+v", command, r)
		}
		return r.out
	}
	run("2\n0\n", "map --id whole --call Make --out day1.parquet f.go")
	run("1\n", "map --call Make --out day2.parquet f.go")
	run("", "map --call Make --out day3.parquet f.go")
	run("", "job results --out later.parquet whole")
	run("", "job results --with-inputs --out inputs.parquet whole")
	run("", "job results --out later.xlsx whole")
	run("2\n", "map --call Time --out timed.parquet f.go")
	run("", "run --id echo --grid n=3.10,7 --out echo.xlsx -- echo {n}")
	run("", "job results --out echo.parquet echo")
	run("", "run --id numbers --grid n=9,2.0,0.25 --out numbers.xlsx -- echo {n}")
	run("", "job results --out numbers.parquet numbers")
	run("1\n2\n", "map --call Count --out counts.parquet f.go")

	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	python := exec.CommandContext(ctx, "python3", script)
	python.Dir = dir
	if out, err := python.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	const plain, nested = `"1 0.5 3.10 2024-01-31T18:00:01.5Z `, `[{a 1} {b 2}] map[s:0.5] [255 0]"` + "\n"
	for _, file := range []string{"pyarrow.parquet", "pandas.parquet", "duckdb.parquet"} {
		if got := run("", "map --call Show --in "+file+" f.go"); got != plain+nested {
			t.Errorf("%s: %swant %s", file, got, plain+nested)
		}
	}
	const zeros = `[] map[] []"` + "\n" // the workbooks lack the nested columns
	for _, file := range []string{"openpyxl.xlsx", "pandas.xlsx"} {
		if got := run("", "map --call Show --zero Items,Sizes,Raw --in "+file+" f.go"); got != plain+zeros {
			t.Errorf("%s: %swant %s", file, got, plain+zeros)
		}
	}
}
