package scheduler

import (
	"fmt"
	"testing"
)

func TestExpiredFailures(t *testing.T) {
	s := newScene(t, 1)
	s.do(&RaiseLevel{recordedExpiries - 1})
	s.finishTask(Submit{ID: "earlier", Options: keepFor(second)}, Permanent)
	s.wait(second)
	s.do(&RaiseLevel{recordedExpiries})
	s.finishTask(Submit{ID: "a", Options: keepFor(second)}, Permanent)
	s.finishTask(Submit{ID: "b", Options: keepFor(second)}, Permanent)
	s.finishTask(Submit{ID: "good", Options: keepFor(second)}, Success)
	s.finishTask(Submit{ID: "long", Options: keepFor(Retention)}, Permanent)
	s.finishTask(Submit{ID: "seen", Options: keepFor(second)}, Permanent)
	s.do(&RemoveTask{"seen"})
	s.wait(second)
	s.reload()
	if got := s.state.ExpiredFailures(0); len(got) != 1 || got[0].Count != 2 || got[0].Task != "b" {
		t.Errorf("got %+v, want a and b", got)
	}
	s.wait(Retention)
	if got := s.state.ExpiredFailures(0); len(got) > 0 {
		t.Errorf("after a week: %+v", got)
	}
	for i := range 2 * maxExpiredScopes {
		name := fmt.Sprint("q", i)
		s.finishTask(Submit{ID: name, Options: &TaskOptions{Queue: name, Timing: Timing{Keep: second}}}, Permanent)
	}
	if got := len(s.state.ExpiredFailures(0)); got != maxExpiredScopes {
		t.Errorf("the list has %d entries", got)
	}
}
