package job

import (
	"bufio"
	"io"
	"sync"
	"time"
)

// maxLineDelay is the time for which a result can wait in a lineBuffer.
const maxLineDelay = 5 * time.Millisecond

// lineBufferBytes is the size of a lineBuffer, and the usual one of a pipe.
const lineBufferBytes = 64 << 10

// lineBuffer joins lines that follow each other closely into one write, because a system call for
// each result would cost more than a short task. It never divides the bytes of one Write.
type lineBuffer struct {
	mu             sync.Mutex
	lines          *bufio.Writer // keeps its first error
	flushScheduled bool          // a timer will write the lines
}

func newLineBuffer(w io.Writer) *lineBuffer {
	return &lineBuffer{lines: bufio.NewWriterSize(w, lineBufferBytes)}
}

func (b *lineBuffer) Write(line []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(line) > b.lines.Available() {
		if err := b.lines.Flush(); err != nil {
			return 0, err
		}
	}
	if !b.flushScheduled {
		b.flushScheduled = true
		time.AfterFunc(maxLineDelay, func() { _ = b.flush() }) // the next call returns the error
	}
	return b.lines.Write(line)
}

// flush writes the waiting lines. b can be nil.
func (b *lineBuffer) flush() error {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.flushScheduled = false
	return b.lines.Flush()
}
