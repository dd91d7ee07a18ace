package route

import (
	"context"

	"farm/api"
	"farm/replica/consensus"
)

// Locate implements api.WorkersServer. It answers from this node's own knowledge.
func (n *Router) Locate(context.Context, *api.LocateRequest) (*api.Location, error) {
	l := &api.Location{Cluster: n.store.Cluster(), Level: n.store.Level(), Leads: n.store.Leads(), Leader: n.store.LeaderAPI()}
	for _, s := range n.store.Raft.Servers() {
		_, addr, _ := consensus.SplitAddress(s.Address)
		l.Nodes = append(l.Nodes, addr)
	}
	return l, nil
}
