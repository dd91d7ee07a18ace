package jupyter

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/namespace"
	"farm/internal/tables/records"
	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

const savedDeclarations = `import ("errors"; "fmt"; "io"; "math"; "math/big"; "strconv"; "time")
type Color int
func (c Color) String() string { return "color " + strconv.Itoa(int(c)) }
type Grade int
func (g Grade) MarshalText() ([]byte, error) { return []byte("grade " + strconv.Itoa(int(g))), nil }
type Fault struct{ code int }
func (f *Fault) Error() string { return "fault " + strconv.Itoa(f.code) }
type Point struct{ X, Y int }
type Half struct{ Open, closed int }
type Stamp struct{ time.Time; Who string }
func ptr(n int) *int { return &n }
var _, _, _, _, _ = errors.New, fmt.Sprint, io.EOF, math.Pi, big.NewInt`

// savedKind is a type of a column with some values.
type savedKind struct {
	typ    string
	values []string
	zero   string   // the cell for the first value, which is zero, if a table needs one
	texts  []string // cells that stand for values whose private fields a display can show
	named  bool     // a message can name the column
	onlyVM bool     // the JSON comes from a method, which only a cell can call
}

var savedKinds = []savedKind{
	{typ: "int", values: []string{"0", "-4"}, zero: "0"},
	{typ: "bool", values: []string{"false", "true"}, zero: "false"},
	{typ: "float64", values: []string{"0", "2.5", "math.NaN()", "math.Inf(-1)"}, zero: "0"},
	{typ: "complex128", values: []string{"0", "1+2i"}, zero: "(0+0i)"},
	{typ: "string", values: []string{`""`, `"a, \"b\""`}},
	{typ: "*int", values: []string{"nil", "ptr(0)"}},
	{typ: "[]int", values: []string{"nil", "[]int{}", "[]int{0}"}},
	{typ: "[]byte", values: []string{"nil", "[]byte{0, 255}"}},
	{typ: "[2]byte", values: []string{"[2]byte{1, 255}"}},
	{typ: "error", values: []string{"nil", `errors.New("boom")`, "io.EOF", `fmt.Errorf("in: %w", io.EOF)`}},
	{typ: "[]error", values: []string{`[]error{nil, errors.New("inner")}`}},
	{typ: "*big.Int", values: []string{"nil", "new(big.Int).Lsh(big.NewInt(1), 80)"}},
	{typ: "big.Int", values: []string{"*big.NewInt(7)"}},
	{typ: "*big.Float", values: []string{"big.NewFloat(1.5)"}},
	{typ: "time.Time", values: []string{`time.Date(2024, 1, 2, 3, 4, 5, 6, time.FixedZone("", 3600))`}},
	{typ: "map[Point]int", values: []string{"map[Point]int{{1, 2}: 3}"}},
	{typ: "map[float64]map[bool]int", values: []string{"map[float64]map[bool]int{1.5: {true: 0}}"}},
	{typ: "any", values: []string{"nil", "0", `errors.New("held")`, "Point{1, 2}", "*big.NewInt(8)"}},
	{typ: "any", values: []string{"Half{1, 2}", "[]any{&Half{3, 4}}", "time.Second", "time.March"}, named: true},
	{typ: "Point", values: []string{"Point{}", "Point{1, 0}"}, zero: `{"X":0,"Y":0}`, named: true},
	{typ: "map[string]Half", values: []string{`map[string]Half{"a": {1, 2}}`}, named: true},
	{typ: "time.Duration", values: []string{"0", "90 * time.Second"}, zero: "0s", named: true},
	{typ: "*time.Location", values: []string{"time.UTC", `time.FixedZone("X", 60)`}, texts: []string{"time.UTC", "+00:01 X"}, named: true},
	{typ: "Stamp", values: []string{`Stamp{time.Unix(5, 0).UTC(), "me"}`}, named: true},
	{typ: "Color", values: []string{"0", "2"}, zero: "0", named: true},
	{typ: "Grade", values: []string{"0", "3"}, zero: "grade 0", named: true, onlyVM: true},
	{typ: "error", values: []string{"&Fault{4}", "errors.Join(io.EOF)"}, texts: []string{"fault 4", "EOF"}, onlyVM: true},
}

// savedColumn is a field of a generated table.
type savedColumn struct {
	savedKind
	name, option string
	chosen       []int // for each row, the position of its value
	mayLoseZero  bool  // the file may lack its omitted zeros, with a warning
}

const savedRowCount = 3

// generateSaved returns a cell that declares the variable rows, and the columns of that table.
func generateSaved(random *rand.Rand, engine, rowType string) (source string, columns []savedColumn) {
	var fields []string
	rows := make([]string, savedRowCount)
	for len(columns) < 6 {
		c := savedColumn{savedKind: savedKinds[random.IntN(len(savedKinds))], option: []string{"", "", ",omitempty", ",omitzero"}[random.IntN(4)]}
		if c.onlyVM && engine != namespace.EngineVM {
			continue
		}
		c.name = fmt.Sprintf("Col%d", len(columns))
		if len(columns) > 0 && random.IntN(8) == 0 {
			c.name, c.option, c.named = strings.ToLower(c.name), "", true
		}
		for i := range rows {
			c.chosen = append(c.chosen, random.IntN(len(c.values)))
			rows[i] += c.values[c.chosen[i]] + ", "
		}
		columns, fields = append(columns, c), append(fields, fmt.Sprintf("%s %s `json:%q`", c.name, c.typ, c.option))
	}
	form := [][2]string{{rowType, ""}, {"*" + rowType, "&"}, {"any", ""}}[random.IntN(3)]
	for i := range rows {
		rows[i] = form[1] + rowType + "{" + rows[i] + "}"
	}
	// If a method must run, %save gets JSON without the omitted zeros. It restores them from the
	// row type, which a []any lacks.
	needsCell := slices.ContainsFunc(columns, func(c savedColumn) bool { return c.onlyVM })
	for i, c := range columns {
		omitsZero := c.option != "" && c.zero != "" && slices.Contains(c.chosen, 0)
		columns[i].mayLoseZero = omitsZero && needsCell && form[0] == "any"
	}
	return fmt.Sprintf("type %s struct{\n%s\n}\nrows := []%s{\n%s,\n}", rowType, strings.Join(fields, "\n"), form[0], strings.Join(rows, ",\n")), columns
}

// sameCell reports whether the cell of a CSV file has the value that a display shows.
func sameCell(cell string, shown json.RawMessage) bool {
	want := records.CellOf(shown)
	if d, err := time.ParseDuration(cell); err == nil && want.Kind == records.NumberCell { // yaegi shows nanoseconds
		cell = fmt.Sprint(int64(d))
	}
	if want.Kind != records.JSONCell {
		return cell == want.Text
	}
	var a, b any
	return json.Unmarshal([]byte(cell), &a) == nil && json.Unmarshal(shown, &b) == nil && reflect.DeepEqual(a, b)
}

// Each cell that the display shows is in the saved file, and so is each zero that a tag omits, or a
// message names the column. No message names a column that farm can write.
func TestSavedCellsAreShownOrNamed(t *testing.T) {
	tier.Nightly(t)
	for _, engine := range []string{namespace.EngineVM, namespace.EngineYaegi} {
		t.Run(engine, func(t *testing.T) {
			c, name := open(t), "saved-"+engine+"-"+tasks.NewID()
			run := func(source string) *tasks.Info {
				info, err := sharedFarm(t).Run(t.Context(), tasks.Task{Namespace: name, Engine: engine, Source: source})
				if err != nil {
					t.Fatalf("%v\n%s", err, source)
				}
				return info
			}
			run(savedDeclarations)
			c.run("%ns " + name)
			for seed := range seeds.Range(5, 40) {
				source, columns := generateSaved(rand.New(rand.NewPCG(seed, 0)), engine, fmt.Sprint("Row", seed))
				info := run(source + "\nrows")
				var shown []map[string]json.RawMessage
				check(t, json.Unmarshal([]byte(cmp.Or(info.Shown, string(info.Value))), &shown))
				said := c.run("%save --raw-csv --lossy rows rows.csv").text()
				file := must(os.ReadFile(filepath.Join(c.dir, "rows.csv")))(t)
				for _, fault := range savedFaults(columns, shown, must(csv.NewReader(bytes.NewReader(file)).ReadAll())(t), said) {
					t.Errorf("seed %d: %s\n%s\n%s%s", seed, fault, source, file, said)
				}
			}
		})
	}
}

// savedFaults compares a file and the messages about it with the display.
func savedFaults(columns []savedColumn, shown []map[string]json.RawMessage, file [][]string, said string) (faults []string) {
	if len(file) != savedRowCount+1 || len(shown) != savedRowCount {
		return []string{"rows are missing"}
	}
	var losses, lostZeros string
	for note := range strings.Lines(said) {
		if strings.Contains(note, "are empty where omitempty") {
			lostZeros += note
		} else if !strings.Contains(note, "farm wrote the zeros") {
			losses += note
		}
	}
	for _, c := range columns {
		lostZero := strings.Contains(lostZeros, c.name)
		if lostZero && c.mayLoseZero {
			c.zero, lostZero = "", false
		}
		if lostZero || strings.Contains(losses, c.name) {
			if !c.named {
				faults = append(faults, "a message names "+c.name)
			}
			continue
		}
		if _, renamed := shown[0]["X"+c.name]; renamed { // yaegi exports the private fields of a value in an interface
			c.name = "X" + c.name
		}
		for i, row := range shown {
			cell := ""
			if position := slices.Index(file[0], c.name); position >= 0 {
				cell = file[i+1][position]
			}
			want, isShown := row[c.name]
			switch {
			case !isShown && c.chosen[i] == 0 && cell != c.zero:
				faults = append(faults, fmt.Sprintf("%s has %q for a zero", c.name, cell))
			case isShown && !sameCell(cell, want) && !slices.Contains(c.texts, cell):
				faults = append(faults, fmt.Sprintf("%s has %q, and the display %s", c.name, cell, want))
			}
		}
	}
	return faults
}
