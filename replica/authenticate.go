package replica

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"farm/api"
	"farm/internal/clock"
	"farm/internal/credential"
	"farm/internal/gate"
	"farm/scheduler"
)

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
func (n *replica) identify(p *gate.Peer) (who caller, err error) {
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
func (n *replica) identifyKey(key credential.Fingerprint) (who caller, err error) {
	if m := n.keys.trust.Load().Member(key); m != nil {
		return caller{true, scheduler.NodePrefix + m.Node}, nil
	}
	err = errUndecided // stays if the node is stopping
	n.fsm.View(func(s *scheduler.State) {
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
func (n *replica) callerOf(ctx context.Context) (caller, error) { return n.identify(peerOf(ctx)) }

// onBehalf returns the token whose rights a request has. Only a node can forward the request of
// another token.
func (c caller) onBehalf(forwarded bool, claimed string) string {
	if c.node && forwarded {
		return claimed
	}
	return c.by
}

// guardAPI returns a gate for the API port.
func (n *Node) guardAPI() *gate.Gate {
	var logged atomic.Int64 // clock.Elapsed at which the next refusal may be logged
	return gate.New(n.listener, gate.Settings{
		TLS: n.keys.serverTLS(), Admitted: &n.keys.conns, Explain: true,
		Valid: func(p *gate.Peer) bool {
			_, err := n.identify(p)
			return err == nil
		},
		Admit: func(ctx context.Context, p *gate.Peer) error {
			_, err := n.admit(ctx, func() (caller, error) { return n.identify(p) })
			now, next := clock.Elapsed(), logged.Load()
			if status.Code(err) == codes.Unauthenticated && now >= next && logged.CompareAndSwap(next, now+int64(refusalLogEvery)) {
				n.log.Info("refused a connection", "from", p.String(), "because", reason(err))
			}
			return err
		},
	})
}

const (
	refusalLogEvery = 10 * time.Second       // strangers must not fill the log
	admitTimeout    = 800 * time.Millisecond // shorter than peerTimeout, so that nodes learn the reason
	admitPause      = 10 * time.Millisecond
)

// admit decides on a new connection. A key can be so new that this node does not know it yet. So
// admit refuses a key for good only when the node has caught up with the leader.
func (n *replica) admit(ctx context.Context, identify func() (caller, error)) (caller, error) {
	ctx, cancel := context.WithTimeout(ctx, admitTimeout)
	defer cancel()
	var goal uint64 // index that the leader has applied; 0 until it answers
	for {
		current := goal > 0 && n.fsm.Applied() >= goal
		n.keys.learn(n.trust())
		who, err := identify()
		switch {
		case !errors.Is(err, errFounding) && (current || !errors.Is(err, errUnknownKey)):
			return who, err
		case goal == 0 && errors.Is(err, errUnknownKey):
			goal = n.leaderApplied(ctx)
		}
		if !sleep(ctx, admitPause) {
			if n.keys.newcomer() {
				return who, errFounding
			}
			return who, errUndecided
		}
	}
}

// leaderApplied returns an index that includes all acknowledged changes, or 0 if no leader confirms one.
func (n *replica) leaderApplied(ctx context.Context) uint64 {
	if n.leads() && n.raft.ReadBarrier(ctx) == nil {
		return n.fsm.Applied()
	}
	addr := n.leaderAPI()
	if addr == "" {
		return 0
	}
	info, _ := n.peers.ask(ctx, addr, &api.InfoRequest{Barrier: true})
	return info.GetApplied()
}

// newRefusalServer returns the server for refused connections. It answers each call with the reason,
// and never decodes a request.
func (n *replica) newRefusalServer() *grpc.Server {
	return grpc.NewServer(
		grpc.UnknownServiceHandler(n.explainRefusal),
		grpc.MaxConcurrentStreams(4),
		grpc.MaxHeaderListSize(8<<10),
		grpc.ReadBufferSize(4<<10), grpc.WriteBufferSize(4<<10),
		// A caller soon needs a new connection, on which the node decides again.
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionAge: 100 * time.Millisecond}))
}

// refusedCalls is the number of calls that explainRefusal answers on a stream.
const refusedCalls = 32

func (n *replica) explainRefusal(_ any, s grpc.ServerStream) error {
	if n.checkCluster(s.Context()) != nil { // the caller needs another address, and not a token
		return status.Error(codes.FailedPrecondition, "this node belongs to another cluster")
	}
	refusal := peerOf(s.Context()).Refusal
	if method, _ := grpc.MethodFromServerStream(s); method == api.Farm_Do_FullMethodName && errors.Is(refusal, errNoToken) {
		// After the error of a stream, clients of release bd744d1 try again for half a minute. They
		// show the error of a call at once, and they number their calls from 1.
		m := &api.Replies{}
		for seq := range uint64(refusedCalls) {
			m.Replies = append(m.Replies, &api.Reply{Seq: seq + 1, Error: apiError(api.Code_DENIED, "%s", reason(refusal))})
		}
		if err := s.SendMsg(m); err != nil {
			return err
		}
	}
	return refusal
}
