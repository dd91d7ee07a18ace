package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/base/memory/headroom"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/work/warning/advice"
)

// ChunkStore transfers the chunks of large values between a worker and the cluster. The methods
// must be safe for concurrent use.
type ChunkStore interface {
	// Put uploads the chunks that the cluster does not have. It can be repeated.
	Put(ctx context.Context, worker string, chunks []chunk.Chunk) error
	// Get calls the callback for each of the chunks that the cluster has, in any order.
	Get(ctx context.Context, hashes []chunk.Hash, have func(chunk.Hash, []byte)) error
}

// Limits of the delay before a failed transfer of chunks is repeated.
const (
	TransferDelayMin = 20 * time.Millisecond
	transferDelayMax = time.Second
)

// WaitAndDouble waits for the delay before a failed transfer is repeated, and then doubles it up to
// a limit. It returns false if ctx ended.
func WaitAndDouble(ctx context.Context, delay *time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(*delay):
	}
	*delay = min(2**delay, transferDelayMax)
	return true
}

// checkStep is the growth of a loading namespace after which the worker checks its memory again, in
// bytes.
const checkStep = 16 << 20

// ShortageAdvice is the remedy for the error of DescribeShortage.
const ShortageAdvice = "divide the values, or add a worker with more memory"

// DescribeShortage returns the error of a task for a *headroom.Error in its worker. For other
// errors it returns "".
func DescribeShortage(err error) string {
	if e, ok := errors.AsType[*headroom.Error](err); ok {
		return "too little memory for the values of the task (" + e.Reason + ")"
	}
	return ""
}

// WorkingCopyShortage returns the reason why the working copies of a loop do not fit into this
// worker, for api.Complete.Shortage. It returns "" unless err is a *headroom.Error.
func (g *Agent) WorkingCopyShortage(err error) string {
	e, isRefusal := errors.AsType[*headroom.Error](err)
	_, isOversized := errors.AsType[oversized](err)
	switch {
	case isOversized:
		return e.Reason
	case isRefusal:
		return "the variables do not fit into " + g.cfg.WorkingCopies.OwnSetting + " (" + e.Reason + ")"
	}
	return ""
}

// fetchLargeItems downloads the items of a namespace that the leader has sent only as lists of
// chunks. Of a large variable it downloads only the first chunk. No attempt in the namespace starts
// before that.
func (g *Agent) fetchLargeItems(ctx context.Context, ns *attempts.CachedNamespace) {
	delay := TransferDelayMin
	var checked int64 // bytes of small items at the last check of the memory
	for {
		g.mu.Lock()
		key, m := g.tracker.NextMissing(ns, time.Now())
		held := ns.SmallBytes
		if m == nil {
			g.Dispatch()
		}
		g.mu.Unlock()
		if m == nil {
			return
		}
		b, err := g.fetchForStart(ctx, key, m)
		if err == nil && held >= checked+checkStep {
			if err = headroom.Check(held); err == nil { // the request to a child copies them
				checked = held
			}
		}
		// IsCrowded means that other attempts will free the missing memory.
		neverFits := headroom.IsRefusal(err) && !g.IsCrowded(ns, err)
		if (transfer.IsLost(err) || neverFits) && g.refuseWaiting(ns, key, m, err) {
			delay = TransferDelayMin
			continue
		}
		if err != nil {
			g.cfg.Log.Warn("cannot fetch a large value of a namespace; retrying", "namespace", ns.Name, "item", key, "error", err, "retry_in", delay)
			if !WaitAndDouble(ctx, &delay) {
				return
			}
			continue
		}
		delay = TransferDelayMin
		g.mu.Lock()
		g.tracker.SetFetched(ns, key, m, b)
		g.mu.Unlock()
	}
}

// refuseWaiting fails the attempts that wait for a value that is lost or does not fit, and reports
// whether there were any.
func (g *Agent) refuseWaiting(ns *attempts.CachedNamespace, key string, m *chunk.Manifest, err error) (refused bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for a := ns.WaitingFor(key, m); a != nil; a = ns.WaitingFor(key, m) {
		if why := DescribeShortage(err); why != "" {
			// UNFIT uses no retry.
			g.endUnstarted(a, api.Ending_UNFIT, "limit", advice.Join(why+" on worker "+g.cfg.ID, ShortageAdvice))
		} else {
			g.refuse(a, fmt.Sprintf("cannot fetch %s of namespace %s: %v", key, ns.Name, err))
		}
		refused = true
	}
	g.Dispatch()
	return refused
}

// fetchForStart returns the first chunk of a large variable, and all of another item.
func (g *Agent) fetchForStart(ctx context.Context, key string, m *chunk.Manifest) (b []byte, err error) {
	get := func(hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
		return g.cfg.Chunks.Get(ctx, hashes, have)
	}
	if !attempts.IsLarge(key, int(m.Size)) || len(m.Chunks) == 0 {
		return transfer.AssembleIfFits(*m, g.cfg.ItemBytes, get)
	}
	err = get(m.Chunks[:1], func(_ chunk.Hash, first []byte) { b = first })
	if err == nil && b == nil {
		err = chunk.ErrMismatch
	}
	return b, err
}
