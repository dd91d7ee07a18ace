package scheduler

import (
	"math"
	"slices"
)

// Limits of lost workers.
const (
	defaultLossLimit = MaxLosses + 1
	maxLossLimit     = 1_000_000
	noLossLimit      = -1 // in TaskOptions.FailAfterLosses
)

// lossLimitAllowed checks the option FailAfterLosses of a submission.
func (o *TaskOptions) lossLimitAllowed(level uint64) Result {
	switch n := o.FailAfterLosses; {
	case n != 0 && level < lossLimits:
		return refuse(Invalid, "tasks can have a loss limit only from feature level %d on", lossLimits)
	case n < noLossLimit || n > maxLossLimit:
		return refuse(Invalid, "the loss limit of the task is out of range")
	}
	return Result{Code: OK}
}

// lossLimit returns the number of lost workers that fails the task.
func (t *TaskRecord) lossLimit() uint32 {
	switch {
	case t.Options == nil || t.Options.FailAfterLosses == 0:
		return defaultLossLimit
	case t.Options.FailAfterLosses == noLossLimit:
		return math.MaxUint32
	}
	return uint32(t.Options.FailAfterLosses)
}

// mustNotRepeat reports whether the task has the loss limit 1, and a worker may have begun it.
func (t *TaskRecord) mustNotRepeat() bool { return t.lossLimit() == 1 && t.Attempt > 0 }

// toleratesLosses reports whether the task has a loss limit above the default.
func (t *TaskRecord) toleratesLosses() bool { return t.lossLimit() > defaultLossLimit }

// LostTooOften reports whether the task has lost so many workers that it fails.
func (t *TaskRecord) LostTooOften() bool { return t.Losses >= t.lossLimit() }

// settleLoss applies the loss limit to a task that has been taken from a lost worker, together with the
// tasks in lost. It reports whether the task fails.
//
// The limit 1 promises that a loss never repeats the task. A worker can begin a task without a report, so
// the loss counts against such a task even if it was not blamed.
func (t *TaskRecord) settleLoss(lost []*TaskRecord) (fails bool) {
	switch {
	case t.lossLimit() == 1 && t.Losses == 0:
		t.Losses++
		t.addCause("worker " + t.Worker + " was lost: it may have begun the task")
	case t.toleratesLosses():
		t.Options.singledOut = t.Losses >= SuspectLosses && slices.ContainsFunc(lost, (*TaskRecord).endangered)
	}
	return t.LostTooOften()
}
