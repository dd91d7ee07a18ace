package task

import (
	"time"

	"farm/cmd/farm/internal/view"
	"farm/internal/work/taskopts"
	"farm/internal/work/warning"
	"farm/tasks"
)

// sameTime is the greatest difference between two times that count as equal. The times that the
// farm reports can shift slightly when its clock is corrected.
const sameTime = time.Second

// tellKeptOptions warns if a submission repeats the ID of a task that has other options.
func (a *actions) tellKeptOptions(existing *tasks.Info, t *tasks.Task) {
	if kept := keptFlags(existing, t, time.Now()); len(kept) > 0 {
		a.io.Message("%s, and keeps its earlier %s; a change needs a new --id, with which the work would run twice",
			warning.ExistingID("task", t.ID, string(existing.State)), view.FlagList(kept))
	}
}

// keptFlags returns the names of the flags in which a submission differs from the existing task.
func keptFlags(existing *tasks.Info, t *tasks.Task, now time.Time) (flags []string) {
	has, wants, err := view.ComparableOptions(existing.Options, taskopts.Of(t), len(t.Command) > 0)
	if err != nil {
		return nil
	}
	if has.Retries != wants.Retries && t.Backoff == 0 && t.BackoffMax == 0 { // retries bring a default backoff
		has.Backoff, has.BackoffMax = wants.Backoff, wants.BackoffMax
	}
	// Within is a deadline that was given as a duration
	if has.Within == 0 && existing.Deadline.Sub(t.Deadline).Abs() > sameTime {
		has.Deadline, wants.Deadline = existing.Deadline, t.Deadline
	}
	if hasOtherStart(existing, t, now) {
		flags = append(flags, startFlag(t))
	}
	flags = append(flags, has.DifferentFlags(wants)...)
	if !view.SameGrants(existing.Grants, t.Grants) {
		flags = append(flags, "use")
	}
	if t.Engine != "" { // the farm does not tell the engine of a task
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
		return wanted.After(now) && wanted.Sub(existing.Started) > sameTime
	case existing.State != tasks.Queued:
		// It has ended without an attempt, and the farm has forgotten its start.
		return false
	}
	isAhead := wanted.After(now) || existing.NotBefore.After(now)
	return isAhead && wanted.Sub(existing.NotBefore).Abs() > sameTime
}
