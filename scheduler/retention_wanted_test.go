package scheduler

import (
	"strings"
	"testing"

	"farm/scheduler/internal/retention"
	"farm/scheduler/record"
)

func passWeeks(s *bank) {
	for range 3 {
		s.state.Advance(s.state.Clock + record.Retention)
		s.state = mustLoad(s.state.settled())
	}
}

func TestCancelledReplyStays(t *testing.T) {
	acrossLevels(t, func(s *bank, upgrade func() bool) {
		wantKept := func(want bool) {
			s.t.Helper()
			passWeeks(s)
			for _, id := range []string{"o/1", "o/1r"} {
				if kept := s.state.Task(id) != nil; kept != want {
					s.t.Errorf("task %s has kept=%t", id, kept)
				}
			}
		}
		s.order(func(*record.Complete) {})
		s.want(record.OK, s.admin, &record.Cancel{ID: "o/1r"})
		s.report("o/1", record.Complete{Status: record.Success})
		wantKept(upgrade())
		s.want(record.OK, s.admin, &record.Submit{ID: "drop", Namespace: "acct-1", Kind: record.Drop})
		wantKept(false)
	})
}

func TestWantedFailuresCountAsMemory(t *testing.T) {
	acrossLevels(t, func(s *bank, upgrade func() bool) {
		s.order(func(*record.Complete) {})
		s.report("o/1", record.Complete{Status: record.Success})
		s.report("o/1r", record.Complete{Status: record.Failure, Cause: panicked})
		isNew, before := upgrade(), s.state.Memory().Used
		passWeeks(s)
		if used := s.state.Memory().Used; (used > before) != isNew {
			s.t.Errorf("the account has gone from %d to %d bytes", before, used)
		}
		if !s.state.retention.CanKeepForJob(retention.MaxKeptBytes / 10 * 9) {
			s.t.Error("the wanted tasks take the room of long jobs")
		}
		if !isNew {
			return
		}
		s.state.Step(&record.SetMemory{Bytes: record.KeptMemory, Node: "n1"})
		s.want(record.OK, s.web, payment("first"))
		if r := s.state.Step(payment("more")); !strings.Contains(r.Detail, "2 finished tasks count too") {
			s.t.Errorf("a full farm answers %+v", r)
		}
		s.report("first", record.Complete{Status: record.Success})
		s.want(record.OK, s.admin, &record.RemoveTask{ID: "o/1r"})
		s.state.Advance(s.state.Clock + retention.WantedExtension)
		if used := s.state.Memory().Used; used != before {
			s.t.Errorf("the account has %d bytes after the removal, want %d", used, before)
		}
	})
}
