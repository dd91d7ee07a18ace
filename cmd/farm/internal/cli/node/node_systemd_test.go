package node

import (
	"crypto/rand"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"
)

func TestSystemdWaitsWhileANodeLoads(t *testing.T) {
	name := "@farm-test-" + rand.Text()
	socket, err := net.ListenPacket("unixgram", name)
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	t.Setenv("NOTIFY_SOCKET", name)
	socket.SetDeadline(time.Now().Add(2 * time.Minute))
	receive := func() string {
		b := make([]byte, 4096)
		n, _, err := socket.ReadFrom(b)
		if err != nil {
			t.Fatal(err)
		}
		return string(b[:n])
	}
	ticks := make(chan time.Time)
	service := notifyLoading(slog.New(slog.DiscardHandler), ticks)
	for i := range 4 {
		if i > 0 {
			ticks <- time.Time{}
		}
		if got := receive(); !strings.HasPrefix(got, "EXTEND_TIMEOUT_USEC=60000000\n") {
			t.Fatalf("message %d is %q", i, got)
		}
	}
	service.listening()
	if got := receive(); !strings.HasPrefix(got, "READY=1\n") {
		t.Errorf("the last message is %q", got)
	}
	select {
	case ticks <- time.Time{}:
		t.Error("the node still extends its timeout")
	default:
	}
}
