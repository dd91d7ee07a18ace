package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// fateProgram does with each input what the input says. Its results have a field that only farm's
// own encoding carries to the fold.
const fateProgram = `
import ("errors"; "farm"; "math/rand"; "os"; "time")

type Result struct{ N, hidden int }

var seen []int

func Note(r Result) []int { seen = append(seen, r.hidden); return seen }

func Slowly(r Result) int { time.Sleep(300 * time.Millisecond); return r.N }

type Ring struct{ Next *Ring }

func Loop(closed bool) *Ring {
	r := &Ring{}
	if closed {
		r.Next = r
	}
	return r
}

func Fate(n int, fate string) (Result, error) {
	switch fate {
	case "error":
		return Result{}, errors.New("no")
	case "flaky":
		if rand.Intn(3) == 0 {
			return Result{}, errors.New("not yet")
		}
	case "panic":
		panic("no")
	case "exit":
		os.Exit(3)
	case "hang":
		time.Sleep(time.Hour)
	case "memory":
		n = len(make([]byte, 8<<30))
	case "submit":
		farm.Submit(farm.Task{ID: farm.Job() + "-" + farm.Input(n), Source: "1"})
	case "refused":
		farm.Submit(farm.Task{ID: farm.Job() + ".begin", Source: "2"})
	}
	return Result{n, n}, nil
}
`

// fateKinds has the kind of error for each fate that fails.
var fateKinds = map[string]string{"error": "call", "panic": "call", "exit": "call", "hang": "timeout", "memory": "memory", "refused": "conflict"}

// Each input has the outcome that it would have alone, whatever the size of the batches.
func TestBatchingChangesNoOutcome(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	c, err := tasks.Dial(t.Context(), startFarm(t, t.TempDir(), "--slots", "4").Addrs()...)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var all sync.WaitGroup
	run := func(name string, fn func(*testing.T)) { all.Go(func() { t.Run(name, fn) }) }
	for seed, list := range [][]string{
		{"error", "panic", "exit"}, {"error", "panic", "submit"},
		{"hang", "memory", "error", "submit", "refused"}, {"memory", "error"}, slices.Repeat([]string{"flaky"}, 20),
	} {
		rnd := rand.New(rand.NewPCG(uint64(seed), 0))
		fates := append(make([]string, 10+rnd.IntN(30)), list...)
		rnd.Shuffle(len(fates), func(i, j int) { fates[i], fates[j] = fates[j], fates[i] })
		for i, chunk := range []int{0, 1, 2 + rnd.IntN(10), tasks.MaxChunk} {
			id := fmt.Sprintf("seed%d-chunk%d", seed, chunk)
			spec := tasks.Map{ID: id, Source: fateProgram, Call: "Fate", FoldNamespace: id, FoldCall: "Note", Chunk: chunk, Retries: seed % 2, Backoff: -1}
			switch list[0] {
			case "hang":
				spec.Timeout = 3 * time.Second
			case "flaky":
				spec.Retries = 30 // enough for one input, but not for 20 that must succeed at once
			}
			run(id, func(t *testing.T) { checkFates(t, c, spec, fates, (seed+i)%2 == 0) })
		}
	}
	run("timeout of a fold", func(t *testing.T) {
		spec := tasks.Map{Source: fateProgram, Call: "Fate", FoldNamespace: "slow", FoldCall: "Slowly", Chunk: 12, Timeout: 3 * time.Second}
		m := c.Map(spec, tasks.Values(slices.Repeat([][]any{{7, ""}}, 12)))
		if _, err := m.Submit(t.Context()); err != nil {
			t.Fatal(err)
		}
		if fold, err := m.Fold(t.Context()); err != nil || string(fold.Value) != "7" {
			t.Errorf("%+v, %v", fold, err)
		}
	})
	run("result without JSON", func(t *testing.T) {
		m := c.Map(tasks.Map{Source: fateProgram, Call: "Loop", Chunk: 3}, tasks.Values([]bool{false, true, false}))
		for j, err := range m.Results(t.Context()) {
			if string(j) != `{"Next":null}` && !errors.Is(err, tasks.ErrLimit) {
				t.Errorf("%s, %v", j, err)
			}
		}
		if j, err := m.Handle().Wait(t.Context()); err != nil || j.State != "failed" || j.Done != 2 {
			t.Errorf("%+v, %v", j, err)
		}
	})
	run("large input behind others", func(t *testing.T) {
		pages := []string{strings.Repeat("<", 200<<10), strings.Repeat("<", 900<<10), "<"}
		var got []string
		for j, err := range c.Map(tasks.Map{Source: "func F(s string) int { return len(s) }", Call: "F", Chunk: 3}, tasks.Values(pages)).Results(t.Context()) {
			got = append(got, fmt.Sprint(string(j), " ", err))
		}
		if want := []string{"204800 <nil>", "921600 <nil>", "1 <nil>"}; !slices.Equal(got, want) {
			t.Errorf("%q", got)
		}
	})
	all.Wait()
}

// checkFates runs a map of fateProgram, and compares its results, failures, submissions and fold
// with the fates of its inputs.
func checkFates(t *testing.T, c *tasks.Client, spec tasks.Map, fates []string, detach bool) {
	var inputs [][]any
	var want, wantFailed, got, gotFailed []string
	var wantFold, gotFold []int
	for n, fate := range fates {
		inputs = append(inputs, []any{n, fate})
		if kind := fateKinds[fate]; kind != "" {
			want, wantFailed = append(want, fmt.Sprint(n, " ", kind)), append(wantFailed, fmt.Sprint(n, " ", kind))
			continue
		}
		want, wantFold = append(want, fmt.Sprintf(`{"N":%d}`, n)), append(wantFold, n)
	}
	m := c.Map(spec, tasks.Values(inputs))
	results := m.Results(t.Context())
	if detach {
		if _, err := m.Submit(t.Context()); err != nil {
			t.Fatal(err)
		}
		results = m.Handle().Results(t.Context())
	}
	for j, err := range results {
		if failed, ok := errors.AsType[*tasks.InputError](err); ok {
			j = fmt.Append(nil, failed.Position, " ", failed.Err.Kind)
		} else if err != nil {
			t.Fatal(err)
		}
		got = append(got, string(j))
	}
	fold, err := m.Fold(t.Context())
	if err != nil || json.Unmarshal(fold.Value, &gotFold) != nil {
		t.Fatalf("%+v, %v", fold, err)
	}
	for f, err := range m.Handle().Failures(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		gotFailed = append(gotFailed, fmt.Sprint(f.Position, " ", f.Err.Kind))
	}
	slices.Sort(wantFailed)
	slices.Sort(gotFailed)
	if !slices.Equal(got, want) || !slices.Equal(gotFailed, wantFailed) || !slices.Equal(gotFold, wantFold) {
		t.Errorf("results %q\nwant    %q\nfailures %q\nfold %v", got, want, gotFailed, gotFold)
	}
	for n, fate := range fates {
		if fate != "submit" {
			continue
		}
		if _, err := c.Get(t.Context(), fmt.Sprint(spec.ID, "-", n)); err != nil {
			t.Errorf("the task that input %d has submitted: %v", n, err)
		}
	}
}
