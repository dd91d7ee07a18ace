package worker

import (
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/api"
	"farm/internal/attempts"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/failpoint"
)

// Parts transfers the chunks of large values between a worker and the cluster. A worker
// uploads chunks before the report that refers to them, and downloads those of the
// namespaces and results that it needs. The methods must be safe for concurrent use.
type Parts interface {
	// Put uploads the chunks that the cluster does not have. It can be repeated.
	Put(ctx context.Context, worker string, chunks []chunk.Chunk) error
	// Get calls have for each of the chunks that the cluster has, in any order. It checks
	// each chunk against its hash.
	Get(ctx context.Context, hashes []chunk.Hash, have func(chunk.Hash, []byte)) error
}

// maxPlainDelta is the maximum size of an attempt's changes on a worker without Parts, in
// bytes.
const maxPlainDelta = 1 << 20

// Limits of the delay before a failed transfer of chunks is repeated.
const (
	transferDelayMin = 20 * time.Millisecond
	transferDelayMax = time.Second
)

// waitAndDouble waits for the delay and then doubles it, up to transferDelayMax. It returns
// false if ctx ended.
func waitAndDouble(ctx context.Context, delay *time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(*delay):
	}
	*delay = min(2**delay, transferDelayMax)
	return true
}

// chunkLargeItems replaces the large items of a report with manifests, and returns their
// chunks. smallBytes is the total size of the items in the namespace that are not in
// chunks.
func chunkLargeItems(items []*api.Item, smallBytes int64) (chunks []chunk.Chunk) {
	sizes := make([]int, len(items))
	for i, it := range items {
		sizes[i] = len(it.Value)
	}
	for i, large := range chunk.SelectChunked(sizes, uint64(max(smallBytes, 0))) {
		if large {
			m, p := chunk.Split(items[i].Value)
			items[i].Value, items[i].Parts = nil, transfer.EncodeManifest(&m)
			chunks = append(chunks, p...)
		}
	}
	return chunks
}

// signalUploads wakes runUploads if chunks must be uploaded. The caller must hold mu.
func (w *Worker) signalUploads() {
	if !w.tracker.HasUploads() {
		return
	}
	select {
	case w.uploadSignal <- struct{}{}:
	default:
	}
}

// runUploads uploads the chunks of one report after the other. The cluster limits the
// unused chunks of a worker, so parallel uploads could fill this limit and then wait for
// each other.
func (w *Worker) runUploads(ctx context.Context) {
	for {
		w.mu.Lock()
		a := w.tracker.NextUpload()
		w.mu.Unlock()
		if a != nil {
			w.upload(ctx, a)
			continue
		}
		select {
		case <-ctx.Done():
			return
		case <-w.uploadSignal:
		}
	}
}

func (w *Worker) upload(ctx context.Context, a *attempts.Attempt) {
	delay := transferDelayMin
	for {
		w.mu.Lock()
		chunks := a.Chunks()
		w.mu.Unlock()
		if chunks == nil {
			return // the leader does not expect the report any more
		}
		err := w.cfg.Parts.Put(ctx, w.cfg.ID, chunks)
		if err == nil {
			break
		}
		w.log.Warn("cannot upload the large values of a task; retrying", "task", a.Task, "namespace", a.Assign.GetNamespace(), "error", err, "retry_in", delay)
		if !waitAndDouble(ctx, &delay) {
			return
		}
	}
	failpoint.Here("report.carried")
	w.mu.Lock()
	defer w.mu.Unlock()
	w.tracker.Uploaded(a)
	w.signalUploads()
	w.signalDrain()
}

// fetchLargeItems fetches the large values of a namespace. No attempt in the namespace
// starts before it has all of them.
func (w *Worker) fetchLargeItems(ctx context.Context, ns *attempts.CachedNamespace) {
	delay := transferDelayMin
	for {
		w.mu.Lock()
		key, m := w.tracker.NextMissing(ns, time.Now())
		if m == nil {
			w.tracker.Evict(w.cfg.Limits.CacheBytes)
			w.dispatch()
		}
		w.mu.Unlock()
		if m == nil {
			return
		}
		b, err := transfer.Assemble(*m, uint64(w.cfg.Limits.DeltaBytes), func(hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
			return w.cfg.Parts.Get(ctx, hashes, have)
		})
		if err != nil {
			w.log.Warn("cannot fetch a large value of a namespace; retrying", "namespace", ns.Name, "item", key, "error", err, "retry_in", delay)
			if !waitAndDouble(ctx, &delay) {
				return
			}
			continue
		}
		delay = transferDelayMin
		w.mu.Lock()
		w.tracker.SetFetched(ns, key, m, b)
		w.mu.Unlock()
	}
}

// fetchInputs fetches the large results that an attempt needs: the inputs of a fold, and
// the results of the tasks on which a cell depends. If the attempt ends first, ready is
// false and res is its result.
func (w *Worker) fetchInputs(p *process, cr *childRequest) (res result, ready bool) {
	ctx, cancel := context.WithTimeout(w.runContext, cr.timeout)
	defer cancel()
	in := cr.attempt.Assign
	if in.LargeResult != nil {
		o, res := w.fetchResult(ctx, p, in.Task, in.LargeResult)
		if o == nil {
			return res, false
		}
		a := &api.Assign{}
		transfer.FoldInputs(a, o)
		cr.request.inputs, cr.request.encoded, cr.request.inputType = a.Results, a.Encoded, a.ResultType
	}
	for _, d := range in.After {
		if d.LargeResult == nil {
			continue
		}
		o, res := w.fetchResult(ctx, p, in.Task, d.LargeResult)
		if o == nil {
			return res, false
		}
		cr.request.results = putItem(cr.request.results, d.Task, o.Value)
	}
	return res, true
}

// fetchResult fetches a large result for a task. It repeats failed transfers until the
// attempt ends. Then it returns nil and the result of the attempt.
func (w *Worker) fetchResult(ctx context.Context, p *process, task string, m *api.Manifest) (*api.Outcome, result) {
	for delay := transferDelayMin; ; {
		o, err := w.fetchOutcome(ctx, m)
		if err == nil {
			return o, result{}
		}
		if reason := p.endExchange(); reason != notInterrupted {
			return nil, result{interruption: reason}
		}
		w.log.Warn("cannot fetch a large result that a task needs; retrying", "task", task, "error", err, "retry_in", delay)
		if !waitAndDouble(ctx, &delay) {
			return nil, result{interruption: timedOut}
		}
	}
}

func (w *Worker) fetchOutcome(ctx context.Context, m *api.Manifest) (*api.Outcome, error) {
	x, err := transfer.DecodeManifest(m)
	if err != nil {
		return nil, err
	}
	if w.cfg.Parts == nil {
		return nil, errors.New("the worker cannot read chunks")
	}
	b, err := transfer.Assemble(*x, maxResponse, func(hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
		return w.cfg.Parts.Get(ctx, hashes, have)
	})
	if err != nil {
		return nil, err
	}
	o := &api.Outcome{}
	return o, proto.Unmarshal(b, o)
}
