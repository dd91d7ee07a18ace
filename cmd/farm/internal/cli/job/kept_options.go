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

// A command with the --id of an existing job continues that job, whose tasks keep the options with
// which they were submitted. This file finds the flags that therefore have no effect.

// tellKeptOptions warns if --id continues a job, and the command line has other options than the
// job's tasks. The tasks keep their options, so the message names these flags and a remedy.
func (a *actions) tellKeptOptions(ctx context.Context, conn *connect.Connection, opts *jobOptions) {
	if opts.ID == "" {
		return
	}
	firstTask, _ := conn.MapOptions(ctx, opts.ID) // the map itself reports a farm that does not answer
	if firstTask == nil {
		return
	}
	job, err := conn.JobHandle(opts.ID).Get(ctx)
	if err != nil {
		return
	}
	remedy, repeatRaises := howToRaiseTimeout(job)
	// The flags without effect are of two kinds: a retry can raise some, and the others are fixed.
	var raisable []string
	fixed := fixedFlags(ctx, conn, firstTask, opts)
	// Without --timeout, --duration determines the time limit, so the two need not be equal.
	if firstTask.Timeout != opts.Timeout && (opts.Timeout != 0 || opts.Duration == 0) {
		// A repeated command can only raise the time limit.
		storedLimit := taskopts.TimeLimit(firstTask.Timeout, len(opts.Command) > 0)
		if opts.Timeout <= storedLimit {
			fixed = slices.Insert(fixed, 0, "timeout")
		} else if !repeatRaises {
			raisable = append(raisable, "timeout")
		}
	}
	if !repeatRetriesInputs(job) {
		stored := taskopts.Values{CPUs: firstTask.CPUs, Memory: firstTask.Memory}
		requested := taskopts.Values{CPUs: cmp.Or(opts.CPUs, firstTask.CPUs), Memory: cmp.Or(opts.Memory, firstTask.Memory)}
		raisable = append(raisable, stored.DifferentFlags(&requested)...)
	}
	if remedy == "" || len(fixed) > 0 {
		remedy = "a change needs a new --id, with which the work would run twice"
	}
	if kept := slices.Concat(raisable, fixed); len(kept) > 0 {
		a.io.Message("job %s exists already, and its tasks keep their earlier %s; %s", opts.ID, view.FlagList(kept), remedy)
	}
}

// fixedFlags returns the names of the flags that differ from the options of a job's first task, and
// that nothing can change. The timeout, the CPUs and the memory are left to the caller.
func fixedFlags(ctx context.Context, conn *connect.Connection, firstTask *tasks.Task, opts *jobOptions) []string {
	stored, requested, err := view.ComparableOptions(firstTask, taskopts.Of(&opts.Map), len(opts.Command) > 0)
	if err != nil {
		return nil
	}
	// Make the options equal whose differences do not count.
	stored.Timeout, stored.CPUs, stored.Memory = requested.Timeout, requested.CPUs, requested.Memory
	stored.Retries = max(stored.Retries, requested.Retries) // a repeated command can raise the retries
	// The default backoff depends on the first --retries, so it can differ without a flag.
	if opts.Backoff == 0 && opts.BackoffMax == 0 {
		stored.Backoff, stored.BackoffMax = requested.Backoff, requested.BackoffMax
	}
	if opts.Call != "" && stored.Priority > requested.Priority { // below feature level 10, splitting a task raises its priority
		stored.Priority = max(stored.Priority-maxSplits(ctx, conn, firstTask.ID), requested.Priority)
	}
	flags := stored.DifferentFlags(requested)
	if !view.SameGrants(firstTask.Grants, opts.Grants) {
		flags = append(flags, "use")
	}
	return flags
}

// maxSplits returns the greatest number of times that farm may have split a task with many
// inputs into smaller ones. Each split ends an attempt.
func maxSplits(ctx context.Context, conn *connect.Connection, id string) int {
	t, err := conn.Get(ctx, id)
	switch {
	case err != nil:
		return 0
	case t.State == tasks.Running, t.State == tasks.Succeeded: // the last attempt was no split
		return max(t.Attempt-1, 0)
	}
	return t.Attempt
}

// repeatRetriesInputs reports whether a repeated command runs the failed and cancelled inputs of a
// job again.
func repeatRetriesInputs(job *tasks.Job) bool {
	isBeingCancelled := job.State == "running" && job.Incomplete != ""
	return job.State == "cancelled" || isBeingCancelled
}

// howToRaiseTimeout describes how the user can raise the timeout of a job. repeatRaises reports
// whether repeating the command does it. Otherwise remedy names another way, or is empty.
func howToRaiseTimeout(job *tasks.Job) (remedy string, repeatRaises bool) {
	switch {
	case job.State == "succeeded":
		return "", false
	case repeatRetriesInputs(job):
		return "", true
	case job.State == "failed":
		return `"farm job retry" raises that limit`, false
	}
	return `to raise that limit, use "farm job cancel ` + job.ID + `" and repeat the command`, false
}

// raiseKeptRetries raises the retries of a continued job to the command's --retries, if that is
// higher.
func (a *actions) raiseKeptRetries(ctx context.Context, conn *connect.Connection, opts *jobOptions) {
	if opts.ID == "" || opts.Retries <= 0 {
		return
	}
	first, _ := conn.MapOptions(ctx, opts.ID) // the map itself reports a farm that does not answer
	if first == nil || first.Retries >= opts.Retries {
		return
	}
	if _, err := conn.RaiseRetries(ctx, opts.ID, opts.Retries); err != nil {
		a.io.Message("job %s exists already, and its tasks keep their earlier --retries: %v", opts.ID, err)
	}
}
