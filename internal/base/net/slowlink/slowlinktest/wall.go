package slowlinktest

import (
	"context"
	"net"
	"runtime"
	"sync"
	"syscall"
	"testing"

	"farm/internal/base/net/hosts"
)

// Wall is a firewall for the clients and workers of this process. It can refuse, drop or divert
// their connections, which come from slowlink.Dial, while nodes and proxies still get through. It
// applies to the whole process, so its test must not be parallel.
type Wall struct {
	hosts.Network
	rules sync.Map // of string to dialFunc
}

type dialFunc func(context.Context) (net.Conn, error)

// NewWall returns a wall on a network. It lets everything pass at first, and exists until the test
// ends.
func NewWall(t testing.TB, n hosts.Network) *Wall {
	w := &Wall{Network: n}
	t.Cleanup(hosts.Replace(w))
	return w
}

// Refuse makes new connections to an address fail at once.
func (w *Wall) Refuse(addr string) {
	w.set(addr, func(context.Context) (net.Conn, error) { return nil, syscall.ECONNREFUSED })
}

// Drop makes new connections to an address wait for ever.
func (w *Wall) Drop(addr string) {
	w.set(addr, func(ctx context.Context) (net.Conn, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	})
}

// Divert makes new connections to an address reach the target.
func (w *Wall) Divert(addr, target string) {
	w.set(addr, func(ctx context.Context) (net.Conn, error) { return w.Network.Dial(ctx, target) })
}

// Open lets new connections reach an address again.
func (w *Wall) Open(addr string) { w.rules.Delete(addr) }

func (w *Wall) set(addr string, dial dialFunc) { w.rules.Store(addr, dial) }

// Dial implements hosts.Network. It recognizes clients and workers by the call stack.
func (w *Wall) Dial(ctx context.Context, addr string) (net.Conn, error) {
	const slowlinkDial = 2 // frames above this one: hosts.Dial lies in between
	caller, _, _, _ := runtime.Caller(slowlinkDial)
	if rule, ok := w.rules.Load(addr); ok && runtime.FuncForPC(caller).Name() == "farm/internal/base/net/slowlink.Dial" {
		return rule.(dialFunc)(ctx)
	}
	return w.Network.Dial(ctx, addr)
}
