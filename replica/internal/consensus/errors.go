package consensus

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"farm/replica/internal/logtypes"
)

// Errors of proposals and membership changes. After ErrUnknown the command may or may not be
// committed. After any other error, this call has not put it into the log and never will.
var (
	// ErrNotLeader is returned if this node is not the leader, or is transferring its leadership.
	// The request was not carried out. Send it to the leader.
	ErrNotLeader = errors.New("consensus: this node is not the leader")

	// ErrStopped is returned after Shutdown has begun. It wraps ErrNotLeader.
	ErrStopped = fmt.Errorf("%w: it has been shut down", ErrNotLeader)

	// ErrUnknown is returned if the command may be committed, now or later: the node lost its
	// leadership, or the caller stopped waiting, before the answer came. Repeat the command with
	// the same request ID.
	ErrUnknown = errors.New("consensus: the outcome of the command is unknown")

	// ErrOverloaded is returned if Config.MaxWaiting or Config.MaxWaitingBytes is reached. Try
	// again later.
	ErrOverloaded = logtypes.ErrOverloaded

	// ErrTooLarge is returned for a command that is larger than Config.MaxEntryBytes.
	ErrTooLarge = logtypes.ErrTooLarge

	// ErrBusy is returned if a membership change or a transfer could not start in time because
	// another one was in progress. Nothing was changed.
	ErrBusy = errors.New("consensus: another change of the members or the leader is in progress")

	// ErrAlreadyBootstrapped is returned by Bootstrap if the node already has a log, a vote or a
	// term. Ignore it if the call was a repetition.
	ErrAlreadyBootstrapped = errors.New("consensus: this node already belongs to a cluster")

	// ErrNoPeer is returned by Transfer if the cluster has no other voter.
	ErrNoPeer = errors.New("consensus: there is no other voter")

	// ErrStuck is returned by Shutdown if raft or the state machine did not stop within
	// ShutdownLimit. The log store is then possibly still in use, so the process should end.
	ErrStuck = errors.New("consensus: raft did not stop in time")
)

// Errors of the data folder and the state machine.
var (
	// ErrLocked is returned by Start if another process uses the folder.
	ErrLocked = errors.New("consensus: the folder is in use by another process")

	// ErrLogStore is returned by Start if the folder contains another kind of log store than
	// Config.LogStore.
	ErrLogStore = errors.New("consensus: the folder holds another kind of log store")

	// ErrCorrupt means that an entry or a stable value on disk is damaged, or that entries are
	// missing. The error names them.
	ErrCorrupt = errors.New("consensus: the log on disk is corrupt")

	// ErrStalled means that a write took longer than StallLimit.
	ErrStalled = errors.New("consensus: the disk is stuck")

	// ErrWrite means that a write to the log or the stable store failed.
	ErrWrite = errors.New("consensus: writing the log failed")

	// ErrStateMachine means that the number of results from the state machine differs from the
	// number of commands in the entry.
	ErrStateMachine = errors.New("consensus: the state machine did not answer every command")
)

// proposalError converts an error of raft's Apply. The result wraps ErrUnknown unless raft
// returned the error before it put the entry into its log.
func proposalError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader):
		return ErrNotLeader
	case errors.Is(err, raft.ErrLeadershipTransferInProgress), errors.Is(err, raft.ErrEnqueueTimeout):
		return fmt.Errorf("%w: %w", ErrNotLeader, err)
	default:
		return fmt.Errorf("%w: %w", ErrUnknown, err)
	}
}

// changeError converts an error of a membership change or a transfer. Unlike for a proposal, an
// error that is not listed here means that raft has refused the request.
func changeError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader):
		return ErrNotLeader
	case errors.Is(err, raft.ErrLeadershipTransferInProgress), errors.Is(err, raft.ErrEnqueueTimeout):
		return fmt.Errorf("%w: %w", ErrBusy, err)
	case errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrRaftShutdown):
		return fmt.Errorf("%w: %w", ErrUnknown, err)
	case errors.Is(err, ErrUnknown), errors.Is(err, ErrNotLeader): // already an error of this package
		return err
	default:
		return fmt.Errorf("consensus: %w", err)
	}
}

// waitInterrupted returns the error for a caller that stopped waiting.
func waitInterrupted(ctx context.Context) error {
	return fmt.Errorf("%w: %w", ErrUnknown, context.Cause(ctx))
}
