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

// justRestored reports whether this node was restored from a backup, and no start has succeeded
// since.
func (m *Members) justRestored() bool {
	// A restored node is in the configuration with a placeholder for its address.
	return m.IsConfigured(logtypes.Server{ID: m.store.ID, Address: folder.UnknownAddress(m.store.Instance)})
}

// startRestored waits until a restored node leads and has replaced the placeholder with its real
// address. It first makes sure that no other farm runs at the addresses of Config.Join.
func (m *Members) startRestored(ctx context.Context) error {
	var checks errgroup.Group
	for _, addr := range m.cfg.Join {
		checks.Go(func() error { return m.guard.CheckNoOtherFarm(ctx, addr) })
	}
	if err := checks.Wait(); err != nil {
		return err
	}
	for m.justRestored() {
		if m.store.LeaderAPI() != "" {
			// CheckContact records the address, as it does for a node that has moved.
			if inContact, err := m.CheckContact(ctx); inContact || isPermanent(err) {
				return err
			}
		}
		if !background.Sleep(ctx, levelEvery) {
			return fmt.Errorf("%w: no leader was elected: %w", errs.ErrJoin, ctx.Err())
		}
	}
	return nil
}
