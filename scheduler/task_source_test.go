package scheduler

import (
	"strings"
	"testing"

	"farm/internal/work/source"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

const panicked = "call: panic"

// acrossLevels runs a test at level 8, at level 9, and with tasks that level 9 takes over. The test
// calls upgrade once it has its tasks.
func acrossLevels(t *testing.T, test func(s *bank, upgrade func() (isNew bool))) {
	for name, levels := range map[string][2]uint64{"old": {8, 8}, "upgraded": {8, 9}, "new": {9, 9}} {
		t.Run(name, func(t *testing.T) {
			s := newBank(t)
			s.state.Step(&record.RaiseLevel{Level: levels[0]})
			test(s, func() bool {
				s.state.Step(&record.RaiseLevel{Level: levels[1]})
				return s.state.Level == 9
			})
		})
	}
}

func wantHearing(s *bank, id string, want source.Hearing) {
	s.t.Helper()
	if got := s.state.Task(id).Hearing(); got != want {
		s.t.Errorf("the failure of %s is %v, want %v", id, got, want)
	}
}

func TestSourceIsNoSpellingOfAnID(t *testing.T) {
	acrossLevels(t, func(s *bank, upgrade func() bool) {
		ids, want := []string{"fee.run-1", "fee-nightly.20270101T020000Z"}, source.Answer
		if s.state.Level == 8 { // the numbers of parked tasks depend on the old rule
			want = source.Unheard
		}
		for _, id := range ids {
			s.want(record.OK, s.web, payment(id))
		}
		upgrade()
		for _, id := range ids {
			s.report(id, record.Complete{Status: record.Failure, Cause: declined})
			wantHearing(s, id, want)
		}
	})
}

func TestHearingAfterTheFailure(t *testing.T) {
	s := newBank(t)
	s.state.Step(&record.RaiseLevel{Level: since.RecordedSources})
	for _, id := range []string{"read", "repaired"} {
		s.want(record.OK, s.admin, &record.Submit{ID: id, Namespace: "log", Kind: record.Run})
		s.want(record.Duplicate, s.admin, &record.Hear{ID: id, Order: s.state.Order})
		s.report(id, record.Complete{Status: record.Failure, Cause: panicked})
	}
	s.want(record.Duplicate, s.admin, &record.Hear{ID: "read", Order: s.state.Task("read").Order + 1})
	s.want(record.Denied, s.web, &record.Hear{ID: "read", Order: s.state.Task("read").Order})
	s.want(record.OK, s.admin, &record.Hear{ID: "read", Order: s.state.Task("read").Order})
	s.want(record.OK, s.admin, &record.Retry{ID: "repaired", Request: "1"})
	s.report("repaired", record.Complete{Status: record.Failure, Cause: panicked})
	wantHearing(s, "repaired", source.Unheard)
	s.want(record.OK, s.admin, &record.Hear{ID: "repaired", Order: s.state.Task("repaired").Order})
	wantHearing(s, "read", source.Unconfirmed)
	wantHearing(s, "repaired", source.Unconfirmed)
}

func TestRetryKeepsTheStartOfAnObjectsTimer(t *testing.T) {
	acrossLevels(t, func(s *bank, upgrade func() bool) {
		s.order(func(c *record.Complete) {
			setTimer(c, "o/2", "acct-1", "fee")
			c.Submits = append(c.Submits, timer("o/3", "acct-3"))
		})
		s.want(record.OK, s.admin, timer("client", "acct-4"))
		ids, due := []string{"o/2", "o/3", "client"}, s.state.Task("client").NotBefore
		for _, id := range ids {
			s.want(record.OK, s.admin, &record.Cancel{ID: id})
		}
		isNew := upgrade()
		for _, id := range ids {
			s.want(record.OK, s.admin, &record.Retry{ID: id})
		}
		s.state.Advance(due - 1)
		for _, id := range ids {
			if sleeps := s.state.Task(id).State == record.Queued; sleeps != (isNew && id != "client") {
				s.t.Errorf("task %s is %v just before its time", id, s.state.Task(id).State)
			}
		}
		s.state.Advance(due)
		for _, id := range ids {
			s.wantState(id, record.Running)
		}
	})
}

func TestWantedFailuresStay(t *testing.T) {
	acrossLevels(t, func(s *bank, upgrade func() bool) {
		wantKept := func(want bool) {
			s.t.Helper()
			for range 3 {
				s.state.Advance(s.state.Clock + record.Retention)
				s.state = mustLoad(s.state.settled())
			}
			for _, id := range []string{"o/1", "o/1r", "o/2"} {
				if kept := s.state.Task(id) != nil; kept != want {
					s.t.Errorf("task %s has kept=%t", id, kept)
				}
			}
		}
		s.order(func(c *record.Complete) { setTimer(c, "o/2", "acct-1", "fee").Options.Keep = record.Second })
		s.report("o/1", record.Complete{Status: record.Success})
		s.report("o/1r", record.Complete{Status: record.Failure, Cause: panicked})
		s.state.Advance(s.state.Task("o/2").NotBefore)
		s.report("o/2", record.Complete{Status: record.Failure, Cause: declined})
		wantKept(upgrade())
		s.want(record.OK, s.admin, &record.Submit{ID: "drop", Namespace: "acct-1", Kind: record.Drop})
		wantKept(false)
	})
}

func TestRemarksNameRequests(t *testing.T) {
	change := record.Delta{Put: []record.Item{{Key: "state", Value: []byte("x")}}}
	for _, c := range []struct {
		task    record.Submit
		replied bool
		want    string
	}{
		{record.Submit{Namespace: "acct-1", Kind: record.Drop}, false, "ends only the replies to its 1 open request: o/1 (for A.Tick)"},
		{record.Submit{Namespace: "acct-1", Kind: record.Drop, Body: []byte{1}}, false, "ends only the replies"},
		{record.Submit{Namespace: "acct-9", Kind: record.Fork, Body: record.ForkBody("acct-1")}, false, "acct-9 gets no replies, but acct-1 has 1 open request"},
		{record.Submit{Namespace: "acct-1", Kind: record.Restore, Body: record.RestoreBody(1)}, false, "still gets the replies to 1 open request"},
		{record.Submit{Namespace: "acct-1", Kind: record.Restore, Body: record.RestoreBody(1)}, true, "undoes the reply to request o/1"},
	} {
		acrossLevels(t, func(s *bank, upgrade func() bool) {
			s.order(func(c *record.Complete) { c.Delta = change })
			if c.replied {
				s.report("o/1", record.Complete{Status: record.Success})
				s.report("o/1r", record.Complete{Status: record.Success, Delta: change})
			}
			isNew := upgrade()
			c.task.ID = "x"
			s.want(record.OK, s.admin, &c.task)
			if got := s.state.Task("x").TimerRemark(); strings.Contains(got, c.want) != isNew {
				s.t.Errorf("the remark is %q; only level 9 must say %q", got, c.want)
			}
		})
	}
}
