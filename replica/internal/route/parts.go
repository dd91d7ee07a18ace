package route

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/replica/internal/errs"
	"farm/replica/internal/peers"
	"farm/replica/internal/values"
)

// Offer implements api.PartsServer. It returns the offered hashes whose chunks the caller must
// upload. The answer has no barrier, so it asks for an upload, but does not prove that the farm
// lacks a chunk.
func (n *Router) Offer(ctx context.Context, q *api.OfferParts) (*api.PartsNeeded, error) {
	if _, err := n.guard.ChunkWorker(ctx); err != nil {
		return nil, err
	}
	hashes, fault := parseHashes(q.GetHashes())
	if fault != nil {
		return &api.PartsNeeded{Error: fault}, nil
	}
	if !n.store.Leads() {
		c, fault := n.leaderChunks(q.Forwarded)
		if fault != nil {
			return &api.PartsNeeded{Error: fault}, nil
		}
		return c.Offer(ctx, &api.OfferParts{Hashes: q.Hashes, Local: q.Local, Forwarded: true})
	}
	needed, err := n.values.Offer(ctx, hashes)
	answer := &api.PartsNeeded{Hashes: chunk.Hashes(needed), Error: toAPIError(err)}
	// A caller on this machine may stage its chunks: write them as files into the node's folder,
	// and send only their names.
	if q.Local && n.copies.PrepareStaging() {
		answer.Node = n.store.ID
	}
	return answer, nil
}

// Put implements api.PartsServer. It commits chunks.
func (n *Router) Put(ctx context.Context, q *api.PutParts) (*api.PartsKept, error) {
	worker, err := n.guard.ChunkWorker(ctx)
	if err != nil {
		return nil, err
	}
	q.Owner = cmp.Or(worker, q.Owner) // the limit of unused chunks applies to the owner
	if !n.store.Leads() {
		c, fault := n.leaderChunks(q.Forwarded)
		if fault != nil {
			return &api.PartsKept{Error: fault}, nil
		}
		return c.Put(ctx, &api.PutParts{Owner: q.Owner, Parts: q.Parts, Staged: q.Staged, Forwarded: true})
	}
	if len(q.Parts)+len(q.Staged) > transfer.MaxChunks {
		return &api.PartsKept{Error: errs.API(api.Code_LIMIT, "a message can have at most %d chunks", transfer.MaxChunks)}, nil
	}
	parts, err := n.copies.FindStaged(q.Staged, values.BelongsInLog)
	if err != nil {
		return &api.PartsKept{Error: toAPIError(err), SendBytes: true}, nil
	}
	for _, b := range q.Parts {
		parts = append(parts, chunk.New(b))
	}
	if slices.ContainsFunc(parts, func(c chunk.Chunk) bool { return c.Size() == 0 }) {
		return &api.PartsKept{Error: errs.API(api.Code_INVALID, "a chunk is empty")}, nil
	}
	if slices.ContainsFunc(parts, func(c chunk.Chunk) bool { return c.Size() > chunk.MaxLongBytes }) {
		return &api.PartsKept{Error: errs.API(api.Code_LIMIT, "a chunk can have at most %d bytes", chunk.MaxLongBytes)}, nil
	}
	fault := toAPIError(n.values.CommitChunks(ctx, q.Owner, parts))
	// A staged file can vanish, and without its bytes this node cannot even let the others store
	// the chunk.
	return &api.PartsKept{Error: fault, SendBytes: len(q.Staged) > 0 && fault.GetCode() == api.Code_UNAVAILABLE}, nil
}

// toAPIError converts an error of CommitChunks or ReadChunks for a reply.
func toAPIError(err error) *api.Error {
	var r *transfer.RefusedError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &r):
		return r.Err
	}
	return errs.API(api.Code_UNAVAILABLE, "%v", err)
}

func parseHashes(b []byte) ([]chunk.Hash, *api.Error) {
	hashes, err := chunk.ParseHashes(b)
	switch {
	case err != nil:
		return nil, errs.API(api.Code_INVALID, "%v", err)
	case len(hashes) > transfer.MaxHashes:
		return nil, errs.API(api.Code_LIMIT, "the request names %d chunks, the limit is %d", len(hashes), transfer.MaxHashes)
	}
	return hashes, nil
}

// leaderChunks returns a client for the chunks of the leader. It fails if another node has
// already forwarded the request, so that no request travels in circles.
func (n *Router) leaderChunks(forwarded bool) (api.PartsClient, *api.Error) {
	leader := peers.Leader(n.store)
	notReadyToLead := leader.Address == n.store.APIAddr && !n.store.Leads()
	if forwarded || leader.Address == "" || notReadyToLead {
		return nil, errs.API(api.Code_UNAVAILABLE, "node %s is not the leader and knows no leader", n.store.ID)
	}
	conn, err := n.peers.Conn(leader)
	if err != nil {
		return nil, errs.API(api.Code_UNAVAILABLE, "%v", err)
	}
	return api.NewPartsClient(conn), nil
}
