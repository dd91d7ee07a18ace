package consensus

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// Keys under which raft stores its stable values.
var (
	currentTermKey = []byte("CurrentTerm")
	voteTermKey    = []byte("LastVoteTerm")
	voteKey        = []byte("LastVoteCand")
)

// installedReporter is a snapshot store that can report whether the state comes from a snapshot,
// and no entry was applied since. Only then can the log end before the state does.
type installedReporter interface{ Installed() bool }

// loggedReporter is a snapshot store that knows the index of an applied entry, which the state on
// disk may not contain yet. If the state lacks that entry, the log must have it. Logged returns 0
// if no such index is known.
type loggedReporter interface{ Logged() uint64 }

// prepareStart repairs the log after a crash, so that raft can start. It returns ErrCorrupt if the
// log and the state do not fit together.
func prepareStart(g *guardedStore, snapshots raft.SnapshotStore) error {
	stateIndex, outdated, err := compareLog(g, snapshots)
	if err != nil {
		return err
	}
	first, last, err := storedRange(g)
	if err != nil {
		return err
	}
	if outdated {
		return g.DeleteRange(first, last)
	}
	if stateIndex == 0 && last == 0 { // neither a state nor a log
		return resetTerm(g)
	}
	return nil
}

// compareLog checks that no entry is missing between the state and the log. It returns the index
// of the last entry in the state, and whether the whole log is outdated. That happens if a node
// dies while it installs a snapshot: its log then ends before the state does.
func compareLog(g *guardedStore, snapshots raft.SnapshotStore) (stateIndex uint64, outdated bool, err error) {
	state, err := newestSnapshot(snapshots)
	if err != nil {
		return 0, false, err
	}
	stateIndex = state.Index
	first, last, err := storedRange(g)
	if err != nil {
		return 0, false, err
	}
	if first > stateIndex+1 {
		return 0, false, fmt.Errorf("%w: entries are missing: the log begins with entry %d, but the state ends with entry %d", ErrCorrupt, first, stateIndex)
	}
	if s, ok := snapshots.(loggedReporter); ok && s.Logged() > max(stateIndex, last) {
		return 0, false, fmt.Errorf("%w: entries are missing: the log ends with entry %d, but the node has applied entry %d", ErrCorrupt, last, s.Logged())
	}
	if last >= stateIndex {
		return stateIndex, false, nil
	}
	// The log ends before the state does, which only an installed snapshot explains.
	if s, ok := snapshots.(installedReporter); !ok || !s.Installed() {
		return 0, false, fmt.Errorf("%w: entries are missing: the log ends with entry %d, but the state contains entry %d", ErrCorrupt, last, stateIndex)
	}
	outdated = last > 0 // an empty log has nothing to delete
	return stateIndex, outdated, nil
}

// resetTerm sets the term of a node without entries to 0, unless the node has voted. A node that
// died while it founded a cluster can have a term and nothing else, and raft refuses to found a
// cluster on a node that has a term. The change is safe: other nodes cannot depend on the term of
// a node that has neither voted nor stored an entry.
func resetTerm(g *guardedStore) error {
	term, termErr := g.GetUint64(currentTermKey)
	voteTerm, voteErr := g.GetUint64(voteTermKey)
	if err := errors.Join(termErr, voteErr); err != nil {
		return err
	}
	if hasVoted := voteTerm > 0; term == 0 || hasVoted {
		return nil
	}
	return g.SetUint64(currentTermKey, 0)
}
