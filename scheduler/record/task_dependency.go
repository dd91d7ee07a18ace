package record

import (
	"fmt"
	"slices"
)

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

func (o *Timing) checkAfter() Result {
	if len(o.After) == 0 {
		if o.AfterWhen != 0 {
			return Refuse(Invalid, "the task waits for no other, and says when")
		}
		return Result{Code: OK}
	}
	if o.AfterWhen < AllSucceeded || o.AfterWhen > AllFinished {
		return Refuse(Invalid, "the task does not say what must have become of those it waits for")
	}
	if len(o.After) > MaxAfter {
		return Refuse(Limit, "the task waits for %d others, the limit is %d", len(o.After), MaxAfter)
	}
	for i, id := range o.After {
		if slices.Contains(o.After[:i], id) {
			return Refuse(Invalid, "the task waits for %s twice", id)
		}
	}
	return Result{Code: OK}
}

// Evaluate returns the state of the condition AfterWhen, given the EndStates so far.
func (o *Timing) Evaluate() ConditionState {
	live, succeeded := 0, 0
	for _, e := range []byte(o.EndStates) {
		switch e {
		case StillLive:
			live++
		case HasSucceeded:
			succeeded++
		}
	}
	all := len(o.EndStates)
	switch {
	// The condition holds without dependencies too, where all is 0.
	case all == 0, o.AfterWhen == AnySucceeded && succeeded > 0, o.AfterWhen == AllFinished && live == 0, succeeded == all:
		return ConditionHolds
	// One task has ended without success where all must succeed, or none is left that could fulfil
	// the condition.
	case o.AfterWhen == AllSucceeded && live+succeeded < all, live == 0:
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

// Awaits returns the IDs of the tasks for which t still waits.
func (t *Task) Awaits() (ids []string) {
	o := t.Timing()
	if t.State != Queued || o.Evaluate() != ConditionOpen {
		return nil
	}
	for i, id := range o.After {
		if o.EndStates[i] == StillLive {
			ids = append(ids, id)
		}
	}
	return ids
}

// SeeFailedDependency returns a clause for the end of a refusal, which advises a retry of the first
// dependency that has not succeeded. It returns "" if no retry can help.
func (o *Timing) SeeFailedDependency() string {
	i := slices.IndexFunc([]byte(o.EndStates), func(e byte) bool { return e != HasSucceeded && e != StillLive })
	if i < 0 || o.EndStates[i] == IsGone {
		return ""
	}
	return fmt.Sprintf(`: "farm task retry %s" must come first`, o.After[i])
}

// FailureReason describes why the condition can no longer hold.
func (o *Timing) FailureReason() string {
	if o.AfterWhen == AnySucceeded {
		return fmt.Sprintf("none of the %d tasks it was to run after succeeded", len(o.After))
	}
	for i, e := range []byte(o.EndStates) {
		switch e {
		case HasFailed:
			return fmt.Sprintf("task %s, which it was to run after, failed", o.After[i])
		case WasCancelled:
			return fmt.Sprintf("task %s, which it was to run after, was cancelled", o.After[i])
		case IsGone:
			return fmt.Sprintf("task %s, which it was to run after, is no longer kept", o.After[i])
		}
	}
	return ""
}
