package scheduler

import (
	"reflect"
	"testing"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func TestOutputCommandsSurviveTheLog(t *testing.T) {
	items := []record.Replacement{{ID: "j/1", Body: []byte("x")}}
	for _, c := range []record.Command{
		&record.Replace{Job: "j", Items: items, Timeout: 5}, &record.Replace{Job: "j", Items: items, Checkpoints: []uint32{0}, CPUs: 2},
		&record.Complete{Task: "t", Discarded: record.DiscardedFiles{Count: 3, More: true}, Files: manifestOf("x"), Usage: record.AttemptUsage{CPUMicros: 1, PeakKiB: 2}, InputsDone: 1},
	} {
		b := c.AppendTo(nil)
		again, err := record.DecodeCommand(wire.NewReader(b))
		if err != nil || !reflect.DeepEqual(again.AppendTo(nil), b) {
			t.Errorf("%+v becomes %+v, %v", c, again, err)
		}
	}
}

func TestJobCountsDiscardedFilesOnce(t *testing.T) {
	for level, want := range map[uint64]record.DiscardedFiles{since.AccountedFiles - 1: {}, since.AccountedFiles: {Count: 12, More: true}} {
		s := usageFarm(level)
		s.Step(&record.OpenJob{ID: "j"})
		s.Step(&record.Submit{ID: "a", Job: "j", Kind: record.Run, Retries: 1})
		s.Step(&record.Submit{ID: "b", Job: "j", Kind: record.Run})
		s.Step(&record.Submit{ID: "c", Job: "j", Kind: record.Run})
		for _, c := range []record.Complete{
			{Task: "a", Attempt: 1, Status: record.Failure, Discarded: record.DiscardedFiles{Count: 100}},
			{Task: "a", Attempt: 1, Status: record.Success, Discarded: record.DiscardedFiles{Count: 200}}, // too late
			{Task: "a", Attempt: 2, Status: record.Success, Discarded: record.DiscardedFiles{Count: 2}},
			{Task: "a", Attempt: 2, Status: record.Success, Discarded: record.DiscardedFiles{Count: 2}}, // repeated
			{Task: "b", Attempt: 1, Status: record.Failure, Discarded: record.DiscardedFiles{Count: 400}},
			{Task: "c", Attempt: 1, Status: record.Success, Discarded: record.DiscardedFiles{Count: 10, More: true}},
		} {
			c.Worker, c.Incarnation = "w", 1
			s.Step(&c)
		}
		if got := mustLoad(s.settled()).Job("j").Discarded; got != want {
			t.Errorf("level %d: %+v, want %+v", level, got, want)
		}
	}
}

func TestRetryOfAJobKeepsTheCheckpointOfEachInput(t *testing.T) {
	for _, level := range []uint64{since.ContinuedRetries - 1, since.ContinuedRetries} {
		s := usageFarm(level)
		access := func(task string, input uint32) record.CheckpointAccess {
			return record.CheckpointAccess{Task: task, Attempt: 1, Worker: "w", Incarnation: 1, Input: input}
		}
		s.Step(&record.OpenJob{ID: "j"})
		s.Step(&record.Submit{ID: "j.0", Job: "j", Kind: record.Run, Inputs: 3, Timeout: record.Second})
		s.Step(&record.SealJob{ID: "j", Total: 1})
		s.Step(&record.SaveCheckpoint{CheckpointAccess: access("j.0", 0), Number: 8, Data: []byte("first")})
		s.Step(&record.SaveCheckpoint{CheckpointAccess: access("j.0", 2), Number: 9, Data: []byte("third")})
		reportUsage(t, s, "j.0", record.Failure, record.AttemptUsage{})
		r := s.Step(&record.Replace{Job: "j", Round: 1, Task: "j.0", Last: true, Timeout: 60 * record.Second,
			Items: []record.Replacement{{ID: "j.0/1/r1"}, {ID: "j.0/2/r1"}}, Checkpoints: []uint32{1, 2}})
		if level < since.ContinuedRetries {
			if r.Code != record.Invalid {
				t.Errorf("level %d: %+v", level, r)
			}
			continue
		}
		s = mustLoad(s.settled())
		for task, want := range map[string]string{"j.0/1/r1": "", "j.0/2/r1": "third"} {
			if got, r := s.LoadCheckpoint(new(access(task, 0))); r.Code != record.OK || string(got) != want || s.Task(task).Timeout != 60*record.Second {
				t.Errorf("%s has the checkpoint %q and the timeout %d; %+v", task, got, s.Task(task).Timeout, r)
			}
		}
		if r := s.Step(&record.SaveCheckpoint{CheckpointAccess: access("j.0/2/r1", 0), Number: 1, Data: []byte("newer")}); r.Code != record.OK || checkpointCount(s) != 1 {
			t.Errorf("the first checkpoint of the new task: %+v; the farm has %d", r, checkpointCount(s))
		}
	}
}

func TestFailedTaskKeepsTheFilesOfItsLastAttempt(t *testing.T) {
	for level, want := range map[uint64]uint64{since.AccountedFiles - 1: 0, since.AccountedFiles: 4} {
		s := usageFarm(level)
		for _, text := range []string{"exe", "first", "last"} {
			s.Step(&record.Upload{Hash: chunk.HashOf([]byte(text)), Bytes: []byte(text)})
		}
		s.Step(&record.Submit{ID: "a", Kind: record.Run, Retries: 1, Options: &record.TaskOptions{Work: "program", Needs: []string{"kind:program"},
			Attached: &record.Attachments{Program: []record.Executable{{Arch: "amd64", Content: *manifestOf("exe")}}}}})
		s.Step(&record.WorkerUp{Worker: "c", Incarnation: 2, Slots: 1, Has: []string{"arch:amd64", "kind:program"}})
		space := s.FileSpace().Room()
		for _, text := range []string{"first", "last"} {
			s.Step(&record.Complete{Task: "a", Attempt: s.Task("a").Attempt, Worker: "c", Incarnation: 2, Status: record.Failure, Files: manifestOf(text)})
		}
		s = mustLoad(s.settled())
		if a := s.Task("a"); a.State != record.Failed || space-s.FileSpace().Room() != want || (a.OutputFiles() != nil) != (want > 0) {
			t.Errorf("level %d: the task is %v, and holds %d bytes, want %d", level, a.State, space-s.FileSpace().Room(), want)
		}
		if r := s.Step(&record.Retry{ID: "a"}); r.Code != record.OK || s.FileSpace().Room() != space || s.Task("a").OutputFiles() != nil {
			t.Errorf("level %d: the retry keeps the files; %+v", level, r)
		}
	}
}

func TestReusedResultCountsItsDiscardedFiles(t *testing.T) {
	s := newReuseScene(t, since.AccountedFiles)
	s.submit(s.alice, "a", "", nil)
	s.end("a", record.Complete{Status: record.Success, InputsDone: 1, Discarded: record.DiscardedFiles{Count: 3}})
	s.submit(s.alice, "b", "a", nil)
	if got := s.state.Job("b").Discarded; got != (record.DiscardedFiles{Count: 3}) {
		t.Errorf("the second job has discarded %+v", got)
	}
}
