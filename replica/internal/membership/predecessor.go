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
// An outdated name looks the same at first: the pod farm-1 restarts, a new pod gets its IP address,
// and the name "farm-1" leads to that pod. So a name must lead to the new member for longer than a
// name server keeps its answers. The new member does not vote until the leader knows.

// takeovers has the time since which the address of a member has led to a new member. Only the
// goroutine of promoteMembers uses it.
type takeovers map[takeover]observation

type takeover struct{ member, newcomer logtypes.Server }

// observation has the first and the last of a series of equal answers.
type observation struct{ first, last time.Time }

// observationGap is the pause after which a series of answers begins again.
const observationGap = 30 * time.Second

// observe records that a takeover is visible now, and returns the time for which it has been.
func (t takeovers) observe(key takeover) time.Duration {
	now := time.Now()
	maps.DeleteFunc(t, func(_ takeover, o observation) bool { return now.Sub(o.last) > observationGap })
	o, known := t[key]
	if !known {
		o.first = now
	}
	o.last = now
	t[key] = o
	return now.Sub(o.first)
}

// findPredecessors returns the members whose address now belongs to a new member, which has just
// answered. It returns false while an outdated name could be the reason.
func (n *Members) findPredecessors(ctx context.Context, newcomer logtypes.Server) (found []logtypes.Server, certain bool) {
	others := slices.DeleteFunc(n.store.Raft.Servers(), func(s logtypes.Server) bool { return s.ID == newcomer.ID || s.ID == n.store.ID })
	addresses := make([]string, len(others))
	for i, s := range others {
		addresses[i] = peers.Member(s).Address
	}
	certain = true
	for i, p := range n.peers.Probe(ctx, addresses) {
		s, answering := others[i], p.Info.GetId()
		switch {
		case answering == s.ID: // the member still answers at its address
		case sharesAddress(s, newcomer):
			found = append(found, s)
		case answering != newcomer.ID: // nobody or another node answers
		// The name has led to the newcomer for longer than a name server could be outdated.
		case n.takeovers.observe(takeover{s, newcomer}) >= outdatedFor(p.Address):
			found = append(found, s)
		default:
			certain = false
		}
	}
	return found, certain
}

// removePredecessors removes the result of findPredecessors.
func (n *Members) removePredecessors(ctx context.Context, predecessors []logtypes.Server, newcomer logtypes.Server) error {
	n.joining.Lock()
	defer n.joining.Unlock()
	for _, s := range predecessors {
		if !n.IsConfigured(s) { // it has returned at another address
			continue
		}
		if err := n.store.Raft.Remove(ctx, s.ID); err != nil {
			return fmt.Errorf("remove its predecessor %s: %w", s.ID, err)
		}
		n.log.Warn("node removed, because a new node has taken its address", "id", s.ID, "address", peers.Member(s).Address, "successor", newcomer.ID)
	}
	return nil
}

// sharesAddress reports whether two members have the same address for raft or for the API.
func sharesAddress(a, b logtypes.Server) bool {
	raftA, apiA, _ := consensus.SplitAddress(a.Address)
	raftB, apiB, _ := consensus.SplitAddress(b.Address)
	return raftA == raftB || apiA == apiB
}
