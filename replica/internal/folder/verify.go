package folder

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"github.com/hashicorp/raft"

	"farm/fsm"
	"farm/replica/internal/security"
)

// ErrReplay means that replaying the log leads to a different state.
var ErrReplay = errors.New("replaying the log leads to a different state")

// Verified is the result of Verify. It has the fields of replica.Verified.
type Verified struct {
	Applied       uint64 // index of the last log entry in the state
	Hash          string // of the state
	First, Last   uint64 // indexes of the first and the last entry in the log; 0 if it is empty
	Replayed      bool   // the log reaches from entry 1 to the state, so Verify has replayed it
	LackingChunks uint64 // number of chunks that the node has not fetched yet
}

// Verify checks the data folder of a node that is not running: its keys, its state, its files of
// chunks and its log. After an error in the log, the result describes what was read until then.
// replica.Verify lists the errors.
func Verify(ctx context.Context, dir string) (result *Verified, err error) {
	f, err := OpenUsed(dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if _, _, err := security.ReadKeys(dir); err != nil {
		return nil, err
	}

	// Check the state and its chunks.
	machine, err := openQuietly(dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, machine.Close()) }()
	if err := machine.Verify(ctx); err != nil {
		return nil, err
	}
	result = &Verified{}
	if result.Applied, result.Hash, err = machine.Hash(ctx); err != nil {
		return nil, err
	}
	if result.LackingChunks, err = verifyChunks(ctx, dir, machine); err != nil {
		return nil, err
	}

	// Read the log. If it is complete, a replay on an empty state must lead to the same state.
	scratch, err := os.MkdirTemp("", "farm-verify-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	replayed, err := openQuietly(scratch)
	if err != nil {
		return nil, err
	}
	defer func() { err = cmp.Or(err, replayed.Close()) }() // Close would only repeat the failure of an entry
	if err := result.readAndReplay(ctx, f.RaftDir(), machine, replayed); err != nil {
		return result, err
	}
	if result.Replayed {
		if err := result.compareWithReplay(ctx, machine, replayed); err != nil {
			return result, err
		}
	}

	// Try the entries that the node would apply at its next start.
	if _, err := Rehearse(ctx, f.RaftDir(), machine); err != nil {
		return result, fmt.Errorf("the state after entry %d and the log entries %d to %d match their checksums, but %w", result.Applied, result.First, result.Last, err)
	}
	return result, nil
}

// openQuietly opens a state machine that logs nothing, and whose failures become errors instead of
// ending the process (see Apply).
func openQuietly(dir string) (*fsm.Machine, error) {
	return fsm.Open(fsm.MachineOptions{Dir: dir, Logger: slog.New(slog.DiscardHandler), Fatal: func(error) {}})
}

// readAndReplay reads the whole log, and sets First, Last and Replayed. If the log still begins
// with entry 1, it applies the entries that the state contains to replayed, an empty machine.
func (v *Verified) readAndReplay(ctx context.Context, raftDir string, machine, replayed *fsm.Machine) error {
	err := eachEntry(ctx, raftDir, machine, func(entry *raft.Log) error {
		v.Last = entry.Index
		if v.First == 0 {
			v.First = entry.Index
		}
		if v.First != 1 || entry.Index > v.Applied {
			return nil
		}
		return Apply(replayed, entry)
	})
	v.Replayed = v.First == 1 && v.Last >= v.Applied
	return err
}

// compareWithReplay returns ErrReplay unless both machines have the same state, and have applied
// the same entries.
func (v *Verified) compareWithReplay(ctx context.Context, machine, replayed *fsm.Machine) error {
	applied, hash, err := replayed.Hash(ctx)
	if err != nil {
		return err
	}
	_, originalChain := machine.Chain() // a hash over all applied commands
	_, replayedChain := replayed.Chain()
	if applied != v.Applied || hash != v.Hash || originalChain != replayedChain {
		return fmt.Errorf("%w: the state has the hash %.12s at entry %d, but the replay has %.12s at entry %d", ErrReplay, v.Hash, v.Applied, hash, applied)
	}
	return nil
}
