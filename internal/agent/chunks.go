package agent

import (
	"context"
	"fmt"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
)

// ChunkStore transfers the chunks of large values between a worker and the cluster. The methods must be
// safe for concurrent use.
type ChunkStore interface {
	// Put uploads the chunks that the cluster does not have. It can be repeated.
	Put(ctx context.Context, worker string, chunks []chunk.Chunk) error
	// Get calls have for each of the chunks that the cluster has, in any order.
	Get(ctx context.Context, hashes []chunk.Hash, have func(chunk.Hash, []byte)) error
}

// Limits of the delay before a failed transfer of chunks is repeated.
const (
	TransferDelayMin = 20 * time.Millisecond
	transferDelayMax = time.Second
)

// WaitAndDouble waits for the delay before a failed transfer is repeated, and then doubles it up to a
// limit. It returns false if ctx ended.
func WaitAndDouble(ctx context.Context, delay *time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(*delay):
	}
	*delay = min(2**delay, transferDelayMax)
	return true
}

// fetchLargeItems fetches the large values of a namespace. No attempt in the namespace
// starts before it has all of them.
func (g *Agent) fetchLargeItems(ctx context.Context, ns *attempts.CachedNamespace) {
	delay := TransferDelayMin
	for {
		g.mu.Lock()
		key, m := g.tracker.NextMissing(ns, time.Now())
		if m == nil {
			g.Dispatch()
		}
		g.mu.Unlock()
		if m == nil {
			return
		}
		b, err := transfer.Assemble(*m, g.cfg.ItemBytes, func(hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
			return g.cfg.Chunks.Get(ctx, hashes, have)
		})
		if transfer.IsLost(err) && g.refuseWaiting(ns, key, m, err) {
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

// refuseWaiting fails the attempts that wait for a lost value of their namespace, and reports whether there were any.
func (g *Agent) refuseWaiting(ns *attempts.CachedNamespace, key string, m *chunk.Manifest, loss error) (refused bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for a := ns.WaitingFor(key, m); a != nil; a = ns.WaitingFor(key, m) {
		g.refuse(a, fmt.Sprintf("cannot fetch %s of namespace %s: %v", key, ns.Name, loss))
		refused = true
	}
	g.Dispatch()
	return refused
}
