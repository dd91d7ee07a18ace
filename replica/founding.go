package replica

import (
	"context"

	"farm/replica/internal/folder"
	"farm/replica/internal/membership"
	"farm/replica/internal/peers"
	"farm/replica/internal/security"
)

// A new node without Config.Token founds an open farm, which checks no tokens, so that everybody
// who reaches it can use it. Config.RefuseOpen prevents that.

// checkSecret returns ErrConfig if the node has a new folder, and could found an open farm although
// RefuseOpen forbids that.
func (c *Config) checkSecret() error {
	lacksSecret := c.RefuseOpen && c.Token == nil
	mayFound := c.BootstrapExpect > 0
	if lacksSecret && mayFound && folder.IsNew(c.Data) {
		return membership.ErrNoSecret
	}
	return nil
}

// refuseOpenFarm is like checkSecret, but accepts the node if a running farm answers at the
// addresses of Join. The node will then join that farm, although it has the settings of a founder.
// refuseOpenFarm writes nothing.
func refuseOpenFarm(ctx context.Context, cfg Config) error {
	refusal := cfg.checkSecret()
	if refusal == nil {
		return nil
	}
	pool := peers.NewPool(noClusterID, security.EmptyKeyring().Handshake)
	defer pool.Close()
	if membership.FarmAnswers(ctx, pool, cfg.Join) {
		return nil
	}
	return refusal
}
