package memnet

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func connect(t *testing.T) (near, far net.Conn) {
	var n Network
	l := must(n.Listen("127.0.0.1:0"))
	return must(n.Dial(t.Context(), l.Addr().String())), must(l.Accept())
}

func TestBytesArriveBeforeTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := connect(t)
		sent := bytes.Repeat([]byte("abc"), bufferBytes)
		go func() {
			must(near.Write(sent))
			near.Close()
		}()
		if got, err := io.ReadAll(far); err != nil || !bytes.Equal(got, sent) {
			t.Errorf("%d of %d bytes have arrived: %v", len(got), len(sent), err)
		}
		if _, err := far.Write(sent); !errors.Is(err, syscall.EPIPE) {
			t.Errorf("writing to a closed peer: %v", err)
		}
		if _, err := near.Read(sent); !errors.Is(err, net.ErrClosed) {
			t.Errorf("reading after Close: %v", err)
		}
	})
}

func TestDeadlines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, _ := connect(t)
		began := time.Now()
		near.SetDeadline(began.Add(time.Hour))
		time.AfterFunc(time.Second, func() { near.SetReadDeadline(began.Add(time.Minute)) })
		if _, err := near.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) != time.Minute {
			t.Errorf("Read returns %v after %v", err, time.Since(began))
		}
		n, err := near.Write(make([]byte, bufferBytes+1))
		if n != bufferBytes || !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) != time.Hour {
			t.Errorf("Write returns %d, %v after %v", n, err, time.Since(began))
		}
	})
}

func TestListenerOwnsItsAddress(t *testing.T) {
	var n Network
	address := n.FreeAddr()
	l := must(n.Listen(address))
	if _, err := n.Listen(address); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("a second listener: %v", err)
	}
	waiting := must(n.Dial(t.Context(), address))
	l.Close()
	if _, err := waiting.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("a connection that was never accepted: %v", err)
	}
	if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept after Close: %v", err)
	}
	if _, err := n.Dial(t.Context(), address); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("Dial after Close: %v", err)
	}
	must(n.Listen(address))
}
