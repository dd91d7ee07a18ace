package scheduler

import "testing"

// A wait with a time ends with the first of its events, and leaves nothing of the others behind.
func TestWaitWithATime(t *testing.T) {
	for name, c := range map[string]struct {
		event func(*scene)
		want  TaskState
	}{
		"nothing":           {func(s *scene) { s.wait(59 * second) }, Queued},
		"another namespace": {func(s *scene) { s.do((&Access{Writes: []Write{writeOf("b", 1)}}).CommitTask("c")) }, Queued},
		"calendar set back": {func(s *scene) { s.do(&SetShift{-second}); s.wait(60 * second) }, Queued},
		"time":              {func(s *scene) { s.wait(60 * second) }, Running},
		"calendar":          {func(s *scene) { s.do(&SetShift{60 * second}) }, Running},
		"change":            {func(s *scene) { s.do((&Access{Writes: []Write{writeOf("a", 1)}}).CommitTask("c")) }, Running},
		"retry":             {func(s *scene) { s.do(&Retry{ID: "t"}) }, Running},
		"cancel":            {func(s *scene) { s.do(&Cancel{ID: "t"}) }, Cancelled},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t, 1)
			s.do(&RaiseLevel{WaitingHandlers})
			s.submit("t", "", Timing{})
			report := s.state.reportOf("t", Blocked, &Access{Reads: []Stamp{s.state.Stamp("a")}})
			report.Until = s.state.Today() + 60*second
			s.do(report)
			s.reload()
			c.event(s)
			for range 2 {
				x, waits := s.wantState("t", c.want), c.want == Queued
				if x.Blocked() != waits || (s.state.delayed.first() != nil) != waits || x.Failures > 0 || checkBlocked(s.state) != nil {
					t.Errorf("the task is %+v, and %+v is delayed", x, s.state.delayed.first())
				}
				s.reload()
			}
		})
	}
}
