package scheduler

import (
	"strings"
	"testing"

	"farm/scheduler/record"
)

func TestConflictOfASubtaskNamesTheStateFromLevel9(t *testing.T) {
	id := strings.Repeat("x", record.MaxIDBytes)
	for level, want := range map[uint64]string{
		8: " exists with other code or input: use another ID",
		9: " exists (succeeded) with other code or input: another ID would run the work twice",
	} {
		s := mustLoad(plainRecords{})
		s.Step(&record.RaiseLevel{Level: level})
		s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
		s.Step(&record.Submit{ID: id, Kind: record.Run, Body: []byte("1")})
		s.Step(&record.Complete{Task: id, Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success})
		s.Step(&record.Submit{ID: "parent", Kind: record.Run})
		s.Step(&record.Complete{Task: "parent", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success,
			Submits: []*record.Submit{{ID: id, Kind: record.Run, Body: []byte("2")}}})
		if code, got := s.Task("parent").Refusal(); code != record.Conflict || got != "submission 1: task "+id+want {
			t.Errorf("level %d: the refusal is %v, %q", level, code, got)
		}
	}
}
