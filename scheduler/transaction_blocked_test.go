package scheduler

import (
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A wait with a time ends with the first of its events, and leaves nothing of the others behind.
func TestWaitWithATime(t *testing.T) {
	for name, c := range map[string]struct {
		event func(*scene)
		want  record.TaskState
	}{
		"nothing":           {func(s *scene) { s.wait(59 * record.Second) }, record.Queued},
		"another namespace": {func(s *scene) { s.do((&record.Access{Writes: []record.Write{writeOf("b", 1)}}).CommitTask("c")) }, record.Queued},
		"calendar set back": {func(s *scene) { s.do(&record.SetShift{Shift: -record.Second}); s.wait(60 * record.Second) }, record.Queued},
		"time":              {func(s *scene) { s.wait(60 * record.Second) }, record.Running},
		"calendar":          {func(s *scene) { s.do(&record.SetShift{Shift: 60 * record.Second}) }, record.Running},
		"change":            {func(s *scene) { s.do((&record.Access{Writes: []record.Write{writeOf("a", 1)}}).CommitTask("c")) }, record.Running},
		"retry":             {func(s *scene) { s.do(&record.Retry{ID: "t"}) }, record.Running},
		"cancel":            {func(s *scene) { s.do(&record.Cancel{ID: "t"}) }, record.Cancelled},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t, 1)
			s.do(&record.RaiseLevel{Level: since.WaitingHandlers})
			s.submit("t", "", record.Timing{})
			report := s.state.reportOf("t", record.Blocked, &record.Access{Reads: []record.ContentVersion{s.state.ContentVersion("a")}})
			report.Until = s.state.Today() + 60*record.Second
			s.do(report)
			s.reload()
			c.event(s)
			for range 2 {
				x, waits := s.wantState("t", c.want), c.want == record.Queued
				if x.Blocked() != waits || (s.state.delayed.First() != nil) != waits || x.Failures > 0 || checkBlocked(s.state) != nil {
					t.Errorf("the task is %+v, and %+v is delayed", x, s.state.delayed.First())
				}
				s.reload()
			}
		})
	}
}
