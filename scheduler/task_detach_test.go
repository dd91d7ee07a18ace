package scheduler

import (
	"testing"

	"farm/scheduler/record"
)

func TestErrorIsParkedAfterItsCallerHasLeft(t *testing.T) {
	s := newBank(t)
	s.want(record.OK, s.web, payment("heard"))
	s.want(record.Duplicate, s.web, &record.Detach{ID: "heard"}) // at level 7
	front := s.caller("front", "*")
	s.report("heard", record.Complete{Status: record.Failure, Cause: insufficient})
	s.want(record.Duplicate, s.web, &record.Detach{ID: "heard"})

	s.want(record.OK, front, payment("left"))
	s.want(record.Denied, s.caller("other", "*"), &record.Detach{ID: "left"})
	s.want(record.OK, front, &record.Detach{ID: "left"})
	s.report("left", record.Complete{Status: record.Failure, Cause: insufficient})
	if heard, left := s.state.Task("heard").Parked(), s.state.Task("left").Parked(); heard || !left {
		t.Errorf("parked: the heard call %v, the left call %v", heard, left)
	}
}
