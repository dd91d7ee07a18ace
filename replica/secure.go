package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"farm/api"
	"farm/internal/chunk/transfer"
	"farm/internal/credential"
	"farm/replica/apiconv"
	"farm/replica/consensus"
	"farm/scheduler"
)

// Nodes that start with a secret use TLS from the beginning, and their first leader secures the farm
// with one command. A running open farm passes through the stages one by one. The authority enters
// the log only when all nodes use TLS, so its key never travels in plain text.

// spreadTimeout is the longest wait until all nodes use a new Trust.
const spreadTimeout = 5 * time.Second

// awaitSecured waits until a node that has a token knows the keys of its farm.
func (n *members) awaitSecured(ctx context.Context) error {
	waiting := newReminder(n.log, "the farm is not secured yet: all nodes must run with the same --secret")
	for n.keys.token != nil && n.keys.settled.Load() == 0 {
		if max(n.cfg.level, n.level()) < scheduler.Security && n.keys.newcomer() {
			return fmt.Errorf("%w: a secured farm needs feature level %d: start this node without --hold-level", ErrConfig, scheduler.Security)
		}
		err := errNoLeader
		if n.leads() && n.keys.founder != nil {
			err = n.secureWithSecret(ctx)
		} else if n.leaderAPI() != "" {
			err = errors.New("the leader waits for another node")
		}
		if err != nil {
			waiting.say(err)
		}
		if !sleep(ctx, admitPause) || n.ctx.Err() != nil {
			return fmt.Errorf("%w: the farm was not secured: %w", ErrJoin, errors.Join(err, ctx.Err()))
		}
	}
	return nil
}

// secureWithSecret secures a farm whose nodes have started with the same secret.
func (n *members) secureWithSecret(ctx context.Context) error {
	return n.leaveOpenStage(ctx, &scheduler.Secure{Stage: scheduler.StageSecured, Authority: storedAuthority(n.keys.founder), Admin: n.keys.token.Secret.Fingerprint()})
}

func storedAuthority(a *credential.Authority) scheduler.Authority {
	return scheduler.Authority{Certificate: a.Chain[0], PrivateKey: a.PrivateKey}
}

// conflict returns a final error for a request that does not fit the state of the farm.
func conflict(format string, args ...any) error {
	return &transfer.RefusedError{Err: apiError(api.Code_CONFLICT, format, args...)}
}

// leaveOpenStage adds the keys of all members to a command and applies it, if the farm is open.
func (n *members) leaveOpenStage(ctx context.Context, c *scheduler.Secure) error {
	if n.level() < scheduler.Security {
		n.raiseLevel(ctx) // the last node may have been upgraded a moment ago
	}
	n.joining.Lock() // a node that joins meanwhile would have no key in the state
	defer n.joining.Unlock()
	if n.trust().Stage > scheduler.StageOpen {
		return nil
	}
	for _, s := range n.raft.Servers() {
		i := n.describeMember(ctx, s)
		switch {
		case i == nil && n.keys.newcomer():
			return conflict("node %s does not answer: start it, or start the others without --secret and remove it", s.ID)
		case i == nil:
			return conflict("node %s does not answer: start it or remove it first", s.ID)
		case supportedLevel(i.Level) < scheduler.Security || len(i.Key) != len(scheduler.Fingerprint{}):
			return conflict("node %s runs a version of farm without security, or with --hold-level: upgrade it first", s.ID)
		}
		c.Members = append(c.Members, scheduler.Member{Node: s.ID, Instance: i.Instance, Key: scheduler.Fingerprint(i.Key)})
	}
	if n.level() < scheduler.Security {
		return errors.New("the feature level has not risen yet")
	}
	return n.commit(ctx, c)
}

// describeMember is like memberInfo, but this node need not reach its own advertised address.
func (n *members) describeMember(ctx context.Context, s consensus.Server) *api.NodeInfo {
	if s.ID != n.id {
		return n.memberInfo(ctx, s)
	}
	info, _ := n.Info(ctx, &api.InfoRequest{}) // this request cannot fail
	return info
}

// awaitSpread waits until the members use this node's Trust. It returns the ID of a member that
// does not within spreadTimeout, or "". Unless all is true, it skips members that do not answer.
func (n *members) awaitSpread(ctx context.Context, all bool) (late string) {
	ctx, cancel := context.WithTimeout(ctx, spreadTimeout)
	defer cancel()
	version := n.trust().Version
	behind := func(s consensus.Server) bool {
		i := n.describeMember(ctx, s)
		return (i != nil || all) && i.GetTrustVersion() < version
	}
	for _, s := range n.raft.Servers() {
		for behind(s) {
			if !sleep(ctx, levelEvery) {
				return s.ID
			}
		}
	}
	return ""
}

// changeTrust carries out a call that changes the Trust, and answers when the nodes use the new one.
func (n *service) changeTrust(c *call, change func(*call) error) {
	if err := change(c); err != nil {
		n.retry(c, err)
		return
	}
	n.members.awaitSpread(n.ctx, false) // a late node learns it from the log
	n.show(c, func(s *scheduler.State) *api.Reply {
		return &api.Reply{Result: &api.Reply_Security{Security: apiconv.Security(s, c.By)}}
	})
}

// offerTokens takes an open farm to scheduler.StageTokens.
func (n *service) offerTokens(c *call) error {
	admin, err := apiconv.Fingerprint(c.GetSecure().GetKey())
	if err != nil {
		return &transfer.RefusedError{Err: apiError(api.Code_INVALID, "%v", err)}
	}
	if n.trust().Stage < scheduler.StageTokens {
		if err := n.members.leaveOpenStage(n.ctx, &scheduler.Secure{Stage: scheduler.StageNodes}); err != nil {
			return err
		}
		if late := n.members.awaitSpread(n.ctx, true); late != "" {
			return conflict("node %s has not changed to TLS: start it or remove it, and try again", late)
		}
		authority, err := credential.NewAuthority(credential.NewSecret(), nil)
		if err != nil {
			return err
		}
		if err := n.commit(n.ctx, &scheduler.Secure{Stage: scheduler.StageTokens, Authority: storedAuthority(authority), Admin: admin}); err != nil {
			return err
		}
	}
	n.fsm.View(func(s *scheduler.State) {
		if s.TokenWithKey(admin) == nil {
			err = conflict(`the farm already has tokens: log in with one, or run "farm secret recover" on the machine of a node`)
		}
	})
	return err
}

func (n *service) requireTokens(c *call) error {
	return n.commit(n.ctx, c.request(&scheduler.Secure{Stage: scheduler.StageSecured}))
}

func (n *service) rotateAuthority(c *call) error {
	t := n.trust()
	if c.GetRotateAuthority().GetGeneration() != t.Generation {
		return nil // the call is a repeated one
	}
	next, err := credential.NewAuthority(credential.NewSecret(), authorityOf(t))
	if err != nil {
		return err
	}
	return n.commit(n.ctx, c.request(&scheduler.Rotate{Generation: t.Generation + 1, Authority: storedAuthority(next)}))
}

// warnIfOpen tells the operator if the node accepts callers without a token.
func (n *replica) warnIfOpen() {
	if n.keys.stage() < scheduler.StageSecured {
		n.log.Warn(`this farm is open: everybody who reaches this node can run code on it; "farm secure" closes it`, "api", n.apiAddr, "raft", n.raftAddr)
	}
}
