package localfarm

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
)

// httpOffset is the usual distance between the API port of a node and its HTTP port.
const httpOffset = 100

// HTTPAddrs returns the addresses at which the nodes serve probes, metrics and the dashboard. They
// stay the same when a node restarts. Nodes of releases without HTTP do not listen there.
func (c *Cluster) HTTPAddrs() []string { return slices.Clone(c.http) }

// chooseHTTP reserves an HTTP port for each node. No other node depends on that port, so the folder
// does not store it, and a random port can replace the usual one.
func (c *Cluster) chooseHTTP() error {
	for i, n := range c.nodes {
		api, _ := netip.ParseAddrPort(n.API)
		port := int(api.Port()) + httpOffset
		for try := 0; len(c.http) == i; try++ {
			if try == portTries {
				return fmt.Errorf("%w: there is no free port for HTTP between %d and %d", ErrPort, lowPort, highPort)
			}
			addr := fmt.Sprintf("127.0.0.1:%d", port)
			if ports, taken := claimAddrs([]string{addr}); taken == "" {
				c.ports, c.http = append(c.ports, ports...), append(c.http, addr)
			}
			port = lowPort + rand.N(highPort-lowPort)
		}
	}
	return nil
}
