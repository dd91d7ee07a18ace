package uplink

import (
	"context"
	"net"

	"farm/internal/base/net/slowlink"
)

// dialNode returns the function that connects to nodes. Config.Tunnel replaces both TCP and relays.
func (l *Link) dialNode() func(ctx context.Context, addr string) (net.Conn, error) {
	if l.cfg.Tunnel == nil {
		return l.dialer.Dial
	}
	return slowlink.Observed(l.cfg.Tunnel)
}
