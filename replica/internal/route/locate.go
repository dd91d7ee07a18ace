package route

import (
	"context"

	"farm/internal/api"
	"farm/replica/internal/logtypes"
	"farm/replica/internal/store"
)

// Locator returns the service with which worker machines find the leader.
func (r *Router) Locator() api.LocatorServer { return locator{store: r.store} }

type locator struct {
	api.UnimplementedLocatorServer
	store *store.Store
}

// Locate implements api.LocatorServer. It answers from this node's own knowledge.
func (l locator) Locate(_ context.Context, _ *api.LocateRequest) (*api.Location, error) {
	leads := l.store.Leads()
	location := &api.Location{Cluster: l.store.Cluster(), Level: l.store.Level(), Leads: leads, Leader: l.store.LeaderAPI()}
	// If this node is elected but not ready to lead, it names no leader. A worker that got this
	// node's own address from a non-leader would conclude that the address leads to another node.
	if !leads && location.Leader == l.store.APIAddr {
		location.Leader = ""
	}
	for _, member := range l.store.Log.Servers() {
		_, addr, _ := logtypes.SplitAddress(member.Address)
		location.Nodes = append(location.Nodes, addr)
	}
	return location, nil
}
