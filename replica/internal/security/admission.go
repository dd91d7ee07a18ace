package security

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"farm/internal/base/clock"
	"farm/replica/internal/background"
	"farm/replica/internal/errs"
	"farm/replica/internal/gate"
)

// ProtectAPI returns a gate for the API port. Connections of tokens that may only read go to
// Gate.Apart, because they have a server of their own.
func (n *Guard) ProtectAPI(l net.Listener) *gate.Gate {
	var logged atomic.Int64 // clock.Elapsed at which the next refusal may be logged
	return gate.New(l, gate.Settings{
		TLS: n.keys.serverTLS(), Admitted: &n.keys.conns, Explain: true, Crowds: true,
		Valid: func(p *gate.Peer) bool {
			_, err := n.identify(p)
			return err == nil
		},
		Apart: func(p *gate.Peer) bool {
			_, onlyReads := n.ReaderAt(p)
			return onlyReads
		},
		Admit: func(ctx context.Context, p *gate.Peer) error {
			_, err := n.admit(ctx, func() (Caller, error) { return n.identify(p) })
			now, next := clock.Elapsed(), logged.Load()
			if status.Code(err) == codes.Unauthenticated && now >= next && logged.CompareAndSwap(next, now+int64(refusalLogEvery)) {
				n.log.Info("refused a connection", "from", p.String(), "because", errs.Reason(err))
			}
			return err
		},
	})
}

const (
	refusalLogEvery = 10 * time.Second       // strangers must not fill the log
	admitTimeout    = 800 * time.Millisecond // shorter than Timeout, so that nodes learn the reason
	admitPause      = 10 * time.Millisecond
)

// admit decides on a new connection. A key can be so new that this node does not know it yet. So
// admit refuses a key for good only when the node has caught up with the leader.
func (n *Guard) admit(ctx context.Context, identify func() (Caller, error)) (Caller, error) {
	ctx, cancel := context.WithTimeout(ctx, admitTimeout)
	defer cancel()
	var goal uint64 // index that the leader has applied; 0 until it answers
	for {
		current := goal > 0 && n.store.FSM.Applied() >= goal
		n.keys.Learn(n.store.Trust())
		who, err := identify()
		switch {
		// The decision is final, unless this node is still starting, or lacks the key and may be
		// behind.
		case !errors.Is(err, errFounding) && (current || !errors.Is(err, errUnknownKey)):
			return who, err
		case goal == 0 && errors.Is(err, errUnknownKey):
			goal = n.peers.LeaderApplied(ctx, n.store)
		}
		if !background.Sleep(ctx, admitPause) {
			if n.keys.Newcomer() {
				return who, errFounding
			}
			return who, errUndecided
		}
	}
}

// NewRefusalServer returns the server for refused connections. It answers each call with the
// reason, and never decodes a request.
func (n *Guard) NewRefusalServer() *grpc.Server {
	return grpc.NewServer(
		grpc.UnknownServiceHandler(n.explainRefusal),
		grpc.MaxConcurrentStreams(4),
		grpc.MaxHeaderListSize(8<<10),
		grpc.ReadBufferSize(4<<10), grpc.WriteBufferSize(4<<10),
		// A caller soon needs a new connection, on which the node decides again.
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionAge: 100 * time.Millisecond}))
}

func (n *Guard) explainRefusal(_ any, s grpc.ServerStream) error {
	if n.CheckCluster(s.Context()) != nil { // the caller needs another address, and not a token
		return status.Error(codes.FailedPrecondition, "this node belongs to another cluster")
	}
	return PeerOf(s.Context()).Refusal
}
