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
func (a *Attempt) NewReport() *api.Complete {
	complete := &api.Complete{Task: a.Task, Attempt: a.Number, Epoch: a.Assign.Epoch, Base: a.Base, Took: int64(time.Since(a.Started)),
		FoldedTo: a.FoldedTo, Usage: a.Usage, Outcome: subprocess.OutcomeOf(a.Stdout, a.Stderr)}
	complete.Outcome.Discarded, complete.Outcome.DiscardedFiles = text.Valid(a.Lost.Example), a.Lost.Count
	complete.Outcome.Notice = text.Clip(text.Valid(a.Notice), outcome.MaxCause)
	complete.Outcome.Slow = a.slow
	return complete
}

// Seal sets the ending of a report, and fits the report into the limits of the farm. The failure is
// nil after a success. The agent releases the reserved bytes when it no longer needs the report.
func (a *Attempt) Seal(complete *api.Complete, failure *outcome.Failure) attempts.Report {
	if len(a.Refused) > 0 && len(complete.Outcome.Failed) > 0 {
		failure = a.explainRefused(complete.Outcome.Failed)
	}
	if failure != nil { // the end of the output often has the cause
		complete.Outcome.StdoutEnd, complete.Outcome.StderrEnd = a.Stdout.End(a.base.Stored.OutputBytes), a.Stderr.End(a.base.Stored.OutputBytes)
	}
	// A slow batch may have ended early. The farm gives its unstarted inputs to other tasks.
	if started := len(complete.Outcome.Results); started > 0 && mapjob.YieldAfter(a.Assign, a.Work) > 0 {
		complete.Unstarted = uint32(max(len(a.Work.Inputs)-started, 0))
	}
	stored := a.base.Stored
	stored.IsBlock = a.Work.GetBlockInputs() > 0
	report := attempts.Report{Complete: complete, Chunks: stored.Seal(complete, a.Assign, failure)}
	if budget, reserved := a.base.Budget, a.Reserved; reserved > 0 {
		report.Release = func() { budget.Release(reserved) }
	}
	return report
}

// explainRefused gives the refused inputs their errors, and returns the failure of their task. The
// failure names a skipped input only if no other input has failed.
func (a *Attempt) explainRefused(failed []*api.InputError) *outcome.Failure {
	mayRecover := false
	for _, input := range failed {
		if e := a.Refused[int(input.Index)]; e != nil {
			input.Error = e
		} else {
			mayRecover = true
		}
	}
	notSkipped := slices.DeleteFunc(slices.Clone(failed), func(input *api.InputError) bool { return input.Error.Kind == mapjob.Skipped })
	if len(notSkipped) == 0 {
		return &outcome.Failure{Kind: mapjob.Skipped, Message: failed[0].Error.Message, Permanent: true}
	}
	failure := outcome.InputsFailed(fmt.Sprintf("input %d: %s", a.Work.First+uint64(notSkipped[0].Index), notSkipped[0].Error.Message), len(notSkipped))
	failure.Kind = notSkipped[0].Error.Kind
	failure.Permanent = !mayRecover // a retry cannot help a refused input
	return failure
}

// KeepsFiles reports whether the files that the code has created belong into a sealed report.
func (a *Attempt) KeepsFiles(report attempts.Report) bool {
	return report.Ending == api.Ending_SUCCESS && !a.DiscardsFiles()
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
		failure := *e.Failure
		return &failure
	}
	return nil
}

// ReportError returns the report of an attempt that an error has ended. It replaces any earlier
// result of Seal. The failure describes that error, and is nil if the task cannot be to blame.
//
// ReportError waits in two cases. After ErrSignalled, it waits for the worker to stop, so that the
// task does not come back. After an unexpected fault of the worker that does not count as lasting,
// it waits for faultDelay or the end of ctx. For any passing fault, the report is empty if the
// worker is stopping.
func (a *Attempt) ReportError(ctx context.Context, err error, failure *outcome.Failure) attempts.Report {
	a.base.Budget.Release(a.Reserved)
	a.Reserved = 0
	if lost, ok := errors.AsType[workingCopyLostError](err); ok {
		return a.bareReport(api.Ending_DRAFT_LOST, string(lost))
	}
	if shortage := a.base.Agent.WorkingCopyShortage(err); shortage != "" && a.InStoreInterval() {
		report := a.bareReport(api.Ending_DRAFT_LOST, shortage)
		report.Shortage = shortage
		return report
	}
	kind := string(a.base.kind)
	switch {
	case failure != nil && (failure.Kind == outcome.Cancelled || !IsFault(err)):
		return a.Seal(a.NewReport(), failure)
	case isElsewhere(err):
		a.base.Log.Info("this worker does not see the folder of a job, so the task goes back to the farm", "task", a.Task, "reason", err)
		return a.bareReport(api.Ending_ELSEWHERE, err.Error())
	case errors.Is(err, agent.ErrReadAgain):
		return a.disturbedReport(err.Error())
	case errors.Is(err, ErrWarned):
		a.base.Log.Warn("a "+kind+" has ended after the warning of Slurm and may have stopped early, so it runs again", "task", a.Task)
		return a.disturbedReport(err.Error())
	case errors.Is(err, ErrSignalled):
		a.base.Log.Warn("a signal from outside has disturbed a "+kind+", so the task goes back to the farm", "task", a.Task)
		a.base.awaitStop(ctx)
		return a.disturbedReport(a.signalCause())
	}
	a.base.Log.Error("cannot run a "+kind+", so the task goes back to the farm", "task", a.Task, "error", err)
	if a.countsAsLasting(err) {
		report := a.Seal(a.NewReport(), a.unfitFailure(err))
		report.Ending = api.Ending_UNFIT
		return report
	}
	select {
	case <-time.After(faultDelay):
	case <-ctx.Done():
	}
	return a.disturbedReport(a.failedStep() + ": " + err.Error())
}

// disturbedReport returns the report for a passing fault.
func (a *Attempt) disturbedReport(cause string) attempts.Report {
	if a.base.IsStopping() {
		return attempts.Report{}
	}
	return a.bareReport(api.Ending_DISTURBED, cause)
}

// bareReport returns a report without an outcome.
func (a *Attempt) bareReport(ending api.Ending, cause string) attempts.Report {
	return attempts.Report{Complete: &api.Complete{Task: a.Task, Attempt: a.Number, Epoch: a.Assign.Epoch, Base: a.Base,
		Ending: ending, Cause: text.Clip(text.Valid(cause), outcome.MaxCause)}}
}
