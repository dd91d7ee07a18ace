package apiconv

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/internal/api"
	"farm/internal/testutil/seeds"
	"farm/scheduler/record"
)

// newPlannedWorld opens an ordered job as a leader does, so that its fold can take further results.
// With resets, the job has reset the variable of its fold.
func newPlannedWorld(t *testing.T, seed uint64, resets bool) *jobWorld {
	w := newWorldWithoutJob(t, seed, record.NewestLevel)
	w.ordered = true
	if resets {
		w.do(&record.Submit{ID: "j.begin", Namespace: "f", Kind: record.Run})
		ns := w.Namespace("f")
		w.do(&record.Complete{Task: "j.begin", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success, Epoch: ns.Epoch, BaseVersion: ns.Version,
			Delta: record.Delta{Put: []record.Item{{Key: "v/total", Value: []byte("[]")}}}})
	}
	open, _ := openJob(&api.OpenJob{Id: "j", Spec: &api.JobSpec{Source: "var total []int", FoldNamespace: "f", FoldCall: "Add"}}).Command(w.State, 0)
	w.do(open)
	return w
}

// foldFurther lets an attempt take some of the further results that its assignment offers.
func (w *jobWorld) foldFurther(t *record.Task, c *record.Complete) {
	further := w.Pipelines.FurtherOf(t)
	if c.Status != record.Success || further.Count == 0 || (!t.IsRefold() && w.rnd.IntN(4) == 0) {
		return
	}
	c.FoldedTo, c.InputsDone = further.First+1+w.rnd.Uint64N(further.Count), 1
	if further.Stops != nil {
		c.FoldedTo = further.Stops[w.rnd.IntN(len(further.Stops))]
	}
	if further.Resets {
		w.folded = nil
	}
	for p := range w.Pipelines.OwnProducts(w.Job("j"), record.Span{First: further.First, Count: c.FoldedTo - further.First}) {
		if p.Skip == "" && !w.foldOne(p.Position, c) {
			return
		}
	}
}

// Whatever fails, yields, and is cancelled or retried, the fold ends as a plain loop does.
func TestFoldEndsWithTheTotalOfALoop(t *testing.T) {
	for seed := range seeds.Range(300, 3000) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newPlannedWorld(t, seed, true /* resets */)
			w.unfoldable = map[uint64]bool{w.rnd.Uint64N(2 * w.inputs): true}
			w.slow = map[uint64]bool{w.rnd.Uint64N(w.inputs): true}
			if seed%3 == 0 {
				w.finish()
			}
			w.play(w.rnd.IntN(200))
			w.bad, w.fatal, w.unfoldable = nil, nil, nil
			for _, resume := range []bool{true, true, false} {
				w.retry(resume)
				w.finish()
			}
			var want []uint64
			for n := range w.inputs {
				want = append(want, n)
			}
			if j := Job(w.Job("j")); j.State != "succeeded" || j.OutOfOrder || !slices.Equal(w.folded, want) {
				t.Fatalf("folded %v: %v", w.folded, j)
			}
		})
	}
}

// Results that are ready together need few fold tasks, and a failure among them costs only its own.
func TestFoldTakesTheResultsThatAreReady(t *testing.T) {
	merged := false
	for seed := range seeds.Range(60, 600) {
		w := newPlannedWorld(t, seed, true /* resets */)
		w.unfoldable = map[uint64]bool{w.rnd.Uint64N(3 * w.inputs): true}
		w.finish()
		var want []uint64
		for n := range w.inputs {
			if !w.bad[n] && !w.fatal[n] && !w.unfoldable[n] {
				want = append(want, n)
			}
		}
		j := w.Job("j")
		if j.Finished == 0 || !slices.Equal(w.folded, want) {
			t.Fatalf("seed %d: folded %v, want %v", seed, w.folded, want)
		}
		merged = merged || j.Folds < j.Succeeded
	}
	if !merged {
		t.Error("each batch has had a fold task of its own")
	}
}

func TestRetryThatWouldLoseAnEarlierTotalIsRefused(t *testing.T) {
	w := newPlannedWorld(t, 1, false /* resets */)
	w.inputs, w.bad, w.fatal = 20, map[uint64]bool{3: true}, nil
	w.finish()
	w.bad = nil
	request := &api.RetryJob{Id: "j", Round: 1}
	steps, _, refusal := (&Retry{Request: request}).NextSteps(w.State)
	if len(steps) > 0 || !strings.Contains(refusal.GetMessage(), "farm job retry --fold-any-order j") {
		t.Fatalf("the retry has the steps %v, and the refusal %v", steps, refusal)
	}
	request.FoldAnyOrder = true
	w.pending = &Retry{Request: request}
	w.finish()
	if j := Job(w.Job("j")); j.State != "succeeded" || !j.OutOfOrder || len(w.folded) != 20 || w.folded[19] != 3 {
		t.Errorf("folded %v: %v", w.folded, j)
	}
}
