package apiconv

import (
	"slices"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	"farm/scheduler/record"
)

// A fold skips only the results for which it fails, and keeps the order of the others. A retry
// folds the rest, each once.
func TestFailedFoldCostsOnlyItsResult(t *testing.T) {
	for seed := range seeds.Range(40, 400) {
		w := newJobWorld(t, seed)
		w.fatal, w.unfoldable = nil, map[uint64]bool{}
		var want []uint64
		for n := range w.inputs {
			w.unfoldable[n] = w.rnd.IntN(6) == 0
			if !w.unfoldable[n] && !w.bad[n] {
				want = append(want, n)
			}
		}
		if seed%2 == 0 {
			w.play(w.rnd.IntN(150))
			w.retry(true)
			w.finish()
			w.retry(true)
		}
		w.finish()
		if !w.ordered {
			slices.Sort(w.folded)
		}
		if !slices.Equal(w.folded, want) {
			t.Fatalf("seed %d: folded %v, want %v", seed, w.folded, want)
		}
		w.bad, w.unfoldable = nil, nil
		w.retry(false)
		w.finish()
		all := slices.Compact(slices.Sorted(slices.Values(w.folded)))
		if j := Job(w.Job("j")); j.State != "succeeded" || len(all) != int(w.inputs) {
			t.Fatalf("seed %d: the retry has folded %v: %v", seed, w.folded, j)
		}
	}
}

// A broken fold costs a limited number of tasks. The retry of its job still finds the results that
// it can fold.
func TestBrokenFoldGivesUp(t *testing.T) {
	tier.Nightly(t)
	t.Run("ordered", func(t *testing.T) { testBrokenFold(t, true) })
	t.Run("in any order", func(t *testing.T) { testBrokenFold(t, false) })
}

func testBrokenFold(t *testing.T, ordered bool) {
	w := worldWithBadStart(t, ordered, 2*record.MaxVainFolds, 2*record.MaxVainFolds)
	w.finish()
	if j := w.Job("j"); j.Finished == 0 || j.Folds > j.Total+record.MaxVainFolds {
		t.Errorf("%d fold tasks for %d batches", j.Folds, j.Total)
	}
	want := []uint64{w.inputs - 20, w.inputs - 10}
	for _, n := range want {
		w.unfoldable[n] = false
	}
	w.retry(false)
	w.finish()
	slices.Sort(w.folded)
	if !slices.Equal(w.folded, want) {
		t.Errorf("the retry has folded %v, want %v", w.folded, want)
	}
}

// After the user has mended a fold that was given up, retries of its tasks finish the job.
func TestRetriedTasksOfAMendedFold(t *testing.T) {
	tier.Gate(t)
	w := worldWithBadStart(t, true, record.MaxVainFolds+100, record.MaxVainFolds+100)
	w.finish()
	w.unfoldable = nil
	for _, u := range w.Unfinished("j", 0, int(w.inputs)) {
		if r := w.do(&record.Retry{ID: u.Task}); r.Code != record.OK {
			t.Fatal(r)
		}
		w.finish()
	}
	if j := Job(w.Job("j")); j.State != "succeeded" || len(w.folded) != int(w.inputs) {
		t.Errorf("the retries have folded %d results: %v", len(w.folded), j)
	}
}

// worldWithBadStart returns a job whose fold fails for the first results.
func worldWithBadStart(t *testing.T, ordered bool, unfoldable, inputs uint64) *jobWorld {
	w := newJobWorld(t, 1)
	for seed := uint64(2); w.ordered != ordered; seed++ {
		w = newJobWorld(t, seed)
	}
	w.inputs, w.bad, w.fatal, w.unfoldable = inputs, nil, nil, map[uint64]bool{}
	for n := range unfoldable {
		w.unfoldable[n] = true
	}
	return w
}

// The bounds of batches never decide which results a fold takes after many failures.
func TestTotalAfterManyFailedFolds(t *testing.T) {
	tier.Gate(t)
	const limit, good = record.MaxVainFolds, 40
	for _, c := range []struct {
		ordered    bool
		unfoldable uint64
		want       int
	}{{true, limit - 1, good}, {true, limit, 0}, {false, limit - 1, good}} {
		w := worldWithBadStart(t, c.ordered, c.unfoldable, c.unfoldable+good)
		w.finish()
		if len(w.folded) != c.want {
			t.Errorf("%+v: folded %v", c, w.folded)
		}
	}
}

// A farm of release 0.9 could remove the results while the retry of their fold waited.
func TestFoldWithoutResultsNamesTheCause(t *testing.T) {
	const levelOfRelease = 9
	w := newJobWorldAt(t, 1, levelOfRelease)
	end := func(id string, status record.Status, done uint64) {
		x := w.Task(id)
		c := &record.Complete{Task: id, Attempt: x.Attempt, Worker: x.Worker, Incarnation: x.Incarnation, Epoch: x.Epoch,
			Status: status, InputsDone: done, Cause: "internal: the worker cannot decode the task"}
		AddParts(w.State, c)
		w.Step(c)
	}
	w.Step(&record.OpenJob{ID: "k", Fold: "sum"})
	w.Step(&record.Submit{ID: "a", Job: "k", Kind: record.Run, Inputs: 2})
	w.Step(&record.SealJob{ID: "k", Total: 1})
	end("a", record.Permanent, 1)
	end("a/fold", record.Permanent, 0)
	w.Step(&record.Replace{Job: "k", Round: 1, Task: "a/fold", Last: true, Items: []record.Replacement{{ID: "a/fold/r1"}}})
	w.Step(&record.RemoveTask{ID: "a"})
	w.Step(&record.RaiseLevel{Level: record.NewestLevel})
	end("a/fold/r1", record.Permanent, 0)

	const want = "the results of task a are no longer kept, so the fold lacks them"
	if got := Task(w.Task("a/fold/r1")).GetError().GetMessage(); got != want {
		t.Errorf("the error is %q, want %q", got, want)
	}
	if got := Task(w.Task("a/fold")).GetError().GetMessage(); got == want {
		t.Error("a fold that had its results has lost its own error")
	}
	if j := w.Job("k"); j.Finished == 0 || j.FoldFailed != 1 {
		t.Errorf("the job is %+v", j)
	}
}
