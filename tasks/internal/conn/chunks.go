package conn

import (
	"context"
	"errors"
	"fmt"
	"time"

	"farm/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
)

// WithChunkClient calls do with a client for the transfer of chunks. If no node can serve it,
// WithChunkClient calls do again, until that has lasted for the client's timeout. So do must be
// repeatable.
func (c *Conn) WithChunkClient(ctx context.Context, do func(ctx context.Context, pc api.PartsClient) error) error {
	var failing time.Time
	for try := 0; ; try++ {
		node, err := c.Current(ctx)
		if err != nil {
			return err
		}
		begun := time.Now()
		err = do(ctx, transfer.ThroughFolder(api.NewPartsClient(node.Channel), c.localFolder()))
		var r *transfer.RefusedError
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return ContextError(ctx)
		case Denial(err) != nil:
			return Denial(err)
		case errors.Is(err, chunk.ErrMismatch):
			return err
		case errors.As(err, &r) && r.Err.Code != api.Code_UNAVAILABLE && r.Err.Code != api.Code_NOT_LEADER:
			return ReplyError(r.Err)
		}
		busy := r != nil && r.Err.Reason == api.Reason_NO_ROOM // the node is storing the data of other clients
		if busy || failing.IsZero() || time.Since(begun) > c.timeout {
			failing = time.Now()
		}
		if time.Since(failing) > c.timeout {
			return fmt.Errorf("%w: transfer of a large value: %w", ErrUnavailable, err)
		}
		c.BackOff(ctx, try)
	}
}
