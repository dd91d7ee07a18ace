package copies

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"farm/internal/api"
	"farm/internal/base/failpoint"
	"farm/internal/base/net/slowlink"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/replica/internal/consensus"
	"farm/replica/internal/errs"
	"farm/replica/internal/logtypes"
	"farm/replica/internal/peers"
)

const (
	// uploadWindow limits the bytes that the leader stores at the same time.
	uploadWindow = 3 * transfer.MaxMessageBytes
	// memberWindow limits the bytes that are on their way to one member. A slow member misses
	// further chunks, and fetches them later.
	memberWindow = 2 * uploadWindow
	// transferTime limits a call that carries chunks, besides the time that a slow link needs.
	transferTime = 10 * time.Second
)

// errDeposed ends an upload or a change of the voters on a node that does not lead.
var errDeposed = errors.New("this node is not the leader")

// uploads is the leader's memory of running uploads.
type uploads struct {
	mu            sync.Mutex
	uploadIndexes map[uint64]int                 // number of uploads with each upload index
	windows       map[string]*semaphore.Weighted // limits the bytes on their way to each member, by its ID
}

// upload is one message of chunks on its way to the nodes.
type upload struct {
	chunks      []chunk.Chunk
	hashes      []chunk.Hash
	size        int // of all chunks, in bytes
	uploadIndex uint64
	members     []logtypes.Server // at the beginning of the upload
	written     chan struct{}     // closed when this node has tried to store the chunks
	localErr    error             // result of that try; valid once written is closed
}

// Upload stores the chunks of one message on a majority of the voters. Then it calls commit, which
// must propose them with the upload index, and wait for the results. This node must lead. Another
// try can succeed after any error that does not come from the callback.
func (k *Keeper) Upload(ctx context.Context, chunks []chunk.Chunk, commit func(uploadIndex uint64) error) error {
	u := &upload{chunks: chunks, written: make(chan struct{})}
	u.hashes, u.size = hashesOf(chunks)
	weight := int64(min(u.size, uploadWindow))
	if err := k.window.Acquire(ctx, weight); err != nil {
		return err
	}
	defer k.window.Release(weight)

	// The upload index and the members must be from one term of this leader. Every later change of
	// the voters raises the low-water mark above that upload index.
	term, leads := k.store.Raft.IsLeader()
	u.uploadIndex = k.uploads.begin(k.store.FSM.Applied)
	defer k.uploads.end(u.uploadIndex)
	u.members = k.store.Raft.Servers()
	if !leads || !k.leadsIn(term) {
		return errDeposed
	}
	if err := k.replicate(ctx, u); err != nil {
		return err
	}
	failpoint.At("upload.stored", k.store.ID)
	return commit(u.uploadIndex)
}

func (k *Keeper) leadsIn(term uint64) bool {
	currentTerm, leads := k.store.Raft.IsLeader()
	return leads && currentTerm == term
}

// begin registers a new upload, and returns its upload index. It reads the applied index under the
// lock, so that lowestUploadIndex cannot miss the upload.
func (u *uploads) begin(applied func() uint64) uint64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	uploadIndex := applied()
	u.uploadIndexes[uploadIndex]++
	return uploadIndex
}

func (u *uploads) end(uploadIndex uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.uploadIndexes[uploadIndex]--
	if u.uploadIndexes[uploadIndex] == 0 {
		delete(u.uploadIndexes, uploadIndex)
	}
}

// lowestUploadIndex returns the lowest upload index that a running or later upload can have.
func (u *uploads) lowestUploadIndex(applied func() uint64) uint64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	lowest := applied()
	for uploadIndex := range u.uploadIndexes {
		lowest = min(lowest, uploadIndex)
	}
	return lowest
}

// windowOf returns the window of a member, and forgets those of former members when it adds a
// window.
func (u *uploads) windowOf(id string, members []logtypes.Server) *semaphore.Weighted {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.windows[id] == nil {
		maps.DeleteFunc(u.windows, func(id string, _ *semaphore.Weighted) bool {
			return indexOfMember(members, id) < 0
		})
		u.windows[id] = semaphore.NewWeighted(memberWindow)
	}
	return u.windows[id]
}

// storeResult is the result of storing an upload on one member.
type storeResult struct {
	member logtypes.Server
	err    error
}

// replicate stores an upload on all members, and returns as soon as a majority of the voters has
// it.
func (k *Keeper) replicate(ctx context.Context, u *upload) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan storeResult, len(u.members))
	for _, member := range u.members {
		if member.ID != k.store.ID {
			k.life.Go(func() { results <- storeResult{member, k.storeOn(ctx, member, u)} })
		}
	}
	u.localErr = k.storeLocally(u.uploadIndex, u.chunks)
	close(u.written)
	if i := indexOfMember(u.members, k.store.ID); i >= 0 {
		results <- storeResult{u.members[i], u.localErr}
	}
	err := k.awaitMajority(ctx, u.members, results)
	if err == nil {
		k.unwritable.Store(u.localErr != nil)
	}
	return err
}

// The two ways in which send passes chunks to a member.
const (
	sendLinks = true
	sendBytes = false
)

// storeOn stores an upload on another member. A node of the same local farm links the files, once
// this node has written them. If that fails, it gets the bytes like any other node.
func (k *Keeper) storeOn(ctx context.Context, member logtypes.Server, u *upload) error {
	if k.siblingChunks(member.ID) != nil {
		<-u.written
		if u.localErr == nil && k.send(ctx, member, u, sendLinks) == nil {
			return nil
		}
	}
	return k.send(ctx, member, u, sendBytes)
}

// awaitMajority reads the results of the members until a majority of the voters has succeeded, or
// no longer can.
func (k *Keeper) awaitMajority(ctx context.Context, members []logtypes.Server, results <-chan storeResult) error {
	voters := len(votersOf(members))
	deposed := k.store.Deposed()
	var failures []string
	stored := 0
	for stored < majorityOf(voters) {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-deposed:
			return errDeposed
		case result := <-results:
			switch {
			case result.member.Voter && result.err == nil:
				stored++
			case result.member.Voter:
				failures = append(failures, fmt.Sprintf("node %s: %s", result.member.ID, errs.Reason(result.err)))
			}
		}
		if voters-len(failures) < majorityOf(voters) {
			return fmt.Errorf("too few nodes could store the data: %s", strings.Join(failures, "; "))
		}
	}
	return nil
}

func votersOf(members []logtypes.Server) []logtypes.Server {
	return slices.DeleteFunc(slices.Clone(members), func(s logtypes.Server) bool { return !s.Voter })
}

func majorityOf(voters int) int { return voters/2 + 1 }

// send asks another member to store an upload. If asLinks is true, it sends no bytes, and the
// member links this node's files. ctx limits only the wait for the member's window: a call that has
// begun continues after the majority has answered.
func (k *Keeper) send(ctx context.Context, to logtypes.Server, u *upload, asLinks bool) error {
	window := k.uploads.windowOf(to.ID, u.members)
	weight := int64(min(u.size, memberWindow))
	if !window.TryAcquire(weight) { // take a free window even if ctx has ended
		if err := window.Acquire(ctx, weight); err != nil {
			return err
		}
	}
	defer window.Release(weight)
	_, _, instance := consensus.SplitAddress(to.Address)
	req := &api.StoreCopies{Node: to.ID, Instance: instance, Ticket: u.uploadIndex, Hashes: chunk.Hashes(u.hashes)}
	conn, err := k.bulk.Conn(peers.Member(to))
	if err != nil {
		return err
	}
	if asLinks {
		req.LinkFrom = k.store.ID
	} else {
		req.Parts, err = k.bytesOf(u)
		if err != nil {
			return err
		}
	}
	callCtx, cancel := context.WithTimeout(k.life.Ctx, transferTime+slowlink.Allowance(memberWindow))
	defer cancel()
	_, err = api.NewCopiesClient(conn).Store(callCtx, req, transfer.WithoutCopies())
	return err
}

// bytesOf returns the bytes of the chunks of an upload. A chunk that a local sender has staged (see
// local.go) is not in memory, so bytesOf reads it from the file of this node.
func (k *Keeper) bytesOf(u *upload) (parts [][]byte, err error) {
	for _, c := range u.chunks {
		if c.Staged != "" {
			<-u.written
			if c.Bytes, err = k.dir.ReadWithChecksum(c.Hash); err != nil {
				return nil, err
			}
		}
		parts = append(parts, c.Bytes)
	}
	return parts, nil
}

// storeLocally stores chunks on this node, and promises to keep them for an upload.
func (k *Keeper) storeLocally(uploadIndex uint64, chunks []chunk.Chunk) error {
	hashes, size := hashesOf(chunks)
	k.promises.give(uploadIndex, hashes)
	return k.addFiles(hashes, size, func() error { return k.dir.Write(chunks) })
}
