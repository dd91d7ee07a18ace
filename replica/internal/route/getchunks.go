package route

import (
	"context"
	"slices"

	"google.golang.org/grpc/metadata"

	"farm/api"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/replica/internal/errs"
	"farm/replica/internal/peers"
	"farm/scheduler"
)

// lossLevel is the feature level from which workers know the code DATA_LOST.
const lossLevel = 6

// Get implements api.PartsServer. Any node returns the chunks that it has. Only a leader reports a chunk
// as missing, after a barrier.
func (n *Router) Get(ctx context.Context, q *api.GetParts) (*api.PartsFound, error) {
	found, err := n.getChunks(ctx, q)
	if found.GetError().GetCode() == api.Code_DATA_LOST && n.isEarlierWorker(ctx) {
		return &api.PartsFound{Parts: [][]byte{nil}}, nil // the error is always about the first chunk
	}
	return found, err
}

// isEarlierWorker reports whether the caller is a worker machine below lossLevel. Such a worker repeats a request for ever
// after any error, but gives up on a missing chunk.
func (n *Router) isEarlierWorker(ctx context.Context) (earlier bool) {
	n.store.FSM.View(func(s *scheduler.State) {
		earlier = slices.ContainsFunc(metadata.ValueFromIncomingContext(ctx, api.WorkerKey), func(name string) bool {
			w := s.Worker(name)
			return w != nil && !slices.Contains(w.Has, kinds.LevelCapability(lossLevel))
		})
	})
	return earlier
}

func (n *Router) getChunks(ctx context.Context, q *api.GetParts) (*api.PartsFound, error) {
	hashes, fault := parseHashes(q.GetHashes())
	if fault != nil {
		return &api.PartsFound{Error: fault}, nil
	}
	worker, err := n.guard.ChunkWorker(ctx)
	if err != nil {
		return nil, err
	}
	if q.Local && worker == "" && n.copies.LocalFolder() != "" {
		return n.pointToFiles(ctx, hashes)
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

// pointToFiles answers a caller that reads the files of this node itself. The answer has only the bytes of the other chunks.
func (n *Router) pointToFiles(ctx context.Context, hashes []chunk.Hash) (*api.PartsFound, error) {
	inFiles, others := n.copies.SelectFiles(hashes)
	found, err := n.getChunks(ctx, &api.GetParts{Hashes: chunk.Hashes(others)})
	if err != nil {
		return nil, err
	}
	if found.Error != nil { // the chunks before a lost one must still arrive
		return n.getChunks(ctx, &api.GetParts{Hashes: chunk.Hashes(hashes)})
	}
	found.InFiles = chunk.Hashes(inFiles)
	found.Node = n.store.ID
	return found, nil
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
	leader := peers.Leader(n.store)
	c, fault := n.chunksOf(leader, false)
	if fault != nil {
		return &api.PartsFound{Error: fault}, nil
	}
	get := func() (*api.PartsFound, error) { return c.Get(ctx, &api.GetParts{Hashes: q.Hashes, Forwarded: true}) }
	return confirmMissing(get, func() error { return n.peers.Barrier(ctx, leader) })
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
