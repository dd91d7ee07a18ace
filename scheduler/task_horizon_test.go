package scheduler

import (
	"fmt"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// The third of these timers would end after the year 2262. With an overflow, it would fire at once.
func TestTimersOfAHundredYears(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Advance(1_800_000_000 * record.Second)
	s.Step(&record.RaiseLevel{Level: since.DistantTimes})
	s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 9})
	for i := range 2 {
		id, due := fmt.Sprint("t", i), s.Clock+record.MaxHorizon
		if r := s.Step(&record.Submit{ID: id, Kind: record.Run, Delay: record.MaxHorizon}); r.Code != record.OK {
			t.Fatal(r)
		}
		s = mustLoad(s.settled())
		s.Advance(due - 1)
		before := s.Task(id).State
		s.Advance(due)
		if after := s.Task(id).State; before != record.Queued || after != record.Running {
			t.Errorf("%s is %v before its time, and %v then", id, before, after)
		}
	}
	if r := s.Step(&record.Submit{ID: "last", Kind: record.Run, Delay: record.MaxHorizon}); r.Code != record.Invalid {
		t.Errorf("a timer after the end of time gives %v", r)
	}
}
