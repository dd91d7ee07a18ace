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

// ProtectAPI returns a gate for the API port: a listener that identifies the caller on each new
// connection, and closes the connection when the caller's key is no longer valid. Connections of
// tokens that may only read go to Gate.Apart, because they have a server of their own.
func (g *Guard) ProtectAPI(l net.Listener) *gate.Gate {
	var nextLog atomic.Int64 // clock.Elapsed at which the next refusal may be logged
	return gate.New(l, gate.Settings{
		TLS:      g.keys.serverTLS(),
		Admitted: &g.keys.conns,
		Explain:  true, // refused connections go to the server of NewRefusalServer
		Crowds:   true, // thousands of workers can connect at once
		Valid: func(p *gate.Peer) bool {
			_, err := g.identify(p)
			return err == nil
		},
		Apart: func(p *gate.Peer) bool {
			_, onlyReads := g.ReaderAt(p)
			return onlyReads
		},
		Admit: func(ctx context.Context, p *gate.Peer) error {
			_, err := g.admit(ctx, func() (Caller, error) { return g.identify(p) })
			now, next := clock.Elapsed(), nextLog.Load()
			isRefused := status.Code(err) == codes.Unauthenticated
			if isRefused && now >= next && nextLog.CompareAndSwap(next, now+int64(refusalLogEvery)) {
				g.log.Info("refused a connection", "from", p.String(), "because", errs.Reason(err))
			}
			return err
		},
	})
}

const (
	refusalLogEvery = 10 * time.Second       // strangers must not fill the log
	admitTimeout    = 800 * time.Millisecond // shorter than peers.Timeout, so that nodes learn the reason
	admitPause      = 10 * time.Millisecond
)

// admit decides on a new connection. A key can be so new that this node does not know it yet. So
// admit refuses a key for good only when the node has caught up with the leader. If that takes
// longer than admitTimeout, it returns errUndecided, or errStarting on a node that does not know
// the keys of the farm yet.
func (g *Guard) admit(ctx context.Context, identify func() (Caller, error)) (Caller, error) {
	ctx, cancel := context.WithTimeout(ctx, admitTimeout)
	defer cancel()
	var leaderIndex uint64 // index that the leader has applied; 0 until it answers
	for {
		caughtUp := leaderIndex > 0 && g.store.FSM.Applied() >= leaderIndex
		g.keys.Learn(g.store.Trust())
		caller, err := identify()
		keyUnknown := errors.Is(err, errUnknownKey)
		mayChange := errors.Is(err, errStarting) || (keyUnknown && !caughtUp)
		if !mayChange {
			return caller, err
		}
		if keyUnknown && leaderIndex == 0 {
			leaderIndex = g.peers.LeaderApplied(ctx, g.store)
		}
		if !background.Sleep(ctx, admitPause) {
			if g.keys.Newcomer() {
				return caller, errStarting
			}
			return caller, errUndecided
		}
	}
}

// NewRefusalServer returns the server for refused connections. It answers each call with the
// reason, and never decodes a request.
func (g *Guard) NewRefusalServer() *grpc.Server {
	return grpc.NewServer(
		grpc.UnknownServiceHandler(g.explainRefusal),
		grpc.MaxConcurrentStreams(4),
		grpc.MaxHeaderListSize(8<<10),
		grpc.ReadBufferSize(4<<10), grpc.WriteBufferSize(4<<10),
		// A caller soon needs a new connection, on which the node decides again.
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionAge: 100 * time.Millisecond}))
}

func (g *Guard) explainRefusal(_ any, stream grpc.ServerStream) error {
	if g.CheckCluster(stream.Context()) != nil { // the caller needs another address, and not a token
		return status.Error(codes.FailedPrecondition, "this node belongs to another cluster")
	}
	return PeerOf(stream.Context()).Refusal
}
