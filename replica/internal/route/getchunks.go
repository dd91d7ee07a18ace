package route

import (
	"context"
	"slices"

	"farm/api"
	"farm/internal/chunk"
	"farm/replica/internal/errs"
)

// Get implements api.PartsServer. Any node returns the chunks that it has. Only a leader reports a chunk
// as missing, after a barrier.
func (n *Router) Get(ctx context.Context, q *api.GetParts) (*api.PartsFound, error) {
	hashes, fault := parseHashes(q.GetHashes())
	if fault != nil {
		return &api.PartsFound{Error: fault}, nil
	}
	worker, err := n.guard.ChunkWorker(ctx)
	if err != nil {
		return nil, err
	}
	own := func() (*api.PartsFound, error) { return n.findChunks(ctx, worker, hashes), nil }
	if worker != "" || q.Forwarded || n.store.Leads() {
		return confirmMissing(own, func() error { return n.store.Barrier(ctx) })
	}
	if found := n.findChunks(ctx, "", hashes); found.Error == nil && !lacksChunks(found) {
		return found, nil
	}
	return n.getFromLeader(ctx, q)
}

// findChunks returns chunks from the state of this node. If worker is not empty, the chunks that its tasks
// do not need look as if the farm did not have them.
func (n *Router) findChunks(ctx context.Context, worker string, hashes []chunk.Hash) *api.PartsFound {
	found, err := n.values.FindChunks(ctx, hashes)
	if err != nil {
		return &api.PartsFound{Error: toAPIError(err)}
	}
	if worker != "" {
		permitted := n.values.OfWorker(worker, hashes[:len(found)])
		for i := range found {
			if !permitted[hashes[i]] {
				found[i] = nil
			}
		}
	}
	return &api.PartsFound{Parts: found}
}

// getFromLeader forwards a request for chunks. It asks for a barrier itself, because the nodes of earlier
// releases report a missing chunk without one.
func (n *Router) getFromLeader(ctx context.Context, q *api.GetParts) (*api.PartsFound, error) {
	addr := n.store.LeaderAPI()
	c, fault := n.chunksOfLeaderAt(addr, false)
	if fault != nil {
		return &api.PartsFound{Error: fault}, nil
	}
	get := func() (*api.PartsFound, error) { return c.Get(ctx, &api.GetParts{Hashes: q.Hashes, Forwarded: true}) }
	return confirmMissing(get, func() error { return n.peers.Barrier(ctx, addr) })
}

// confirmMissing returns the answer of get. If that lacks a chunk, it asks again after a barrier.
func confirmMissing(get func() (*api.PartsFound, error), barrier func() error) (*api.PartsFound, error) {
	found, err := get()
	if err != nil || !lacksChunks(found) {
		return found, err
	}
	if err := barrier(); err != nil {
		return &api.PartsFound{Error: errs.API(api.Code_UNAVAILABLE, "%s", errs.Reason(err))}, nil
	}
	return get()
}

func lacksChunks(found *api.PartsFound) bool {
	return slices.ContainsFunc(found.Parts, func(b []byte) bool { return len(b) == 0 })
}
