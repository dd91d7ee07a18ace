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

// This file serves the upload of chunks, which protobuf calls parts. A sender first offers their
// hashes, and then puts the chunks that the farm lacks. Followers forward both requests.

// Offer implements api.PartsServer. It returns the offered hashes whose chunks the caller must
// upload. The answer has no barrier, so it asks for an upload, but does not prove that the farm
// lacks a chunk.
func (r *Router) Offer(ctx context.Context, req *api.OfferParts) (*api.PartsNeeded, error) {
	if _, err := r.guard.ChunkWorker(ctx); err != nil { // only the caller's right matters here
		return nil, err
	}
	hashes, refusal := parseHashes(req.GetHashes())
	if refusal != nil {
		return &api.PartsNeeded{Error: refusal}, nil
	}
	if !r.store.Leads() {
		client, refusal := r.leaderPartsClient(req.Forwarded)
		if refusal != nil {
			return &api.PartsNeeded{Error: refusal}, nil
		}
		return client.Offer(ctx, &api.OfferParts{Hashes: req.Hashes, Local: req.Local, Forwarded: true})
	}
	needed, err := r.values.Offer(ctx, hashes)
	answer := &api.PartsNeeded{Hashes: chunk.Hashes(needed), Error: toAPIError(err)}
	// A caller on this machine may stage its chunks: write them as files into the node's folder,
	// and send only their names. The node's ID in the answer invites it to do so.
	if req.Local && r.copies.PrepareStaging() {
		answer.Node = r.store.ID
	}
	return answer, nil
}

// Put implements api.PartsServer. It commits chunks.
func (r *Router) Put(ctx context.Context, req *api.PutParts) (*api.PartsKept, error) {
	worker, err := r.guard.ChunkWorker(ctx)
	if err != nil {
		return nil, err
	}
	// The limit of unused chunks applies to the owner, so a worker's token cannot name another one.
	req.Owner = cmp.Or(worker, req.Owner)
	if !r.store.Leads() {
		client, refusal := r.leaderPartsClient(req.Forwarded)
		if refusal != nil {
			return &api.PartsKept{Error: refusal}, nil
		}
		return client.Put(ctx, &api.PutParts{Owner: req.Owner, Parts: req.Parts, Staged: req.Staged, Forwarded: true})
	}
	if len(req.Parts)+len(req.Staged) > transfer.MaxChunks {
		return &api.PartsKept{Error: errs.API(api.Code_LIMIT, "a message can have at most %d chunks", transfer.MaxChunks)}, nil
	}
	// Staged chunks are files that the caller has written into the node's folder. SendBytes asks
	// the caller to repeat the request with their content instead.
	parts, err := r.copies.FindStaged(req.Staged, values.BelongsInLog)
	if err != nil {
		return &api.PartsKept{Error: toAPIError(err), SendBytes: true}, nil
	}
	for _, b := range req.Parts {
		parts = append(parts, chunk.New(b))
	}
	if slices.ContainsFunc(parts, func(c chunk.Chunk) bool { return c.Size() == 0 }) {
		return &api.PartsKept{Error: errs.API(api.Code_INVALID, "a chunk is empty")}, nil
	}
	if slices.ContainsFunc(parts, func(c chunk.Chunk) bool { return c.Size() > chunk.MaxLongBytes }) {
		return &api.PartsKept{Error: errs.API(api.Code_LIMIT, "a chunk can have at most %d bytes", chunk.MaxLongBytes)}, nil
	}
	refusal := toAPIError(r.values.CommitChunks(ctx, req.Owner, parts))
	// A staged file can vanish, and without its bytes this node cannot even let the others store
	// the chunk.
	mayLackStagedFile := len(req.Staged) > 0 && refusal.GetCode() == api.Code_UNAVAILABLE
	return &api.PartsKept{Error: refusal, SendBytes: mayLackStagedFile}, nil
}

// toAPIError converts the error of a transfer of chunks for a reply.
func toAPIError(err error) *api.Error {
	var refused *transfer.RefusedError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &refused):
		return refused.Err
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

// notForwarded tells leaderPartsClient that a request has not come through another node.
const notForwarded = false

// leaderPartsClient returns a client for the chunks of the leader. It fails if another node has
// already forwarded the request, so that no request travels in circles.
func (r *Router) leaderPartsClient(forwarded bool) (api.PartsClient, *api.Error) {
	leader := peers.Leader(r.store)
	notReadyToLead := leader.Address == r.store.APIAddr && !r.store.Leads()
	if forwarded || leader.Address == "" || notReadyToLead {
		return nil, errs.API(api.Code_UNAVAILABLE, "node %s is not the leader and knows no leader", r.store.ID)
	}
	conn, err := r.peers.Conn(leader)
	if err != nil {
		return nil, errs.API(api.Code_UNAVAILABLE, "%v", err)
	}
	return api.NewPartsClient(conn), nil
}
