package membership

import (
	"context"
	"errors"

	"farm/internal/api"
	"farm/replica/internal/peers"
	"farm/replica/internal/store"
)

// StoreLoops implements api.PeersServer. The leader asks all loops to store, that is, to commit
// their rounds, because a node stops.
func (n *Members) StoreLoops(ctx context.Context, _ *api.StoreLoopsRequest) (*api.StoreLoopsReply, error) {
	if !n.store.Leads() {
		return &api.StoreLoopsReply{Error: &api.Error{Code: api.Code_NOT_LEADER, Message: "this node does not lead"}}, nil
	}
	need, err := n.store.RequestStores(ctx, nil) // without a command, the request applies to all loops
	if err != nil {
		return &api.StoreLoopsReply{Error: &api.Error{Code: api.Code_UNAVAILABLE, Message: err.Error()}}, nil //nolint:nilerr // the reply has the error
	}
	return &api.StoreLoopsReply{Awaited: need.Awaited}, nil
}

// AskToStoreLoops calls StoreLoops of the leader, and returns a loop that has yet to store, or "".
func (n *Members) AskToStoreLoops(ctx context.Context) (awaited string, err error) {
	r, err := n.sendStoreLoops(ctx)
	if err == nil && r.Error != nil {
		err = errors.New(r.Error.Message)
	}
	return r.GetAwaited(), err
}

func (n *Members) sendStoreLoops(ctx context.Context) (*api.StoreLoopsReply, error) {
	ctx, cancel := context.WithTimeout(ctx, store.StoreRequestEvery+peers.Timeout)
	defer cancel()
	if n.store.Leads() {
		return n.StoreLoops(ctx, &api.StoreLoopsRequest{})
	}
	leader := peers.Leader(&n.store.Store)
	if leader.Address == "" {
		return nil, errNoLeader
	}
	c, err := n.peers.Conn(leader)
	if err != nil {
		return nil, err
	}
	return api.NewPeersClient(c).StoreLoops(ctx, &api.StoreLoopsRequest{})
}
