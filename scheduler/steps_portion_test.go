package scheduler

import (
	"strings"
	"testing"
)

// smallPortion sets a limit of memory whose portion has the returned size.
func (s *scene) smallPortion() int {
	const bytes = 32 << 10
	s.do(&SetMemory{Bytes: bytes * portionPart, Node: "n"})
	return bytes
}

func TestLongCodeOfCellsComesInPortions(t *testing.T) {
	s := newStepScene(t)
	code := make([]byte, s.smallPortion())
	for _, resume := range []bool{false, true} {
		c := loopOf(1, resume)
		c.Task.Body = code
		s.do(c)
		for entry := 1; entry <= len(trio); entry++ {
			if got := s.state.StepInfo("l", nil).Cells; got != entry {
				t.Fatalf("with resume = %v, %d entries create %d cells", resume, entry, got)
			}
			s.wait(1)
		}
		for _, cell := range s.heads() {
			s.end(cell.ID, Permanent)
		}
	}
}

// A message changes a few bytes, but the trail then writes all that the cell has replaced.
func TestSavedItemsComeInPortions(t *testing.T) {
	s := newStepScene(t)
	large := logDelta(strings.Repeat("x", s.smallPortion()))
	s.do(&OpenStep{ID: "a", Group: trio})
	for position, name := range trio {
		s.do(&Submit{ID: name, Namespace: name, Kind: Patch, Body: large.Encode()})
		s.cell("a", position)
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
