package copies

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/internal/base/failpoint"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
)

// The protobuf messages have older words: a ticket is an upload index, and Fence raises the
// low-water mark.

// server answers the calls of other nodes.
type server struct {
	api.UnimplementedCopiesServer
	k *Keeper
}

// Server returns the keeper's service for other nodes.
func (k *Keeper) Server() api.CopiesServer { return server{k: k} }

func parseHashes(b []byte) ([]chunk.Hash, error) {
	hashes, err := chunk.ParseHashes(b)
	if err != nil || len(hashes) > transfer.MaxChunks {
		return nil, status.Errorf(codes.InvalidArgument, "a request must have the hashes of at most %d chunks", transfer.MaxChunks)
	}
	return hashes, nil
}

// Store implements api.CopiesServer.
func (s server) Store(_ context.Context, q *api.StoreCopies) (*api.CopiesStored, error) {
	hashes, err := parseHashes(q.Hashes)
	if err != nil {
		return nil, err
	}
	me := s.k.store
	otherFolder := q.Instance != "" && q.Instance != me.Instance
	if q.Node != me.ID || otherFolder { // the leader would count the copy for a member that lacks it
		return nil, status.Error(codes.FailedPrecondition, "another node or data folder has its address")
	}
	failpoint.At("chunk.before-store", me.ID)
	if q.LinkFrom != "" { // a node of a local farm links the sender's files
		return &api.CopiesStored{}, s.link(q, hashes)
	}
	if len(q.Parts) != len(hashes) {
		return nil, status.Errorf(codes.InvalidArgument, "the request has %d chunks for %d hashes", len(q.Parts), len(hashes))
	}
	chunks := make([]chunk.Chunk, len(hashes))
	for i, b := range q.Parts {
		chunks[i] = chunk.New(b)
		if len(b) > chunk.MaxLongBytes || chunks[i].Hash != hashes[i] {
			return nil, status.Error(codes.InvalidArgument, "a chunk is too large, or does not match its hash")
		}
	}
	return &api.CopiesStored{}, s.k.keep(q.Ticket, chunks)
}

func (s server) link(q *api.StoreCopies, hashes []chunk.Hash) error {
	from := s.k.sibling(q.LinkFrom)
	if from == nil {
		return status.Error(codes.FailedPrecondition, "the nodes share no folder")
	}
	s.k.promises.give(q.Ticket, hashes)
	return s.k.link(from, hashes)
}

// Fetch implements api.CopiesServer.
func (s server) Fetch(_ context.Context, q *api.GetParts) (*api.PartsFound, error) {
	hashes, err := parseHashes(q.Hashes)
	if err != nil {
		return nil, err
	}
	found := &api.PartsFound{}
	for size := 0; len(found.Parts) < len(hashes) && size < transfer.MessageBytes; {
		b, err := s.k.readOwn(hashes[len(found.Parts)])
		if err != nil {
			return nil, status.Error(codes.Unavailable, err.Error())
		}
		found.Parts = append(found.Parts, b)
		size += len(b)
	}
	return found, nil
}

// Fence implements api.CopiesServer.
func (s server) Fence(ctx context.Context, q *api.FenceRequest) (*api.FenceReply, error) {
	if err := s.k.raiseLowWaterMark(ctx, q.Ticket); err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &api.FenceReply{Applied: s.k.store.FSM.Applied()}, nil
}

// Tidy implements api.CopiesServer.
func (s server) Tidy(ctx context.Context, _ *api.TidyRequest) (*api.TidyReply, error) {
	s.k.stopsLocal.Store(true)
	s.k.endUploads(ctx)
	if err := s.k.Tidy(ctx); err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &api.TidyReply{}, nil
}
