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

// A node gets the chunks that it lacks from the other members, in two ways. Read fetches one chunk
// for a caller that needs it now, and does not store it. repair runs in the background, and stores
// the chunks that the inventory lists as lacking.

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
	b, localErr := k.readLocal(h)
	if b != nil {
		return b, nil
	}
	found, _, fetchErr := k.fetch(ctx, []chunk.Hash{h})
	if len(found) == 0 {
		return nil, cmp.Or(localErr, fetchErr)
	}
	return found[0].Bytes, nil
}

// readLocal returns a chunk from the file of this node. If the file is missing or damaged, it asks
// the inventory to examine the chunk, and returns nil without an error. The error is
// errs.ErrUnreachable if the node is short of file descriptors or memory, because the file can then
// be intact.
func (k *Keeper) readLocal(h chunk.Hash) ([]byte, error) {
	b, err := k.readFile(h, k.dir.ReadWithChecksum)
	if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM) {
		return nil, fmt.Errorf("%w, or cannot read it now: %w", errs.ErrUnreachable, err)
	}
	if err != nil {
		k.inventory.hintDamage(h)
	}
	return b, nil
}

// readFile reads the file of a chunk with the given method of chunkdir.Dir, and leaves a mark on
// disk if the file is damaged. A local farm can live for only one command, so the inventory alone
// would forget the damage before the user can send the data again.
func (k *Keeper) readFile(h chunk.Hash, read func(chunk.Hash) ([]byte, error)) ([]byte, error) {
	b, err := read(h)
	if errors.Is(err, chunkdir.ErrDamaged) {
		k.dir.MarkDamaged(h)
	}
	return b, err
}

// fetch asks the other members for chunks, and returns those that it got and the missing ones. If
// some are missing and a member did not answer, the error is errs.ErrUnreachable.
func (k *Keeper) fetch(ctx context.Context, hashes []chunk.Hash) (found []chunk.Chunk, missing []chunk.Hash, err error) {
	missing = slices.Clone(hashes)
	for _, member := range k.otherMembers() {
		received := map[chunk.Hash]bool{}
		memberErr := k.fetchFrom(ctx, member, missing, func(h chunk.Hash, b []byte) {
			received[h] = true
			found = append(found, chunk.Chunk{Hash: h, Bytes: b})
		})
		if memberErr != nil {
			err = fmt.Errorf("%w, and node %s did not send it: %s", errs.ErrUnreachable, member.ID, errs.Reason(memberErr))
		}
		if len(received) > 0 {
			k.lastSource.Store(member.ID)
		}
		missing = slices.DeleteFunc(missing, func(h chunk.Hash) bool { return received[h] })
		if len(missing) == 0 {
			return found, nil, nil
		}
	}
	return found, missing, err
}

// otherMembers returns the other members, in the order in which to ask them for chunks. The member
// that has last sent a chunk comes first. Otherwise the leader comes last, because it already sends
// the most data.
func (k *Keeper) otherMembers() []logtypes.Server {
	members := slices.DeleteFunc(k.store.Raft.Servers(), func(s logtypes.Server) bool { return s.ID == k.store.ID })
	leader, _, _ := k.store.Raft.Leader()
	if i := indexOfMember(members, leader); i >= 0 {
		last := len(members) - 1
		members[last], members[i] = members[i], members[last]
	}
	lastSource, _ := k.lastSource.Load().(string)
	if i := indexOfMember(members, lastSource); i > 0 {
		members[0], members[i] = members[i], members[0]
	}
	return members
}

// indexOfMember returns the position of the member with an ID, or -1.
func indexOfMember(members []logtypes.Server, id string) int {
	return slices.IndexFunc(members, func(s logtypes.Server) bool { return s.ID == id })
}

// fetchFrom downloads those of the chunks that a member has, checks their hashes, and passes each
// one to onChunk.
func (k *Keeper) fetchFrom(ctx context.Context, member logtypes.Server, hashes []chunk.Hash, onChunk func(chunk.Hash, []byte)) error {
	// Begin with a quick call, because a frozen node would cost the whole timeout of a transfer.
	if _, err := k.peers.Info(ctx, peers.Member(member)); err != nil {
		return err
	}
	conn, err := k.bulk.Conn(peers.Member(member))
	if err != nil {
		return err
	}
	// Uploads of up to memberWindow bytes can share the link.
	ctx, cancel := context.WithTimeout(ctx, transferTime+slowlink.Allowance(k.totalSize(hashes)+memberWindow))
	defer cancel()
	return transfer.DownloadWith(ctx, api.NewCopiesClient(conn).Fetch, hashes, onChunk)
}

// totalSize returns the total size of some chunks that the state has in files.
func (k *Keeper) totalSize(hashes []chunk.Hash) (total int) {
	for _, size := range k.fileSizes(hashes) {
		total += int(size)
	}
	return total
}

// repair gets the chunks that this node lacks, for at most about repairTime. It returns the last
// error.
func (k *Keeper) repair(ctx context.Context) (failure error) {
	deadline := time.Now().Add(repairTime)
	for hashes := range slices.Chunk(k.inventory.dueForFetch(), chunksPerRepair) {
		if ctx.Err() != nil || time.Now().After(deadline) {
			break
		}
		notFound, err := k.repairBatch(ctx, hashes)
		if err != nil {
			failure = err
		}
		k.inventory.recordFetchAttempt(hashes, notFound)
	}
	return failure
}

// repairBatch stores chunks from other nodes, and returns those that it has not found.
func (k *Keeper) repairBatch(ctx context.Context, hashes []chunk.Hash) (notFound []chunk.Hash, err error) {
	hashes = k.linkFromSiblings(hashes)
	if len(hashes) == 0 {
		return nil, nil
	}
	if err := k.folder.CheckSpaceForChunks(k.totalSize(hashes)); err != nil {
		return nil, err
	}
	found, notFound, err := k.fetch(ctx, hashes)
	if len(found) == 0 {
		return notFound, err
	}
	fetched, size := hashesOf(found)
	return notFound, errors.Join(err, k.addFiles(fetched, size, func() error { return k.dir.Write(found) }))
}

// dueForFetch returns the lacking chunks that the node should try to get now. It also updates
// lackingSince.
func (inv *inventory) dueForFetch() (hashes []chunk.Hash) {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	now := time.Now()
	inv.lackingSince = time.Time{}
	for h, entry := range inv.lacking {
		if inv.lackingSince.IsZero() || entry.since.Before(inv.lackingSince) {
			inv.lackingSince = entry.since
		}
		if !entry.fetchAt.After(now) {
			hashes = append(hashes, h)
		}
	}
	return hashes
}

// recordFetchAttempt records an attempt to get chunks, and delays the next attempt. The chunks that
// have arrived stay in the inventory until they are examined.
func (inv *inventory) recordFetchAttempt(hashes, notFound []chunk.Hash) {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	for _, h := range hashes {
		if entry, known := inv.lacking[h]; known {
			entry.fetchAt = time.Now().Add(fetchRetry)
			entry.searchFailed = slices.Contains(notFound, h)
			inv.lacking[h] = entry
		}
	}
	if len(notFound) > 0 {
		background.Signal(inv.searchFailed)
	}
}
