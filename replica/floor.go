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

// The floor, record.FloorLevel, is the lowest feature level at which this release serves. A node
// raises an older state to the floor, which nodes of too old a release cannot follow.

// HoldLevel makes the node keep the feature level of its farm from rising above the given one, as a
// node of an older version does. It has no effect on a level that the farm has already reached.
// Validate refuses a level below record.FloorLevel.
func (c *Config) HoldLevel(level uint64) {
	c.level = min(max(level, record.FirstLevel), record.NewestLevel)
}

// refuseOlderNodes returns ErrJoin if the stored state is below the floor, and another node of the
// farm runs a build that lacks the floor. It changes nothing in the data folder, so the earlier
// release can start again there. It must run before the node listens, so that nodes which start
// together do not wait for each other.
//
// It leaves a folder that it cannot read to openData, which explains the damage. It does not read
// the log, so it can miss a member that has joined in the last seconds before a kill. Package
// membership asks again before the level rises.
func refuseOlderNodes(ctx context.Context, cfg Config) (err error) {
	f, err := folder.OpenUsed(cfg.Data)
	switch {
	case errors.Is(err, folder.ErrDataInUse):
		return err
	case errors.Is(err, folder.ErrNoNode) && cfg.Token == nil: // a new node of an open farm
		return askForOlderNodes(ctx, security.EmptyKeyring(), cfg.ID, nil, cfg.Join)
	case err != nil: // also for a new node of a secured farm, which gets answers only when it has enrolled its key
		return nil
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	level, configuration, stateErr := fsm.Peek(cfg.Data)
	if stateErr != nil || level >= record.FloorLevel {
		return nil
	}
	keys, err := security.ReadKeyring(cfg.Data, f.ID, cfg.Token)
	if err != nil {
		return err
	}
	return askForOlderNodes(ctx, keys, f.ID, consensus.ServersOf(configuration), cfg.Join)
}

func askForOlderNodes(ctx context.Context, keys *security.Keyring, self string, members []logtypes.Server, join []string) error {
	// The pool names no cluster, because the instances of the members identify the cluster.
	ask := peers.NewPool(func() string { return "" }, keys.Handshake)
	defer ask.Close()
	return membership.RefuseOlder(ctx, ask, self, members, join)
}
