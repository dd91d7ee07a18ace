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

// An open farm serves everybody, and a secured farm only known keys. The state has these keys in
// its record.Trust, together with the stage that the farm has reached between open and secured.
//
// Nodes that start with a secret use TLS from the beginning, and their first leader secures the
// farm with one command. A running open farm passes through the stages one by one. Its certificate
// authority enters the log only when all nodes use TLS, so that key never travels in plain text.

// spreadTimeout is the longest wait until all nodes use a new Trust.
const spreadTimeout = 5 * time.Second

// securedEvery is the time between two checks of awaitSecured.
const securedEvery = 10 * time.Millisecond

// awaitSecured waits until a node that has a token knows the keys of its farm.
func (m *Members) awaitSecured(ctx context.Context) error {
	waiting := background.NewReminder(m.log, "the farm is not secured yet: all nodes must run with the same --secret")
	for m.keys.AwaitsTrust() {
		err := errNoLeader
		// Founding returns the command that secures a new farm with the node's secret, or nil.
		if founding := m.keys.Founding(); m.store.Leads() && founding != nil {
			err = m.LeaveOpenStage(ctx, founding)
		} else if m.store.LeaderAPI() != "" {
			err = errors.New("the leader waits for another node")
		}
		if err != nil {
			waiting.LogIfDue(err)
		}
		if !background.Sleep(ctx, securedEvery) || m.life.Ctx.Err() != nil {
			return fmt.Errorf("%w: the farm was not secured: %w", errs.ErrJoin, errors.Join(err, ctx.Err()))
		}
	}
	return nil
}

// LeaveOpenStage adds the keys of all members to a command and applies it, if the farm is open.
func (m *Members) LeaveOpenStage(ctx context.Context, cmd *record.Secure) error {
	m.membershipMu.Lock() // a node that joins meanwhile would have no key in the state
	defer m.membershipMu.Unlock()
	if m.store.Trust().Stage > record.StageOpen {
		return nil
	}
	for _, member := range m.store.Raft.Servers() {
		info := m.describeMember(ctx, member)
		switch {
		case info == nil && m.keys.Newcomer():
			return errs.Conflict("node %s does not answer: start it, or start the others without --secret and remove it", member.ID)
		case info == nil:
			return errs.Conflict("node %s does not answer: start it or remove it first", member.ID)
		case len(info.Key) != len(record.Fingerprint{}): // an old release sends no key
			return errs.Conflict("node %s states no key: upgrade it or remove it first", member.ID)
		}
		cmd.Members = append(cmd.Members, record.Member{Node: member.ID, Instance: info.Instance, Key: record.Fingerprint(info.Key)})
	}
	return m.store.Commit(ctx, cmd)
}

// describeMember is like MemberInfo, but this node need not reach its own advertised address.
func (m *Members) describeMember(ctx context.Context, member logtypes.Server) *api.NodeInfo {
	if member.ID != m.store.ID {
		return m.MemberInfo(ctx, member)
	}
	info, _ := m.Info(ctx, &api.InfoRequest{}) // this request cannot fail
	return info
}

// AwaitSpread waits until the members use this node's Trust. It returns the ID of a member that
// does not within spreadTimeout, or "". Unless includeSilent is true, it skips members that do not
// answer.
func (m *Members) AwaitSpread(ctx context.Context, includeSilent bool) (late string) {
	ctx, cancel := context.WithTimeout(ctx, spreadTimeout)
	defer cancel()
	version := m.store.Trust().Version
	isBehind := func(member logtypes.Server) bool {
		info := m.describeMember(ctx, member)
		if info == nil && !includeSilent {
			return false
		}
		return info.GetTrustVersion() < version
	}
	for _, member := range m.store.Raft.Servers() {
		for isBehind(member) {
			if !background.Sleep(ctx, levelEvery) {
				return member.ID
			}
		}
	}
	return ""
}

// warnIfOpen tells the operator if the node accepts callers without a token, although its settings
// do not say so.
func (m *Members) warnIfOpen() {
	if m.cfg.RefuseOpen && m.keys.Stage() < record.StageSecured {
		m.log.Warn(`this farm is open: everybody who reaches this node can run code on it; "farm secure" closes it`, "api", m.store.APIAddr, "raft", m.store.RaftAddr)
	}
}

// warnIfSecretInvalid tells the operator if the node has a secret that is no token of its farm. A
// member does not need it, so the mistake would otherwise show only when a machine must be
// replaced.
func (m *Members) warnIfSecretInvalid() {
	founding := m.keys.Founding()
	if founding == nil {
		return
	}
	unknown := false
	m.store.FSM.View(func(state *scheduler.State) {
		unknown = state.Trust().Stage >= record.StageTokens && state.TokenWithKey(founding.Admin) == nil
	})
	if unknown {
		m.log.Warn(`the secret of this node was revoked or belongs to no farm, so a new node cannot join with these settings: ` +
			`put a token from "farm token create --role admin --expires never" into its file`)
	}
}
