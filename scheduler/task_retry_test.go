package scheduler

import (
	"fmt"
	"testing"

	"farm/internal/chunk"
)

// retryOrDiscard returns a random command that retries or removes a finished task.
func (g *traffic) retryOrDiscard() Command {
	id := g.task()
	if list := g.s.Finished("", "", 20); len(list) > 0 && !g.one(5) {
		id = list[g.rnd.IntN(len(list))].ID
	}
	if g.one(5) {
		return []Command{&RemoveTask{ID: id}, &PurgeTask{ID: id}}[len(id)%2]
	}
	return &Retry{ID: id, Request: []string{"", "a", "b"}[g.rnd.IntN(3)]}
}

// TestRetry checks that a retried task keeps its ID and its content.
func TestRetry(t *testing.T) {
	s := newScene(t, 1)
	s.submit("a", "n", Timing{})
	s.submit("b", "n", Timing{})
	s.end("a", Permanent)
	s.refused(&Retry{ID: "b"}, Duplicate, "")
	s.refused(&Retry{ID: "no"}, NotFound, "no task no")
	s.end("b", Success)
	s.refused(&Retry{ID: "b"}, Conflict, "succeeded")
	s.refused(&RemoveTask{ID: "b"}, Conflict, "succeeded")
	s.reload()
	s.do(&Retry{ID: "a", Request: "r"})
	a := s.wantState("a", Running)
	if a.Attempt != 2 || a.Failures != 0 || string(a.Body) != "body of a" || len(a.Causes) != 1 || a.Order != 3 {
		t.Errorf("%+v", a)
	}
	s.end("a", Permanent)
	s.refused(&Retry{ID: "a", Request: "r"}, Duplicate, "")
	s.wantState("a", Failed)
	s.do(&Retry{ID: "a", Request: "s"})
	s.end("a", Success)
	if got := s.state.Finished("", "", 9); len(got) != 2 || got[0].ID != "a" {
		t.Errorf("%v", got)
	}
}

func TestJobCountsItsCancelledTasks(t *testing.T) {
	for level, want := range map[uint64]uint64{WholeJobs - 1: 0, WholeJobs: 1} {
		s := newScene(t, 1)
		s.do(&RaiseLevel{level})
		s.do(&OpenJob{ID: "j", Fold: "f"})
		s.do(&Submit{ID: "failed", Job: "j", Kind: Run})
		s.do(&Submit{ID: "folded", Job: "j", Kind: Run})
		s.do(&Submit{ID: "cancelled", Job: "j", Kind: Run, Delay: second})
		s.do(&Cancel{ID: "cancelled"})
		s.end("failed", Permanent)
		s.do(&DrainWorker{Worker: "w", Drain: true})
		s.end("folded", Success)
		s.do(&Cancel{ID: "folded/fold"})
		s.reload()
		if j := s.state.Job("j"); j.Failed != 2 || j.FoldFailed != 1 || j.CancelledTasks != want || j.CancelledFolds != want {
			t.Errorf("level %d: %+v", level, j)
		}
		s.state.Step(&RaiseLevel{NewestLevel})
		s.do(&Retry{ID: "cancelled"})
		s.do(&Retry{ID: "folded/fold"})
		if j := s.state.Job("j"); j.Failed != 1 || j.CancelledTasks+j.CancelledFolds != 0 {
			t.Errorf("level %d, after the retries: %+v", level, j)
		}
	}
}

// TestRetryOfJob checks the counts of open and finished jobs when their tasks are retried.
func TestRetryOfJob(t *testing.T) {
	s := newScene(t, 9)
	s.do(&OpenJob{ID: "j", Fold: "f"})
	for _, id := range []string{"a", "b"} {
		s.do(&Submit{ID: id, Job: "j", Kind: Run})
	}
	s.end("a", Permanent)
	s.do(&Retry{ID: "a"})
	s.end("a", Permanent)
	s.end("b", Success)
	s.do(&SealJob{ID: "j", Total: 2})
	s.end("b/fold", Permanent)
	if j := s.state.Job("j"); j.Finished == 0 || j.Failed != 1 || j.FoldFailed != 1 || j.FirstError != "a" {
		t.Fatalf("%+v", j)
	}
	s.reload()
	s.do(&Retry{ID: "a"})
	if j := s.state.jobs.open["j"]; j == nil || j.Finished != 0 || j.Failed != 0 || j.FirstError != "" {
		t.Fatalf("the job is not open again: %+v", s.state.Job("j"))
	}
	s.reload()
	s.do(&Retry{ID: "b/fold"})
	s.end("b/fold", Success)
	s.end("a", Success)
	s.end("a/fold", Success)
	if j := s.state.Job("j"); j.Finished == 0 || j.Succeeded != 2 || j.Folded != 2 || j.Failed+j.FoldFailed != 0 {
		t.Fatalf("%+v", j)
	}
	if err := checkRetained(s.state); err != nil {
		t.Error(err)
	}
}

// TestRetryOfParts checks that a patch cannot be retried after its chunks expired.
func TestRetryOfParts(t *testing.T) {
	s := newScene(t, 1)
	p := partPool[0]
	x := Delta{Require: []Item{{Key: "a", Value: []byte{}}}, Put: []Item{{Key: "b", Manifest: &chunk.Manifest{Size: uint64(len(p.Bytes)), Chunks: []chunk.Hash{p.Hash}}}}}
	s.do(&Upload{Hash: p.Hash, Bytes: p.Bytes})
	s.do(&Submit{ID: "p", Namespace: "n", Kind: PatchChunks, Body: x.Encode()})
	s.wantState("p", Failed)
	s.refused(&Retry{ID: "p"}, Conflict, "no longer kept")
	s.do(&Upload{Hash: p.Hash, Bytes: p.Bytes})
	s.do(&Retry{ID: "p"})
	s.wantState("p", Failed) // its condition still does not hold
	if err := checkParts(s.state); err != nil {
		t.Error(err)
	}
}

// TestDiscard checks that a removed task is in no list.
func TestDiscard(t *testing.T) {
	s := newScene(t, 1)
	for i, keep := range []int64{0, 0, 2 * second, 0} {
		id := fmt.Sprint("t", i)
		s.submit(id, "", Timing{Keep: keep})
		s.end(id, Permanent)
		s.wait(1)
	}
	s.do(&RemoveTask{ID: "t1"})
	s.do(&RemoveTask{ID: "t2"})
	s.reload()
	s.do(&RemoveTask{ID: "t0"})
	if got := s.state.Finished("", "", 9); len(got) != 1 || got[0].ID != "t3" {
		t.Errorf("%v", got)
	}
	if err := checkRetained(s.state); err != nil {
		t.Error(err)
	}
}
