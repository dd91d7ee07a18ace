package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/api"
	"farm/internal/credential"
	"farm/replica/consensus"
	"farm/scheduler"
)

// A node joins a secured farm in three steps. With its token, it enrols its own key. With that key,
// it fetches the keys of the others. Then it joins like any node.

// enrolmentTime is the time for which the key of a node stays valid if the node does not join.
const enrolmentTime = 10 * time.Minute

// unknownKey reports whether the node has refused the key of this node, or has asked for one.
func (p probe) unknownKey() bool { return status.Code(p.err) == codes.Unauthenticated }

// enroll enrols this node if one of the probed nodes has refused it. It returns nil if none has.
// Otherwise the caller must probe again, unless the error is ErrJoin.
func (n *members) enroll(ctx context.Context, found []probe) error {
	at := slices.IndexFunc(found, probe.unknownKey)
	if at < 0 {
		return n.checkTrusted(found)
	}
	addr := found[at].address
	if n.keys.token == nil {
		return fmt.Errorf(`%w: the farm at %s is secured: start this node with --token and a token from "farm token create --node", or with the --secret of the other nodes`, ErrJoin, addr)
	}
	c, err := credential.Dial(addr, n.keys.token.Handshake)
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, 5*peerTimeout)
	defer cancel()
	r, err := api.NewFarmClient(c).One(ctx, &api.Call{Op: &api.Call_Enroll{Enroll: &api.Enroll{Node: n.id, Instance: n.instance, Key: n.keys.key[:]}}})
	switch err = c.Explain(err); {
	case status.Code(err) == codes.Unauthenticated, credential.Untrusted(err):
		return fmt.Errorf("%w: %s: %s", ErrJoin, addr, reason(err))
	case err != nil:
		return fmt.Errorf("%s: %s", addr, reason(err))
	case r.Error.GetCode() == api.Code_UNAVAILABLE:
		return fmt.Errorf("%s: %s", addr, r.Error.Message)
	case r.Error != nil:
		return fmt.Errorf("%w: %s: %s", ErrJoin, addr, r.Error.Message)
	}
	return errors.New("the farm has only just accepted the key of this node")
}

// checkTrusted returns ErrJoin if the token fits none of the probed nodes. Nodes that found a farm
// together wait instead, because the mistake can be on the other side.
func (n *members) checkTrusted(found []probe) error {
	at := slices.IndexFunc(found, func(p probe) bool { return credential.Untrusted(p.err) })
	if at < 0 || n.cfg.BootstrapExpect > 0 || slices.ContainsFunc(found, func(p probe) bool { return p.err == nil && p.info.Instance != n.instance }) {
		return nil
	}
	return fmt.Errorf("%w: the token is not for the farm at %s", ErrJoin, found[at])
}

// fetchTrust asks a node for the keys of the farm, if it has newer ones than this node.
func (n *members) fetchTrust(ctx context.Context, p probe) error {
	if n.keys.open() || p.info.TrustVersion <= n.keys.trust.Load().Version {
		return nil
	}
	c, err := n.peers.conn(p.address)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	r, err := api.NewPeersClient(c).GetTrust(ctx, &api.TrustRequest{})
	if err != nil {
		return err
	}
	t, err := scheduler.DecodeTrust(r.Record)
	if err == nil {
		n.keys.learn(t)
	}
	return err
}

// GetTrust implements api.PeersServer. It returns the keys of the farm to a member.
func (n *members) GetTrust(ctx context.Context, _ *api.TrustRequest) (*api.TrustReply, error) {
	t, chain := n.keys.trust.Load(), peerOf(ctx).Chain
	if len(chain) == 0 || t.Member(credential.KeyOf(chain[0])) == nil { // the Trust can be newer than at checkMethod
		return nil, status.Error(codes.PermissionDenied, errNotMember.Error())
	}
	return &api.TrustReply{Record: t.Encode()}, nil
}

// reconcileKeys makes the keys in the state follow the configuration of raft. Only the leader
// calls it. If a change fails, the next call repeats it.
func (n *members) reconcileKeys(ctx context.Context) {
	n.joining.Lock()
	defer n.joining.Unlock()
	known := n.trust().Members
	servers := n.raft.Servers()
	for _, m := range known {
		at := slices.IndexFunc(servers, func(s consensus.Server) bool { return s.ID == m.Node })
		c := &scheduler.ChangeMember{Key: m.Key}
		switch {
		case !n.leads() || len(servers) == 0:
			return
		case !m.Joined && at >= 0 && (instanceOf(servers[at]) == m.Instance || m.Key == n.keys.key): // Recover changes the instance
			c.Change = scheduler.MemberJoined
		case m.Joined && at < 0, !m.Joined && n.farmClock.logTime() > m.Enrolled+int64(enrolmentTime):
			c.Change = scheduler.MemberLeft
		default:
			continue
		}
		if _, err := n.proposeWait(ctx, c); err != nil {
			return
		}
	}
}

func instanceOf(s consensus.Server) string {
	_, _, instance := consensus.SplitAddress(s.Address)
	return instance
}

// recordRemoval lets the scheduler check and record the request to remove a node. It comes before
// the removal, because a leader cannot write to the log after it has removed itself.
func (n *members) recordRemoval(ctx context.Context, node string) *api.Error {
	who, err := n.callerOf(ctx)
	if err != nil {
		return apiError(api.Code_DENIED, "%s", reason(err))
	}
	n.reconcileKeys(ctx) // the node may have joined a moment ago
	for _, m := range n.trust().Members {
		if m.Node != node || !m.Joined {
			continue
		}
		switch r, err := n.proposeWait(ctx, scheduler.WithToken(who.by, &scheduler.ChangeMember{Key: m.Key, Change: scheduler.MemberLeaving})); {
		case err != nil:
			return apiError(api.Code_UNAVAILABLE, "%v", err)
		case r.Code == scheduler.Denied:
			return apiError(api.Code_DENIED, "%s", r.Detail)
		}
	}
	return nil
}
