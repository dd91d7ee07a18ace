package route

import (
	"context"
	"errors"

	"google.golang.org/grpc"

	"farm/internal/agent/leaderstream"
	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/replica/internal/errs"
	"farm/replica/internal/peers"
	"farm/replica/internal/values"
)

// "farm node" runs a worker in the process of the node. That worker gets its stream to the leader
// and its chunks through the router, which needs no connection for them while this node leads.

// DialLeader opens a stream on which the node's own worker receives tasks.
func (r *Router) DialLeader(ctx context.Context) (leaderstream.Stream, error) {
	leader := peers.Leader(r.store)
	if leader.Address == "" {
		return nil, errors.New("there is no leader")
	}
	if leader.Address == r.store.APIAddr && r.store.Leads() {
		ctx, _ := r.leaderStreams.add(ctx, leader.Address) // it ends together with the caller's context
		return r.attachInProcess(ctx), nil
	}
	conn, err := r.peers.Conn(leader)
	if err != nil {
		return nil, err
	}
	ctx, cancel := r.leaderStreams.add(ctx, leader.Address)
	stream, err := api.NewWorkersClient(conn).Attach(ctx, grpc.ForceCodecV2(text.NewCodec(text.Repair)))
	if err != nil {
		cancel()
		return nil, err
	}
	return stream, nil // ctx ends together with the caller's context, so no call of cancel is needed
}

// OwnChunks returns the access of the node's own worker to the chunks of the farm.
func (r *Router) OwnChunks() WorkerChunks { return WorkerChunks{r} }

// WorkerChunks gives the node's worker access to the chunks of the farm.
type WorkerChunks struct{ router *Router }

// Put implements worker.Parts. It uploads chunks to the leader, which can be this node.
func (w WorkerChunks) Put(ctx context.Context, owner string, parts []chunk.Chunk) error {
	if w.router.store.Leads() {
		return transfer.UploadTo(ctx, ownLeader{w.router.values, owner}, parts)
	}
	client, refusal := w.router.leaderPartsClient(notForwarded)
	if refusal != nil {
		return &transfer.RefusedError{Err: refusal}
	}
	// In a local farm, the chunks can travel as files in a folder that the nodes share.
	return transfer.Upload(ctx, transfer.ThroughFolder(client, w.router.copies.LocalFolder()), owner, parts)
}

// ownLeader is the transfer.Receiver of a worker in the leader's process.
type ownLeader struct {
	*values.Values
	owner string
}

// Put implements transfer.Receiver.
func (l ownLeader) Put(ctx context.Context, parts []chunk.Chunk) error {
	for _, p := range parts {
		if !p.Intact() {
			const shownHashBytes = 6
			return errs.Final(api.Code_INVALID, "chunk %x does not match its hash", p.Hash[:shownHashBytes])
		}
	}
	return l.CommitChunks(ctx, l.owner, parts)
}

// Get implements worker.Parts. It passes each chunk to the callback, and asks the leader only for
// chunks that this node lacks.
func (w WorkerChunks) Get(ctx context.Context, hashes []chunk.Hash, found func(chunk.Hash, []byte)) error {
	var missing []chunk.Hash
	err := w.router.values.ReadChunks(ctx, hashes, func(h chunk.Hash, b []byte) {
		if b == nil {
			missing = append(missing, h)
		} else {
			found(h, b)
		}
	})
	if err != nil {
		return &transfer.RefusedError{Err: toAPIError(err)}
	}
	if len(missing) == 0 {
		return nil
	}
	client, refusal := w.router.leaderPartsClient(notForwarded)
	if refusal != nil {
		return &transfer.RefusedError{Err: refusal}
	}
	return transfer.Download(ctx, client, missing, found)
}
