package replica

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"farm/api"
	"farm/internal/credential"
	"farm/internal/hosts"
)

// peers holds one connection for each address of another node.
type peers struct {
	cluster   func() string // returns the ID of this node's cluster, or "" if it has none yet
	handshake credential.HandshakeFunc

	mu    sync.Mutex
	conns map[string]*credential.Channel
}

// peerTimeout limits the wait for the answer of another node.
const peerTimeout = time.Second

func (p *peers) conn(addr string) (*credential.Channel, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c := p.conns[addr]; c != nil {
		return c, nil
	}
	options := append(nameCluster(p.cluster),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(api.MaxWorkerMessage), grpc.MaxCallSendMsgSize(api.MaxMessage)),
		grpc.WithStaticStreamWindowSize(streamWindow), grpc.WithStaticConnWindowSize(connectionWindow),
		grpc.WithConnectParams(reconnectParams),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}))
	c, err := credential.Dial(addr, p.handshake, options...)
	if err == nil {
		if p.conns == nil {
			p.conns = map[string]*credential.Channel{}
		}
		p.conns[addr] = c
	}
	return c, err
}

func (p *peers) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		c.Close()
	}
	p.conns = nil
}

func (p *peers) info(ctx context.Context, addr string, hash bool) (*api.NodeInfo, error) {
	return p.ask(ctx, addr, &api.InfoRequest{Hash: hash})
}

func (p *peers) ask(ctx context.Context, addr string, q *api.InfoRequest) (*api.NodeInfo, error) {
	c, err := p.conn(addr)
	if err != nil {
		return nil, err
	}
	hosts.Await(ctx, addr) // callers conclude from silence that a node is down
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	info, err := api.NewPeersClient(c).Info(ctx, q)
	return info, c.Explain(err)
}
