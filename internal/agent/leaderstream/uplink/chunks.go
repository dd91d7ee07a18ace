package uplink

import (
	"context"
	"errors"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
)

var errNoLeader = errors.New("the worker has not found the leader yet")

// Put uploads the chunks that the farm lacks.
func (l *Link) Put(ctx context.Context, worker string, chunks []chunk.Chunk) error {
	leader := l.leader.Load()
	if leader == nil {
		return errNoLeader
	}
	return transfer.Upload(l.callContext(ctx, leader.cluster), api.NewPartsClient(leader), worker, chunks)
}

// Get calls the callback for each of the chunks that the farm has and gives to this worker.
func (l *Link) Get(ctx context.Context, hashes []chunk.Hash, receive func(chunk.Hash, []byte)) error {
	leader := l.leader.Load()
	if leader == nil {
		return errNoLeader
	}
	return transfer.Download(l.callContext(ctx, leader.cluster), api.NewPartsClient(leader), hashes, receive)
}
