package remote

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"farm/internal/base/net/hosts"
	"farm/tasks"
)

// memberRefreshInterval is the shortest time between two questions for the members of the farm.
const memberRefreshInterval = time.Second

// nodes connects workers with the nodes of one farm. It refuses every other address, so that a host
// cannot use its tunnel to reach the network of this machine.
type nodes struct {
	client *tasks.Client

	mu      sync.Mutex
	members []tasks.NodeStatus
	asked   time.Time
}

// dial is a tunnel.Dialer.
func (n *nodes) dial(ctx context.Context, addr string) (net.Conn, error) {
	if !slices.Contains(n.client.Addrs(), addr) && !n.isMember(ctx, addr) {
		return nil, fmt.Errorf("%.80q is not the address of a node", addr)
	}
	return hosts.Dial(ctx, addr)
}

// isMember reports whether a member has the address. It asks the farm about an unknown one, because
// nodes can join.
func (n *nodes) isMember(ctx context.Context, addr string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	hasAddr := func(m tasks.NodeStatus) bool { return m.API == addr }
	if !slices.ContainsFunc(n.members, hasAddr) && time.Since(n.asked) > memberRefreshInterval {
		const stale = true // the connected node answers even without a leader
		if status, err := n.client.PeekStatus(ctx, stale); err == nil {
			n.members = status.Nodes
		}
		n.asked = time.Now()
	}
	return slices.ContainsFunc(n.members, hasAddr)
}
