package membership

import (
	"context"
	"sync"

	"farm/replica/internal/store"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Each node holds the unfinished work and the namespaces in memory. The scheduler estimates that
// memory, and refuses further work at the limit of its memory budget. The leader derives the limit
// from the memory of the nodes, and writes it into the state.

// otherMemory is the part of a node's memory that is not for waiting tasks and namespaces, in
// bytes: for the program, requests, changes on their way to the disk, and the index of finished
// tasks.
const otherMemory = 448 << 20

// budgetLimit returns the limit of the scheduler's memory budget for a node with this much memory.
// The budget gets half of the memory beyond otherMemory, but at least a fifth of all. The other
// half stays free for garbage, for the reserve above the limit, and for a second state while a
// snapshot is installed. The inverse of this rule is in scheduler/internal/active/memory.go.
func budgetLimit(memory uint64) uint64 {
	const smallNodePart = 5
	spare := memory - min(memory, otherMemory)
	return max(spare/2, memory/smallNodePart)
}

// nodeMemories has the memory of each node that has answered the leader, in bytes. It is 0 if the
// node does not know its memory.
type nodeMemories struct {
	mu     sync.Mutex
	byNode map[string]uint64
}

func (m *nodeMemories) set(node string, bytes uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.byNode == nil {
		m.byNode = map[string]uint64{}
	}
	m.byNode[node] = bytes
}

// take returns and forgets the memories that were set since its last call.
func (m *nodeMemories) take() map[string]uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	answers := m.byNode
	m.byNode = nil
	return answers
}

// checkMemory lets the limit of the memory budget follow the smallest member, because each member
// holds the whole state.
func (m *Members) checkMemory(ctx context.Context) {
	m.memories.set(m.store.ID, m.cfg.Memory())
	var members []string
	for _, member := range m.store.Raft.Servers() {
		members = append(members, member.ID)
	}
	var current record.SetMemory
	m.store.FSM.View(func(state *scheduler.State) {
		// Object names the node that sets the limit.
		current = record.SetMemory{Bytes: state.Memory().Max, Node: state.Memory().Object}
	})
	lowest := lowestLimit(members, m.memories.take(), current)
	if lowest == current {
		return
	}
	if _, err := m.store.Raft.Propose(ctx, store.Encode(&lowest)); err != nil {
		m.log.Debug("the state does not know the memory of the nodes yet", "error", err) // the next check tries again
	}
}

// lowestLimit returns the limit for the smallest member. answers has the memory of each member that
// has answered. If the member that set the present limit is silent, its limit stays, because it
// must load the state when it returns.
func lowestLimit(members []string, answers map[string]uint64, current record.SetMemory) (lowest record.SetMemory) {
	for _, id := range members {
		memory, answered := answers[id]
		limit := budgetLimit(memory)
		if !answered && id == current.Node {
			limit = current.Bytes
		}
		// Among equal nodes the present one stays, because a change would only cost a log entry.
		staysLowest := limit == lowest.Bytes && id == current.Node
		isLowest := lowest.Bytes == 0 || limit < lowest.Bytes || staysLowest
		if limit > 0 && isLowest { // the limit is 0 for a member whose memory is unknown
			lowest = record.SetMemory{Bytes: limit, Node: id}
		}
	}
	return lowest
}
