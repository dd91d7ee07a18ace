package httpapi

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"time"

	"farm/tasks"
)

// someFieldValues has the values from which generated rows take their fields, grouped by their types.
var someFieldValues = [][]any{
	{int64(0), int64(math.MinInt64), int64(1<<53 + 1)},
	{uint8(0), uint8(255)},
	{0.0, 0.1, -1e-7, 1e21},
	{false, true},
	{"", "007", "null", "é\"\n"},
	{(*int)(nil), new(0), new(7)},
	{[]string(nil), []string{}, []string{"a", ""}},
	{map[string]float64(nil), map[string]float64{"a": 0, "b c": 2.5}},
	{[]byte(nil), []byte{0, 255}},
	{time.Time{}, time.Unix(1e9, 5).In(time.FixedZone("", 3600))},
}

// generateRows returns the declaration of a struct Row, and so many rows that a map puts them into
// large batches. The field Position counts the rows.
func (x trial) generateRows() (declaration string, rows []any) {
	fields := []reflect.StructField{{Name: "Position", Type: reflect.TypeFor[int]()}}
	groups := x.random.Perm(len(someFieldValues))[:6]
	for i, group := range groups {
		fields = append(fields, reflect.StructField{Name: fmt.Sprint("F", i), Type: reflect.TypeOf(someFieldValues[group][0])})
	}
	typ := reflect.StructOf(fields)
	for position := range 3000 {
		row := reflect.New(typ).Elem()
		row.Field(0).SetInt(int64(position))
		for i, group := range groups {
			values := someFieldValues[group]
			row.Field(1 + i).Set(reflect.ValueOf(values[x.random.IntN(len(values))]))
		}
		rows = append(rows, row.Interface())
	}
	return "type Row " + typ.String(), rows
}

// Generated rows pass unchanged through each interface, a retry, a fold and a stage. encoding/json is
// the oracle.
func (x trial) generatedValues() {
	ctx := x.t.Context()
	declaration, rows := x.generateRows()
	want := string(must(json.Marshal(rows))(x.t))
	source := fmt.Sprintf(`import ("farm"; "strings"; "time")
var _ time.Time
%s
var seen []Row
func F(r Row) Row {
	if r.Position == %d && !strings.Contains(farm.TaskID(), "/") { panic("flaky") }
	return r
}
func Same(r Row) Row { return r }
func Add(r Row) { seen = append(seen, r) }`, declaration, x.random.IntN(len(rows)-1))
	for name, start := range map[string]func(generatedJob){
		"library": func(j generatedJob) {
			m := x.libraryMap(j)
			m.StopAfter = 0
			must(x.farm.Map(m, tasks.Values(rows)).Submit(ctx))(x.t)
		},
		"HTTP": func(j generatedJob) {
			x.send("POST jobs", strings.Replace(x.request(j), `"stop_after":1`, `"max_failures":-1`, 1), http.StatusCreated)
		},
		"command": func(j generatedJob) {
			if _, said, ok := x.mapCommand(j, "--detach"); !ok {
				x.t.Fatal(said)
			}
		},
	} {
		j := x.named(generatedJob{queue: tasks.DefaultQueue, records: rows})
		j.mistake = strings.NewReplacer(j.source(), source)
		start(j)
		x.send("GET jobs/"+j.id+"?wait=2m", "", http.StatusOK, `"state":"failed"`)
		must(x.farm.JobHandle(j.id).Retry(ctx))(x.t)
		x.send("GET jobs/"+j.id+"?wait=2m", "", http.StatusOK, `"state":"succeeded"`)

		var staged []string
		for result, err := range x.farm.Map(tasks.Map{From: []string{j.id}, Source: source, Call: "Same"}, nil).Results(ctx) {
			check(x.t, err)
			staged = append(staged, string(result))
		}
		results, _, _ := x.command("job", "results", j.id)
		folded, _, _ := x.command("get", j.id, "seen")
		for what, got := range map[string]string{
			"results": "[" + strings.ReplaceAll(strings.TrimSpace(results), "\n", ",") + "]",
			"stage":   "[" + strings.Join(staged, ",") + "]",
			"fold":    strings.TrimSpace(folded),
		} {
			if got != want {
				x.t.Errorf("%s, %s, %s:\n got %.300s\nwant %.300s", declaration, name, what, got, want)
			}
		}
	}
}

// No reader of JSON takes a result without its unexported data, and none advises a retry.
func (x trial) hiddenField() {
	const source = `type R struct{ N, secret int }
func F(n int) any { return R{N: n, secret: n - 1} }`
	id := x.named(generatedJob{}).id
	x.send("POST jobs?wait=2m", cell(source, fmt.Sprintf(`"id":%q,"call":"F","inputs":[1,2]`, id)), http.StatusCreated)
	results := decode[ResultPage](x.t, x.send("GET jobs/"+id+"/results", "", http.StatusOK, "the field secret")).Results
	if results[0].State != tasks.Succeeded || results[1].State != tasks.Failed {
		x.t.Errorf("the results are %+v", results)
	}
	out, said, ok := x.command("job", "results", "--max-failures", "-1", id)
	if ok || out != "{\"N\":1}\nnull\n" || !strings.Contains(said, "the field secret") || strings.Contains(said, "farm job retry") {
		x.t.Errorf("the command prints %q, and says %q", out, said)
	}
}

// A detached job keeps what its table needs: the types of its results, and the columns of its inputs.
func (x trial) detachedTable() {
	id, dir := x.named(generatedJob{}).id, x.t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		check(x.t, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	source := file("job.go", "type In struct{ N int }\ntype Out struct{ Rest int `json:\",omitempty\"` }\nfunc F(in In) Out { return Out{in.N % 2} }")
	table := filepath.Join(dir, "out.csv")
	for _, args := range [][]string{
		{"map", "--id", id, "--detach", "--with-inputs", "--call", "F", "--in", file("in.csv", "sample,n\na,1\nb,2\n"), source},
		{"job", "results", "--with-inputs", "--out", table, id},
	} {
		if _, said, ok := x.command(args...); !ok {
			x.t.Fatal(said)
		}
	}
	if got, want := string(must(os.ReadFile(table))(x.t)), "sample,n,Rest,error\na,1,1,\nb,2,0,\n"; got != want {
		x.t.Errorf("the table is %q, want %q", got, want)
	}
}
