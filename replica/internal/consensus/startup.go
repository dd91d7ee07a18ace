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

// installedReporter is a snapshot store that can report whether the state comes from a snapshot
// and no entry was applied since. Only then can the log end before the state does.
type installedReporter interface{ Installed() bool }

// loggedReporter is a snapshot store that can know an applied entry after the end of the state.
type loggedReporter interface{ Logged() uint64 }

// prepareStart repairs the log after a crash, so that raft can start. It returns ErrCorrupt if the
// log and the state do not fit together.
func prepareStart(g *guard, state raft.SnapshotStore) error {
	index, outdated, err := compareLog(g, state)
	if err != nil {
		return err
	}
	first, err1 := g.FirstIndex()
	last, err2 := g.LastIndex()
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	if outdated {
		return g.DeleteRange(first, last)
	}
	if index == 0 && last == 0 {
		return resetTerm(g)
	}
	return nil
}

// compareLog checks that no entry is missing between the state and the log. It returns the index
// of the last entry in the state, and whether the whole log is outdated. That happens if a node
// dies while it installs a snapshot: its log then ends before the state does.
func compareLog(g *guard, state raft.SnapshotStore) (index uint64, outdated bool, err error) {
	list, err := state.List()
	if err != nil {
		return 0, false, err
	}
	if len(list) > 0 {
		index = list[0].Index
	}
	first, err1 := g.FirstIndex()
	last, err2 := g.LastIndex()
	if err := errors.Join(err1, err2); err != nil {
		return 0, false, err
	}
	if first > index+1 {
		return 0, false, fmt.Errorf("%w: entries are missing: the log begins with entry %d, but the state ends with entry %d", ErrCorrupt, first, index)
	}
	if s, ok := state.(loggedReporter); ok && s.Logged() > max(index, last) {
		return 0, false, fmt.Errorf("%w: entries are missing: the log ends with entry %d, but the node has applied entry %d", ErrCorrupt, last, s.Logged())
	}
	if last >= index {
		return index, false, nil
	}
	if s, ok := state.(installedReporter); !ok || !s.Installed() {
		return 0, false, fmt.Errorf("%w: entries are missing: the log ends with entry %d, but the state contains entry %d", ErrCorrupt, last, index)
	}
	return index, last > 0, nil
}

// resetTerm sets the term of a node without entries to 0, unless the node has voted. A node that
// died while it founded a cluster can have a term and nothing else, and raft refuses to found a
// cluster on a node that has a term. The change is safe: other nodes cannot depend on the term of
// a node that has neither voted nor stored an entry.
func resetTerm(g *guard) error {
	term, err1 := g.GetUint64(currentTermKey)
	voted, err2 := g.GetUint64(voteTermKey)
	if err := errors.Join(err1, err2); err != nil || term == 0 || voted > 0 {
		return err
	}
	return g.SetUint64(currentTermKey, 0)
}
