package gate

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// startCrowdGate returns a gate with TLS and space for limit strangers, which admits the host
// friend.
func startCrowdGate(t *testing.T, limit int) *testGate {
	public, private, _ := ed25519.GenerateKey(nil)
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, private)
	if err != nil {
		t.Fatal(err)
	}
	g := openGate(t, Settings{Admitted: &Set{}, Explain: true, Crowds: true, strangerTime: time.Hour, Admit: admitFriend, Valid: func(*Peer) bool { return true },
		TLS: &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}}})
	if g.strangers.limit < limit {
		t.Skipf("the limit of open files permits only %d handshakes", g.strangers.limit)
	}
	return g
}

func shakeHands(t *testing.T, c net.Conn) {
	if err := tls.Client(c, &tls.Config{InsecureSkipVerify: true}).Handshake(); err != nil {
		t.Error(err)
	}
}

func TestHandshakesQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const callers = MaxStrangers + 20
		g := startCrowdGate(t, callers+1)
		var conns []net.Conn
		for range callers + 1 {
			conns = append(conns, connect(t, g, friend))
		}
		conns[callers].Write([]byte("a"))
		last, _ := g.Accept() // so the gate has all others
		last.Close()
		var shaking sync.WaitGroup
		for _, c := range conns[:callers] {
			shaking.Go(func() { shakeHands(t, c) })
		}
		shaking.Wait()
	})
}

// Strangers that stop within their handshakes have no turn, also if they share the host of a
// caller.
func TestStalledHandshakesDelayNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const stalled = MaxStrangers + 20
		g := startCrowdGate(t, stalled+1)
		for range stalled {
			connect(t, g, friend).Write([]byte{tlsFirstByte, 3, 1, 1, 0, 1})
		}
		shakeHands(t, connect(t, g, friend))
		admitted, _ := g.Accept()
		defer admitted.Close()
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.strangers.size != stalled {
			t.Errorf("the caller was admitted when %d of %d strangers were left", g.strangers.size, stalled)
		}
	})
}

func TestCostlyStrangersAreFew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		largeRecord := append([]byte{tlsFirstByte, 3, 1, 0x40, 0}, make([]byte, handshakeBytes)...)
		for _, sent := range [][]byte{[]byte("refused"), largeRecord} {
			g := startCrowdGate(t, 2*MaxStrangers)
			ended := make(chan error, 2*MaxStrangers)
			for range 2 * MaxStrangers {
				c := connect(t, g, stranger)
				c.Write(sent)
				go func() {
					_, err := c.Read(make([]byte, 1))
					ended <- err
				}()
			}
			for range MaxStrangers {
				if errors.Is(<-ended, os.ErrDeadlineExceeded) {
					t.Fatalf("too many strangers stay that have sent %d bytes", len(sent))
				}
			}
		}
	})
}

func TestHostsTakeTurns(t *testing.T) {
	turns := newHandshakeTurns(1)
	closed, cancel := context.WithCancel(t.Context())
	cancel() // await then returns at once, and leaves the socket in line
	var line []*socket
	for _, s := range []*socket{{host: "a", number: 1}, {host: "a", number: 5}, {host: "a", number: 2}, {host: "a", number: 3},
		{host: "gone", number: 4}, {host: "b", number: 6}, {host: "b", number: 7}} {
		s.ctx, line = closed, append(line, s)
		turns.acquire(s)
	}
	turns.release(line[4])
	var order []uint64
	for line = slices.Delete(line, 4, 5); len(line) > 0; {
		i := slices.IndexFunc(line, func(s *socket) bool { return !turns.waiting.has(s) })
		<-line[i].turn
		order = append(order, line[i].number)
		turns.release(line[i])
		line = slices.Delete(line, i, i+1)
	}
	if !slices.Equal(order, []uint64{1, 2, 6, 3, 7, 5}) || turns.free != 1 || turns.hasWaiting() {
		t.Errorf("the order is %v, and %d turns are free", order, turns.free)
	}
}
