package store

import (
	"context"
	"sync"

	"farm/scheduler/record"
)

// The window of a Sender is the number of its commands that may be in the log without a result.
// Further commands must not wait in the stream of their worker, because a broken stream loses its
// unread messages. If a worker that sends emails crashed, thousands of reported emails would be
// sent a second time. So the leader keeps reading, and the commands wait in the queue of their
// sender.

// maxQueuedBytes limits the queues of all senders. No queued command is too large for the log.
const maxQueuedBytes = min(8<<20, MaxEntry)

// proposal is an encoded command with its callback.
type proposal struct {
	command  []byte
	weight   int
	done     func(record.Result, error)
	dequeued chan struct{} // closed when it leaves the queue; nil unless Flush waits for that
}

// senderQueue has the commands that wait for the window. Unless it is empty, one goroutine runs
// sendQueued.
type senderQueue struct {
	mu   sync.Mutex
	list []proposal
}

// enqueue queues a command that cannot enter the log now, if there is space. It reports whether it
// did.
func (s *Sender) enqueue(ctx context.Context, p proposal) bool {
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	isFirst := len(s.queue.list) == 0
	size := int64(len(p.command))
	if isFirst && !s.isFull() {
		return false
	}
	if s.store.queuedBytes.Add(size) > maxQueuedBytes {
		s.store.queuedBytes.Add(-size)
		return false
	}
	s.queue.list = append(s.queue.list, p)
	if isFirst {
		go s.sendQueued(ctx, p)
	}
	return true
}

// sendQueued empties the queue, which begins with p. After an error the remaining commands fail
// too: the report of a cell continues the version of its namespace that the previous report makes,
// and would look stale without it.
func (s *Sender) sendQueued(ctx context.Context, p proposal) {
	var err error
	for more := true; more; p, more = s.queue.advance() {
		if err == nil {
			err = s.sendWhenReady(ctx, p)
		}
		if err != nil {
			p.done(record.Result{}, err)
		}
		s.store.queuedBytes.Add(-int64(len(p.command)))
	}
}

// advance removes the first command, and returns the next one.
func (q *senderQueue) advance() (next proposal, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if dequeued := q.list[0].dequeued; dequeued != nil {
		close(dequeued)
	}
	if len(q.list) == 1 {
		q.list = nil
		return proposal{}, false
	}
	q.list[0] = proposal{}
	q.list = q.list[1:]
	return q.list[0], true
}

// HasQueued reports whether commands wait for the window.
func (s *Sender) HasQueued() bool {
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	return len(s.queue.list) > 0
}

// Flush waits until each command that is queued now has entered the log or has failed. Call it
// before a single command that must not pass them.
func (s *Sender) Flush(ctx context.Context) error {
	dequeued := s.queue.watchLast()
	if dequeued == nil {
		return nil
	}
	select {
	case <-dequeued:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// watchLast returns a channel that is closed when the last command has left the queue, or nil for
// an empty queue.
func (q *senderQueue) watchLast() <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.list) == 0 {
		return nil
	}
	last := &q.list[len(q.list)-1]
	if last.dequeued == nil {
		last.dequeued = make(chan struct{})
	}
	return last.dequeued
}
