package scheduler

import (
	"strings"
	"testing"
)

// stopWorker lets the worker return all attempts after a time, and starts it again.
func (s *scene) stopWorker(after int64, drains bool) {
	s.t.Helper()
	s.wait(after)
	c := &Return{Worker: "w", Incarnation: s.state.Worker("w").Incarnation}
	for _, t := range s.state.Assigned("w") {
		c.Attempts = append(c.Attempts, AttemptRef{t.ID, t.Attempt})
	}
	s.do(&DrainWorker{Worker: "w", Drain: drains})
	s.do(c)
	if drains {
		s.do(&WorkerLost{Worker: "w", Incarnation: c.Incarnation, Guess: true})
		s.do(&WorkerUp{Worker: "w", Incarnation: c.Incarnation + 1, Slots: 4})
	}
	s.reload()
}

func (s *scene) wantCircling(id string, want bool) {
	s.t.Helper()
	t := s.state.Task(id)
	if t.Circling() != want || t.Failures+t.Losses > 0 || want && !strings.Contains(t.Causes[len(t.Causes)-1], ": returned: workers keep ") {
		s.t.Fatalf("task %s is circling: %v, want %v: %+v", id, t.Circling(), want, t)
	}
}

func TestCircling(t *testing.T) {
	s := newScene(t, 4)
	s.do(&RaiseLevel{Level: Resources})
	s.do(&Submit{ID: "private", Kind: Run})
	s.submit("first", "n", Timing{})
	s.submit("second", "n", Timing{})
	s.submit("saving", "", Timing{})
	for round := 1; round <= 3*circlingAtAll; round++ { // beyond the range of the counters
		if round <= circlingInVain {
			s.wantState("second", Running)
		}
		s.do(s.saving("saving", 1, "progress"))
		s.stopWorker(cutShortAfter, true)
		s.wantCircling("private", round >= circlingInVain)
		s.wantCircling("first", round >= circlingInVain)
		s.wantCircling("second", false)
		s.wantCircling("saving", round >= circlingAtAll)
	}
	s.do(&Cancel{ID: "private"})
	s.stopWorker(second, true)
	s.wantState("private", Cancelled)
	s.do(&Retry{ID: "private"})
	for _, saves := range []bool{false, false, true, false, false} {
		if saves {
			s.do(s.saving("private", 1, "progress"))
		}
		s.stopWorker(second, true)
		s.wantCircling("private", false)
	}
	s.stopWorker(second, true)
	s.wantCircling("private", true)
	s.refused(&Submit{ID: "forged", Kind: Run, Options: &TaskOptions{Timing: Timing{cutShort: cutShort{all: 1}}}}, Invalid, "not its client's")
}

func TestReturnsThatDoNotCount(t *testing.T) {
	for name, c := range map[string]struct {
		level  uint64
		after  int64
		drains bool
	}{"earlier level": {Resources - 1, second, true}, "not begun": {Resources, cutShortAfter - 1, true}, "no slot": {Resources, second, false}} {
		s := newScene(t, 4)
		s.do(&RaiseLevel{Level: c.level})
		s.do(&Submit{ID: "a", Kind: Run})
		for range circlingInVain {
			s.stopWorker(c.after, c.drains)
		}
		if a := s.state.Task("a"); a.Options != nil || a.Causes != nil || a.Attempt <= circlingInVain {
			t.Errorf("%s: %+v", name, a)
		}
	}
}
