package quietpipe

import (
	"bytes"
	"errors"
	"io"
	"os"
	"syscall"
	"testing"
	"time"
)

func pipes(t *testing.T) (r, w *Pipe) {
	t.Helper()
	a, b, err := os.Pipe()
	if err == nil {
		r, err = Open(a)
	}
	if err == nil {
		w, err = Open(b)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = a.Close(), b.Close() })
	return r, w
}

// TestPipe checks that reads wait for data and writes wait for space, and that reading ends
// when the other end is closed.
func TestPipe(t *testing.T) {
	r, w := pipes(t)
	sent := bytes.Repeat([]byte("0123456789a"), 1<<17) // many times the capacity of a pipe
	go func() {
		time.Sleep(10 * time.Millisecond)
		if n, err := w.Write(sent); n != len(sent) || err != nil {
			t.Errorf("%d written, %v", n, err)
		}
		_ = w.Close()
	}()
	if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("%d bytes read, %v", len(got), err)
	}
}

// TestPipeDeadline checks that a deadline ends a wait, and that a write fails after the
// reader has closed the pipe.
func TestPipeDeadline(t *testing.T) {
	r, w := pipes(t)
	_ = r.SetReadDeadline(time.Now().Add(10 * time.Millisecond))
	if n, err := r.Read(make([]byte, 1)); n != 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("%d read, %v", n, err)
	}
	sent := bytes.Repeat([]byte("0123456789a"), 1<<17)
	_ = r.SetReadDeadline(time.Time{})
	go func() {
		_, _ = r.Read(make([]byte, 1)) // the write has begun
		_ = w.SetWriteDeadline(time.Now().Add(10 * time.Millisecond))
	}()
	if n, err := w.Write(sent); n == 0 || n == len(sent) || !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("%d written, %v", n, err)
	}
	_ = r.Close()
	_ = w.SetWriteDeadline(time.Time{})
	if n, err := w.Write([]byte{1}); n != 0 || !errors.Is(err, syscall.EPIPE) {
		t.Errorf("%d written, %v", n, err)
	}
}

func TestWriteAll(t *testing.T) {
	r, w := pipes(t)
	var parts [][]byte
	for i := range 100 { // some are empty, and some exceed the pipe
		parts = append(parts, bytes.Repeat([]byte{byte(i)}, i%4*i*i*7))
	}
	sent := bytes.Join(parts, nil)
	go func() {
		if n, err := w.WriteAll(parts); n != len(sent) || err != nil {
			t.Errorf("%d written, %v", n, err)
		}
		_ = w.Close()
	}()
	if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("%d bytes read, %v", len(got), err)
	}
}
