package slurm

import (
	"context"
	"slices"
	"time"

	"farm/internal/work/warning"
	"farm/tasks"
)

const (
	// leastWork is the time from which an attempt counts as work, even if its worker returns it.
	leastWork = 2 * time.Second
	// watchedTasks is the number of the oldest tasks of a worker that Watch follows.
	watchedTasks = 16
)

// Yield describes the work that a worker has done, which tells whether its allocation was useful.
type Yield struct {
	Finished bool // an attempt has run to its end
	Began    bool // an attempt has run for some time

	ended time.Time    // when the worker has ended
	cut   []cutAttempt // for Lengths.Judge
}

// cutAttempt is an attempt that the end of its worker has cut short, of a task that keeps starting
// again.
type cutAttempt struct {
	task      string
	started   time.Time // by the clock of this machine
	permitted int       // the task's --fail-after-losses
}

// Watch follows a worker until the channel ended is closed. The farm does not list the attempts
// that a worker has returned, so Watch looks at the running ones, at growing intervals. If the farm
// never answers, the result is that of a worker that has done nothing.
func Watch(ctx context.Context, farm *tasks.Client, worker string, ended <-chan struct{}) Yield {
	granted := time.Now()
	var longRunning []*tasks.Info // from the newest list that had attempts older than leastWork
	for {
		interval := max(time.Since(granted)/10, leastWork)
		select {
		case <-ended:
			return yieldOf(ctx, farm, worker, longRunning)
		case <-time.After(interval):
		}
		asking, cancel := context.WithTimeout(ctx, askTimeout)
		running, _ := farm.List(asking, tasks.Filter{State: tasks.Running, Worker: worker, Limit: watchedTasks})
		cancel()
		running = slices.DeleteFunc(running, func(t *tasks.Info) bool { return time.Since(t.Started) < leastWork })
		if len(running) > 0 {
			longRunning = running
		}
	}
}

// yieldOf examines a worker that has just ended, and the long attempts with which it was last seen.
func yieldOf(ctx context.Context, farm *tasks.Client, worker string, longRunning []*tasks.Info) Yield {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	yield := Yield{Began: len(longRunning) > 0, ended: time.Now()}
	timeline, err := farm.Attempts(ctx, tasks.AttemptFilter{Worker: worker})
	if err != nil {
		return yield
	}
	skew := time.Since(timeline.Time) // of this machine's clock against the farm's
	yield.Finished = slices.ContainsFunc(timeline.Attempts, func(a tasks.AttemptSpan) bool { return a.Outcome != "running" && a.Outcome != "lost" })
	for _, seen := range longRunning {
		t, err := farm.Get(ctx, seen.ID)
		if err != nil || !isCircling(t) {
			continue
		}
		cut := cutAttempt{task: seen.ID, started: seen.Started.Add(skew)}
		if t.Options != nil {
			cut.permitted = t.Options.FailAfterLosses
		}
		yield.cut = append(yield.cut, cut)
	}
	return yield
}

// isCircling reports whether the scheduler has counted several attempts of a task that were cut
// short without a checkpoint.
func isCircling(t *tasks.Info) bool {
	return t.Finished.IsZero() && warning.IsCircling(warning.LastCause(t.Causes))
}
