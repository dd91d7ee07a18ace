package consensus

import (
	"errors"
	"fmt"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"farm/replica/internal/logtypes"
)

// Members returns the members in the newest configuration in the folder of a stopped node. state
// is the node's Config.Snapshots.
func Members(dir string, state raft.SnapshotStore) ([]logtypes.Server, error) {
	list, err := state.List()
	if err != nil {
		return nil, err
	}
	var newest raft.Configuration
	if len(list) > 0 {
		newest = list[0].Configuration
	}
	err = Check(dir, state, func(l *raft.Log) error {
		if l.Type == raft.LogConfiguration && (len(list) == 0 || l.Index > list[0].Index) {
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
	f, err := openFolder(c.Dir, "", log)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	g := newGuard(f.store, StallLimit)
	if err := prepareStart(g, c.Snapshots); err != nil {
		return err
	}
	address, unused := raft.NewInmemTransport(raft.ServerAddress(JoinAddress(c.Address, c.API, c.Instance)))
	alone := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(c.ID), Address: address}}}
	if err := raft.RecoverCluster(c.raft(log), c.FSM, g, g, c.Snapshots, unused, alone); err != nil {
		return fmt.Errorf("consensus: %w", err)
	}
	return nil
}
