package slowlinktest

import "testing"

// Tunnel is a proxy that a test can stop and start. When it stops, it closes all connections, like
// a process that ends.
type Tunnel struct {
	Addr string // loopback address that leads to the target
	Stop func()

	t      testing.TB
	target string
}

// NewTunnel returns a running tunnel to target. It ends with the test at the latest.
func NewTunnel(t testing.TB, target string) *Tunnel {
	t.Helper()
	x := &Tunnel{Addr: anyPort, t: t, target: target}
	x.Start()
	return x
}

// Start starts a stopped tunnel at its address.
func (x *Tunnel) Start() {
	x.t.Helper()
	x.Addr, x.Stop = proxyAt(x.t, x.Addr, x.target, func(int) {})
}
