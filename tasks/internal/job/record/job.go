// Package record has the calls that read and change the records of a job and of its tasks. The
// parts of package job share them with the methods of tasks.Client, which only translate the
// answers into their own types.
package record

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"farm/internal/api"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/payload"
)

// Farm makes the calls of one client.
type Farm struct {
	Conn    *conn.Conn
	Payload *payload.Carrier
}

// Job is the record of a job. Its pointer is nil only in the zero value.
type Job struct{ *api.Job }

// JobOf returns the record in an answer. The answer can be nil.
func JobOf(j *api.Job) Job {
	if j == nil {
		j = &api.Job{}
	}
	return Job{j}
}

// Resumable reports whether a job is cancelled, or was resumed by a request that may have been
// interrupted.
func (j Job) Resumable() bool {
	reopened := j.State == "open" && j.Retries > 0
	return j.Cancelling || j.State == "cancelled" || reopened
}

// LimitReached reports whether the job has reached its limit of failed inputs.
func (j Job) LimitReached() bool { return j.StoppedAt != nil }

// CallJob makes a call whose answer is a job. verb names the call in errors.
func (f Farm) CallJob(ctx context.Context, verb, id string, msg *api.Call) (Job, error) {
	isLong := msg.GetGetJob().GetWait()
	r, err := f.Conn.Do(ctx, msg, isLong)
	if err != nil {
		return Job{}, fmt.Errorf("%s job %s: %w", verb, id, err)
	}
	return JobOf(r.GetJob()), nil
}

// Job returns the present record of a job.
func (f Farm) Job(ctx context.Context, id string) (Job, error) {
	return f.CallJob(ctx, "get", id, &api.Call{Op: &api.Call_GetJob{GetJob: &api.GetJob{Id: id}}})
}

// OpenJob creates a job, or returns the existing one. parcels are the values to which the
// attachments of its spec refer.
func (f Farm) OpenJob(ctx context.Context, q *api.OpenJob, parcels []*payload.Parcel) (Job, error) {
	r, err := f.Payload.Do(ctx, &api.Call{Op: &api.Call_OpenJob{OpenJob: q}}, parcels)
	if err != nil {
		return Job{}, fmt.Errorf("open job %s: %w", q.Id, err)
	}
	return JobOf(r.GetJob()), nil
}

// SealJob tells the farm that a job has all its tasks.
func (f Farm) SealJob(ctx context.Context, q *api.SealJob) (Job, error) {
	return f.CallJob(ctx, "seal", q.Id, &api.Call{Op: &api.Call_SealJob{SealJob: q}})
}

// CancelJob cancels the unfinished tasks of a job.
func (f Farm) CancelJob(ctx context.Context, id string) (Job, error) {
	return f.CallJob(ctx, "cancel", id, &api.Call{Op: &api.Call_CancelJob{CancelJob: &api.CancelJob{Id: id}}})
}

// WaitJob waits until a job is sealed, and all its tasks have ended.
func (f Farm) WaitJob(ctx context.Context, id string) (Job, error) {
	if err := f.waitUntilSealed(ctx, id); err != nil {
		return Job{}, fmt.Errorf("wait for job %s: %w", id, err)
	}
	return f.CallJob(ctx, "wait for", id, &api.Call{Op: &api.Call_GetJob{GetJob: &api.GetJob{Id: id, Wait: true}}})
}

// The pause between two requests for an open job grows from firstSealPause to lastSealPause.
const firstSealPause, lastSealPause = 5 * time.Millisecond, 500 * time.Millisecond

// waitUntilSealed polls a job until it is no longer open, which means that it has all its tasks.
func (f Farm) waitUntilSealed(ctx context.Context, id string) error {
	var last Job
	for pause := firstSealPause; ; pause = min(pause+pause/4, lastSealPause) {
		r, err := f.Conn.Do(ctx, &api.Call{Op: &api.Call_GetJob{GetJob: &api.GetJob{Id: id}}}, conn.ShortCall)
		if err != nil {
			return Explain(last.GetIncomplete(), err)
		}
		last = JobOf(r.GetJob())
		if last.State != "open" {
			return nil
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return Explain(last.Incomplete, conn.ContextError(ctx))
		}
	}
}

// Retry is what the retried inputs of a job ask for. A field that is 0 changes nothing.
type Retry struct {
	CPUs         int
	Memory       int64
	Timeout      time.Duration
	LeastTimeout time.Duration // inputs with a lower timeout get this one
	FoldAnyOrder bool          // as in api.RetryJob
	Round        uint64        // number of the retry; 0 for the next one
}

// ResumeJob continues a cancelled job, and leaves any other job unchanged.
func (f Farm) ResumeJob(ctx context.Context, id string, retry Retry) (Job, error) {
	job, err := f.Job(ctx, id)
	if err == nil && job.Cancelling {
		job, err = f.WaitJob(ctx, id)
	}
	if err != nil || !job.Resumable() {
		return job, err
	}
	const resume = true
	return f.RetryJob(ctx, job, resume, retry)
}

// RetryJob retries the inputs of a job that have no result. With resume, a job that lacks the end
// of its input accepts tasks again.
func (f Farm) RetryJob(ctx context.Context, job Job, resume bool, retry Retry) (Job, error) {
	if err := Incomplete(job.Incomplete); err != nil && !resume {
		return Job{}, fmt.Errorf("retry job %s: %w", job.Id, err)
	}
	q := &api.RetryJob{
		Id: job.Id, Round: cmp.Or(retry.Round, job.Retries+1), Resume: resume, FoldAnyOrder: retry.FoldAnyOrder,
		Cpus: uint32(retry.CPUs), Memory: retry.Memory, Timeout: int64(retry.Timeout), LeastTimeout: int64(retry.LeastTimeout),
	}
	return f.CallJob(ctx, "retry", job.Id, &api.Call{Op: &api.Call_RetryJob{RetryJob: q}})
}
