// Package job is the way of a job through its client. The command, the library, HTTP and the
// notebook all take it.
//
//	describe ─▶ check ─▶ send ─▶ read ─▶ deliver
//
// Each stage is a package with one main type, whose comment has its invariants:
//
//   - [describe.Map] is what the user wants.
//   - [check.Plan] is a map that can work. Nothing has run before it exists.
//   - [send.Job] opens the job, submits the inputs in batches, and seals it.
//   - [read.Reader] turns finished tasks into the results of inputs.
//   - [deliver.Delivery] writes the created files, and hands each result to the consumer.
//
// A map is one run of a tasks.Map by a client, and its job is the record in the farm. Several maps
// can continue one job. A map with Here runs its commands in the client's own folder (--here).
//
// The stages use the messages of package api, and package record has the calls that they share.
// Package tasks translates between them and its own types.
package job

import (
	"context"
	"errors"
	"sync"

	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/check"
	"farm/tasks/internal/job/deliver"
	"farm/tasks/internal/job/describe"
	"farm/tasks/internal/job/read"
	"farm/tasks/internal/job/record"
	"farm/tasks/internal/job/send"
)

// Output says what the consumer of a job's results wants.
type Output struct {
	Read    read.Options
	Deliver deliver.Options
	Yield   deliver.Yield
}

// Run takes a map through all stages. It returns no error after Yield has returned false.
func Run(ctx context.Context, farm record.Farm, m *describe.Map, progress *send.Progress, out Output) error {
	delivery, err := deliver.Open(ctx, farm, out.Deliver, m.Spec.KeepFiles)
	if err != nil {
		return err
	}
	defer delivery.Close()

	plan, err := check.Map(ctx, farm, m)
	if err != nil {
		return err
	}

	job := send.NewJob(farm, plan)
	if err := job.Open(ctx); err != nil {
		return job.Abandon(ctx, err)
	}
	stream, err := job.Results(ctx, progress)
	if err != nil {
		return job.Abandon(ctx, err)
	}
	closeStream := sync.OnceFunc(stream.Close)
	defer closeStream() // Yield can panic

	limit := &read.Limit{StopAfter: job.StopAfter(), HasFold: m.HasFold()}
	out.Read.Limit = limit
	// The tasks of a pipeline's stage come from lists, which lack the standard error.
	if m.Spec.IsStage() && m.KeepInputs && plan.Template != nil {
		out.Read.Stderr = true
	}
	results := read.New(farm, m.ID, stream, out.Read)

	wantsMore, err := delivery.Run(ctx, results, out.Yield)
	closeStream()
	// These calls record warnings about reused results that can be out of date.
	job.LeaveFolder(ctx)
	job.CompareShared(ctx)

	switch {
	case stream.Finished():
		// A job with Here has left a file in the client's folder, its mark, by which workers
		// recognize that folder.
		job.RemoveMarks(ctx)
		if err != nil && ctx.Err() != nil { // tasks that other tasks have submitted can still run
			return job.Abandon(ctx, err)
		}
	case limit.ByFarm:
		// The farm has stopped the job at its limit of failed inputs, or because its fold could not
		// begin. So there is nothing to cancel.
	case limit.Reached != nil || !wantsMore: // the client ends the job early
		_ = job.Abandon(ctx, nil) // without a cause, it returns nil
	default:
		return job.Abandon(ctx, err)
	}
	return err
}

// HandOver takes a map through the stages up to send. The job then needs no client.
func HandOver(ctx context.Context, farm record.Farm, m *describe.Map, progress *send.Progress) (record.Job, error) {
	plan, err := check.Map(ctx, farm, m)
	if err != nil {
		return record.Job{}, err
	}
	job := send.NewJob(farm, plan)
	if err := job.Open(ctx); err != nil {
		return record.Job{}, job.Abandon(ctx, err)
	}
	sealed, err := job.HandOver(ctx, progress)
	if err != nil {
		return record.Job{}, job.Abandon(ctx, err)
	}
	job.LeaveFolder(ctx)
	job.WarnOfReused(sealed)
	return sealed, nil
}

// Results takes an existing job through the stages from read on. With keepInputs, all results have
// their inputs.
func Results(ctx context.Context, farm record.Farm, id string, keepInputs bool, out Output) error {
	job, err := farm.Job(ctx, id)
	if err != nil {
		return err
	}
	delivery, err := deliver.Open(ctx, farm, out.Deliver, job.Spec.KeepsFiles())
	if err != nil {
		return err
	}
	defer delivery.Close()
	results := read.New(farm, id, read.NewStored(farm, job, keepInputs), out.Read)
	_, err = delivery.Run(ctx, results, out.Yield)
	return err
}

// Preview returns a sentence for each input that a map with Here and Reuse would run. It changes
// nothing.
func Preview(ctx context.Context, farm record.Farm, m *describe.Map, progress *send.Progress) ([]string, error) {
	plan, err := check.Description(ctx, farm, m)
	if err != nil {
		return nil, err
	}
	return send.NewJob(farm, plan).Preview(ctx, progress)
}

// Compare returns ErrConflict if a job with the ID of a map exists, and has other work, files or
// inputs.
func Compare(ctx context.Context, farm record.Farm, m *describe.Map) error {
	_, err := farm.Job(ctx, m.ID)
	if errors.Is(err, conn.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	plan, err := check.Description(ctx, farm, m)
	if err != nil {
		return err
	}
	return send.NewJob(farm, plan).Compare(ctx)
}
