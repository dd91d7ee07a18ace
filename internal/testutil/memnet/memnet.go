// Package memnet is a network in memory, for tests that run under testing/synctest. A goroutine
// that waits for a socket keeps the fake clock from advancing, but one that waits for this network
// does not.
//
// The network behaves like TCP between the loopback addresses of a machine. Connections have
// buffers and deadlines, bytes take no time, and errors wrap the same system errors. It knows only
// the host names that a test sets.
package memnet

import (
	"context"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
)

// firstPort is the number above which a network chooses its ports. The ports of real nodes in tests
// are much higher, so a client that an earlier test has left behind reaches nothing here.
const firstPort = 1000

var localhost = netip.AddrFrom4([4]byte{127, 0, 0, 1})

// Network connects dialers with listeners. The zero value is ready for use, and is safe for
// concurrent use.
type Network struct {
	mu        sync.Mutex
	listeners map[netip.AddrPort]*listener
	names     map[string]netip.Addr
	chosen    uint16 // number of ports that the network has chosen
}

// FreeAddr returns an address that the network never chooses again.
func (n *Network) FreeAddr() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.chooseLocked(localhost).String()
}

func (n *Network) chooseLocked(host netip.Addr) netip.AddrPort {
	n.chosen++
	return netip.AddrPortFrom(host, firstPort+n.chosen)
}

// SetName lets new connections to a host name go to an IP address. Open connections stay as they
// are.
func (n *Network) SetName(name string, host netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.names == nil {
		n.names = map[string]netip.Addr{}
	}
	n.names[name] = host
}

// resolve returns the IP address and the port of host:port.
func (n *Network) resolve(address string) (netip.AddrPort, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	name, port, _ := net.SplitHostPort(address)
	if host, known := n.names[name]; known {
		address = net.JoinHostPort(host.String(), port)
	}
	return netip.ParseAddrPort(address)
}

// Listen listens on ip:port. Port 0 selects a free port.
func (n *Network) Listen(address string) (net.Listener, error) {
	addr, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Err: err}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if addr.Port() == 0 {
		addr = n.chooseLocked(addr.Addr())
	}
	if n.listeners[addr] != nil {
		return nil, opError("listen", addr, os.NewSyscallError("bind", syscall.EADDRINUSE))
	}
	if n.listeners == nil {
		n.listeners = map[netip.AddrPort]*listener{}
	}
	l := &listener{network: n, addr: addr, changed: sync.NewCond(&n.mu)}
	n.listeners[addr] = l
	return l, nil
}

// Dial connects from 127.0.0.1 to host:port. It does not wait until the listener accepts the
// connection.
func (n *Network) Dial(ctx context.Context, address string) (net.Conn, error) {
	return n.DialFrom(ctx, localhost, address)
}

// DialFrom is like Dial, for a connection that comes from another host.
func (n *Network) DialFrom(ctx context.Context, host netip.Addr, address string) (net.Conn, error) {
	to, err := n.resolve(address)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	if err := ctx.Err(); err != nil {
		return nil, opError("dial", to, err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[to]
	if l == nil {
		return nil, opError("dial", to, os.NewSyscallError("connect", syscall.ECONNREFUSED))
	}
	near, far := newPair(n.chooseLocked(host), to)
	l.backlog = append(l.backlog, far)
	l.changed.Signal()
	return near, nil
}

func opError(op string, addr netip.AddrPort, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Addr: net.TCPAddrFromAddrPort(addr), Err: err}
}

type listener struct {
	network *Network
	addr    netip.AddrPort

	changed *sync.Cond // uses the lock of the network, which guards the fields below
	backlog []*conn    // connections that Accept has not returned yet
	closed  bool
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.addr) }

func (l *listener) Accept() (net.Conn, error) {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	for len(l.backlog) == 0 && !l.closed {
		l.changed.Wait()
	}
	if l.closed {
		return nil, opError("accept", l.addr, net.ErrClosed)
	}
	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c, nil
}

// Close frees the address, and closes the connections that Accept has not returned.
func (l *listener) Close() error {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if l.closed {
		return opError("close", l.addr, net.ErrClosed)
	}
	l.closed = true
	delete(l.network.listeners, l.addr)
	for _, c := range l.backlog {
		_ = c.Close() // nobody else can have closed it
	}
	l.changed.Broadcast()
	return nil
}
