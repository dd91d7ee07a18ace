package replica

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"farm/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/failpoint"
	"farm/scheduler"
)

const (
	// UploadWindow limits the bytes of chunks that are committed to the log at the same time.
	// Further chunks wait, so that short tasks do not wait behind large values.
	UploadWindow = 8 << 20
	// chunksPerRead is the number of chunks that are read before the state is unlocked.
	chunksPerRead = 8
)

// Offer implements api.PartsServer. It returns the offered hashes whose chunks the farm needs.
func (n *service) Offer(ctx context.Context, q *api.OfferParts) (*api.PartsNeeded, error) {
	hashes, fault := parseHashes(q.GetHashes())
	if fault != nil {
		return &api.PartsNeeded{Error: fault}, nil
	}
	if !n.leads() {
		c, fault := n.leaderChunks(q.Forwarded)
		if fault != nil {
			return &api.PartsNeeded{Error: fault}, nil
		}
		return c.Offer(ctx, &api.OfferParts{Hashes: q.Hashes, Forwarded: true})
	}
	var needed []chunk.Hash
	n.fsm.View(func(s *scheduler.State) {
		for _, h := range hashes {
			if s.Needed(h) {
				needed = append(needed, h)
			}
		}
	})
	return &api.PartsNeeded{Hashes: chunk.Hashes(needed)}, nil
}

// Put implements api.PartsServer. It commits chunks to the log.
func (n *service) Put(ctx context.Context, q *api.PutParts) (*api.PartsKept, error) {
	if !n.leads() {
		c, fault := n.leaderChunks(q.Forwarded)
		if fault != nil {
			return &api.PartsKept{Error: fault}, nil
		}
		return c.Put(ctx, &api.PutParts{Owner: q.Owner, Parts: q.Parts, Forwarded: true})
	}
	if len(q.Parts) > transfer.MaxChunks {
		return &api.PartsKept{Error: apiError(api.Code_LIMIT, "a message can have at most %d chunks", transfer.MaxChunks)}, nil
	}
	parts := make([]chunk.Chunk, len(q.Parts))
	for i, b := range q.Parts {
		parts[i] = chunk.Chunk{Hash: chunk.HashOf(b), Bytes: b}
	}
	return &api.PartsKept{Error: toAPIError(n.commitChunks(ctx, q.Owner, parts))}, nil
}

// Get implements api.PartsServer. It returns chunks from this node, or from the leader if this
// node lacks one.
func (n *service) Get(ctx context.Context, q *api.GetParts) (*api.PartsFound, error) {
	hashes, fault := parseHashes(q.GetHashes())
	if fault != nil {
		return &api.PartsFound{Error: fault}, nil
	}
	r := &api.PartsFound{}
	size, missing := 0, false
	for len(hashes) > 0 && size < transfer.MessageBytes {
		k := min(len(hashes), chunksPerRead)
		n.fsm.View(func(*scheduler.State) {
			for _, h := range hashes[:k] {
				b := n.fsm.Part(h)
				missing = missing || b == nil
				size += len(b)
				r.Parts = append(r.Parts, b)
			}
		})
		hashes = hashes[k:]
	}
	if !missing || n.leads() || q.Forwarded {
		return r, nil
	}
	c, fault := n.leaderChunks(false) // this node may be behind the leader
	if fault != nil {
		return &api.PartsFound{Error: fault}, nil
	}
	return c.Get(ctx, &api.GetParts{Hashes: q.Hashes, Forwarded: true})
}

func apiError(code api.Code, format string, args ...any) *api.Error {
	return &api.Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// toAPIError converts an error of commitChunks for a reply.
func toAPIError(err error) *api.Error {
	var r *transfer.RefusedError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &r):
		return r.Err
	}
	return apiError(api.Code_UNAVAILABLE, "%v", err)
}

func parseHashes(b []byte) ([]chunk.Hash, *api.Error) {
	hashes, err := chunk.ParseHashes(b)
	switch {
	case err != nil:
		return nil, apiError(api.Code_INVALID, "%v", err)
	case len(hashes) > transfer.MaxHashes:
		return nil, apiError(api.Code_LIMIT, "the request names %d chunks, the limit is %d", len(hashes), transfer.MaxHashes)
	}
	return hashes, nil
}

// leaderChunks returns a client for the chunks of the leader. It fails if another node has
// already forwarded the request, so that no request travels in circles.
func (n *service) leaderChunks(forwarded bool) (api.PartsClient, *api.Error) {
	addr := n.leaderAPI()
	if forwarded || addr == "" || addr == n.apiAddr && !n.leads() {
		return nil, apiError(api.Code_UNAVAILABLE, "node %s is not the leader and knows no leader", n.id)
	}
	conn, err := n.peers.conn(addr)
	if err != nil {
		return nil, apiError(api.Code_UNAVAILABLE, "%v", err)
	}
	return api.NewPartsClient(conn), nil
}

// commitChunks commits chunks to the log, at most UploadWindow bytes at a time, and waits until
// all are committed. This node leads, or led a moment ago. A *transfer.RefusedError is final.
// After other errors, some of the chunks may be committed.
func (n *service) commitChunks(ctx context.Context, owner string, parts []chunk.Chunk) error {
	g, each := errgroup.WithContext(ctx)
	for _, p := range parts {
		if err := n.uploadWindow.Acquire(each, int64(len(p.Bytes))); err != nil {
			break
		}
		g.Go(func() error {
			defer n.uploadWindow.Release(int64(len(p.Bytes)))
			failpoint.Here("upload.before-propose")
			r, err := n.proposeWhileOverloaded(each, &scheduler.Upload{Owner: owner, Hash: p.Hash, Bytes: p.Bytes})
			switch {
			case err != nil:
				return err
			case r.Code == scheduler.Limit:
				return &transfer.RefusedError{Err: apiError(api.Code_LIMIT, "%s", r.Detail)}
			case r.Code != scheduler.OK && r.Code != scheduler.Duplicate:
				return &transfer.RefusedError{Err: apiError(api.Code_INVALID, "%s", r.Detail)}
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	failpoint.Here("upload.kept")
	return ctx.Err()
}

// workerChunks gives the node's worker access to the chunks of the farm.
type workerChunks struct{ n *service }

// Put implements worker.Parts.
func (p workerChunks) Put(ctx context.Context, owner string, parts []chunk.Chunk) error {
	c, fault := p.n.leaderChunks(false)
	if fault != nil {
		return &transfer.RefusedError{Err: fault}
	}
	return transfer.Upload(ctx, c, owner, parts)
}

// Get implements worker.Parts. It asks the leader only for chunks that this node lacks.
func (p workerChunks) Get(ctx context.Context, hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
	var missing []chunk.Hash
	p.n.readChunks(hashes, func(h chunk.Hash, b []byte) {
		if b == nil {
			missing = append(missing, h)
		} else {
			have(h, b)
		}
	})
	if len(missing) == 0 {
		return nil
	}
	c, fault := p.n.leaderChunks(false)
	if fault != nil {
		return &transfer.RefusedError{Err: fault}
	}
	return transfer.Download(ctx, c, missing, have)
}

// readChunks passes chunks of this node's state to have, or nil for a missing chunk. It reads
// only a few at a time, so that log entries need not wait long.
func (n *service) readChunks(hashes []chunk.Hash, have func(chunk.Hash, []byte)) {
	for len(hashes) > 0 {
		k := min(len(hashes), chunksPerRead)
		n.fsm.View(func(*scheduler.State) {
			for _, h := range hashes[:k] {
				have(h, n.fsm.Part(h))
			}
		})
		hashes = hashes[k:]
	}
}
