package main

import (
	"crypto/rand"
	"net"
	"strings"
	"testing"
	"time"

	"farm/internal/base/net/ports/portstest"
	"farm/internal/testutil/tier"
)

// fakeSystemd sets NOTIFY_SOCKET. The function that it returns waits for a message with a prefix.
// Only extensions of the timeout may come before that message.
func fakeSystemd(t *testing.T) (expect func(prefix string)) {
	name := "@farm-test-" + rand.Text()
	socket, err := net.ListenPacket("unixgram", name)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { socket.Close() })
	t.Setenv("NOTIFY_SOCKET", name)
	return func(prefix string) {
		t.Helper()
		socket.SetDeadline(time.Now().Add(2 * time.Minute))
		for b := make([]byte, 4096); ; {
			n, _, err := socket.ReadFrom(b)
			if err != nil {
				t.Fatalf("waiting for %q: %v", prefix, err)
			}
			if got := string(b[:n]); strings.HasPrefix(got, prefix) {
				return
			} else if !strings.HasPrefix(got, "EXTEND_") {
				t.Fatalf("got %q, want %q", got, prefix)
			}
		}
	}
}

func TestSystemdSeesTheFirstNodeReadyWithoutALeader(t *testing.T) {
	tier.Nightly(t)
	expect, ports := fakeSystemd(t), portstest.Reserve(t, 4)
	start := func(i int) *runningNode {
		n := startNode(t.Context(), t, "", "--data", t.TempDir(), "--listen", ports[i], "--raft", ports[2+i], "--join", ports[0]+","+ports[1], "--bootstrap-expect", "2")
		t.Cleanup(n.stop)
		return n
	}
	first := start(0)
	expect("EXTEND_TIMEOUT_USEC=")
	expect("READY=1\n")
	conn, err := net.Dial("tcp", ports[0])
	if err != nil {
		t.Fatalf("the ready node does not listen: %v", err)
	}
	conn.Close()
	t.Setenv("NOTIFY_SOCKET", "")
	start(1)
	expect("STATUS=node ")
	first.stop()
	expect("STOPPING=1\n")
}
