package tasks

import (
	"context"
	"errors"
	"fmt"
	"time"

	"farm/internal/api"
	"farm/internal/work/warning/waiting"
)

// JobWait is the reason why a job waits. The zero value means that it does not, or that the farm
// cannot tell.
type JobWait struct {
	// Cause is a code. A worker with other properties would end these waits: no-worker, kind,
	// handler, label, arch, grant, folder, level, token, cpus, memory, resource, lifetime and
	// draining. The other codes are busy, paused, queue-limit, key-limit, job-limit, disk,
	// node-memory, failures, turn, condition, deadlock, dependency, earlier-job, backoff,
	// start-time, input and retry. Later versions can add causes.
	Cause  string
	Text   string // for people; it continues "waits for"
	Remedy string // empty if nobody needs to act, or if Text contains it
	Stuck  bool   // the tasks do not start until somebody acts; others of the job may still run
	Fold   bool   // they are tasks of the fold
	Tasks  uint64 // their number; 0 for the causes input and retry
	Task   string // ID of the first one
	Queue  string
}

func newJobWait(w *api.JobWait) JobWait {
	return JobWait{Cause: w.GetCause(), Text: w.GetText(), Remedy: w.GetRemedy(), Stuck: w.GetStuck(),
		Fold: w.GetFold(), Tasks: w.GetTasks(), Task: w.GetTask(), Queue: w.GetQueue()}
}

// WaitText returns a sentence that says why the job waits and what would help, or "".
//
// It serves farm's own tools, and other programs do not need it.
func (j *Job) WaitText() string {
	w := j.Waiting
	who := "job " + j.ID
	switch {
	case w.Cause == "":
		return ""
	case w.Fold:
		who = "the fold of " + who
	case j.Running > 0:
		who = "a part of " + who
	}
	if w.Remedy == "" {
		return who + " waits for " + w.Text
	}
	return who + " waits for " + w.Text + "; " + w.Remedy
}

// InspectJob is like JobHandle.Get, but also fills StoredBytes, Running and Waiting. The farm
// counts its unfinished tasks for that. If it has more than 2,000, it reuses a count for up to a
// second for each 10,000 of them.
//
// It serves farm's own tools, and other programs do not need it.
func (c *Client) InspectJob(ctx context.Context, id string) (*Job, error) {
	return jobOrError(c.farm.CallJob(ctx, "get", id, &api.Call{Op: &api.Call_GetJob{GetJob: &api.GetJob{Id: id, Inspect: true}}}))
}

// TimeFor estimates the time in which the job would finish a number of further inputs. It returns 0
// if the farm cannot tell: while nothing runs, while inputs wait for an earlier job, until half as
// many inputs have ended as run at once, and if a straggler has already run for longer than the
// estimate. The job must come from InspectJob or Jobs.
func (j *Job) TimeFor(inputs uint64) time.Duration {
	const longest = 100 * 365 * 24 * time.Hour // keeps the estimate within the range of time.Duration
	hasPace := j.Rate > 0 && j.Running > 0 && 2*(j.Succeeded+j.Failed) >= j.Running
	if !hasPace || j.Waiting.Cause == string(waiting.EarlierJob) {
		return 0
	}
	estimate := time.Duration(min(float64(inputs)/j.Rate, longest.Seconds()) * float64(time.Second))
	if stragglers := j.Stragglers(); len(stragglers) > 0 && stragglers[0].Age > estimate {
		return 0
	}
	return estimate
}

// Remaining is TimeFor for the unfinished inputs that the job has received.
func (j *Job) Remaining() time.Duration {
	if j.Inputs == 0 { // an old version of farm has not counted the inputs, so count tasks
		return j.TimeFor(j.Total - min(j.Succeeded+j.Failed, j.Total))
	}
	ended := j.Done + j.Skipped + j.Failed - j.SkippedTasks // a failed task has at least one failed input
	return j.TimeFor(j.Inputs - min(ended, j.Inputs))
}

// RemoveJob removes a job that has ended, with its tasks, results, checkpoints, files and program.
// The namespace of its fold stays. A new job can then have the same ID. If the context ends early,
// the farm completes the removal by itself, and another call waits for that.
//
// The error is ErrConflict if the job has not ended, or if an unfinished task comes from it or
// depends on it.
func (c *Client) RemoveJob(ctx context.Context, id string) error {
	if err := c.removeJob(ctx, id); err != nil {
		return fmt.Errorf("remove job %s: %w", id, err)
	}
	return nil
}

func (c *Client) removeJob(ctx context.Context, id string) error {
	_, err := c.do(ctx, &api.Call{Op: &api.Call_GetJob{GetJob: &api.GetJob{Id: id}}})
	existed := err == nil
	if !existed && !errors.Is(err, ErrNotFound) {
		return err
	}
	_, err = c.doLong(ctx, &api.Call{Op: &api.Call_RemoveJob{RemoveJob: &api.RemoveJob{Id: id}}})
	if existed && errors.Is(err, ErrNotFound) { // the call was repeated after it had succeeded
		return nil
	}
	return err
}
