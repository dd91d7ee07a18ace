// Package slowlinktest provides slow connections for tests.
package slowlinktest

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"
)

// pieceBytes is the greatest number of bytes that a proxy forwards at once.
const pieceBytes = 8 << 10

// Proxy returns a loopback address that leads to target until the test ends. Each connection carries
// at most rate bytes per second in each direction.
func Proxy(t testing.TB, target string, rate int) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	t.Cleanup(func() { cancel(); l.Close(); running.Wait() })
	running.Go(func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", target)
			if err != nil {
				in.Close()
				continue
			}
			context.AfterFunc(ctx, func() { in.Close(); out.Close() })
			running.Go(func() { forward(out, in, rate) })
			running.Go(func() { forward(in, out, rate) })
		}
	})
	return l.Addr().String()
}

func forward(to, from net.Conn, rate int) {
	defer to.Close()
	defer from.Close()
	piece := make([]byte, pieceBytes)
	for {
		n, err := from.Read(piece)
		if err != nil {
			return
		}
		time.Sleep(time.Duration(n) * time.Second / time.Duration(rate))
		if _, err := to.Write(piece[:n]); err != nil {
			return
		}
	}
}
