package route

import (
	"context"

	"farm/api"
	"farm/replica/consensus"
	"farm/replica/internal/store"
)

// Locator returns the service with which worker machines find the leader.
func (n *Router) Locator() api.LocatorServer { return locator{store: n.store} }

type locator struct {
	api.UnimplementedLocatorServer
	store *store.Store
}

// Locate implements api.LocatorServer. It answers from this node's own knowledge.
func (n locator) Locate(context.Context, *api.LocateRequest) (*api.Location, error) {
	l := &api.Location{Cluster: n.store.Cluster(), Level: n.store.Level(), Leads: n.store.Leads(), Leader: n.store.LeaderAPI()}
	for _, s := range n.store.Raft.Servers() {
		_, addr, _ := consensus.SplitAddress(s.Address)
		l.Nodes = append(l.Nodes, addr)
	}
	return l, nil
}
