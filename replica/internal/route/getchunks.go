package route

import (
	"context"
	"slices"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/replica/internal/errs"
)

// This file serves the download of chunks, which protobuf calls parts. In an answer, a chunk
// without bytes is missing.

// Get implements api.PartsServer. Any node returns the chunks that it has. Only a leader reports a
// chunk as missing, after a barrier.
func (r *Router) Get(ctx context.Context, req *api.GetParts) (*api.PartsFound, error) {
	hashes, refusal := parseHashes(req.GetHashes())
	if refusal != nil {
		return &api.PartsFound{Error: refusal}, nil
	}
	// worker is empty unless the caller has a worker's token, which may get only the chunks that
	// the worker's tasks need.
	worker, err := r.guard.ChunkWorker(ctx)
	if err != nil {
		return nil, err
	}
	// The caller runs on the machine of a local farm, and can read the chunk files itself.
	if req.Local && worker == "" && r.copies.LocalFolder() != "" {
		return r.answerWithFiles(ctx, hashes)
	}
	// Only the leader accepts a worker's token here, and no request is forwarded twice.
	if worker != "" || req.Forwarded || r.store.Leads() {
		return r.findCurrentChunks(ctx, worker, hashes), nil
	}
	if found := r.findChunks(ctx, "", hashes); found.Error == nil && !lacksChunks(found) {
		return found, nil
	}
	return r.getFromLeader(ctx, req)
}

// answerWithFiles answers a caller that reads the files of this node itself. The answer names the
// chunks that are files, and has the bytes of only the others.
func (r *Router) answerWithFiles(ctx context.Context, hashes []chunk.Hash) (*api.PartsFound, error) {
	inFiles, others := r.copies.SelectFiles(hashes)
	found, err := r.Get(ctx, &api.GetParts{Hashes: chunk.Hashes(others)})
	if err != nil {
		return nil, err
	}
	if found.Error != nil {
		// Answer as for any other caller, so that the chunks before a lost one still arrive.
		return r.Get(ctx, &api.GetParts{Hashes: chunk.Hashes(hashes)})
	}
	found.InFiles = chunk.Hashes(inFiles)
	found.Node = r.store.ID
	return found, nil
}

// findChunks returns chunks from the state of this node. If worker is not empty, the chunks that
// its tasks do not need are reported as missing.
func (r *Router) findChunks(ctx context.Context, worker string, hashes []chunk.Hash) *api.PartsFound {
	found, err := r.values.FindChunks(ctx, hashes)
	if err != nil {
		return &api.PartsFound{Error: toAPIError(err)}
	}
	if worker != "" {
		permitted := r.values.OfWorker(worker, hashes[:len(found)])
		for i := range found {
			if !permitted[hashes[i]] {
				found[i] = nil
			}
		}
	}
	return &api.PartsFound{Parts: found}
}

// findCurrentChunks is findChunks that looks again after a barrier if a chunk is missing.
func (r *Router) findCurrentChunks(ctx context.Context, worker string, hashes []chunk.Hash) *api.PartsFound {
	if found := r.findChunks(ctx, worker, hashes); !lacksChunks(found) {
		return found
	}
	if err := r.store.Barrier(ctx); err != nil {
		return &api.PartsFound{Error: errs.API(api.Code_UNAVAILABLE, "%s", errs.Reason(err))}
	}
	return r.findChunks(ctx, worker, hashes)
}

// getFromLeader forwards a request for chunks.
func (r *Router) getFromLeader(ctx context.Context, req *api.GetParts) (*api.PartsFound, error) {
	client, refusal := r.leaderPartsClient(notForwarded)
	if refusal != nil {
		return &api.PartsFound{Error: refusal}, nil
	}
	return client.Get(ctx, &api.GetParts{Hashes: req.Hashes, Forwarded: true})
}

func lacksChunks(found *api.PartsFound) bool {
	return slices.ContainsFunc(found.Parts, func(b []byte) bool { return len(b) == 0 })
}
