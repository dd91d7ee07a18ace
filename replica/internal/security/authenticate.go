package security

import (
	"context"
	"log/slog"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"farm/internal/credential"
	"farm/replica/internal/gate"
	"farm/replica/internal/peers"
	"farm/replica/internal/store"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Guard recognises the callers of this node and checks their rights. It also enrols the key of this
// node with the others.
type Guard struct {
	keys  *Keyring
	store *store.Store
	peers *peers.Pool
	log   *slog.Logger
}

// NewGuard returns the guard of a node. The state of the store must be open before the first check.
func NewGuard(keys *Keyring, st *store.Store, others *peers.Pool, log *slog.Logger) *Guard {
	return &Guard{keys: keys, store: st, peers: others, log: log}
}

// Caller is the other side of a connection to the API. The zero value is a caller without a token
// in a farm that still accepts such callers.
type Caller struct {
	isNode bool   // it has the key of a node
	By     string // ID of its token, or record.NodePrefix plus the ID of the node
}

// Refusals of connections. The code Unauthenticated is final.
var (
	ErrNoToken = status.Error(codes.Unauthenticated, `this farm is secured and needs a token: ask its admin for one ("farm token create"). `+
		`Then run "farm login ADDRESS --token TOKEN" or set FARM_TOKEN; start a node with --token`)
	errUnknownKey = status.Error(codes.Unauthenticated, "the farm does not know this token: it was revoked, or has never existed")
	errUndecided  = status.Error(codes.Unavailable, "this node cannot check the token, because it has no contact with a leader")
	errStarting   = status.Error(codes.Unavailable, "this node is still starting, and waits for the other nodes")
)

// identify returns the caller on a connection, according to the present state of this node.
func (g *Guard) identify(p *gate.Peer) (Caller, error) {
	switch {
	case g.keys.Open(): // the farm is not secured
		return Caller{}, nil
	case p.Self:
		return Caller{isNode: true, By: record.NodePrefix + g.store.ID}, nil
	// A connection without TLS has no chain of certificates, and so no token.
	case p.Chain == nil && (g.keys.Newcomer() || g.keys.Stage() == record.StageSecured):
		return Caller{}, ErrNoToken
	case p.Chain == nil:
		return Caller{}, nil // the farm still accepts callers without a token
	// A newcomer does not know the keys of the farm yet. It recognises only other nodes, by the
	// certificate authority that its own token names.
	case g.keys.Newcomer() && g.keys.verifyNode(p.Chain) == nil:
		return Caller{isNode: true}, nil
	case g.keys.Newcomer():
		return Caller{}, errStarting
	}
	return g.identifyKey(credential.KeyOf(p.Chain[0]))
}

// identifyKey returns the caller that holds a key.
func (g *Guard) identifyKey(key credential.Fingerprint) (caller Caller, err error) {
	if member := g.keys.trust.Load().Member(key); member != nil {
		return Caller{isNode: true, By: record.NodePrefix + member.Node}, nil
	}
	err = errUndecided // View does not call the function if the node is stopping
	g.store.FSM.View(func(state *scheduler.State) {
		switch token := state.TokenWithKey(key); {
		case token == nil:
			err = errUnknownKey
		case token.Expired(state.Clock):
			err = status.Errorf(codes.Unauthenticated, "token %s has expired", token.ID)
		default:
			caller.By = token.ID
			err = nil
		}
	})
	return caller, err
}

// PeerOf returns the other side of the connection on which a call has arrived.
func PeerOf(ctx context.Context) *gate.Peer {
	if p, ok := peer.FromContext(ctx); ok {
		if admitted, ok := p.Addr.(*gate.Peer); ok { // a node in memory has no gate
			return admitted
		}
	}
	return &gate.Peer{} // has no key
}

// CallerOf returns the caller of a gRPC method.
func (g *Guard) CallerOf(ctx context.Context) (Caller, error) { return g.identify(PeerOf(ctx)) }

// OnBehalf returns the ID of the token whose rights a request has. That is the caller's own token,
// unless the caller is a node that forwards the request and claims the token of its client.
func (c Caller) OnBehalf(forwarded bool, claimed string) string {
	if c.isNode && forwarded {
		return claimed
	}
	return c.By
}
