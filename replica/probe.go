package replica

import (
	"context"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/api"
	"farm/internal/credential"
	"farm/replica/internal/errs"
)

// probe is the answer of the node at an address, or the error if there is none.
type probe struct {
	address string
	info    *api.NodeInfo
	err     error
}

// probe asks several nodes at the same time to describe themselves.
func (p *peers) probe(ctx context.Context, addresses []string) []probe {
	return p.probeWith(ctx, addresses, &api.InfoRequest{})
}

// probeWith sends a request to several nodes at the same time.
func (p *peers) probeWith(ctx context.Context, addresses []string, q *api.InfoRequest) []probe {
	found := make([]probe, len(addresses))
	var wg sync.WaitGroup
	for i, a := range addresses {
		wg.Go(func() {
			info, err := p.ask(ctx, a, q)
			found[i] = probe{a, info, err}
		})
	}
	wg.Wait()
	return found
}

// foreign reports whether the node belongs to another cluster.
func (p probe) foreign() bool {
	return status.Code(p.err) == codes.FailedPrecondition || credential.Untrusted(p.err)
}

// String returns the address, with the reason if the node has not answered.
func (p probe) String() string {
	if p.err == nil {
		return p.address
	}
	return p.address + " (" + errs.Reason(p.err) + ")"
}

// unknownKey reports whether the node has refused the key of this node, or has asked for one.
func (p probe) unknownKey() bool { return status.Code(p.err) == codes.Unauthenticated }
