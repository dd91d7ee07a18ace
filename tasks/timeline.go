package tasks

import (
	"context"
	"fmt"
	"time"

	"farm/internal/api"
)

// AttemptFilter selects attempts. Each field that is not empty is a condition.
type AttemptFilter struct {
	Task, Job, Queue, Worker string
	Window                   time.Duration // the attempt ran within this time before now
	Limit                    int           // most attempts to return; 0 means 1000, at most 5000
}

// Timeline is a list of attempts.
type Timeline struct {
	Attempts []AttemptSpan // by start
	// Omitted is the number of attempts beyond the limit. The list prefers running attempts, then
	// failed and lost ones, then the longest. With AttemptFilter.Task it prefers the newest.
	Omitted  int
	Time     time.Time // present time of the farm
	Complete time.Time // the node may have forgotten attempts that ended up to this time
}

// AttemptSpan describes where and when an attempt ran.
type AttemptSpan struct {
	Task                           string
	Number                         int
	Worker                         string
	Job, Queue, Namespace, Handler string
	// Assigned is the time at which the worker got the attempt, and Ended the time at which farm
	// recorded its end. Started is Ended minus the duration that the worker measured, or Assigned
	// if it has reported none. Short attempts of one slot can therefore seem to overlap.
	Assigned, Started, Ended time.Time
	// Outcome is running, succeeded, failed, cancelled, postponed, lost (with its worker), returned
	// (to the queue, without blame), blocked (in farm.Wait) or rerun (because of a namespace).
	Outcome string
	Cause   string // reason why it failed, was lost or needed a rerun
	Usage   Usage
}

// Attempts returns running and recent attempts. Each node remembers, since its start, the last
// 16,384 attempts that failed or took at least 100 ms, and as many others.
//
// With AttemptFilter.Task, the list also has the attempts that farm stores with the task: the last
// one, and those in Info.Causes. The latter can lack their worker and times.
func (c *Client) Attempts(ctx context.Context, f AttemptFilter) (*Timeline, error) {
	q := &api.ListAttempts{Task: f.Task, Job: f.Job, Queue: f.Queue, Worker: f.Worker, Window: int64(f.Window), Limit: wireLimit(f.Limit)}
	r, err := c.do(ctx, &api.Call{Op: &api.Call_ListAttempts{ListAttempts: q}})
	if err != nil {
		return nil, fmt.Errorf("list attempts: %w", err)
	}
	answer := r.GetAttempts()
	timeline := &Timeline{Omitted: int(answer.GetOmitted()), Time: unixTime(answer.GetTime()), Complete: unixTime(answer.GetComplete())}
	for _, span := range answer.GetSpans() {
		timeline.Attempts = append(timeline.Attempts, AttemptSpan{Task: span.Task, Number: int(span.Number), Worker: span.Worker,
			Job: span.Job, Queue: span.Queue, Namespace: span.Namespace, Handler: span.Handler,
			Assigned: unixTime(span.Assigned), Started: unixTime(span.Started), Ended: unixTime(span.Ended), Outcome: span.Outcome, Cause: span.Cause, Usage: newUsage(span.Usage)})
	}
	return timeline, nil
}
