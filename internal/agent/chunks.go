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
	Get(ctx context.Context, hashes []chunk.Hash, receive func(chunk.Hash, []byte)) error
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
	*delay = min(*delay*2, transferDelayMax)
	return true
}

// memoryCheckBytes is the growth of a loading namespace after which the worker checks its memory
// again, in bytes.
const memoryCheckBytes = 16 << 20

// ShortageAdvice is the remedy for the error of DescribeShortage.
const ShortageAdvice = "divide the values, or add a worker with more memory"

// DescribeShortage returns the error of a task for a *headroom.Error in its worker. For other
// errors it returns "".
func DescribeShortage(err error) string {
	if shortage, ok := errors.AsType[*headroom.Error](err); ok {
		return "too little memory for the values of the task (" + shortage.Reason + ")"
	}
	return ""
}

// WorkingCopyShortage returns the reason why the working copies of a loop do not fit into this
// worker, for api.Complete.Shortage. It returns "" unless err is a *headroom.Error.
func (a *Agent) WorkingCopyShortage(err error) string {
	shortage, isRefusal := errors.AsType[*headroom.Error](err)
	_, isOversized := errors.AsType[oversized](err)
	switch {
	case isOversized: // it wraps a *headroom.Error, whose reason already names the worker's --memory
		return shortage.Reason
	case isRefusal:
		return "the variables do not fit into " + a.cfg.WorkingCopies.OwnSetting + " (" + shortage.Reason + ")"
	}
	return ""
}

// fetchLargeItems downloads the items of a namespace that the leader has sent only as lists of
// chunks. Of a large variable it downloads only the first chunk. No attempt in the namespace starts
// before that.
func (a *Agent) fetchLargeItems(ctx context.Context, ns *attempts.CachedNamespace) {
	delay := TransferDelayMin
	var checkedSmallBytes int64 // bytes of small items at the last check of the memory
	for {
		a.mu.Lock()
		key, manifest := a.tracker.NextMissing(ns, time.Now())
		smallBytes := ns.SmallBytes
		if manifest == nil { // nothing is missing, so the attempts of the namespace can start
			a.Dispatch()
		}
		a.mu.Unlock()
		if manifest == nil {
			return
		}
		value, err := a.fetchForStart(ctx, key, manifest)
		if err == nil && smallBytes >= checkedSmallBytes+memoryCheckBytes {
			// The request to a child process will need memory for a copy of the small items.
			if err = headroom.Check(smallBytes); err == nil {
				checkedSmallBytes = smallBytes
			}
		}
		// IsCrowded means that other attempts will free the missing memory.
		neverFits := headroom.IsRefusal(err) && !a.IsCrowded(ns, err)
		if (transfer.IsLost(err) || neverFits) && a.failWaiting(ns, key, manifest, err) {
			delay = TransferDelayMin
			continue
		}
		if err != nil {
			a.cfg.Log.Warn("cannot fetch a large value of a namespace; retrying", "namespace", ns.Name, "item", key, "error", err, "retry_in", delay)
			if !WaitAndDouble(ctx, &delay) {
				return
			}
			continue
		}
		delay = TransferDelayMin
		a.mu.Lock()
		a.tracker.SetFetched(ns, key, manifest, value)
		a.mu.Unlock()
	}
}

// failWaiting fails the attempts that wait for a value that is lost or does not fit, and reports
// whether there were any.
func (a *Agent) failWaiting(ns *attempts.CachedNamespace, key string, manifest *chunk.Manifest, err error) (refused bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for attempt := ns.WaitingFor(key, manifest); attempt != nil; attempt = ns.WaitingFor(key, manifest) {
		if why := DescribeShortage(err); why != "" {
			// The ending UNFIT lets another worker try, and costs the task no retry.
			a.endUnstarted(attempt, api.Ending_UNFIT, "limit", advice.Join(why+" on worker "+a.cfg.ID, ShortageAdvice))
		} else {
			a.failPermanently(attempt, fmt.Sprintf("cannot fetch %s of namespace %s: %v", key, ns.Name, err))
		}
		refused = true
	}
	a.Dispatch()
	return refused
}

// fetchForStart returns the first chunk of a large variable, and all of another item.
func (a *Agent) fetchForStart(ctx context.Context, key string, manifest *chunk.Manifest) (value []byte, err error) {
	get := func(hashes []chunk.Hash, receive func(chunk.Hash, []byte)) error {
		return a.cfg.Chunks.Get(ctx, hashes, receive)
	}
	if !attempts.IsLarge(key, int(manifest.Size)) || len(manifest.Chunks) == 0 {
		return transfer.AssembleIfFits(*manifest, a.cfg.ItemBytes, get)
	}
	err = get(manifest.Chunks[:1], func(_ chunk.Hash, first []byte) { value = first })
	if err == nil && value == nil {
		err = chunk.ErrMismatch
	}
	return value, err
}
