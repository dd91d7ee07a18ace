package scheduler

import (
	"fmt"
	"testing"
)

// The third of these timers would end after the year 2262. With an overflow, it would fire at once.
func TestTimersOfAHundredYears(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Advance(1_800_000_000 * second)
	s.Step(&RaiseLevel{distantTimes})
	s.Step(&WorkerUp{Worker: "w", Incarnation: 1, Slots: 9})
	for i := range 2 {
		id, due := fmt.Sprint("t", i), s.Clock+maxHorizon
		if r := s.Step(&Submit{ID: id, Kind: Run, Delay: maxHorizon}); r.Code != OK {
			t.Fatal(r)
		}
		s = mustLoad(s.settled())
		s.Advance(due - 1)
		before := s.Task(id).State
		s.Advance(due)
		if after := s.Task(id).State; before != Queued || after != Running {
			t.Errorf("%s is %v before its time, and %v then", id, before, after)
		}
	}
	if r := s.Step(&Submit{ID: "last", Kind: Run, Delay: maxHorizon}); r.Code != Invalid {
		t.Errorf("a timer after the end of time gives %v", r)
	}
}
