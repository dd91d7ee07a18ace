package stagetest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"

	"farm/tasks"
	"farm/tasks/taskstest"
)

func chunked(m tasks.Map, size int) tasks.Map {
	m.Chunk = size
	return m
}

// printing returns a job whose commands print these texts.
func (u user) printing(texts ...any) *job {
	return u.run(tasks.Map{Command: []string{"printf", "%b", "{}"}}, texts...)
}

func TestArguments(t *testing.T) {
	asCellAndProgram(t, func(u user, call func(string) tasks.Map) {
		doubled := u.run(chunked(call("Double"), 2), 1, 2, 3)
		again := u.run(chunked(from(call("Double"), doubled), 3))
		u.want(again, "4", "8", "12")
		u.want(u.run(from(call("Subtract"), doubled, again)), "-2", "-4", "-6")
		u.want(u.run(fromAll(from(call("Share"), doubled), again)), `"2 of [4 8 12]"`, `"4 of [4 8 12]"`, `"6 of [4 8 12]"`)
		u.want(u.run(fromAll(call("Count"), again)), "3")
		u.want(u.run(fromAll(call("Count"), u.run(call("Double"), []any{}...))), "0")
		u.want(u.run(from(call("Subtract"), u.run(call("Pair"), 1, 2))), "9", "18")
	})
}

func TestOutputsOfCommands(t *testing.T) {
	asCellAndProgram(t, func(u user, call func(string) tasks.Map) {
		printed := u.printing(` 21\n`, `nan`, `\0377`)
		u.want(u.run(from(call("Double"), printed)), "42", `call: the result of job …printed "nan": it is not one number…`, "call: …")
		u.want(u.run(from(call("Float"), printed)), `"21"`, `"NaN"`, "call: …")
		u.want(u.run(from(call("Length"), printed)), "4", "3", "call: …not UTF-8: a []byte takes any output")
		u.want(u.run(from(call("Hex"), printed)), `"2032310a"`, `"6e616e"`, `"ff"`)
	})
}

func TestNothingIsInvented(t *testing.T) {
	asCellAndProgram(t, func(u user, call func(string) tasks.Map) {
		printed := u.printing(`{"num_reads": "7", "temp": 1.5, "other": 1}`, `null`, `{"NumReads": 1, "Celsius": 2}`, `{"NumReads": null, "Temp": 2}`)
		u.want(u.run(chunked(from(call("Describe"), printed), 4)),
			`"7/1.5"`, "call: …is null, but Reading needs a value…", "call: …no key is called Temp…omitempty…", `call: …has null at "NumReads"…`)
	})
}

func TestValuesArriveExactly(t *testing.T) {
	asCellAndProgram(t, func(u user, call func(string) tasks.Map) {
		for _, producer := range []func(string) tasks.Map{u.cell, u.program} {
			u.want(u.run(from(call("ShowOdd"), u.run(producer("MakeOdd"), 1))),
				`"NaN 4611686018427387905 [0 255] 1970-01-01T01:00:01.000000005+01:00 4611686018427387905"`)
			folded := producer("MakeHidden")
			folded.FoldNamespace, folded.FoldCall = "n"+tasks.NewID(), "Ignore"
			hidden := u.run(folded, 1, 2)
			u.want(u.run(fromAll(from(call("ShowHidden"), hidden), hidden)), `"-1 -2"`, `"-2 -2"`)
		}
	})
}

// An unexported field arrives, or the stage is refused.
func TestUnexportedFieldsNeverBecomeZero(t *testing.T) {
	u := use(t)
	refused := func(m tasks.Map) {
		t.Helper()
		if _, err := u.Map(m, nil).Submit(t.Context()); !errors.Is(err, tasks.ErrInvalid) || !strings.Contains(err.Error(), "hidden of") {
			t.Errorf("%s has the error %v", m.Call, err)
		}
	}
	ofCell, ofProgram := u.run(u.cell("MakeHidden"), 1, 2), u.run(u.program("MakeHidden"), 1, 2)
	for _, call := range []func(string) tasks.Map{u.cell, u.program} {
		u.want(u.run(fromAll(from(call("ShowHidden"), ofCell), ofCell)), `"-1 -2"`, `"-2 -2"`)
		refused(fromAll(from(call("ShowHidden"), ofProgram), ofCell))
		refused(fromAll(from(call("ShowHidden"), ofCell), ofProgram))
		refused(from(call("PointToHidden"), ofCell))

		edited := u.cell("MakeHidden") // its type has the same names, but is another one
		edited.Source = strings.NewReplacer("hidden int", "hidden int32", "{n, -n}", "{n, int32(-n)}", "return h.hidden", "return 0").Replace(edited.Source)
		ofEdited := u.run(edited, 1, 2)
		u.want(u.run(fromAll(from(call("ShowHidden"), ofEdited), ofEdited)), `"-1 -2"`, `"-2 -2"`)
	}
}

// Later stages get the results of a job that folds, and not its total. After waits for the fold
// too.
func TestStagesAroundAFold(t *testing.T) {
	u := use(t)
	const source = `import "time"
		var total int
		func Next(n int) int { return n + 1 }
		func Add(n int) { time.Sleep(50 * time.Millisecond); total += 60 / n }`
	foldAndRead := func(inputs ...any) (folding, total *job) {
		namespace := "n" + tasks.NewID()
		first := u.run(tasks.Map{Source: source, Call: "Next"}, inputs...)
		j, err := u.Map(from(tasks.Map{Source: source, Call: "Next", FoldNamespace: namespace, FoldCall: "Add"}, first), nil).Submit(t.Context())
		u.must(err)
		_, _ = u.Wait(t.Context(), j.ID+".0") // the namespace then exists
		reader := fmt.Sprintf(`import sums "ns/%s"; func Total() int { return sums.total }`, namespace)
		return &job{id: j.ID}, u.run(tasks.Map{Source: reader, Call: "Total", After: []string{j.ID}})
	}
	folding, total := foldAndRead(0, 1, 2)
	u.want(total, "65")
	u.want(u.run(from(u.cell("Double"), folding)), "4", "6", "8")

	folding, total = foldAndRead(0, -2) // the fold divides by zero
	u.want(total, "skipped: job "+folding.id+" has not succeeded")
	u.want(u.run(from(u.cell("Double"), folding)), "4", "0")
}

func TestOthersRunBesideSkippedInputs(t *testing.T) {
	asCellAndProgram(t, func(u user, call func(string) tasks.Map) {
		first := u.run(chunked(call("FailThirds"), 5), numbers(5)...)
		skipped := "skipped: this input has failed in job " + first.id
		second := u.run(chunked(from(call("Double"), first), 5))
		u.want(second, skipped, "2", "4", skipped, "8")
		u.want(u.run(from(shell("cat"), second)), "skipped: …"+first.id, "2\n", "4\n", "skipped: …"+first.id, "8\n")
		status, err := u.JobHandle(second.id).Get(u.Context())
		u.must(err)
		if status.Skipped != 2 {
			u.Errorf("%d inputs count as skipped", status.Skipped)
		}

		resumed := chunked(from(call("Resume"), first), 5)
		resumed.Retries = 1
		u.want(u.run(resumed), skipped, "1", "2", skipped, "4")
	})
}

// The products of twenty inputs are more than a batch takes.
func TestLargeBatches(t *testing.T) {
	const count = 20
	var want []string
	for i := range count {
		want = append(want, strconv.Quote(fmt.Sprintf("%02d", i)))
	}
	producer := use(t)
	large := producer.run(chunked(producer.cell("Repeat"), count), numbers(count)...)
	asCellAndProgram(t, func(u user, call func(string) tasks.Map) {
		j := u.run(chunked(from(call("Tail"), large), count))
		u.want(j, want...)
		if status, err := u.JobHandle(j.id).Get(u.Context()); err != nil || status.Total < 2 {
			u.Errorf("the batch has not been divided: %+v, %v", status, err)
		}
	})
}

func TestProgramsGetFiles(t *testing.T) {
	u := use(t)
	own := u.run(shell("test {} = 2 || echo {} > own"), 1, 2, 3)
	index := u.run(shell("echo {} > index"), "i")
	j := u.run(chunked(fromAll(from(u.program("Read"), own), index), 3))
	var pid string
	for i, want := range []map[string]string{{"own": "1\n"}, {}, {"own": "3\n"}} {
		var got map[string]string
		u.must(json.Unmarshal([]byte(j.results[i]), &got))
		if i == 0 {
			pid = got["pid"]
		}
		want["index"], want["pid"] = "i\n", pid
		if !maps.Equal(got, want) {
			t.Errorf("input %d has seen %q, want %q", i, got, want)
		}
	}
	u.want(u.run(fromAll(u.program("Read"), u.run(shell("echo {} > index"), "other"))), `{"index":"other\n","pid":…`)

	copies := u.run(chunked(from(u.program("Copy"), u.printing("a", "b")), 2))
	u.want(u.run(fromAll(shell("cat *"), copies)), "ab")
}

type reading struct {
	NumReads int
	Next     *reading
}

func handlers() *tasks.Mux {
	mux := tasks.NewMux()
	handle(mux, "double", func(n int) any { return 2 * n })
	handle(mux, "list", func(list []int) any { return list })
	handle(mux, "describe", func(r reading) any { return r.NumReads })
	handle(mux, "any", func(v any) any { return v })
	handle(mux, "length", func(text string) any { return len(text) })
	mux.HandleRaw("raw", func(_ context.Context, in json.RawMessage) (json.RawMessage, error) { return in, nil })
	return mux
}

func handle[In any](mux *tasks.Mux, name string, fn func(In) any) {
	tasks.Declare[In, any](name, tasks.Task{}).Handle(mux, func(_ context.Context, in In) (any, error) { return fn(in), nil })
}

func handler(name string) tasks.Map { return tasks.Map{Handler: name} }

func TestHandlersInMemory(t *testing.T) {
	farm := taskstest.New(t)
	farm.Serve(handlers(), tasks.WorkerOptions{})
	u := user{t, farm.Client()}
	a := u.run(handler("double"), 1, 2)
	b := u.run(from(handler("double"), a))
	u.want(b, "4", "8")
	u.want(u.run(from(handler("list"), a, b)), "[2,4]", "[4,8]")
	u.want(u.run(fromAll(handler("list"), b)), "[4,8]")
	u.want(u.run(fromAll(from(handler("raw"), a), b)), "[2,[4,8]]", "[4,[4,8]]")

	odd := u.run(handler("raw"), json.RawMessage(`{"num_reads":9007199254740993}`), nil, json.RawMessage(`{"Next":null}`))
	u.want(u.run(from(handler("describe"), odd)), "9007199254740993", "invalid: …is null…", "invalid: …no key is called NumReads…")
	u.want(u.run(from(handler("any"), odd)), "invalid: …9007199254740993 rounded…", "null", `{"Next":null}`)

	many := u.run(handler("double"), numbers(40)...) // more tasks than an assignment has
	u.want(u.run(fromAll(handler("list"), many)), "[0,2,4,…,76,78]")
}

// Results have the key Amount for this field, while encoding/json writes and expects its tag.
func TestTagWithASymbolLosesNoValue(t *testing.T) {
	type sale struct {
		Amount float64 `json:"Amount (€)"`
	}
	u, mux := use(t), tasks.NewMux()
	tasks.Declare[sale, sale]("tax", tasks.Task{}).Handle(mux, func(_ context.Context, s sale) (sale, error) { return sale{s.Amount + 1}, nil })
	ctx, stop := context.WithCancel(t.Context())
	served := make(chan error)
	go func() { served <- u.Serve(ctx, mux, tasks.WorkerOptions{}) }()
	kinds := []tasks.Map{u.cell("AddTax"), u.program("AddTax"), handler("tax")}
	for i, first := range kinds {
		earlier := u.run(first, sale{10})
		for k, second := range kinds {
			results := 0
			for r, err := range u.JobResultsWith(ctx, u.run(from(second, earlier)).id, tasks.ResultOptions{}) {
				u.must(err)
				var got sale
				if err := r.Decode(&got); err != nil || got.Amount != 12 || string(r.Value) != `{"Amount":12}` {
					t.Errorf("kind %d after kind %d gives %s, which is %v, %v", k, i, r.Value, got, err)
				}
				results++
			}
			if results != 1 {
				t.Errorf("kind %d after kind %d gives %d results", k, i, results)
			}
		}
	}
	stop()
	u.must(<-served)
}

func TestHandlersGetLargeResults(t *testing.T) {
	u := use(t)
	ctx, stop := context.WithCancel(t.Context())
	served := make(chan error)
	go func() { served <- u.Serve(ctx, handlers(), tasks.WorkerOptions{}) }()
	u.want(u.run(from(handler("length"), u.run(chunked(u.cell("Repeat"), 2), 1, 2))), "1000000", "1000000")
	u.want(u.run(from(handler("double"), u.printing(`21\n`))), "42")
	stop()
	u.must(<-served)
}
