package program

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"google.golang.org/protobuf/proto"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/base/memory/headroom"
	"farm/internal/chunk"
	"farm/internal/program/protocol"
	"farm/internal/worker/internal/outcome"
)

// report returns the report of the attempt. f is the reason why the task as a whole has failed, or
// nil. Only the files of a success can cause an error.
func (x *execution) report(f *outcome.Failure) (attempts.Report, error) {
	a := &x.attempt
	if a.IsRead() {
		return x.reportRead(f), nil
	}
	r := a.NewReport()
	if f == nil {
		f = x.fillResults(r.Outcome)
	}
	if f == nil {
		r.Submits = x.subtasks.all()
	}
	var report attempts.Report
	if f == nil && x.method != nil {
		report = x.sealMethod(r)
	} else {
		report = a.Seal(r, f)
	}
	if a.KeepsFiles(report) && !x.process.tidy { // a tidy folder has no created files
		if err := a.Collect(x.ctx, x.cfg.Dir, x.process.ownFolder(), &report); err != nil {
			return attempts.Report{}, err
		}
	}
	if a.Work.KeepFailedFiles && x.process != nil {
		a.CollectFailed(x.ctx, x.cfg.Dir, x.process.ownFolder(), &report)
	}
	return report, nil
}

// fillResults adds the results of the calls to an outcome. It returns a failure unless all of them
// have succeeded.
func (x *execution) fillResults(o *api.Outcome) *outcome.Failure {
	if x.method != nil {
		return x.fillValue(o)
	}
	results, inJob := &x.results, x.request.Job != ""
	if inJob {
		results.FailMissing()
	}
	if len(results.Failed) == 0 {
		return x.Stored.FillResults(o, results)
	}
	// A failed task submits nothing, so an input that has submitted a task must not count as done.
	// A failed task also does not know to which inputs its discarded files belong. In both cases
	// the report gets no results. The farm then divides the batch, and its parts run again.
	uncounted := x.attempt.Lost.Count > 0 && x.attempt.Work.Divisible && len(x.attempt.Work.Inputs) > 1
	if !inJob || !x.subtasks.fromOthersThan(results.Failed) && !uncounted {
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
	for _, d := range x.attempt.Assign.After {
		o := &api.Outcome{Value: d.Value}
		if d.LargeResult != nil {
			if err := x.download(d.LargeResult, o); err != nil {
				return nil, fmt.Errorf("the result of task %s: %w", d.Task, err)
			}
		}
		encoded := d.Encoded
		if len(o.Encoded) == 1 && len(o.Results) == 0 { // the results of a batch are encoded for a fold
			encoded = o.Encoded[0]
		}
		all[d.Task] = protocol.Dependency{JSON: o.Value, Type: d.ResultType, Missing: d.Missing, Encoded: encoded}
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
	shortage := headroom.Use(int64(len(b)), func() { err = proto.Unmarshal(b, into) })
	return cmp.Or(shortage, err)
}
