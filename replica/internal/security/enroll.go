package security

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/internal/base/net/hosts"
	"farm/internal/credential"
	"farm/replica/internal/errs"
	"farm/replica/internal/peers"
	"farm/scheduler/record"
)

// A node joins a secured farm in three steps. With its token, it enrols its own key. With that key,
// it fetches the keys of the others. Then it joins like any node.

// Enroll enrols this node if one of the probed nodes has refused it. It returns nil if none has.
// Otherwise the caller must probe again, unless the error is ErrJoin. founds is true if this node
// may found a farm.
func (n *Guard) Enroll(ctx context.Context, found []peers.Probe, founds bool) error {
	at := slices.IndexFunc(found, peers.Probe.UnknownKey)
	if at < 0 {
		return n.checkTrusted(found, founds)
	}
	addr := found[at].Address
	if n.keys.token == nil {
		return fmt.Errorf(`%w: the farm at %s is secured: start this node with --token and a token from "farm token create --node", or with the --secret of the other nodes`, errs.ErrJoin, addr)
	}
	c, err := credential.Dial(addr, n.keys.token.Handshake)
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, 5*peers.Timeout)
	defer cancel()
	r, err := api.NewFarmClient(c).One(ctx, &api.Call{Op: &api.Call_Enroll{Enroll: &api.Enroll{Node: n.store.ID, Instance: n.store.Instance, Key: n.keys.Key[:]}}})
	switch err = c.Explain(err); {
	case status.Code(err) == codes.Unauthenticated:
		return fmt.Errorf(`%w: %s: %s. Give this node a valid token, for example from "farm token create --node"`, errs.ErrJoin, addr, errs.Reason(err))
	case credential.Untrusted(err):
		return fmt.Errorf("%w: %s: %s", errs.ErrJoin, addr, errs.Reason(err))
	case err != nil:
		return fmt.Errorf("%s: %s", addr, errs.Reason(err))
	case r.Error.GetCode() == api.Code_UNAVAILABLE:
		return fmt.Errorf("%s: %s", addr, r.Error.Message)
	case r.Error != nil:
		return fmt.Errorf("%w: %s: %s", errs.ErrJoin, addr, r.Error.Message)
	}
	return errors.New("the farm has only just accepted the key of this node")
}

// checkTrusted returns ErrJoin if the token fits none of the probed nodes. Nodes that found a farm
// together wait instead, because the mistake can be on the other side.
func (n *Guard) checkTrusted(found []peers.Probe, founds bool) error {
	at := slices.IndexFunc(found, func(p peers.Probe) bool { return credential.Untrusted(p.Err) })
	if at < 0 || founds || slices.ContainsFunc(found, func(p peers.Probe) bool { return p.Err == nil && p.Info.Instance != n.store.Instance }) {
		return nil
	}
	return fmt.Errorf("%w: the token is not for the farm at %s", errs.ErrJoin, found[at])
}

// FetchTrust asks a node for the keys of the farm, if it has newer ones than this node.
func (n *Guard) FetchTrust(ctx context.Context, p peers.Probe) error {
	if n.keys.Open() || p.Info.TrustVersion <= n.keys.trust.Load().Version {
		return nil
	}
	c, err := n.peers.Conn(n.peers.Locate(ctx, p))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	r, err := api.NewPeersClient(c).GetTrust(ctx, &api.TrustRequest{})
	if err != nil {
		return err
	}
	t, err := record.DecodeTrust(r.Record)
	if err == nil {
		n.keys.Learn(t)
	}
	return err
}

// ShareTrust returns the keys of the farm if the caller is a member.
func (n *Guard) ShareTrust(ctx context.Context) (*api.TrustReply, error) {
	t, chain := n.keys.trust.Load(), PeerOf(ctx).Chain
	if len(chain) == 0 || t.Member(credential.KeyOf(chain[0])) == nil { // the Trust can be newer than at CheckMethod
		return nil, status.Error(codes.PermissionDenied, ErrNotMember.Error())
	}
	return &api.TrustReply{Record: t.Encode()}, nil
}

// CheckNoOtherFarm returns ErrJoin if a node of another farm answers at addr, because both farms
// would run the same tasks. It connects like a client: the other farm can have the same authority,
// and the handshake of nodes would end before its answer.
func (n *Guard) CheckNoOtherFarm(ctx context.Context, addr string) error {
	token := n.keys.token
	if a := AuthorityOf(n.store.Trust()); a != nil {
		all := a.Fingerprints()
		// The last fingerprint belongs to the oldest authority in the chain.
		token = &credential.Token{Authority: all[len(all)-1], Secret: n.keys.secret}
	}
	c, err := credential.Dial(addr, token.Handshake, peers.NameCluster(n.store.Cluster)...)
	if err != nil {
		return err
	}
	defer c.Close()
	hosts.Await(ctx, addr)
	ctx, cancel := context.WithTimeout(ctx, 5*peers.Timeout)
	defer cancel()
	_, err = api.NewPeersClient(c).Info(ctx, &api.InfoRequest{})
	if err = c.Explain(err); status.Code(err) == codes.FailedPrecondition || credential.Untrusted(err) {
		return fmt.Errorf("%w: this node was restored from a backup, but the node at %s has another farm or secret. Stop the original farm, restore on only one node, and start the others with empty folders", errs.ErrJoin, addr)
	}
	return nil
}
