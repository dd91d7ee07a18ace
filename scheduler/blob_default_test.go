package scheduler

import (
	"strings"
	"testing"

	"farm/internal/chunk"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// runWithFiles lets a task of other work than before succeed with files. space is
// Complete.DefaultSpace.
func (s *reuseScene) runWithFiles(id, files string, space uint64) *record.Task {
	s.t.Helper()
	s.submit(s.alice, id, "", func(o *record.TaskOptions) { o.Fingerprint.Sum = chunk.HashOf([]byte(id)) })
	s.state.Step(uploadOf(files))
	s.state.Step(&record.Complete{Task: id, Attempt: 1, Worker: "n1", Incarnation: 1, Status: record.Success, InputsDone: 1, Files: manifestOf(files), DefaultSpace: space})
	s.state = mustLoad(s.state.settled())
	if err := checkFiles(s.state); err != nil {
		s.t.Error(err)
	}
	return s.state.Task(id)
}

func TestDefaultFilesHaveASpaceOfTheirOwn(t *testing.T) {
	s := newReuseScene(t, since.DefaultFiles)
	expect := func(room, defaultRoom uint64) {
		t.Helper()
		if got, gotDefault := s.state.FileSpace().Room(), s.state.FileSpace().DefaultRoom(10); got != room || gotDefault != defaultRoom {
			t.Errorf("there is room for %d bytes and %d by default, want %d and %d", got, gotDefault, room, defaultRoom)
		}
	}
	s.runWithFiles("a", "123456", 10)
	s.runWithFiles("equal", "123456", 10)
	expect(record.MaxFileBytes, 4)
	if x := s.runWithFiles("b", "abcde", 10); x.State != record.Failed || !strings.Contains(strings.Join(x.ReadCauses(), ""), "--keep-files=false") {
		t.Errorf("the task whose files do not fit is %v", x.State)
	}
	s.runWithFiles("asked", "more than ten bytes", 0)
	s.runWithFiles("c", "wxyz", 10)
	expect(record.MaxFileBytes-19, 0)
	s.want(record.OK, s.alice, &record.RemoveTask{ID: "c"})
	expect(record.MaxFileBytes-19, 4)

	s.submit(s.alice, "by-default", "a", func(o *record.TaskOptions) { o.Fingerprint.Sum = chunk.HashOf([]byte("a")) })
	expect(record.MaxFileBytes-19, 4)
	s.submit(s.alice, "out-dir", "a", func(o *record.TaskOptions) {
		o.Fingerprint.Sum, o.Fingerprint.KeepsFiles = chunk.HashOf([]byte("a")), true
	})
	expect(record.MaxFileBytes-25, 10)
}

func TestDefaultFilesTakeHalfOfTheDisks(t *testing.T) {
	s := newReuseScene(t, since.DefaultFiles)
	s.runWithFiles("a", "123456", 10)
	for usable, want := range map[uint64]uint64{0: 3, 14: 10, 1 << 62: 32 << 30} {
		if got := s.state.FileSpace().ForDefault(usable); got != want {
			t.Errorf("with %d usable bytes the space is %d, want %d", usable, got, want)
		}
	}
}

func TestOnlyARequestForFilesRepeatsWhatHasDiscardedThem(t *testing.T) {
	s := newReuseScene(t, since.DefaultFiles)
	s.submit(s.alice, "a", "", nil)
	s.end("a", record.Complete{Status: record.Success, InputsDone: 1, Discarded: record.DiscardedFiles{Count: 1}})
	s.submit(s.alice, "by-default", "a", nil)
	s.submit(s.alice, "out-dir", "", func(o *record.TaskOptions) { o.Fingerprint.KeepsFiles = true })
}
