package scheduler

import (
	"strings"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// stopWorker lets the worker return all attempts after a time, and starts it again.
func (s *scene) stopWorker(after int64, drains bool) {
	s.t.Helper()
	s.wait(after)
	c := &record.Return{Worker: "w", Incarnation: s.state.Worker("w").Incarnation}
	for _, t := range s.state.Assigned("w") {
		c.Attempts = append(c.Attempts, record.AttemptRef{Task: t.ID, Number: t.Attempt})
	}
	s.do(&record.DrainWorker{Worker: "w", Drain: drains})
	s.do(c)
	if drains {
		s.do(&record.WorkerLost{Worker: "w", Incarnation: c.Incarnation, Guess: true})
		s.do(&record.WorkerUp{Worker: "w", Incarnation: c.Incarnation + 1, Slots: 4})
	}
	s.reload()
}

func (s *scene) wantCircling(id string, want bool) {
	s.t.Helper()
	t := s.state.Task(id)
	if t.IsOftenCutShort() != want || t.Failures+t.Losses > 0 || (want && !strings.Contains(t.Causes[len(t.Causes)-1], ": returned: workers keep ")) {
		s.t.Fatalf("task %s is circling: %v, want %v: %+v", id, t.IsOftenCutShort(), want, t)
	}
}

func TestCircling(t *testing.T) {
	s := newScene(t, 4)
	s.do(&record.RaiseLevel{Level: since.Resources})
	s.do(&record.Submit{ID: "private", Kind: record.Run})
	s.submit("first", "n", record.Timing{})
	s.submit("second", "n", record.Timing{})
	s.submit("saving", "", record.Timing{})
	for round := 1; round <= 3*record.CirclingAtAll; round++ { // beyond the range of the counters
		if round <= record.CirclingInVain {
			s.wantState("second", record.Running)
		}
		s.do(s.saving("saving", 1, "progress"))
		s.stopWorker(cutShortAfter, true)
		s.wantCircling("private", round >= record.CirclingInVain)
		s.wantCircling("first", round >= record.CirclingInVain)
		s.wantCircling("second", false)
		s.wantCircling("saving", round >= record.CirclingAtAll)
	}
	s.do(&record.Cancel{ID: "private"})
	s.stopWorker(record.Second, true)
	s.wantState("private", record.Cancelled)
	s.do(&record.Retry{ID: "private"})
	for _, saves := range []bool{false, false, true, false, false} {
		if saves {
			s.do(s.saving("private", 1, "progress"))
		}
		s.stopWorker(record.Second, true)
		s.wantCircling("private", false)
	}
	s.stopWorker(record.Second, true)
	s.wantCircling("private", true)
	s.refused(&record.Submit{ID: "forged", Kind: record.Run, Options: &record.TaskOptions{Timing: record.Timing{CutShort: record.CutShort{All: 1}}}}, record.Invalid, "not its client's")
}

func TestReturnsThatDoNotCount(t *testing.T) {
	for name, c := range map[string]struct {
		level  uint64
		after  int64
		drains bool
	}{"earlier level": {since.Resources - 1, record.Second, true}, "not begun": {since.Resources, cutShortAfter - 1, true}, "no slot": {since.Resources, record.Second, false}} {
		s := newScene(t, 4)
		s.do(&record.RaiseLevel{Level: c.level})
		s.do(&record.Submit{ID: "a", Kind: record.Run})
		for range record.CirclingInVain {
			s.stopWorker(c.after, c.drains)
		}
		if a := s.state.Task("a"); a.Options != nil || a.Causes != nil || a.Attempt <= record.CirclingInVain {
			t.Errorf("%s: %+v", name, a)
		}
	}
}
