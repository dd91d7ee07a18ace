package compat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"farm/internal/dev/released"
	"farm/tasks"
)

const hungryProgram = `
func F(n int) int {
	if n < 0 {
		return len(make([]byte, 8<<30))
	}
	return 1
}

var total int

func Add(n int) int { total += n; return total }`

// Tasks are divided and jobs are resumed only when all nodes know these rules. A job that the release
// has cancelled cannot succeed without the end of its input.
func TestJobRulesWaitForTheUpgrade(t *testing.T) {
	t.Parallel()
	m := startMixed(t, released.Level2)
	failures := func() (n int) {
		for _, err := range m.Map(tasks.Map{Source: hungryProgram, Call: "F", Chunk: 3}, tasks.Values([]int{1, -1, 1})).Results(m.ctx) {
			if _, ok := errors.AsType[*tasks.InputError](err); !ok {
				m.must(err)
				continue
			}
			n++
		}
		return n
	}
	spec := tasks.Map{ID: "sum", Source: hungryProgram, Call: "F", FoldNamespace: "sum", FoldCall: "Add", Chunk: 2}
	m.lead(oldNode)
	broken := errors.New("broken input")
	for _, err := range m.Map(spec, func(yield func(json.RawMessage, error) bool) {
		_ = yield([]byte("1"), nil) && yield([]byte{'1'}, nil) && yield(nil, broken)
	}).Results(m.ctx) {
		if !errors.Is(err, broken) {
			m.must(err)
		}
	}
	all := tasks.Values(slices.Repeat([]int{1}, 9))
	for _, leader := range []int{oldNode, newNode} {
		m.lead(leader)
		_, err := m.WaitJob(m.ctx, "sum")
		m.must(err)
		_, retry := m.RetryJob(m.ctx, "sum")
		if _, again := m.Map(spec, all).Submit(m.ctx); !errors.Is(retry, tasks.ErrIncomplete) || !errors.Is(again, tasks.ErrIncomplete) {
			t.Errorf("before the upgrade: %v; %v", retry, again)
		}
		if n := failures(); n != 3 {
			t.Errorf("%d inputs have failed before the upgrade", n)
		}
	}
	m.upgradeAll()
	if _, err := m.RetryJob(m.ctx, "sum"); !errors.Is(err, tasks.ErrIncomplete) {
		t.Errorf("retry after the upgrade: %v", err)
	}
	run := m.Map(spec, all)
	_, err := run.Submit(m.ctx)
	m.must(err)
	if fold, err := run.Fold(m.ctx); err != nil || string(fold.Value) != "9" {
		t.Errorf("the continued job: %+v, %v", fold, err)
	}
	if n := failures(); n != 1 {
		t.Errorf("%d inputs have failed after the upgrade", n)
	}
	m.compare()
	m.replay()
}

// A map of handlers waits for the upgrade, because a leader of the release would fold none of its results.
func TestHandlerMapWaitsForTheUpgrade(t *testing.T) {
	t.Parallel()
	m, mux := startMixed(t, released.Level2), tasks.NewMux()
	tasks.Handle(mux, "twice", func(_ context.Context, n int) (int, error) { return 2 * n, nil })
	ctx, stop := context.WithCancel(m.ctx)
	var served sync.WaitGroup
	served.Go(func() { _ = m.Serve(ctx, mux, tasks.WorkerOptions{}) })
	defer served.Wait()
	defer stop()
	spec, inputs := tasks.Map{Handler: "twice", Source: hungryProgram, FoldNamespace: "sum", FoldCall: "Add"}, tasks.Values([]int{1, 2, 3})
	for i, leader := range []int{oldNode, newNode} {
		m.lead(leader)
		if _, err := m.Map(spec, inputs).Submit(m.ctx); !errors.Is(err, tasks.ErrInvalid) || !strings.Contains(err.Error(), "feature level 3") {
			t.Errorf("before the upgrade: %v", err)
		}
		// The last fold task has no result to fold, and all nodes must record the same about it.
		run := m.Map(tasks.Map{Source: parentProgram, Call: "F", FoldNamespace: fmt.Sprint("parent", i), FoldCall: "Last"}, inputs)
		_, err := run.Submit(m.ctx)
		m.must(err)
		_, err = run.Handle().Wait(m.ctx)
		m.must(err)
	}
	m.compare()
	m.upgradeAll()
	run := m.Map(spec, inputs)
	_, err := run.Submit(m.ctx)
	m.must(err)
	if fold, err := run.Fold(m.ctx); err != nil || string(fold.Value) != "12" {
		t.Errorf("after the upgrade: %+v, %v", fold, err)
	}
	m.compare()
	m.replay()
}

const parentProgram = `
import "farm"

func F(n int) string { return farm.Submit(farm.Task{Source: "1", InJob: true}) }

func Last(id string) string { return id }`

// The release would fail all inputs of a large batch together, so a map uses none until every node
// can divide it.
func TestLargeBatchesWaitForTheUpgrade(t *testing.T) {
	const inputs = 100_000
	m := startMixed(t, released.Level2)
	largestBatch := func() (largest int) {
		run := m.Map(tasks.Map{Source: "func F(n int) int { return n }", Call: "F"}, tasks.Values(slices.Repeat([]int{1}, inputs)))
		sizes, sum := map[string]int{}, 0
		for r, err := range run.ResultsWith(m.ctx, tasks.ResultOptions{}) {
			m.must(errors.Join(err, r.Err()))
			sizes[r.Task]++
			largest, sum = max(largest, sizes[r.Task]), sum+1
		}
		if sum != inputs {
			t.Errorf("%d results, want %d", sum, inputs)
		}
		return largest
	}
	for _, leader := range []int{oldNode, newNode} {
		m.lead(leader)
		if n := largestBatch(); n > tasks.MaxChunk {
			t.Errorf("a batch has %d inputs before the upgrade", n)
		}
	}
	m.upgradeAll()
	t.Logf("the largest batch after the upgrade has %d inputs", largestBatch()) // it depends on the machine's speed
	m.compare()
	m.replay()
}
