package route

import (
	"context"

	"farm/internal/api"
	"farm/replica/internal/logtypes"
	"farm/replica/internal/store"
)

// Locator returns the service with which worker machines find the leader.
func (n *Router) Locator() api.LocatorServer { return locator{store: n.store} }

type locator struct {
	api.UnimplementedLocatorServer
	store *store.Store
}

// Locate implements api.LocatorServer. It answers from this node's own knowledge.
func (n locator) Locate(_ context.Context, _ *api.LocateRequest) (*api.Location, error) {
	leads := n.store.Leads()
	l := &api.Location{Cluster: n.store.Cluster(), Level: n.store.Level(), Leads: leads, Leader: n.store.LeaderAPI()}
	// This node is elected, but not ready to lead. A worker would conclude from the address that it
	// has reached another node.
	if !leads && l.Leader == n.store.APIAddr {
		l.Leader = ""
	}
	for _, s := range n.store.Log.Servers() {
		_, addr, _ := logtypes.SplitAddress(s.Address)
		l.Nodes = append(l.Nodes, addr)
	}
	return l, nil
}
