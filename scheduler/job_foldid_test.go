package scheduler

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"farm/internal/testutil/seeds"
)

// submitA opens a job with a fold, whose task "a" stays for only a minute.
func (s *scene) submitA(job string) {
	s.t.Helper()
	s.do(&OpenJob{ID: job, Fold: "f"})
	s.do(&Submit{ID: "a", Job: job, Kind: Run, Inputs: 2, Options: &TaskOptions{Timing: Timing{Keep: 60 * second}}})
}

// Jobs use one ID again and again, while the level rises. Some stay open for weeks, and some are removed.
func TestFoldsOfTasksWithOneID(t *testing.T) {
	const jobs = 8
	for seed := range seeds.Range(50, 500) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		s, twin := newScene(t, 1), newScene(t, 1)
		both := func(step func(*scene)) {
			step(s)
			step(twin)
			twin.reload()
			if !reflect.DeepEqual(s.state.settled(), twin.state.settled()) || s.state.NextDeadline() != twin.state.NextDeadline() {
				t.Fatalf("seed %d: a replica that restarts differs", seed)
			}
			finishedIDs(t, s.state, 3)
			if err := s.state.CheckRecords(neverStop); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
		}
		try := func(c Command) { both(func(s *scene) { s.state.Step(c) }) }
		try(&RaiseLevel{distinctFolds - 1})
		upgrade := rnd.IntN(jobs + 1)
		for n := range jobs {
			if n == upgrade {
				try(&RaiseLevel{distinctFolds})
			}
			status := []Status{Success, Permanent}[rnd.IntN(2)]
			both(func(s *scene) {
				s.submitA(fmt.Sprint(n))
				s.end("a", Success)
				s.wait(second)
				s.end("a/fold", status)
			})
			if upgrade == 0 {
				s.wantTasks("a/fold a")
			}
			pause := (1 + rnd.Int64N(9)) * Retention / 10
			both(func(s *scene) { s.wait(pause) })
			if n >= upgrade && s.state.Task("a/fold") == nil {
				t.Fatalf("seed %d: the fold task of job %d has expired too early", seed, n)
			}
			if rnd.IntN(4) == 0 {
				both(func(s *scene) { s.wait(Retention) })
			}
			try(&SealJob{ID: fmt.Sprint(rnd.IntN(n + 1)), Total: 1})
			try(&RemoveJob{fmt.Sprint(rnd.IntN(n + 1))})
		}
		both(func(s *scene) { endEverything(s.state) })
		if left := finishedIDs(t, s.state, 3); len(left) > 0 || s.state.Task("a/fold") != nil {
			t.Fatalf("seed %d: the fold task remains, and the list has %v", seed, left)
		}
	}
}

func TestFoldIsNotRetriedWithTheResultsOfALaterTask(t *testing.T) {
	for level, want := range map[uint64]Code{distinctFolds - 1: OK, distinctFolds: Conflict} {
		s := newScene(t, 1)
		s.do(&RaiseLevel{level})
		s.submitA("j")
		s.end("a", Success)
		s.end("a/fold", Permanent)
		s.wait(Retention / 2)
		s.finishTask(Submit{ID: "a"}, Success)
		if got := s.state.TaskToRetry(s.state.Unfinished("j", 0, 1)[0]); (got != nil) != (want == OK) {
			t.Errorf("level %d: a retry of the job gets %v", level, got)
		}
		if got := s.state.InputOf(s.state.Task("a/fold"), "a"); (got != nil) != (want == OK) {
			t.Errorf("level %d: the fold gets the results of %v", level, got)
		}
		if r := s.state.Step(&Retry{ID: "a/fold"}); r.Code != want {
			t.Errorf("level %d: %v, want %v", level, r, want)
		}
	}
}

func TestTaskStaysWhileItsFoldRuns(t *testing.T) {
	for level, want := range map[uint64]Code{distinctFolds - 1: OK, distinctFolds: Conflict} {
		s := newScene(t, 1)
		s.do(&RaiseLevel{level})
		s.submitA("j")
		s.do(&Complete{Task: "a", Attempt: 1, Worker: "w", Incarnation: 1, Status: Permanent, Cause: "failed", InputsDone: 1})
		s.wantState("a/fold", Running)
		if r := s.state.Step(&RemoveTask{"a"}); r.Code != want {
			t.Errorf("level %d: %v, want %v", level, r, want)
		}
	}
}

// The entry of the overwritten task is due first. It must leave the new task alone.
func TestOverwrittenFoldExpiresAlone(t *testing.T) {
	s := newScene(t, 1)
	s.do(&RaiseLevel{distinctFolds - 1})
	for _, job := range []string{"first", "second"} {
		s.wait(Retention / 2)
		s.submitA(job)
		s.do(&SealJob{ID: job, Total: 1})
		s.end("a", Success)
		s.end("a/fold", Success)
	}
	s.do(&RaiseLevel{distinctFolds})
	s.wait(Retention * 3 / 4)
	s.wantTasks("a/fold")
}

func TestRetryOfAJobAdoptsNoEarlierTask(t *testing.T) {
	for _, level := range []uint64{distinctReplacements - 1, distinctReplacements} {
		s := newScene(t, 1)
		s.do(&RaiseLevel{level})
		fail := func(job string) *Replace {
			s.do(&OpenJob{ID: job})
			s.finishTask(Submit{ID: "a", Job: job, Inputs: 1}, Permanent)
			s.do(&SealJob{ID: job, Total: 1})
			return &Replace{Job: job, Round: 1, Task: "a", Last: true, Items: []Replacement{{ID: "a/r1"}}}
		}
		s.do(fail("first"))
		s.end("a/r1", Success)
		s.do(&RemoveTask{"a"})
		retry, want := fail("second"), Succeeded
		if level >= distinctReplacements {
			s.refused(retry, Conflict, "needs the ID a/r1")
			s.do(&PurgeTask{"a/r1"})
			want = Running
		}
		s.do(retry)
		s.wantState("a/r1", want)
	}
}
