package gate

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"farm/internal/testutil/memnet"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// The gates of these tests admit the host friend, and refuse the host stranger.
var friend, stranger = netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("127.0.0.2")

func admitFriend(_ context.Context, p *Peer) error {
	if p.Addr.(*net.TCPAddr).AddrPort().Addr() == friend {
		return nil
	}
	return errors.New("unknown")
}

// testGate is a gate on its own network in memory, for tests under synctest.
type testGate struct {
	*Gate
	network memnet.Network
}

func openGate(t *testing.T, s Settings) *testGate {
	g := &testGate{}
	l, err := g.network.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	g.Gate = New(l, s)
	t.Cleanup(func() { g.Close() })
	return g
}

func startGate(t *testing.T, revoked *atomic.Bool) *testGate {
	return openGate(t, Settings{Admitted: &Set{}, Explain: true, Admit: admitFriend, Valid: func(*Peer) bool { return !revoked.Load() }})
}

func connect(t *testing.T, g *testGate, from netip.Addr) net.Conn {
	c, err := g.network.DialFrom(t.Context(), from, g.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	c.SetDeadline(time.Now().Add(time.Minute))
	t.Cleanup(func() { c.Close() })
	return c
}

func awaitClose(t *testing.T, c net.Conn) {
	t.Helper()
	if _, err := io.ReadAll(c); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal("the connection stays open")
	}
}

func TestStrangersCannotKeepOthersOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startGate(t, new(atomic.Bool))
		slow, began := connect(t, g, friend), time.Now()
		var flood []net.Conn
		for range 2 * MaxStrangers {
			flood = append(flood, connect(t, g, stranger))
		}
		awaitClose(t, flood[MaxStrangers])
		g.mu.Lock()
		n, kept := g.strangers.size, len(g.strangers.hosts[friend.String()]) == 1
		g.mu.Unlock()
		if n != MaxStrangers || !kept {
			t.Fatalf("there are %d strangers; the other host is among them: %v", n, kept)
		}
		slow.Write([]byte("a"))
		admitted, _ := g.Accept()
		defer admitted.Close()

		awaitClose(t, flood[len(flood)-1])
		if stayed := time.Since(began); stayed != StrangerTime {
			t.Errorf("the newest stranger has stayed for %v", stayed)
		}
		slow.Write([]byte("b"))
		slow.Close()
		if got, err := io.ReadAll(admitted); string(got) != "ab" {
			t.Errorf("the admitted connection has read %q, %v", got, err)
		}
	})
}

func TestHandshakeHasMoreTimeThanSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := openGate(t, Settings{Admitted: &Set{}, Admit: admitFriend, TLS: &tls.Config{}})
		c, began := connect(t, g, friend), time.Now()
		c.Write([]byte{tlsFirstByte})
		awaitClose(t, c)
		if stayed := time.Since(began); stayed != HandshakeTime {
			t.Errorf("the handshake has ended after %v", stayed)
		}
	})
}

func TestStrangersCanSendLittle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startGate(t, new(atomic.Bool))
		go connect(t, g, stranger).Write(make([]byte, 2*StrangerBytes))
		refused, _ := g.Refused().Accept()
		if n, err := io.Copy(io.Discard, refused); n > StrangerBytes+1 || !errors.Is(err, errTooManyBytes) {
			t.Errorf("read %d bytes, %v", n, err)
		}
	})
}

func TestRecheckClosesConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var revoked atomic.Bool
		g := startGate(t, &revoked)
		c := connect(t, g, friend)
		c.Write([]byte("a"))
		g.Accept()
		revoked.Store(true)
		g.settings.Admitted.Recheck()
		awaitClose(t, c)
	})
}
