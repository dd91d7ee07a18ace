package values

import (
	"cmp"
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"farm/internal/api"
	"farm/internal/base/failpoint"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/work/warning"
	"farm/replica/internal/errs"
	"farm/scheduler"
	"farm/scheduler/record"
)

// chunksPerRead is the number of chunks that are read before the state is unlocked.
const chunksPerRead = 8

// CommitChunks commits chunks, and waits until all are committed. A chunk without bytes only renews
// the lease of a stored chunk. owner is the uploading worker, or empty. This node must lead, or
// have led a moment ago. A *transfer.RefusedError is final. After other errors, some of the chunks
// may be committed.
func (v *Values) CommitChunks(ctx context.Context, owner string, chunks []chunk.Chunk) error {
	g, groupCtx := errgroup.WithContext(ctx)
	for _, message := range transfer.Messages(chunks) {
		g.Go(func() error { return v.commitMessage(groupCtx, owner, message) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	failpoint.Here("upload.kept")
	return ctx.Err()
}

// commitUploads commits the uploads of one message. The log gets at most store.UploadWindow bytes
// at a time.
func (v *Values) commitUploads(ctx context.Context, uploads []*record.Upload) error {
	var size int64
	for _, u := range uploads {
		size += int64(len(u.Bytes))
	}
	if err := v.uploadWindow.Acquire(ctx, size); err != nil {
		return err
	}
	defer v.uploadWindow.Release(size)
	failpoint.Here("upload.before-propose")
	results, err := v.store.ProposeUploads(ctx, uploads)
	for _, r := range results {
		err = cmp.Or(err, uploadError(r))
	}
	return err
}

// uploadError returns the error for the result of an upload, or nil if the farm has the chunk.
func uploadError(r record.Result) error {
	switch {
	case r.Code == record.OK, r.Code == record.Duplicate:
		return nil
	case r.Code == record.Stale: // the nodes may have removed the file before its commit
		return errNodesChanged
	case r.Full:
		return &transfer.RefusedError{Err: warning.UploadsFull(r.Detail)}
	case r.Code == record.Limit:
		return errs.Final(api.Code_LIMIT, "%s", r.Detail)
	}
	return errs.Final(api.Code_INVALID, "%s", r.Detail)
}

// ReadChunks calls visit for each hash in order, with the chunk's bytes, or with nil for a missing
// chunk. It reads only a few at a time, so that log entries need not wait long. The error is
// errs.ErrUnreachable or transfer.Lost.
func (v *Values) ReadChunks(ctx context.Context, hashes []chunk.Hash, visit func(chunk.Hash, []byte)) error {
	return v.readWhile(ctx, hashes, func(h chunk.Hash, b []byte) bool {
		visit(h, b)
		return true
	})
}

// readWhile is like ReadChunks, but stops when visit returns false.
func (v *Values) readWhile(ctx context.Context, hashes []chunk.Hash, visit func(chunk.Hash, []byte) bool) (err error) {
	for batch := range slices.Chunk(hashes, chunksPerRead) {
		var inState [chunksPerRead][]byte
		var inFile [chunksPerRead]bool
		v.store.FSM.View(func(*scheduler.State) {
			for i, h := range batch {
				inState[i] = v.store.FSM.Part(h)
				inFile[i] = inState[i] == nil && v.store.FSM.InChunkFile(h)
			}
		})
		for i, h := range batch {
			b := inState[i]
			if inFile[i] {
				if b, err = v.files.ReadOrLost(ctx, h); err != nil {
					return err
				}
			}
			if !visit(h, b) {
				return nil
			}
		}
	}
	return nil
}

// Offer returns the hashes whose chunks the caller must upload. It first extends the leases that
// end soon, so that their chunks need not travel again. It returns the same errors as CommitChunks.
func (v *Values) Offer(ctx context.Context, hashes []chunk.Hash) ([]chunk.Hash, error) {
	needed, renewable := v.toUpload(ctx, hashes)
	if len(renewable) == 0 {
		return needed, nil
	}
	if err := v.CommitChunks(ctx, "", renewable); err != nil {
		return nil, err
	}
	needed, _ = v.toUpload(ctx, needed)
	return needed, nil
}

// toUpload returns the hashes of the chunks that are missing or lost, or whose leases end soon. The
// chunks whose leases can still be extended are also in renewable, without bytes, for CommitChunks.
func (v *Values) toUpload(ctx context.Context, hashes []chunk.Hash) (needed []chunk.Hash, renewable []chunk.Chunk) {
	var known []chunk.Hash // the state has these chunks, but their files can be lost
	v.store.FSM.View(func(s *scheduler.State) {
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
	return append(needed, v.files.Wanted(ctx, known)...), renewable
}

// LostUsers names the first jobs, tasks, namespaces and schedules that need a chunk which this node
// lacks.
func (v *Values) LostUsers() []string { return v.files.LostUsers(v.ctx) }

// FindChunks returns the first chunks, about as many as fit into a message. A missing chunk is nil.
// It returns the same errors as ReadChunks.
func (v *Values) FindChunks(ctx context.Context, hashes []chunk.Hash) (found [][]byte, err error) {
	size := 0
	err = v.readWhile(ctx, hashes, func(_ chunk.Hash, b []byte) bool {
		size += len(b)
		found = append(found, b)
		return size < transfer.MessageBytes
	})
	if len(found) > 0 && transfer.IsLost(err) { // the caller gets the error when it asks for the rest
		return found, nil
	}
	return found, err
}
