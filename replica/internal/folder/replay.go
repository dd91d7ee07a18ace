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

// A node writes its state to disk in the background, so the log of a stopped node can have entries
// that the state on disk lacks: the "pending" entries. The functions of this file read and apply
// the log of such a node, for tools that verify or repair its folder.

// eachEntry calls visit for each entry of the log in raftDir, after it has checked that the log
// continues the machine's state.
func eachEntry(ctx context.Context, raftDir string, machine *fsm.Machine, visit func(*raft.Log) error) error {
	err := consensus.Check(raftDir, machine.Snapshots(), func(entry *raft.Log) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		return visit(entry)
	})
	if errors.Is(err, consensus.ErrNoLog) && mayLackLog(machine) {
		return nil
	}
	return err
}

// mayLackLog reports whether a state is valid without a log. That is so if the node has died during
// its first start, or has not started since a restore.
func mayLackLog(machine *fsm.Machine) bool {
	restored := false
	machine.View(func(s *scheduler.State) { restored = s.RestoredFrom() != 0 })
	lastCommandIndex, _ := machine.Chain()
	isNew := machine.Applied() == 0
	isJustRestored := restored && lastCommandIndex == 0 // it has applied no command from a log
	return isNew || isJustRestored
}

// Stored describes the state that a machine has on disk. The index is 0 for a new state.
func Stored(machine *fsm.Machine) (*raft.SnapshotMeta, error) {
	list, err := machine.Snapshots().List()
	if len(list) == 0 {
		return &raft.SnapshotMeta{}, err
	}
	return list[0], err
}

// EachPending calls visit for the entries of the log in raftDir that follow the machine's state on
// disk. The last ones may never have been committed.
func EachPending(ctx context.Context, raftDir string, machine *fsm.Machine, visit func(*raft.Log) error) error {
	state, err := Stored(machine)
	if err != nil {
		return err
	}
	return eachEntry(ctx, raftDir, machine, onlyContinuing(state, visit))
}

// onlyContinuing returns a function that calls visit only for the entries that continue a state.
//
// It leaves out the remains of a deposed leader. For example, a follower has the entries 100 to 300
// of term 2, and then receives a snapshot up to entry 200 of term 3. Raft keeps the entries 201 to
// 300 until the leader replaces them. They do not continue the snapshot, because terms never fall.
func onlyContinuing(state *raft.SnapshotMeta, visit func(*raft.Log) error) func(*raft.Log) error {
	index, term := state.Index, state.Term // of the last entry so far
	return func(entry *raft.Log) error {
		if entry.Index != index+1 || entry.Term < term {
			return nil
		}
		index, term = entry.Index, entry.Term
		return visit(entry)
	}
}

// Rehearse applies the pending entries to a copy of the state in memory, to see whether the node
// could start, and changes neither the machine nor its file. It returns the index of the last entry
// that it has tried, or 0. If the scheduler panics, the error is a *problem.BugError.
func Rehearse(ctx context.Context, raftDir string, machine *fsm.Machine) (tried uint64, err error) {
	var rehearsal *fsm.Machine
	err = EachPending(ctx, raftDir, machine, func(entry *raft.Log) (err error) {
		// Create the copy only now, because it is expensive and most folders have no pending
		// entries.
		if rehearsal == nil {
			if rehearsal, err = machine.Rehearsal(); err != nil {
				return err
			}
		}
		tried = entry.Index
		return Apply(rehearsal, entry)
	})
	return tried, err
}

// Apply applies an entry to a machine, and returns its failure as an error. The machine must have a
// MachineOptions.Fatal that returns: it then panics with its failure, and Apply recovers that. The
// machine is unusable after an error.
func Apply(machine *fsm.Machine, entry *raft.Log) (err error) {
	defer func() {
		switch p := recover().(type) {
		case nil:
			return
		case *fsm.EntryError:
			err = p.Unwrap()
		case runtime.Error: // a bug, and not a failure that the machine has reported
			panic(p)
		case error:
			err = p
		default:
			panic(p)
		}
	}()
	machine.Apply(entry)
	return nil
}
