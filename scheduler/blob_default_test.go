package scheduler

import (
	"strings"
	"testing"

	"farm/internal/chunk"
)

// runWithFiles lets a task of other work than before succeed with files. space is Complete.DefaultSpace.
func (s *reuseScene) runWithFiles(id, files string, space uint64) *TaskRecord {
	s.t.Helper()
	s.submit(s.alice, id, "", func(o *TaskOptions) { o.Fingerprint.Sum = chunk.HashOf([]byte(id)) })
	s.state.Step(uploadOf(files))
	s.state.Step(&Complete{Task: id, Attempt: 1, Worker: "n1", Incarnation: 1, Status: Success, InputsDone: 1, Files: manifestOf(files), DefaultSpace: space})
	s.state = mustLoad(s.state.settled())
	if err := checkFiles(s.state); err != nil {
		s.t.Error(err)
	}
	return s.state.Task(id)
}

func TestDefaultFilesHaveASpaceOfTheirOwn(t *testing.T) {
	s := newReuseScene(t, DefaultFiles)
	expect := func(room, defaultRoom uint64) {
		t.Helper()
		if got, gotDefault := s.state.FileSpace().Room(), s.state.FileSpace().DefaultRoom(10); got != room || gotDefault != defaultRoom {
			t.Errorf("there is room for %d bytes and %d by default, want %d and %d", got, gotDefault, room, defaultRoom)
		}
	}
	s.runWithFiles("a", "123456", 10)
	s.runWithFiles("equal", "123456", 10)
	expect(MaxFileBytes, 4)
	if x := s.runWithFiles("b", "abcde", 10); x.State != Failed || !strings.Contains(strings.Join(x.ReadCauses(), ""), "--keep-files=false") {
		t.Errorf("the task whose files do not fit is %v", x.State)
	}
	s.runWithFiles("asked", "more than ten bytes", 0)
	s.runWithFiles("c", "wxyz", 10)
	expect(MaxFileBytes-19, 0)
	s.want(OK, s.alice, &RemoveTask{"c"})
	expect(MaxFileBytes-19, 4)

	s.submit(s.alice, "by-default", "a", func(o *TaskOptions) { o.Fingerprint.Sum = chunk.HashOf([]byte("a")) })
	expect(MaxFileBytes-19, 4)
	s.submit(s.alice, "out-dir", "a", func(o *TaskOptions) { o.Fingerprint.Sum, o.Fingerprint.KeepsFiles = chunk.HashOf([]byte("a")), true })
	expect(MaxFileBytes-25, 10)
}

func TestDefaultFilesTakeHalfOfTheDisks(t *testing.T) {
	s := newReuseScene(t, DefaultFiles)
	s.runWithFiles("a", "123456", 10)
	for usable, want := range map[uint64]uint64{0: 3, 14: 10, 1 << 62: 32 << 30} {
		if got := s.state.FileSpace().ForDefault(usable); got != want {
			t.Errorf("with %d usable bytes the space is %d, want %d", usable, got, want)
		}
	}
}

func TestOnlyARequestForFilesRepeatsWhatHasDiscardedThem(t *testing.T) {
	s := newReuseScene(t, DefaultFiles)
	s.submit(s.alice, "a", "", nil)
	s.end("a", Complete{Status: Success, InputsDone: 1, Discarded: DiscardedFiles{Count: 1}})
	s.submit(s.alice, "by-default", "a", nil)
	s.submit(s.alice, "out-dir", "", func(o *TaskOptions) { o.Fingerprint.KeepsFiles = true })
}
