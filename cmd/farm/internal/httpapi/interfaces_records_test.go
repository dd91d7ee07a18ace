package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"farm/internal/work/taskopts"
	"farm/internal/work/warning"
	"farm/tasks"
)

// withRecords returns a job whose function takes a struct. Its records spell their keys and numbers
// as other programs do.
func (x trial) withRecords() generatedJob {
	j := x.generate()
	j.mistake = strings.NewReplacer("func F(n int) int {", "type Line struct{ ID, UnitPrice int }\nfunc F(l Line) int {\nn := l.UnitPrice")
	forms := []string{`{"id":1,"unit_price":%d}`, `{"id":"2","Unit Price":"%d"}`, `{"ID":3,"unitPrice":%d.0}`, `{"ID":4,"UnitPrice":%d}`}
	j.records = []any{json.RawMessage(fmt.Sprintf(`{"id":0,"unit_price":%d}`, j.numbers[0]))}
	for _, n := range j.numbers[1:] {
		j.records = append(j.records, json.RawMessage(fmt.Sprintf(forms[x.random.IntN(len(forms))], n)))
	}
	return j
}

// The same records give the same total everywhere, and each way continues the job of another one. A
// key that a record lacks stops the command, and may be absent in Go.
func (x trial) sameRecords() {
	j := x.withRecords()
	for i, w := range ways {
		j = x.named(j)
		x.wantTotal(j, w.run(x, j))
		x.wantTotal(j, ways[(i+1)%len(ways)].run(x, j))
	}

	partial := x.named(j)
	partial.records = append([]any{json.RawMessage(fmt.Sprintf(`{"unit_price":%d}`, j.numbers[0]))}, j.records[1:]...)
	if _, said, ok := x.mapCommand(partial); ok || !strings.Contains(said, "--zero ID") {
		x.t.Errorf("the command says %q", said)
	}
	unverified := x.libraryRun(partial)
	must(unverified.Submit(x.t.Context()))(x.t)
	must(unverified.Fold(x.t.Context()))(x.t)
	x.wantVariable(partial)
	if doubts := unverified.Doubts(); len(doubts) > 0 {
		x.t.Errorf("without Verify, the doubts are %q", doubts)
	}

	j = x.named(j)
	file := filepath.Join(x.t.TempDir(), "lines.json")
	check(x.t, os.WriteFile(file, must(json.Marshal(j.records))(x.t), 0o600))
	if e := x.notebook.run(x.t, "%ns "+j.id, j.source(), "var inputs []Line", "%load inputs "+file); !e.succeeded {
		x.t.Fatal(e.said)
	}
	x.wantTotal(j, x.mapInNotebook(j))
}

// Each way names an input that will fail before anything runs. HTTP refuses it, unless the request
// expects failures.
func (x trial) unfitInput() {
	const message = "is not a number"
	j := x.named(x.generate())
	j.numbers, j.last = []int{1, 2}, "x"
	if found := must(x.libraryRun(j).Verify(x.t.Context()))(x.t); len(found) != 1 || found[0].Code != warning.UnfitInput {
		x.t.Errorf("Verify finds %v", found)
	}
	if _, said, _ := x.mapCommand(j, "--preview"); !strings.Contains(said, `line 3 cannot be read: "x"`) {
		x.t.Errorf("the command says %q", said)
	}
	job := fmt.Sprintf(`"id":%q,"call":"F","inputs":[1,2,"x"]`, j.id)
	x.send("POST jobs", cell(j.source(), job), http.StatusBadRequest, "input 2", message)
	x.send("GET jobs/"+j.id, "", http.StatusNotFound)
	x.send("POST jobs?wait=2m", cell(j.source(), job, `"max_failures":-1`), http.StatusCreated, warning.UnfitInput)
	x.send("POST jobs", cell(j.source(), job), http.StatusCreated, warning.UnfitInput)
}

// Results show the original inputs, also after farm has divided a batch and retried an input, and
// when the job continues.
func (x trial) ownInputs() {
	const source = `import ("farm"; "strings")
type Line struct{ OrderID, N int }
func F(l Line) int {
	if l.N == 2 && !strings.Contains(farm.TaskID(), "/") { panic("flaky") }
	return l.OrderID + l.N
}`
	ctx := x.t.Context()
	inputs := []json.RawMessage{[]byte(`{"order_id":10,"N":0}`), []byte(`{"OrderID":10,"N":1}`), []byte(`{"order_id":10,"N":"2"}`), []byte(`{"order_id":10,"N":3.0}`)}
	for retries := range 2 {
		spec := tasks.Map{ID: x.named(generatedJob{}).id, Source: source, Call: "F", Chunk: 4, Retries: retries}
		must(x.farm.Map(spec, tasks.Values(inputs)).Submit(ctx))(x.t)
		x.send("GET jobs/"+spec.ID+"?wait=2m", "", http.StatusOK, `"state":"failed"`)
		x.send("GET jobs/"+spec.ID+"/results", "", http.StatusOK, string(inputs[2]), string(inputs[3]))
		must(x.farm.JobHandle(spec.ID).Retry(ctx))(x.t)
		x.send("GET jobs/"+spec.ID+"?wait=2m", "", http.StatusOK, `"state":"succeeded"`)
		stored := x.farm.JobResultsWith(ctx, spec.ID, tasks.ResultOptions{})
		continued := x.farm.Map(spec, tasks.Values(inputs)).ResultsWith(ctx, tasks.ResultOptions{})
		for _, results := range []iter.Seq2[tasks.InputResult, error]{stored, continued} {
			n := 0
			for result, err := range results {
				check(x.t, err)
				if string(result.Input) != string(inputs[n]) || string(result.Value) != fmt.Sprint(10+n) {
					x.t.Errorf("%s comes back as %s, with the result %s", inputs[n], result.Input, result.Value)
				}
				n++
			}
			if n != len(inputs) {
				x.t.Errorf("%d results", n)
			}
		}
	}
}

// Jobs and single tasks read a key with the words of a field. If its value does not fit, the input
// fails.
func (x trial) similarKeys() {
	const source = `import "time"
type Line struct{ UnitPrice int; CreatedAt time.Time; ShipTo struct{ Zip int } }
func F(l Line) int { return l.UnitPrice + 1000 }`
	const inputs, unfit = `"call":"F","inputs":[{"unit_price":5,"ship_to":{"zip":"1"}}]`, `"call":"F","inputs":[{"created_at":"yesterday"}]`
	id := x.named(generatedJob{}).id
	x.send("POST jobs?wait=2m", cell(source, inputs, fmt.Sprintf(`"id":%q`, id)), http.StatusCreated, `"state":"succeeded"`)
	x.send("GET jobs/"+id+"/results", "", http.StatusOK, ":1005")
	x.send("POST jobs", cell(source, unfit), http.StatusBadRequest, "is not a time")
	space := fmt.Sprintf(`"namespace":%q`, id)
	for _, declaring := range []string{source, ""} {
		x.send("POST tasks?wait=2m", cell(declaring, inputs, space), http.StatusCreated, "[1005]")
		x.send("POST tasks?wait=2m", cell(declaring, unfit, space), http.StatusCreated, `"state":"failed"`, "is not a time")
	}
}

// A job continues as it has begun if its first client has not converted the inputs. The command
// converts them as it reads them, so it has other inputs.
func (x trial) unconvertedJob() {
	j := x.named(x.withRecords())
	j.numbers, j.chunk = []int{5, 0}, 1
	j.flaky, j.records = -1, []any{json.RawMessage(`{"ID":1,"UnitPrice":5}`), json.RawMessage(`{"ID":2,"unit_price":6}`)}
	must(x.libraryRun(j).Submit(taskopts.AfterCheck(x.t.Context())))(x.t)
	for _, w := range ways {
		e, want := w.run(x, j), "the inputs differ"
		if w.name != "command" {
			x.wantTotal(j, e)
			want = "continues with"
		}
		if !strings.Contains(e.said, want) {
			x.t.Errorf("%s says %q", w.name, e.said)
		}
	}
}

// Only the values tell whether the results of a handler, a command or a function that returns a map
// fill the fields of a fold.
func (x trial) unreadResults() {
	const source = `type Sum struct{ NumReads int }
var total int
func F(key string) map[string]int { return map[string]int{key: 7} }
func Add(s Sum) int { total += s.NumReads; return total }`
	mux := tasks.NewMux()
	tasks.Declare[string, map[string]int]("count", tasks.Task{}).Handle(mux, func(_ context.Context, key string) (map[string]int, error) { return map[string]int{key: 7}, nil })
	var worker sync.WaitGroup
	worker.Go(func() { _ = x.farm.Serve(x.t.Context(), mux, tasks.WorkerOptions{}) })
	x.t.Cleanup(worker.Wait)

	for _, kind := range []string{`"call":"F"`, `"handler":"count"`, `"command":["printf","{\"%s\":7}","{}"]`} {
		for key, state := range map[string]string{"count": "failed", "num_reads": "succeeded"} {
			id := x.named(generatedJob{}).id
			job := fmt.Sprintf(`"id":%q,"fold_namespace":%[1]q,"fold_call":"Add","inputs":[%q]`, id, key)
			x.send("POST jobs?wait=2m", cell(source, kind, job), http.StatusCreated, `"state":"`+state+`"`)
			if state == "succeeded" {
				x.send("GET namespaces/"+id+"/variables/total", "", http.StatusOK, `"value":7`)
			}
		}
	}

	j := x.named(x.generate())
	j.mistake, j.records = strings.NewReplacer(j.source(), source), []any{"count"}
	if _, said, _ := x.mapCommand(j); !strings.Contains(said, `no key is called NumReads`) || strings.Contains(said, "farm job retry") {
		x.t.Errorf("the command says %q", said)
	}
}
