package slowlink

import (
	"context"
	"net/netip"

	"google.golang.org/grpc/peer"
)

// Ends has the addresses of a connection as one side sees them. They are empty if they are unknown.
type Ends struct{ Local, Remote string }

// EndsOf returns the addresses of the connection of the gRPC stream with the given context.
func EndsOf(stream context.Context) Ends {
	p, ok := peer.FromContext(stream)
	if !ok || p.LocalAddr == nil || p.Addr == nil {
		return Ends{}
	}
	return Ends{p.LocalAddr.String(), p.Addr.String()}
}

// Relayed reports whether a tunnel or proxy lies between a server and its client, from the
// addresses that each side sees. Such a relay can close the connection while the client lives. A
// router with NAT, which only replaces the client's address, is no relay.
func Relayed(server, client Ends) bool {
	serverAddr, caller := parseEnd(server.Local), parseEnd(server.Remote)
	switch {
	// The client's view is unknown, or the server sees exactly the client's own address.
	case client == Ends{} || parseEnd(client.Local) == caller:
		return false
	case caller.Addr().IsLoopback() || caller.Addr() == serverAddr.Addr(): // another process of this machine has connected
		return true
	}
	// Through NAT, the client still sees the server's own address. Through a relay, it does not.
	return parseEnd(client.Remote) != serverAddr
}

// parseEnd returns an address in the form that is the same on both sides, or the zero value if it
// is invalid.
func parseEnd(address string) netip.AddrPort {
	a, _ := netip.ParseAddrPort(address)
	return netip.AddrPortFrom(a.Addr().Unmap().WithZone(""), a.Port())
}
