package peers

import (
	"context"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/api"
	"farm/internal/credential"
	"farm/replica/internal/errs"
)

// Probe is the answer of the node at an address, or the error if there is none.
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
func (p *Pool) ProbeWith(ctx context.Context, addresses []string, q *api.InfoRequest) []Probe {
	found := make([]Probe, len(addresses))
	var wg sync.WaitGroup
	for i, a := range addresses {
		wg.Go(func() {
			info, err := p.Ask(ctx, a, q)
			found[i] = Probe{a, info, err}
		})
	}
	wg.Wait()
	return found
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
