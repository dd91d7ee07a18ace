package membership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"farm/internal/api"
	"farm/replica/internal/background"
	"farm/replica/internal/errs"
	"farm/replica/internal/logtypes"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Nodes that start with a secret use TLS from the beginning, and their first leader secures the
// farm with one command. A running open farm passes through the stages one by one. The authority
// enters the log only when all nodes use TLS, so its key never travels in plain text.

// spreadTimeout is the longest wait until all nodes use a new Trust.
const spreadTimeout = 5 * time.Second

// securedEvery is the time between two checks of awaitSecured.
const securedEvery = 10 * time.Millisecond

// awaitSecured waits until a node that has a token knows the keys of its farm.
func (n *Members) awaitSecured(ctx context.Context) error {
	waiting := background.NewReminder(n.log, "the farm is not secured yet: all nodes must run with the same --secret")
	for n.keys.AwaitsTrust() {
		err := errNoLeader
		// The nodes have started with the same secret, and c secures the farm with it.
		if c := n.keys.Founding(); n.store.Leads() && c != nil {
			err = n.LeaveOpenStage(ctx, c)
		} else if n.store.LeaderAPI() != "" {
			err = errors.New("the leader waits for another node")
		}
		if err != nil {
			waiting.Say(err)
		}
		if !background.Sleep(ctx, securedEvery) || n.life.Ctx.Err() != nil {
			return fmt.Errorf("%w: the farm was not secured: %w", errs.ErrJoin, errors.Join(err, ctx.Err()))
		}
	}
	return nil
}

// LeaveOpenStage adds the keys of all members to a command and applies it, if the farm is open.
func (n *Members) LeaveOpenStage(ctx context.Context, c *record.Secure) error {
	n.joining.Lock() // a node that joins meanwhile would have no key in the state
	defer n.joining.Unlock()
	if n.store.Trust().Stage > record.StageOpen {
		return nil
	}
	for _, s := range n.store.Raft.Servers() {
		i := n.describeMember(ctx, s)
		switch {
		case i == nil && n.keys.Newcomer():
			return errs.Conflict("node %s does not answer: start it, or start the others without --secret and remove it", s.ID)
		case i == nil:
			return errs.Conflict("node %s does not answer: start it or remove it first", s.ID)
		case len(i.Key) != len(record.Fingerprint{}):
			return errs.Conflict("node %s states no key: upgrade it or remove it first", s.ID)
		}
		c.Members = append(c.Members, record.Member{Node: s.ID, Instance: i.Instance, Key: record.Fingerprint(i.Key)})
	}
	return n.store.Commit(ctx, c)
}

// describeMember is like MemberInfo, but this node need not reach its own advertised address.
func (n *Members) describeMember(ctx context.Context, s logtypes.Server) *api.NodeInfo {
	if s.ID != n.store.ID {
		return n.MemberInfo(ctx, s)
	}
	info, _ := n.Info(ctx, &api.InfoRequest{}) // this request cannot fail
	return info
}

// AwaitSpread waits until the members use this node's Trust. It returns the ID of a member that
// does not within spreadTimeout, or "". Unless all is true, it skips members that do not answer.
func (n *Members) AwaitSpread(ctx context.Context, all bool) (late string) {
	ctx, cancel := context.WithTimeout(ctx, spreadTimeout)
	defer cancel()
	version := n.store.Trust().Version
	behind := func(s logtypes.Server) bool {
		i := n.describeMember(ctx, s)
		return (i != nil || all) && i.GetTrustVersion() < version
	}
	for _, s := range n.store.Raft.Servers() {
		for behind(s) {
			if !background.Sleep(ctx, levelEvery) {
				return s.ID
			}
		}
	}
	return ""
}

// warnIfOpen tells the operator if the node accepts callers without a token, although its settings
// do not say so.
func (n *Members) warnIfOpen() {
	if n.cfg.RefuseOpen && n.keys.Stage() < record.StageSecured {
		n.log.Warn(`this farm is open: everybody who reaches this node can run code on it; "farm secure" closes it`, "api", n.store.APIAddr, "raft", n.store.RaftAddr)
	}
}

// warnIfSecretInvalid tells the operator if the node has a secret that is no token of its farm. A
// member does not need it, so the mistake would otherwise show only when a machine must be
// replaced.
func (n *Members) warnIfSecretInvalid() {
	founding := n.keys.Founding()
	if founding == nil {
		return
	}
	unknown := false
	n.store.FSM.View(func(s *scheduler.State) {
		unknown = s.Trust().Stage >= record.StageTokens && s.TokenWithKey(founding.Admin) == nil
	})
	if unknown {
		n.log.Warn(`the secret of this node was revoked or belongs to no farm, so a new node cannot join with these settings: ` +
			`put a token from "farm token create --role admin --expires never" into its file`)
	}
}
