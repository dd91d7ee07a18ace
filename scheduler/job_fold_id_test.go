package scheduler

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// submitA opens a job with a fold, whose task "a" stays for only a minute.
func (s *scene) submitA(job string) {
	s.t.Helper()
	s.do(&record.OpenJob{ID: job, Fold: "f"})
	s.do(&record.Submit{ID: "a", Job: job, Kind: record.Run, Inputs: 2, Options: &record.TaskOptions{Timing: record.Timing{Keep: 60 * record.Second}}})
}

// Jobs use one ID again and again, while the level rises. Some stay open for weeks, and some are
// removed.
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
		try := func(c record.Command) { both(func(s *scene) { s.state.Step(c) }) }
		try(&record.RaiseLevel{Level: since.DistinctFolds - 1})
		upgrade := rnd.IntN(jobs + 1)
		for n := range jobs {
			if n == upgrade {
				try(&record.RaiseLevel{Level: since.DistinctFolds})
			}
			status := []record.Status{record.Success, record.Permanent}[rnd.IntN(2)]
			both(func(s *scene) {
				s.submitA(fmt.Sprint(n))
				s.end("a", record.Success)
				s.wait(record.Second)
				s.end("a/fold", status)
			})
			if upgrade == 0 {
				s.wantTasks("a/fold a")
			}
			pause := (1 + rnd.Int64N(9)) * record.Retention / 10
			both(func(s *scene) { s.wait(pause) })
			if n >= upgrade && s.state.Task("a/fold") == nil {
				t.Fatalf("seed %d: the fold task of job %d has expired too early", seed, n)
			}
			if rnd.IntN(4) == 0 {
				both(func(s *scene) { s.wait(record.Retention) })
			}
			try(&record.SealJob{ID: fmt.Sprint(rnd.IntN(n + 1)), Total: 1})
			try(&record.RemoveJob{ID: fmt.Sprint(rnd.IntN(n + 1))})
		}
		both(func(s *scene) { endEverything(s.state) })
		if left := finishedIDs(t, s.state, 3); len(left) > 0 || s.state.Task("a/fold") != nil {
			t.Fatalf("seed %d: the fold task remains, and the list has %v", seed, left)
		}
	}
}

func TestFoldIsNotRetriedWithTheResultsOfALaterTask(t *testing.T) {
	for level, want := range map[uint64]record.Code{since.DistinctFolds - 1: record.OK, since.DistinctFolds: record.Conflict} {
		s := newScene(t, 1)
		s.do(&record.RaiseLevel{Level: level})
		s.submitA("j")
		s.end("a", record.Success)
		s.end("a/fold", record.Permanent)
		s.wait(record.Retention / 2)
		s.finishTask(record.Submit{ID: "a"}, record.Success)
		if got := s.state.TaskToRetry(s.state.Unfinished("j", 0, 1)[0]); (got != nil) != (want == record.OK) {
			t.Errorf("level %d: a retry of the job gets %v", level, got)
		}
		if got := s.state.InputOf(s.state.Task("a/fold"), "a"); (got != nil) != (want == record.OK) {
			t.Errorf("level %d: the fold gets the results of %v", level, got)
		}
		if r := s.state.Step(&record.Retry{ID: "a/fold"}); r.Code != want {
			t.Errorf("level %d: %v, want %v", level, r, want)
		}
	}
}

func TestTaskStaysWhileItsFoldRuns(t *testing.T) {
	for level, want := range map[uint64]record.Code{since.DistinctFolds - 1: record.OK, since.DistinctFolds: record.Conflict} {
		s := newScene(t, 1)
		s.do(&record.RaiseLevel{Level: level})
		s.submitA("j")
		s.do(&record.Complete{Task: "a", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Permanent, Cause: "failed", InputsDone: 1})
		s.wantState("a/fold", record.Running)
		if r := s.state.Step(&record.RemoveTask{ID: "a"}); r.Code != want {
			t.Errorf("level %d: %v, want %v", level, r, want)
		}
	}
}

// The entry of the overwritten task is due first. It must leave the new task alone.
func TestOverwrittenFoldExpiresAlone(t *testing.T) {
	s := newScene(t, 1)
	s.do(&record.RaiseLevel{Level: since.DistinctFolds - 1})
	for _, job := range []string{"first", "second"} {
		s.wait(record.Retention / 2)
		s.submitA(job)
		s.do(&record.SealJob{ID: job, Total: 1})
		s.end("a", record.Success)
		s.end("a/fold", record.Success)
	}
	s.do(&record.RaiseLevel{Level: since.DistinctFolds})
	s.wait(record.Retention * 3 / 4)
	s.wantTasks("a/fold")
}

func TestRetryOfAJobAdoptsNoEarlierTask(t *testing.T) {
	for _, level := range []uint64{since.DistinctReplacements - 1, since.DistinctReplacements} {
		s := newScene(t, 1)
		s.do(&record.RaiseLevel{Level: level})
		fail := func(job string) *record.Replace {
			s.do(&record.OpenJob{ID: job})
			s.finishTask(record.Submit{ID: "a", Job: job, Inputs: 1}, record.Permanent)
			s.do(&record.SealJob{ID: job, Total: 1})
			return &record.Replace{Job: job, Round: 1, Task: "a", Last: true, Items: []record.Replacement{{ID: "a/r1"}}}
		}
		s.do(fail("first"))
		s.end("a/r1", record.Success)
		s.do(&record.RemoveTask{ID: "a"})
		retry, want := fail("second"), record.Succeeded
		if level >= since.DistinctReplacements {
			s.refused(retry, record.Conflict, "needs the ID a/r1")
			s.do(&record.PurgeTask{ID: "a/r1"})
			want = record.Running
		}
		s.do(retry)
		s.wantState("a/r1", want)
	}
}
