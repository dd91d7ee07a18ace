package embedded_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"farm/embedded"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

const collect = `
var all []int

func Add(n int) []int { all = append(all, n); return all }`

// squares is a worker whose handler "square" fails for the inputs in bad, and holds back those in
// held.
type squares struct {
	mu   sync.Mutex
	bad  map[int]bool
	held map[int]chan struct{}
}

func (s *squares) square(ctx context.Context, n int) (int, error) {
	s.mu.Lock()
	bad, held := s.bad[n], s.held[n]
	s.mu.Unlock()
	if held != nil {
		select {
		case <-held:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
	if bad {
		return 0, fmt.Errorf("%d is bad", n)
	}
	return n * n, nil
}

func (s *squares) set(bad map[int]bool, held map[int]chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bad, s.held = bad, held
}

// serveSquares returns a farm with the handlers "square", "nothing", "same", and "halve", which
// also submits tasks to its job.
func serveSquares(t *testing.T) (*tasks.Client, *squares) {
	c, s, mux := open(t, t.TempDir(), embedded.Options{Replicas: 1, Slots: 1}).Client(), &squares{}, tasks.NewMux()
	tasks.Declare[int, int]("square", tasks.Task{}).Handle(mux, s.square)
	mux.HandleRaw("nothing", func(context.Context, json.RawMessage) (json.RawMessage, error) { return nil, nil })
	mux.HandleRaw("same", func(_ context.Context, in json.RawMessage) (json.RawMessage, error) { return in, nil })
	tasks.Declare[int, int]("halve", tasks.Task{}).Handle(mux, func(ctx context.Context, n int) (int, error) {
		a := tasks.FromContext(ctx)
		_, err := a.Submit(tasks.Task{Handler: "square", Input: []byte("100"), Job: a.Job})
		if err == nil && n > 1 {
			_, err = a.Submit(tasks.Task{Handler: "halve", Input: fmt.Append(nil, n/2), Job: a.Job})
		}
		return n, err
	})
	ctx, cancel := context.WithCancel(context.Background())
	var served sync.WaitGroup
	served.Go(func() { _ = c.Serve(ctx, mux, tasks.WorkerOptions{Slots: 4}) })
	t.Cleanup(func() { cancel(); served.Wait() })
	return c, s
}

// describe returns the results of a map as text, with the position and the input of each failure.
func describe(t *testing.T, results func(func(json.RawMessage, error) bool)) (list []string) {
	t.Helper()
	for j, err := range results {
		if e, ok := errors.AsType[*tasks.InputError](err); ok {
			j = fmt.Appendf(nil, "%d %s: %s", e.Position, e.Input, e.Err.Message)
		} else if err != nil {
			t.Fatal(err)
		}
		list = append(list, string(j))
	}
	return list
}

func folded(t *testing.T, run *tasks.MapRun) (all []int) {
	t.Helper()
	info, err := run.Fold(t.Context())
	if err == nil {
		err = info.Decode(&all)
	}
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// Each way to read a map of handlers gives each input its result or its failure. The fold gets the
// results once and in the order of the inputs, and those of a retry last.
func TestMapOfHandlers(t *testing.T) {
	tier.Gate(t)
	c, worker := serveSquares(t)
	for seed := range uint64(4) {
		rnd, ctx, id := rand.New(rand.NewPCG(seed, 0)), t.Context(), fmt.Sprint("job", seed)
		inputs, bad := rnd.Perm(40), map[int]bool{}
		var want, wantFailures, all []string
		var good, squares []int
		for i, n := range inputs {
			all, squares = append(all, fmt.Sprint(n*n)), append(squares, n*n)
			bad[n] = rnd.IntN(6) == 0
			if bad[n] {
				want = append(want, fmt.Sprintf("%d %d: %d is bad", i, n, n))
				wantFailures = append(wantFailures, want[i])
			} else {
				want, good = append(want, all[i]), append(good, n*n)
			}
		}
		worker.set(bad, nil)
		run := c.Map(tasks.Map{ID: id, Handler: "square", Source: collect, FoldNamespace: id, FoldCall: "Add"}, tasks.Values(inputs))
		check := func(what string, got, want []string) {
			t.Helper()
			if !slices.Equal(got, want) {
				t.Errorf("seed %d, %s:\n%q, want\n%q", seed, what, got, want)
			}
		}
		check("Results", describe(t, run.Results(ctx)), want)
		if got := folded(t, run); !slices.Equal(got, good) {
			t.Errorf("seed %d: folded %v, want %v", seed, got, good)
		}
		check("Results", describe(t, c.JobHandle(id).Results(ctx)), want)
		check("JobResultPage", describe(t, paged(ctx, c, id)), want)
		check("Failures", describe(t, func(yield func(json.RawMessage, error) bool) {
			for e, err := range c.JobHandle(id).Failures(ctx) {
				if err == nil {
					err = e
				}
				yield(nil, err)
			}
		}), wantFailures)

		worker.set(nil, nil)
		if _, err := c.JobHandle(id).Retry(ctx); err != nil {
			t.Fatal(err)
		}
		if got := folded(t, run); !slices.Equal(got, squares) {
			t.Errorf("seed %d: folded %v after the retry, want %v", seed, got, squares)
		}
		check("Results after the retry", describe(t, c.JobHandle(id).Results(ctx)), all)
		check("JobResultPage after the retry", describe(t, paged(ctx, c, id)), all)
	}
}

// paged yields the results of a job from pages of seven.
func paged(ctx context.Context, c *tasks.Client, id string) func(func(json.RawMessage, error) bool) {
	return func(yield func(json.RawMessage, error) bool) {
		for cursor, more := "", true; more; more = cursor != "" {
			page, err := c.JobResultPage(ctx, id, cursor, 7)
			if err != nil {
				yield(nil, err)
				return
			}
			for _, x := range page.Results {
				err = nil
				if x.Error != nil {
					err = &tasks.InputError{Position: x.Position, Input: x.Input, Err: x.Error}
				}
				yield(x.Value, err)
			}
			cursor = page.Next
		}
	}
}

// A cancelled map of handlers continues with the same handler and inputs, and with no others.
func TestMapOfHandlersContinues(t *testing.T) {
	tier.Gate(t)
	c, worker := serveSquares(t)
	ctx, inputs := t.Context(), []int{1, 2, 3, 4, 5}
	spec := tasks.Map{ID: "j", Handler: "square", Source: collect, FoldNamespace: "j", FoldCall: "Add"}
	worker.set(nil, map[int]chan struct{}{3: make(chan struct{})})
	n := 0
	for range c.Map(spec, tasks.Values(inputs)).Results(ctx) {
		n++
		if n == 2 {
			break // cancels the job
		}
	}
	worker.set(nil, nil)
	other := spec
	other.Handler = "nothing"
	for what, run := range map[string]*tasks.MapRun{"handler": c.Map(other, tasks.Values(inputs)), "inputs": c.Map(spec, tasks.Values([]int{1, 7}))} {
		if err := run.Check(ctx); !errors.Is(err, tasks.ErrConflict) || !strings.Contains(err.Error(), what) {
			t.Errorf("other %s: %v", what, err)
		}
	}
	run := c.Map(spec, tasks.Values(inputs))
	if got := describe(t, run.Results(ctx)); fmt.Sprint(got) != "[1 4 9 16 25]" {
		t.Errorf("results %v", got)
	}
	if got := folded(t, run); fmt.Sprint(got) != "[1 4 9 16 25]" {
		t.Errorf("folded %v", got)
	}
}

// The fold also gets the results of the tasks that the handler submits to the job for itself, but
// not those of other handlers. A handler without a result has the result null.
func TestMapOfHandlersWithOtherResults(t *testing.T) {
	tier.Gate(t)
	c, _ := serveSquares(t)
	run := c.Map(tasks.Map{Handler: "halve", Source: collect, FoldNamespace: "halves", FoldCall: "Add"}, tasks.Values([]int{8, 3}))
	if got := describe(t, run.Results(t.Context())); fmt.Sprint(got) != "[8 3]" {
		t.Errorf("results %v", got)
	}
	if got := slices.Sorted(slices.Values(folded(t, run))); fmt.Sprint(got) != "[1 1 2 3 4 8]" {
		t.Errorf("folded %v", got)
	}
	run = c.Map(tasks.Map{Handler: "nothing", Source: "var n int\nfunc Count(any) []int { n++; return []int{n} }", FoldNamespace: "n", FoldCall: "Count"}, tasks.Values([]int{1, 2}))
	if got := describe(t, run.Results(t.Context())); fmt.Sprint(got, folded(t, run)) != "[null null] [2]" {
		t.Errorf("results %v, folded %v", got, folded(t, run))
	}
}

// With Strict, a fold refuses results with fields that its parameter lacks.
func TestStrictFoldOfHandler(t *testing.T) {
	tier.Gate(t)
	c, _ := serveSquares(t)
	for _, strict := range []bool{false, true} {
		spec := tasks.Map{Handler: "same", Source: "func Add(x struct{ Amount int }) int { return x.Amount }", FoldNamespace: fmt.Sprint(strict), FoldCall: "Add", Strict: strict}
		run := c.Map(spec, tasks.Values([]map[string]int{{"amount": 1, "total": 1}}))
		describe(t, run.Results(t.Context()))
		if _, err := run.Fold(t.Context()); strict != (err != nil) || strict && !strings.Contains(err.Error(), "total") {
			t.Errorf("strict %v: %v", strict, err)
		}
	}
}

// A map that is refused leaves the variables of its fold alone.
func TestInvalidMapOfHandlers(t *testing.T) {
	tier.Gate(t)
	c, _ := serveSquares(t)
	for want, spec := range map[string]tasks.Map{
		"no Call":         {Handler: "square", Call: "Add"},
		"no Chunk":        {Handler: "square", Chunk: 2},
		"only for a fold": {Handler: "square", Source: collect},
		"handler name":    {Handler: "a b", Source: collect, FoldNamespace: "kept", FoldCall: "Add"},
	} {
		if _, err := c.Map(spec, tasks.Values([]int{1})).Submit(t.Context()); !errors.Is(err, tasks.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", spec, err, want)
		}
	}
	if _, err := c.Namespace("kept").Show(t.Context()); !errors.Is(err, tasks.ErrNotFound) {
		t.Errorf("the namespace of the fold: %v", err)
	}
	large := tasks.Values([]string{"", strings.Repeat("x", tasks.MaxInput)})
	if _, err := c.Map(tasks.Map{Handler: "nothing"}, large).Submit(t.Context()); !errors.Is(err, tasks.ErrLimit) || !strings.Contains(err.Error(), "input 1") {
		t.Errorf("a large input: %v", err)
	}
}
