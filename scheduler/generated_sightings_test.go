package scheduler_test

import (
	"strings"

	. "farm/scheduler"
)

// sightings has the events at the newest level that can explain a later difference, and that the state forgets.
type sightings struct {
	passings map[string]bool   // loops in which a message has left the order of its line, by farm.Wait or by expiring
	withheld map[string]bool   // stable IDs of the messages that a step or loop has withheld
	sent     map[string]uint64 // by stable ID: the order in which the subtasks were sent
	delayed  map[string]bool   // stable IDs of the subtasks with a dependency, and of tasks that have ended without success
	parts    map[string]bool   // fold tasks that a report has divided, and their parts
	borrowed map[string]bool   // IDs that a finished task outside the job j has had
	resumed  bool              // a step or loop was resumed
}

func newSightings() *sightings {
	return &sightings{passings: map[string]bool{}, withheld: map[string]bool{}, sent: map[string]uint64{},
		delayed: map[string]bool{}, parts: map[string]bool{}, borrowed: map[string]bool{}}
}

func (s *sightings) follow(h *history, e *event) {
	if c, isReport := e.command.(*Complete); isReport && e.result.Code == OK {
		s.followReport(h, c)
	}
	if c, opens := e.command.(*OpenStep); opens && c.Resume && e.result.Code == OK {
		s.resumed = true
	}
	for _, x := range e.effects {
		if x.Kind != TaskEnded {
			continue
		}
		if strings.Contains(strings.Join(x.Task.ReadCauses(), " "), "expired") {
			s.notePassing(x.Task)
		}
		s.delayed[stableID(x.Task.ID)] = x.Task.State != Succeeded
		if x.Task.State == Succeeded {
			delete(s.parts, x.Task.ID) // a later job can have the same IDs
		}
		if x.Task.Job != "j" {
			s.borrowed[x.Task.ID] = true
		}
	}
}

func (s *sightings) followReport(h *history, c *Complete) {
	if c.Status == Blocked {
		s.notePassing(h.s.Task(c.Task))
	}
	for _, p := range c.Parts {
		if t := h.s.Task(p.ID); t != nil && t.FoldOf != "" {
			s.parts[p.ID] = true
		}
	}
	for _, child := range c.Submits {
		t := h.s.Task(child.ID)
		if t == nil || t.State.Final() {
			continue
		}
		obstacle := h.s.WaitsFor(t)
		s.withheld[stableID(t.ID)] = strings.HasPrefix(obstacle, "the cell of step") || strings.Contains(obstacle, "its round in loop")
		s.sent[stableID(t.ID)] = t.Order
		s.delayed[stableID(t.ID)] = len(child.Options.After) > 0
	}
}

func (s *sightings) notePassing(t *TaskRecord) {
	if loop, _, isOfLoop := strings.Cut(t.Origin(), "/r"); isOfLoop {
		s.passings[loop] = true
	}
}
