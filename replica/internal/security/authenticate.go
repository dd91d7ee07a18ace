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
	return &Guard{keys, st, others, log}
}

// Caller is the other side of a connection to the API. The zero value is a caller without a token
// in a farm that still accepts such callers.
type Caller struct {
	node bool   // it has the key of a node
	By   string // ID of its token; see record.NodePrefix for nodes
}

// Refusals of connections. The code Unauthenticated is final.
var (
	ErrNoToken = status.Error(codes.Unauthenticated, `this farm is secured and needs a token: ask its admin for one ("farm token create"). `+
		`Then run "farm login ADDRESS --token TOKEN" or set FARM_TOKEN; start a node with --token`)
	errUnknownKey = status.Error(codes.Unauthenticated, "the farm does not know this token: it was revoked, or has never existed")
	errUndecided  = status.Error(codes.Unavailable, "this node cannot check the token, because it has no contact with a leader")
	errFounding   = status.Error(codes.Unavailable, "this node is still starting, and waits for the other nodes")
)

// identify returns the caller on a connection, according to the present state of this node.
func (n *Guard) identify(p *gate.Peer) (who Caller, err error) {
	switch {
	case n.keys.Open():
		return who, nil
	case p.Self:
		return Caller{true, record.NodePrefix + n.store.ID}, nil
	// A connection without TLS has no chain.
	case p.Chain == nil && (n.keys.Newcomer() || n.keys.Stage() == record.StageSecured):
		return who, ErrNoToken
	case p.Chain == nil:
		return who, nil // the farm still accepts callers without a token
	// The caller is another node, which this one knows only by the authority in its token.
	case n.keys.Newcomer() && n.keys.verifyNode(p.Chain) == nil:
		return Caller{node: true}, nil
	case n.keys.Newcomer():
		return who, errFounding
	}
	return n.identifyKey(credential.KeyOf(p.Chain[0]))
}

// identifyKey returns the caller that holds a key.
func (n *Guard) identifyKey(key credential.Fingerprint) (who Caller, err error) {
	if m := n.keys.trust.Load().Member(key); m != nil {
		return Caller{true, record.NodePrefix + m.Node}, nil
	}
	err = errUndecided // stays if the node is stopping
	n.store.FSM.View(func(s *scheduler.State) {
		switch t := s.TokenWithKey(key); {
		case t == nil:
			err = errUnknownKey
		case t.Expired(s.Clock):
			err = status.Errorf(codes.Unauthenticated, "token %s has expired", t.ID)
		default:
			who.By, err = t.ID, nil
		}
	})
	return who, err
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
func (n *Guard) CallerOf(ctx context.Context) (Caller, error) { return n.identify(PeerOf(ctx)) }

// OnBehalf returns the token whose rights a request has. Only a node can forward the request of
// another token.
func (c Caller) OnBehalf(forwarded bool, claimed string) string {
	if c.node && forwarded {
		return claimed
	}
	return c.By
}
