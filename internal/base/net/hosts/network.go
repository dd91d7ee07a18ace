package hosts

import (
	"context"
	"net"
	"sync/atomic"
)

// Network is a replacement for the TCP of the system.
type Network interface {
	Listen(address string) (net.Listener, error)
	Dial(ctx context.Context, address string) (net.Conn, error)
}

var replacement atomic.Pointer[Network] // nil outside tests

// Replace makes Listen and Dial use n in the whole process, until restore is called. Only tests
// call it, through package faketime.
func Replace(n Network) (restore func()) {
	previous := replacement.Swap(&n)
	return func() { replacement.Store(previous) }
}

// Listen listens on host:port for the connections of Dial.
func Listen(address string) (net.Listener, error) {
	if n := replacement.Load(); n != nil {
		return (*n).Listen(address)
	}
	return net.Listen("tcp", address)
}
