package replica

import (
	"context"
	"log/slog"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"farm/internal/credential"
	"farm/internal/gate"
	"farm/replica/internal/peers"
	"farm/replica/internal/store"
	"farm/scheduler"
)

// guard recognises the callers of this node and checks their rights. It also gets this node the
// trust of the others.
type guard struct {
	keys  *keyring
	store *store.Store
	peers *peers.Pool
	log   *slog.Logger
}

// newGuard returns the guard of a node. The state of the store must be open before the first check.
func newGuard(keys *keyring, st *store.Store, others *peers.Pool, log *slog.Logger) *guard {
	return &guard{keys, st, others, log}
}

// caller is the other side of a connection to the API. The zero value is a caller without a token
// in a farm that still accepts such callers.
type caller struct {
	node bool   // it has the key of a node
	by   string // ID of its token; see scheduler.NodePrefix for nodes
}

// Refusals of connections. The code Unauthenticated is final.
var (
	errNoToken = status.Error(codes.Unauthenticated, `this farm is secured and needs a token: ask its admin for one ("farm token create"). `+
		`Then run "farm login ADDRESS --token TOKEN" or set FARM_TOKEN; start a node with --token. A version of farm without "farm login" must be upgraded`)
	errUnknownKey = status.Error(codes.Unauthenticated, "the farm does not know this token: it was revoked, or has never existed")
	errUndecided  = status.Error(codes.Unavailable, "this node cannot check the token, because it has no contact with a leader")
	errFounding   = status.Error(codes.Unavailable, "this node is still starting, and waits for the other nodes")
)

// identify returns the caller on a connection, according to the present state of this node.
func (n *guard) identify(p *gate.Peer) (who caller, err error) {
	switch {
	case n.keys.open():
		return who, nil
	case p.Chain == nil && (n.keys.newcomer() || n.keys.stage() == scheduler.StageSecured):
		return who, errNoToken
	case p.Chain == nil:
		return who, nil
	case n.keys.newcomer() && n.keys.verifyNode(p.Chain) == nil:
		return caller{node: true}, nil
	case n.keys.newcomer():
		return who, errFounding
	}
	return n.identifyKey(credential.KeyOf(p.Chain[0]))
}

// identifyKey returns the caller that holds a key.
func (n *guard) identifyKey(key credential.Fingerprint) (who caller, err error) {
	if m := n.keys.trust.Load().Member(key); m != nil {
		return caller{true, scheduler.NodePrefix + m.Node}, nil
	}
	err = errUndecided // stays if the node is stopping
	n.store.FSM.View(func(s *scheduler.State) {
		switch t := s.TokenWithKey(key); {
		case t == nil:
			err = errUnknownKey
		case t.Expired(s.Clock):
			err = status.Errorf(codes.Unauthenticated, "token %s has expired", t.ID)
		default:
			who.by, err = t.ID, nil
		}
	})
	return who, err
}

// peerOf returns the other side of the connection on which a call has arrived.
func peerOf(ctx context.Context) *gate.Peer {
	if p, ok := peer.FromContext(ctx); ok {
		return p.Addr.(*gate.Peer)
	}
	return &gate.Peer{} // has no key
}

// callerOf returns the caller of a gRPC method.
func (n *guard) callerOf(ctx context.Context) (caller, error) { return n.identify(peerOf(ctx)) }

// onBehalf returns the token whose rights a request has. Only a node can forward the request of
// another token.
func (c caller) onBehalf(forwarded bool, claimed string) string {
	if c.node && forwarded {
		return claimed
	}
	return c.by
}
