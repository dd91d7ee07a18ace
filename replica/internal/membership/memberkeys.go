package membership

import (
	"context"
	"slices"
	"time"

	"farm/internal/api"
	"farm/replica/internal/consensus"
	"farm/replica/internal/errs"
	"farm/replica/internal/logtypes"
	"farm/scheduler/record"
)

// enrolmentTime is the time for which the key of a node stays valid if the node does not join.
const enrolmentTime = 10 * time.Minute

// GetTrust implements api.PeersServer.
func (n *Members) GetTrust(ctx context.Context, _ *api.TrustRequest) (*api.TrustReply, error) {
	return n.guard.ShareTrust(ctx)
}

// reconcileKeys makes the keys in the state follow the configuration of raft. Only the leader
// calls it. If a change fails, the next call repeats it.
func (n *Members) reconcileKeys(ctx context.Context) {
	n.joining.Lock()
	defer n.joining.Unlock()
	known := n.store.Trust().Members
	servers := n.store.Raft.Servers()
	for _, m := range known {
		at := slices.IndexFunc(servers, func(s logtypes.Server) bool { return s.ID == m.Node })
		c := &record.ChangeMember{Key: m.Key}
		switch {
		case !n.store.Leads() || len(servers) == 0:
			return
		// The node has entered raft's configuration. Recover changes the instance, so this node
		// also knows itself by its key.
		case !m.Joined && at >= 0 && (instanceOf(servers[at]) == m.Instance || m.Key == n.keys.Key):
			c.Change = record.MemberJoined
		// The node was removed, or has not joined in time.
		case m.Joined && at < 0, !m.Joined && n.store.Clock.LogTime() > m.Enrolled+int64(enrolmentTime):
			c.Change = record.MemberLeft
		default:
			continue
		}
		if _, err := n.store.ProposeWait(ctx, c); err != nil {
			return
		}
	}
}

func instanceOf(s logtypes.Server) string {
	_, _, instance := consensus.SplitAddress(s.Address)
	return instance
}

// recordRemoval lets the scheduler check and record the request to remove a node. It comes before
// the removal, because a leader cannot write to the log after it has removed itself.
func (n *Members) recordRemoval(ctx context.Context, node string) *api.Error {
	who, err := n.guard.CallerOf(ctx)
	if err != nil {
		return errs.API(api.Code_DENIED, "%s", errs.Reason(err))
	}
	n.reconcileKeys(ctx) // the node may have joined a moment ago
	for _, m := range n.store.Trust().Members {
		if m.Node != node || !m.Joined {
			continue
		}
		switch r, err := n.store.ProposeWait(ctx, record.WithToken(who.By, &record.ChangeMember{Key: m.Key, Change: record.MemberLeaving})); {
		case err != nil:
			return errs.API(api.Code_UNAVAILABLE, "%v", err)
		case r.Code == record.Denied:
			return errs.API(api.Code_DENIED, "%s", r.Detail)
		}
	}
	return nil
}
