package runner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"farm/internal/agent"
	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/chunk/transfer"
	"farm/internal/work/mapjob"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/subprocess"
	"farm/internal/worker/internal/workdir"
)

// faultDelay is the time for which a slot stays occupied after a fault of the worker, so that other
// workers get the task.
const faultDelay = time.Second

// NewReport returns a report with the time, the usage and the output of the attempt. The executor
// adds its results, and then calls Seal.
func (r *Attempt) NewReport() *api.Complete {
	c := &api.Complete{Task: r.Task, Attempt: r.Number, Epoch: r.Assign.Epoch, Base: r.Base, Took: int64(time.Since(r.Started)),
		Usage: r.Usage, Outcome: subprocess.OutcomeOf(r.Stdout, r.Stderr)}
	c.Outcome.Discarded, c.Outcome.DiscardedFiles = text.Valid(r.Lost.Example), r.Lost.Count
	c.Outcome.Notice = text.Clip(text.Valid(r.Notice), outcome.MaxCause)
	c.Outcome.Slow = r.slow
	return c
}

// Seal sets the ending of a report from f, which is nil after a success, and fits the report into
// the limits of the farm. The agent releases the reserved bytes when it no longer needs the report.
func (r *Attempt) Seal(c *api.Complete, f *outcome.Failure) attempts.Report {
	if len(r.Refused) > 0 && len(c.Outcome.Failed) > 0 {
		f = r.explainRefused(c.Outcome.Failed)
	}
	if f != nil { // the last words often have the cause
		c.Outcome.StdoutEnd, c.Outcome.StderrEnd = r.Stdout.End(r.base.Stored.OutputBytes), r.Stderr.End(r.base.Stored.OutputBytes)
	}
	// The batch may have ended early.
	if started := len(c.Outcome.Results); started > 0 && mapjob.YieldAfter(r.Assign, r.Work) > 0 {
		c.Unstarted = uint32(max(len(r.Work.Inputs)-started, 0))
	}
	report := attempts.Report{Complete: c, Chunks: r.base.Stored.Seal(c, r.Assign, f)}
	if budget, n := r.base.Budget, r.Reserved; n > 0 {
		report.Release = func() { budget.Release(n) }
	}
	return report
}

// explainRefused gives the refused inputs their errors, and returns the failure of their task. That
// names a skipped input only if no other one has failed.
func (r *Attempt) explainRefused(failed []*api.InputError) *outcome.Failure {
	mayRecover := false
	for _, x := range failed {
		if e := r.Refused[int(x.Index)]; e != nil {
			x.Error = e
		} else {
			mayRecover = true
		}
	}
	own := slices.DeleteFunc(slices.Clone(failed), func(x *api.InputError) bool { return x.Error.Kind == mapjob.Skipped })
	if len(own) == 0 {
		return &outcome.Failure{Kind: mapjob.Skipped, Message: failed[0].Error.Message, Permanent: true}
	}
	f := outcome.InputsFailed(fmt.Sprintf("input %d: %s", r.Work.First+uint64(own[0].Index), own[0].Error.Message), len(own))
	f.Kind, f.Permanent = own[0].Error.Kind, !mayRecover
	return f
}

// KeepsFiles reports whether the files that the code has created belong into a sealed report.
func (r *Attempt) KeepsFiles(report attempts.Report) bool {
	return report.Ending == api.Ending_SUCCESS && !r.DiscardsFiles()
}

// TaskError is an error for which the task fails.
type TaskError struct{ *outcome.Failure }

// Error implements error.
func (e TaskError) Error() string { return e.Text() }

// Blame returns a new failure for an error that the task has caused, and for lost data, which no
// other worker could read either. It also describes values that do not fit into the worker; see
// IsFault. It returns nil for all other errors, which are faults of the worker.
func Blame(err error) *outcome.Failure {
	if transfer.IsLost(err) {
		return outcome.FailureOf(outcome.Internal, err, true)
	}
	if why := agent.DescribeShortage(err); why != "" {
		return &outcome.Failure{Kind: outcome.Limit, Message: why, Advice: agent.ShortageAdvice}
	}
	if e, ok := errors.AsType[mapjob.InputError](err); ok {
		return &outcome.Failure{Kind: e.Kind, Message: e.Message, Permanent: true}
	}
	if e, ok := errors.AsType[*workdir.TaskError](err); ok {
		return outcome.FailureOf(outcome.Limit, e, e.Permanent)
	}
	if e, ok := errors.AsType[TaskError](err); ok {
		f := *e.Failure
		return &f
	}
	return nil
}

// ReportError returns the report of an attempt that an error has ended. It replaces any earlier
// result of Seal. f is the failure for that error, or nil if the task cannot be to blame.
//
// A lasting fault of the worker is reported at once. After another fault, ReportError first waits
// for faultDelay or the end of ctx. After ErrSignalled it waits for the worker to stop instead, so
// that the task does not come back. The report is then empty if the worker stops.
func (r *Attempt) ReportError(ctx context.Context, err error, f *outcome.Failure) attempts.Report {
	r.base.Budget.Release(r.Reserved)
	r.Reserved = 0
	if lost, ok := errors.AsType[workingCopyLostError](err); ok {
		return r.bareReport(api.Ending_DRAFT_LOST, string(lost))
	}
	if shortage := r.base.Agent.WorkingCopyShortage(err); shortage != "" && r.InStoreInterval() {
		report := r.bareReport(api.Ending_DRAFT_LOST, shortage)
		report.Shortage = shortage
		return report
	}
	kind := string(r.base.kind)
	switch {
	case f != nil && (f.Kind == outcome.Cancelled || !IsFault(err)):
		return r.Seal(r.NewReport(), f)
	case isElsewhere(err):
		r.base.Log.Info("this worker does not see the folder of a job, so the task goes back to the farm", "task", r.Task, "reason", err)
		return r.bareReport(api.Ending_ELSEWHERE, err.Error())
	case errors.Is(err, agent.ErrReadAgain):
		return r.disturbed(err.Error())
	case errors.Is(err, ErrWarned):
		r.base.Log.Warn("a "+kind+" has ended after the warning of Slurm and may have stopped early, so it runs again", "task", r.Task)
		return r.disturbed(err.Error())
	case errors.Is(err, ErrSignalled):
		r.base.Log.Warn("a signal from outside has disturbed a "+kind+", so the task goes back to the farm", "task", r.Task)
		r.base.awaitStop(ctx)
		return r.disturbed(r.signalCause())
	}
	r.base.Log.Error("cannot run a "+kind+", so the task goes back to the farm", "task", r.Task, "error", err)
	if r.lasts(err) {
		report := r.Seal(r.NewReport(), r.unfitFailure(err))
		report.Ending = api.Ending_UNFIT
		return report
	}
	select {
	case <-time.After(faultDelay):
	case <-ctx.Done():
	}
	return r.disturbed(r.failedStep() + ": " + err.Error())
}

// disturbed returns the report for a passing fault.
func (r *Attempt) disturbed(cause string) attempts.Report {
	if r.base.Stops() {
		return attempts.Report{}
	}
	return r.bareReport(api.Ending_DISTURBED, cause)
}

// bareReport returns a report without an outcome.
func (r *Attempt) bareReport(ending api.Ending, cause string) attempts.Report {
	return attempts.Report{Complete: &api.Complete{Task: r.Task, Attempt: r.Number, Epoch: r.Assign.Epoch, Base: r.Base,
		Ending: ending, Cause: text.Clip(text.Valid(cause), outcome.MaxCause)}}
}
