package record

import (
	"fmt"
	"slices"
)

// A task can depend on other tasks. Timing.After lists them, Timing.AfterWhen says how they must
// end, and Timing.EndStates records how they have ended so far. The task waits while that condition
// is open, starts when it holds, and fails when it can no longer hold.

// When is the condition on the tasks on which a task depends.
type When uint8

// The conditions of a dependent task.
const (
	AllSucceeded When = iota + 1 // all succeeded
	AnySucceeded                 // at least one succeeded
	AllFinished                  // all are final
)

// Limits of dependencies.
const (
	MaxAfter      = 100    // tasks on which one task depends
	MaxDependents = 10_000 // tasks that wait for the same task
)

// States of a task on which another one depends. Timing.EndStates has one such byte for each task
// in Timing.After.
const (
	StillLive    = 0
	HasSucceeded = 1
	HasFailed    = 2
	WasCancelled = 3
	IsGone       = 4 // removed; its final state is unknown
)

// dependenciesAllowed checks After and AfterWhen.
func (tm *Timing) dependenciesAllowed() Result {
	if len(tm.After) == 0 {
		if tm.AfterWhen != 0 {
			return Refuse(Invalid, "the task waits for no other, and says when")
		}
		return Result{Code: OK}
	}
	if tm.AfterWhen < AllSucceeded || tm.AfterWhen > AllFinished {
		return Refuse(Invalid, "the task does not say what must have become of those it waits for")
	}
	if len(tm.After) > MaxAfter {
		return Refuse(Limit, "the task waits for %d others, the limit is %d", len(tm.After), MaxAfter)
	}
	for i, id := range tm.After {
		if slices.Contains(tm.After[:i], id) {
			return Refuse(Invalid, "the task waits for %s twice", id)
		}
	}
	return Result{Code: OK}
}

// Evaluate returns the state of the condition AfterWhen, given the EndStates so far.
func (tm *Timing) Evaluate() ConditionState {
	live, succeeded := 0, 0
	for _, state := range []byte(tm.EndStates) {
		switch state {
		case StillLive:
			live++
		case HasSucceeded:
			succeeded++
		}
	}
	total := len(tm.EndStates)
	switch {
	case succeeded == total: // also without any dependency
		return ConditionHolds
	case tm.AfterWhen == AnySucceeded && succeeded > 0:
		return ConditionHolds
	case tm.AfterWhen == AllFinished && live == 0:
		return ConditionHolds
	case tm.AfterWhen == AllSucceeded && live+succeeded < total: // one has ended without success
		return ConditionFailed
	case live == 0: // none is left that could fulfil the condition
		return ConditionFailed
	}
	return ConditionOpen
}

// ConditionState is the state of a task's condition.
type ConditionState uint8

// The states of the condition on a task's dependencies.
const (
	ConditionHolds ConditionState = iota
	ConditionOpen
	ConditionFailed
)

// Awaits returns the IDs of the tasks for which the task still waits.
func (t *Task) Awaits() (ids []string) {
	timing := t.Timing()
	if t.State != Queued || timing.Evaluate() != ConditionOpen {
		return nil
	}
	for i, id := range timing.After {
		if timing.EndStates[i] == StillLive {
			ids = append(ids, id)
		}
	}
	return ids
}

// RetryAdvice returns a clause for the end of a refusal, which advises a retry of the first
// dependency that has not succeeded. It returns "" if no retry can help.
func (tm *Timing) RetryAdvice() string {
	i := slices.IndexFunc([]byte(tm.EndStates), func(state byte) bool { return state != HasSucceeded && state != StillLive })
	if i < 0 || tm.EndStates[i] == IsGone {
		return ""
	}
	return fmt.Sprintf(`: "farm task retry %s" must come first`, tm.After[i])
}

// FailureReason describes why the condition can no longer hold.
func (tm *Timing) FailureReason() string {
	if tm.AfterWhen == AnySucceeded {
		return fmt.Sprintf("none of the %d tasks it was to run after succeeded", len(tm.After))
	}
	for i, state := range []byte(tm.EndStates) {
		switch state {
		case HasFailed:
			return fmt.Sprintf("task %s, which it was to run after, failed", tm.After[i])
		case WasCancelled:
			return fmt.Sprintf("task %s, which it was to run after, was cancelled", tm.After[i])
		case IsGone:
			return fmt.Sprintf("task %s, which it was to run after, is no longer kept", tm.After[i])
		}
	}
	return ""
}
