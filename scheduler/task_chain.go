package scheduler

import "slices"

// In a chain, each task submits the next one. These tasks are the links of the chain.
// TaskRecord.Depth counts them, and its limit stops a runaway recursion.
//
// A chain with delays is a timer, and has no end. Once the count has reached MaxDepth, a delayed link
// therefore resets it. That link also begins a new trace, so nothing grows with the age of a timer.

// Limits of chains.
const (
	MaxDepth        = 1000      // parents above a task without a namespace, below the level endlessTimers
	MaxMessageDepth = 1_000_000 // parents above any other task, such as a message of a simulation
)

// depthAllowed checks that the chains of a task's submissions are not too long.
func (t *TaskRecord) depthAllowed(submits []*Submit, at moment) Result {
	if t.Depth < maxDepth(at.level, submits) {
		return Result{Code: OK}
	}
	if at.level < endlessTimers {
		return refuse(Limit, "the task has %d parents, one above the other, which is the limit: it cannot submit tasks", t.Depth)
	}
	if slices.ContainsFunc(submits, func(c *Submit) bool { return !c.isTimerLink(t, at) }) {
		return refuse(Limit, "the task is step %d of a chain, which is the limit: end the recursion, or give its subtasks a delay", t.Depth)
	}
	return Result{Code: OK}
}

// maxDepth returns the number of parents that the submitted tasks can have.
func maxDepth(level uint64, submits []*Submit) uint32 {
	if level >= endlessTimers {
		return MaxMessageDepth
	}
	if level < Transactions || slices.ContainsFunc(submits, func(c *Submit) bool { return c.Namespace == "" }) {
		return MaxDepth
	}
	return MaxMessageDepth
}

// isTimerLink reports whether a subtask has a delay, or a start time after the submission of its parent. That time may
// have passed already, because a link can take longer than the period of its timer.
func (c *Submit) isTimerLink(parent *TaskRecord, at moment) bool {
	startsLater := c.Options != nil && c.Options.At > 0 && at.logTime(c.Options.At) > parent.Submitted
	return c.Delay > 0 || startsLater
}

// restartsChain reports whether a subtask begins the count of its chain again.
func (c *Submit) restartsChain(parent *TaskRecord, at moment) bool {
	return at.level >= endlessTimers && parent.Depth >= MaxDepth && c.isTimerLink(parent, at)
}

// depthOf returns the Depth of a new subtask. It is never 0, which means that a client has submitted the task.
func (c *Submit) depthOf(parent *TaskRecord, at moment) uint32 {
	if c.restartsChain(parent, at) {
		return 1
	}
	return parent.Depth + 1
}

// withoutOldTrace returns a submission without the trace of its parent if it restarts its chain.
func (c *Submit) withoutOldTrace(parent *TaskRecord, at moment) *Submit {
	if c.Options == nil || !c.restartsChain(parent, at) {
		return c
	}
	x, o := *c, *c.Options
	o.Trace, x.Options = "", &o
	return &x
}
