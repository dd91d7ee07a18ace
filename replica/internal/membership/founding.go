package membership

import (
	"context"
	"fmt"
	"slices"

	"farm/replica/internal/errs"
	"farm/replica/internal/peers"
)

// A farm that is founded without a secret is open: it serves everybody. Its operator must ask for
// that with --open. Without that flag and without a secret, a node may only join an existing farm.
//
// This rule is checked twice. Before a node creates its data folder, package replica calls
// FarmAnswers, so that a refused node writes nothing. But a folder can also be left from a start
// that has not reached a farm, so joinOrFound checks lacksSecret before it founds one.

// ErrNoSecret means that the node would found an open farm, which Config.RefuseOpen forbids.
var ErrNoSecret = fmt.Errorf(`%w: a new farm needs a secret: run "farm secret create farm.secret", and start each node with --secret farm.secret. `+
	`Or add --open, which lets everybody who reaches a node run code and read all data`, errs.ErrConfig)

// FarmAnswers reports whether a node at one of the addresses is secured, or is a member of a farm.
func FarmAnswers(ctx context.Context, pool *peers.Pool, addresses []string) bool {
	return slices.ContainsFunc(pool.Probe(ctx, addresses), func(probe peers.Probe) bool {
		// Only a secured node refuses a key.
		return probe.UnknownKey() || probe.Info.GetCluster() != "" || probe.Info.GetLeader() != ""
	})
}

// lacksSecret reports whether the node must not found a farm, because that would be open.
func (m *Members) lacksSecret() bool { return m.cfg.RefuseOpen && m.keys.Open() }
