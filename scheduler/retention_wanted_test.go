package scheduler

import "testing"

func passWeeks(s *bank) {
	for range 3 {
		s.state.Advance(s.state.Clock + Retention)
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
		s.order(func(*Complete) {})
		s.want(OK, s.admin, &Cancel{"o/1r"})
		s.report("o/1", Complete{Status: Success})
		wantKept(upgrade())
		s.want(OK, s.admin, &Submit{ID: "drop", Namespace: "acct-1", Kind: Drop})
		wantKept(false)
	})
}
