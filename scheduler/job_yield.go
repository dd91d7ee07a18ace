package scheduler

import (
	"slices"

	"farm/internal/base/wire"
)

// A client sizes a batch by the inputs that have run before. If its own inputs are far slower, one
// slot works through them while the others idle. So a slow batch yields: its worker stops between
// two inputs, and reports the outcome of the started ones. The task keeps only those inputs, and new
// tasks get the others. The report then counts as if the task had always been that short.
//
// For example, j.100 has the inputs 100 to 355, and input 102 takes a minute. After that minute
// j.100 succeeds with three results, and j.103, j.104 and further tasks begin. A division
// (job_divide.go) leaves tasks of the same form, so folds and readers need no further rule.
//
// A report with too few results must never end a task that still has all its inputs. If the
// scheduler cannot create the new tasks, it discards the attempt, which uses no retry.

// Yield is the part of a report whose attempt has not started all inputs of its task.
type Yield struct {
	// Unstarted is the number of those inputs. The leader computes the other fields from it.
	Unstarted uint32
	// Parts begins with the task itself, which keeps the started inputs.
	Parts []Part
	// Hurries raises the priority of the new tasks below the level keptPlaces. It is false when such
	// a task yields again, or a slow job would climb above all other work.
	Hurries bool
}

func (y *Yield) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(y.Unstarted))
	b = appendPartList(b, y.Parts)
	return wire.AppendBool(b, y.Hurries)
}

func readYield(r *wire.Reader) *Yield {
	return &Yield{Unstarted: uint32(r.Uint()), Parts: readPartList(r), Hurries: r.Bool()}
}

// mayYield reports whether the scheduler can create the tasks for the unstarted inputs of a report.
func (s *State) mayYield(t *TaskRecord, c *Complete) bool {
	parts := c.Yield.Parts
	if s.Level < yieldingBatches || !s.partsAllowed(t, parts) {
		return false
	}
	isCancelled := t.Cancelling || s.jobs.open[t.Job].Cancelled
	takesID := func(child *Submit) bool {
		return slices.ContainsFunc(parts[1:], func(p Part) bool { return p.ID == child.ID })
	}
	return !isCancelled && !slices.ContainsFunc(c.Submits, takesID)
}

// discardAttempt accepts a report without any of its results, and lets the task run again.
func (s *State) discardAttempt(t *TaskRecord, c *Complete) {
	s.emit(s.namespaces.acceptance(t))
	s.retention.observer.Reported(t, &Complete{Status: Incomplete, Duration: c.Duration})
	s.blocked.dropCondition(t)
	if !s.endIfCancelling(t) {
		s.requeueWithSuccessors(t)
	}
}

// yield shortens a running task, and queues the tasks for its other inputs.
func (s *State) yield(t *TaskRecord, y *Yield) {
	kept, others := y.Parts[0], y.Parts[1:]
	w := s.workers.get(t.Worker)
	w.bytes -= t.attemptBytes()
	s.setBody(t, kept.Body)
	w.bytes += t.attemptBytes()
	if t.span().Count > 0 {
		t.Options.Span = kept.Span
	}
	s.touch(t)

	j := s.jobs.open[t.Job]
	j.Total += uint64(len(others))
	s.jobs.touch(j)
	priority := t.Priority
	if y.Hurries {
		priority = t.hurriedPriority(s.Level)
	}
	s.addParts(t, others, priority)
}
