package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// smallPortion sets a limit of memory whose portion has the returned size.
func (s *scene) smallPortion() int {
	const bytes = 32 << 10
	s.do(&SetMemory{Bytes: bytes * portionPart, Node: "n"})
	return bytes
}

func TestLongCodeOfPartsComesInPortions(t *testing.T) {
	s := newStepScene(t)
	code := make([]byte, s.smallPortion())
	for _, resume := range []bool{false, true} {
		c := loopOf(1, resume)
		c.Task.Body = code
		s.do(c)
		for entry := 1; entry <= len(trio); entry++ {
			if got := s.state.StepInfo("l", nil).Cells; got != entry {
				t.Fatalf("with resume = %v, %d entries create %d parts", resume, entry, got)
			}
			s.wait(1)
		}
		for _, part := range s.heads() {
			s.end(part.ID, Permanent)
		}
	}
}

// A message changes a few bytes, but the trail then writes all that the part has replaced.
func TestSavedItemsComeInPortions(t *testing.T) {
	s := newStepScene(t)
	large := logDelta(strings.Repeat("x", s.smallPortion()))
	s.do(&OpenStep{ID: "a", Group: trio})
	for position, name := range trio {
		s.do(&Submit{ID: name, Namespace: name, Kind: Patch, Body: large.Encode()})
		s.part("a", position)
		s.do(s.logReport(s.state.Head(name).ID, name))
		s.wait(1)
	}
	report := func(id string) *Complete {
		c := s.logReport(id)
		c.Delta = Delta{Put: []Item{{Key: "v/halo", Value: []byte("1")}}}
		return c
	}
	s.do(report("a-0/0"))
	s.refused(report("a-1/0"), Missing, "")
	s.wait(1)
	s.do(report("a-1/0"))
}

func TestStepsWakeInPortions(t *testing.T) {
	s := newStepScene(t)
	perEntry := s.smallPortion() / stepMemory
	for i := range 3 * perEntry {
		s.do(&OpenStep{ID: fmt.Sprint("idle", i), Group: trio})
	}
	s.do(&OpenStep{ID: "a", Group: trio})
	s.part("a", 0)
	s.do(s.logReport("a-0", slices.Repeat([]string{"c1"}, 100)...))
	s.wait(clientPatience)
	if open := len(s.state.steps.open); open < 2*perEntry {
		t.Fatalf("one entry leaves only %d steps open", open)
	}
	s.part("a", 1) // admits a portion of the messages
	s.reload()
	s.wait(1)
	s.part("a", 2) // an event at another gate, before the step has its turn to wake
	for range 20 {
		s.wait(1)
		s.runHeads()
	}
	s.wantLog("c1", "> a"+strings.Repeat(" ac0", 100))
	if open := len(s.state.steps.open); open > 0 {
		t.Errorf("%d steps stay open", open)
	}
}

func TestUndoAndRemovalOfALoopDoNotOverlap(t *testing.T) {
	for _, order := range [][2]StepChange{{UndoStep, RemoveStep}, {RemoveStep, UndoStep}} {
		for _, level := range []uint64{separateEnds - 1, separateEnds} {
			s := newSceneOfLevel(t, level)
			code := make([]byte, s.smallPortion())
			s.do(&SetQueue{Name: DefaultQueue, Paused: new(true)})
			s.do(&OpenStep{ID: "a", Group: trio, Rounds: 2, Task: &Submit{Kind: Run, Body: code}})
			for range trio {
				s.wait(1)
			}
			s.do(&SetMemory{Bytes: portionPart, Node: "n"}) // each entry now ends one part
			s.do(&ChangeStep{ID: "a", Change: order[0]})
			second := &ChangeStep{ID: "a", Change: order[1]}
			if level < separateEnds {
				s.do(second)
			} else {
				s.refused(second, Conflict, "try again")
			}
			for range 4 * len(trio) {
				s.wait(1)
			}
			winner := order[0]
			if level < separateEnds {
				winner = order[1]
			}
			if isRemoved := s.state.StepInfo("a", nil) == nil; isRemoved != (winner == RemoveStep) {
				t.Errorf("at level %d, after the changes %v, the loop is removed: %t", level, order, isRemoved)
			}
		}
	}
}

func TestUndoneLoopCanBeRemoved(t *testing.T) {
	s := newSceneOfLevel(t, separateEnds)
	s.do(&SetQueue{Name: DefaultQueue, Paused: new(true)})
	s.do(&OpenStep{ID: "a", Group: trio, Rounds: 2, Task: &Submit{Kind: Run}})
	s.do(&ChangeStep{ID: "a", Change: UndoStep})
	s.do(&ChangeStep{ID: "a", Change: RemoveStep})
	if s.state.StepInfo("a", nil) != nil {
		t.Error("the loop is still there")
	}
}

// endOrder records the IDs of the tasks that end or are removed.
type endOrder struct {
	noObserver
	ids []string
}

func (o *endOrder) Retained(t *TaskRecord)     { o.ids = append(o.ids, t.ID) }
func (o *endOrder) Removed(id string, _ int64) { o.ids = append(o.ids, id) }

// Stored logs depend on this order.
func TestUndoCancelsRepliesBetweenItsRemovals(t *testing.T) {
	s, part := newBankWithLoop(t)
	c := Complete{Status: Success}
	var requests []string
	for i := range failuresPerScan + 1 {
		requests = append(requests, c.ask(fmt.Sprint(part, "/", i), "acct-1", fmt.Sprint("acct-", i+2)).ID)
	}
	s.report(part, c)
	for _, id := range requests {
		s.report(id, Complete{Status: Permanent, Cause: "call: panic"})
	}
	var o endOrder
	s.state.Observe(&o)
	s.want(OK, "", &ChangeStep{ID: "l", Change: UndoStep})
	firstReply, lastRequest := slices.Index(o.ids, c.Replies[0]), slices.Index(o.ids, requests[failuresPerScan])
	if firstReply < 0 || firstReply > lastRequest {
		t.Errorf("the first reply does not end before the last request is removed: %v", o.ids)
	}
}
