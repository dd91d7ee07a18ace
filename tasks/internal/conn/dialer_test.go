package conn

import (
	"net"
	"testing"
	"time"

	"farm/internal/base/net/hosts"
	"farm/internal/testutil/faketime"
	"farm/tasks/internal/fake"
)

// slowListener accepts connections whose first write takes a long time.
type slowListener struct{ net.Listener }

func (l slowListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return slowConn{c, time.Now().Add(8 * time.Second)}, nil
}

type slowConn struct {
	net.Conn
	ready time.Time
}

func (c slowConn) Write(b []byte) (int, error) {
	time.Sleep(time.Until(c.ready))
	return c.Conn.Write(b)
}

func TestConnectsWithOverloadedNode(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		l, err := hosts.Listen(fake.AnyPort)
		if err != nil {
			t.Fatal(err)
		}
		n := fake.New(fake.Default)
		n.Addr = l.Addr().String()
		go n.Server.Serve(slowListener{l})
		t.Cleanup(n.Stop)
		if err := run(t, openWithTimeout(t, time.Minute, n)); err != nil {
			t.Error(err)
		}
	})
}
