package scheduler

import (
	"reflect"
	"testing"

	"farm/internal/base/wire"
	"farm/internal/chunk"
)

func TestOutputCommandsSurviveTheLog(t *testing.T) {
	items := []Replacement{{"j/1", []byte("x")}}
	for _, c := range []Command{
		&Replace{Job: "j", Items: items, Timeout: 5}, &Replace{Job: "j", Items: items, Checkpoints: []uint32{0}, CPUs: 2},
		&Complete{Task: "t", Discarded: DiscardedFiles{3, true}, Files: manifestOf("x"), Usage: AttemptUsage{1, 2}, InputsDone: 1},
	} {
		b := c.AppendTo(nil)
		again, err := DecodeCommand(wire.NewReader(b))
		if err != nil || !reflect.DeepEqual(again.AppendTo(nil), b) {
			t.Errorf("%+v becomes %+v, %v", c, again, err)
		}
	}
}

func TestJobCountsDiscardedFilesOnce(t *testing.T) {
	for level, want := range map[uint64]DiscardedFiles{AccountedFiles - 1: {}, AccountedFiles: {12, true}} {
		s := usageFarm(level)
		s.Step(&OpenJob{ID: "j"})
		s.Step(&Submit{ID: "a", Job: "j", Kind: Run, Retries: 1})
		s.Step(&Submit{ID: "b", Job: "j", Kind: Run})
		s.Step(&Submit{ID: "c", Job: "j", Kind: Run})
		for _, c := range []Complete{
			{Task: "a", Attempt: 1, Status: Failure, Discarded: DiscardedFiles{Count: 100}},
			{Task: "a", Attempt: 1, Status: Success, Discarded: DiscardedFiles{Count: 200}}, // too late
			{Task: "a", Attempt: 2, Status: Success, Discarded: DiscardedFiles{Count: 2}},
			{Task: "a", Attempt: 2, Status: Success, Discarded: DiscardedFiles{Count: 2}}, // repeated
			{Task: "b", Attempt: 1, Status: Failure, Discarded: DiscardedFiles{Count: 400}},
			{Task: "c", Attempt: 1, Status: Success, Discarded: DiscardedFiles{10, true}},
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
	for _, level := range []uint64{ContinuedRetries - 1, ContinuedRetries} {
		s := usageFarm(level)
		access := func(task string, input uint32) CheckpointAccess {
			return CheckpointAccess{Task: task, Attempt: 1, Worker: "w", Incarnation: 1, Input: input}
		}
		s.Step(&OpenJob{ID: "j"})
		s.Step(&Submit{ID: "j.0", Job: "j", Kind: Run, Inputs: 3, Timeout: second})
		s.Step(&SealJob{ID: "j", Total: 1})
		s.Step(&SaveCheckpoint{CheckpointAccess: access("j.0", 0), Number: 8, Data: []byte("first")})
		s.Step(&SaveCheckpoint{CheckpointAccess: access("j.0", 2), Number: 9, Data: []byte("third")})
		reportUsage(t, s, "j.0", Failure, AttemptUsage{})
		r := s.Step(&Replace{Job: "j", Round: 1, Task: "j.0", Last: true, Timeout: 60 * second,
			Items: []Replacement{{ID: "j.0/1/r1"}, {ID: "j.0/2/r1"}}, Checkpoints: []uint32{1, 2}})
		if level < ContinuedRetries {
			if r.Code != Invalid {
				t.Errorf("level %d: %+v", level, r)
			}
			continue
		}
		s = mustLoad(s.settled())
		for task, want := range map[string]string{"j.0/1/r1": "", "j.0/2/r1": "third"} {
			if got, r := s.LoadCheckpoint(new(access(task, 0))); r.Code != OK || string(got) != want || s.Task(task).Timeout != 60*second {
				t.Errorf("%s has the checkpoint %q and the timeout %d; %+v", task, got, s.Task(task).Timeout, r)
			}
		}
		if r := s.Step(&SaveCheckpoint{CheckpointAccess: access("j.0/2/r1", 0), Number: 1, Data: []byte("newer")}); r.Code != OK || s.checkpoints.count != 1 {
			t.Errorf("the first checkpoint of the new task: %+v; the farm has %d", r, s.checkpoints.count)
		}
	}
}

func TestFailedTaskKeepsTheFilesOfItsLastAttempt(t *testing.T) {
	for level, want := range map[uint64]uint64{AccountedFiles - 1: 0, AccountedFiles: 4} {
		s := usageFarm(level)
		for _, text := range []string{"exe", "first", "last"} {
			s.Step(&Upload{Hash: chunk.HashOf([]byte(text)), Bytes: []byte(text)})
		}
		s.Step(&Submit{ID: "a", Kind: Run, Retries: 1, Options: &TaskOptions{Work: "program", Needs: []string{"kind:program"},
			Attached: &Attachments{Program: []Executable{{"amd64", *manifestOf("exe")}}}}})
		s.Step(&WorkerUp{Worker: "c", Incarnation: 2, Slots: 1, Has: []string{"arch:amd64", "kind:program"}})
		space := s.FileSpace().Room()
		for _, text := range []string{"first", "last"} {
			s.Step(&Complete{Task: "a", Attempt: s.Task("a").Attempt, Worker: "c", Incarnation: 2, Status: Failure, Files: manifestOf(text)})
		}
		s = mustLoad(s.settled())
		if a := s.Task("a"); a.State != Failed || space-s.FileSpace().Room() != want || (a.OutputFiles() != nil) != (want > 0) {
			t.Errorf("level %d: the task is %v, and holds %d bytes, want %d", level, a.State, space-s.FileSpace().Room(), want)
		}
		if r := s.Step(&Retry{ID: "a"}); r.Code != OK || s.FileSpace().Room() != space || s.Task("a").OutputFiles() != nil {
			t.Errorf("level %d: the retry keeps the files; %+v", level, r)
		}
	}
}

func TestReusedResultCountsItsDiscardedFiles(t *testing.T) {
	s := newReuseScene(t, AccountedFiles)
	s.submit(s.alice, "a", "", nil)
	s.end("a", Complete{Status: Success, InputsDone: 1, Discarded: DiscardedFiles{Count: 3}})
	s.submit(s.alice, "b", "a", nil)
	if got := s.state.Job("b").Discarded; got != (DiscardedFiles{Count: 3}) {
		t.Errorf("the second job has discarded %+v", got)
	}
}
