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
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// mapTask returns the submission of a task of the map j.
func mapTask(first, count uint64) *record.Submit {
	return &record.Submit{ID: fmt.Sprint("j.", first), Job: "j", Kind: record.Run, Inputs: count, Options: &record.TaskOptions{Span: record.Span{First: first, Count: count}}}
}

func newMapScene(t *testing.T, slots uint32, open *record.OpenJob, stopAfter uint32) *scene {
	s := newScene(t, slots)
	s.do(&record.RaiseLevel{Level: since.JobRules})
	s.do(open)
	if stopAfter > 0 {
		s.do(&record.LimitFailures{ID: "j", StopAfter: stopAfter})
	}
	return s
}

// report ends a running task of a map, whose bad inputs fail. The command passes through its
// encoding.
func (s *scene) report(t *record.Task, bad map[uint64]bool) {
	s.t.Helper()
	p := t.InputSpan()
	c := &record.Complete{Task: t.ID, Attempt: t.Attempt, Worker: t.Worker, Incarnation: t.Incarnation, Status: record.Success, InputsDone: p.Count}
	for i := range p.Count {
		if bad[p.First+i] {
			c.Status, c.InputsDone, c.FailedInputs = record.Permanent, c.InputsDone-1, append(c.FailedInputs, uint32(i))
		}
	}
	if t.Cancelling && p.First%2 == 0 { // the others end before they are stopped
		c.Status, c.InputsDone = record.Stopped, 0
	}
	if c.InputsDone == 0 {
		c.FailedInputs = nil
	}
	decoded, err := record.DecodeCommand(wire.NewReader(c.AppendTo(nil)))
	if err != nil {
		s.t.Fatal(err)
	}
	s.do(decoded)
}

// runMap submits and ends tasks in a random order until nothing is left. It returns the first
// inputs of the folded tasks.
func (s *scene) runMap(rnd *rand.Rand, waiting []*record.Submit, inputs uint64, bad map[uint64]bool) (folded []uint64) {
	s.t.Helper()
	for len(waiting) > 0 || s.state.tasks.Len() > 0 {
		running := s.state.live.Where(func(t *record.Task) bool { return t.State == record.Running && t.FoldOf == "" })
		switch step := rnd.IntN(8); {
		case step < 3 && len(waiting) > 0:
			i := rnd.IntN(min(len(waiting), 3))
			if r := s.state.Step(waiting[i]); r.Code != record.OK && !r.JobStopped {
				s.t.Fatalf("%s: %+v", waiting[i].ID, r)
			}
			waiting = slices.Delete(waiting, i, i+1)
			if len(waiting) == 0 {
				s.state.Step(&record.SealJob{ID: "j", Inputs: inputs})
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
		if late := s.state.live.Where(func(t *record.Task) bool { return j.CutsOff(t) && !t.Cancelling }); len(late) > 0 {
			s.t.Fatalf("task %s goes on after the stop %+v", late[0].ID, j.Stop)
		}
	}
	return folded
}

// resumeMap takes the steps of the retry of a cancelled job, as the leader does. Each failed task
// has one input.
func (s *scene) resumeMap() {
	s.t.Helper()
	round := s.state.Job("j").Round + 1
	s.do(&record.Replace{Job: "j", Round: round})
	for _, u := range s.state.Unfinished("j", 0, 1000) {
		c := &record.Replace{Job: "j", Round: round, Task: u.Task, Last: true}
		if s.state.Task(u.Task).State == record.Failed {
			base, _, _ := strings.Cut(u.Task, "/")
			c.Items = []record.Replacement{{ID: fmt.Sprintf("%s/r%d", base, round)}}
		}
		s.do(c)
	}
}

// A map stops at the same input and folds the same results, whatever the batches and the order of
// events are. So does its retry.
func TestStopIsTheSameInEveryOrder(t *testing.T) {
	for seed := range seeds.Range(60, 1000) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		inputs, limit, folds := 1+rnd.Uint64N(40), 1+rnd.IntN(4), rnd.IntN(2) == 0
		bad := map[uint64]bool{}
		for range rnd.IntN(7) {
			bad[rnd.Uint64N(inputs)] = true
		}
		open, largest := &record.OpenJob{ID: "j"}, 1+rnd.Uint64N(6)
		if folds { // the leader divides such a batch at its failures
			open.Fold, open.Ordered, largest = "f", true, 1
		}
		var all []*record.Submit
		for first := uint64(0); first < inputs; first += all[len(all)-1].Inputs {
			all = append(all, mapTask(first, min(1+rnd.Uint64N(largest), inputs-first)))
		}
		want, last := record.Stop{After: uint32(limit)}, inputs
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
		missing := func() []*record.Submit {
			return slices.DeleteFunc(slices.Clone(all), func(c *record.Submit) bool { return s.state.Task(c.ID) != nil })
		}
		s.resumeMap()
		check("after a retry", append(folded, s.runMap(rnd, missing(), inputs, bad)...))
		s.resumeMap()
		s.state.Step(&record.SealJob{ID: "j", Inputs: inputs})
		folded = append(folded, s.runMap(rnd, missing(), inputs, nil)...)
		lacksFolds := folds && uint64(len(folded)) != inputs
		if j := s.state.Job("j"); j.Finished == 0 || j.Cancelled || j.Done != inputs || lacksFolds {
			t.Fatalf("seed %d: without failures, folded %v of %+v", seed, folded, j)
		}
	}
}

func TestStopCancelsManyTasksInSteps(t *testing.T) {
	const tasks = maxSwept + 10
	s := newMapScene(t, 1, &record.OpenJob{ID: "j"}, 1)
	for i := range uint64(tasks) {
		s.do(mapTask(i, 1))
	}
	s.end("j.0", record.Permanent)
	s.reload()
	if j := s.state.Job("j"); s.state.Task(fmt.Sprint("j.", maxSwept)).State != record.Cancelled || s.state.Task(fmt.Sprint("j.", tasks-1)).State.Final() || s.state.NextDeadline() != s.state.Clock {
		t.Fatalf("after the first step: %+v, next at %d", j, s.state.NextDeadline())
	}
	s.wait(1)
	for _, x := range s.state.live.Where(func(x *record.Task) bool { return x.Cancelling }) {
		s.end(x.ID, record.Stopped)
	}
	if j := s.state.Job("j"); j.Finished == 0 || j.CancelledTasks != tasks-1 || j.AtCancel != record.EndMissing || s.state.NextDeadline() != 0 {
		t.Fatalf("after the second step: %+v, next at %d", j, s.state.NextDeadline())
	}
	s.state.Step(&record.SealJob{ID: "j", Inputs: tasks})
	if j := s.state.Job("j"); j.LacksEnd() {
		t.Errorf("after the late end of the input: %+v", j)
	}
}

// An earlier input can still submit tasks to a job that has reached its limit, but these do not
// run.
func TestStopCancelsJoinedTasks(t *testing.T) {
	s := newMapScene(t, 2, &record.OpenJob{ID: "j"}, 1)
	s.do(mapTask(0, 1))
	s.do(mapTask(1, 1))
	s.end("j.1", record.Permanent)
	s.refused(&record.Retry{ID: "j.1"}, record.Conflict, "wait for its end")
	s.do(&record.Complete{Task: "j.0", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success, InputsDone: 1, Submits: []*record.Submit{{ID: "j.0/1", Job: "j", Kind: record.Run}}})
	s.wantState("j.0", record.Succeeded)
	s.wantState("j.0/1", record.Cancelled)
	if j := s.state.Job("j"); j.Finished == 0 || !j.Cancelled || j.Stop.At != 1 {
		t.Errorf("%+v", j)
	}
}

func TestChangedLimitOfFailures(t *testing.T) {
	s := newMapScene(t, 9, &record.OpenJob{ID: "j"}, 5)
	for i := range uint64(5) {
		s.do(mapTask(i, 1))
	}
	s.end("j.3", record.Permanent)
	s.end("j.0", record.Permanent)
	s.do(&record.Cancel{ID: "j.2"})
	s.end("j.2", record.Stopped)
	s.do(&record.Retry{ID: "j.0"})
	s.do(&record.LimitFailures{ID: "j", StopAfter: 1})
	if j := s.state.Job("j"); !j.Stop.Reached || j.Stop.At != 2 || !s.state.Task("j.4").Cancelling || s.state.Task("j.1").Cancelling {
		t.Errorf("with a lower limit: %+v", j)
	}
	s.do(&record.CancelJob{ID: "j"})
	if j := s.state.Job("j"); j.Stop != (record.Stop{After: 1}) {
		t.Errorf("after a cancellation: %+v", j)
	}
	s.refused(&record.LimitFailures{ID: "j", StopAfter: record.MaxStopAfter + 1}, record.Invalid, "too high")
	s.refused(&record.LimitFailures{ID: "none", StopAfter: 1}, record.NotFound, "no job")
}

func TestReceivedInputs(t *testing.T) {
	s := newMapScene(t, 9, &record.OpenJob{ID: "j"}, 0)
	for _, p := range []record.Span{{First: 4, Count: 2}, {First: 0, Count: 2}, {First: 9, Count: 1}, {First: 2, Count: 2}, {First: 8, Count: 1}} {
		c := mapTask(p.First, p.Count)
		c.Options.Keep = record.Second
		s.do(c)
		s.end(c.ID, record.Success)
	}
	s.wait(2 * record.Second)
	s.reload()
	if j := s.state.Job("j"); s.state.Task("j.0") != nil || !j.KnowsInputs() || !reflect.DeepEqual(j.Received, record.Spans{{First: 0, Count: 6}, {First: 8, Count: 2}}) {
		t.Fatalf("%+v", j)
	}
	s.refused(mapTask(0, 2), record.Conflict, "already received")
	s.refused(mapTask(6, 3), record.Conflict, "already received")
	s.do(mapTask(6, 2))
	for i := range uint64(record.MaxReceivedSpans) {
		s.do(mapTask(20+2*i, 1))
	}
	if j := s.state.Job("j"); j.KnowsInputs() || len(j.Received) != record.MaxReceivedSpans {
		t.Errorf("with too many gaps, the job has %d ranges", len(j.Received))
	}
}

func TestCancelledJobKeepsTheFailureOfABatchWithoutASpan(t *testing.T) {
	for level, isRepeated := range map[uint64]bool{since.SpanlessFailures - 1: false, since.SpanlessFailures: true} {
		s := newScene(t, 1)
		s.do(&record.RaiseLevel{Level: level})
		s.do(&record.OpenJob{ID: "j", Fold: "f", Ordered: true})
		s.do(&record.Submit{ID: "batch", Job: "j", Kind: record.Run, Inputs: 2})
		s.do(&record.Complete{Task: "batch", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Permanent, Cause: "failed", InputsDone: 1})
		s.do(&record.CancelJob{ID: "j"})
		s.reload()
		want := []record.Unfinished{{Order: s.state.Task("batch").Order, Task: "batch", Owed: true, Part: isRepeated}}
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
	s.do(&record.RaiseLevel{Level: level})
	s.do(&record.Submit{ID: "j.begin", Namespace: "f", Kind: record.Run})
	s.do(&record.OpenJob{ID: "j", Fold: "f", Ordered: ordered})
	for i := range uint64(2) {
		s.do(mapTask(i, 1))
		s.report(s.state.Task(fmt.Sprint("j.", i)), nil)
	}
	s.do(&record.SealJob{ID: "j", Inputs: 2})
	s.reload()
	return s
}

func TestFoldWaitsForItsBeginning(t *testing.T) {
	for _, ordered := range []bool{false, true} {
		for _, end := range []record.Status{record.Success, record.Permanent, record.Stopped} {
			s := beginFold(t, since.JobRules, ordered)
			if end == record.Stopped {
				s.do(&record.CancelJob{ID: "j"})
			}
			s.end("j.begin", end)
			if end != record.Success {
				if j := s.state.Job("j"); !j.Cancelled || j.Finished == 0 || j.Folds > 0 || (j.Begin == record.BeginFailed) != (end == record.Permanent) {
					t.Fatalf("ordered %v, status %d: %+v", ordered, end, j)
				}
				s.resumeMap()
				s.reload()
				if s.state.tasks.Len() != 1 {
					t.Fatalf("ordered %v, status %d: the retry has %d tasks before the fold has begun", ordered, end, s.state.tasks.Len())
				}
				s.end("j.begin", record.Success)
			}
			folded := s.runFolds()
			if j := s.state.Job("j"); !slices.Equal(folded, []string{"j.0", "j.1"}) || j.Finished == 0 || j.Cancelled || j.FirstError != "" {
				t.Errorf("ordered %v, status %d: folded %v of %+v", ordered, end, folded, j)
			}
		}
	}
}

func TestJobRulesNeedTheirLevel(t *testing.T) {
	s := beginFold(t, since.JobRules-1, true)
	s.refused(&record.LimitFailures{ID: "j", StopAfter: 1}, record.Invalid, "feature level 4")
	if j := s.state.Job("j"); j.Begin != record.BeginDone || j.Received != nil || j.FoldTasks() != 2 {
		t.Errorf("%+v", j)
	}
	s.do(&record.RaiseLevel{Level: since.JobRules})
	s.refused(&record.LimitFailures{ID: "j", StopAfter: 1}, record.Conflict, "began below feature level 4")
}
