package streams

import (
	"context"

	"farm/internal/api"
)

// Worker is the leader's side of the stream of a worker.
type Worker interface {
	Context() context.Context
	Send(*api.ToWorker) error
	Recv() (*api.FromWorker, error)
}
