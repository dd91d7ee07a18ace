package scheduler

import (
	"fmt"
	"testing"

	"farm/internal/chunk"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// retryOrDiscard returns a random command that retries or removes a finished task.
func (g *traffic) retryOrDiscard() record.Command {
	id := g.task()
	if list := g.s.Finished("", "", 20); len(list) > 0 && !g.one(5) {
		id = list[g.rnd.IntN(len(list))].ID
	}
	if g.one(5) {
		return []record.Command{&record.RemoveTask{ID: id}, &record.PurgeTask{ID: id}}[len(id)%2]
	}
	return &record.Retry{ID: id, Request: []string{"", "a", "b"}[g.rnd.IntN(3)]}
}

// TestRetry checks that a retried task keeps its ID and its content.
func TestRetry(t *testing.T) {
	s := newScene(t, 1)
	s.submit("a", "n", record.Timing{})
	s.submit("b", "n", record.Timing{})
	s.end("a", record.Permanent)
	s.refused(&record.Retry{ID: "b"}, record.Duplicate, "")
	s.refused(&record.Retry{ID: "no"}, record.NotFound, "no task no")
	s.end("b", record.Success)
	s.refused(&record.Retry{ID: "b"}, record.Conflict, "succeeded")
	s.refused(&record.RemoveTask{ID: "b"}, record.Conflict, "succeeded")
	s.reload()
	s.do(&record.Retry{ID: "a", Request: "r"})
	a := s.wantState("a", record.Running)
	if a.Attempt != 2 || a.Failures != 0 || string(a.Body) != "body of a" || len(a.Causes) != 1 || a.Order != 3 {
		t.Errorf("%+v", a)
	}
	s.end("a", record.Permanent)
	s.refused(&record.Retry{ID: "a", Request: "r"}, record.Duplicate, "")
	s.wantState("a", record.Failed)
	s.do(&record.Retry{ID: "a", Request: "s"})
	s.end("a", record.Success)
	if got := s.state.Finished("", "", 9); len(got) != 2 || got[0].ID != "a" {
		t.Errorf("%v", got)
	}
}

func TestJobCountsItsCancelledTasks(t *testing.T) {
	for level, want := range map[uint64]uint64{since.WholeJobs - 1: 0, since.WholeJobs: 1} {
		s := newScene(t, 1)
		s.do(&record.RaiseLevel{Level: level})
		s.do(&record.OpenJob{ID: "j", Fold: "f"})
		s.do(&record.Submit{ID: "failed", Job: "j", Kind: record.Run})
		s.do(&record.Submit{ID: "folded", Job: "j", Kind: record.Run})
		s.do(&record.Submit{ID: "cancelled", Job: "j", Kind: record.Run, Delay: record.Second})
		s.do(&record.Cancel{ID: "cancelled"})
		s.end("failed", record.Permanent)
		s.do(&record.DrainWorker{Worker: "w", Drain: true})
		s.end("folded", record.Success)
		s.do(&record.Cancel{ID: "folded/fold"})
		s.reload()
		if j := s.state.Job("j"); j.Failed != 2 || j.FoldFailed != 1 || j.CancelledTasks != want || j.CancelledFolds != want {
			t.Errorf("level %d: %+v", level, j)
		}
		s.state.Step(&record.RaiseLevel{Level: record.NewestLevel})
		s.do(&record.Retry{ID: "cancelled"})
		s.do(&record.Retry{ID: "folded/fold"})
		if j := s.state.Job("j"); j.Failed != 1 || j.CancelledTasks+j.CancelledFolds != 0 {
			t.Errorf("level %d, after the retries: %+v", level, j)
		}
	}
}

// TestRetryOfJob checks the counts of open and finished jobs when their tasks are retried.
func TestRetryOfJob(t *testing.T) {
	s := newScene(t, 9)
	s.do(&record.OpenJob{ID: "j", Fold: "f"})
	for _, id := range []string{"a", "b"} {
		s.do(&record.Submit{ID: id, Job: "j", Kind: record.Run})
	}
	s.end("a", record.Permanent)
	s.do(&record.Retry{ID: "a"})
	s.end("a", record.Permanent)
	s.end("b", record.Success)
	s.do(&record.SealJob{ID: "j", Total: 2})
	s.end("b/fold", record.Permanent)
	if j := s.state.Job("j"); j.Finished == 0 || j.Failed != 1 || j.FoldFailed != 1 || j.FirstError != "a" {
		t.Fatalf("%+v", j)
	}
	s.reload()
	s.do(&record.Retry{ID: "a"})
	if j := s.state.jobs.FindOpen("j"); j == nil || j.Finished != 0 || j.Failed != 0 || j.FirstError != "" {
		t.Fatalf("the job is not open again: %+v", s.state.Job("j"))
	}
	s.reload()
	s.do(&record.Retry{ID: "b/fold"})
	s.end("b/fold", record.Success)
	s.end("a", record.Success)
	s.end("a/fold", record.Success)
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
	x := record.Delta{Require: []record.Item{{Key: "a", Value: []byte{}}}, Put: []record.Item{{Key: "b", Manifest: &chunk.Manifest{Size: uint64(len(p.Bytes)), Chunks: []chunk.Hash{p.Hash}}}}}
	s.do(&record.Upload{Hash: p.Hash, Bytes: p.Bytes})
	s.do(&record.Submit{ID: "p", Namespace: "n", Kind: record.PatchChunks, Body: x.Encode()})
	s.wantState("p", record.Failed)
	s.refused(&record.Retry{ID: "p"}, record.Conflict, "no longer kept")
	s.do(&record.Upload{Hash: p.Hash, Bytes: p.Bytes})
	s.do(&record.Retry{ID: "p"})
	s.wantState("p", record.Failed) // its condition still does not hold
	if err := checkParts(s.state); err != nil {
		t.Error(err)
	}
}

// TestDiscard checks that a removed task is in no list.
func TestDiscard(t *testing.T) {
	s := newScene(t, 1)
	for i, keep := range []int64{0, 0, 2 * record.Second, 0} {
		id := fmt.Sprint("t", i)
		s.submit(id, "", record.Timing{Keep: keep})
		s.end(id, record.Permanent)
		s.wait(1)
	}
	s.do(&record.RemoveTask{ID: "t1"})
	s.do(&record.RemoveTask{ID: "t2"})
	s.reload()
	s.do(&record.RemoveTask{ID: "t0"})
	if got := s.state.Finished("", "", 9); len(got) != 1 || got[0].ID != "t3" {
		t.Errorf("%v", got)
	}
	if err := checkRetained(s.state); err != nil {
		t.Error(err)
	}
}
