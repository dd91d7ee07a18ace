package httpapi

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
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
