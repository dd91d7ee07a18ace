package apiconv

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"farm/internal/api"
	"farm/internal/testutil/seeds"
	"farm/internal/work/mapjob"
	"farm/scheduler/record"
)

// newSlowJob returns a job in which a third of the inputs make their batch yield.
func newSlowJob(t *testing.T, seed uint64) *jobWorld {
	w := newJobWorld(t, seed)
	w.slow = map[uint64]bool{}
	for n := range w.inputs {
		w.slow[n] = w.rnd.IntN(3) == 0
	}
	return w
}

// submitAll submits so many inputs as the only batch of the job. None of them fails.
func (w *jobWorld) submitAll(inputs uint64, retries uint32) *api.Work {
	w.inputs, w.sent, w.bad, w.fatal = inputs, inputs, nil, nil
	work := &api.Work{Divisible: true, Automatic: true}
	for n := range inputs {
		work.Inputs = append(work.Inputs, fmt.Append(nil, n))
	}
	c, _ := Submit(&api.Submit{Id: "j.0", Job: "j", Work: work, Retries: retries})
	AddMapSpan(w.State, c, work)
	w.do(c)
	return work
}

func TestYieldRunsEachInputOnce(t *testing.T) {
	for seed := range seeds.Range(30, 300) {
		w := newSlowJob(t, seed)
		w.fatal = nil
		w.finish()
		var want []uint64
		for n := range w.inputs {
			if w.runs[n] != 1 {
				t.Fatalf("seed %d: input %d has run %d times", seed, n, w.runs[n])
			}
			if !w.bad[n] {
				want = append(want, n)
			}
		}
		if !w.ordered {
			slices.Sort(w.folded)
		}
		failed := map[uint64]bool{}
		for _, f := range jobFailures(w.State, &api.ListFailures{Job: "j"}).Failures {
			failed[f.Position] = true
		}
		if !slices.Equal(w.folded, want) || !maps.Equal(failed, w.bad) || w.Job("j").Finished == 0 {
			t.Fatalf("seed %d: folded %v, want %v; failed %v, want %v", seed, w.folded, want, failed, w.bad)
		}
	}
}

func TestYieldsAmongKillsCancellationsAndRetries(t *testing.T) {
	for seed := range seeds.Range(60, 600) {
		w := newSlowJob(t, seed)
		w.play(w.rnd.IntN(150))
		w.bad, w.fatal = nil, nil
		for _, resume := range []bool{true, true, false} {
			w.retry(resume)
			w.finish()
		}
		distinct := slices.Compact(slices.Sorted(slices.Values(w.folded)))
		if j := Job(w.Job("j")); j.State != "succeeded" || len(distinct) != int(w.inputs) {
			t.Fatalf("seed %d: folded %v in %v", seed, w.folded, j)
		}
		good := slices.DeleteFunc(w.folded, func(n uint64) bool { return w.failed[n] })
		if w.ordered && !slices.IsSorted(good) {
			t.Fatalf("seed %d: folded in the order %v", seed, good)
		}
	}
}

func TestYieldGivesNeighboursToIdleSlots(t *testing.T) {
	w := newSlowJob(t, 1)
	asked := w.submitAll(mapjob.LargeBatch, 0)
	w.slow = map[uint64]bool{1000: true, 2000: true, 2100: true}
	w.work()
	for _, id := range []string{"j.1001", "j.1002", "j.1003"} {
		if x := w.Task(id); x == nil || x.State != record.Running || x.InputSpan().Count != 1 {
			t.Fatalf("%s is %+v", id, x)
		}
	}
	if kept, _ := Work(w.Task("j.0")); len(kept.Inputs) != 1001 || !sameInputs(kept, asked) {
		t.Errorf("the task has kept %d inputs, or its submission cannot be repeated", len(kept.Inputs))
	}
	w.load()
	w.finish()
	if got := w.Task("j.2101").Priority; got != 0 || Job(w.Job("j")).State != "succeeded" {
		t.Errorf("the priority is %d after three yields in %v", got, Job(w.Job("j")))
	}
}

// The attempt counts for the code of that input, as in a task of its own.
func TestYieldAfterAFailedInputUsesItsRetry(t *testing.T) {
	w := newSlowJob(t, 1)
	w.submitAll(3, 1)
	w.slow, w.bad = map[uint64]bool{0: true}, map[uint64]bool{0: true}
	w.work()
	x := w.Task("j.0")
	kept, _ := Work(x)
	if x.State.Final() || x.Failures != 1 || len(kept.Inputs) != 1 || kept.DividedAfter != 0 || w.Task("j.1").Failures != 0 {
		t.Errorf("the task is %+v with %v", x, kept)
	}
}

func TestImpossibleYieldLosesNoInput(t *testing.T) {
	obstacle, _ := Submit(&api.Submit{Id: "j.1", Work: &api.Work{Source: "1"}})
	for name, c := range map[string]struct {
		unstarted        uint32
		before, subtasks []*record.Submit
	}{
		"no started input":    {unstarted: 3},
		"a taken ID":          {unstarted: 2, before: []*record.Submit{obstacle}},
		"the ID of a subtask": {unstarted: 2, subtasks: []*record.Submit{obstacle}},
	} {
		w := newJobWorld(t, 1)
		w.submitAll(3, 0)
		for _, s := range c.before {
			w.do(s)
		}
		report := &record.Complete{Task: "j.0", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success,
			InputsDone: 1, Submits: c.subtasks, Yield: &record.Yield{Unstarted: c.unstarted}}
		AddParts(w.State, report)
		w.do(report)
		if x := w.Task("j.0"); x.Attempt != 2 || x.Failures > 0 || x.InputSpan().Count != 3 || w.Job("j").Done > 0 {
			t.Errorf("%s: the task is %+v", name, x)
		}
	}
}

func TestOnlyAutomaticBatchesWillYield(t *testing.T) {
	for name, c := range map[string]struct {
		work *api.Work
		want bool
	}{
		"automatic":     {&api.Work{Automatic: true}, true},
		"a chosen size": {&api.Work{}, false},
	} {
		w := newJobWorld(t, 1)
		w.inputs, w.sent = 2, 2
		c.work.Divisible, c.work.Inputs = true, [][]byte{[]byte("0"), []byte("1")}
		submit, _ := Submit(&api.Submit{Id: "j.0", Job: "j", Work: c.work})
		AddMapSpan(w.State, submit, c.work)
		w.do(submit)
		if got := WillYield(w.State, w.Task("j.0")); got != c.want {
			t.Errorf("%s: WillYield is %t", name, got)
		}
	}
}
