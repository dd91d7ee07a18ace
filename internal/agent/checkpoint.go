package agent

import (
	"context"
	"time"

	"farm/api"
	"farm/internal/agent/attempts"
)

// CheckpointError is the reason why the farm does not save or load a checkpoint.
type CheckpointError struct {
	Code    api.Code // CONFLICT if the attempt is over or was superseded
	Message string
}

// Error implements error.
func (e *CheckpointError) Error() string { return e.Message }

// SaveCheckpoint replaces the checkpoint of an input of a running attempt, and returns when the new one is
// durable. data must not be empty, and must not change afterwards. Without a leader, SaveCheckpoint waits
// for one. The error is a *CheckpointError or ctx.Err(). The caller must not hold the lock.
func (g *Agent) SaveCheckpoint(ctx context.Context, a *attempts.Attempt, input uint32, data []byte) error {
	_, err := g.checkpoint(ctx, a, input, data)
	return err
}

// LoadCheckpoint returns the newest checkpoint of an input, or nil if the attempt has none. It is otherwise
// like SaveCheckpoint.
func (g *Agent) LoadCheckpoint(ctx context.Context, a *attempts.Attempt, input uint32) ([]byte, error) {
	return g.checkpoint(ctx, a, input, nil)
}

// checkpoint asks the leader until it gives a final reply.
func (g *Agent) checkpoint(ctx context.Context, a *attempts.Attempt, input uint32, data []byte) ([]byte, error) {
	for ctx.Err() == nil {
		switch r := g.askCheckpoint(ctx, a, input, data); {
		case r == nil:
		case r.Error != nil:
			return nil, &CheckpointError{r.Error.Code, r.Error.Message}
		case r.Wait <= 0:
			return r.Data, nil
		default:
			select {
			case <-time.After(time.Duration(r.Wait)):
			case <-ctx.Done():
			}
		}
	}
	return nil, ctx.Err()
}

// askCheckpoint returns the reply to one request, or nil if ctx ends first.
func (g *Agent) askCheckpoint(ctx context.Context, a *attempts.Attempt, input uint32, data []byte) *api.CheckpointReply {
	replies := make(chan *api.CheckpointReply, 1)
	g.mu.Lock()
	c := g.tracker.AskCheckpoint(a, input, data, func(r *api.CheckpointReply) { replies <- r })
	g.mu.Unlock()
	defer func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.tracker.Withdraw(c)
		g.outbox.Withdraw(c.Request)
	}()
	select {
	case r := <-replies:
		return r
	case <-ctx.Done():
		return nil
	}
}
