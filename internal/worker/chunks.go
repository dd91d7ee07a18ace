package worker

import (
	"cmp"
	"context"
	"errors"

	"google.golang.org/protobuf/proto"

	"farm/internal/agent"
	"farm/internal/api"
	"farm/internal/api/bulk"
	"farm/internal/base/failpoint"
	"farm/internal/base/memory/headroom"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/runner"
	"farm/internal/worker/internal/subprocess"
)

// Parts transfers the chunks of large values between a worker and the cluster. A worker
// uploads chunks before the report that refers to them, and downloads those of the
// namespaces and results that it needs. The methods must be safe for concurrent use.
type Parts interface {
	// Put uploads the chunks that the cluster does not have. It can be repeated.
	Put(ctx context.Context, worker string, chunks []chunk.Chunk) error
	// Get calls the callback for each of the chunks that the cluster has, in any order. It checks
	// each chunk against its hash.
	Get(ctx context.Context, hashes []chunk.Hash, have func(chunk.Hash, []byte)) error
}

// crashableParts lets tests end the process between an upload and its report.
type crashableParts struct{ Parts }

// Put implements Parts.
func (p crashableParts) Put(ctx context.Context, worker string, chunks []chunk.Chunk) error {
	if err := p.Parts.Put(ctx, worker, chunks); err != nil {
		return err
	}
	failpoint.Here("report.carried")
	return nil
}

// maxPlainDelta is the maximum size of an attempt's changes on a worker without Parts, in
// bytes.
const maxPlainDelta = 1 << 20

// fetchInputs fetches the large results that an attempt needs: the inputs of a fold or message, and
// the results of the tasks on which a cell depends. If the attempt ends first, ready is
// false and res is its result.
func (e *cellExecutor) fetchInputs(p *process, cr *childRequest) (res result, ready bool) {
	in := cr.attempt.Assign
	if len(in.Feeds) > 0 { // a task in a pipeline
		if res, ok := e.fetchProducts(p, cr); !ok {
			return res, false
		}
	}
	arguments := in.GetAttached().GetInput()
	if arguments == nil && in.LargeResult == nil && len(in.After) == 0 {
		return res, true
	}
	ctx, cancel := context.WithTimeout(e.runContext, cr.timeout)
	defer cancel()
	if arguments != nil {
		w := &api.Work{}
		if res, ok := e.fetch(ctx, p, in.Task, arguments, w); !ok {
			return res, false
		}
		cr.request.inputs, cr.request.encoded = w.Inputs, w.Encoded
	}
	if in.LargeResult != nil {
		o := &api.Outcome{}
		if res, ok := e.fetch(ctx, p, in.Task, in.LargeResult, o); !ok {
			return res, false
		}
		a := &api.Assign{} // only collects the result of FoldInputs
		transfer.FoldInputs(a, o, cr.attempt.Work.GetFoldPart())
		cr.request.inputs, cr.request.encoded, cr.request.inputType = a.Results, a.Encoded, a.ResultType
	}
	for _, d := range in.After {
		if d.LargeResult == nil {
			continue
		}
		o := &api.Outcome{}
		if res, ok := e.fetch(ctx, p, in.Task, d.LargeResult, o); !ok {
			return res, false
		}
		cr.request.results = putItem(cr.request.results, d.Task, o.Value)
	}
	return res, true
}

// fetchProducts is fetchInputs for a task in a pipeline, whose inputs are the results of earlier
// jobs.
func (e *cellExecutor) fetchProducts(p *process, cr *childRequest) (res result, ready bool) {
	a, req := cr.attempt, cr.request
	list, err := e.Agent.ReadArguments(cr.wanted, a.Attempt, agent.Wanted{Results: true})
	if err == nil {
		req.inputs, req.stage, req.fit, a.Refused = list.Inputs, &list.Stage, false, list.Refused
		return res, true
	}
	if reason := p.link.End(); reason != subprocess.NotInterrupted {
		return result{interruption: reason}, false
	}
	if headroom.IsRefusal(err) {
		return p.lackMemory(err, false), false
	}
	return result{response: &response{failure: cmp.Or(runner.Blame(err), outcome.FailureOf(outcome.Internal, err, false))}}, false
}

// fetch fetches a large result or message for a task. It repeats failed transfers until the
// attempt ends. Then it returns the result of the attempt, and false.
func (e *cellExecutor) fetch(ctx context.Context, p *process, task string, m *api.Manifest, into proto.Message) (result, bool) {
	for delay := agent.TransferDelayMin; ; {
		err := e.fetchOnce(ctx, m, into)
		if err == nil {
			return result{}, true
		}
		if reason := p.link.End(); reason != subprocess.NotInterrupted {
			return result{interruption: reason}, false
		}
		if headroom.IsRefusal(err) {
			return p.lackMemory(err, false), false
		}
		if transfer.IsLost(err) {
			return result{response: &response{failure: outcome.FailureOf(outcome.Internal, err, true)}}, false
		}
		e.Log.Warn("cannot fetch a large result that a task needs; retrying", "task", task, "error", err, "retry_in", delay)
		if !agent.WaitAndDouble(ctx, &delay) {
			return result{interruption: subprocess.TimedOut}, false
		}
	}
}

func (e *cellExecutor) fetchOnce(ctx context.Context, m *api.Manifest, into proto.Message) error {
	x, err := transfer.DecodeManifest(m)
	if err != nil {
		return err
	}
	if e.cfg.Parts == nil {
		return errors.New("the worker cannot read chunks")
	}
	b, err := transfer.AssembleIfFits(*x, maxResponse, func(hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
		return e.cfg.Parts.Get(ctx, hashes, have)
	})
	if err != nil {
		return err
	}
	shortage := headroom.Use(int64(len(b)), func() { err = bulk.Unmarshal(b, into) })
	return cmp.Or(shortage, err)
}
