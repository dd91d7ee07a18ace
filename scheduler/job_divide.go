package scheduler

import (
	"strings"

	"farm/internal/base/wire"
)

// A task of a map has many inputs, but the fate of one input must not depend on the others. If an
// attempt cannot give each input its own outcome, for example because its process ran out of
// memory, the task is divided. It keeps its first inputs, and new tasks get the others. The attempt
// has no effect, and uses no retry. job_place.go explains when the parts start.
//
// The scheduler cannot read bodies, so the leader adds the parts to each report that may need them.

// MaxParts is the number of parts into which one report can divide a task.
const MaxParts = 256

// Part is one of the tasks into which a task is divided. The first part is that task itself.
type Part struct {
	ID   string
	Body []byte
	Span Span
}

// appendParts appends the parts of a task before the Complete to which they belong.
func appendParts(b []byte, parts []Part) []byte {
	if len(parts) == 0 {
		return b
	}
	return appendPartList(append(b, cmdParts), parts)
}

func appendPartList(b []byte, parts []Part) []byte {
	b = wire.AppendUint(b, uint64(len(parts)))
	for _, p := range parts {
		b = wire.AppendBytes(wire.AppendString(b, p.ID), p.Body)
		b = wire.AppendUint(wire.AppendUint(b, p.Span.First), p.Span.Count)
	}
	return b
}

func readPartList(r *wire.Reader) (parts []Part) {
	for range r.Count() {
		parts = append(parts, Part{r.String(), r.Bytes(), Span{r.Uint(), r.Uint()}})
	}
	return parts
}

// decodeParts decodes the parts of a task and the Complete to which they belong.
func decodeParts(r *wire.Reader) (Command, error) {
	parts := readPartList(r)
	t := r.Byte()
	if len(parts) == 0 || t == cmdParts || t == cmdConditioned || t == cmdAs {
		return nil, wire.ErrCorrupt
	}
	c, err := decodeCommand(r, t)
	if err != nil {
		return nil, err
	}
	x, ok := c.(*Complete)
	if !ok {
		return nil, wire.ErrCorrupt
	}
	x.Parts = parts
	return x, nil
}

// divides reports whether an attempt that ends with the given status divides its task.
func (s *State) divides(t *TaskRecord, status Status, parts []Part) bool {
	isSetback := status == Failure || status == Permanent || status == Blocked || status == Snoozed
	return isSetback && s.partsAllowed(t, parts)
}

// partsAllowed reports whether a task of a map can become these parts.
func (s *State) partsAllowed(t *TaskRecord, parts []Part) bool {
	switch {
	case len(parts) < 2 || len(parts) > MaxParts || s.Level < DividedTasks:
		return false
	case s.jobs.open[t.Job] == nil || t.Namespace != "" || t.Parent != "" || parts[0].ID != t.ID:
		return false
	case len(s.tasks.byID)+len(parts) > maxLive(s.Level):
		return false
	}
	taken := map[string]bool{}
	for i, p := range parts {
		if len(p.Body) > MaxBodyBytes || p.Span.Count == 0 || p.Span.First > maxPosition || p.Span.Count > maxPosition {
			return false
		}
		if i > 0 && (taken[p.ID] || !validID(p.ID, s.Level) || !strings.HasPrefix(p.ID, t.Job+".") || s.Task(p.ID) != nil) {
			return false
		}
		if i > 0 && s.Level >= recordedDescent && s.steps.hasOpenLoop(p.ID) {
			return false
		}
		taken[p.ID] = true
	}
	return true
}

// divide ends an attempt without effect, and queues the parts of its task.
func (s *State) divide(t *TaskRecord, c *Complete, parts []Part) {
	s.retention.observer.Reported(t, &Complete{Status: Incomplete, Duration: c.Duration})
	s.blocked.dropCondition(t)
	if s.endIfCancelling(t) {
		return
	}
	s.checkpoints.remove(t.ID) // they would give the inputs an attempt more than a task of their own has
	j := s.jobs.open[t.Job]
	j.Total += uint64(len(parts) - 1)
	s.jobs.touch(j)
	s.requeue(t)
	t.Priority = t.hurriedPriority(s.Level)
	s.setBody(t, parts[0].Body)
	if t.span().Count > 0 {
		t.Options.Span = parts[0].Span
	}
	t.setInputs(parts[0].Span.Count, s.placement)
	s.enqueue(t)
	s.addParts(t, parts[1:], t.Priority)
}

// addParts creates the tasks that take over inputs of t.
func (s *State) addParts(t *TaskRecord, parts []Part, priority int32) {
	for _, p := range parts {
		n := s.copyTask(t, p.ID, p.Body)
		n.Priority = priority
		inheritPlace(n, t, p.Span.First, s.Level)
		if t.span().Count > 0 {
			n.Options.Span = p.Span
		}
		n.setInputs(p.Span.Count, s.placement)
		s.addTask(n)
	}
}
