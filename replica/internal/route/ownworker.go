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

// DialLeader opens a stream on which the node's own worker receives tasks.
func (n *Router) DialLeader(ctx context.Context) (leaderstream.Stream, error) {
	leader := peers.Leader(n.store)
	if leader.Address == "" {
		return nil, errors.New("there is no leader")
	}
	if leader.Address == n.store.APIAddr && n.store.Leads() {
		ctx, _ := n.leaderStreams.add(ctx, leader.Address) // it ends together with the caller's context
		return n.attachInProcess(ctx), nil
	}
	conn, err := n.peers.Conn(leader)
	if err != nil {
		return nil, err
	}
	ctx, cancel := n.leaderStreams.add(ctx, leader.Address)
	s, err := api.NewWorkersClient(conn).Attach(ctx, grpc.ForceCodecV2(text.NewCodec(text.Repair)))
	if err != nil {
		cancel()
		return nil, err
	}
	return s, nil // ctx ends together with the caller's context, so no call of cancel is needed
}

// OwnChunks returns the access of the node's own worker to the chunks of the farm.
func (n *Router) OwnChunks() WorkerChunks { return WorkerChunks{n} }

// WorkerChunks gives the node's worker access to the chunks of the farm.
type WorkerChunks struct{ n *Router }

// Put implements worker.Parts.
func (p WorkerChunks) Put(ctx context.Context, owner string, parts []chunk.Chunk) error {
	if p.n.store.Leads() {
		return transfer.UploadTo(ctx, ownLeader{p.n.values, owner}, parts)
	}
	c, fault := p.n.leaderChunks(false) // false: no other node has forwarded this request
	if fault != nil {
		return &transfer.RefusedError{Err: fault}
	}
	return transfer.Upload(ctx, transfer.ThroughFolder(c, p.n.copies.LocalFolder()), owner, parts)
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
			return errs.Final(api.Code_INVALID, "chunk %x does not match its hash", p.Hash[:6])
		}
	}
	return l.CommitChunks(ctx, l.owner, parts)
}

// Get implements worker.Parts. It asks the leader only for chunks that this node lacks.
func (p WorkerChunks) Get(ctx context.Context, hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
	var missing []chunk.Hash
	err := p.n.values.ReadChunks(ctx, hashes, func(h chunk.Hash, b []byte) {
		if b == nil {
			missing = append(missing, h)
		} else {
			have(h, b)
		}
	})
	if err != nil {
		return &transfer.RefusedError{Err: toAPIError(err)}
	}
	if len(missing) == 0 {
		return nil
	}
	c, fault := p.n.leaderChunks(false)
	if fault != nil {
		return &transfer.RefusedError{Err: fault}
	}
	return transfer.Download(ctx, c, missing, have)
}
