package agent

import (
	"cmp"
	"context"
	"io"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
)

// CheckpointError is the reason why the farm does not save or load a checkpoint.
type CheckpointError struct {
	Code    api.Code // CONFLICT if the attempt is over or was superseded
	Message string
}

// Error implements error.
func (e *CheckpointError) Error() string { return e.Message }

// SaveCheckpoint replaces the checkpoint of an input of a running attempt, and returns when the new
// one is durable. data must not be empty, and must not change afterwards. Without a leader,
// SaveCheckpoint waits for one. The error is a *CheckpointError or ctx.Err(). The caller must not
// hold the lock.
func (g *Agent) SaveCheckpoint(ctx context.Context, a *attempts.Attempt, input uint32, data []byte) error {
	_, err := g.checkpoint(ctx, a, input, data, nil)
	return err
}

// SaveCheckpointFiles is like SaveCheckpoint, and saves a bundle together with data. It can also
// fail to read the bundle.
func (g *Agent) SaveCheckpointFiles(ctx context.Context, a *attempts.Attempt, input uint32, data []byte, files *io.SectionReader) error {
	for delay := TransferDelayMin; ; {
		var r *api.CheckpointReply
		var err error
		g.inLane(ctx, attempts.LaneOf(files.Size()), func() { r, err = g.uploadCheckpoint(ctx, a, input, data, files) })
		// Try again only if the leader misses the uploaded files, or has given no reply and no
		// error.
		if r != nil && !r.Missing || r == nil && err != nil {
			return err
		}
		if !WaitAndDouble(ctx, &delay) {
			return ctx.Err()
		}
	}
}

// uploadCheckpoint uploads the files of a checkpoint, and then saves it.
func (g *Agent) uploadCheckpoint(ctx context.Context, a *attempts.Attempt, input uint32, data []byte, files *io.SectionReader) (*api.CheckpointReply, error) {
	u := transfer.NewUploader(ctx, func(ctx context.Context, chunks []chunk.Chunk) error {
		return g.putPatiently(ctx, []*attempts.Attempt{a}, attempts.Running, chunks)
	})
	manifest, err := u.Add(wholeFile{files})
	if err = cmp.Or(err, u.Flush()); err != nil {
		return nil, err
	}
	return g.checkpoint(ctx, a, input, data, manifest)
}

// LoadCheckpoint returns the newest checkpoint of an input, or nil if the attempt has none. It is
// otherwise like SaveCheckpoint.
func (g *Agent) LoadCheckpoint(ctx context.Context, a *attempts.Attempt, input uint32) ([]byte, error) {
	data, _, err := g.LoadCheckpointFiles(ctx, a, input)
	return data, err
}

// LoadCheckpointFiles is like LoadCheckpoint, and also returns the bundle of the checkpoint, or
// nil.
func (g *Agent) LoadCheckpointFiles(ctx context.Context, a *attempts.Attempt, input uint32) ([]byte, *api.Manifest, error) {
	r, err := g.checkpoint(ctx, a, input, nil, nil)
	return r.GetData(), r.GetFiles(), err
}

// checkpoint asks the leader until it gives a final reply. It returns that reply also with a
// *CheckpointError.
func (g *Agent) checkpoint(ctx context.Context, a *attempts.Attempt, input uint32, data []byte, files *api.Manifest) (*api.CheckpointReply, error) {
	for ctx.Err() == nil {
		switch r := g.askCheckpoint(ctx, a, input, data, files); {
		case r == nil: // ctx has ended
		case r.Error != nil:
			return r, &CheckpointError{r.Error.Code, r.Error.Message}
		case r.Wait <= 0:
			return r, nil
		default: // the leader has done nothing, and asks for a new request after r.Wait
			select {
			case <-time.After(time.Duration(r.Wait)):
			case <-ctx.Done():
			}
		}
	}
	return nil, ctx.Err()
}

// askCheckpoint returns the reply to one request, or nil if ctx ends first.
func (g *Agent) askCheckpoint(ctx context.Context, a *attempts.Attempt, input uint32, data []byte, files *api.Manifest) *api.CheckpointReply {
	replies := make(chan *api.CheckpointReply, 1)
	g.mu.Lock()
	c := g.tracker.AskCheckpoint(a, input, data, files, func(r *api.CheckpointReply) { replies <- r })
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
