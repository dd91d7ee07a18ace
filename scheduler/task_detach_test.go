package scheduler

import "testing"

func TestErrorIsParkedAfterItsCallerHasLeft(t *testing.T) {
	s := newBank(t)
	s.want(OK, s.web, payment("heard"))
	s.want(Duplicate, s.web, &Detach{ID: "heard"}) // at level 7
	front := s.caller("front", "*")
	s.report("heard", Complete{Status: Failure, Cause: insufficient})
	s.want(Duplicate, s.web, &Detach{ID: "heard"})

	s.want(OK, front, payment("left"))
	s.want(Denied, s.caller("other", "*"), &Detach{ID: "left"})
	s.want(OK, front, &Detach{ID: "left"})
	s.report("left", Complete{Status: Failure, Cause: insufficient})
	if heard, left := s.state.Task("heard").parked(), s.state.Task("left").parked(); heard || !left {
		t.Errorf("parked: the heard call %v, the left call %v", heard, left)
	}
}
