package node

import (
	"bytes"
	"io"
	"sync"
	"time"
)

// Limits of a lineQueue.
const (
	maxQueuedBytes = 1 << 20
	// Write waits up to lineWait until its line is written, so that the line survives a crash of
	// the process. If that wait runs out, the reader is slow, and Write stops waiting for
	// noWaitPeriod.
	lineWait     = 50 * time.Millisecond
	noWaitPeriod = 10 * time.Second
	// flushWait is the longest wait for the lines that may be the last ones of the process.
	flushWait = 2 * time.Second
)

// lineQueue is a writer for lines whose reader can stall, such as a pipe, a terminal or a file on a
// server. It keeps maxQueuedBytes for that reader, and drops further lines.
type lineQueue struct {
	to io.Writer
	// onDropped is called at the place of dropped lines, and can write to the destination. It can
	// be nil.
	onDropped func(lines int)

	mu          sync.Mutex
	lines       []queuedLine
	bytes       int           // of lines, and of the one that is being written
	dropped     int           // lines since the newest one in lines
	emptied     chan struct{} // closed when drain ends; nil while it does not run
	noWaitUntil time.Time     // until then, Write does not wait
	stalled     bool          // flush has given up, and the queue has not been empty since then
}

// queuedLine is a line with the number of dropped lines before it.
type queuedLine struct {
	text    []byte
	dropped int
}

// Write queues a line. It never fails.
func (q *lineQueue) Write(line []byte) (int, error) {
	if emptied := q.add(line); emptied != nil && !closesWithin(emptied, lineWait) {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.noWaitUntil = time.Now().Add(noWaitPeriod)
	}
	return len(line), nil
}

// add queues or drops a line. It returns the channel for which Write must wait, or nil.
func (q *lineQueue) add(line []byte) <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytes > 0 && q.bytes+len(line) > maxQueuedBytes {
		q.dropped++
		return nil
	}
	q.lines = append(q.lines, queuedLine{text: bytes.Clone(line), dropped: q.dropped})
	q.bytes += len(line)
	q.dropped = 0
	if q.emptied != nil { // the reader is behind
		return nil
	}
	q.emptied = make(chan struct{})
	go q.drain()
	if time.Now().Before(q.noWaitUntil) {
		return nil
	}
	return q.emptied
}

// drain writes lines until the queue is empty.
func (q *lineQueue) drain() {
	for line, ok := q.next(0); ok; line, ok = q.next(len(line.text)) {
		if line.dropped > 0 && q.onDropped != nil {
			q.onDropped(line.dropped)
		}
		if len(line.text) > 0 {
			_, _ = q.to.Write(line.text) // there is no other place to report the error
		}
	}
}

// next releases the bytes of a written line, and returns the next line. If there is none, drain
// must end.
func (q *lineQueue) next(written int) (line queuedLine, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.bytes -= written
	switch {
	case len(q.lines) > 0:
		line = q.lines[0]
		q.lines[0] = queuedLine{}
		q.lines = q.lines[1:]
	case q.dropped > 0: // a line without text reports the last dropped lines
		line.dropped = q.dropped
		q.dropped = 0
	default:
		close(q.emptied)
		q.emptied, q.stalled = nil, false
		return line, false
	}
	return line, true
}

// flush waits up to flushWait until all lines are written. It waits only once for each stall of the
// reader.
func (q *lineQueue) flush() {
	q.mu.Lock()
	emptied, stalled := q.emptied, q.stalled
	q.mu.Unlock()
	if emptied == nil || stalled || closesWithin(emptied, flushWait) {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.stalled = q.emptied == emptied // false if the queue has been emptied meanwhile
}

func closesWithin(c <-chan struct{}, limit time.Duration) bool {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-c:
		return true
	case <-timer.C:
		return false
	}
}

// flushingWriter flushes a queue after each line.
type flushingWriter struct{ queue *lineQueue }

func (w flushingWriter) Write(line []byte) (int, error) {
	defer w.queue.flush()
	return w.queue.Write(line)
}
