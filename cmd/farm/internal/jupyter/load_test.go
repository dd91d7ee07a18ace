package jupyter

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

func (c *client) write(name, content string) {
	check(c.t, os.WriteFile(filepath.Join(c.dir, name), []byte(content), 0o600))
}

func TestLoadInfersAType(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.write("sales.csv", "at,zip,unit price,Count\n2024-01-01T00:00:00Z,01067,2.5,1\n2024-01-05T00:00:00Z,10115,,3\n")
	const declaration = "import \"time\"\ntype salesRow struct {\n\tAt        time.Time `json:\"at\"`\n\tZip       string    `json:\"zip\"`\n" +
		"\tUnitPrice *float64  `json:\"unit price\"`\n\tCount     int\n}\nvar sales []salesRow"
	contains(t, c.run("%load sales sales.csv\n%plot line sales.at sales.Count", declaration).form("image/svg+xml"), ">2024-01-03<")
	c.shows("func total() float64 { return *sales[0].UnitPrice * float64(sales[1].Count) }\ntotal()", "7.5")
	c.shows("%load sales sales.csv", declaration)

	// An inferred type follows the file, also in a new kernel. A declared one stays.
	c.write("more.csv", "n\n1\nNA\n")
	c.run("%load more more.csv", "N string", `--missing "NA"`)
	c.reopen()
	c.run("%load --missing NA more more.csv\n*more[0].N + 1", "type moreRow struct", "N *int", "\n2")
	c.run("var more []map[string]string")
	c.shows("%load --header 1 more more.csv\nmore[1][\"n\"]", `"NA"`)

	c.write("names.json", `[{"when": "2024-01-01T00:00:00Z", "id": "12", "tags": ["a"]}]`)
	c.run("%reset\ntime, namesRow := 1, 2\n%load names names.json\nnames[0].Id + names[0].Tags[0]", `import time2 "time"`, "var names []namesRow2", `"12a"`)
	c.write("lines.txt", "1\n2.5\n")
	c.run("%load lines lines.txt\n%plot hist lines", "var lines []float64")

	c.fails("%load other sale.csv", "there is no file sale.csv in the folder ", "; did you mean sales.csv?")
	c.write("bad.csv", "a,b\n\"1,234\",x\n")
	c.run("%load unsure bad.csv", "A string", "--decimal")
	c.write("cut.csv", "a,b\n1,2\n3")
	c.fails("%load other cut.csv", "short=keep")
	c.fails("other", "undefined: other")
}

func TestMagicsDeclareAsCellsDo(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.write("birds.csv", "name,mass\na,3750\nb,NA\n")
	c.run("%load birds birds.csv\nfunc weighed(b birdsRow) bool { return b.Mass != \"NA\" }")
	c.run("%load --missing NA birds birds.csv", "Removed what no longer fits this cell: weighed")
	c.shows("func weighed(b birdsRow) bool { return b.Mass != nil }\nweighed(birds[1])", "false")

	c.run("%remove birds")
	c.run("%load --missing NA birds birds.csv\nweighed(birds[0])", "var birds []birdsRow\n", "true")

	c.run("out := []string{}\nfunc first() string { return out[0] }")
	c.run("%map out = weighed birds", "Removed what no longer fits this cell: first")
}

func TestLoadTakesStoredTypes(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.run(`type Item struct { Price float64; Code, Day string; Raw []byte; Sizes []float64; None *int }
items := []Item{{5, "250.0", "2024-01-31", []byte{0xff, 0}, []float64{1}, nil}, {2, "250.00", "2024-02-01", nil, nil, nil}}
%save items items.parquet
%save items items.xlsx`)
	c.run("%load rows items.parquet", "Price float64", "Code  string", "Day   time.Time", "Raw   []byte", "Sizes []float64", "None  *int",
		`column "Code", the file stores numbers such as "250.0" as text`)
	c.shows(`rows[0].Price/2 == 2.5 && rows[1].Code == "250.00" && string(rows[0].Raw) == "\xff\x00"`, "true")
	c.run("%load rows items.xlsx\nrows[1].Code", `"250.00"`)
}

func TestLoadKeepsStoredValuesOrNamesTheirColumn(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.run(`items := []struct{ Mass, Debt float64; Hash uint64; Note *string }{{5.972e24, 2e16, 1<<64 - 1, nil}, {0.5, 0.5, 1, new(string)}}
%save items items.parquet
%save items items.xlsx`)
	c.run("%load rows items.parquet", `column "Hash", neither int nor float64`, `column "Note", null becomes an empty text`)
	c.run("%load rows items.xlsx")
	c.shows("rows[0].Mass == 5.972e24 && rows[0].Debt == 2e16 && rows[1].Debt == 0.5", "true")
	c.shows("var kept []struct{ Note *string }\n%load kept items.parquet\nkept[0].Note == nil && *kept[1].Note == ``", "true")
}

func TestLoadKeepsCodesAsText(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.run(`items := []struct{ N, Version, Choices, US string }{{"12", "3.1", "2,3", "2/4/2012"}, {"7", "3.10", "1", "4/13/2012"}}`)
	for file, n := range map[string]string{"a.parquet": `"12"`, "a.xlsx": `"12"`, "a.csv": "12"} {
		name := strings.TrimPrefix(file, "a.")
		c.run(fmt.Sprintf("%%save items %s\n%%load %s %[1]s\nrow := %[2]s[0]", file, name))
		c.shows(`row.N == `+n+` && row.Version == "3.1" && row.Choices == "2,3" && row.US.Day() == 4`, "true")
	}
}

func TestLoadKeepsTheEarlierTypes(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.write("jan.csv", "zip,price,at\n01067,2.5,2024-01-31\n01069,,2024-01-31\n")
	c.write("feb.csv", "zip,price,at\n10115,3,2024-02-29\n")
	c.write("none.csv", "zip,price,at\n")
	c.run("%load s jan.csv\n%load s none.csv")
	c.run("%load s feb.csv", `column "zip", the values stay text`)
	c.shows(`s[0].Zip == "10115" && *s[0].Price/2 == 1.5`, "true")
	c.write("jan.txt", "2.5\n1\n")
	c.write("feb.txt", "5\n1\n")
	c.run("%load xs jan.txt\n%load xs feb.txt")
	c.shows("xs[0] / 2", "2.5")
	c.run("%load ns feb.txt\n%load ns jan.txt", "ns has changed from []int to []float64")
}

func TestLoadWithAnOrderOfDates(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.write("months.csv", "day,n\n1/2/2024,5\n1/3/2024,6\n")
	c.write("months.json", `[{"day":"1/2/2024"},{"day":null}]`)
	c.run("%load rows months.csv", "Day string", "--dates day-first or --dates month-first")
	c.run("%load --dates day-first rows months.csv", "Day time.Time")
	c.shows("rows[1].Day.YearDay()", "61")
	c.run("%load --dates month-first rows months.json", "Day *time.Time")
	c.shows("rows[0].Day.YearDay()", "2")
}

func TestLoadReadsJSONAsMapDoes(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.write("lines.json", "{\"temp\":12,\"at\":\"2024-01-30 18:00:00\"}\n{\"temp\":null,\"at\":\"2024-01-31\"}\n")
	c.run("%load found lines.json\nlen(found)", "Temp *int", "\n2")
	c.write("gaps.jsonl", `{"a":-999,"b":"NA","c":"NA"} {"a":1,"b":2.5,"c":"x"}`)
	c.run("%load --missing -999 --missing NA gaps gaps.jsonl", "A *int", "B *float64", "C string")
	c.shows(`gaps[0].A == nil && gaps[0].B == nil && gaps[0].C == "NA" && *gaps[1].B == 2.5`, "true")
	c.run("import \"time\"\nvar rows []struct{ Temp float64; At time.Time }\n%load --zero temp rows lines.json\nrows[1].At.Day()", "31")
	c.fails("%load rows lines.json", `line 2 has null at "temp"`)
}

// The oracle is Go's assignment: slices and elements keep the old rows, and pointers and closures
// follow the variable.
func TestLoadAssignsAsACellDoes(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.write("jan.csv", "id,price\n1,2.5\n2,\n")
	c.write("feb.csv", "id,price\n3,4.5\n4,\n")
	c.write("jan.json", `{"a": 1}`)
	c.write("feb.json", `{"b": 2}`)
	c.write("bad.json", `[{"id": "x"}]`)
	for engine, id := range map[string]string{"vm": "id := func()", "yaegi": "func id()"} { // yaegi keeps no closures
		ns := "assign-" + tasks.NewID()
		must(sharedFarm(t).Run(t.Context(), tasks.Task{Namespace: ns, Engine: engine, Source: "rowsNext := 7"}))(t)
		c.run("%ns " + ns)
		for _, declaration := range []string{"", "var rows []struct{ Id int; Price *float64 }\nvar counts map[string]int\n"} {
			c.run(declaration + "%load rows jan.csv\n%load counts jan.json")
			c.run("top, first, whole, old := rows[:1], &rows[0], &rows, counts\n" + id + " int { return rows[0].Id }")
			c.run("%load rows feb.csv\n%load counts feb.json")
			const state = "[]int{top[0].Id, first.Id, pointed[0].Id, id(), rows[1].Id, old[`a`], len(counts), counts[`b`], rowsNext}"
			c.shows(`import "fmt"`+"\npointed := *whole\nfmt.Sprint("+state+")", `"[1 1 3 3 4 1 1 2 7]"`)
		}
		c.fails("%load rows bad.json")
		c.shows("rows[0].Id", "3")
		if who := c.run("%who").text(); strings.Contains(who, nextSuffix) {
			t.Errorf("a temporary variable remains:\n%s", who)
		}
		c.run("%load rows jan.csv")
		c.run("%undo", "Took back the change of ")
		c.shows("rows[0].Id", "3")
	}
}

func TestTwoKernelsLoadOneVariable(t *testing.T) {
	tier.Nightly(t)
	kernels, ns := []*client{open(t), open(t)}, "two-"+tasks.NewID()
	for _, c := range kernels {
		c.write("rows.csv", "n\n1\n2\n")
		c.run("%ns " + ns)
	}
	kernels[0].run("var rows []struct{ N int }\nwhole := &rows")
	const rounds = 10
	var cells [rounds][]string
	for i := range cells {
		for _, c := range kernels {
			cells[i] = append(cells[i], c.submit("%load rows rows.csv\nlen(*whole) == 2"))
		}
	}
	for _, round := range cells {
		for i, c := range kernels {
			c.ends(round[i], "ok", "true")
		}
	}
}

func TestFailedLoadLeavesTheOldTypeAndValue(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.write("good.json", `[{"n": 1}]`)
	const depth = 9999 // the deepest record that a file can have, which leaves no level for the list around it
	c.write("deep.jsonl", `{"n":`+strings.Repeat("[", depth)+strings.Repeat("]", depth)+"}")
	c.run("%load rows good.json\nfunc twice() int { return 2 * rows[0].N }")
	if said := c.fails("%load rows deep.jsonl", "does not fit").text(); strings.Contains(said, "Removed") {
		t.Errorf("nothing is removed, but the cell says %s", said)
	}
	c.shows("twice()", "2")
	c.run("%load rows good.json", "type rowsRow struct")
}

func TestLoadKeepsATypeThatTheUserHasDeclared(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.write("jan.csv", "Price\n2.5\n")
	c.write("feb.csv", "Price\n5\n")
	const half, inferred = "%load s feb.csv\ns[0].Price / 2", "var s []sRow" // %load prints only a type that it infers
	for _, declaration := range []string{"type sRow struct { Price float64 }", "var s []sRow", "s := []sRow{}"} {
		c.run("%reset\n%load s jan.csv")
		c.run(declaration)
		c.shows(half, "2.5")
	}
	c.run("%reset\n%load s jan.csv")
	c.run("type sRow struct { Price float64 }\nvar s []sRow")
	c.reopen()
	c.run("n := 1")
	c.run("%undo")
	c.shows(half, "2.5")
	c.run("%undo")
	c.run("%undo") // the declaration
	c.run(half, inferred)

	// The type that %undo brings back is an inferred one, and a cell that only uses it declares
	// nothing.
	c.run("%undo")
	c.run("s := s[:1]\nfunc f() { var s []sRow; _ = s }")
	c.fails("var s []sRow\npanic(1)")
	c.run(half, inferred)

	c.run("%reset\n%load s jan.csv\ntype sRow struct { Price float64 }\n%remove s")
	c.run("%load s feb.csv\nsRow{5}.Price / 2", "var s []sRow2", "2.5")
}

func TestLoadKeepsTheNameOfRowsAfterAnEmptyFile(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.write("full.csv", "n\n1\n")
	c.write("empty.csv", "n\n")
	c.run("%load s full.csv\n%load s empty.csv")
	c.run("%load s full.csv", "type sRow struct")
}

func TestTypedNames(t *testing.T) {
	for code, want := range map[string]string{
		"import \"time\"\ntype (\n\tA int // a\n\tB struct{ C time.Time }\n)\nvar x, y []A": "A B x y",
		"a, b := []int{1}, f(); var c, d = 1, make([]int, 2); e := []int(nil) // e":         "a d e",
		"a := a[1:]\nb = []int{}\nvar c, d = f()":                                           "",
		"func f() { var a int }\nfor b := []int{}; ; { type T int }\ns := `\nvar c int\n`":  "",
	} {
		if got := strings.Join(typedNames(code), " "); got != want {
			t.Errorf("%q has the names %q, want %q", code, got, want)
		}
	}
}

func TestLoadKeepsTheFieldsOfColumns(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.write("jan.csv", "Change ($),Change (%)\n100,5\n")
	c.write("feb.csv", "Change (%),Change ($)\n6,200\n")
	c.write("mar.csv", "Change (%),Change (€)\n7,300\n")
	c.run("%load s jan.csv\njan := s")
	c.run("%load s feb.csv", `Change2 is the column "Change (%)"`)
	c.shows("jan[0].Change + s[0].Change", "300")
	c.run("%load s mar.csv", `the field Change has changed from the column "Change ($)" to "Change (€)"`)
}

func TestLoadReadsFilesOfOneArray(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.write("a.jsonl", `[{"n":1},{"n":2}]`+"\n")
	c.write("b.json", "[\n{\"n\":3}\n]\n")
	c.write("pairs.jsonl", `[["n",1],["m",2]]`+"\n")
	c.run("var rows []struct{ N int }\nvar maps []map[string]int\nvar lists [][]struct{ N int }")
	c.run("%load rows a.jsonl\nrows[1].N == 2", "its elements are the records", "true")
	c.run("%load rows a.jsonl b.json\nrows[2].N == 3", "true")
	c.run("%load maps a.jsonl\nmaps[1][`n`] == 2", "true")
	c.shows("%load maps pairs.jsonl\nmaps[0][`m`]", "2")
	c.shows("%load lists a.jsonl\nlists[0][1].N", "2")
}

// The names of the columns make the JSON of the rows larger than the farm accepts.
func TestLoadLargeTable(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	name := strings.Repeat("n", 1000)
	rows := tasks.MaxSetBytes/len(name) + 1
	c.write("large.csv", name+",last\n"+strings.Repeat("1,2\n", rows-1)+"1,7\n")
	c.write("small.csv", name+",last\n1,2\n")
	c.run("%load rows small.csv\nold := rows")
	c.run("%load rows large.csv")
	c.shows("len(old)", "1")
	c.shows("len(rows) * rows[len(rows)-1].Last", fmt.Sprint(7*rows))
}

func TestDisplaysUseStringAndTheOrderOfNumbers(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.run(`import "time"
type Size int
func (s Size) String() string { return []string{"small", "medium", "large"}[s] }
type Shirt struct{ Size Size; Sold int }
shirts := []Shirt{{2, 5}, {0, 7}}
byMonth, byHour := map[time.Month]int{10: 1, 2: 2, 1: 3}, map[int]int{10: 1, 9: 2, 11: 3}`)
	c.shows("90 * time.Second", "1m30s")
	c.shows("shirts", "    Size  Sold\n0  large     5\n1  small     7")
	c.shows("byHour", "    value\n 9      2\n10      1\n11      3")
	for arguments, want := range map[string][]string{
		"byHour": {"9", "10", "11"}, "byMonth": {"January", "February", "October"}, "shirts.Size shirts.Sold": {"large", "small"},
	} {
		var labels []string
		for _, m := range regexp.MustCompile(`>(\w+)</text>`).FindAllStringSubmatch(c.run("%plot bar "+arguments).form("image/svg+xml"), -1) {
			if slices.Contains(want, m[1]) {
				labels = append(labels, m[1])
			}
		}
		if !slices.Equal(labels, want) {
			t.Errorf("%s has the labels %q, want %q", arguments, labels, want)
		}
	}
	c.run("n := 1")
	c.run("%plot bar byMonth")
	c.run("%undo", "Took back the change of n.")
}

func TestCellThatNeedsMapsGetsARemedy(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.write("t.csv", "name,n\na,1\n")
	const asMap = `rows[0].(map[string]any)["name"]`
	c.run("%load rows t.csv")
	c.fails(asMap, `write "var rows []any" before %load`)
	c.shows("var rows []any\n%load rows t.csv\n"+asMap, `"a"`)
}

func TestNotebookNamesAClosureThatKeepsAParameter(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.run("rate := 0.25")
	c.run("price := func(x float64) float64 { return x * (1 + rate) }")
	c.run("rate := 0.5", "a new rate", "in price keeps the earlier one")
}
