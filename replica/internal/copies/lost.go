package copies

import (
	"cmp"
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

const (
	// maxLostUsers is the number of users of lost chunks that a node names.
	maxLostUsers = 10
	// lostUsersEvery is the least time between two searches for them. A long search is followed by
	// lostUsersPauseFactor times its duration.
	lostUsersEvery       = 3 * time.Second
	lostUsersPauseFactor = 20
	// quickSearch limits the search for which a status waits.
	quickSearch = 200 * time.Millisecond
	// distrustTime is the time after finding a damaged file in which Absent reads each file.
	distrustTime = 10 * time.Minute
)

// Absent returns the given chunks that the state has in files, but this node does not have on its
// disk. A sender must send them again. Absent trusts a file of the right size, unless the node has
// just found a damaged file, which is seldom the only one.
//
// A leader that cannot write would ask for the same chunks for ever. It returns only the chunks
// that it has sought in vain.
func (k *Keeper) Absent(hashes []chunk.Hash) []chunk.Hash {
	distrust := k.hasRecentDamage()
	return k.without(hashes, func(h chunk.Hash, wanted uint64) bool { return k.holds(h, wanted, distrust) })
}

// holds reports whether a sender need not send a chunk again. wanted is the size that the state has
// for its file. If distrust is true, holds reads the file even if it has that size.
func (k *Keeper) holds(h chunk.Hash, wanted uint64, distrust bool) bool {
	known := k.inventory.get(h)
	if size, _ := k.dir.Size(h); size == wanted && !known.damaged && !distrust {
		return true
	}
	b, _ := k.readOwn(h) // a chunk that is sent needlessly does no harm
	// If this leader cannot write, another upload is useless, unless no other node has the chunk
	// either.
	return b != nil || (k.unwritable.Load() && !known.sought)
}

func (k *Keeper) hasRecentDamage() bool {
	found := k.lastDamage.Load()
	return found != nil && time.Since(*found) < distrustTime
}

// ReadOrLost is Read with the error transfer.Lost for a chunk that the farm still needs. Only a
// leader can tell such a chunk from a removed one, so another node returns nil for both.
func (k *Keeper) ReadOrLost(ctx context.Context, h chunk.Hash) ([]byte, error) {
	if b, err := k.Read(ctx, h); b != nil || err != nil || !k.store.Leads() {
		return b, err
	}
	if err := k.store.Barrier(ctx); err != nil {
		return nil, fmt.Errorf("%w: %w", errs.ErrUnreachable, err)
	}
	// The list has one size, or none if the node stops.
	needed := func() bool { return cmp.Or(k.fileSizes([]chunk.Hash{h})...) > 0 }
	if !needed() {
		return nil, nil
	}
	if b, err := k.Read(ctx, h); b != nil || err != nil || !needed() { // it can have been removed and sent again
		return b, err
	}
	return nil, transfer.Lost(h)
}

// LostUsers names the first jobs, tasks, namespaces and schedules with a chunk that this node
// lacks. If the state is too large for a quick search, it returns the result of the last search in
// the background. The caller must not change the list.
func (k *Keeper) LostUsers(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, quickSearch)
	defer cancel()
	users := k.findUsers(ctx)
	if earlier, ok := k.lostUsers.Load().([]string); ok && ctx.Err() != nil {
		return earlier
	}
	return users
}

// watchLost searches for the users of lost chunks whenever the node has sought such chunks, until
// ctx ends.
func (k *Keeper) watchLost(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-k.inventory.notFound:
		}
		begun := time.Now()
		k.lostUsers.Store(k.findUsers(ctx))
		background.Sleep(ctx, max(lostUsersEvery, lostUsersPauseFactor*time.Since(begun)))
	}
}

// findUsers reads the state some records at a time, so that log entries need not wait long.
func (k *Keeper) findUsers(ctx context.Context) (users []string) {
	chunks := map[chunk.Hash]bool{}
	for _, h := range k.inventory.all() {
		chunks[h] = true
	}
	for from := ""; ctx.Err() == nil; {
		k.store.FSM.View(func(s *scheduler.State) {
			var more []string
			more, from = s.ChunkUsers(chunks, from)
			users = append(users, more...)
		})
		slices.Sort(users)
		users = slices.Compact(users)
		if from == "" || len(users) > maxLostUsers {
			break
		}
	}
	if len(users) > maxLostUsers {
		return append(users[:maxLostUsers], "others")
	}
	return users
}

// HasLosses reports whether the node lacks a chunk that it has sought on the other nodes in vain.
func (k *Keeper) HasLosses() bool {
	v := &k.inventory
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, l := range v.lacking {
		if l.sought {
			return true
		}
	}
	return false
}
