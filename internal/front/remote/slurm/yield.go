package slurm

import (
	"context"
	"slices"
	"time"

	"farm/internal/work/wording"
	"farm/tasks"
)

const (
	// leastWork is the time from which an attempt counts as work, even if its worker returns it.
	leastWork = 2 * time.Second
	// watchedTasks is the number of the oldest tasks of a worker that Watch follows.
	watchedTasks = 16
	// endMargin is the time before the end of an allocation in which its worker returns its attempts.
	endMargin = 30 * time.Second
)

// Yield is the use that a farm has had of a worker.
type Yield struct {
	Finished bool // an attempt has run to its end
	Began    bool // an attempt has run for some time
	// Outlasting is a task that keeps starting again, and for which most of this allocation was not enough. It can be empty.
	Outlasting string
}

// Watch follows a worker until the channel is closed. The farm does not list the attempts that a worker has returned, so Watch looks
// at the running ones, at growing intervals. If the farm does not answer, the worker has done nothing.
func Watch(ctx context.Context, farm *tasks.Client, worker string, limits Limits, ended <-chan struct{}) Yield {
	granted := time.Now()
	var long []*tasks.Info
	for {
		select {
		case <-ended:
			return yieldOf(ctx, farm, worker, long, granted, limits)
		case <-time.After(max(time.Since(granted)/10, leastWork)):
		}
		asking, cancel := context.WithTimeout(ctx, askTimeout)
		running, _ := farm.List(asking, tasks.Filter{State: tasks.Running, Worker: worker, Limit: watchedTasks})
		cancel()
		running = slices.DeleteFunc(running, func(t *tasks.Info) bool { return time.Since(t.Started) < leastWork })
		if len(running) > 0 {
			long = running
		}
	}
}

// yieldOf examines a worker that has just ended, and the long attempts with which it was last seen.
func yieldOf(ctx context.Context, farm *tasks.Client, worker string, long []*tasks.Info, granted time.Time, limits Limits) Yield {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	y := Yield{Began: len(long) > 0}
	if timeline, err := farm.Attempts(ctx, tasks.AttemptFilter{Worker: worker}); err == nil {
		y.Finished = slices.ContainsFunc(timeline.Attempts, func(a tasks.AttemptSpan) bool { return a.Outcome != "running" && a.Outcome != "lost" })
	}
	if time.Until(limits.End) > endMargin { // a preemption says nothing about the length of a task
		return y
	}
	for _, t := range long {
		if time.Since(t.Started) > time.Since(granted)/2 && isCircling(ctx, farm, t.ID) {
			y.Outlasting = t.ID
			break
		}
	}
	return y
}

// isCircling reports whether the scheduler has counted several attempts of a task that were cut short without a checkpoint.
func isCircling(ctx context.Context, farm *tasks.Client, id string) bool {
	t, err := farm.Get(ctx, id)
	return err == nil && t.Finished.IsZero() && wording.Circling(wording.LastCause(t.Causes))
}
