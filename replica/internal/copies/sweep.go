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
	uploadIndexes map[chunk.Hash]uint64 // the highest upload index for each file; the low-water mark has not passed it
	earlier       uint64                // no upload index from before the start of the node is higher; 0 while that is unknown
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

func (p *promises) knowsEarlier() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.earlier != 0
}

// highest returns the highest upload index that keeps a file. applied must be an index that the
// leader has confirmed since the start of this node.
func (p *promises) highest(applied uint64) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.earlier == 0 {
		p.earlier = applied
	}
	highest := p.earlier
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
func (p *promises) removeUnlessKept(h chunk.Hash, lowWaterMark uint64, remove func(chunk.Hash) error) (bool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.earlier == 0 || max(p.earlier, p.uploadIndexes[h]) >= lowWaterMark {
		return false, nil
	}
	return true, remove(h)
}

// needsSweep reports whether files or promises wait for their end.
func (k *Keeper) needsSweep() bool { return len(k.unused) > 0 || k.promises.exist() }

// sweep removes the files that neither the state nor an upload needs.
func (k *Keeper) sweep(ctx context.Context) (failure error) {
	k.promises.expire(k.lowWaterMark())
	for hashes := range slices.Chunk(slices.Collect(maps.Keys(k.unused)), hashesPerView) {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		unused, lowWaterMark := k.store.FSM.UnusedChunkFiles(hashes)
		for _, h := range unused {
			over, err := k.promises.removeUnlessKept(h, lowWaterMark, k.dir.Remove)
			if over {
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
	ctx, cancel := context.WithTimeout(ctx, 3*peers.Timeout)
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
		r, err := api.NewCopiesClient(conn).Fence(ctx, &api.FenceRequest{Ticket: uploadIndex})
		if err != nil {
			return err
		}
		applied = r.Applied
	}
	return k.store.FSM.WaitApplied(ctx, applied)
}

// raiseLowWaterMark raises the low-water mark above an upload index, as far as the running uploads
// of this leader allow.
func (k *Keeper) raiseLowWaterMark(ctx context.Context, uploadIndex uint64) error {
	// The mark can only rise to the applied index. If uploadIndex equals that index, the first
	// command is needed to advance the log, and only the second one passes uploadIndex.
	for range 2 {
		below := k.uploads.lowestUploadIndex(k.store.FSM.Applied)
		if lowWaterMark := k.lowWaterMark(); lowWaterMark > uploadIndex || lowWaterMark >= below {
			return nil
		}
		if err := k.store.Commit(ctx, &record.FenceUploads{Below: below}); err != nil {
			return err
		}
	}
	return nil
}
