package scheduler

import (
	"slices"
	"strings"

	"farm/internal/work/source"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A task of a map has a batch of inputs, but the fate of one input must not depend on the others.
// If an attempt cannot give each input its own outcome, for example because its process ran out of
// memory, the task is divided. It keeps its first inputs, and new tasks get the others. The attempt
// has no effect, and uses no retry. [record.KeptPlace] explains when the parts start.
//
// The parts of a division are the task itself, which is parts[0], and the new tasks. They have
// nothing to do with the parts of a step. The scheduler cannot read bodies, so the leader adds the
// parts to each report that may need them.

// divides reports whether an attempt that ends with the given status divides its task.
func (s *State) divides(task *record.Task, status record.Status, parts []record.Part) bool {
	lacksSuccess := status == record.Failure || status == record.Permanent || status == record.Blocked || status == record.Snoozed
	return lacksSuccess && s.partsAllowed(task, parts)
}

// partsAllowed reports whether a task of a map can become these parts.
func (s *State) partsAllowed(task *record.Task, parts []record.Part) bool {
	switch {
	case len(parts) < 2 || len(parts) > record.MaxParts || s.Level < since.DividedTasks:
		return false
	case parts[0].ID != task.ID:
		return false
	// Only a client's task without a namespace can be divided, and only in an open job.
	case s.jobs.FindOpen(task.Job) == nil || task.Namespace != "" || task.Parent != "":
		return false
	case s.tasks.Len()+len(parts) > maxLive(s.Level):
		return false
	}
	taken := map[string]bool{}
	for i, part := range parts {
		hasValidSpan := part.Span.Count > 0 && part.Span.First <= record.MaxPosition && part.Span.Count <= record.MaxPosition
		if len(part.Body) > record.MaxBodyBytes || !hasValidSpan {
			return false
		}
		if i > 0 { // a new task, which needs a free ID within the job
			if !record.ValidID(part.ID, s.Level) || !strings.HasPrefix(part.ID, task.Job+".") {
				return false
			}
			if taken[part.ID] || s.Task(part.ID) != nil {
				return false
			}
			if s.Level >= since.RecordedDescent && s.steps.HasOpenLoop(part.ID) {
				return false
			}
		}
		taken[part.ID] = true
	}
	return true
}

// divide ends an attempt without effect, and queues the parts of its task.
func (s *State) divide(task *record.Task, report *record.Complete, parts []record.Part) {
	s.retention.Observer.Reported(task, withoutEffect(report))
	s.blocked.DropCondition(task)
	if s.endIfCancelling(task) {
		return
	}
	// The checkpoints go, because the inputs would otherwise get one attempt more than they have in
	// tasks of their own.
	s.checkpoints.Remove(task.ID)
	job := s.jobs.FindOpen(task.Job)
	job.Total += uint64(len(parts) - 1)
	s.jobs.Touch(job)
	s.requeue(task)
	task.Priority = task.HurriedPriority(s.Level)
	s.setBody(task, parts[0].Body)
	if task.Span().Count > 0 { // not every task records the range of its inputs
		task.Options.Span = parts[0].Span
	}
	task.SetInputs(parts[0].Span.Count, s.placement)
	s.enqueue(task)
	s.addParts(task, parts[1:], task.Priority)
}

// withoutEffect returns the report that the observer gets for a discarded attempt.
func withoutEffect(report *record.Complete) *record.Complete {
	return &record.Complete{Status: record.Incomplete, Duration: report.Duration}
}

// addParts creates the tasks that take over inputs of the whole task.
func (s *State) addParts(whole *record.Task, parts []record.Part, priority int32) {
	for _, part := range parts {
		added := s.copyTask(whole, part.ID, part.Body)
		added.Priority = priority
		inheritPlace(added, whole, part.Span.First, s.Level)
		if whole.Span().Count > 0 {
			added.Options.Span = part.Span
		}
		added.SetInputs(part.Span.Count, s.placement)
		s.addTask(added)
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
func (s *State) mayYield(task *record.Task, report *record.Complete) bool {
	parts := report.Yield.Parts
	if s.Level < since.YieldingBatches || !s.partsAllowed(task, parts) {
		return false
	}
	isCancelled := task.Cancelling || s.jobs.FindOpen(task.Job).Cancelled
	// A subtask of the same report must not have the ID of a new part.
	takesID := func(child *record.Submit) bool {
		return slices.ContainsFunc(parts[1:], func(part record.Part) bool { return part.ID == child.ID })
	}
	return !isCancelled && !slices.ContainsFunc(report.Submits, takesID)
}

// yield shortens a running task, and queues the tasks for its other inputs.
func (s *State) yield(task *record.Task, yielded *record.Yield) {
	kept, others := yielded.Parts[0], yielded.Parts[1:]
	// The worker counts the bytes of its attempts, which change with the body.
	worker := s.workers.Get(task.Worker)
	worker.Bytes -= task.AttemptBytes()
	s.setBody(task, kept.Body)
	worker.Bytes += task.AttemptBytes()
	if task.Span().Count > 0 {
		task.Options.Span = kept.Span
	}
	s.touch(task)

	job := s.jobs.FindOpen(task.Job)
	job.Total += uint64(len(others))
	s.jobs.Touch(job)
	priority := task.Priority
	if yielded.Hurries {
		priority = task.HurriedPriority(s.Level)
	}
	s.addParts(task, others, priority)
}

// discardAttempt accepts a report without any of its results, and lets the task run again.
func (s *State) discardAttempt(task *record.Task, report *record.Complete) {
	s.emit(s.namespaces.Acceptance(task))
	s.retention.Observer.Reported(task, withoutEffect(report))
	s.blocked.DropCondition(task)
	if !s.endIfCancelling(task) {
		s.requeueWithSuccessors(task)
	}
}

// factsInJob returns the TaskFacts for a new task that derives from a task of a job: its fold task,
// one of its parts, or its replacement in a retry.
func factsInJob(original *record.Task, level uint64) record.TaskFacts {
	if level < since.RecordedSources {
		return record.TaskFacts{}
	}
	return record.TaskFacts{Source: source.Job, Awaited: original.Facts.Awaited}
}
