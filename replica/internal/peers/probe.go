package peers

import (
	"context"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/internal/credential"
	"farm/replica/internal/errs"
)

// Probe is the answer of whichever node is at an address, or the error if there is none.
type Probe struct {
	Address string
	Info    *api.NodeInfo
	Err     error
}

// Probe asks several nodes at the same time to describe themselves.
func (p *Pool) Probe(ctx context.Context, addresses []string) []Probe {
	return p.ProbeWith(ctx, addresses, &api.InfoRequest{})
}

// ProbeWith sends a request to several nodes at the same time.
func (p *Pool) ProbeWith(ctx context.Context, addresses []string, req *api.InfoRequest) []Probe {
	probes := make([]Probe, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() {
			info, err := p.probe(ctx, address, req)
			probes[i] = Probe{address, info, err}
		})
	}
	wg.Wait()
	return probes
}

// probe asks the node at an address. A probe expects no ID, so it cannot check that the name has
// led to the right node. It therefore closes the channel if the answer comes from another farm, or
// from a node that advertises another address. Otherwise, after one outdated lookup, all later
// probes of "farm-1:7401" could go to the node that advertises "farm-2:7401".
func (p *Pool) probe(ctx context.Context, addr string, req *api.InfoRequest) (*api.NodeInfo, error) {
	channel, err := p.borrow(addr)
	if err != nil {
		return nil, err
	}
	info, err := ask(ctx, channel, addr, req)
	advertisesOtherAddr := err == nil && info.Api != addr
	mayBeMisdirected := advertisesOtherAddr || isForeignServer(err)
	if mayBeMisdirected || !p.giveBack(addr, channel) {
		channel.Close()
	}
	return info, err
}

// borrow returns a channel to an address, which no other probe uses.
func (p *Pool) borrow(addr string) (*credential.Channel, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.channels == nil {
		return nil, errClosed
	}
	key := Peer{Address: addr}
	if channel := p.channels[key]; channel != nil {
		delete(p.channels, key)
		return channel, nil
	}
	return p.dial(addr, p.handshake)
}

// giveBack keeps a channel for the next probe, and reports whether the pool had a place for it.
func (p *Pool) giveBack(addr string, channel *credential.Channel) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	key := Peer{Address: addr}
	if p.channels == nil || p.channels[key] != nil {
		return false
	}
	p.channels[key] = channel
	return true
}

// Locate returns the node that has answered a probe, for further calls. The probed address can be
// a load balancer, which gives each new connection to another node. So Locate prefers the address
// that the node advertises, if the node answers there.
func (p *Pool) Locate(ctx context.Context, probe Probe) Peer {
	probed := Peer{ID: probe.Info.GetId(), Address: probe.Address}
	advertised := Peer{ID: probe.Info.GetId(), Address: probe.Info.GetApi()}
	if advertised == probed {
		return probed
	}
	if _, err := p.Info(ctx, advertised); err != nil {
		return probed
	}
	return advertised
}

// Foreign reports whether the node belongs to another cluster.
func (p Probe) Foreign() bool {
	return status.Code(p.Err) == codes.FailedPrecondition || credential.Untrusted(p.Err)
}

// String returns the address, with the reason if the node has not answered.
func (p Probe) String() string {
	if p.Err == nil {
		return p.Address
	}
	return p.Address + " (" + errs.Reason(p.Err) + ")"
}

// UnknownKey reports whether the node has refused the key of this node, or has asked for one.
func (p Probe) UnknownKey() bool { return status.Code(p.Err) == codes.Unauthenticated }
