package copies

import (
	"context"
	"crypto/subtle"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/replica/internal/background"
	"farm/scheduler"
)

// inventory knows which chunks of the state a node lacks. A hint names a chunk whose file should be
// examined. Anybody can add hints, but only Keeper.examine draws conclusions.
type inventory struct {
	wake     chan struct{}
	notFound chan struct{} // signals that a search on the other nodes has failed

	mu        sync.Mutex
	hints     map[chunk.Hash]bool // chunks to examine; true if the file may be damaged
	outdated  bool                // all chunks must be examined
	examining bool                // hints were taken and are not examined yet
	doubted   bool                // a waiting hint may change the field lacking, or nothing was examined yet
	clearing  bool                // hints that had set doubted are being examined
	checked   uint64              // the field lacking is complete for the log up to this index
	lacking   map[chunk.Hash]lack
	digest    chunk.Hash // exclusive or of the keys of lacking
	oldest    time.Time  // earliest lack.since at the last call of due; zero if there was none
}

// lack describes a chunk that a node lacks.
type lack struct {
	since   time.Time
	fetchAt time.Time
	damaged bool // the file exists
	sought  bool // a search on the other nodes has failed
}

// hint asks for chunks to be examined. suspect is true if their files may be damaged.
func (v *inventory) hint(suspect bool, hashes ...chunk.Hash) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, h := range hashes {
		v.hints[h] = v.hints[h] || suspect
		_, lacks := v.lacking[h]
		v.doubted = v.doubted || suspect || lacks
	}
	background.Signal(v.wake)
}

// Changed implements fsm.ChunkKeeper. It notes that the state has added or removed a chunk.
func (k *Keeper) Changed(h chunk.Hash) { k.inventory.hint(false, h) }

// Replaced implements fsm.ChunkKeeper. It notes that the whole state is new.
func (k *Keeper) Replaced() {
	v := &k.inventory
	v.mu.Lock()
	defer v.mu.Unlock()
	v.outdated = true
	background.Signal(v.wake)
}

func (v *inventory) hasWork() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.outdated || len(v.hints) > 0 || len(v.lacking) > 0
}

// begin takes the hints.
func (v *inventory) begin() (hints map[chunk.Hash]bool, outdated bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	hints, outdated = v.hints, v.outdated
	v.clearing, v.doubted = v.doubted, false
	v.hints, v.outdated, v.examining = map[chunk.Hash]bool{}, false, true
	return hints, outdated
}

// end records the result of examining the hints that begin returned for an index.
func (v *inventory) end(index uint64, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.examining, v.clearing = false, false
	if err != nil {
		v.outdated = true
		return
	}
	v.checked = max(v.checked, index)
}

func (v *inventory) get(h chunk.Hash) lack {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.lacking[h]
}

func (v *inventory) all() []chunk.Hash {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.Collect(maps.Keys(v.lacking))
}

func (v *inventory) add(h chunk.Hash, damaged bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	l, known := v.lacking[h]
	if !known {
		l = lack{since: time.Now(), fetchAt: time.Now().Add(fetchDelay)}
		subtle.XORBytes(v.digest[:], v.digest[:], h[:])
	}
	l.damaged = damaged
	v.lacking[h] = l
}

func (v *inventory) remove(h chunk.Hash) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if _, known := v.lacking[h]; !known {
		return
	}
	delete(v.lacking, h)
	subtle.XORBytes(v.digest[:], v.digest[:], h[:])
	if len(v.lacking) == 0 {
		// Make a new map, because an empty one keeps its memory.
		v.lacking, v.oldest = map[chunk.Hash]lack{}, time.Time{}
	}
}

// takeInventory examines the chunks that have hints. If survey is true, it also compares all files
// with the state.
func (k *Keeper) takeInventory(ctx context.Context, survey bool) error {
	index := k.store.FSM.Applied() // all changes up to here have their hints
	hints, outdated := k.inventory.begin()
	found := false
	examine := func(hashes []chunk.Hash) error {
		for some := range slices.Chunk(hashes, hashesPerView) {
			found = k.examine(some, hints) || found
		}
		return ctx.Err()
	}
	err := examine(slices.Collect(maps.Keys(hints)))
	if survey || outdated {
		// Examine the chunks that were lacking, those of the state, and those in the folder.
		err = errors.Join(err, examine(k.inventory.all()), k.store.FSM.EachChunkFile(examine), k.dir.List(examine))
	}
	if found { // the writer of a file may not have synced its name yet
		err = errors.Join(err, k.dir.Sync())
	}
	k.inventory.end(index, err)
	return err
}

// fileSizes returns the size that the state has for the file of each chunk, or 0. The list is empty
// if the state is closed.
func (k *Keeper) fileSizes(hashes []chunk.Hash) (sizes []uint64) {
	k.store.FSM.View(func(s *scheduler.State) {
		for _, h := range hashes {
			sizes = append(sizes, s.ChunkFileSize(h))
		}
	})
	return sizes
}

// examine compares the files of chunks with the state. It reads the suspects, and trusts the size
// of other files. It reports whether it has found a file that the state needs.
func (k *Keeper) examine(hashes []chunk.Hash, suspects map[chunk.Hash]bool) (found bool) {
	for i, wanted := range k.fileSizes(hashes) {
		h := hashes[i]
		size, exists := k.dir.Size(h)
		if wanted == 0 { // the state has no file for this chunk
			k.inventory.remove(h)
			if exists {
				k.unused[h] = struct{}{}
			}
			continue
		}
		delete(k.unused, h)
		if exists && k.intact(h, suspects[h] || size != wanted) {
			k.inventory.remove(h)
			found = true
		} else {
			k.inventory.add(h, exists)
		}
	}
	return found
}

// intact reports whether an existing file is sound. It reads the file only if that is suspect, or
// was damaged before.
func (k *Keeper) intact(h chunk.Hash, suspect bool) bool {
	known := k.inventory.get(h).damaged
	if !suspect && !known {
		return true
	}
	_, err := k.readFile(h, k.dir.Read)
	if err != nil && !known {
		k.log.Warn("the file of a chunk is damaged: this node fetches the chunk from another one", "error", err)
		background.Signal(k.damageFound)
		k.lastDamage.Store(new(time.Now()))
	}
	return err == nil
}

// AwaitInventory waits a short time if Report would be out of date: after the start of the node,
// after a failed read, and while lacking chunks may have arrived.
func (k *Keeper) AwaitInventory(ctx context.Context) {
	const limit, pause = 3 * tendPause, 2 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for k.inventory.inDoubt() {
		if !background.Sleep(ctx, pause) {
			return
		}
	}
}

func (v *inventory) inDoubt() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.doubted || v.clearing
}

// Report describes the chunks that this node lacks.
func (k *Keeper) Report() *api.CopiesReport {
	applied, shared := k.store.FSM.Applied(), k.inLocalFarm()
	v := &k.inventory
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.hints) == 0 && !v.outdated && !v.examining {
		v.checked = max(v.checked, applied)
	}
	r := &api.CopiesReport{Checked: v.checked, Lacking: uint64(len(v.lacking)), Shared: shared}
	if r.Lacking > 0 {
		r.Digest = slices.Clone(v.digest[:])
	}
	if !v.oldest.IsZero() {
		r.LackingFor = int64(time.Since(v.oldest))
	}
	return r
}
