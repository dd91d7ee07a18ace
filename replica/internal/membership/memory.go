package membership

import (
	"context"
	"sync"

	"farm/replica/internal/store"
	"farm/scheduler"
	"farm/scheduler/record"
)

// otherMemory is the part of a node's memory that is not for waiting tasks and namespaces, in
// bytes: for the program, requests, changes on their way to the disk, and the index of finished
// tasks.
const otherMemory = 448 << 20

// accountLimit returns the limit of the scheduler's memory budget for a node with this much memory.
// The budget gets half of the memory beyond otherMemory, but at least a fifth of all. The other
// half stays free for garbage, for the reserve above the limit, and for a second state while a
// snapshot is installed. The scheduler has the inverse of this rule.
func accountLimit(memory uint64) uint64 {
	const smallNodePart = 5
	return max((memory-min(memory, otherMemory))/2, memory/smallNodePart)
}

// memories has the memory of each node that has answered the leader, in bytes. It is 0 if the node
// does not know its memory.
type memories struct {
	mu     sync.Mutex
	byNode map[string]uint64
}

func (m *memories) set(node string, bytes uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.byNode == nil {
		m.byNode = map[string]uint64{}
	}
	m.byNode[node] = bytes
}

// take returns the answers since its last call.
func (m *memories) take() map[string]uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	answers := m.byNode
	m.byNode = nil
	return answers
}

// checkMemory lets the limit of the memory budget follow the smallest member, because each member
// holds the whole state.
func (n *Members) checkMemory(ctx context.Context) {
	n.memories.set(n.store.ID, n.cfg.Memory())
	var members []string
	for _, s := range n.store.Raft.Servers() {
		members = append(members, s.ID)
	}
	var current record.SetMemory
	n.store.FSM.View(func(s *scheduler.State) {
		// Object names the node that sets the limit.
		current = record.SetMemory{Bytes: s.Memory().Max, Node: s.Memory().Object}
	})
	lowest := lowestLimit(members, n.memories.take(), current)
	if lowest == current {
		return
	}
	if _, err := n.store.Raft.Propose(ctx, store.Encode(&lowest)); err != nil {
		n.log.Debug("the state does not know the memory of the nodes yet", "error", err) // the next check tries again
	}
}

// lowestLimit returns the limit for the smallest member. If the member that set the present limit
// is silent, its limit stays, because it must load the state when it returns.
func lowestLimit(members []string, answers map[string]uint64, current record.SetMemory) (lowest record.SetMemory) {
	for _, id := range members {
		memory, answered := answers[id]
		limit := accountLimit(memory)
		if !answered && id == current.Node {
			limit = current.Bytes
		}
		staysLowest := limit == lowest.Bytes && id == current.Node // among equal nodes, a change would only cost a log entry
		isLowest := lowest.Bytes == 0 || limit < lowest.Bytes || staysLowest
		if limit > 0 && isLowest { // the limit is 0 for a member whose memory is unknown
			lowest = record.SetMemory{Bytes: limit, Node: id}
		}
	}
	return lowest
}
