package replica

import (
	"context"
	"errors"

	"farm/fsm"
	"farm/replica/internal/consensus"
	"farm/replica/internal/folder"
	"farm/replica/internal/logtypes"
	"farm/replica/internal/membership"
	"farm/replica/internal/peers"
	"farm/replica/internal/security"
	"farm/scheduler/record"
)

// The floor, record.FloorLevel, is the lowest feature level at which this release serves. A farm
// with an older state raises its level to the floor. A member whose release lacks that level could
// not follow, so a node refuses to start while it finds such a member.

// HoldLevel makes the node keep the feature level of its farm from rising above the given one, as a
// node of an older version does. It has no effect on a level that the farm has already reached.
// Validate refuses a level below record.FloorLevel.
func (c *Config) HoldLevel(level uint64) {
	c.level = min(max(level, record.FirstLevel), record.NewestLevel)
}

// refuseOlderNodes returns ErrJoin if the stored state is below the floor, and another node of the
// farm runs a build that lacks the floor. It changes nothing in the data folder, so the earlier
// release can start again there. It must run before the node listens, so that nodes which start
// together do not wait for each other's answers.
//
// It leaves a folder that it cannot read to openData, which explains the damage. It does not read
// the log, so it can miss a member that has joined in the last seconds before a kill. Package
// membership asks again before the level rises.
func refuseOlderNodes(ctx context.Context, cfg Config) (err error) {
	data, err := folder.OpenUsed(cfg.Data)
	switch {
	case errors.Is(err, folder.ErrDataInUse):
		return err
	case errors.Is(err, folder.ErrNoNode) && cfg.Token == nil:
		// A new node of a farm without tokens knows no members, and asks the nodes of Join.
		return askForOlderNodes(ctx, security.EmptyKeyring(), cfg.ID, nil, cfg.Join)
	case err != nil:
		// The folder cannot be read, or the node is new in a secured farm. There it gets answers
		// only after it has enrolled its key.
		return nil
	}
	defer func() { err = errors.Join(err, data.Close()) }()
	level, raftConfig, stateErr := fsm.Peek(cfg.Data)
	if stateErr != nil || level >= record.FloorLevel {
		return nil
	}
	keys, err := security.ReadKeyring(cfg.Data, data.ID, cfg.Token)
	if err != nil {
		return err
	}
	return askForOlderNodes(ctx, keys, data.ID, consensus.ServersOf(raftConfig), cfg.Join)
}

// askForOlderNodes asks the members and the addresses in join for their feature levels, and returns
// ErrJoin if one of them lacks the floor.
func askForOlderNodes(ctx context.Context, keys *security.Keyring, selfID string, members []logtypes.Server, join []string) error {
	// The pool needs no cluster ID, because the instances of the members identify the cluster.
	pool := peers.NewPool(noClusterID, keys.Handshake)
	defer pool.Close()
	return membership.RefuseOlder(ctx, pool, selfID, members, join)
}

// noClusterID serves the connections that a node opens before it has loaded its state.
func noClusterID() string { return "" }
