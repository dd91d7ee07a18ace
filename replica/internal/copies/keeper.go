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
	// minRoundPause is the least time between two rounds of Keeper.maintain.
	minRoundPause = 100 * time.Millisecond
	// surveyEvery is the least time between two surveys, which compare all files with the state. A
	// long survey is followed by surveyPauseFactor times its duration.
	surveyEvery       = time.Minute
	surveyPauseFactor = 100
	// closeTime limits the time for which a stopping node removes files.
	closeTime = 5 * time.Second
	// localCloseTime replaces closeTime in a local farm, which may not start again for weeks.
	localCloseTime = 5 * time.Minute
	// pollEvery is the pause between two checks in a short wait.
	pollEvery = 2 * time.Millisecond
)

// Keeper keeps the files of one node in step with its state.
type Keeper struct {
	store  *raftstore.Store
	folder *folder.Folder
	dir    *chunkdir.Dir
	peers  *peers.Pool       // connections to the other nodes
	bulk   *peers.Pool       // separate connections for chunks, so that they do not delay other calls on a slow link
	life   *background.Group // the goroutines of the node
	log    *slog.Logger

	window     *semaphore.Weighted // bytes of running uploads; a change of the voters takes all of it
	uploads    uploads             // running uploads of this leader
	promises   promises            // files that must stay for uploads
	inventory  inventory           // chunks that this node lacks
	verified   verifiedFiles       // files that were recently read for an offer
	lastSource atomic.Value        // ID of the node that has last sent a chunk
	lostUsers  atomic.Value        // []string from the last search in the background; see LostUsers

	damageFound    chan struct{}             // signals that a file is damaged
	lastDamage     atomic.Pointer[time.Time] // when that was last signalled
	localFarmStops atomic.Bool               // a local farm has announced its end
	unwritable     atomic.Bool               // only other nodes could store the last upload of this leader

	// unused has the files whose chunks the state lacked when they were examined. One goroutine
	// examines and removes files, so the inventory never relies on a file that is about to go.
	unused map[chunk.Hash]struct{}

	writing sync.RWMutex // held for reading during each write; guards closed
	closed  bool
}

// New returns the keeper of a node, which closes the pool bulk in Close. The state and the log of
// the store need not be open until Start.
func New(store *raftstore.Store, dataFolder *folder.Folder, others, bulk *peers.Pool, life *background.Group, log *slog.Logger) (*Keeper, error) {
	k := &Keeper{
		store:    store,
		folder:   dataFolder,
		dir:      chunkdir.In(dataFolder.Dir),
		peers:    others,
		bulk:     bulk,
		life:     life,
		log:      log,
		window:   semaphore.NewWeighted(uploadWindow),
		uploads:  uploads{uploadIndexes: map[uint64]int{}, windows: map[string]*semaphore.Weighted{}},
		promises: promises{uploadIndexes: map[chunk.Hash]uint64{}},
		inventory: inventory{
			wake:         make(chan struct{}, 1),
			searchFailed: make(chan struct{}, 1),
			hints:        map[chunk.Hash]bool{},
			lacking:      map[chunk.Hash]lackingChunk{},
			needsSurvey:  true,
			hasDoubt:     true,
		},
		damageFound: make(chan struct{}, 1),
		unused:      map[chunk.Hash]struct{}{},
	}
	return k, k.dir.RemoveUnfinished()
}

// Start starts the goroutines of the keeper.
func (k *Keeper) Start() { k.life.Run(k.maintain, k.scrub, k.watchLost) }

// maintain runs rounds of three steps until ctx ends. A round examines files (inventory.go),
// fetches the lacking chunks (fetch.go), and removes the unused files (sweep.go).
func (k *Keeper) maintain(ctx context.Context) {
	reminder := background.NewReminder(k.log, "this node cannot bring its files of chunks up to date")
	var nextSurvey, nextSweep time.Time
	for {
		begun := time.Now()
		survey := !begun.Before(nextSurvey)
		err := k.takeInventory(ctx, survey)
		if survey {
			err = errors.Join(err, k.dir.RemoveStaged(maxStagedAge))
			nextSurvey = time.Now().Add(max(surveyEvery, surveyPauseFactor*time.Since(begun)))
		}
		err = errors.Join(err, k.repair(ctx))
		if k.needsSweep() && !time.Now().Before(nextSweep) {
			_ = k.requestLowWaterMark(ctx) // it fails without a leader, and a later round asks again
			err = errors.Join(err, k.sweep(ctx))
			nextSweep = time.Now().Add(sweepEvery)
		}
		if err != nil && ctx.Err() == nil {
			reminder.LogIfDue(err)
		}
		// While work is left, the next round comes soon, even without a hint.
		wait := time.Until(nextSurvey)
		if k.needsSweep() || k.inventory.hasWork() {
			wait = fetchDelay
		} else {
			reminder.Reset()
		}
		if !k.awaitHint(ctx, wait) {
			return
		}
	}
}

// awaitHint waits for a hint, but for at least minRoundPause and at most about limit. It returns
// false if ctx has ended.
func (k *Keeper) awaitHint(ctx context.Context, limit time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-k.inventory.wake:
	case <-time.After(limit):
	}
	return background.Sleep(ctx, minRoundPause)
}

// addFiles calls add, which writes the files of the given chunks, and then lets the inventory
// examine them. It fails if the keeper is closed, or if the disk has no space for size bytes.
func (k *Keeper) addFiles(hashes []chunk.Hash, size int, add func() error) error {
	k.writing.RLock()
	defer k.writing.RUnlock()
	if k.closed {
		return fmt.Errorf("node %s stops", k.store.ID)
	}
	if err := k.folder.CheckSpaceForChunks(size); err != nil {
		return err
	}
	defer k.inventory.hint(hashes...)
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
// it stops, because such chunks expire only while the farm runs. The leader proposes the command,
// and the other nodes wait for it.
func (k *Keeper) endUploads(ctx context.Context) {
	const limit = time.Second
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for k.hasUploadsToEnd() && ctx.Err() == nil {
		if !k.store.Leads() || k.store.Commit(ctx, &record.EndUploads{}) != nil {
			background.Sleep(ctx, pollEvery)
		}
	}
}

// hasUploadsToEnd reports whether the state has chunks to which nothing refers.
func (k *Keeper) hasUploadsToEnd() (exist bool) {
	k.store.FSM.View(func(s *scheduler.State) {
		chunks, _ := s.Uploads()
		exist = chunks > 0
	})
	return exist
}

// TidyAlone is Tidy for a node that stops. It does nothing if the farm has other nodes, which may
// be stopping too.
func (k *Keeper) TidyAlone(ctx context.Context) {
	if len(k.otherMembers()) == 0 {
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
	const anyAge = 0
	_ = k.dir.RemoveStaged(anyAge) // after an error, the next start tries again
	if !k.promises.knowsBeforeStart() {
		return // uploads from before the start of this node may still need any file
	}
	limit := closeTime
	if k.localFarmStops.Load() {
		limit = localCloseTime
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	// Call Hash because it flushes the state. A file stays as long as the state on disk needs it,
	// so that state must be current.
	_, _, err := k.store.FSM.Hash(ctx)
	if err == nil {
		const survey = false
		err = errors.Join(k.takeInventory(ctx, survey), k.sweep(ctx))
	}
	if err != nil {
		k.log.Warn("unused files of chunks remain until the next start", "error", err)
	}
}

// hashesOf returns the hashes of chunks and their total size.
func hashesOf(chunks []chunk.Chunk) (hashes []chunk.Hash, size int) {
	for _, c := range chunks {
		hashes = append(hashes, c.Hash)
		size += c.Size()
	}
	return hashes, size
}
