package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/scheduler/internal/active"
	"farm/scheduler/internal/loops"
	"farm/scheduler/internal/retention"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// smallWorkBudget sets a limit of memory whose work budget has the returned size.
func (s *scene) smallWorkBudget() int {
	const bytes = 32 << 10
	s.do(&record.SetMemory{Bytes: bytes * active.WorkBudgetPart, Node: "n"})
	return bytes
}

func TestLongCodeOfPartsComesInPortions(t *testing.T) {
	s := newStepScene(t)
	code := make([]byte, s.smallWorkBudget())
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
			s.end(part.ID, record.Permanent)
		}
	}
}

// A message changes a few bytes, but the undo log then writes all that the part has replaced.
func TestSavedItemsComeInPortions(t *testing.T) {
	s := newStepScene(t)
	large := logDelta(strings.Repeat("x", s.smallWorkBudget()))
	s.do(&record.OpenStep{ID: "a", Group: trio})
	for position, name := range trio {
		s.do(&record.Submit{ID: name, Namespace: name, Kind: record.Patch, Body: large.Encode()})
		s.part("a", position)
		s.do(s.logReport(s.state.Head(name).ID, name))
		s.wait(1)
	}
	report := func(id string) *record.Complete {
		c := s.logReport(id)
		c.Delta = record.Delta{Put: []record.Item{{Key: "v/halo", Value: []byte("1")}}}
		return c
	}
	s.do(report("a-0/0"))
	s.refused(report("a-1/0"), record.Missing, "")
	s.wait(1)
	s.do(report("a-1/0"))
}

func TestStepsWakeInPortions(t *testing.T) {
	s := newStepScene(t)
	perEntry := s.smallWorkBudget() / loops.StepMemory
	for i := range 3 * perEntry {
		s.do(&record.OpenStep{ID: fmt.Sprint("idle", i), Group: trio})
	}
	s.do(&record.OpenStep{ID: "a", Group: trio})
	s.part("a", 0)
	s.do(s.logReport("a-0", slices.Repeat([]string{"c1"}, 100)...))
	s.wait(record.ClientGracePeriod)
	if open := len(s.state.steps.Plain()); open < 2*perEntry {
		t.Fatalf("one entry leaves only %d steps open", open)
	}
	s.part("a", 1) // releases a portion of the messages
	s.reload()
	s.wait(1)
	s.part("a", 2) // an event at another gate, before the step has its turn to wake
	for range 20 {
		s.wait(1)
		s.runHeads()
	}
	s.wantLog("c1", "> a"+strings.Repeat(" ac0", 100))
	if open := len(s.state.steps.Plain()); open > 0 {
		t.Errorf("%d steps stay open", open)
	}
}

func TestUndoAndRemovalOfALoopDoNotOverlap(t *testing.T) {
	for _, order := range [][2]record.StepChange{{record.UndoStep, record.RemoveStep}, {record.RemoveStep, record.UndoStep}} {
		for _, level := range []uint64{since.SeparateEnds - 1, since.SeparateEnds} {
			s := newSceneOfLevel(t, level)
			code := make([]byte, s.smallWorkBudget())
			s.do(&record.SetQueue{Name: record.DefaultQueue, Paused: new(true)})
			s.do(&record.OpenStep{ID: "a", Group: trio, Rounds: 2, Task: &record.Submit{Kind: record.Run, Body: code}})
			for range trio {
				s.wait(1)
			}
			s.do(&record.SetMemory{Bytes: active.WorkBudgetPart, Node: "n"}) // each entry now ends one part
			s.do(&record.ChangeStep{ID: "a", Change: order[0]})
			second := &record.ChangeStep{ID: "a", Change: order[1]}
			if level < since.SeparateEnds {
				s.do(second)
			} else {
				s.refused(second, record.Conflict, "try again")
			}
			for range 4 * len(trio) {
				s.wait(1)
			}
			winner := order[0]
			if level < since.SeparateEnds {
				winner = order[1]
			}
			if isRemoved := s.state.StepInfo("a", nil) == nil; isRemoved != (winner == record.RemoveStep) {
				t.Errorf("at level %d, after the changes %v, the loop is removed: %t", level, order, isRemoved)
			}
		}
	}
}

func TestUndoneLoopCanBeRemoved(t *testing.T) {
	s := newSceneOfLevel(t, since.SeparateEnds)
	s.do(&record.SetQueue{Name: record.DefaultQueue, Paused: new(true)})
	s.do(&record.OpenStep{ID: "a", Group: trio, Rounds: 2, Task: &record.Submit{Kind: record.Run}})
	s.do(&record.ChangeStep{ID: "a", Change: record.UndoStep})
	s.do(&record.ChangeStep{ID: "a", Change: record.RemoveStep})
	if s.state.StepInfo("a", nil) != nil {
		t.Error("the loop is still there")
	}
}

// endOrder records the IDs of the tasks that end or are removed.
type endOrder struct {
	retention.NoObserver
	ids []string
}

func (o *endOrder) Retained(t *record.Task)    { o.ids = append(o.ids, t.ID) }
func (o *endOrder) Removed(id string, _ int64) { o.ids = append(o.ids, id) }

// Stored logs depend on this order.
func TestUndoCancelsRepliesBetweenItsRemovals(t *testing.T) {
	s, part := newBankWithLoop(t)
	c := record.Complete{Status: record.Success}
	var requests []string
	for i := range failuresPerScan + 1 {
		requests = append(requests, ask(&c, fmt.Sprint(part, "/", i), "acct-1", fmt.Sprint("acct-", i+2)).ID)
	}
	s.report(part, c)
	for _, id := range requests {
		s.report(id, record.Complete{Status: record.Permanent, Cause: "call: panic"})
	}
	var o endOrder
	s.state.Observe(&o)
	s.want(record.OK, "", &record.ChangeStep{ID: "l", Change: record.UndoStep})
	firstReply, lastRequest := slices.Index(o.ids, c.Replies[0]), slices.Index(o.ids, requests[failuresPerScan])
	if firstReply < 0 || firstReply > lastRequest {
		t.Errorf("the first reply does not end before the last request is removed: %v", o.ids)
	}
}
