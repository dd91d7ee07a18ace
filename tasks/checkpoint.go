package tasks

import (
	"context"
	"errors"
	"fmt"

	"farm/internal/agent"
	"farm/internal/api"
	"farm/internal/value"
	"farm/tasks/internal/conn"
)

// MaxCheckpoint is the greatest size of an encoded checkpoint, in bytes.
const MaxCheckpoint = value.MaxCheckpointBytes

// onlyInput is the index of a handler's one input. Each input of a task has its own checkpoint.
const onlyInput = 0

// SaveCheckpoint stores v, or the variable to which it points, as the progress of the task. It
// returns when a majority of the nodes has the checkpoint on disk. Later attempts read it with
// LoadCheckpoint, on any worker.
//
// The value is stored exactly, with its private fields. It must not contain functions or channels,
// and its interfaces can hold only predeclared types and those of the standard library. Nobody may
// change it during the call.
//
// A later attempt skips the work before the checkpoint, so that work must not depend on the success
// of this attempt. SaveCheckpoint therefore returns ErrInvalid after Submit, and after a read or
// write of Tx.
//
// It returns ErrLost if the attempt is over or another one has replaced it. It returns ErrLimit if
// the value is larger than MaxCheckpoint, if the attempt has saved ten times and saves more than
// once a second, and if the farm has no room. It returns ErrClosed outside a worker. After these
// errors the previous checkpoint remains. If ctx ends first, the farm can have either one.
func (a *Attempt) SaveCheckpoint(ctx context.Context, v any) error {
	live := a.live
	if live == nil {
		return fmt.Errorf("save checkpoint: %w: the attempt does not belong to a worker", ErrClosed)
	}
	a.Beat()
	data, err := value.EncodeCheckpoint(v)
	if errors.Is(err, value.ErrCheckpointTooLarge) {
		return fmt.Errorf("save checkpoint: %w: %w", ErrLimit, err)
	}
	if err == nil {
		err = live.checkRepeatable()
	}
	if err != nil {
		return fmt.Errorf("save checkpoint: %w: %w", ErrInvalid, err)
	}
	defer a.Beat()
	if err := live.agent.SaveCheckpoint(ctx, live.tracked, onlyInput, data); err != nil {
		return fmt.Errorf("save checkpoint: %w", checkpointError(ctx, err))
	}
	return nil
}

// LoadCheckpoint sets the variable to which v points to the newest checkpoint of the task. If there
// is none, and outside a worker, it returns false and leaves the variable as it is.
//
// The variable must have the type that was saved. Fields that the type has gained since then are
// zero. For any other difference the error is ErrInvalid, and the variable is unchanged.
func (a *Attempt) LoadCheckpoint(ctx context.Context, v any) (found bool, err error) {
	if err := value.CheckCheckpointTarget(v); err != nil {
		return false, fmt.Errorf("load checkpoint: %w: %w", ErrInvalid, err)
	}
	live := a.live
	if live == nil {
		return false, nil
	}
	defer a.Beat()
	data, err := live.agent.LoadCheckpoint(ctx, live.tracked, onlyInput)
	switch {
	case err != nil:
		return false, fmt.Errorf("load checkpoint: %w", checkpointError(ctx, err))
	case len(data) == 0:
		return false, nil
	}
	if err := value.DecodeCheckpoint(data, v); err != nil {
		return false, fmt.Errorf("load checkpoint: %w: %w", ErrInvalid, err)
	}
	return true, nil
}

// checkRepeatable returns an error if the attempt has done something that counts only together with
// its success.
func (l *liveAttempt) checkRepeatable() error {
	l.mu.Lock()
	submitted, tx := len(l.submits) > 0, l.tx
	l.mu.Unlock()
	if submitted {
		return errors.New("the attempt has submitted a task, which a later attempt would not repeat: submit after the last checkpoint")
	}
	if tx == nil {
		return nil
	}
	tx.mu.Lock()
	defer tx.mu.Unlock()
	if len(tx.snapshot.contentVersions)+len(tx.sets) > 0 { // the transaction has read or written
		return errors.New("the attempt has used its transaction, which a later attempt would not repeat: use it after the last checkpoint")
	}
	return nil
}

// checkpointError converts an error of the agent.
func checkpointError(ctx context.Context, err error) error {
	switch refusal, refused := errors.AsType[*agent.CheckpointError](err); {
	case !refused: // the agent fails otherwise only when ctx ends
		return conn.ContextError(ctx)
	case refusal.Code == api.Code_CONFLICT:
		return fmt.Errorf("%w: %s", ErrLost, refusal.Message)
	default:
		return conn.ReplyError(&api.Error{Code: refusal.Code, Message: refusal.Message})
	}
}
