package route

import (
	"context"
	"slices"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/replica/internal/errs"
)

// Get implements api.PartsServer. Any node returns the chunks that it has. Only a leader reports a
// chunk as missing, after a barrier.
func (n *Router) Get(ctx context.Context, q *api.GetParts) (*api.PartsFound, error) {
	hashes, fault := parseHashes(q.GetHashes())
	if fault != nil {
		return &api.PartsFound{Error: fault}, nil
	}
	worker, err := n.guard.ChunkWorker(ctx)
	if err != nil {
		return nil, err
	}
	// The caller runs on the machine of a local farm, and can read the chunk files itself.
	if q.Local && worker == "" && n.copies.LocalFolder() != "" {
		return n.pointToFiles(ctx, hashes)
	}
	if worker != "" || q.Forwarded || n.store.Leads() {
		return n.findCurrentChunks(ctx, worker, hashes), nil
	}
	if found := n.findChunks(ctx, "", hashes); found.Error == nil && !lacksChunks(found) {
		return found, nil
	}
	return n.getFromLeader(ctx, q)
}

// pointToFiles answers a caller that reads the files of this node itself. The answer has only the
// bytes of the other chunks.
func (n *Router) pointToFiles(ctx context.Context, hashes []chunk.Hash) (*api.PartsFound, error) {
	inFiles, others := n.copies.SelectFiles(hashes)
	found, err := n.Get(ctx, &api.GetParts{Hashes: chunk.Hashes(others)})
	if err != nil {
		return nil, err
	}
	if found.Error != nil { // ask for bytes instead, so that the chunks before a lost one still arrive
		return n.Get(ctx, &api.GetParts{Hashes: chunk.Hashes(hashes)})
	}
	found.InFiles = chunk.Hashes(inFiles)
	found.Node = n.store.ID
	return found, nil
}

// findChunks returns chunks from the state of this node. If worker is not empty, the chunks that
// its tasks do not need are reported as missing.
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

// findCurrentChunks is findChunks that looks again after a barrier if a chunk is missing.
func (n *Router) findCurrentChunks(ctx context.Context, worker string, hashes []chunk.Hash) *api.PartsFound {
	if found := n.findChunks(ctx, worker, hashes); !lacksChunks(found) {
		return found
	}
	if err := n.store.Barrier(ctx); err != nil {
		return &api.PartsFound{Error: errs.API(api.Code_UNAVAILABLE, "%s", errs.Reason(err))}
	}
	return n.findChunks(ctx, worker, hashes)
}

// getFromLeader forwards a request for chunks.
func (n *Router) getFromLeader(ctx context.Context, q *api.GetParts) (*api.PartsFound, error) {
	c, fault := n.leaderChunks(false) // false: no other node has forwarded this request
	if fault != nil {
		return &api.PartsFound{Error: fault}, nil
	}
	return c.Get(ctx, &api.GetParts{Hashes: q.Hashes, Forwarded: true})
}

func lacksChunks(found *api.PartsFound) bool {
	return slices.ContainsFunc(found.Parts, func(b []byte) bool { return len(b) == 0 })
}
