package uplink

import (
	"slices"

	"google.golang.org/grpc"

	"farm/internal/net/slowlink"
)

// withTunnel returns the options of a connection to a node, in which Config.Tunnel replaces any other dialer.
func (l *Link) withTunnel(options []grpc.DialOption) []grpc.DialOption {
	if l.cfg.Tunnel == nil {
		return options
	}
	return append(slices.Clone(options), grpc.WithContextDialer(slowlink.Observed(l.cfg.Tunnel)))
}
