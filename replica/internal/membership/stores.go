package membership

import (
	"context"
	"errors"

	"farm/internal/api"
	"farm/replica/internal/peers"
	"farm/replica/internal/store"
)

// A loop keeps its rounds on the workers until its next store, so a node that stops could cost the
// loop these rounds. Such a node therefore first asks the leader to make all loops store.

// StoreLoops implements api.PeersServer. The leader asks all loops to store, that is, to commit
// their rounds.
func (m *Members) StoreLoops(ctx context.Context, _ *api.StoreLoopsRequest) (*api.StoreLoopsReply, error) {
	if !m.store.Leads() {
		return &api.StoreLoopsReply{Error: &api.Error{Code: api.Code_NOT_LEADER, Message: "this node does not lead"}}, nil
	}
	need, err := m.store.RequestStores(ctx, nil) // without a command, the request applies to all loops
	if err != nil {
		return &api.StoreLoopsReply{Error: &api.Error{Code: api.Code_UNAVAILABLE, Message: err.Error()}}, nil //nolint:nilerr // the reply has the error
	}
	return &api.StoreLoopsReply{Awaited: need.Awaited}, nil
}

// AskToStoreLoops calls StoreLoops of the leader, and returns a loop that has yet to store, or "".
func (m *Members) AskToStoreLoops(ctx context.Context) (awaited string, err error) {
	reply, err := m.sendStoreLoops(ctx)
	if err == nil && reply.Error != nil {
		err = errors.New(reply.Error.Message)
	}
	return reply.GetAwaited(), err
}

// sendStoreLoops calls StoreLoops of the leader, which can be this node.
func (m *Members) sendStoreLoops(ctx context.Context) (*api.StoreLoopsReply, error) {
	ctx, cancel := context.WithTimeout(ctx, store.StoreRequestEvery+peers.Timeout)
	defer cancel()
	if m.store.Leads() {
		return m.StoreLoops(ctx, &api.StoreLoopsRequest{})
	}
	leader := peers.Leader(&m.store.Store)
	if leader.Address == "" {
		return nil, errNoLeader
	}
	conn, err := m.peers.Conn(leader)
	if err != nil {
		return nil, err
	}
	return api.NewPeersClient(conn).StoreLoops(ctx, &api.StoreLoopsRequest{})
}
