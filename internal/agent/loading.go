package agent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/base/memory/headroom"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
)

// This file downloads the large variables that a running attempt needs into the worker's memory.
//
// An attempt is crowded if it lacks only memory that other attempts will free. Its task then tries
// again, as often as necessary. Three rules keep such tasks from waiting for each other for ever:
//
//   - An attempt loads all variables that it asks for, or none.
//   - After a refusal it loads alone, so of several attempts that each fit, one succeeds.
//   - Nobody waits for the memory of an attempt that has been refused itself.

// loads coordinates the attempts that fetch large variables.
type loads struct {
	turn          sync.RWMutex // held during each load, exclusively after a refusal; take it before Agent.mu
	receivedBytes atomic.Int64 // bytes that unfinished loads have received
}

// loadError is a lack of memory for an attempt that has loaded alone, so that no other load is the
// cause. The field crowded is the result for IsCrowded.
type loadError struct {
	error
	crowded bool
}

func (e loadError) Unwrap() error { return e.error }

// IsCrowded reports whether err is a lack of memory that will be over when the attempts of other
// namespaces end. ownNamespace can be nil. The caller must not hold the lock.
func (a *Agent) IsCrowded(ownNamespace *attempts.CachedNamespace, err error) bool {
	if refused, ok := errors.AsType[loadError](err); ok {
		return refused.crowded
	}
	shortage, ok := errors.AsType[*headroom.Error](err)
	if !ok {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	// Unfinished loads and the attempts of other namespaces will free these bytes.
	return a.loads.receivedBytes.Load()+a.tracker.BusyBytes(ownNamespace) > shortage.Missing
}

// SetLacksMemory records whether an attempt has been refused memory. The caller must not hold the
// lock.
func (a *Agent) SetLacksMemory(attempt *attempts.Attempt, lacks bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	attempt.LacksMemory = lacks
}

// FetchItems fetches the rest of large variables for a running attempt. It repeats failed transfers
// until ctx ends or stop returns true. A lost chunk is an error at once. So is a lack of memory,
// unless the attempt is in a store interval (see awaitRoom). For a read of a deployed object,
// FetchItems repeats no transfer, and returns ErrReadAgain. The caller must not hold the lock.
func (a *Agent) FetchItems(ctx context.Context, attempt *attempts.Attempt, items map[string]*attempts.LargeItem, stop func() bool) error {
	// entry stands for the attempt's process in the worker's memory budget. It can be nil.
	entry, err := a.beforeFetch(attempt, items, stop)
	defer entry.afterFetch()
	if err != nil {
		return err
	}
	l := load{agent: a, attempt: attempt, items: map[string]*attempts.LargeItem{}, stop: stop}
	for key, item := range items {
		if item.Chunks() == nil { // not downloaded yet
			l.items[key] = item
			l.bytes += int64(item.Size())
		}
	}
	if len(l.items) == 0 {
		return nil
	}
	for delay := TransferDelayMin; ; {
		err := l.fetchBesideOthers(ctx)
		if headroom.IsRefusal(err) {
			err = l.fetchAlone(ctx, err)
		}
		if attempt.InStoreInterval() && headroom.IsRefusal(err) && l.awaitRoom(ctx, err, &delay) {
			continue
		}
		if err == nil || transfer.IsLost(err) || headroom.IsRefusal(err) || stop() {
			return err
		}
		if attempt.IsRead() { // the farm may no longer have the chunks of the version that the read needs
			return fmt.Errorf("%w: %w", ErrReadAgain, err)
		}
		a.cfg.Log.Warn("cannot fetch a large value of a namespace; retrying", "namespace", attempt.Namespace.Name, "error", err, "retry_in", delay)
		if !WaitAndDouble(ctx, &delay) {
			return ctx.Err()
		}
	}
}

// load is the work of one call of FetchItems.
type load struct {
	agent   *Agent
	attempt *attempts.Attempt
	items   map[string]*attempts.LargeItem
	bytes   int64 // size of all items
	stop    func() bool
}

// fetchBesideOthers is the first try. It transfers nothing if the items will probably not fit.
func (l load) fetchBesideOthers(ctx context.Context) error {
	l.agent.loads.turn.RLock()
	defer l.agent.loads.turn.RUnlock()
	// Check demands twice its argument as free memory, and the items need their size only once.
	if err := headroom.Check(l.bytes / 2); err != nil {
		return err
	}
	return l.fetch(ctx)
}

// fetchAlone waits for all other loads. Then it tries again, unless the attempt is crowded.
func (l load) fetchAlone(ctx context.Context, refusal error) error {
	agent, ns := l.agent, l.attempt.Namespace
	agent.SetLacksMemory(l.attempt, true)
	agent.loads.turn.Lock()
	defer agent.loads.turn.Unlock()
	if agent.IsCrowded(ns, refusal) {
		return loadError{error: refusal, crowded: true}
	}
	err := l.fetch(ctx)
	if headroom.IsRefusal(err) {
		return loadError{error: err, crowded: agent.IsCrowded(ns, err)}
	}
	agent.SetLacksMemory(l.attempt, false)
	return err
}

// awaitRoom handles a lack of memory for an attempt in a store interval. Failing that attempt would
// lose the loop's uncommitted rounds. So awaitRoom empties the cache, and reports whether another
// try can succeed.
func (l load) awaitRoom(ctx context.Context, refusal error, delay *time.Duration) bool {
	agent := l.agent
	agent.mu.Lock()
	before := agent.tracker.MemoryBytes
	agent.tracker.MakeRoom(0)
	hasFreed := agent.tracker.MemoryBytes < before
	agent.mu.Unlock()
	mayFit := hasFreed || agent.IsCrowded(l.attempt.Namespace, refusal)
	if !mayFit || l.stop() || !WaitAndDouble(ctx, delay) {
		return false
	}
	agent.SetLacksMemory(l.attempt, false)
	return true
}

// fetch gives all items their chunks, or none.
func (l load) fetch(ctx context.Context) error {
	var received int64
	defer func() { l.agent.loads.receivedBytes.Add(-received) }()
	countArrival := func(bytes int64) {
		received += bytes
		l.agent.loads.receivedBytes.Add(bytes)
	}
	fetched := map[string][]chunk.Chunk{}
	laterBytes := l.bytes
	for _, key := range slices.Sorted(maps.Keys(l.items)) {
		laterBytes -= int64(l.items[key].Size())
		chunks, err := l.download(ctx, l.items[key], countArrival)
		if refusal, ok := errors.AsType[*headroom.Error](err); ok {
			refusal.Missing += laterBytes // the remaining items need memory too
		}
		if err != nil {
			return fmt.Errorf("cannot fetch %s of namespace %s: %w", key, l.attempt.Namespace.Name, err)
		}
		fetched[key] = chunks
	}
	for key, chunks := range fetched {
		l.items[key].SetChunks(chunks)
	}
	return nil
}

// fetchBatch is the number of chunks after which a load asks whether to stop, and checks the memory
// again.
const fetchBatch = 64

var errStopped = errors.New("the attempt has ended")

// download returns the chunks of an item, and calls countArrival as they arrive.
func (l load) download(ctx context.Context, item *attempts.LargeItem, countArrival func(bytes int64)) ([]chunk.Chunk, error) {
	return item.Download(func(hashes []chunk.Hash, deliver func(chunk.Hash, []byte)) error {
		receive := func(h chunk.Hash, b []byte) {
			countArrival(int64(len(b)))
			deliver(h, b)
		}
		chunksLeft, chunkBytes := len(hashes), item.Size()/max(len(hashes), 1)
		for batch := range slices.Chunk(hashes, fetchBatch) {
			if l.stop() {
				return errStopped
			}
			if err := headroom.Check(int64(chunksLeft * chunkBytes)); err != nil {
				return err
			}
			chunksLeft -= len(batch)
			l.agent.trimGarbage()
			if err := l.agent.cfg.Chunks.Get(ctx, batch, receive); err != nil {
				return err
			}
		}
		return nil
	})
}
