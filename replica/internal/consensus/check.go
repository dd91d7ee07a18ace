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
// It also calls visit for each entry of the log, the oldest first, until visit returns an error.
// The last entries were possibly never committed. snapshots is the node's Config.Snapshots.
func Check(dir string, snapshots raft.SnapshotStore, visit func(*raft.Log) error) (err error) {
	if _, err := os.Stat(filepath.Join(dir, kindFile)); err != nil {
		return fmt.Errorf("%w: %w", ErrNoLog, err)
	}
	f, err := openFolder(dir, anyKind, hclog.NewNullLogger())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	guarded := newGuardedStore(f.store, StallLimit)
	// Read the term and the vote only to verify their checksums.
	_, termErr := guarded.GetUint64(currentTermKey)
	_, voteTermErr := guarded.GetUint64(voteTermKey)
	_, voteErr := guarded.Get(voteKey)
	if err := errors.Join(termErr, voteTermErr, voteErr); err != nil {
		return err
	}
	if _, _, err := compareLog(guarded, snapshots); err != nil {
		return err
	}
	return readEntries(guarded, visit)
}

// readEntries calls visit for each entry of the log, the oldest first, until visit returns an
// error.
func readEntries(guarded *guardedStore, visit func(*raft.Log) error) error {
	first, err := guarded.FirstIndex()
	if err != nil || first == 0 { // the first index of an empty log is 0
		return err
	}
	last, err := guarded.LastIndex()
	if err != nil {
		return err
	}
	for i := first; i <= last; i++ {
		l := &raft.Log{}
		if err := guarded.GetLog(i, l); err != nil {
			return fmt.Errorf("consensus: reading entry %d: %w", i, missingIsCorrupt(err))
		}
		if err := visit(l); err != nil {
			return err
		}
	}
	return nil
}

// missingIsCorrupt turns raft.ErrLogNotFound into ErrCorrupt. Use it for an entry that the log must
// contain.
func missingIsCorrupt(err error) error {
	if errors.Is(err, raft.ErrLogNotFound) {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return err
}
