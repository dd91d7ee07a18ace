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

// inventory knows which chunks of the state a node lacks.
//
// Any goroutine can add a hint, which names a chunk whose file should be examined. Only
// Keeper.takeInventory draws conclusions: it takes the hints, compares their files with the state,
// and updates lacking. A survey is such a round that examines all chunks and all files.
type inventory struct {
	wake         chan struct{} // signals that there are new hints, or that a survey is needed
	searchFailed chan struct{} // signals that a search on the other nodes has failed

	mu          sync.Mutex
	hints       map[chunk.Hash]bool // chunks to examine; true if the file may be damaged
	needsSurvey bool
	examining   bool // takeInventory is running

	// Most hints only follow a change of the state. A hint raises a doubt if it suggests that
	// lacking is wrong: a file may be damaged, or a lacking chunk may have arrived. A new inventory
	// is in doubt too. AwaitInventory waits until the doubts are resolved.
	hasDoubt       bool // a doubt waits for takeInventory
	examiningDoubt bool // the running takeInventory resolves a doubt

	lacking      map[chunk.Hash]lackingChunk
	checkedIndex uint64     // lacking is complete for the log up to this index
	digest       chunk.Hash // exclusive or of the keys of lacking, by which nodes compare their sets
	lackingSince time.Time  // earliest lackingChunk.since at the last call of dueForFetch, or zero
}

// lackingChunk describes a chunk that a node lacks.
type lackingChunk struct {
	since        time.Time // when the node noticed that it lacks the chunk
	fetchAt      time.Time // earliest time for the next attempt to fetch it
	damaged      bool      // the file exists, but is damaged
	searchFailed bool      // the last attempt has not found it on the other nodes
}

// hint asks for chunks to be examined.
func (inv *inventory) hint(hashes ...chunk.Hash) {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	for _, h := range hashes {
		if _, hinted := inv.hints[h]; !hinted {
			inv.hints[h] = false // no damage is suspected
		}
		if _, lacks := inv.lacking[h]; lacks {
			inv.hasDoubt = true
		}
	}
	background.Signal(inv.wake)
}

// hintDamage asks for a chunk to be examined whose file may be damaged, and must therefore be read.
func (inv *inventory) hintDamage(h chunk.Hash) {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	inv.hints[h] = true
	inv.hasDoubt = true
	background.Signal(inv.wake)
}

// Changed implements fsm.ChunkKeeper. It notes that the state has added or removed a chunk.
func (k *Keeper) Changed(h chunk.Hash) { k.inventory.hint(h) }

// Replaced implements fsm.ChunkKeeper. It notes that the whole state is new.
func (k *Keeper) Replaced() {
	inv := &k.inventory
	inv.mu.Lock()
	defer inv.mu.Unlock()
	inv.needsSurvey = true
	background.Signal(inv.wake)
}

func (inv *inventory) hasWork() bool {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	return inv.needsSurvey || len(inv.hints) > 0 || len(inv.lacking) > 0
}

// takeHints begins an examination, and returns its work. finishExamining must follow.
func (inv *inventory) takeHints() (hints map[chunk.Hash]bool, needsSurvey bool) {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	hints, needsSurvey = inv.hints, inv.needsSurvey
	inv.hints = map[chunk.Hash]bool{}
	inv.needsSurvey = false
	inv.examining = true
	inv.examiningDoubt = inv.hasDoubt
	inv.hasDoubt = false
	return hints, needsSurvey
}

// finishExamining ends an examination that has covered the log up to an index. After an error the
// hints are gone, so a survey must follow.
func (inv *inventory) finishExamining(index uint64, err error) {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	inv.examining, inv.examiningDoubt = false, false
	if err != nil {
		inv.needsSurvey = true
		return
	}
	inv.checkedIndex = max(inv.checkedIndex, index)
}

// lookup returns the entry of a lacking chunk, and the zero value for any other chunk.
func (inv *inventory) lookup(h chunk.Hash) lackingChunk {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	return inv.lacking[h]
}

func (inv *inventory) lackingHashes() []chunk.Hash {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	return slices.Collect(maps.Keys(inv.lacking))
}

func (inv *inventory) addLacking(h chunk.Hash, damaged bool) {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	entry, known := inv.lacking[h]
	if !known {
		entry = lackingChunk{since: time.Now(), fetchAt: time.Now().Add(fetchDelay)}
		subtle.XORBytes(inv.digest[:], inv.digest[:], h[:])
	}
	entry.damaged = damaged
	inv.lacking[h] = entry
}

func (inv *inventory) removeLacking(h chunk.Hash) {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	if _, known := inv.lacking[h]; !known {
		return
	}
	delete(inv.lacking, h)
	subtle.XORBytes(inv.digest[:], inv.digest[:], h[:])
	if len(inv.lacking) == 0 {
		inv.lacking = map[chunk.Hash]lackingChunk{} // an emptied map would keep its memory
		inv.lackingSince = time.Time{}
	}
}

// takeInventory examines the chunks that have hints. If survey is true, it also compares all files
// with the state.
func (k *Keeper) takeInventory(ctx context.Context, survey bool) error {
	index := k.store.FSM.Applied() // read before the hints, so that they cover all changes up to index
	hints, needsSurvey := k.inventory.takeHints()
	foundNeeded := false
	examineAll := func(hashes []chunk.Hash) error {
		for batch := range slices.Chunk(hashes, hashesPerView) {
			if k.examine(batch, hints) {
				foundNeeded = true
			}
		}
		return ctx.Err()
	}
	err := examineAll(slices.Collect(maps.Keys(hints)))
	if survey || needsSurvey {
		// Examine the chunks that were lacking, those of the state, and those in the folder.
		err = errors.Join(err, examineAll(k.inventory.lackingHashes()), k.store.FSM.EachChunkFile(examineAll), k.dir.List(examineAll))
	}
	// A file that counts as present must survive a crash, but its writer may not have synced the
	// folder yet.
	if foundNeeded {
		err = errors.Join(err, k.dir.Sync())
	}
	k.inventory.finishExamining(index, err)
	return err
}

// fileSizes returns, for each chunk, the size of the file that the state expects, or 0 if the state
// expects none. The list is empty if the state is closed.
func (k *Keeper) fileSizes(hashes []chunk.Hash) (sizes []uint64) {
	k.store.FSM.View(func(s *scheduler.State) {
		for _, h := range hashes {
			sizes = append(sizes, s.ChunkFileSize(h))
		}
	})
	return sizes
}

// examine compares the files of chunks with the state, and updates the inventory and the set of
// unused files. It reads the files of the suspects, and trusts any other file of the right size. It
// reports whether it has found an intact file that the state needs.
func (k *Keeper) examine(hashes []chunk.Hash, suspects map[chunk.Hash]bool) (foundNeeded bool) {
	for i, stateSize := range k.fileSizes(hashes) {
		h := hashes[i]
		size, exists := k.dir.Size(h)
		if stateSize == 0 { // the state expects no file for this chunk
			k.inventory.removeLacking(h)
			if exists {
				k.unused[h] = struct{}{}
			}
			continue
		}
		delete(k.unused, h)
		suspect := suspects[h] || size != stateSize
		if exists && k.isIntact(h, suspect) {
			k.inventory.removeLacking(h)
			foundNeeded = true
		} else {
			damaged := exists
			k.inventory.addLacking(h, damaged)
		}
	}
	return foundNeeded
}

// isIntact reports whether an existing file is undamaged. It reads the file only if the file is
// suspect, or was damaged before. It logs new damage, and starts a scrub.
func (k *Keeper) isIntact(h chunk.Hash, suspect bool) bool {
	wasDamaged := k.inventory.lookup(h).damaged
	if !suspect && !wasDamaged {
		return true
	}
	_, err := k.readFile(h, k.dir.Read)
	if err != nil && !wasDamaged {
		k.log.Warn("the file of a chunk is damaged: this node fetches the chunk from another one", "error", err)
		background.Signal(k.damageFound)
		k.lastDamage.Store(new(time.Now()))
	}
	return err == nil
}

// AwaitInventory waits a short time if Report would be out of date: after the start of the node,
// after a failed read, and while lacking chunks may have arrived.
func (k *Keeper) AwaitInventory(ctx context.Context) {
	const limit = 3 * minRoundPause
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for k.inventory.inDoubt() {
		if !background.Sleep(ctx, pollEvery) {
			return
		}
	}
}

func (inv *inventory) inDoubt() bool {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	return inv.hasDoubt || inv.examiningDoubt
}

// Report describes the chunks that this node lacks.
func (k *Keeper) Report() *api.CopiesReport {
	applied := k.store.FSM.Applied()
	shared := k.inLocalFarm()
	inv := &k.inventory
	inv.mu.Lock()
	defer inv.mu.Unlock()
	// With nothing to examine, the inventory is complete for all applied entries.
	if len(inv.hints) == 0 && !inv.needsSurvey && !inv.examining {
		inv.checkedIndex = max(inv.checkedIndex, applied)
	}
	report := &api.CopiesReport{Checked: inv.checkedIndex, Lacking: uint64(len(inv.lacking)), Shared: shared}
	if report.Lacking > 0 {
		report.Digest = slices.Clone(inv.digest[:])
	}
	if !inv.lackingSince.IsZero() {
		report.LackingFor = int64(time.Since(inv.lackingSince))
	}
	return report
}
