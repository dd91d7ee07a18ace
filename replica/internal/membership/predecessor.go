package membership

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"farm/replica/internal/consensus"
	"farm/replica/internal/logtypes"
	"farm/replica/internal/peers"
)

// A machine that was installed again joins with a new ID, at the address of a member that no longer
// exists. If both voted, a farm of three machines would need three of its four voters, and could
// not lose another machine. So the new member takes the place of that predecessor when it has
// caught up.
//
// An outdated answer of a name server looks the same at first: the pod farm-1 restarts, a new pod
// gets its IP address, and the name "farm-1" leads to that pod. So a name must lead to the new
// member for longer than a name server keeps its answers. The new member does not vote until the
// leader can tell the two cases apart.

// takeovers has the time since which the address of a member has led to a new member. Only the
// goroutine of promoteMembers uses it.
type takeovers map[takeover]observation

// takeover means that the address of a member leads to a newcomer, which does not vote yet.
type takeover struct{ member, newcomer logtypes.Server }

// observation has the times at which the leader has first and last seen a takeover.
type observation struct{ first, last time.Time }

// observationGap is the time after which the leader forgets a takeover that it has not seen again.
const observationGap = 30 * time.Second

// observe records that a takeover is visible now, and returns the time for which it has been.
func (t takeovers) observe(key takeover) time.Duration {
	now := time.Now()
	maps.DeleteFunc(t, func(_ takeover, seen observation) bool { return now.Sub(seen.last) > observationGap })
	seen, known := t[key]
	if !known {
		seen.first = now
	}
	seen.last = now
	t[key] = seen
	return now.Sub(seen.first)
}

// findPredecessors returns the members whose address now belongs to a new member, which has just
// answered. certain is false while an outdated name could be the reason.
func (m *Members) findPredecessors(ctx context.Context, newcomer logtypes.Server) (predecessors []logtypes.Server, certain bool) {
	others := slices.DeleteFunc(m.store.Raft.Servers(), func(member logtypes.Server) bool {
		return member.ID == newcomer.ID || member.ID == m.store.ID
	})
	addresses := make([]string, len(others))
	for i, member := range others {
		addresses[i] = peers.Member(member).Address
	}
	certain = true
	for i, probe := range m.peers.Probe(ctx, addresses) {
		member, answeredID := others[i], probe.Info.GetId()
		switch {
		case answeredID == member.ID:
			continue // the member still answers at its address
		case sharesAddress(member, newcomer):
			predecessors = append(predecessors, member)
		case answeredID != newcomer.ID:
			continue // nobody or another node answers
		case m.takeovers.observe(takeover{member, newcomer}) >= maxStaleTime(probe.Address):
			// The name has led to the newcomer for longer than a name server could be outdated.
			predecessors = append(predecessors, member)
		default:
			certain = false
		}
	}
	return predecessors, certain
}

// removePredecessors removes the result of findPredecessors.
func (m *Members) removePredecessors(ctx context.Context, predecessors []logtypes.Server, newcomer logtypes.Server) error {
	m.membershipMu.Lock()
	defer m.membershipMu.Unlock()
	for _, member := range predecessors {
		if !m.IsConfigured(member) { // it has returned at another address
			continue
		}
		if err := m.store.Raft.Remove(ctx, member.ID); err != nil {
			return fmt.Errorf("remove its predecessor %s: %w", member.ID, err)
		}
		m.log.Warn("node removed, because a new node has taken its address", "id", member.ID, "address", peers.Member(member).Address, "successor", newcomer.ID)
	}
	return nil
}

// sharesAddress reports whether two members have the same address for raft or for the API.
func sharesAddress(a, b logtypes.Server) bool {
	raftA, apiA, _ := consensus.SplitAddress(a.Address)
	raftB, apiB, _ := consensus.SplitAddress(b.Address)
	return raftA == raftB || apiA == apiB
}
