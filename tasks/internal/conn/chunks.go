package conn

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
)

const (
	// maxUploading limits the bytes in the large messages of all uploads of a client. A node has
	// received a message before it can refuse it, so a scatter over many namespaces would otherwise
	// put its whole value into the leader's memory.
	maxUploading = 4 * transfer.MaxMessageBytes
	// minPacedBytes is the size from which a message counts as large. Smaller ones do not wait
	// behind a long upload.
	minPacedBytes = 1 << 20
)

// pacedUploads is a client whose large messages wait for credit.
type pacedUploads struct {
	api.PartsClient
	credit *semaphore.Weighted
}

// Put implements api.PartsClient.
func (p pacedUploads) Put(ctx context.Context, q *api.PutParts, opts ...grpc.CallOption) (*api.PartsKept, error) {
	var size int64
	for _, part := range q.Parts {
		size += int64(len(part))
	}
	if size >= minPacedBytes {
		if err := p.credit.Acquire(ctx, size); err != nil {
			return nil, err
		}
		defer p.credit.Release(size)
	}
	return p.PartsClient.Put(ctx, q, opts...)
}

// WithChunkClient passes a client for the transfer of chunks to a callback. While no node can serve
// the transfer, it repeats the callback, for at most the client's timeout.
func (c *Conn) WithChunkClient(ctx context.Context, do func(ctx context.Context, client api.PartsClient) error) error {
	var failingSince time.Time // when the present series of failures began
	for try := 0; ; try++ {
		node, err := c.Current(ctx)
		if err != nil {
			return err
		}
		begun := time.Now()
		paced := pacedUploads{PartsClient: api.NewPartsClient(node.Channel), credit: c.uploadCredit}
		err = do(ctx, transfer.ThroughFolder(paced, c.localFolder()))
		var refusal *transfer.RefusedError
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return ContextError(ctx)
		case Denial(err) != nil:
			return Denial(err)
		case errors.Is(err, chunk.ErrMismatch):
			return err
		case errors.As(err, &refusal) && !isRetriable(refusal.Err.Code):
			return ReplyError(refusal.Err)
		}
		busy := refusal != nil && refusal.Err.Reason == api.Reason_NO_ROOM // the node is storing the data of other clients
		// The timeout begins again while the node is only busy, and after an attempt that has
		// itself lasted longer than the timeout.
		if busy || failingSince.IsZero() || time.Since(begun) > c.timeout {
			failingSince = time.Now()
		}
		if time.Since(failingSince) > c.timeout {
			return fmt.Errorf("%w: transfer of a large value: %w", ErrUnavailable, err)
		}
		c.BackOff(ctx, try)
	}
}
