package copies

import (
	"context"
	"os"
	"slices"
	"sync"
	"time"

	"farm/internal/chunk"
)

// checkedTime is the longest time for which a node trusts an unchanged file that it has read for an
// offer. Long uploads and the jobs of one program offer the same chunks many times.
const checkedTime = time.Hour

// checkedFiles remembers the files that were intact when a sender offered their chunks.
type checkedFiles struct {
	mu       sync.Mutex
	since    time.Time
	modified map[chunk.Hash]time.Time
}

func (c *checkedFiles) has(h chunk.Hash, modified time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.since) >= checkedTime {
		c.since, c.modified = time.Now(), map[chunk.Hash]time.Time{}
	}
	return c.modified[h].Equal(modified)
}

func (c *checkedFiles) add(h chunk.Hash, modified time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.modified[h] = modified
}

// Wanted returns the offered chunks that the state has in files, but that are missing or damaged on
// this node. Unlike Absent, it reads their files, because the sender can still replace a damaged
// one, and may delete its own copy afterwards.
func (k *Keeper) Wanted(ctx context.Context, hashes []chunk.Hash) []chunk.Hash {
	return k.without(hashes, func(h chunk.Hash, wanted uint64) bool {
		info, err := os.Stat(k.dir.Path(h))
		// The file is missing, or has not changed since it was read.
		if err != nil || k.checked.has(h, info.ModTime()) {
			return k.holds(h, wanted, k.hasRecentDamage())
		}
		if ctx.Err() != nil || !k.holds(h, wanted, true) {
			return false
		}
		k.checked.add(h, info.ModTime())
		return true
	})
}

// without returns the given chunks that the state has in files, except those for which held is
// true.
func (k *Keeper) without(hashes []chunk.Hash, held func(h chunk.Hash, size uint64) bool) (rest []chunk.Hash) {
	for some := range slices.Chunk(hashes, hashesPerView) {
		for i, size := range k.fileSizes(some) {
			if size > 0 && !held(some[i], size) {
				rest = append(rest, some[i])
			}
		}
	}
	return rest
}
