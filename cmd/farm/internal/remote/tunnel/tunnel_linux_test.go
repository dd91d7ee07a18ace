package tunnel

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	mathrand "math/rand/v2"
	"net"
	"os"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"farm/internal/base/net/slowlink"
	"farm/internal/testutil/seeds"
)

func startEnd(t *testing.T) (*Worker, Hello) {
	hello := Hello{Key: rand.Text()}
	socket, err := net.ListenUnix("unix", hello.socket())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { socket.Close() })
	return listen(socket, hello), hello
}

// echo is a Dialer for a farm whose only node sends back what it gets.
func echo(_ context.Context, addr string) (net.Conn, error) {
	if addr != "node" {
		return nil, errors.New("no such node")
	}
	near, far := net.Pipe()
	go func() { _ = copyAll(far, far) }()
	return near, nil
}

// connect begins a session, and checks its first event. attached receives the result of Attach.
func connect(t *testing.T, hello Hello, first EventKind) (c *Client, link net.Conn, attached chan error) {
	t.Helper()
	link, far := net.Pipe()
	t.Cleanup(func() { link.Close() })
	attached = make(chan error, 1)
	go func() { attached <- errors.Join(Attach(far, far, io.Discard), far.Close()) }()
	c, err := Connect(link, hello, echo)
	if err != nil {
		t.Fatal(err)
	}
	if e, err := c.Next(); e.Kind != first {
		t.Fatalf("%v, %v; want %s", e, err, first)
	}
	return c, link, attached
}

func TestSessions(t *testing.T) {
	w, hello := startEnd(t)
	_, link, attached := connect(t, hello, Started)
	if _, err := w.Dial(t.Context(), "elsewhere"); err == nil || err.Error() != "no such node" {
		t.Errorf("a refused address: %v", err)
	}
	link.Close()
	if err := <-attached; err != nil || w.Draining.Err() != nil {
		t.Fatalf("after a broken session: %v, %v", err, w.Draining.Err())
	}

	connect(t, hello, Resumed)
	c, _, _ := connect(t, hello, Resumed) // the worker has not noticed the end of the other one
	conn, err := w.Dial(t.Context(), "node")
	if err != nil {
		t.Fatal(err)
	}
	node := slowlink.Ends{Local: "10.0.0.1:7401", Remote: "10.0.0.2:50000"}
	if !slowlink.Relayed(node, slowlink.Ends{Local: conn.LocalAddr().String(), Remote: conn.RemoteAddr().String()}) {
		t.Error("a leader would take a broken tunnel for the end of the worker")
	}
	sent, got := make([]byte, 3*windowBytes), make([]byte, 3*windowBytes)
	rand.Read(sent)
	go func() { _, _ = conn.Write(sent) }()
	if _, err := io.ReadFull(conn, got); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("the bytes differ: %v", err)
	}

	c.Send(Drain)
	<-w.Draining.Done()
	if w.Ending.Err() != nil {
		t.Error("a drain has ended the worker")
	}
	c.Send(End)
	<-w.Ending.Done()
}

func TestAnotherKeyIsRefused(t *testing.T) {
	w, hello := startEnd(t)
	conn, err := net.DialUnix("unix", nil, hello.socket())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	err = errors.Join(send(conn, attachRequest{Key: "other", Farewell: true}), copyAll(io.Discard, conn))
	if err != nil || w.Ending.Err() != nil {
		t.Errorf("%v, %v", err, w.Ending.Err())
	}
}

func TestFarewellEndsTheWorker(t *testing.T) {
	w, hello := startEnd(t)
	_, link, _ := connect(t, hello, Started)
	if _, err := io.WriteString(link, Farewell+"\n"); err != nil {
		t.Fatal(err)
	}
	link.Close()
	<-w.Ending.Done()
}

func TestOnlyTheLastLineIsAFarewell(t *testing.T) {
	for seed := range seeds.Range(100, 1000) {
		random, text := mathrand.New(mathrand.NewPCG(seed, 0)), ""
		var pieces []io.Reader
		for range random.IntN(4) {
			piece := []string{Farewell + "\n", Farewell, "\n", strings.Repeat("x", random.IntN(100))}[random.IntN(4)]
			cut := random.IntN(len(piece) + 1)
			pieces = append(pieces, strings.NewReader(piece[:cut]), strings.NewReader(piece[cut:]))
			text += piece
		}
		var passed strings.Builder
		if got := passInput(&passed, iotest.DataErrReader(io.MultiReader(pieces...))); got != strings.HasSuffix(text, Farewell+"\n") || passed.String() != text {
			t.Errorf("%q: %v, %q", text, got, &passed)
		}
	}
}

func TestSilenceEndsARead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link, _ := net.Pipe()
		if err := receive((Hello{}).withSilenceLimit(link), new(Event)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Error(err)
		}
	})
}

func TestLongMessageIsRefused(t *testing.T) {
	if err := receive(strings.NewReader(`"`+strings.Repeat("x", maxMessageBytes)+"\"\n"), new(string)); err == nil {
		t.Error("it was read")
	}
}
