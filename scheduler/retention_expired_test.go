package scheduler

import (
	"fmt"
	"testing"

	"farm/scheduler/internal/retention"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func TestExpiredFailures(t *testing.T) {
	s := newScene(t, 1)
	s.do(&record.RaiseLevel{Level: since.RecordedExpiries - 1})
	s.finishTask(record.Submit{ID: "earlier", Options: keepFor(record.Second)}, record.Permanent)
	s.wait(record.Second)
	s.do(&record.RaiseLevel{Level: since.RecordedExpiries})
	s.finishTask(record.Submit{ID: "a", Options: keepFor(record.Second)}, record.Permanent)
	s.finishTask(record.Submit{ID: "b", Options: keepFor(record.Second)}, record.Permanent)
	s.finishTask(record.Submit{ID: "good", Options: keepFor(record.Second)}, record.Success)
	s.finishTask(record.Submit{ID: "long", Options: keepFor(record.Retention)}, record.Permanent)
	s.finishTask(record.Submit{ID: "seen", Options: keepFor(record.Second)}, record.Permanent)
	s.do(&record.RemoveTask{ID: "seen"})
	s.wait(record.Second)
	s.reload()
	if got := s.state.ExpiredFailures(0); len(got) != 1 || got[0].Count != 2 || got[0].Task != "b" {
		t.Errorf("got %+v, want a and b", got)
	}
	s.wait(record.Retention)
	if got := s.state.ExpiredFailures(0); len(got) > 0 {
		t.Errorf("after a week: %+v", got)
	}
	for i := range 2 * retention.MaxExpiredScopes {
		name := fmt.Sprint("q", i)
		s.finishTask(record.Submit{ID: name, Options: &record.TaskOptions{Queue: name, Timing: record.Timing{Keep: record.Second}}}, record.Permanent)
	}
	if got := len(s.state.ExpiredFailures(0)); got != retention.MaxExpiredScopes {
		t.Errorf("the list has %d entries", got)
	}
}
