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

// Enroll enrols this node's key if one of the probed nodes has refused that key. It returns nil
// only if no enrolment was needed. After an error, the caller must probe again, unless the error is
// errs.ErrJoin, which is final. Even a successful enrolment returns an error, because the probes
// are then outdated. mayFound is true if this node may found a farm.
func (g *Guard) Enroll(ctx context.Context, probes []peers.Probe, mayFound bool) error {
	refuser := slices.IndexFunc(probes, peers.Probe.UnknownKey)
	if refuser < 0 {
		return g.checkTrusted(probes, mayFound)
	}
	addr := probes[refuser].Address
	if g.keys.token == nil {
		return fmt.Errorf(`%w: the farm at %s is secured: start this node with --token and a token from "farm token create --node", or with the --secret of the other nodes`, errs.ErrJoin, addr)
	}
	conn, err := credential.Dial(addr, g.keys.token.Handshake)
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, 5*peers.Timeout)
	defer cancel()
	req := &api.Enroll{Node: g.store.ID, Instance: g.store.Instance, Key: g.keys.Key[:]}
	reply, err := api.NewFarmClient(conn).One(ctx, &api.Call{Op: &api.Call_Enroll{Enroll: req}})
	switch err = conn.Explain(err); {
	case status.Code(err) == codes.Unauthenticated:
		return fmt.Errorf(`%w: %s: %s. Give this node a valid token, for example from "farm token create --node"`, errs.ErrJoin, addr, errs.Reason(err))
	case credential.Untrusted(err):
		return fmt.Errorf("%w: %s: %s", errs.ErrJoin, addr, errs.Reason(err))
	case err != nil:
		return fmt.Errorf("%s: %s", addr, errs.Reason(err))
	case reply.Error.GetCode() == api.Code_UNAVAILABLE:
		return fmt.Errorf("%s: %s", addr, reply.Error.Message)
	case reply.Error != nil:
		return fmt.Errorf("%w: %s: %s", errs.ErrJoin, addr, reply.Error.Message)
	}
	return errors.New("the farm has only just accepted the key of this node")
}

// checkTrusted returns ErrJoin if the token fits none of the probed nodes. Nodes that found a farm
// together wait instead, because the mistake can be on the other side.
func (g *Guard) checkTrusted(probes []peers.Probe, mayFound bool) error {
	untrusted := slices.IndexFunc(probes, func(p peers.Probe) bool { return credential.Untrusted(p.Err) })
	isAnswerOfOtherNode := func(p peers.Probe) bool { return p.Err == nil && p.Info.Instance != g.store.Instance }
	if untrusted < 0 || mayFound || slices.ContainsFunc(probes, isAnswerOfOtherNode) {
		return nil
	}
	return fmt.Errorf("%w: the token is not for the farm at %s", errs.ErrJoin, probes[untrusted])
}

// FetchTrust asks a node for the keys of the farm, if it has newer ones than this node.
func (g *Guard) FetchTrust(ctx context.Context, probe peers.Probe) error {
	if g.keys.Open() || probe.Info.TrustVersion <= g.keys.trust.Load().Version {
		return nil
	}
	conn, err := g.peers.Conn(g.peers.Locate(ctx, probe))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	reply, err := api.NewPeersClient(conn).GetTrust(ctx, &api.TrustRequest{})
	if err != nil {
		return err
	}
	trust, err := record.DecodeTrust(reply.Record)
	if err == nil {
		g.keys.Learn(trust)
	}
	return err
}

// ShareTrust returns the keys of the farm if the caller is a member.
func (g *Guard) ShareTrust(ctx context.Context) (*api.TrustReply, error) {
	trust, chain := g.keys.trust.Load(), PeerOf(ctx).Chain
	if len(chain) == 0 || trust.Member(credential.KeyOf(chain[0])) == nil { // the Trust can be newer than at CheckMethod
		return nil, status.Error(codes.PermissionDenied, ErrNotMember.Error())
	}
	return &api.TrustReply{Record: trust.Encode()}, nil
}

// CheckNoOtherFarm is for a node that was restored from a backup. It returns errs.ErrJoin if a node
// of another farm, such as the original, answers at addr, because both farms would run the same
// tasks.
//
// It connects like a client. The other farm can have the same authority but other members, and the
// handshake between nodes would then fail before the answer shows the cluster.
func (g *Guard) CheckNoOtherFarm(ctx context.Context, addr string) error {
	token := g.keys.token
	if authority := AuthorityOf(g.store.Trust()); authority != nil {
		fingerprints := authority.Fingerprints()
		// The last fingerprint belongs to the oldest authority in the chain.
		token = &credential.Token{Authority: fingerprints[len(fingerprints)-1], Secret: g.keys.secret}
	}
	conn, err := credential.Dial(addr, token.Handshake, peers.NameCluster(g.store.Cluster)...)
	if err != nil {
		return err
	}
	defer conn.Close()
	hosts.Await(ctx, addr)
	ctx, cancel := context.WithTimeout(ctx, 5*peers.Timeout)
	defer cancel()
	_, err = api.NewPeersClient(conn).Info(ctx, &api.InfoRequest{})
	if err = conn.Explain(err); status.Code(err) == codes.FailedPrecondition || credential.Untrusted(err) {
		return fmt.Errorf("%w: this node was restored from a backup, but the node at %s has another farm or secret. Stop the original farm, restore on only one node, and start the others with empty folders", errs.ErrJoin, addr)
	}
	return nil
}
