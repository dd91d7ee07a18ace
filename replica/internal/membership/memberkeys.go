package membership

import (
	"context"
	"time"

	"farm/internal/api"
	"farm/replica/internal/consensus"
	"farm/replica/internal/errs"
	"farm/replica/internal/logtypes"
	"farm/scheduler/record"
)

// In a secured farm, the state has the key of each node, and raft's configuration has the members.
// A new node first enrols its key, and joins afterwards. The leader marks a key as joined when its
// node has become a member, and withdraws the key when the node has left or has not joined in time.

// enrolmentTime is the time for which the key of a node stays valid if the node does not join.
const enrolmentTime = 10 * time.Minute

// GetTrust implements api.PeersServer.
func (m *Members) GetTrust(ctx context.Context, _ *api.TrustRequest) (*api.TrustReply, error) {
	return m.guard.ShareTrust(ctx)
}

// reconcileKeys makes the keys in the state follow the configuration of raft. Only the leader
// calls it. If a change fails, the next call repeats it.
func (m *Members) reconcileKeys(ctx context.Context) {
	m.membershipMu.Lock()
	defer m.membershipMu.Unlock()
	enrolled := m.store.Trust().Members
	servers := m.store.Raft.Servers()
	for _, nodeKey := range enrolled {
		if !m.store.Leads() || len(servers) == 0 {
			return
		}
		member, isMember := findMember(servers, nodeKey.Node)
		// A recovery gives the data folder a new instance, so this node also recognises its own
		// entry by the key.
		isKeyOfMember := isMember && (instanceOf(member) == nodeKey.Instance || nodeKey.Key == m.keys.Key)
		cmd := &record.ChangeMember{Key: nodeKey.Key}
		switch {
		case !nodeKey.Joined && isKeyOfMember:
			cmd.Change = record.MemberJoined
		case nodeKey.Joined && !isMember: // the node was removed
			cmd.Change = record.MemberLeft
		case !nodeKey.Joined && m.store.Clock.LogTime() > nodeKey.Enrolled+int64(enrolmentTime):
			cmd.Change = record.MemberLeft
		default:
			continue
		}
		if _, err := m.store.ProposeWait(ctx, cmd); err != nil {
			return
		}
	}
}

func instanceOf(member logtypes.Server) string {
	_, _, instance := consensus.SplitAddress(member.Address)
	return instance
}

// recordRemoval lets the scheduler check and record the request to remove a node. It comes before
// the removal, because a leader cannot write to the log after it has removed itself. It returns the
// refusal, or nil.
func (m *Members) recordRemoval(ctx context.Context, node string) *api.Error {
	caller, err := m.guard.CallerOf(ctx)
	if err != nil {
		return errs.API(api.Code_DENIED, "%s", errs.Reason(err))
	}
	m.reconcileKeys(ctx) // the node may have joined a moment ago
	for _, nodeKey := range m.store.Trust().Members {
		if nodeKey.Node != node || !nodeKey.Joined {
			continue
		}
		cmd := &record.ChangeMember{Key: nodeKey.Key, Change: record.MemberLeaving}
		result, err := m.store.ProposeWait(ctx, record.WithToken(caller.By, cmd))
		switch {
		case err != nil:
			return errs.API(api.Code_UNAVAILABLE, "%v", err)
		case result.Code == record.Denied:
			return errs.API(api.Code_DENIED, "%s", result.Detail)
		}
	}
	return nil
}
