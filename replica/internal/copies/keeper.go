package copies

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"farm/internal/chunk"
	"farm/internal/chunk/chunkdir"
	"farm/replica/internal/background"
	"farm/replica/internal/folder"
	"farm/replica/internal/peers"
	"farm/replica/internal/raftstore"
	"farm/scheduler"
	"farm/scheduler/record"
)

const (
	// tendPause is the least time between two rounds of a keeper.
	tendPause = 100 * time.Millisecond
	// surveyEvery is the least time between two comparisons of all files with the state. A long
	// comparison is followed by surveyPauseFactor times its duration.
	surveyEvery       = time.Minute
	surveyPauseFactor = 100
	// closeTime limits the time for which a stopping node removes files.
	closeTime = 5 * time.Second
	// localCloseTime replaces closeTime in a local farm, which may not start again for weeks.
	localCloseTime = 5 * time.Minute
)

// Keeper keeps the files of one node in step with its state.
type Keeper struct {
	store  *raftstore.Store
	folder *folder.Folder
	dir    *chunkdir.Dir
	peers  *peers.Pool
	bulk   *peers.Pool // carries the chunks, so that they do not delay other calls on a slow link
	life   *background.Group
	log    *slog.Logger

	window    *semaphore.Weighted // bytes of running uploads; a change of the voters takes all of it
	uploads   uploads
	promises  promises
	inventory inventory
	checked   checkedFiles
	source    atomic.Value // ID of the node that has last sent a chunk
	lostUsers atomic.Value // result of LostUsers

	damageFound chan struct{}             // signals that a file is damaged
	lastDamage  atomic.Pointer[time.Time] // when that was last signalled
	stopsLocal  atomic.Bool               // a local farm has announced its end
	unwritable  atomic.Bool               // only other nodes could store the last upload of this leader

	// unused has the files whose chunks the state lacked when they were examined. One goroutine
	// examines and removes files, so the inventory never relies on a file that is about to go.
	unused map[chunk.Hash]struct{}

	writing sync.RWMutex // held for reading during each write; guards closed
	closed  bool
}

// New returns the keeper of a node. It takes over the pool bulk. The store needs its state and log
// only from Start on.
func New(st *raftstore.Store, data *folder.Folder, others, bulk *peers.Pool, life *background.Group, log *slog.Logger) (*Keeper, error) {
	k := &Keeper{store: st, folder: data, dir: chunkdir.In(data.Dir), peers: others, bulk: bulk, life: life, log: log,
		window:      semaphore.NewWeighted(uploadWindow),
		uploads:     uploads{uploadIndexes: map[uint64]int{}, windows: map[string]*semaphore.Weighted{}},
		promises:    promises{uploadIndexes: map[chunk.Hash]uint64{}},
		inventory:   inventory{wake: make(chan struct{}, 1), notFound: make(chan struct{}, 1), hints: map[chunk.Hash]bool{}, lacking: map[chunk.Hash]lack{}, outdated: true, doubted: true},
		damageFound: make(chan struct{}, 1),
		unused:      map[chunk.Hash]struct{}{},
	}
	return k, k.dir.RemoveUnfinished()
}

// Start starts the goroutines of the keeper.
func (k *Keeper) Start() { k.life.Run(k.tend, k.scrub, k.watchLost) }

// tend examines, fetches and removes files until ctx ends.
func (k *Keeper) tend(ctx context.Context) {
	failing := background.NewReminder(k.log, "this node cannot bring its files of chunks up to date")
	var nextSurvey, nextSweep time.Time
	for {
		begun := time.Now()
		survey := !begun.Before(nextSurvey) // a survey compares all files with the state
		err := k.takeInventory(ctx, survey)
		if survey {
			err = errors.Join(err, k.dir.RemoveStaged(stagedTime))
			nextSurvey = time.Now().Add(max(surveyEvery, surveyPauseFactor*time.Since(begun)))
		}
		err = errors.Join(err, k.repair(ctx))
		if k.needsSweep() && !time.Now().Before(nextSweep) {
			_ = k.requestLowWaterMark(ctx) // it fails without a leader, and a later round asks again
			err = errors.Join(err, k.sweep(ctx))
			nextSweep = time.Now().Add(sweepEvery)
		}
		if err != nil && ctx.Err() == nil {
			failing.Say(err)
		}
		wait := time.Until(nextSurvey)
		if k.needsSweep() || k.inventory.hasWork() {
			wait = fetchDelay
		} else {
			failing.Over()
		}
		if !k.pause(ctx, wait) {
			return
		}
	}
}

// pause waits for a hint, but for at least tendPause and at most about limit. It returns false if
// ctx has ended.
func (k *Keeper) pause(ctx context.Context, limit time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-k.inventory.wake:
	case <-time.After(limit):
	}
	return background.Sleep(ctx, tendPause)
}

// write runs a function that adds files of at most size bytes, and lets the inventory examine them.
func (k *Keeper) write(hashes []chunk.Hash, size int, add func() error) error {
	k.writing.RLock()
	defer k.writing.RUnlock()
	if k.closed {
		return fmt.Errorf("node %s stops", k.store.ID)
	}
	if err := k.folder.CheckSpaceForChunks(size); err != nil {
		return err
	}
	defer k.inventory.hint(false, hashes...)
	if err := add(); err != nil {
		return err
	}
	k.unwritable.Store(false)
	return nil
}

// Tidy lets the node learn which of its files it can remove, so that Close can remove them without
// the other nodes.
func (k *Keeper) Tidy(ctx context.Context) error {
	if k.dir.Empty() {
		return nil
	}
	return k.requestLowWaterMark(ctx)
}

// endUploads removes the chunks of interrupted uploads from the state. A local farm does that when
// it stops, because their leases cannot end while it does not run. The leader proposes the command,
// and the other nodes wait for it.
func (k *Keeper) endUploads(ctx context.Context) {
	const limit, pause = time.Second, 2 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for k.hasUploadsToEnd() && ctx.Err() == nil {
		if !k.store.Leads() || k.store.Commit(ctx, &record.EndUploads{}) != nil {
			background.Sleep(ctx, pause)
		}
	}
}

func (k *Keeper) hasUploadsToEnd() (has bool) {
	k.store.FSM.View(func(s *scheduler.State) {
		chunks, _ := s.Uploads()
		has = chunks > 0
	})
	return has
}

// TidyAlone is Tidy for a node that stops. It does nothing if the farm has other nodes, which may
// be stopping too.
func (k *Keeper) TidyAlone(ctx context.Context) {
	if len(k.sources()) == 0 {
		_ = k.Tidy(ctx) // a failure keeps the files until the next start
	}
}

// Close removes the unused files, and ends all writes. The goroutines of the node must have ended,
// and its state must be open.
func (k *Keeper) Close() {
	k.writing.Lock()
	k.closed = true
	k.writing.Unlock()
	k.bulk.Close()
	_ = k.dir.RemoveStaged(0)       // staged files of any age; after an error, the next start tries again
	if !k.promises.knowsEarlier() { // the node has never learned which files earlier uploads may still need
		return
	}
	limit := closeTime
	if k.stopsLocal.Load() {
		limit = localCloseTime
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	// Hash flushes the state. The state on disk must be current, because files that it needs also
	// stay.
	_, _, err := k.store.FSM.Hash(ctx)
	if err == nil {
		err = errors.Join(k.takeInventory(ctx, false), k.sweep(ctx))
	}
	if err != nil {
		k.log.Warn("unused files of chunks remain until the next start", "error", err)
	}
}

func hashesOf(chunks []chunk.Chunk) (hashes []chunk.Hash, size int) {
	for _, c := range chunks {
		hashes = append(hashes, c.Hash)
		size += c.Size()
	}
	return hashes, size
}
