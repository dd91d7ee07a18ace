package consensus

import (
	"errors"
	"fmt"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"farm/replica/internal/logtypes"
)

// Members returns the members in the newest configuration in the folder of a stopped node.
// snapshots is the node's Config.Snapshots.
func Members(dir string, snapshots raft.SnapshotStore) ([]logtypes.Server, error) {
	state, err := newestSnapshot(snapshots)
	if err != nil {
		return nil, err
	}
	newest := state.Configuration
	err = Check(dir, snapshots, func(l *raft.Log) error {
		if l.Type == raft.LogConfiguration && l.Index > state.Index {
			newest = raft.DecodeConfiguration(l.Data)
		}
		return nil
	})
	return toServers(newest.Servers), err
}

// ServersOf returns the members in a stored configuration.
func ServersOf(c raft.Configuration) []logtypes.Server { return toServers(c.Servers) }

// MakeOnlyMember makes a stopped node the only member of its cluster. The node keeps everything in
// its log. The other members must never start again with their old data, because they could elect
// their own leader. Config.Address must be set. Config.Bind is ignored.
func MakeOnlyMember(c Config) (err error) {
	c = c.withDefaults()
	log := hclog.NewNullLogger()
	f, err := openFolder(c.Dir, anyKind, log)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	guarded := newGuardedStore(f.store, StallLimit)
	if err := prepareStart(guarded, c.Snapshots); err != nil {
		return err
	}
	// RecoverCluster demands a transport, but sends nothing.
	address, unusedTransport := raft.NewInmemTransport(raft.ServerAddress(JoinAddress(c.Address, c.API, c.Instance)))
	alone := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(c.ID), Address: address}}}
	// guarded is both the log store and the stable store.
	if err := raft.RecoverCluster(c.raftConfig(log), c.FSM, guarded, guarded, c.Snapshots, unusedTransport, alone); err != nil {
		return fmt.Errorf("consensus: %w", err)
	}
	return nil
}
