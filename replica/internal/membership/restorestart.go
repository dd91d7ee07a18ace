package membership

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"farm/replica/internal/background"
	"farm/replica/internal/errs"
	"farm/replica/internal/folder"
	"farm/replica/internal/logtypes"
)

// justRestored reports whether Restore has created this node, and no start has succeeded since.
func (n *Members) justRestored() bool {
	// A restored node is in the configuration with a placeholder for its address.
	return n.IsConfigured(logtypes.Server{ID: n.store.ID, Address: folder.UnknownAddress(n.store.Instance)})
}

// startRestored waits until a restored node leads and has recorded its address, as a moved node
// does.
func (n *Members) startRestored(ctx context.Context) error {
	var checks errgroup.Group
	for _, addr := range n.cfg.Join {
		checks.Go(func() error { return n.guard.CheckNoOtherFarm(ctx, addr) })
	}
	if err := checks.Wait(); err != nil {
		return err
	}
	for n.justRestored() {
		if n.store.LeaderAPI() != "" {
			if done, err := n.CheckContact(ctx); done || isLasting(err) {
				return err
			}
		}
		if !background.Sleep(ctx, levelEvery) {
			return fmt.Errorf("%w: no leader was elected: %w", errs.ErrJoin, ctx.Err())
		}
	}
	return nil
}
