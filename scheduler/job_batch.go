package scheduler

import (
	"slices"
	"strings"

	"farm/internal/work/source"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A task of a map has many inputs, but the fate of one input must not depend on the others. If an
// attempt cannot give each input its own outcome, for example because its process ran out of
// memory, the task is divided. It keeps its first inputs, and new tasks get the others. The attempt
// has no effect, and uses no retry. [record.KeptPlace] explains when the parts start.
//
// The scheduler cannot read bodies, so the leader adds the parts to each report that may need them.

// divides reports whether an attempt that ends with the given status divides its task.
func (s *State) divides(t *record.Task, status record.Status, parts []record.Part) bool {
	isFailedAttempt := status == record.Failure || status == record.Permanent || status == record.Blocked || status == record.Snoozed
	return isFailedAttempt && s.partsAllowed(t, parts)
}

// partsAllowed reports whether a task of a map can become these parts.
func (s *State) partsAllowed(t *record.Task, parts []record.Part) bool {
	switch {
	case len(parts) < 2 || len(parts) > record.MaxParts || s.Level < since.DividedTasks:
		return false
	// Only a client's task without a namespace can be divided, and only in an open job.
	case s.jobs.FindOpen(t.Job) == nil || t.Namespace != "" || t.Parent != "" || parts[0].ID != t.ID:
		return false
	case s.tasks.Len()+len(parts) > maxLive(s.Level):
		return false
	}
	taken := map[string]bool{}
	for i, p := range parts {
		if len(p.Body) > record.MaxBodyBytes || p.Span.Count == 0 || p.Span.First > record.MaxPosition || p.Span.Count > record.MaxPosition {
			return false
		}
		if i > 0 && (taken[p.ID] || !record.ValidID(p.ID, s.Level) || !strings.HasPrefix(p.ID, t.Job+".") || s.Task(p.ID) != nil) {
			return false
		}
		if i > 0 && s.Level >= since.RecordedDescent && s.steps.HasOpenLoop(p.ID) {
			return false
		}
		taken[p.ID] = true
	}
	return true
}

// divide ends an attempt without effect, and queues the parts of its task.
func (s *State) divide(t *record.Task, c *record.Complete, parts []record.Part) {
	// The observer sees an attempt without effect.
	s.retention.Observer.Reported(t, &record.Complete{Status: record.Incomplete, Duration: c.Duration})
	s.blocked.DropCondition(t)
	if s.endIfCancelling(t) {
		return
	}
	// The checkpoints go, because the inputs would otherwise get one attempt more than they have in
	// tasks of their own.
	s.checkpoints.Remove(t.ID)
	j := s.jobs.FindOpen(t.Job)
	j.Total += uint64(len(parts) - 1)
	s.jobs.Touch(j)
	s.requeue(t)
	t.Priority = t.HurriedPriority(s.Level)
	s.setBody(t, parts[0].Body)
	if t.Span().Count > 0 { // not every task records the range of its inputs
		t.Options.Span = parts[0].Span
	}
	t.SetInputs(parts[0].Span.Count, s.placement)
	s.enqueue(t)
	s.addParts(t, parts[1:], t.Priority)
}

// addParts creates the tasks that take over inputs of t.
func (s *State) addParts(t *record.Task, parts []record.Part, priority int32) {
	for _, p := range parts {
		n := s.copyTask(t, p.ID, p.Body)
		n.Priority = priority
		inheritPlace(n, t, p.Span.First, s.Level)
		if t.Span().Count > 0 {
			n.Options.Span = p.Span
		}
		n.SetInputs(p.Span.Count, s.placement)
		s.addTask(n)
	}
}

// inheritPlace lets a part wait for a worker at the position of the whole task, as
// [record.KeptPlace] explains. The part must not be a candidate.
func inheritPlace(part, whole *record.Task, position, level uint64) {
	if level >= since.KeptPlaces {
		part.EnsureOptions().Place = &record.KeptPlace{Order: whole.Place().Order, Position: position}
	}
}

// A client sizes a batch by the inputs that have run before. If its own inputs are far slower, one
// slot works through them while the others idle. So a slow batch yields: its worker stops between
// two inputs, and reports the outcome of the started ones. The task keeps only those inputs, and
// new tasks get the others. The report then counts as if the task had always been that short.
//
// For example, j.100 has the inputs 100 to 355, and input 102 takes a minute. After that minute
// j.100 succeeds with three results, and j.103, j.104 and further tasks begin. A division leaves
// tasks of the same form, so folds and readers need no further rule.
//
// A report with too few results must never end a task that still has all its inputs. If the
// scheduler cannot create the new tasks, it discards the attempt, which uses no retry.

// mayYield reports whether the scheduler can create the tasks for the unstarted inputs of a report.
func (s *State) mayYield(t *record.Task, c *record.Complete) bool {
	parts := c.Yield.Parts
	if s.Level < since.YieldingBatches || !s.partsAllowed(t, parts) {
		return false
	}
	isCancelled := t.Cancelling || s.jobs.FindOpen(t.Job).Cancelled
	// A subtask of the same report must not have the ID of a new part.
	takesID := func(child *record.Submit) bool {
		return slices.ContainsFunc(parts[1:], func(p record.Part) bool { return p.ID == child.ID })
	}
	return !isCancelled && !slices.ContainsFunc(c.Submits, takesID)
}

// yield shortens a running task, and queues the tasks for its other inputs.
func (s *State) yield(t *record.Task, y *record.Yield) {
	kept, others := y.Parts[0], y.Parts[1:]
	w := s.workers.Get(t.Worker)
	w.Bytes -= t.AttemptBytes()
	s.setBody(t, kept.Body)
	w.Bytes += t.AttemptBytes()
	if t.Span().Count > 0 {
		t.Options.Span = kept.Span
	}
	s.touch(t)

	j := s.jobs.FindOpen(t.Job)
	j.Total += uint64(len(others))
	s.jobs.Touch(j)
	priority := t.Priority
	if y.Hurries {
		priority = t.HurriedPriority(s.Level)
	}
	s.addParts(t, others, priority)
}

// discardAttempt accepts a report without any of its results, and lets the task run again.
func (s *State) discardAttempt(t *record.Task, c *record.Complete) {
	s.emit(s.namespaces.Acceptance(t))
	s.retention.Observer.Reported(t, &record.Complete{Status: record.Incomplete, Duration: c.Duration})
	s.blocked.DropCondition(t)
	if !s.endIfCancelling(t) {
		s.requeueWithSuccessors(t)
	}
}

// factsInJob returns the TaskFacts for a new task that derives from the task of, which belongs to a
// job: its fold task, one of its parts, or its replacement in a retry.
func factsInJob(of *record.Task, level uint64) record.TaskFacts {
	if level < since.RecordedSources {
		return record.TaskFacts{}
	}
	return record.TaskFacts{Source: source.Job, Awaited: of.Facts.Awaited}
}
