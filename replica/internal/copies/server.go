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

// The protobuf messages have older words: a ticket is an upload index, a part is a chunk, and Fence
// raises the low-water mark.

// server answers the calls of other nodes.
type server struct {
	api.UnimplementedCopiesServer
	keeper *Keeper
}

// Server returns the keeper's service for other nodes.
func (k *Keeper) Server() api.CopiesServer { return server{keeper: k} }

func parseHashes(b []byte) ([]chunk.Hash, error) {
	hashes, err := chunk.ParseHashes(b)
	if err != nil || len(hashes) > transfer.MaxChunks {
		return nil, status.Errorf(codes.InvalidArgument, "a request must have the hashes of at most %d chunks", transfer.MaxChunks)
	}
	return hashes, nil
}

// Store implements api.CopiesServer. The leader calls it to store the chunks of an upload on this
// node.
func (s server) Store(_ context.Context, req *api.StoreCopies) (*api.CopiesStored, error) {
	hashes, err := parseHashes(req.Hashes)
	if err != nil {
		return nil, err
	}
	self := s.keeper.store
	otherFolder := req.Instance != "" && req.Instance != self.Instance
	if req.Node != self.ID || otherFolder { // the leader would count the copy for a member that lacks it
		return nil, status.Error(codes.FailedPrecondition, "another node or data folder has its address")
	}
	failpoint.At("chunk.before-store", self.ID)
	if req.LinkFrom != "" { // a node of a local farm links the sender's files
		return &api.CopiesStored{}, s.link(req, hashes)
	}
	if len(req.Parts) != len(hashes) {
		return nil, status.Errorf(codes.InvalidArgument, "the request has %d chunks for %d hashes", len(req.Parts), len(hashes))
	}
	chunks := make([]chunk.Chunk, len(hashes))
	for i, b := range req.Parts {
		chunks[i] = chunk.New(b)
		if len(b) > chunk.MaxLongBytes || chunks[i].Hash != hashes[i] {
			return nil, status.Error(codes.InvalidArgument, "a chunk is too large, or does not match its hash")
		}
	}
	return &api.CopiesStored{}, s.keeper.storeLocally(req.Ticket, chunks)
}

// link stores the chunks of an upload as hard links to the files of the leader (see siblings.go).
func (s server) link(req *api.StoreCopies, hashes []chunk.Hash) error {
	from := s.keeper.siblingChunks(req.LinkFrom)
	if from == nil {
		return status.Error(codes.FailedPrecondition, "the nodes share no folder")
	}
	s.keeper.promises.give(req.Ticket, hashes)
	return s.keeper.link(from, hashes)
}

// Fetch implements api.CopiesServer. It returns the first requested chunks, as many as fit into a
// message. A chunk that this node lacks is empty in the reply.
func (s server) Fetch(_ context.Context, req *api.GetParts) (*api.PartsFound, error) {
	hashes, err := parseHashes(req.Hashes)
	if err != nil {
		return nil, err
	}
	reply := &api.PartsFound{}
	size := 0
	for _, h := range hashes {
		if size >= transfer.MessageBytes {
			break
		}
		b, err := s.keeper.readLocal(h)
		if err != nil {
			return nil, status.Error(codes.Unavailable, err.Error())
		}
		reply.Parts = append(reply.Parts, b)
		size += len(b)
	}
	return reply, nil
}

// Fence implements api.CopiesServer. A node asks the leader to raise the low-water mark above an
// upload index, so that it can remove files.
func (s server) Fence(ctx context.Context, req *api.FenceRequest) (*api.FenceReply, error) {
	if err := s.keeper.raiseLowWaterMark(ctx, req.Ticket); err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &api.FenceReply{Applied: s.keeper.store.FSM.Applied()}, nil
}

// Tidy implements api.CopiesServer. A local farm calls it before it stops its nodes.
func (s server) Tidy(ctx context.Context, _ *api.TidyRequest) (*api.TidyReply, error) {
	s.keeper.localFarmStops.Store(true)
	s.keeper.endUploads(ctx)
	if err := s.keeper.Tidy(ctx); err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &api.TidyReply{}, nil
}
