package worker

import (
	"context"
	"errors"
	"sync"

	"farm/internal/base/wire"
)

// While it runs a request, a child can save or load one checkpoint at a time. subprocess.Relay
// describes the frames.

// checkpointCalls has the child's state for its calls to save or load a checkpoint.
type checkpointCalls struct {
	mu      sync.Mutex  // held during a call
	replies chan []byte // contains at most one
}

// checkpoint saves data, or loads the checkpoint if data is empty. ctx must be the context of the
// running request.
func (c *connection) checkpoint(ctx context.Context, input int, data []byte) ([]byte, error) {
	c.calls.mu.Lock()
	defer c.calls.mu.Unlock()
	if err := c.sendCheckpoint(ctx, input, data); err != nil {
		return nil, err
	}
	go c.watch() // reads the reply, unless watch already runs
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case body := <-c.calls.replies:
		r := wire.NewReader(body)
		message, loaded := r.String(), r.Bytes()
		if message != "" {
			return nil, errors.New(message)
		}
		return loaded, r.Done()
	}
}

// sendCheckpoint sends a frame unless the request has ended. After the response, the worker would
// attribute the frame to its next attempt.
func (c *connection) sendCheckpoint(ctx context.Context, input int, data []byte) error {
	c.sendMu.Lock()
	defer c.sendMu.Unlock()
	if err := ctx.Err(); err != nil {
		return err
	}
	c.calls.dropReply()
	return c.sendLocked(frameCheckpoint, func(b []byte) []byte { return wire.AppendBytes(wire.AppendUint(b, uint64(input)), data) })
}

// dropReply drops the reply to a call that has ended with an earlier request.
func (c *checkpointCalls) dropReply() {
	select {
	case <-c.replies:
	default:
	}
}

// putReply passes a reply to the call that waits.
func (c *checkpointCalls) putReply(body []byte) {
	c.dropReply()
	c.replies <- body
}
