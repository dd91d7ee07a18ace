package copies

import (
	"context"
	"fmt"
	"slices"
	"time"

	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/replica/internal/background"
	"farm/replica/internal/errs"
	"farm/scheduler"
)

// A chunk is lost if the state needs it, but no node has an intact file of it. Only a sender can
// repair that, by sending the same bytes again. This file tells senders which chunks to send again
// (Absent), and tells people which jobs, tasks and namespaces use a lost chunk: its "users".

const (
	// maxLostUsers is the number of users of lost chunks that a node names.
	maxLostUsers = 10
	// lostUsersEvery is the least time between two searches for them. A long search is followed by
	// lostUsersPauseFactor times its duration.
	lostUsersEvery       = 3 * time.Second
	lostUsersPauseFactor = 20
	// quickSearch limits the search for which a request for the status of the node waits.
	quickSearch = 200 * time.Millisecond
	// distrustTime is the time after finding a damaged file in which Absent reads each file.
	distrustTime = 10 * time.Minute
)

// Absent returns the given chunks that the state has in files, but this node does not have on its
// disk. A sender must send them again. Absent trusts a file of the right size, unless the node has
// just found a damaged file, which is seldom the only one.
//
// A leader that cannot write would ask for the same chunks for ever. It returns only the chunks
// that it has not found on the other nodes either.
func (k *Keeper) Absent(hashes []chunk.Hash) []chunk.Hash {
	mustRead := k.hasRecentDamage()
	return k.selectLacking(hashes, func(h chunk.Hash, stateSize uint64) bool { return k.needsNoResend(h, stateSize, mustRead) })
}

// needsNoResend reports whether a sender can omit a chunk. stateSize is the size that the state
// expects for its file. If mustRead is true, needsNoResend reads the file even if it has that size.
func (k *Keeper) needsNoResend(h chunk.Hash, stateSize uint64, mustRead bool) bool {
	entry := k.inventory.lookup(h)
	if size, _ := k.dir.Size(h); size == stateSize && !entry.damaged && !mustRead {
		return true
	}
	// Ignore the error, because a chunk that is sent needlessly does no harm.
	if b, _ := k.readLocal(h); b != nil {
		return true
	}
	// If this leader cannot write, another upload is useless, unless no other node has the chunk
	// either.
	return k.unwritable.Load() && !entry.searchFailed
}

func (k *Keeper) hasRecentDamage() bool {
	foundAt := k.lastDamage.Load()
	return foundAt != nil && time.Since(*foundAt) < distrustTime
}

// ReadOrLost is like Read, but returns the error transfer.Lost if no node has a chunk that the farm
// still needs. Only a leader can tell such a chunk from a removed one, so another node returns nil
// for both.
func (k *Keeper) ReadOrLost(ctx context.Context, h chunk.Hash) ([]byte, error) {
	if b, err := k.Read(ctx, h); b != nil || err != nil || !k.store.Leads() {
		return b, err
	}
	// Only a current state can tell whether the chunk was removed.
	if err := k.store.Barrier(ctx); err != nil {
		return nil, fmt.Errorf("%w: %w", errs.ErrUnreachable, err)
	}
	if !k.stateExpectsFile(h) {
		return nil, nil
	}
	// Try again, because the chunk can have been removed and sent again since the first read.
	if b, err := k.Read(ctx, h); b != nil || err != nil || !k.stateExpectsFile(h) {
		return b, err
	}
	return nil, transfer.Lost(h)
}

func (k *Keeper) stateExpectsFile(h chunk.Hash) bool {
	sizes := k.fileSizes([]chunk.Hash{h}) // empty if the node stops
	return len(sizes) > 0 && sizes[0] > 0
}

// LostUsers names the first jobs, tasks, namespaces and schedules with a chunk that this node
// lacks. If the state is too large for a quick search, it returns the result of the last search in
// the background. The caller must not change the list.
func (k *Keeper) LostUsers(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, quickSearch)
	defer cancel()
	users := k.findLostUsers(ctx)
	if lastResult, ok := k.lostUsers.Load().([]string); ok && ctx.Err() != nil {
		return lastResult
	}
	return users
}

// watchLost searches for the users of lost chunks whenever the node has failed to fetch a chunk,
// until ctx ends.
func (k *Keeper) watchLost(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-k.inventory.searchFailed:
		}
		begun := time.Now()
		k.lostUsers.Store(k.findLostUsers(ctx))
		background.Sleep(ctx, max(lostUsersEvery, lostUsersPauseFactor*time.Since(begun)))
	}
}

// findLostUsers returns the sorted names of at most maxLostUsers users of lacking chunks, and
// "others" if there are more. It reads the state some records at a time, so that log entries need
// not wait long.
func (k *Keeper) findLostUsers(ctx context.Context) (users []string) {
	lacking := map[chunk.Hash]bool{}
	for _, h := range k.inventory.lackingHashes() {
		lacking[h] = true
	}
	cursor := "" // empty at the beginning and at the end of the state
	for ctx.Err() == nil {
		k.store.FSM.View(func(s *scheduler.State) {
			var more []string
			more, cursor = s.ChunkUsers(lacking, cursor)
			users = append(users, more...)
		})
		slices.Sort(users)
		users = slices.Compact(users)
		if cursor == "" || len(users) > maxLostUsers {
			break
		}
	}
	if len(users) > maxLostUsers {
		return append(users[:maxLostUsers], "others")
	}
	return users
}

// HasLosses reports whether the node lacks a chunk that it has not found on the other nodes either.
func (k *Keeper) HasLosses() bool {
	inv := &k.inventory
	inv.mu.Lock()
	defer inv.mu.Unlock()
	for _, entry := range inv.lacking {
		if entry.searchFailed {
			return true
		}
	}
	return false
}
