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

// Verified has the fields of replica.Verified.
type Verified struct {
	Applied       uint64
	Hash          string
	First, Last   uint64
	Replayed      bool
	LackingChunks uint64
}

// Verify checks the data folder of a node that is not running, as replica.Verify describes.
func Verify(ctx context.Context, dir string) (v *Verified, err error) {
	f, err := OpenUsed(dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if _, _, err := security.ReadKeys(dir); err != nil {
		return nil, err
	}
	quiet := slog.New(slog.DiscardHandler)
	// With a Fatal that returns, failures become errors.
	m, err := fsm.Open(fsm.MachineOptions{Dir: dir, Logger: quiet, Fatal: func(error) {}})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, m.Close()) }()
	if err := m.Verify(ctx); err != nil {
		return nil, err
	}
	v = &Verified{}
	if v.Applied, v.Hash, err = m.Hash(ctx); err != nil {
		return nil, err
	}
	if v.LackingChunks, err = verifyChunks(ctx, dir, m); err != nil {
		return nil, err
	}
	scratch, err := os.MkdirTemp("", "farm-verify-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	replayed, err := fsm.Open(fsm.MachineOptions{Dir: scratch, Logger: quiet, Fatal: func(error) {}})
	if err != nil {
		return nil, err
	}
	defer func() { err = cmp.Or(err, replayed.Close()) }() // Close would only repeat the failure of an entry
	if err := v.read(ctx, f.RaftDir(), m, replayed); err != nil {
		return v, err
	}
	if v.Replayed {
		if err := v.compare(ctx, m, replayed); err != nil {
			return v, err
		}
	}
	if _, err := Rehearse(ctx, f.RaftDir(), m); err != nil {
		return v, fmt.Errorf("the state after entry %d and the log entries %d to %d match their checksums, but %w", v.Applied, v.First, v.Last, err)
	}
	return v, nil
}

// read reads the whole log. If the log still begins with entry 1, read replays the entries that the
// state contains on a second, empty machine.
func (v *Verified) read(ctx context.Context, dir string, m, replayed *fsm.Machine) error {
	err := eachEntry(ctx, dir, m, func(l *raft.Log) error {
		v.Last = l.Index
		if v.First == 0 {
			v.First = l.Index
		}
		if v.First != 1 || l.Index > v.Applied {
			return nil
		}
		return Apply(replayed, l)
	})
	v.Replayed = v.First == 1 && v.Last >= v.Applied
	return err
}

func (v *Verified) compare(ctx context.Context, m, replayed *fsm.Machine) error {
	applied, hash, err := replayed.Hash(ctx)
	if err != nil {
		return err
	}
	_, was := m.Chain() // hashes over all applied entries
	_, is := replayed.Chain()
	if applied != v.Applied || hash != v.Hash || was != is {
		return fmt.Errorf("%w: the state has the hash %.12s at entry %d, but the replay has %.12s at entry %d", ErrReplay, v.Hash, v.Applied, hash, applied)
	}
	return nil
}
