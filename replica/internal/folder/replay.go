package folder

import (
	"context"
	"errors"
	"runtime"

	"github.com/hashicorp/raft"

	"farm/fsm"
	"farm/replica/internal/consensus"
	"farm/scheduler"
)

// eachEntry calls visit for each entry of the log in raftDir, after it has checked that the log
// continues the state of m.
func eachEntry(ctx context.Context, raftDir string, m *fsm.Machine, visit func(*raft.Log) error) error {
	err := consensus.Check(raftDir, m.Snapshots(), func(l *raft.Log) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		return visit(l)
	})
	if errors.Is(err, consensus.ErrNoLog) && mayLackLog(m) {
		return nil
	}
	return err
}

// mayLackLog reports whether a node has died during its first start, or has not started since a
// restore.
func mayLackLog(m *fsm.Machine) bool {
	restored := false
	m.View(func(s *scheduler.State) { restored = s.RestoredFrom() != 0 })
	lastCommand, _ := m.Chain()
	// A restored state has applied no command from a log.
	return m.Applied() == 0 || (lastCommand == 0 && restored)
}

// Stored describes the state that a machine has on disk. The index is 0 for a new state.
func Stored(m *fsm.Machine) (*raft.SnapshotMeta, error) {
	list, err := m.Snapshots().List()
	if len(list) == 0 {
		return &raft.SnapshotMeta{}, err
	}
	return list[0], err
}

// EachPending calls visit for the entries of the log in raftDir that follow the state of m on disk.
// The last ones may never have been committed.
func EachPending(ctx context.Context, raftDir string, m *fsm.Machine, visit func(*raft.Log) error) error {
	state, err := Stored(m)
	if err != nil {
		return err
	}
	return eachEntry(ctx, raftDir, m, after(state, visit))
}

// after returns a function that calls visit only for the entries that continue a state.
//
// It leaves out the remains of a deposed leader. For example, a follower has the entries 100 to 300
// of term 2, and then receives a snapshot up to entry 200 of term 3. Raft keeps the entries 201 to
// 300 until the leader replaces them. They do not continue the snapshot, because terms never fall.
func after(state *raft.SnapshotMeta, visit func(*raft.Log) error) func(*raft.Log) error {
	index, term := state.Index, state.Term
	return func(l *raft.Log) error {
		if l.Index != index+1 || l.Term < term {
			return nil
		}
		index, term = l.Index, l.Term
		return visit(l)
	}
}

// Rehearse tries the entries of EachPending in memory, and changes neither m nor its file. It
// returns the index of the last entry that it has tried, or 0. If the scheduler panics, the error
// is a *problem.BugError.
func Rehearse(ctx context.Context, raftDir string, m *fsm.Machine) (tried uint64, err error) {
	var rehearsal *fsm.Machine
	err = EachPending(ctx, raftDir, m, func(l *raft.Log) (err error) {
		if rehearsal == nil { // most folders have no such entries, and a second state takes time and memory
			if rehearsal, err = m.Rehearsal(); err != nil {
				return err
			}
		}
		tried = l.Index
		return Apply(rehearsal, l)
	})
	return tried, err
}

// Apply applies an entry to a machine whose MachineOptions.Fatal returns. Such a machine panics
// with its failure, and Apply returns that. The machine is unusable after an error.
func Apply(m *fsm.Machine, l *raft.Log) (err error) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case *fsm.EntryError:
			err = p.Unwrap()
		case runtime.Error:
			panic(p)
		case error:
			err = p
		default:
			panic(p)
		}
	}()
	m.Apply(l)
	return nil
}
