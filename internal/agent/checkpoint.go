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
func (a *Agent) SaveCheckpoint(ctx context.Context, attempt *attempts.Attempt, input uint32, data []byte) error {
	_, err := a.requestCheckpoint(ctx, attempt, input, data, nil)
	return err
}

// SaveCheckpointFiles is like SaveCheckpoint, and saves a bundle together with data. It can also
// fail to read the bundle. As long as the leader lacks the uploaded files, it uploads them again.
func (a *Agent) SaveCheckpointFiles(ctx context.Context, attempt *attempts.Attempt, input uint32, data []byte, files *io.SectionReader) error {
	for delay := TransferDelayMin; ; {
		var reply *api.CheckpointReply
		var err error
		a.uploadInTurn(ctx, attempts.LaneOf(files.Size()), func() {
			reply, err = a.uploadCheckpoint(ctx, attempt, input, data, files)
		})
		if reply != nil && !reply.Missing { // Missing means that the leader lacks the uploaded files
			return err
		}
		if reply == nil && err != nil {
			return err
		}
		if !WaitAndDouble(ctx, &delay) {
			return ctx.Err()
		}
	}
}

// uploadCheckpoint uploads the files of a checkpoint, and then saves it.
func (a *Agent) uploadCheckpoint(ctx context.Context, attempt *attempts.Attempt, input uint32, data []byte, files *io.SectionReader) (*api.CheckpointReply, error) {
	uploader := transfer.NewUploader(ctx, func(ctx context.Context, chunks []chunk.Chunk) error {
		return a.putWithRetries(ctx, []*attempts.Attempt{attempt}, attempts.Running, chunks)
	})
	manifest, err := uploader.Add(wholeFile{files})
	if err = cmp.Or(err, uploader.Flush()); err != nil {
		return nil, err
	}
	return a.requestCheckpoint(ctx, attempt, input, data, manifest)
}

// LoadCheckpoint returns the newest checkpoint of an input, or nil if the attempt has none. It is
// otherwise like SaveCheckpoint.
func (a *Agent) LoadCheckpoint(ctx context.Context, attempt *attempts.Attempt, input uint32) ([]byte, error) {
	data, _, err := a.LoadCheckpointFiles(ctx, attempt, input)
	return data, err
}

// LoadCheckpointFiles is like LoadCheckpoint, and also returns the bundle of the checkpoint, or
// nil.
func (a *Agent) LoadCheckpointFiles(ctx context.Context, attempt *attempts.Attempt, input uint32) ([]byte, *api.Manifest, error) {
	reply, err := a.requestCheckpoint(ctx, attempt, input, nil, nil)
	return reply.GetData(), reply.GetFiles(), err
}

// requestCheckpoint saves a checkpoint, or loads it if data is empty. It asks the leader until it
// gets a final reply, which it returns even together with a *CheckpointError.
func (a *Agent) requestCheckpoint(ctx context.Context, attempt *attempts.Attempt, input uint32, data []byte, files *api.Manifest) (*api.CheckpointReply, error) {
	for ctx.Err() == nil {
		reply := a.requestCheckpointOnce(ctx, attempt, input, data, files)
		if reply == nil { // ctx has ended
			break
		}
		if reply.Error != nil {
			return reply, &CheckpointError{Code: reply.Error.Code, Message: reply.Error.Message}
		}
		if reply.Wait <= 0 {
			return reply, nil
		}
		// The leader has done nothing, and asks for a new request after a pause.
		select {
		case <-time.After(time.Duration(reply.Wait)):
		case <-ctx.Done():
		}
	}
	return nil, ctx.Err()
}

// requestCheckpointOnce returns the reply to one request, or nil if ctx ends first.
func (a *Agent) requestCheckpointOnce(ctx context.Context, attempt *attempts.Attempt, input uint32, data []byte, files *api.Manifest) *api.CheckpointReply {
	replies := make(chan *api.CheckpointReply, 1)
	a.mu.Lock()
	call := a.tracker.AskCheckpoint(attempt, input, data, files, func(reply *api.CheckpointReply) { replies <- reply })
	a.mu.Unlock()
	defer func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.tracker.Withdraw(call)
		a.outbox.Withdraw(call.Request)
	}()
	select {
	case reply := <-replies:
		return reply
	case <-ctx.Done():
		return nil
	}
}
