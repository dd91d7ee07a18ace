package copies

import (
	"context"
	"os"
	"slices"
	"sync"
	"time"

	"farm/internal/chunk"
)

// Before an upload, a sender offers the hashes of its chunks, and sends only the chunks that the
// leader wants. This file decides which of the chunks that the state already has the leader wants
// again.

// verifiedTime is the longest time for which a node trusts an unchanged file that it has read for
// an offer. Long uploads and the jobs of one program offer the same chunks many times.
const verifiedTime = time.Hour

// verifiedFiles remembers the files that were intact when a sender offered their chunks.
type verifiedFiles struct {
	mu       sync.Mutex
	since    time.Time                // when modified was last cleared
	modified map[chunk.Hash]time.Time // modification time of each file when it was read
}

// has reports whether a file with this modification time was verified. It forgets all files every
// verifiedTime.
func (v *verifiedFiles) has(h chunk.Hash, modified time.Time) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if time.Since(v.since) >= verifiedTime {
		v.since = time.Now()
		v.modified = map[chunk.Hash]time.Time{}
	}
	return v.modified[h].Equal(modified)
}

// add records a verified file. A call of has must come first, because it creates the map.
func (v *verifiedFiles) add(h chunk.Hash, modified time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.modified[h] = modified
}

// Wanted returns the offered chunks that the state has in files, but that are missing or damaged on
// this node. Unlike Absent, it reads their files, because the sender can still replace a damaged
// one, and may delete its own copy afterwards.
func (k *Keeper) Wanted(ctx context.Context, hashes []chunk.Hash) []chunk.Hash {
	return k.selectLacking(hashes, func(h chunk.Hash, stateSize uint64) bool {
		info, err := os.Stat(k.dir.Path(h))
		// The file is missing, or has not changed since it was read. Read an unchanged file again
		// only if this node has recently found damage.
		if err != nil || k.verified.has(h, info.ModTime()) {
			return k.needsNoResend(h, stateSize, k.hasRecentDamage())
		}
		// After the end of ctx, ask for the chunk instead of reading its file.
		const mustRead = true
		if ctx.Err() != nil || !k.needsNoResend(h, stateSize, mustRead) {
			return false
		}
		k.verified.add(h, info.ModTime())
		return true
	})
}

// selectLacking returns the given chunks for which the state expects a file, and for which isHeld
// returns false. isHeld receives the expected size.
func (k *Keeper) selectLacking(hashes []chunk.Hash, isHeld func(h chunk.Hash, size uint64) bool) (lacking []chunk.Hash) {
	for batch := range slices.Chunk(hashes, hashesPerView) {
		for i, size := range k.fileSizes(batch) {
			if size > 0 && !isHeld(batch[i], size) {
				lacking = append(lacking, batch[i])
			}
		}
	}
	return lacking
}
