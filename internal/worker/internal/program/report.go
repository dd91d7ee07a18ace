package program

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"google.golang.org/protobuf/proto"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/program/protocol"
	"farm/internal/worker/internal/outcome"
)

// buildReport returns the report of the attempt. failure is the reason why the task as a whole has
// failed, or nil. Only the files of a success can cause an error.
func (x *execution) buildReport(failure *outcome.Failure) (attempts.Report, error) {
	attempt := &x.attempt
	if attempt.IsRead() {
		return x.reportRead(failure), nil
	}
	complete := attempt.NewReport()
	if failure == nil {
		failure = x.fillResults(complete.Outcome)
	}
	if failure == nil {
		complete.Submits = x.subtasks.all()
	}
	var report attempts.Report
	if failure == nil && x.method != nil {
		report = x.sealMethod(complete)
	} else {
		report = attempt.Seal(complete, failure)
	}
	if attempt.KeepsFiles(report) && !x.process.folderUnchanged { // otherwise it has no created files
		if err := attempt.Collect(x.ctx, x.cfg.Dir, x.process.unwatchFolder(), &report); err != nil {
			return attempts.Report{}, err
		}
	}
	if attempt.Work.KeepFailedFiles && x.process != nil {
		attempt.CollectFailed(x.ctx, x.cfg.Dir, x.process.unwatchFolder(), &report)
	}
	return report, nil
}

// fillResults adds the results of the calls to an outcome. It returns a failure unless all of them
// have succeeded.
func (x *execution) fillResults(o *api.Outcome) *outcome.Failure {
	if x.method != nil {
		return x.fillValue(o)
	}
	results := &x.results
	inJob := x.request.Job != ""
	if inJob {
		results.FailMissing()
	}
	if len(results.Failed) == 0 {
		return x.Stored.FillResults(o, results)
	}
	// A failed task submits nothing, so an input that has submitted a task must not count as done.
	// A failed task also does not know to which inputs its discarded files belong. In both cases
	// the report gets no results. The farm then divides the batch, and its parts run again.
	batchLosesFiles := x.attempt.Lost.Count > 0 && x.attempt.Work.Divisible && len(x.attempt.Work.Inputs) > 1
	mustDivide := inJob && (x.subtasks.anyFromSuccessfulInput(results.Failed) || batchLosesFiles)
	if !mustDivide {
		x.Stored.FillPartial(o, results)
	}
	first := results.Failed[0]
	return results.Failure(fmt.Sprintf("input %d: %s", x.attempt.Work.First+uint64(first.Index), first.Message))
}

// dependencies returns the results of the tasks after which this one runs. It downloads the large
// ones.
func (x *execution) dependencies() (map[string]protocol.Dependency, error) {
	if len(x.attempt.Assign.After) == 0 {
		return nil, nil
	}
	all := map[string]protocol.Dependency{}
	for _, dependency := range x.attempt.Assign.After {
		o := &api.Outcome{Value: dependency.Value}
		if dependency.LargeResult != nil {
			if err := x.download(dependency.LargeResult, o); err != nil {
				return nil, fmt.Errorf("the result of task %s: %w", dependency.Task, err)
			}
		}
		encoded := dependency.Encoded
		if len(o.Encoded) == 1 && len(o.Results) == 0 { // one value, and not the results of a batch
			encoded = o.Encoded[0]
		}
		all[dependency.Task] = protocol.Dependency{JSON: o.Value, Type: dependency.ResultType, Missing: dependency.Missing, Encoded: encoded}
	}
	return all, nil
}

// download fetches and decodes a large message.
func (x *execution) download(m *api.Manifest, into proto.Message) error {
	b, err := outcome.Allocate(int(min(m.Size, maxFrame)))
	if err != nil {
		return err
	}
	content := x.Agent.Download(x.ctx, m)
	defer content.Close()
	if _, err := io.ReadFull(content, b); err != nil {
		return err
	}
	// The content must end here.
	if _, err := content.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		return cmp.Or(err, chunk.ErrMismatch)
	}
	return transfer.Unmarshal(b, into)
}
