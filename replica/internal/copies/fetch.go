package copies

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"farm/internal/api"
	"farm/internal/base/net/slowlink"
	"farm/internal/chunk"
	"farm/internal/chunk/chunkdir"
	"farm/internal/chunk/transfer"
	"farm/replica/internal/background"
	"farm/replica/internal/errs"
	"farm/replica/internal/logtypes"
	"farm/replica/internal/peers"
)

const (
	// fetchDelay is the time for which a node expects that a new chunk is still on its way from the
	// leader.
	fetchDelay = 500 * time.Millisecond
	// fetchRetry is the time after which a node tries again to get a chunk.
	fetchRetry = 3 * time.Second
	// repairTime is the time after which a node interrupts fetching, to examine and remove files.
	repairTime = 2 * time.Second
	// chunksPerRepair is the number of fetched chunks that a node holds in memory: at most 32 MiB.
	chunksPerRepair = 16
)

// Read returns a chunk that is stored in a file, from another node if necessary. It returns nil if
// no member has it. The error is errs.ErrUnreachable. Read implements fsm.ChunkKeeper.
func (k *Keeper) Read(ctx context.Context, h chunk.Hash) ([]byte, error) {
	b, shortage := k.readOwn(h)
	if b != nil {
		return b, nil
	}
	found, _, err := k.fetch(ctx, []chunk.Hash{h})
	if len(found) == 0 {
		return nil, cmp.Or(shortage, err)
	}
	return found[0].Bytes, nil
}

// readOwn returns a chunk from the file of this node. If that fails, it records the chunk for the
// inventory and returns nil. The error is errs.ErrUnreachable if the node is short of file
// descriptors or memory, because the file can then be intact.
func (k *Keeper) readOwn(h chunk.Hash) ([]byte, error) {
	b, err := k.readFile(h, k.dir.ReadWithChecksum)
	if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM) {
		return nil, fmt.Errorf("%w, or cannot read it now: %w", errs.ErrUnreachable, err)
	}
	if err != nil {
		k.inventory.hint(true, h) // true: the file may be damaged
	}
	return b, nil
}

// readFile reads the file of a chunk, and marks it if it is damaged. A local farm lives for only
// one command, so the inventory alone would forget the damage before the user can send the data
// again.
func (k *Keeper) readFile(h chunk.Hash, read func(chunk.Hash) ([]byte, error)) ([]byte, error) {
	b, err := read(h)
	if errors.Is(err, chunkdir.ErrDamaged) {
		k.dir.MarkDamaged(h)
	}
	return b, err
}

// fetch asks the other members for chunks, and returns those that it got and the missing ones. If
// some are missing and a member did not answer, the error is errs.ErrUnreachable.
func (k *Keeper) fetch(ctx context.Context, hashes []chunk.Hash) (found []chunk.Chunk, rest []chunk.Hash, err error) {
	rest = slices.Clone(hashes)
	for _, s := range k.sources() {
		got := map[chunk.Hash]bool{}
		failure := k.fetchFrom(ctx, s, rest, func(h chunk.Hash, b []byte) {
			got[h] = true
			found = append(found, chunk.Chunk{Hash: h, Bytes: b})
		})
		if failure != nil {
			err = fmt.Errorf("%w, and node %s did not send it: %s", errs.ErrUnreachable, s.ID, errs.Reason(failure))
		}
		if len(got) > 0 {
			k.source.Store(s.ID)
		}
		rest = slices.DeleteFunc(rest, func(h chunk.Hash) bool { return got[h] })
		if len(rest) == 0 {
			return found, nil, nil
		}
	}
	return found, rest, err
}

// sources returns the other members. The one that has last sent a chunk comes first, and otherwise
// the leader comes last, because it sends the most.
func (k *Keeper) sources() []logtypes.Server {
	list := slices.DeleteFunc(k.store.Raft.Servers(), func(s logtypes.Server) bool { return s.ID == k.store.ID })
	leader, _, _ := k.store.Raft.Leader()
	if i := slices.IndexFunc(list, func(s logtypes.Server) bool { return s.ID == leader }); i >= 0 {
		list[len(list)-1], list[i] = list[i], list[len(list)-1]
	}
	last, _ := k.source.Load().(string)
	if i := slices.IndexFunc(list, func(s logtypes.Server) bool { return s.ID == last }); i > 0 {
		list[0], list[i] = list[i], list[0]
	}
	return list
}

// fetchFrom downloads those of the chunks that a member has, checks their hashes, and passes each
// one to the callback.
func (k *Keeper) fetchFrom(ctx context.Context, s logtypes.Server, hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
	if _, err := k.peers.Info(ctx, peers.Member(s)); err != nil { // a frozen node would cost the whole time of a transfer
		return err
	}
	conn, err := k.bulk.Conn(peers.Member(s))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, transferTime+slowlink.Allowance(k.sizeOf(hashes)+memberWindow))
	defer cancel()
	return transfer.DownloadWith(ctx, api.NewCopiesClient(conn).Fetch, hashes, have)
}

// sizeOf returns the total size of some chunks that the state has in files.
func (k *Keeper) sizeOf(hashes []chunk.Hash) (total int) {
	for _, size := range k.fileSizes(hashes) {
		total += int(size)
	}
	return total
}

// repair gets the chunks that this node lacks, for at most about repairTime.
func (k *Keeper) repair(ctx context.Context) (failure error) {
	end := time.Now().Add(repairTime)
	for hashes := range slices.Chunk(k.inventory.due(), chunksPerRepair) {
		if ctx.Err() != nil || time.Now().After(end) {
			break
		}
		lost, err := k.repairSome(ctx, hashes)
		if err != nil {
			failure = err
		}
		k.inventory.postpone(hashes, lost)
	}
	return failure
}

// repairSome stores chunks from other nodes, and returns those that it has not found.
func (k *Keeper) repairSome(ctx context.Context, hashes []chunk.Hash) (lost []chunk.Hash, err error) {
	hashes = k.linkFromSiblings(hashes)
	if len(hashes) == 0 {
		return nil, nil
	}
	if err := k.folder.CheckSpaceForChunks(k.sizeOf(hashes)); err != nil {
		return nil, err
	}
	found, lost, err := k.fetch(ctx, hashes)
	if len(found) == 0 {
		return lost, err
	}
	fetched, size := hashesOf(found)
	return lost, errors.Join(err, k.write(fetched, size, func() error { return k.dir.Write(found) }))
}

// due returns the lacking chunks that the node should try to get now.
func (v *inventory) due() (hashes []chunk.Hash) {
	v.mu.Lock()
	defer v.mu.Unlock()
	now := time.Now()
	v.oldest = time.Time{}
	for h, l := range v.lacking {
		if v.oldest.IsZero() || l.since.Before(v.oldest) {
			v.oldest = l.since
		}
		if !l.fetchAt.After(now) {
			hashes = append(hashes, h)
		}
	}
	return hashes
}

// postpone records an attempt to get chunks. Those that have arrived leave the inventory when they
// are examined.
func (v *inventory) postpone(hashes, lost []chunk.Hash) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, h := range hashes {
		if l, known := v.lacking[h]; known {
			l.fetchAt, l.sought = time.Now().Add(fetchRetry), slices.Contains(lost, h)
			v.lacking[h] = l
		}
	}
	if len(lost) > 0 {
		background.Signal(v.notFound)
	}
}
