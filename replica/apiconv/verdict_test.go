package apiconv

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/seeds"
	"farm/scheduler/record"
)

// runToItsEnd submits and runs the inputs of the job in a random order of events, until the job has
// ended.
func (w *jobWorld) runToItsEnd() {
	for w.pending != nil {
		w.retry(true)
		w.work()
	}
	for w.Job("j").Finished == 0 {
		switch j := w.Job("j"); {
		case w.rnd.IntN(10) == 0:
			w.load()
		case w.rnd.IntN(2) == 0 && !j.Stop.Reached:
			w.submit()
		default:
			w.work()
		}
	}
}

// The oracle is a loop over the inputs without a folded result, which ends at the limit of
// failures. It has no batches.
func TestContinuedFoldFollowsALoop(t *testing.T) {
	for seed := range seeds.Range(60, 600) {
		w := newJobWorld(t, seed)
		if !w.ordered {
			continue
		}
		limit := w.rnd.IntN(4)
		w.do(&record.LimitFailures{ID: "j", StopAfter: uint32(limit)})
		var want []uint64
		for round := 0; len(want) < int(w.inputs); round++ {
			w.bad, w.fatal = map[uint64]bool{}, map[uint64]bool{}
			for range max(4-round, 0) {
				failing := []map[uint64]bool{w.bad, w.bad, w.fatal}[w.rnd.IntN(3)]
				failing[w.rnd.Uint64N(w.inputs)] = true
			}
			if round > 1 { // a result that waits behind the stop cannot fail any more
				w.bad, w.fatal = nil, nil
			}
			if round > 0 {
				w.keepResults()
				w.retry(Job(w.Job("j")).State == "cancelled")
			}
			w.runToItsEnd()
			want = w.loop(want, limit)
			if !slices.Equal(w.folded, want) {
				t.Fatalf("seed %d, round %d, limit %d: folded %v, want %v", seed, round, limit, w.folded, want)
			}
		}
		if j := Job(w.Job("j")); j.State != "succeeded" || j.OutOfOrder == slices.IsSorted(want) {
			t.Fatalf("seed %d: folded %v: %v", seed, want, j)
		}
	}
}

// keepResults lets only those inputs fail that have no result yet.
func (w *jobWorld) keepResults() {
	lacking := map[uint64]bool{}
	for _, f := range jobFailures(w.State, &api.ListFailures{Job: "j"}).Failures {
		lacking[f.Position] = !f.Fold
	}
	for n := range w.sent {
		if !lacking[n] {
			delete(w.bad, n)
			delete(w.fatal, n)
		}
	}
}

// loop appends the inputs that one round folds.
func (w *jobWorld) loop(folded []uint64, limit int) []uint64 {
	failures := 0
	for n := range w.inputs {
		switch {
		case slices.Contains(folded, n):
		case !w.bad[n] && !w.fatal[n]:
			folded = append(folded, n)
		case failures+1 == limit:
			return folded
		default:
			failures++
		}
	}
	return folded
}

// A job says that its fold is out of order exactly if it is, whatever is cancelled, retried and
// divided.
func TestJobKnowsTheOrderOfItsFold(t *testing.T) {
	for seed := range seeds.Range(60, 600) {
		w := newJobWorld(t, seed)
		w.unfoldable = map[uint64]bool{w.rnd.Uint64N(2 * w.inputs): true}
		w.play(w.rnd.IntN(150))
		w.bad, w.fatal, w.unfoldable = nil, nil, nil
		for _, resume := range []bool{true, true, false} {
			w.retry(resume)
			w.finish()
		}
		j := Job(w.Job("j"))
		if want := w.ordered && !slices.IsSorted(w.folded); j.State != "succeeded" || j.OutOfOrder != want {
			t.Fatalf("seed %d: folded %v: %v", seed, w.folded, j)
		}
	}
}

// However often a fold fails, it skips only those results, and each failure names its input.
func TestManyFailedFolds(t *testing.T) {
	w := newJobWorld(t, 1)
	w.inputs, w.bad, w.fatal, w.unfoldable = 300, map[uint64]bool{8: true}, nil, map[uint64]bool{}
	var good, bad, named []uint64
	for n := range w.inputs {
		switch {
		case w.bad[n]:
		case n%2 == 1:
			w.unfoldable[n], bad = true, append(bad, n)
		default:
			good = append(good, n)
		}
	}
	w.finish()
	for q := (&api.ListFailures{Job: "j"}); ; {
		list := jobFailures(w.State, q)
		for _, f := range list.Failures {
			if f.Fold && string(f.Input) == fmt.Sprint(f.Position) {
				named = append(named, f.Position)
			}
		}
		q.From = list.Next
		if q.From == 0 {
			break
		}
	}
	slices.Sort(named)
	slices.Sort(w.folded)
	if !slices.Equal(w.folded, good) || !slices.Equal(named, bad) {
		t.Errorf("folded %v, and the failures name %v", w.folded, named)
	}
}

func TestRetryRaisesLimits(t *testing.T) {
	w := newJobWorld(t, 1)
	for i, timeout := range []time.Duration{time.Second, time.Second, 0, time.Hour} {
		work := &api.Work{First: uint64(i), Inputs: [][]byte{[]byte("0")}}
		c, _ := Submit(&api.Submit{Id: mapTaskID("j", work.First), Job: "j", Work: work, Timeout: int64(timeout)})
		AddMapSpan(w.State, c, work)
		w.do(c)
	}
	w.do(&record.Complete{Task: "j.0", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Failure})
	w.do(&record.WorkerLost{Worker: "w", Incarnation: 1})
	w.do(&record.CancelJob{ID: "j"})
	w.pending = &Retry{Request: &api.RetryJob{Id: "j", Round: 1, Resume: true, LeastTimeout: int64(time.Minute)}}
	for w.pending != nil {
		w.retry(true)
	}
	w.load()
	got := fmt.Sprint(w.Job("j").Changed)
	for _, id := range []string{"j.0/r1", "j.1", "j.2", "j.3"} {
		x := w.Task(id)
		got += fmt.Sprint(", ", x.State, " ", time.Duration(x.Timeout))
	}
	want := "{60000000000 0 0}, queued 1m0s, queued 1m0s, queued 0s, queued 1h0m0s"
	if got != want {
		t.Errorf("\n got %s\nwant %s", got, want)
	}
}

// sum is a job whose fold adds the number 1 to a variable for each input.
type sum struct {
	id, variable string
	fresh        bool
	begun        bool
	left         int    // inputs that are not folded
	inputs       uint64 // inputs that are
	own          []int  // marks of its results
	sound        bool   // after its last fold, the variable had all its results, and if fresh no others
}

// sharedWorld runs sums in one namespace. The oracle keeps a mark for each result that a variable
// contains.
type sharedWorld struct {
	*jobWorld
	marks map[string][]int
	next  int
}

// commit lets a running task of the namespace give a variable its present marks. Like a worker, it
// reports only a change.
func (w *sharedWorld) commit(id, variable string, changed bool) {
	x, n := w.Task(id), w.Namespace("shared")
	c := &record.Complete{Task: id, Attempt: x.Attempt, Worker: "w", Incarnation: 1, Status: record.Success, Epoch: n.Epoch, BaseVersion: n.Version, InputsDone: 1}
	if changed {
		c.Delta.Put = []record.Item{{Key: "v/" + variable, Value: fmt.Append(nil, w.marks[variable])}}
	}
	if r := w.do(c); r.Code != record.OK {
		w.Fatal(r)
	}
}

func (w *sharedWorld) step(s *sum) {
	if !s.begun {
		if s.fresh {
			w.do(&record.Submit{ID: s.id + ".begin", Namespace: "shared", Kind: record.Run})
			changed := len(w.marks[s.variable]) > 0
			w.marks[s.variable] = nil
			w.commit(s.id+".begin", s.variable, changed)
		}
		spec := &api.JobSpec{Source: "var " + s.variable + " int", FoldNamespace: "shared", FoldCall: "Add", FoldAnyOrder: true}
		c, _ := openJob(&api.OpenJob{Id: s.id, Spec: spec}).Command(w.State, 0)
		w.do(c)
		s.begun = true
		return
	}
	id := mapTaskID(s.id, s.inputs)
	w.do(&record.Submit{ID: id, Job: s.id, Kind: record.Run, Inputs: 1})
	w.do(&record.Complete{Task: id, Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success, InputsDone: 1})
	w.next++
	s.own, s.inputs, s.left = append(s.own, w.next), s.inputs+1, s.left-1
	w.marks[s.variable] = append(w.marks[s.variable], w.next)
	w.commit(id+"/fold", s.variable, true)
	has := w.marks[s.variable]
	s.sound = slices.Contains(has, s.own[0]) && (!s.fresh || len(has) == len(s.own))
	if s.left == 0 {
		w.do(&record.SealJob{ID: s.id, Inputs: s.inputs})
	}
}

// A job whose total is wrong never succeeds. One that has its variable for itself, or only shares
// it on purpose, always does.
func TestFoldsInOneNamespace(t *testing.T) {
	for seed := range seeds.Range(60, 600) {
		w := &sharedWorld{jobWorld: newJobWorld(t, seed), marks: map[string][]int{}}
		rnd := rand.New(rand.NewPCG(seed, 1))
		var all []*sum
		for i := range 2 + rnd.IntN(2) {
			all = append(all, &sum{id: "sum" + strconv.Itoa(i), variable: []string{"a", "b"}[rnd.IntN(2)], fresh: rnd.IntN(3) > 0, left: 1 + rnd.IntN(3)})
		}
		overlapped := map[*sum]bool{}
		for open := slices.Clone(all); len(open) > 0; open = slices.DeleteFunc(open, func(s *sum) bool { return s.left == 0 }) {
			s := open[rnd.IntN(1+rnd.IntN(len(open)))]
			for _, other := range open {
				matters := other.fresh || (s.fresh && !s.begun)
				if other != s && other.begun && other.variable == s.variable && matters {
					overlapped[other] = true
				}
			}
			w.step(s)
			w.load()
		}
		for _, s := range all {
			j := Job(w.Job(s.id))
			succeeded := j.State == "succeeded"
			if (succeeded && !s.sound) || (!succeeded && !overlapped[s]) || succeeded != (j.Disturbed == "") {
				t.Fatalf("seed %d: %+v ends as %v", seed, s, j)
			}
		}
	}
}

func TestFoldWhoseNamespaceIsRemoved(t *testing.T) {
	w := &sharedWorld{jobWorld: newJobWorld(t, 1), marks: map[string][]int{}}
	s := &sum{id: "sum", variable: "a", fresh: true, left: 2}
	w.step(s)
	w.step(s)
	w.do(&record.Submit{ID: "drop", Namespace: "shared", Kind: record.Drop})
	w.records.Scan("fv/", "", func(key string, _ []byte) bool {
		t.Errorf("the record %q is left", key)
		return true
	})
	w.step(s)
	if j := Job(w.Job("sum")); j.State != "failed" {
		t.Errorf("the job is %v", j)
	}
}
