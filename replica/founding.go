package replica

import (
	"context"

	"farm/replica/internal/folder"
	"farm/replica/internal/membership"
	"farm/replica/internal/peers"
	"farm/replica/internal/security"
)

// checkSecret returns ErrConfig if the node has a new folder, and could found an open farm although
// RefuseOpen forbids that.
func (c *Config) checkSecret() error {
	lacksSecret := c.RefuseOpen && c.Token == nil
	if lacksSecret && c.BootstrapExpect > 0 && folder.IsNew(c.Data) {
		return membership.ErrNoSecret
	}
	return nil
}

// refuseOpenFarm is checkSecret, but accepts a node that will join a running farm, because later
// nodes can have the settings of the founders. It writes nothing.
func refuseOpenFarm(ctx context.Context, cfg Config) error {
	refusal := cfg.checkSecret()
	if refusal == nil {
		return nil
	}
	ask := peers.NewPool(func() string { return "" }, security.EmptyKeyring().Handshake)
	defer ask.Close()
	if membership.FarmAnswers(ctx, ask, cfg.Join) {
		return nil
	}
	return refusal
}
