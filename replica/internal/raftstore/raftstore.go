// Package raftstore is the store of a real node, whose log is replicated by raft and whose state is
// in a file. Tests can also run a node in memory (package memnode), which must not link raft. So
// only the parts that such a node lacks may import this package.
package raftstore

import (
	"farm/fsm"
	"farm/replica/internal/consensus"
	"farm/replica/internal/store"
)

// Store is a store.Store that also has its log and its state with their concrete types, which offer
// more than the interfaces of package store.
type Store struct {
	store.Store

	// The node sets these fields while it starts, before it serves calls.
	FSM      *fsm.Machine    // the machine in Store.FSM, with its hashes and backups
	Raft     *consensus.Raft // the log in Store.Log, with its members and files
	RaftAddr string
}

// OpenState opens the state machine with its file.
func (s *Store) OpenState(options fsm.MachineOptions) (err error) {
	s.FSM, err = fsm.Open(options)
	if err != nil {
		return err
	}
	s.Store.FSM = store.State{Machine: s.FSM}
	return nil
}

// OpenRaft opens the log and connects it to the state. cfg has the settings of the node, and
// OpenRaft adds those that follow from the store.
func (s *Store) OpenRaft(cfg consensus.Config) (err error) {
	cfg.ID = s.ID
	cfg.Instance = s.Instance
	cfg.API = s.APIAddr
	cfg.FSM = s.FSM
	cfg.Snapshots = s.FSM.Snapshots()
	cfg.Now = s.Clock.LogTime
	cfg.MaxEntryBytes = store.MaxEntry
	cfg.NewEntry = fsm.NewEntry
	cfg.Results = entryResults
	s.Raft, err = consensus.Start(cfg)
	if err != nil {
		return err
	}
	s.Log = s.Raft
	s.RaftAddr, _, _ = consensus.SplitAddress(s.Raft.Address())
	return nil
}

// entryResults returns the results of the single commands in a log entry. Package consensus
// passes them to the callers that proposed the commands.
func entryResults(response any) []consensus.Result {
	r, _ := response.(*fsm.Response)
	if r == nil {
		return nil
	}
	results := make([]consensus.Result, len(r.Results))
	for i := range r.Results {
		results[i] = &r.Results[i]
	}
	return results
}
