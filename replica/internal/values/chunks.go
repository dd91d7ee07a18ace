package values

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"farm/api"
	"farm/internal/base/sys/failpoint"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/work/wording"
	"farm/replica/internal/errs"
	"farm/scheduler"
)

// chunksPerRead is the number of chunks that are read before the state is unlocked.
const chunksPerRead = 8

// CommitChunks commits chunks, at most UploadWindow bytes at a time to the log and as many to files, and waits until
// all are committed. This node leads, or led a moment ago. A *transfer.RefusedError is final.
// After other errors, some of the chunks may be committed.
func (n *Values) CommitChunks(ctx context.Context, owner string, parts []chunk.Chunk) error {
	g, each := errgroup.WithContext(ctx)
	inLog, messages := divideChunks(parts)
	if n.store.InMemory {
		inLog, messages = parts, nil
	}
	for _, files := range messages {
		g.Go(func() error { return n.commitFiles(each, owner, files) })
	}
	for _, p := range inLog {
		if err := n.uploadWindow.Acquire(each, int64(len(p.Bytes))); err != nil {
			break
		}
		g.Go(func() error {
			defer n.uploadWindow.Release(int64(len(p.Bytes)))
			return n.commitUpload(each, &scheduler.Upload{Owner: owner, Hash: p.Hash, Bytes: p.Bytes})
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	failpoint.Here("upload.kept")
	return ctx.Err()
}

func (n *Values) commitUpload(ctx context.Context, u *scheduler.Upload) error {
	failpoint.Here("upload.before-propose")
	r, err := n.store.ProposeWhileOverloaded(ctx, u)
	if err != nil {
		return err
	}
	return uploadError(r)
}

// uploadError returns the error for the result of an upload, or nil if the farm has the chunk.
func uploadError(r scheduler.Result) error {
	switch {
	case r.Code == scheduler.OK, r.Code == scheduler.Duplicate:
		return nil
	case r.Code == scheduler.Stale:
		return errFenced
	case r.Full:
		return &transfer.RefusedError{Err: wording.UploadsFull(r.Detail)}
	case r.Code == scheduler.Limit:
		return errs.Final(api.Code_LIMIT, "%s", r.Detail)
	}
	return errs.Final(api.Code_INVALID, "%s", r.Detail)
}

// ReadChunks passes chunks of this node's state to have in their order, or nil for a missing chunk. It reads
// only a few at a time, so that log entries need not wait long. The error is errs.ErrUnreachable or transfer.Lost.
func (n *Values) ReadChunks(ctx context.Context, hashes []chunk.Hash, have func(chunk.Hash, []byte)) (err error) {
	for some := range slices.Chunk(hashes, chunksPerRead) {
		var found [chunksPerRead][]byte
		var inFile [chunksPerRead]bool
		n.store.FSM.View(func(*scheduler.State) {
			for i, h := range some {
				found[i] = n.store.FSM.Part(h)
				inFile[i] = found[i] == nil && n.store.FSM.InChunkFile(h)
			}
		})
		for i, h := range some {
			if inFile[i] {
				if found[i], err = n.copies.ReadOrLost(ctx, h); err != nil {
					return err
				}
			}
			have(h, found[i])
		}
	}
	return nil
}

// Offer returns the hashes whose chunks the farm needs. It first extends the leases that end soon, so that
// their chunks need not travel again. It returns the same errors as CommitChunks.
func (n *Values) Offer(ctx context.Context, hashes []chunk.Hash) ([]chunk.Hash, error) {
	needed, renewable := n.needed(ctx, hashes)
	if len(renewable) == 0 {
		return needed, nil
	}
	if err := n.CommitChunks(ctx, "", renewable); err != nil {
		return nil, err
	}
	needed, _ = n.needed(ctx, needed)
	return needed, nil
}

// needed returns the chunks that are missing, lost or expire soon. renewable has the latter again, without bytes.
func (n *Values) needed(ctx context.Context, hashes []chunk.Hash) (needed []chunk.Hash, renewable []chunk.Chunk) {
	var known []chunk.Hash
	n.store.FSM.View(func(s *scheduler.State) {
		for _, h := range hashes {
			if !s.Needed(h) {
				known = append(known, h)
				continue
			}
			needed = append(needed, h)
			if s.Renewable(h) {
				renewable = append(renewable, chunk.Chunk{Hash: h})
			}
		}
	})
	return append(needed, n.copies.Wanted(ctx, known)...), renewable
}

// LostUsers is copies.Keeper.LostUsers.
func (n *Values) LostUsers() []string { return n.copies.LostUsers(n.ctx) }

// FindChunks returns the first chunks, about as many as fit into a message. A missing chunk is nil.
// The error is that of ReadChunks.
func (n *Values) FindChunks(ctx context.Context, hashes []chunk.Hash) (found [][]byte, err error) {
	for size := 0; len(hashes) > 0 && size < transfer.MessageBytes && err == nil; {
		k := min(len(hashes), chunksPerRead)
		err = n.ReadChunks(ctx, hashes[:k], func(_ chunk.Hash, b []byte) {
			size += len(b)
			found = append(found, b)
		})
		hashes = hashes[k:]
	}
	if len(found) > 0 && transfer.IsLost(err) { // the caller gets the error when it asks for the rest
		return found, nil
	}
	return found, err
}
