package relay

import (
	"context"
	"math/rand/v2"
	"net"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/internal/base/net/slowlink"
)

const (
	// recheckEvery is the longest time between two attempts of a relayed worker to reach the leader
	// directly.
	recheckEvery   = time.Minute
	recheckTimeout = 5 * time.Second
	warnEvery      = 10 * time.Second // least time between two warnings of warnOfRefusal
)

// tunnel is a connection to the leader through another node. Its addresses are no IP addresses, so
// slowlink.Relayed recognises it.
type tunnel struct {
	net.Conn
	via address
}

func (t tunnel) LocalAddr() net.Addr  { return t.via }
func (t tunnel) RemoteAddr() net.Addr { return t.via }

// address is the address of the node in between.
type address string

func (address) Network() string  { return "relay" }
func (a address) String() string { return "via " + string(a) }

// openTunnel connects to the leader through the node at via. ctx limits only the time until it
// returns.
func (d *Dialer) openTunnel(ctx context.Context, via, leader string) (net.Conn, error) {
	channel, err := d.cfg.Connect(via)
	if err != nil {
		return nil, err
	}
	tunnelCtx, closeTunnel := context.WithCancel(context.Background())
	context.AfterFunc(tunnelCtx, func() { channel.Close() })
	stop := context.AfterFunc(ctx, closeTunnel) // until openTunnel returns, the end of ctx closes the tunnel
	defer stop()
	callCtx := metadata.AppendToOutgoingContext(d.cfg.WithCluster(tunnelCtx), api.LeaderKey, leader)
	stream, err := api.NewRelayClient(channel).Carry(callCtx)
	if err == nil {
		_, err = stream.Recv() // the first piece confirms that the node has reached the leader
	}
	if err != nil {
		closeTunnel()
		d.warnOfRefusal(via, leader, err)
		return nil, err
	}
	d.cfg.Log.Info("this worker cannot reach the leader directly, and connects through another node", "leader", leader, "node", via)
	workerEnd, relayEnd := net.Pipe()
	go func() {
		defer closeTunnel()
		Pump(relayEnd, stream)
	}()
	go func() { // closing the tunnel makes the worker connect again, and then directly
		defer relayEnd.Close()
		d.awaitDirectRoute(tunnelCtx, leader)
	}()
	return slowlink.Observable(tunnel{Conn: workerEnd, via: address(via)}), nil
}

// awaitDirectRoute returns when the leader answers at its own address, or when ctx ends.
func (d *Dialer) awaitDirectRoute(ctx context.Context, leader string) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(recheckEvery/2 + rand.N(recheckEvery/2)):
		}
		if d.leadsAt(ctx, leader) {
			d.cfg.Log.Info("this worker can reach the leader directly now, and connects again", "leader", leader)
			return
		}
	}
}

// leadsAt reports whether a direct connection to an address reaches the leader of the worker's
// farm.
func (d *Dialer) leadsAt(ctx context.Context, addr string) bool {
	channel, err := d.cfg.Connect(addr)
	if err != nil {
		return false
	}
	defer channel.Close()
	ctx, cancel := context.WithTimeout(d.cfg.WithCluster(ctx), recheckTimeout)
	defer cancel()
	location, err := api.NewLocatorClient(channel).Locate(ctx, &api.LocateRequest{})
	return err == nil && location.Leads
}

// warnOfRefusal logs why a node does not relay, unless the reason passes by itself, such as an
// election.
func (d *Dialer) warnOfRefusal(via, leader string, err error) {
	if code := status.Code(err); code != codes.FailedPrecondition && code != codes.ResourceExhausted {
		return
	}
	reason := status.Convert(err).Message()
	d.mu.Lock()
	due := time.Since(d.warnedAt) >= warnEvery
	if due {
		d.warnedAt = time.Now()
	}
	d.mu.Unlock()
	if due {
		d.cfg.Log.Warn("this worker cannot reach the leader, and the node that it reaches does not relay", "leader", leader, "node", via, "reason", reason)
	}
}
