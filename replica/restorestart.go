package replica

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/api"
	"farm/internal/credential"
	"farm/internal/hosts"
	"farm/replica/consensus"
)

// unknownAddress returns the address that a restored node has until its first start.
func unknownAddress(instance string) string { return consensus.JoinAddress("", "", instance) }

// justRestored reports whether Restore has created this node, and no start has succeeded since.
func (n *members) justRestored() bool {
	return n.isConfigured(consensus.Server{ID: n.id, Address: unknownAddress(n.instance)})
}

// startRestored waits until a restored node leads and has recorded its address, as a moved node does.
func (n *members) startRestored(ctx context.Context) error {
	var checks errgroup.Group
	for _, addr := range n.cfg.Join {
		checks.Go(func() error { return n.checkNoOtherFarm(ctx, addr) })
	}
	if err := checks.Wait(); err != nil {
		return err
	}
	for n.justRestored() {
		if n.leaderAPI() != "" {
			if done, err := n.checkContact(ctx); done || isLasting(err) {
				return err
			}
		}
		if !sleep(ctx, levelEvery) {
			return fmt.Errorf("%w: no leader was elected: %w", ErrJoin, ctx.Err())
		}
	}
	return nil
}

// checkNoOtherFarm returns ErrJoin if a node of another farm answers at addr, because both farms would
// run the same tasks. It connects like a client: the other farm can have the same authority, and
// the handshake of nodes would end before its answer.
func (n *members) checkNoOtherFarm(ctx context.Context, addr string) error {
	token := n.keys.token
	if a := authorityOf(n.trust()); a != nil {
		all := a.Fingerprints()
		token = &credential.Token{Authority: all[len(all)-1], Secret: n.keys.secret}
	}
	c, err := credential.Dial(addr, token.Handshake, nameCluster(n.cluster)...)
	if err != nil {
		return err
	}
	defer c.Close()
	hosts.Await(ctx, addr)
	ctx, cancel := context.WithTimeout(ctx, 5*peerTimeout)
	defer cancel()
	_, err = api.NewPeersClient(c).Info(ctx, &api.InfoRequest{})
	if err = c.Explain(err); status.Code(err) == codes.FailedPrecondition || credential.Untrusted(err) {
		return fmt.Errorf("%w: this node was restored from a backup, but the node at %s has another farm or secret. Stop the original farm, restore on only one node, and start the others with empty folders", ErrJoin, addr)
	}
	return nil
}
