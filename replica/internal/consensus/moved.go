package consensus

import (
	"sync"

	"github.com/hashicorp/raft"
)

// moved contains the current addresses of members that no longer listen at their address in the
// configuration. Only a leader can change the configuration. If most members have moved, they must
// find each other before they can elect a leader.
type moved struct {
	mu sync.Mutex
	to map[raft.ServerAddress]string // address in the configuration → host:port
}

// resolve returns the host:port to dial for an address in the configuration, and the instance that
// must answer there.
func (m *moved) resolve(address raft.ServerAddress) (to, instance string) {
	to, _, instance = SplitAddress(string(address))
	m.mu.Lock()
	defer m.mu.Unlock()
	if now := m.to[address]; now != "" {
		to = now
	}
	return to, instance
}

// RecordAddress records that a member now listens at this address. The record applies until the
// configuration contains another address for the member. RecordAddress ignores addresses whose
// instance does not belong to a member.
func (r *Raft) RecordAddress(address string) {
	to, _, instance := SplitAddress(address)
	for _, s := range r.servers() {
		if _, _, of := SplitAddress(string(s.Address)); of != instance || instance == "" {
			continue
		}
		r.moved.mu.Lock()
		if r.moved.to == nil {
			r.moved.to = map[raft.ServerAddress]string{}
		}
		r.moved.to[s.Address] = to
		r.moved.mu.Unlock()
	}
}
