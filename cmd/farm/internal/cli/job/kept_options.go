package job

import (
	"cmp"
	"context"
	"slices"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

// tellKeptOptions warns if --id continues a job, and the command line has other options than the
// job's tasks. The tasks keep their options, so the message names these flags and a remedy.
func (a *actions) tellKeptOptions(ctx context.Context, conn *connect.Connection, o *jobOptions) {
	if o.ID == "" {
		return
	}
	first, _ := conn.MapOptions(ctx, o.ID) // the map itself reports a farm that does not answer
	if first == nil {
		return
	}
	job, err := conn.JobHandle(o.ID).Get(ctx)
	if err != nil {
		return
	}
	remedy, raises := waysToRaise(job)
	var limits []string // a retry can change these
	fixed := fixedFlags(ctx, conn, first, o)
	// Without --timeout, --duration determines the time limit, so the two need not be equal.
	if first.Timeout != o.Timeout && (o.Timeout != 0 || o.Duration == 0) {
		// A repeated command can only raise the time limit.
		switch higher := o.Timeout > taskopts.TimeLimit(first.Timeout, len(o.Command) > 0); {
		case !higher:
			fixed = slices.Insert(fixed, 0, "timeout")
		case !raises:
			limits = append(limits, "timeout")
		}
	}
	if !resumes(job) {
		has, wants := taskopts.Values{CPUs: first.CPUs, Memory: first.Memory}, taskopts.Values{CPUs: cmp.Or(o.CPUs, first.CPUs), Memory: cmp.Or(o.Memory, first.Memory)}
		limits = append(limits, has.DifferentFlags(&wants)...)
	}
	if remedy == "" || len(fixed) > 0 {
		remedy = "a change needs a new --id, with which the work would run twice"
	}
	if kept := slices.Concat(limits, fixed); len(kept) > 0 {
		a.io.Message("job %s exists already, and its tasks keep their earlier %s; %s", o.ID, view.FlagList(kept), remedy)
	}
}

// fixedFlags returns the names of the flags that differ from the options of a job's first task, and
// that nothing can change. The timeout, the CPUs and the memory are left to the caller.
func fixedFlags(ctx context.Context, conn *connect.Connection, first *tasks.Task, o *jobOptions) []string {
	has, wants, err := view.ComparableOptions(first, taskopts.Of(&o.Map), len(o.Command) > 0)
	if err != nil {
		return nil
	}
	has.Timeout, has.CPUs, has.Memory = wants.Timeout, wants.CPUs, wants.Memory
	has.Retries = max(has.Retries, wants.Retries) // a repeated command can raise the retries
	// The default backoff depends on the first --retries, so it can differ without a flag.
	if o.Backoff == 0 && o.BackoffMax == 0 {
		has.Backoff, has.BackoffMax = wants.Backoff, wants.BackoffMax
	}
	if o.Call != "" && has.Priority > wants.Priority { // below feature level 10, splitting a task raises its priority
		has.Priority = max(has.Priority-mostDivisions(ctx, conn, first.ID), wants.Priority)
	}
	flags := has.DifferentFlags(wants)
	if !view.SameGrants(first.Grants, o.Grants) {
		flags = append(flags, "use")
	}
	return flags
}

// mostDivisions returns the greatest number of times that farm may have split a task with many
// inputs into smaller ones. Each split ends an attempt.
func mostDivisions(ctx context.Context, conn *connect.Connection, id string) int {
	t, err := conn.Get(ctx, id)
	switch {
	case err != nil:
		return 0
	case t.State == tasks.Running, t.State == tasks.Succeeded:
		return max(t.Attempt-1, 0)
	}
	return t.Attempt
}

// resumes reports whether a repeated command runs the failed and cancelled inputs of a job again.
func resumes(job *tasks.Job) bool {
	isBeingCancelled := job.State == "running" && job.Incomplete != ""
	return job.State == "cancelled" || isBeingCancelled
}

// waysToRaise describes how the user can raise the timeout of a job. raises reports whether
// repeating the command does it. Otherwise remedy names another way, or is empty.
func waysToRaise(job *tasks.Job) (remedy string, raises bool) {
	switch {
	case job.State == "succeeded":
		return "", false
	case resumes(job):
		return "", true
	case job.State == "failed":
		return `"farm job retry" raises that limit`, false
	}
	return `to raise that limit, use "farm job cancel ` + job.ID + `" and repeat the command`, false
}
