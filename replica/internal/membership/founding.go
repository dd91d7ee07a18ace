package membership

import (
	"context"
	"fmt"
	"slices"

	"farm/replica/internal/errs"
	"farm/replica/internal/peers"
)

// A farm that is founded without a secret serves everybody, so its operator must ask for that. A
// node with a new folder is refused before it writes anything, unless it can join a farm that
// exists. A folder can also be left from a start that has not reached a farm, so joinOrFound checks
// again.

// ErrNoSecret means that the node would found an open farm, which Config.RefuseOpen forbids.
var ErrNoSecret = fmt.Errorf(`%w: a new farm needs a secret: run "farm secret create farm.secret", and start each node with --secret farm.secret. `+
	`Or add --open, which lets everybody who reaches a node run code and read all data`, errs.ErrConfig)

// FarmAnswers reports whether a node at one of the addresses is secured, or is a member of a farm.
func FarmAnswers(ctx context.Context, ask *peers.Pool, addresses []string) bool {
	return slices.ContainsFunc(ask.Probe(ctx, addresses), func(p peers.Probe) bool {
		// Only a secured node refuses a key.
		return p.UnknownKey() || p.Info.GetCluster() != "" || p.Info.GetLeader() != ""
	})
}

// lacksSecret reports whether the node must not found a farm, because that would be open.
func (n *Members) lacksSecret() bool { return n.cfg.RefuseOpen && n.keys.Open() }
