package scheduler

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"farm/internal/base/wire"
	"farm/internal/testutil/seeds"
)

// mapTask returns the submission of a task of the map j.
func mapTask(first, count uint64) *Submit {
	return &Submit{ID: fmt.Sprint("j.", first), Job: "j", Kind: Run, Inputs: count, Options: &TaskOptions{Span: Span{first, count}}}
}

func newMapScene(t *testing.T, slots uint32, open *OpenJob, stopAfter uint32) *scene {
	s := newScene(t, slots)
	s.do(&RaiseLevel{Level: JobRules})
	s.do(open)
	if stopAfter > 0 {
		s.do(&LimitFailures{"j", stopAfter})
	}
	return s
}

// report ends a running task of a map, whose bad inputs fail. The command passes through its encoding.
func (s *scene) report(t *TaskRecord, bad map[uint64]bool) {
	s.t.Helper()
	p := t.InputSpan()
	c := &Complete{Task: t.ID, Attempt: t.Attempt, Worker: t.Worker, Incarnation: t.Incarnation, Status: Success, InputsDone: p.Count}
	for i := range p.Count {
		if bad[p.First+i] {
			c.Status, c.InputsDone, c.FailedInputs = Permanent, c.InputsDone-1, append(c.FailedInputs, uint32(i))
		}
	}
	if t.Cancelling && p.First%2 == 0 { // the others end before they are stopped
		c.Status, c.InputsDone = Stopped, 0
	}
	if c.InputsDone == 0 {
		c.FailedInputs = nil
	}
	decoded, err := DecodeCommand(wire.NewReader(c.AppendTo(nil)))
	if err != nil {
		s.t.Fatal(err)
	}
	s.do(decoded)
}

// runMap submits and ends tasks in a random order until nothing is left. It returns the first inputs of the folded tasks.
func (s *scene) runMap(rnd *rand.Rand, waiting []*Submit, inputs uint64, bad map[uint64]bool) (folded []uint64) {
	s.t.Helper()
	for len(waiting) > 0 || len(s.state.tasks.byID) > 0 {
		running := s.state.live.where(func(t *TaskRecord) bool { return t.State == Running && t.FoldOf == "" })
		switch step := rnd.IntN(8); {
		case step < 3 && len(waiting) > 0:
			i := rnd.IntN(min(len(waiting), 3))
			if r := s.state.Step(waiting[i]); r.Code != OK && !r.JobStopped {
				s.t.Fatalf("%s: %+v", waiting[i].ID, r)
			}
			waiting = slices.Delete(waiting, i, i+1)
			if len(waiting) == 0 {
				s.state.Step(&SealJob{ID: "j", Inputs: inputs})
			}
		case step < 6 && len(running) > 0:
			s.report(running[rnd.IntN(len(running))], bad)
		case step == 6:
			for _, id := range s.runFolds() {
				folded = append(folded, s.state.Task(id).InputSpan().First)
			}
		case rnd.IntN(4) == 0:
			s.reload()
		}
		if err := checkJobs(s.state); err != nil {
			s.t.Fatal(err)
		}
		j := s.state.Job("j")
		if late := s.state.live.where(func(t *TaskRecord) bool { return j.cutsOff(t) && !t.Cancelling }); len(late) > 0 {
			s.t.Fatalf("task %s goes on after the stop %+v", late[0].ID, j.Stop)
		}
	}
	return folded
}

// resumeMap takes the steps of the retry of a cancelled job, as the leader does. Each failed task has one input.
func (s *scene) resumeMap() {
	s.t.Helper()
	round := s.state.Job("j").Round + 1
	s.do(&Replace{Job: "j", Round: round})
	for _, u := range s.state.Unfinished("j", 0, 1000) {
		c := &Replace{Job: "j", Round: round, Task: u.Task, Last: true}
		if s.state.Task(u.Task).State == Failed {
			base, _, _ := strings.Cut(u.Task, "/")
			c.Items = []Replacement{{ID: fmt.Sprintf("%s/r%d", base, round)}}
		}
		s.do(c)
	}
}

// A map stops at the same input and folds the same results, whatever the batches and the order of events are. So does its retry.
func TestStopIsTheSameInEveryOrder(t *testing.T) {
	for seed := range seeds.Range(60, 1000) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		inputs, limit, folds := 1+rnd.Uint64N(40), 1+rnd.IntN(4), rnd.IntN(2) == 0
		bad := map[uint64]bool{}
		for range rnd.IntN(7) {
			bad[rnd.Uint64N(inputs)] = true
		}
		open, largest := &OpenJob{ID: "j"}, 1+rnd.Uint64N(6)
		if folds { // the leader divides such a batch at its failures
			open.Fold, open.Ordered, largest = "f", true, 1
		}
		var all []*Submit
		for first := uint64(0); first < inputs; first += all[len(all)-1].Inputs {
			all = append(all, mapTask(first, min(1+rnd.Uint64N(largest), inputs-first)))
		}
		want, last := Stop{After: uint32(limit)}, inputs
		if failed := slices.Sorted(maps.Keys(bad)); len(failed) >= limit {
			last = failed[limit-1]
			want.Failed, want.Reached, want.At = uint32(limit), true, last
		}
		var wantFolded []uint64
		for i := range last {
			if folds && !bad[i] {
				wantFolded = append(wantFolded, i)
			}
		}
		s := newMapScene(t, 1+rnd.Uint32N(8), open, uint32(limit))
		check := func(when string, folded []uint64) {
			j := s.state.Job("j")
			if j.Finished == 0 || j.Stop != want || j.Cancelled != want.Reached || !slices.Equal(folded, wantFolded) {
				t.Fatalf("seed %d, %s: folded %v of %+v; want %v and %+v", seed, when, folded, j, wantFolded, want)
			}
			for key := range s.state.settled() {
				if strings.HasPrefix(key, "x/") || strings.HasPrefix(key, "o/") {
					t.Fatalf("seed %d, %s: the record %q is left", seed, when, key)
				}
			}
		}
		folded := s.runMap(rnd, slices.Clone(all), inputs, bad)
		check("at first", folded)
		if !want.Reached || largest > 1 {
			continue
		}
		missing := func() []*Submit {
			return slices.DeleteFunc(slices.Clone(all), func(c *Submit) bool { return s.state.Task(c.ID) != nil })
		}
		s.resumeMap()
		check("after a retry", append(folded, s.runMap(rnd, missing(), inputs, bad)...))
		s.resumeMap()
		s.state.Step(&SealJob{ID: "j", Inputs: inputs})
		folded = append(folded, s.runMap(rnd, missing(), inputs, nil)...)
		lacksFolds := folds && uint64(len(folded)) != inputs
		if j := s.state.Job("j"); j.Finished == 0 || j.Cancelled || j.Done != inputs || lacksFolds {
			t.Fatalf("seed %d: without failures, folded %v of %+v", seed, folded, j)
		}
	}
}

func TestStopCancelsManyTasksInSteps(t *testing.T) {
	const tasks = maxSwept + 10
	s := newMapScene(t, 1, &OpenJob{ID: "j"}, 1)
	for i := range uint64(tasks) {
		s.do(mapTask(i, 1))
	}
	s.end("j.0", Permanent)
	s.reload()
	if j := s.state.Job("j"); s.state.Task(fmt.Sprint("j.", maxSwept)).State != Cancelled || s.state.Task(fmt.Sprint("j.", tasks-1)).State.Final() || s.state.NextDeadline() != s.state.Clock {
		t.Fatalf("after the first step: %+v, next at %d", j, s.state.NextDeadline())
	}
	s.wait(1)
	for _, x := range s.state.live.where(func(x *TaskRecord) bool { return x.Cancelling }) {
		s.end(x.ID, Stopped)
	}
	if j := s.state.Job("j"); j.Finished == 0 || j.CancelledTasks != tasks-1 || j.AtCancel != EndMissing || s.state.NextDeadline() != 0 {
		t.Fatalf("after the second step: %+v, next at %d", j, s.state.NextDeadline())
	}
	s.state.Step(&SealJob{ID: "j", Inputs: tasks})
	if j := s.state.Job("j"); j.LacksEnd() {
		t.Errorf("after the late end of the input: %+v", j)
	}
}

// An earlier input can still submit tasks to a job that has reached its limit, but these do not run.
func TestStopCancelsJoinedTasks(t *testing.T) {
	s := newMapScene(t, 2, &OpenJob{ID: "j"}, 1)
	s.do(mapTask(0, 1))
	s.do(mapTask(1, 1))
	s.end("j.1", Permanent)
	s.refused(&Retry{ID: "j.1"}, Conflict, "wait for its end")
	s.do(&Complete{Task: "j.0", Attempt: 1, Worker: "w", Incarnation: 1, Status: Success, InputsDone: 1, Submits: []*Submit{{ID: "j.0/1", Job: "j", Kind: Run}}})
	s.wantState("j.0", Succeeded)
	s.wantState("j.0/1", Cancelled)
	if j := s.state.Job("j"); j.Finished == 0 || !j.Cancelled || j.Stop.At != 1 {
		t.Errorf("%+v", j)
	}
}

func TestChangedLimitOfFailures(t *testing.T) {
	s := newMapScene(t, 9, &OpenJob{ID: "j"}, 5)
	for i := range uint64(5) {
		s.do(mapTask(i, 1))
	}
	s.end("j.3", Permanent)
	s.end("j.0", Permanent)
	s.do(&Cancel{ID: "j.2"})
	s.end("j.2", Stopped)
	s.do(&Retry{ID: "j.0"})
	s.do(&LimitFailures{"j", 1})
	if j := s.state.Job("j"); !j.Stop.Reached || j.Stop.At != 2 || !s.state.Task("j.4").Cancelling || s.state.Task("j.1").Cancelling {
		t.Errorf("with a lower limit: %+v", j)
	}
	s.do(&CancelJob{ID: "j"})
	if j := s.state.Job("j"); j.Stop != (Stop{After: 1}) {
		t.Errorf("after a cancellation: %+v", j)
	}
	s.refused(&LimitFailures{"j", MaxStopAfter + 1}, Invalid, "too high")
	s.refused(&LimitFailures{"none", 1}, NotFound, "no job")
}

func TestReceivedInputs(t *testing.T) {
	s := newMapScene(t, 9, &OpenJob{ID: "j"}, 0)
	for _, p := range []Span{{4, 2}, {0, 2}, {9, 1}, {2, 2}, {8, 1}} {
		c := mapTask(p.First, p.Count)
		c.Options.Keep = second
		s.do(c)
		s.end(c.ID, Success)
	}
	s.wait(2 * second)
	s.reload()
	if j := s.state.Job("j"); s.state.Task("j.0") != nil || !j.KnowsInputs() || !reflect.DeepEqual(j.Received, Spans{{0, 6}, {8, 2}}) {
		t.Fatalf("%+v", j)
	}
	s.refused(mapTask(0, 2), Conflict, "already received")
	s.refused(mapTask(6, 3), Conflict, "already received")
	s.do(mapTask(6, 2))
	for i := range uint64(MaxReceivedSpans) {
		s.do(mapTask(20+2*i, 1))
	}
	if j := s.state.Job("j"); j.KnowsInputs() || len(j.Received) != MaxReceivedSpans {
		t.Errorf("with too many gaps, the job has %d ranges", len(j.Received))
	}
}

func TestCancelledJobKeepsTheFailureOfABatchWithoutASpan(t *testing.T) {
	for level, isRepeated := range map[uint64]bool{spanlessFailures - 1: false, spanlessFailures: true} {
		s := newScene(t, 1)
		s.do(&RaiseLevel{Level: level})
		s.do(&OpenJob{ID: "j", Fold: "f", Ordered: true})
		s.do(&Submit{ID: "batch", Job: "j", Kind: Run, Inputs: 2})
		s.do(&Complete{Task: "batch", Attempt: 1, Worker: "w", Incarnation: 1, Status: Permanent, Cause: "failed", InputsDone: 1})
		s.do(&CancelJob{ID: "j"})
		s.reload()
		want := []Unfinished{{Order: s.state.Task("batch").Order, Task: "batch", Owed: true, Part: isRepeated}}
		if got := s.state.Unfinished("j", 0, 10); !slices.Equal(got, want) {
			t.Errorf("level %d: a retry must handle %+v, want %+v", level, got, want)
		}
		if s.state.OnlyUnfolded(s.state.Task("batch")) == isRepeated {
			t.Errorf("level %d: a retry repeats the failed input: %v, want %v", level, !isRepeated, isRepeated)
		}
		if err := checkJobs(s.state); (err == nil) != isRepeated {
			t.Errorf("level %d: the check of random histories must notice exactly the old record, and says: %v", level, err)
		}
	}
}

// beginFold opens a map with a fold whose first task waits, and ends its two inputs.
func beginFold(t *testing.T, level uint64, ordered bool) *scene {
	s := newScene(t, 9)
	s.do(&RaiseLevel{Level: level})
	s.do(&Submit{ID: "j.begin", Namespace: "f", Kind: Run})
	s.do(&OpenJob{ID: "j", Fold: "f", Ordered: ordered})
	for i := range uint64(2) {
		s.do(mapTask(i, 1))
		s.report(s.state.Task(fmt.Sprint("j.", i)), nil)
	}
	s.do(&SealJob{ID: "j", Inputs: 2})
	s.reload()
	return s
}

func TestFoldWaitsForItsBeginning(t *testing.T) {
	for _, ordered := range []bool{false, true} {
		for _, end := range []Status{Success, Permanent, Stopped} {
			s := beginFold(t, JobRules, ordered)
			if end == Stopped {
				s.do(&CancelJob{ID: "j"})
			}
			s.end("j.begin", end)
			if end != Success {
				if j := s.state.Job("j"); !j.Cancelled || j.Finished == 0 || j.Folds > 0 || (j.Begin == BeginFailed) != (end == Permanent) {
					t.Fatalf("ordered %v, status %d: %+v", ordered, end, j)
				}
				s.resumeMap()
				s.reload()
				if len(s.state.tasks.byID) != 1 {
					t.Fatalf("ordered %v, status %d: the retry has %d tasks before the fold has begun", ordered, end, len(s.state.tasks.byID))
				}
				s.end("j.begin", Success)
			}
			folded := s.runFolds()
			if j := s.state.Job("j"); !slices.Equal(folded, []string{"j.0", "j.1"}) || j.Finished == 0 || j.Cancelled || j.FirstError != "" {
				t.Errorf("ordered %v, status %d: folded %v of %+v", ordered, end, folded, j)
			}
		}
	}
}

func TestJobRulesNeedTheirLevel(t *testing.T) {
	s := beginFold(t, JobRules-1, true)
	s.refused(&LimitFailures{"j", 1}, Invalid, "feature level 4")
	if j := s.state.Job("j"); j.Begin != BeginDone || j.Received != nil || j.foldTasks() != 2 {
		t.Errorf("%+v", j)
	}
	s.do(&RaiseLevel{Level: JobRules})
	s.refused(&LimitFailures{"j", 1}, Conflict, "began below feature level 4")
}
