package slowlinktest

import "testing"

// Tunnel is a proxy that a test can stop and start. When it stops, it closes all connections, like
// a process that ends.
type Tunnel struct {
	Addr string // loopback address that leads to the target
	Stop func()

	tb     testing.TB
	target string
}

// NewTunnel returns a running tunnel to target. It ends with the test at the latest.
func NewTunnel(t testing.TB, target string) *Tunnel {
	t.Helper()
	tunnel := &Tunnel{Addr: anyPort, tb: t, target: target}
	tunnel.Start()
	return tunnel
}

// Start starts a stopped tunnel at its address.
func (t *Tunnel) Start() {
	t.tb.Helper()
	t.Addr, t.Stop = proxyAt(t.tb, t.Addr, t.target, func(int) {})
}
