package datafile

import (
	"context"
	"io"
	"os"
)

// untilDone returns the results of a function, unless the channel done is closed first. The function
// then goes on until the process ends.
func untilDone[T any](done <-chan struct{}, blocking func() (T, error)) (value T, err error) {
	type results struct {
		value T
		err   error
	}
	returned := make(chan results, 1)
	go func() {
		value, err := blocking()
		returned <- results{value, err}
	}()
	select {
	case r := <-returned:
		return r.value, r.err
	case <-done:
		return value, context.Canceled
	}
}

// pipeReader reads from a source that can block, until the channel done is closed.
type pipeReader struct {
	done   <-chan struct{}
	in     io.Reader
	buffer []byte // an abandoned read keeps it, so it must not be the caller's
}

func (p *pipeReader) Read(b []byte) (int, error) {
	select {
	case <-p.done:
		return 0, context.Canceled
	default:
	}
	if len(p.buffer) < len(b) {
		p.buffer = make([]byte, len(b))
	}
	buffer := p.buffer[:len(b)]
	n, err := untilDone(p.done, func() (int, error) { return p.in.Read(buffer) })
	return copy(b, buffer[:n]), err
}

// isRegularFile reports whether a reader is a file that never blocks.
func isRegularFile(in io.Reader) bool {
	f, isFile := in.(*os.File)
	if !isFile {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode().IsRegular()
}
