package sim

import (
	"errors"
	"slices"
	"time"
)

// Shrink shortens a failing plan to one that fails in the same check. It stops after limit.
func Shrink(p *Plan, limit time.Duration) *Plan {
	h := Run(p, false)
	var v *ViolationError
	if !errors.As(h.Err, &v) {
		return p
	}
	s := &shrinker{best: p, check: v.Check, deadline: time.Now().Add(limit)}
	for !s.isOutOfTime() {
		size := s.size()
		s.removeEvents()
		s.simplify()
		if s.size() == size {
			break
		}
	}
	return s.best
}

// shrinker is the state of Shrink.
type shrinker struct {
	best     *Plan  // the shortest plan so far that fails
	check    string // name of the check in which it fails
	deadline time.Time
}

func (s *shrinker) isOutOfTime() bool { return time.Now().After(s.deadline) }

// size measures the best plan by its events, nodes, workers (one element of Slots each) and random
// delays, which a Calm plan lacks. Shrink goes on while the size changes.
func (s *shrinker) size() int {
	n := len(s.best.Events)*10 + s.best.Nodes + len(s.best.Slots)
	if !s.best.Calm {
		n++
	}
	return n
}

// try runs p. If p fails in the same check, p becomes the best plan.
func (s *shrinker) try(p *Plan) bool {
	if s.isOutOfTime() {
		return false
	}
	var v *ViolationError
	if h := Run(p, false); !errors.As(h.Err, &v) || v.Check != s.check {
		return false
	}
	s.best = p
	return true
}

// tryChange tries a changed copy of the best plan, and reports whether that copy fails too.
func (s *shrinker) tryChange(change func(p *Plan)) bool {
	p := *s.best
	p.Events = slices.Clone(p.Events)
	p.Slots = slices.Clone(p.Slots)
	change(&p)
	return s.try(&p)
}

// removeEvents removes events: first half of them at once, then a quarter, and so on down to single
// events.
func (s *shrinker) removeEvents() {
	for piece := (len(s.best.Events) + 1) / 2; piece > 0; piece /= 2 {
		for from := 0; from < len(s.best.Events) && !s.isOutOfTime(); {
			to := min(from+piece, len(s.best.Events))
			if !s.tryChange(func(p *Plan) { p.Events = slices.Delete(p.Events, from, to) }) {
				from = to
			}
		}
	}
}

// simplify simplifies the remaining plan: no random delays, fewer nodes and workers, and
// events at round times that are close together.
func (s *shrinker) simplify() {
	if !s.best.Calm {
		s.tryChange(func(p *Plan) { p.Calm = true })
	}
	for _, n := range []int{1, 3} {
		if n < s.best.Nodes && s.tryChange(func(p *Plan) { p.Nodes = n }) {
			break
		}
	}
	// Remove the last worker as long as the plan still fails. Workers with labels or handlers stay.
	for len(s.best.Slots) > 1 && len(s.best.Has) == 0 {
		if !s.tryChange(func(p *Plan) { p.Slots = p.Slots[:len(p.Slots)-1] }) {
			break
		}
	}
	s.tryChange(func(p *Plan) {
		for i := range p.Events {
			p.Events[i].Try = 0 // no retries
		}
	})
	for i := range s.best.Events { // remove the time before each event
		gap := s.best.Events[i].At
		if i > 0 {
			gap -= s.best.Events[i-1].At
		}
		if gap > 10*time.Millisecond {
			s.tryChange(func(p *Plan) {
				for j := i; j < len(p.Events); j++ {
					p.Events[j].At -= gap
				}
			})
		}
	}
	s.tryChange(func(p *Plan) {
		for i := range p.Events {
			p.Events[i].At = p.Events[i].At.Round(time.Millisecond)
		}
	})
}
