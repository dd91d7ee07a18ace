package copies

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/replica/internal/peers"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A sweep removes the files that the state does not need. But a file of a running upload is not in
// the state yet, so the node promises to keep each file that it stores for an upload. The promise
// ends when the state's low-water mark has passed the upload index, because the state then refuses
// that upload. A node that waits for that asks the leader to raise the mark. doc.go has the whole
// argument.

const (
	// sweepEvery is the least time between two attempts of a node to raise the low-water mark and
	// remove files.
	sweepEvery = time.Second
	// hashesPerView is the number of chunks that are looked up before the state is unlocked.
	hashesPerView = 256
)

// promises has the files that a node must keep for uploads, whatever its state says.
type promises struct {
	mu            sync.Mutex            // also held while a file is removed
	uploadIndexes map[chunk.Hash]uint64 // the highest promised upload index of each file

	// beforeStart replaces the promises that the node has forgotten in a restart, and applies to
	// all files. No upload index from before the start is higher. It is 0 until a leader has told
	// its index.
	beforeStart uint64
}

// give promises to keep files. It must come before they are written.
func (p *promises) give(uploadIndex uint64, hashes []chunk.Hash) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, h := range hashes {
		p.uploadIndexes[h] = max(p.uploadIndexes[h], uploadIndex)
	}
}

func (p *promises) exist() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.uploadIndexes) > 0
}

func (p *promises) knowsBeforeStart() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.beforeStart != 0
}

// highest returns the highest promised upload index. leaderApplied must be an index that the leader
// has confirmed since the start of this node. The first call records it as beforeStart.
func (p *promises) highest(leaderApplied uint64) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.beforeStart == 0 {
		p.beforeStart = leaderApplied
	}
	highest := p.beforeStart
	for _, uploadIndex := range p.uploadIndexes {
		highest = max(highest, uploadIndex)
	}
	return highest
}

// expire forgets the promises that a low-water mark has passed.
func (p *promises) expire(lowWaterMark uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.uploadIndexes, func(_ chunk.Hash, uploadIndex uint64) bool { return uploadIndex < lowWaterMark })
}

// removeUnlessKept removes a file with the given function if the low-water mark has passed all
// promises for it, and reports whether it has called that function.
func (p *promises) removeUnlessKept(h chunk.Hash, lowWaterMark uint64, remove func(chunk.Hash) error) (attempted bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	promised := max(p.beforeStart, p.uploadIndexes[h])
	if p.beforeStart == 0 || promised >= lowWaterMark {
		return false, nil
	}
	return true, remove(h)
}

// needsSweep reports whether the node has unused files to remove, or promises to expire.
func (k *Keeper) needsSweep() bool { return len(k.unused) > 0 || k.promises.exist() }

// sweep removes the files that neither the state nor an upload needs. It returns the last error.
func (k *Keeper) sweep(ctx context.Context) (failure error) {
	k.promises.expire(k.lowWaterMark())
	for hashes := range slices.Chunk(slices.Collect(maps.Keys(k.unused)), hashesPerView) {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		// Ask again, because the state may have changed, and because backups and pins also need
		// files.
		unused, lowWaterMark := k.store.FSM.UnusedChunkFiles(hashes)
		for _, h := range unused {
			attempted, err := k.promises.removeUnlessKept(h, lowWaterMark, k.dir.Remove)
			if attempted {
				delete(k.unused, h) // after an error, the next survey finds the file again
			}
			if err != nil {
				failure = err
			}
		}
	}
	if len(k.unused) == 0 {
		k.unused = map[chunk.Hash]struct{}{} // a new map, because an empty one keeps its memory
	}
	return failure
}

func (k *Keeper) lowWaterMark() (lowWaterMark uint64) {
	k.store.FSM.View(func(s *scheduler.State) { lowWaterMark = s.UploadLowWaterMark() })
	return lowWaterMark
}

// requestLowWaterMark asks the leader to raise the low-water mark above the promises of this node,
// and waits until the node has applied that.
func (k *Keeper) requestLowWaterMark(ctx context.Context) error {
	const steps = 3 // get the leader's index, ask the leader, and apply its command
	ctx, cancel := context.WithTimeout(ctx, steps*peers.Timeout)
	defer cancel()
	applied := k.peers.LeaderApplied(ctx, &k.store.Store)
	if applied == 0 {
		return errors.New("there is no leader")
	}
	if uploadIndex := k.promises.highest(applied); uploadIndex >= k.lowWaterMark() {
		if k.store.Leads() {
			return k.raiseLowWaterMark(ctx, uploadIndex)
		}
		conn, err := k.peers.Conn(peers.Leader(&k.store.Store))
		if err != nil {
			return err
		}
		reply, err := api.NewCopiesClient(conn).Fence(ctx, &api.FenceRequest{Ticket: uploadIndex})
		if err != nil {
			return err
		}
		applied = reply.Applied
	}
	return k.store.FSM.WaitApplied(ctx, applied)
}

// raiseLowWaterMark raises the low-water mark above an upload index, as far as the running uploads
// of this leader allow.
func (k *Keeper) raiseLowWaterMark(ctx context.Context, uploadIndex uint64) error {
	// The mark can rise only to the applied index, which may equal uploadIndex. The first command
	// then merely advances the applied index, and a second command raises the mark above
	// uploadIndex.
	for range 2 {
		below := k.uploads.lowestUploadIndex(k.store.FSM.Applied)
		lowWaterMark := k.lowWaterMark()
		highEnough := lowWaterMark > uploadIndex
		canRise := lowWaterMark < below
		if highEnough || !canRise {
			return nil
		}
		if err := k.store.Commit(ctx, &record.FenceUploads{Below: below}); err != nil {
			return err
		}
	}
	return nil
}
