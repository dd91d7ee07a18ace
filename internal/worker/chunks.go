package worker

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	"farm/internal/agent"
	"farm/internal/api"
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

// maxDeltaWithoutParts is the maximum size of an attempt's changes on a worker without Parts, in
// bytes.
const maxDeltaWithoutParts = 1 << 20

// fetchInputs fetches the large results that an attempt needs: the inputs of a fold or message, and
// the results of the tasks on which a cell depends. If the attempt is interrupted or a fetch fails
// for good, ready is false and res is the attempt's result.
func (e *cellExecutor) fetchInputs(p *process, cr *childRequest) (res result, ready bool) {
	res, ready = e.fetchLarge(p, cr)
	if !ready || len(cr.attempt.Assign.Feeds) == 0 {
		return res, ready
	}
	fetch := e.fetchProducts
	if cr.attempt.Assign.Fold {
		fetch = e.fetchFurther
	}
	err := fetch(cr)
	if err == nil {
		return res, true
	}
	if reason := p.link.End(); reason != subprocess.NotInterrupted {
		return result{interruption: reason}, false
	}
	if headroom.IsRefusal(err) {
		return p.failForMemory(err, beforeCode), false
	}
	const permanent = false
	failure := cmp.Or(runner.Blame(err), outcome.FailureOf(outcome.Internal, err, permanent))
	return result{response: &response{failure: failure}}, false
}

// fetchLarge is the part of fetchInputs for the values whose manifests are in the assignment.
func (e *cellExecutor) fetchLarge(p *process, cr *childRequest) (res result, ready bool) {
	assign := cr.attempt.Assign
	arguments := assign.GetAttached().GetInput()
	if arguments == nil && assign.LargeResult == nil && len(assign.After) == 0 {
		return res, true
	}
	ctx, cancel := context.WithTimeout(e.runContext, cr.timeout)
	defer cancel()
	if arguments != nil { // of a message
		work := &api.Work{}
		if res, ok := e.fetch(ctx, p, assign.Task, arguments, work); !ok {
			return res, false
		}
		cr.request.inputs, cr.request.encoded = work.Inputs, work.Encoded
	}
	if assign.LargeResult != nil { // the inputs of a fold
		fetched := &api.Outcome{}
		if res, ok := e.fetch(ctx, p, assign.Task, assign.LargeResult, fetched); !ok {
			return res, false
		}
		foldInputs := &api.Assign{} // only collects the result of FoldInputs
		transfer.FoldInputs(foldInputs, fetched, cr.attempt.Work.GetFoldPart())
		cr.request.inputs, cr.request.encoded, cr.request.inputType = foldInputs.Results, foldInputs.Encoded, foldInputs.ResultType
	}
	for _, dependency := range assign.After {
		if dependency.LargeResult == nil {
			continue
		}
		fetched := &api.Outcome{}
		if res, ok := e.fetch(ctx, p, assign.Task, dependency.LargeResult, fetched); !ok {
			return res, false
		}
		cr.request.results = putItem(cr.request.results, dependency.Task, fetched.Value)
	}
	return res, true
}

// fetchProducts fetches the inputs of a task in a pipeline, which are the results of earlier jobs.
func (e *cellExecutor) fetchProducts(cr *childRequest) error {
	attempt, req := cr.attempt, cr.request
	products, err := e.Agent.ReadArguments(cr.productsCtx, attempt.Attempt, agent.Wanted{Results: true, Exact: true})
	if err != nil {
		return err
	}
	req.inputs, req.stage = products.Inputs, &products.Stage
	req.fitInputs = false
	attempt.Refused = products.Refused
	return nil
}

// fetchFurther adds further results of its job to the inputs of a fold.
func (e *cellExecutor) fetchFurther(cr *childRequest) error {
	attempt, req := cr.attempt, cr.request
	further, err := e.Agent.ReadFurther(cr.productsCtx, attempt.Attempt)
	if err != nil {
		return err
	}
	if len(req.inputs) == 0 {
		req.firstInput, req.inputType = further.First, further.ResultType
	}
	if len(further.Encoded) > 0 { // the list runs parallel to the inputs
		req.encoded = slices.Concat(req.encoded, make([][]byte, len(req.inputs)-len(req.encoded)), further.Encoded)
	}
	req.inputs = slices.Concat(req.inputs, further.Results)
	req.resetsFold, attempt.FoldedTo = attempt.Assign.Further.Resets, further.End
	return nil
}

// fetch fetches a large result or message for a task. It repeats failed transfers. If the attempt
// ends first, the value is lost or the worker lacks the memory for it, ready is false and res is
// the attempt's result.
func (e *cellExecutor) fetch(ctx context.Context, p *process, task string, m *api.Manifest, into proto.Message) (res result, ready bool) {
	delay := agent.TransferDelayMin
	for {
		err := e.fetchOnce(ctx, m, into)
		if err == nil {
			return result{}, true
		}
		if reason := p.link.End(); reason != subprocess.NotInterrupted {
			return result{interruption: reason}, false
		}
		if headroom.IsRefusal(err) {
			return p.failForMemory(err, beforeCode), false
		}
		if transfer.IsLost(err) {
			return result{response: &response{failure: permanentFailure(outcome.Internal, err)}}, false
		}
		e.Log.Warn("cannot fetch a large result that a task needs; retrying", "task", task, "error", err, "retry_in", delay)
		if !agent.WaitAndDouble(ctx, &delay) {
			return result{interruption: subprocess.TimedOut}, false
		}
	}
}

func (e *cellExecutor) fetchOnce(ctx context.Context, m *api.Manifest, into proto.Message) error {
	manifest, err := transfer.DecodeManifest(m)
	if err != nil {
		return err
	}
	if e.cfg.Parts == nil {
		return errors.New("the worker cannot read chunks")
	}
	data, err := transfer.AssembleIfFits(*manifest, maxResponse, func(hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
		return e.cfg.Parts.Get(ctx, hashes, have)
	})
	if err != nil {
		return err
	}
	return transfer.Unmarshal(data, into)
}
