package gate

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"farm/internal/base/process/openfiles"
)

func TestNewWebConnectionReplacesOldest(t *testing.T) { overfillWeb(t, openfiles.Current().Web()) }

func TestWebConnectionsLeaveFilesForTheNode(t *testing.T) {
	var usual syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &usual); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 512, Max: usual.Max}); err != nil {
		t.Fatal(err)
	}
	defer syscall.Setrlimit(syscall.RLIMIT_NOFILE, &usual)
	overfillWeb(t, 64)
}

// overfillWeb opens one connection more than limit, and expects that only the oldest one ends.
func overfillWeb(t *testing.T, limit int) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	port := NewWeb(l, nil)
	defer port.Close()
	var clients, accepted []net.Conn
	for range limit + 1 {
		c, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.Write([]byte("G"))
		served, err := port.Accept()
		if err != nil {
			t.Fatal(err)
		}
		clients, accepted = append(clients, c), append(accepted, served)
	}
	clients[0].SetDeadline(time.Now().Add(time.Minute))
	if _, err := clients[0].Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("the oldest connection: %v", err)
	}
	if _, err := accepted[1].Write([]byte("H")); err != nil {
		t.Errorf("the second connection: %v", err)
	}
}
