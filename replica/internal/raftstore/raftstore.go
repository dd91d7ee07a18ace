// Package raftstore is the store of a real node, whose log is replicated by raft and whose state is
// in a file. Only the parts that a node in memory lacks may import it.
package raftstore

import (
	"farm/fsm"
	"farm/replica/internal/consensus"
	"farm/replica/internal/store"
)

// Store is a store.Store with all methods of its log and its state.
type Store struct {
	store.Store

	// The node sets these fields while it starts, before it serves calls.
	FSM      *fsm.Machine    // the machine in Store.FSM, with its hashes and backups
	Raft     *consensus.Raft // the log in Store.Log, with its members and files
	RaftAddr string
}

// OpenState opens the state.
func (n *Store) OpenState(o fsm.MachineOptions) (err error) {
	if n.FSM, err = fsm.Open(o); err == nil {
		n.Store.FSM = store.State{Machine: n.FSM}
	}
	return err
}

// OpenRaft opens the log and connects it to the state. c has the settings of the node, and OpenRaft
// adds those that follow from the store.
func (n *Store) OpenRaft(c consensus.Config) (err error) {
	c.ID, c.Instance, c.API = n.ID, n.Instance, n.APIAddr
	c.FSM, c.Snapshots, c.Now = n.FSM, n.FSM.Snapshots(), n.Clock.LogTime
	c.MaxEntryBytes, c.NewEntry, c.Results = store.MaxEntry, fsm.NewEntry, entryResults
	if n.Raft, err = consensus.Start(c); err == nil {
		n.Log = n.Raft
		n.RaftAddr, _, _ = consensus.SplitAddress(n.Raft.Address())
	}
	return err
}

// entryResults returns the results of the single commands in a log entry. Package consensus
// passes them to the callers that proposed the commands.
func entryResults(response any) []consensus.Result {
	r, _ := response.(*fsm.Response)
	if r == nil {
		return nil
	}
	out := make([]consensus.Result, len(r.Results))
	for i := range r.Results {
		out[i] = &r.Results[i]
	}
	return out
}
