package localfarm

import (
	"fmt"
	"net/netip"
	"slices"
)

// httpOffset is the usual distance between the API port of a node and its HTTP port.
const httpOffset = 100

// HTTPAddrs returns the addresses at which the nodes serve probes, metrics and the dashboard. They
// stay the same when a node restarts.
func (c *Cluster) HTTPAddrs() []string { return slices.Clone(c.httpAddrs) }

// chooseHTTP reserves an HTTP port for each node. No other node depends on that port, so the folder
// does not store it, and a random port can replace the usual one.
func (c *Cluster) chooseHTTP() error {
	for _, n := range c.nodes {
		api, _ := netip.ParseAddrPort(n.API)
		addr := fmt.Sprint("127.0.0.1:", int(api.Port())+httpOffset)
		if c.portClaim.Reserve(addr) != "" { // the address is taken
			free, err := c.portClaim.ReserveAny(1)
			if err != nil {
				return fmt.Errorf("%w: %s, and %w", ErrPort, addr, err)
			}
			addr = free[0]
		}
		c.httpAddrs = append(c.httpAddrs, addr)
	}
	return nil
}
