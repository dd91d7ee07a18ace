package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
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

// fetchLargeItems fetches the values in chunks of a namespace, but of a large variable only the
// beginning. No attempt in the namespace starts before that.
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
		b, err := g.fetchForStart(ctx, key, m)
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

// fetchForStart returns the first chunk of a large variable, and all of another item.
func (g *Agent) fetchForStart(ctx context.Context, key string, m *chunk.Manifest) (b []byte, err error) {
	get := func(hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
		return g.cfg.Chunks.Get(ctx, hashes, have)
	}
	if !attempts.IsLarge(key, int(m.Size)) || len(m.Chunks) == 0 {
		return transfer.Assemble(*m, g.cfg.ItemBytes, get)
	}
	err = get(m.Chunks[:1], func(_ chunk.Hash, first []byte) { b = first })
	if err == nil && b == nil {
		err = chunk.ErrMismatch
	}
	return b, err
}

// fetchBatch is the number of chunks after which FetchItem asks whether to stop.
const fetchBatch = 256

var errStopped = errors.New("the attempt has ended")

// FetchItem fetches the rest of a large variable for a running attempt. It repeats failed transfers until ctx ends or
// stop returns true. It returns an error only then, or at once for a lost chunk. The caller must not hold the lock.
func (g *Agent) FetchItem(ctx context.Context, namespace, key string, x *attempts.LargeItem, stop func() bool) error {
	get := func(hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
		for batch := range slices.Chunk(hashes, fetchBatch) {
			if stop() {
				return errStopped
			}
			if err := g.cfg.Chunks.Get(ctx, batch, have); err != nil {
				return err
			}
		}
		return nil
	}
	for delay := TransferDelayMin; ; {
		err := x.Fetch(get)
		if transfer.IsLost(err) {
			return fmt.Errorf("cannot fetch %s of namespace %s: %w", key, namespace, err)
		}
		if err == nil || stop() {
			return err
		}
		g.cfg.Log.Warn("cannot fetch a large value of a namespace; retrying", "namespace", namespace, "item", key, "error", err, "retry_in", delay)
		if !WaitAndDouble(ctx, &delay) {
			return ctx.Err()
		}
	}
}
