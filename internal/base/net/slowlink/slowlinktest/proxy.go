// Package slowlinktest provides slow and interrupted connections for tests.
package slowlinktest

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"farm/internal/base/net/hosts"
)

// pieceBytes is the greatest number of bytes that a proxy forwards at once.
const pieceBytes = 8 << 10

// Proxy returns a loopback address that leads to target until the test ends. Each connection
// carries at most rate bytes per second in each direction.
func Proxy(t testing.TB, target string, rate int) string {
	t.Helper()
	return proxy(t, target, func(bytes int) { time.Sleep(time.Duration(bytes) * time.Second / time.Duration(rate)) })
}

// proxy calls delay before it passes on a connection, bytes, or the end of a connection.
func proxy(t testing.TB, target string, delay func(bytes int)) string {
	t.Helper()
	addr, _ := proxyAt(t, anyPort, target, delay)
	return addr
}

const anyPort = "127.0.0.1:0"

// proxyAt is proxy with an address to listen on. stop ends the proxy and its connections.
func proxyAt(t testing.TB, listen, target string, delay func(bytes int)) (addr string, stop func()) {
	t.Helper()
	l, err := hosts.Listen(listen)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	stop = sync.OnceFunc(func() { cancel(); l.Close(); running.Wait() })
	t.Cleanup(stop)
	running.Go(func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			delay(0)
			out, err := hosts.Dial(ctx, target)
			if err != nil {
				in.Close()
				continue
			}
			context.AfterFunc(ctx, func() { in.Close(); out.Close() })
			running.Go(func() { forward(out, in, delay) })
			running.Go(func() { forward(in, out, delay) })
		}
	})
	return l.Addr().String(), stop
}

func forward(to, from net.Conn, delay func(bytes int)) {
	defer to.Close()
	defer from.Close()
	piece := make([]byte, pieceBytes)
	for {
		n, err := from.Read(piece)
		delay(n)
		if err != nil {
			return
		}
		if _, err := to.Write(piece[:n]); err != nil {
			return
		}
	}
}
