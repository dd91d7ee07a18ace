package scheduler

import (
	"strings"
	"testing"

	"farm/internal/work/source"
)

const panicked = "call: panic"

// acrossLevels runs a test at level 8, at level 9, and with tasks that level 9 takes over. The test
// calls upgrade once it has its tasks.
func acrossLevels(t *testing.T, test func(s *bank, upgrade func() (isNew bool))) {
	for name, levels := range map[string][2]uint64{"old": {8, 8}, "upgraded": {8, 9}, "new": {9, 9}} {
		t.Run(name, func(t *testing.T) {
			s := newBank(t)
			s.state.Step(&RaiseLevel{levels[0]})
			test(s, func() bool {
				s.state.Step(&RaiseLevel{levels[1]})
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
			s.want(OK, s.web, payment(id))
		}
		upgrade()
		for _, id := range ids {
			s.report(id, Complete{Status: Failure, Cause: declined})
			wantHearing(s, id, want)
		}
	})
}

func TestHearingAfterTheFailure(t *testing.T) {
	s := newBank(t)
	s.state.Step(&RaiseLevel{recordedSources})
	for _, id := range []string{"read", "repaired"} {
		s.want(OK, s.admin, &Submit{ID: id, Namespace: "log", Kind: Run})
		s.want(Duplicate, s.admin, &Hear{id, s.state.Order})
		s.report(id, Complete{Status: Failure, Cause: panicked})
	}
	s.want(Duplicate, s.admin, &Hear{"read", s.state.Task("read").Order + 1})
	s.want(Denied, s.web, &Hear{"read", s.state.Task("read").Order})
	s.want(OK, s.admin, &Hear{"read", s.state.Task("read").Order})
	s.want(OK, s.admin, &Retry{ID: "repaired", Request: "1"})
	s.report("repaired", Complete{Status: Failure, Cause: panicked})
	wantHearing(s, "repaired", source.Unheard)
	s.want(OK, s.admin, &Hear{"repaired", s.state.Task("repaired").Order})
	wantHearing(s, "read", source.Unconfirmed)
	wantHearing(s, "repaired", source.Unconfirmed)
}

func TestRetryKeepsTheStartOfAnObjectsTimer(t *testing.T) {
	acrossLevels(t, func(s *bank, upgrade func() bool) {
		s.order(func(c *Complete) {
			c.setTimer("o/2", "acct-1", "fee")
			c.Submits = append(c.Submits, timer("o/3", "acct-3"))
		})
		s.want(OK, s.admin, timer("client", "acct-4"))
		ids, due := []string{"o/2", "o/3", "client"}, s.state.Task("client").NotBefore
		for _, id := range ids {
			s.want(OK, s.admin, &Cancel{id})
		}
		isNew := upgrade()
		for _, id := range ids {
			s.want(OK, s.admin, &Retry{ID: id})
		}
		s.state.Advance(due - 1)
		for _, id := range ids {
			if sleeps := s.state.Task(id).State == Queued; sleeps != (isNew && id != "client") {
				s.t.Errorf("task %s is %v just before its time", id, s.state.Task(id).State)
			}
		}
		s.state.Advance(due)
		for _, id := range ids {
			s.wantState(id, Running)
		}
	})
}

func TestWantedFailuresStay(t *testing.T) {
	acrossLevels(t, func(s *bank, upgrade func() bool) {
		wantKept := func(want bool) {
			s.t.Helper()
			for range 3 {
				s.state.Advance(s.state.Clock + Retention)
				s.state = mustLoad(s.state.settled())
			}
			for _, id := range []string{"o/1", "o/1r", "o/2"} {
				if kept := s.state.Task(id) != nil; kept != want {
					s.t.Errorf("task %s has kept=%t", id, kept)
				}
			}
		}
		s.order(func(c *Complete) { c.setTimer("o/2", "acct-1", "fee").Options.Keep = second })
		s.report("o/1", Complete{Status: Success})
		s.report("o/1r", Complete{Status: Failure, Cause: panicked})
		s.state.Advance(s.state.Task("o/2").NotBefore)
		s.report("o/2", Complete{Status: Failure, Cause: declined})
		wantKept(upgrade())
		s.want(OK, s.admin, &Submit{ID: "drop", Namespace: "acct-1", Kind: Drop})
		wantKept(false)
	})
}

func TestRemarksNameRequests(t *testing.T) {
	change := Delta{Put: []Item{{Key: "state", Value: []byte("x")}}}
	for _, c := range []struct {
		task    Submit
		replied bool
		want    string
	}{
		{Submit{Namespace: "acct-1", Kind: Drop}, false, "ends only the replies to its 1 open request: o/1 (for A.Tick)"},
		{Submit{Namespace: "acct-1", Kind: Drop, Body: []byte{1}}, false, "ends only the replies"},
		{Submit{Namespace: "acct-9", Kind: Fork, Body: ForkBody("acct-1")}, false, "acct-9 gets no replies, but acct-1 has 1 open request"},
		{Submit{Namespace: "acct-1", Kind: Restore, Body: RestoreBody(1)}, false, "still gets the replies to 1 open request"},
		{Submit{Namespace: "acct-1", Kind: Restore, Body: RestoreBody(1)}, true, "undoes the reply to request o/1"},
	} {
		acrossLevels(t, func(s *bank, upgrade func() bool) {
			s.order(func(c *Complete) { c.Delta = change })
			if c.replied {
				s.report("o/1", Complete{Status: Success})
				s.report("o/1r", Complete{Status: Success, Delta: change})
			}
			isNew := upgrade()
			c.task.ID = "x"
			s.want(OK, s.admin, &c.task)
			if got := s.state.Task("x").TimerRemark(); strings.Contains(got, c.want) != isNew {
				s.t.Errorf("the remark is %q; only level 9 must say %q", got, c.want)
			}
		})
	}
}
