package task

import (
	"time"

	"farm/cmd/farm/internal/view"
	"farm/internal/work/taskopts"
	"farm/internal/work/warning"
	"farm/tasks"
)

// A submission that repeats an ID creates no task, so the existing task keeps its options. This
// file finds the flags that have no effect for that reason, and warns of them.

// timeTolerance is the greatest difference between two times that count as equal. The times that
// the farm reports can shift slightly when its clock is corrected.
const timeTolerance = time.Second

// warnOfKeptOptions warns if a submission repeats the ID of a task that has other options.
func (a *actions) warnOfKeptOptions(existing *tasks.Info, t *tasks.Task) {
	if kept := keptFlags(existing, t, time.Now()); len(kept) > 0 {
		a.io.Message("%s, and keeps its earlier %s; a change needs a new --id, with which the work would run twice",
			warning.ExistingID("task", t.ID, string(existing.State)), view.FlagList(kept))
	}
}

// keptFlags returns the names of the flags in which a submission differs from the existing task.
func keptFlags(existing *tasks.Info, t *tasks.Task, now time.Time) (flags []string) {
	kept, wanted, err := view.ComparableOptions(existing.Options, taskopts.Of(t), len(t.Command) > 0)
	if err != nil {
		return nil
	}
	// Retries bring a default backoff, whose difference is no flag of the user.
	if kept.Retries != wanted.Retries && t.Backoff == 0 && t.BackoffMax == 0 {
		kept.Backoff, kept.BackoffMax = wanted.Backoff, wanted.BackoffMax
	}
	// A deadline that was given as a date enters the comparison only if it clearly differs. Within
	// is a deadline that was given as a duration.
	if kept.Within == 0 && existing.Deadline.Sub(t.Deadline).Abs() > timeTolerance {
		kept.Deadline, wanted.Deadline = existing.Deadline, t.Deadline
	}
	if hasOtherStart(existing, t, now) {
		flags = append(flags, startFlag(t))
	}
	flags = append(flags, kept.DifferentFlags(wanted)...)
	if !view.SameGrants(existing.Grants, t.Grants) {
		flags = append(flags, "use")
	}
	if t.Engine != "" { // the farm does not report the engine of a task, so it may differ
		flags = append(flags, "engine")
	}
	return flags
}

// startFlag names the flag for the start of a task. The farm does not remember whether an existing
// task had --delay or --at.
func startFlag(t *tasks.Task) string {
	switch {
	case t.Delay > 0:
		return "delay"
	case !t.At.IsZero():
		return "at"
	}
	return "delay or --at"
}

// hasOtherStart reports whether a submission and the existing task have different start times.
// Times that have both passed count as equal.
func hasOtherStart(existing *tasks.Info, t *tasks.Task, now time.Time) bool {
	wanted := t.At
	if t.Delay > 0 {
		wanted = existing.Submitted.Add(t.Delay)
	}
	switch {
	case existing.Attempt > 0: // the task has started
		return wanted.After(now) && wanted.Sub(existing.Started) > timeTolerance
	case existing.State != tasks.Queued:
		// It has ended without an attempt, and the farm has forgotten its start.
		return false
	}
	isInFuture := wanted.After(now) || existing.NotBefore.After(now)
	return isInFuture && wanted.Sub(existing.NotBefore).Abs() > timeTolerance
}
