package apiconv

import (
	"fmt"
	"math"

	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

// An ordered fold must end with the total of the plain loop, also after a retry. If it has already
// taken a result that comes after a retried one, the job folds all results again (record.FoldPlan). A
// retry that can do neither is refused before it changes anything.

// orderCheck finds out whether the results of a retry would reach the fold too late.
type orderCheck struct {
	isComplete bool
	isLate     bool

	nextOrder uint64 // Task.Order at which the reading of the unfinished tasks continues
	// The retry takes the missing folds first, and then the inputs. These are the positions of the
	// last such fold and, counted from the end, of the first such input.
	lastFold, firstInputFromEnd     uint64
	hasFailedFold, hasCancelledFold bool
}

// readMore examines one page of the job's unfinished tasks.
func (c *orderCheck) readMore(s *scheduler.State, job *record.Job) {
	page := s.Unfinished(job.ID, c.nextOrder, listedPerRead)
	for _, unfinished := range page {
		c.nextOrder = unfinished.Order + 1
		if task := s.TaskToRetry(unfinished); task != nil && !s.OnlyUnfolded(task) && task.Depth == 0 { // a subtask has no position
			c.add(job, task)
		}
	}
	c.isComplete = c.isLate || len(page) < listedPerRead
}

// add examines a task that the retry runs again.
func (c *orderCheck) add(job *record.Job, task *record.Task) {
	isPassed := job.Progress.OutOfOrder || job.Refolds()
	if batch, isFold := record.FirstInputOf(task.FoldOf, job.ID); isFold {
		// The retry of a failed fold task queues behind the live ones.
		isPassed = isPassed || job.HasFoldedBeyond(batch, record.LastFolded(task)) || (task.State == record.Failed && job.FoldTasks() > 0)
		c.lastFold = max(c.lastFold, batch)
		c.hasFailedFold = c.hasFailedFold || task.State == record.Failed
		c.hasCancelledFold = c.hasCancelledFold || task.State == record.Cancelled // these come back before the failed ones
	} else if span := task.InputSpan(); span.Count > 0 {
		// A job that still runs has given fold tasks to the results before FoldAt.
		isPassed = isPassed || job.HasFoldedBeyond(span.First, record.LastPosition) || (job.FoldTasks() > 0 && span.End() < job.FoldAt)
		c.firstInputFromEnd = max(c.firstInputFromEnd, math.MaxUint64-span.First)
	}
	c.isLate = c.isLate || isPassed || math.MaxUint64-c.firstInputFromEnd < c.lastFold || (c.hasFailedFold && c.hasCancelledFold)
}

// planFold decides whether the job must fold its results again. It can take several calls, and
// reports whether it has decided.
func (r *Retry) planFold(s *scheduler.State, job *record.Job) (isDecided bool, refusal *api.Error) {
	if r.order.isComplete || !job.Ordered || r.Request.FoldAnyOrder || job.Disturbed() {
		return true, nil
	}
	r.order.readMore(s, job)
	obstacle := whyNoRefold(s, job)
	if !r.order.isLate {
		// A fold that is still at work can pass an input before the retry has replaced its task.
		r.refolds = obstacle == "" && job.Finished == 0 && !job.Cancelled && !job.Resuming && !job.Stop.Reached
		return r.order.isComplete, nil
	}
	r.refolds = obstacle == ""
	if hasBegun := r.Request.Round <= job.Round; r.refolds || hasBegun {
		return true, nil
	}
	advice := fmt.Sprintf(`If the order does not matter, use "farm job retry --fold-any-order %s". Otherwise start a new job`, job.ID)
	if job.LacksEnd() {
		advice = "Start a new job"
	}
	const text = "the fold of job %s has taken results that come after the missing ones, and farm cannot fold all results again, because %s. %s"
	return true, ErrorReply(api.Code_CONFLICT, text, job.ID, obstacle, advice).Error
}

// whyNoRefold returns the reason why a job cannot reset its fold and take all results again, or "".
func whyNoRefold(s *scheduler.State, job *record.Job) string {
	switch ns := s.Namespace(job.Fold); {
	case job.Refolds():
		return ""
	case job.Plan == nil:
		return "an earlier release has begun the job"
	case !job.Guard.Fresh:
		return "the job adds to a total that existed before it"
	case job.Plan.HasEffects:
		return "the fold submits tasks, or changes other variables than those that it declares"
	case job.Spawned > 0:
		return "other tasks have joined the job"
	case ns == nil || (job.Guard.Version > 0 && ns.Version != job.Guard.Version):
		return "other work has changed its namespace " + job.Fold
	case s.Task(mapTaskID(job.ID, 0)) == nil:
		return "it no longer keeps the first results"
	}
	return ""
}
