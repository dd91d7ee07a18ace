package scheduler

import (
	"strings"
	"testing"
)

func TestConflictOfASubtaskNamesTheStateFromLevel9(t *testing.T) {
	id := strings.Repeat("x", MaxIDBytes)
	for level, want := range map[uint64]string{
		8: " exists with other code or input: use another ID",
		9: " exists (succeeded) with other code or input: another ID would run the work twice",
	} {
		s := mustLoad(plainRecords{})
		s.Step(&RaiseLevel{Level: level})
		s.Step(&WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
		s.Step(&Submit{ID: id, Kind: Run, Body: []byte("1")})
		s.Step(&Complete{Task: id, Attempt: 1, Worker: "w", Incarnation: 1, Status: Success})
		s.Step(&Submit{ID: "parent", Kind: Run})
		s.Step(&Complete{Task: "parent", Attempt: 1, Worker: "w", Incarnation: 1, Status: Success,
			Submits: []*Submit{{ID: id, Kind: Run, Body: []byte("2")}}})
		if code, got := s.Task("parent").Refusal(); code != Conflict || got != "submission 1: task "+id+want {
			t.Errorf("level %d: the refusal is %v, %q", level, code, got)
		}
	}
}
