package store

import (
	"context"
	"sync"

	"farm/scheduler/record"
)

// The commands beyond a window must not wait in the stream of their worker, because a broken stream
// loses its unread messages. If a worker that sends emails crashed, thousands of reported emails
// would be sent a second time. So the leader keeps reading, and the commands wait in the queue of
// their sender.

// maxQueuedBytes limits the queues of all senders. No queued command is too large for the log.
const maxQueuedBytes = min(8<<20, MaxEntry)

// proposal is an encoded command with its callback.
type proposal struct {
	command []byte
	weight  int
	done    func(record.Result, error)
	left    chan struct{} // closed when it leaves the queue; nil unless Flush waits for that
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
	isFirst, size := len(s.queue.list) == 0, int64(len(p.command))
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

// sendQueued empties the queue, which begins with p. After an error the other commands fail too,
// because the report of a cell would look stale without the one before it.
func (s *Sender) sendQueued(ctx context.Context, p proposal) {
	var err error
	for more := true; more; p, more = s.queue.advance() {
		if err == nil {
			err = s.sendInTurn(ctx, p)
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
	if left := q.list[0].left; left != nil {
		close(left)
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
	left := s.queue.watchLast()
	if left == nil {
		return nil
	}
	select {
	case <-left:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// watchLast returns the channel of the last command, or nil for an empty queue.
func (q *senderQueue) watchLast() <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.list) == 0 {
		return nil
	}
	last := &q.list[len(q.list)-1]
	if last.left == nil {
		last.left = make(chan struct{})
	}
	return last.left
}
