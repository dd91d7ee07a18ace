package worker

import (
	"context"
	"errors"
	"sync"

	"farm/internal/base/wire"
)

// A checkpoint is data that a task saves, so that its next attempt can continue from there. This
// file is the child's side. While it runs a request, a child can save or load one checkpoint at a
// time. subprocess.Relay describes the frames.

// checkpointCalls has the child's state for its calls to save or load a checkpoint.
type checkpointCalls struct {
	mu      sync.Mutex  // held during a call
	replies chan []byte // contains at most one
}

// checkpoint saves data, or loads the checkpoint if data is empty. ctx must be the context of the
// running request.
func (c *connection) checkpoint(ctx context.Context, input int, data []byte) ([]byte, error) {
	c.checkpoints.mu.Lock()
	defer c.checkpoints.mu.Unlock()
	if err := c.sendCheckpoint(ctx, input, data); err != nil {
		return nil, err
	}
	go c.watch() // reads the reply, unless watch already runs
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case body := <-c.checkpoints.replies:
		r := wire.NewReader(body)
		errorText, loaded := r.String(), r.Bytes()
		if errorText != "" {
			return nil, errors.New(errorText)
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
	c.checkpoints.dropReply()
	return c.sendLocked(frameCheckpoint, func(b []byte) []byte { return wire.AppendBytes(wire.AppendUint(b, uint64(input)), data) })
}

// dropReply drops an unread reply, whose caller gave up when an earlier request ended.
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
