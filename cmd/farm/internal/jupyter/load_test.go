package jupyter

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"farm/tasks"
)

func (c *client) write(name, content string) {
	check(c.t, os.WriteFile(filepath.Join(c.dir, name), []byte(content), 0o600))
}

func TestLoadInfersAType(t *testing.T) {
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
	c.fails("%load other cut.csv", "may be incomplete")
	c.fails("other", "undefined: other")
}

func TestMagicsDeclareAsCellsDo(t *testing.T) {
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
	c := open(t)
	c.run(`type Item struct { Price float64; Code, Day string; Raw []byte; Sizes []float64; None *int }
items := []Item{{5, "250.0", "2024-01-31", []byte{0xff, 0}, []float64{1}, nil}, {2, "250.00", "2024-02-01", nil, nil, nil}}
%save items items.parquet
%save items items.xlsx`)
	c.run("%load rows items.parquet", "Price float64", "Code  string", "Day   time.Time", "Raw   []byte", "Sizes []float64", "None  *int",
		`column "Code", the file stores values such as "250.0" as text, and numbers would lose`, `column "Day", the file stores`)
	c.shows(`rows[0].Price/2 == 2.5 && rows[1].Code == "250.00" && string(rows[0].Raw) == "\xff\x00"`, "true")
	c.run("%load rows items.xlsx\nrows[1].Code", `"250.00"`)
}

func TestLoadKeepsStoredValuesOrNamesTheirColumn(t *testing.T) {
	c := open(t)
	c.run(`items := []struct{ Mass, Debt float64; Hash uint64; Note *string }{{5.972e24, 2e16, 1<<64 - 1, nil}, {0.5, 0.5, 1, new(string)}}
%save items items.parquet
%save items items.xlsx`)
	c.run("%load rows items.parquet", `column "Hash", neither int nor float64`, `column "Note", null becomes an empty text`)
	c.run("%load rows items.xlsx")
	c.shows("rows[0].Mass == 5.972e24 && rows[0].Debt == 2e16 && rows[1].Debt == 0.5", "true")
	c.shows("var kept []struct{ Note *string }\n%load kept items.parquet\nkept[0].Note == nil && *kept[1].Note == ``", "true")
}

// Notebooks of releases rely on these types, which lose nothing.
func TestLoadKeepsTheTypesOfReleases(t *testing.T) {
	c := open(t)
	c.run(`import "time"
items := []struct{ N, Price, Day, Choices, US string }{{"12", "1.50", "2024-01-31", "2,3", "2/4/2012"}, {"7", "2.25", "2024-02-01", "1", "4/13/2012"}}`)
	for _, file := range []string{"a.parquet", "a.xlsx", "a.csv"} {
		c.run("%save items " + file)
		c.run("%load rows "+file, "Choices string", "--dates month-first reads")
		c.shows(`day, _ := time.Parse("1/2/2006", rows[0].US)
rows[0].N+1 == 13 && rows[0].Price*2 == 3 && rows[0].Day.Day() == 31 && day.Day() == 4`, "true")
	}
	c.run("%load rows a.xlsx", `columns "N", "Price", "Day", the file stores values such as "12" as text, and farm converts them`)
	c.shows("var dates []struct{ US time.Time }\n%load dates a.csv\ndates[0].US.Day()", "4")
}

func TestLoadWithAnOrderOfDates(t *testing.T) {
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
	c := open(t)
	c.write("lines.json", "{\"temp\":12,\"at\":\"2024-01-30 18:00:00\"}\n{\"temp\":null,\"at\":\"2024-01-31\"}\n")
	c.run("%load found lines.json\nlen(found)", "Temp *int", "\n2")
	c.write("gaps.jsonl", `{"a":-999,"b":"NA","c":"NA"} {"a":1,"b":2.5,"c":"x"}`)
	c.run("%load --missing -999 --missing NA gaps gaps.jsonl", "A *int", "B *float64", "C string")
	c.shows(`gaps[0].A == nil && gaps[0].B == nil && gaps[0].C == "NA" && *gaps[1].B == 2.5`, "true")
	c.run("import \"time\"\nvar rows []struct{ Temp float64; At time.Time }\n%load rows lines.json\nrows[1].At.Day()", `line 2 has null at "temp"`, "31")
}

// The names of the columns make the JSON of the rows larger than the farm accepts.
func TestLoadLargeTable(t *testing.T) {
	c := open(t)
	name := strings.Repeat("n", 1000)
	rows := tasks.MaxSetBytes/len(name) + 1
	c.write("large.csv", name+",last\n"+strings.Repeat("1,2\n", rows-1)+"1,7\n")
	c.run("%load rows large.csv")
	c.shows("len(rows) * rows[len(rows)-1].Last", fmt.Sprint(7*rows))
}

func TestDisplaysUseStringAndTheOrderOfNumbers(t *testing.T) {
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
	c := open(t)
	c.write("t.csv", "name,n\na,1\n")
	const asMap = `rows[0].(map[string]any)["name"]`
	c.run("%load rows t.csv")
	c.fails(asMap, `write "var rows []any" before %load`)
	c.shows("var rows []any\n%load rows t.csv\n"+asMap, `"a"`)
}

func TestNotebookNamesAClosureThatKeepsAParameter(t *testing.T) {
	c := open(t)
	c.run("rate := 0.25")
	c.run("price := func(x float64) float64 { return x * (1 + rate) }")
	c.run("rate := 0.5", "a new rate", "in price keeps the earlier one")
}
