package consensus

import (
	"sync"

	"github.com/hashicorp/raft"
)

// movedMembers contains the current addresses of members that no longer listen at their address in
// the configuration. Only a leader can change the configuration. If most members have moved, they
// must find each other before they can elect a leader.
type movedMembers struct {
	mu        sync.Mutex
	hostPorts map[raft.ServerAddress]string // address in the configuration → host:port
}

// resolve returns the host:port to dial for an address in the configuration, and the instance that
// must answer there.
func (m *movedMembers) resolve(address raft.ServerAddress) (hostPort, instance string) {
	hostPort, _, instance = SplitAddress(string(address))
	m.mu.Lock()
	defer m.mu.Unlock()
	if current := m.hostPorts[address]; current != "" {
		hostPort = current
	}
	return hostPort, instance
}

// RecordAddress records that a member now listens at an address of the form of JoinAddress. The
// instance in the address identifies the member, and an unknown instance is ignored. The record
// applies until the configuration contains another address for the member.
func (r *Raft) RecordAddress(address string) {
	hostPort, _, instance := SplitAddress(address)
	for _, server := range r.servers() {
		_, _, serverInstance := SplitAddress(string(server.Address))
		if instance != "" && instance == serverInstance {
			r.moved.record(server.Address, hostPort)
		}
	}
}

func (m *movedMembers) record(configured raft.ServerAddress, hostPort string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.hostPorts == nil {
		m.hostPorts = map[raft.ServerAddress]string{}
	}
	m.hostPorts[configured] = hostPort
}
