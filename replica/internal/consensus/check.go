package consensus

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// ErrNoLog is returned by Check if the folder contains no log.
var ErrNoLog = errors.New("consensus: the folder holds no log")

// Check reads the folder of a stopped node in the same way as Start, and returns the same errors.
// It also calls fn for each entry of the log, the oldest first, until fn returns an error. The
// last entries were possibly never committed. state is the node's Config.Snapshots.
func Check(dir string, state raft.SnapshotStore, fn func(*raft.Log) error) (err error) {
	if _, err := os.Stat(filepath.Join(dir, kindFile)); err != nil {
		return fmt.Errorf("%w: %w", ErrNoLog, err)
	}
	f, err := openFolder(dir, "", hclog.NewNullLogger())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	g := newGuard(f.store, StallLimit)
	// Read the term and the vote only to verify their checksums.
	_, err1 := g.GetUint64(currentTermKey)
	_, err2 := g.GetUint64(voteTermKey)
	_, err3 := g.Get(voteKey)
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	if _, _, err := compareLog(g, state); err != nil {
		return err
	}
	return readEntries(g, fn)
}

// missingIsCorrupt converts the error for an entry that the log must contain.
func missingIsCorrupt(err error) error {
	if errors.Is(err, raft.ErrLogNotFound) {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return err
}

func readEntries(g *guard, fn func(*raft.Log) error) error {
	first, err := g.FirstIndex()
	if err != nil || first == 0 { // the first index of an empty log is 0
		return err
	}
	last, err := g.LastIndex()
	if err != nil {
		return err
	}
	for i := first; i <= last; i++ {
		l := &raft.Log{}
		if err := g.GetLog(i, l); err != nil {
			return fmt.Errorf("consensus: reading entry %d: %w", i, missingIsCorrupt(err))
		}
		if err := fn(l); err != nil {
			return err
		}
	}
	return nil
}
