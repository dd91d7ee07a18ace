package route

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/base/memory"
	"farm/replica/internal/background"
	"farm/replica/internal/streams"
)

// MaxCallsPerStream is the number of unanswered calls that the stream of a client can have.
const MaxCallsPerStream = 16_384

// Stream is the Do stream of one client. It collects replies to send several in one message.
type Stream struct {
	mu         sync.Mutex
	out        []*api.Reply
	pending    int // number of unanswered calls
	closed     bool
	hasReplies chan struct{} // signalled when out has replies
	taken      chan struct{} // signalled when write has emptied out

	// objectReads has the numbers of the unanswered reads of objects, with true for the abandoned
	// ones.
	objectReads map[uint64]bool

	// The stream's part in the budgets of the node. release gives it back.
	token    string
	answers  *memory.Budget[string]
	credit   map[*api.Reply]func() // releases the credit of each large answer that is not sent yet
	calls    *memory.Share         // nil unless the token may only read
	admitted int                   // calls that count in that share

	acknowledge chan struct{} // signalled when an empty message is due
	handling    atomic.Bool   // the node handles calls of the stream, and reads no further ones
}

// NewStream returns an open stream.
func NewStream() *Stream {
	return &Stream{hasReplies: make(chan struct{}, 1), taken: make(chan struct{}, 1), acknowledge: make(chan struct{}, 1)}
}

// awaitReader waits while the client leaves too many replies unread. It returns false if ctx ends
// first.
func (s *Stream) awaitReader(ctx context.Context) bool {
	for s.unread() > MaxCallsPerStream {
		select {
		case <-s.taken:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

func (s *Stream) unread() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.out)
}

// reply queues a reply and never blocks. A slow client cannot fill the queue without limit,
// because the number of its unanswered calls is limited, and awaitReader holds back further ones.
func (s *Stream) reply(r *api.Reply) {
	s.mu.Lock()
	s.out = append(s.out, r)
	s.pending--
	delete(s.objectReads, r.Seq)
	s.mu.Unlock()
	background.Signal(s.hasReplies)
}

// notify queues an empty reply that ends no call.
func (s *Stream) notify(seq uint64) {
	s.mu.Lock()
	s.out = append(s.out, &api.Reply{Seq: seq})
	s.mu.Unlock()
	background.Signal(s.hasReplies)
}

// replyToRead is reply for the answer to a read. Without credit for that answer it sends an error
// instead, and the client asks again.
func (s *Stream) replyToRead(r *api.Reply) {
	release, fits := reserveAnswer(s.answers, s.token, r)
	switch {
	case !fits:
		r = noCreditReply(r.Seq)
	case release != nil && !s.keepCredit(r, release):
		release()
		return
	}
	s.reply(r)
}

// keepCredit remembers the credit of an answer. It returns false if the stream is closed.
func (s *Stream) keepCredit(r *api.Reply, release func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	if s.credit == nil {
		s.credit = map[*api.Reply]func(){}
	}
	s.credit[r] = release
	return true
}

// admitCalls reports whether there is credit for n new calls.
func (s *Stream) admitCalls(n int) bool {
	if s.calls == nil {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || !s.calls.TryTake(int64(n)) {
		return false
	}
	s.admitted += n
	return true
}

// handOver ends the calls of some replies. It returns the function that releases their credit, or
// nil if they have none.
func (s *Stream) handOver(replies []*api.Reply) func() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dismissCalls(len(replies))
	if len(s.credit) == 0 {
		return nil
	}
	var credit []func()
	for _, r := range replies {
		if release := s.credit[r]; release != nil {
			credit = append(credit, release)
			delete(s.credit, r)
		}
	}
	return func() {
		for _, release := range credit {
			release()
		}
	}
}

// dismissCalls gives back the credit of up to n calls. The caller must hold mu.
func (s *Stream) dismissCalls(n int) {
	n = min(n, s.admitted)
	if n > 0 {
		s.admitted -= n
		s.calls.Give(int64(n))
	}
}

// countCalls counts n new calls, and returns how many of them are within the limit.
func (s *Stream) countCalls(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	ok := min(n, max(MaxCallsPerStream-s.pending, 0))
	s.pending += n
	return ok
}

func (s *Stream) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
}

// release gives back the part that a closed stream has in the budgets.
func (s *Stream) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dismissCalls(s.admitted)
	for _, release := range s.credit {
		release()
	}
	s.credit = nil
}

// IsClosed reports whether the client no longer reads replies. It returns false for a nil
// stream.
func (s *Stream) IsClosed() bool {
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}

// write sends the queued replies until ctx ends or a send fails.
func (s *Stream) write(ctx context.Context, send func(any) error) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-s.acknowledge:
			if err := send(&api.Replies{}); err != nil {
				return err
			}
		case <-s.hasReplies:
		}
		s.mu.Lock()
		out := s.out
		s.out = nil
		s.mu.Unlock()
		background.Signal(s.taken)
		for len(out) > 0 {
			n := streams.BatchLength(out)
			release := s.handOver(out[:n])
			if n == 1 { // a reply that is too large is always alone in its batch
				out[0] = orTooLarge(out[0])
			}
			if err := sendWithCredit(send, &api.Replies{Replies: out[:n]}, release); err != nil {
				return err
			}
			clear(out[:n]) // the rest may have to wait long
			out = out[n:]
		}
	}
}

// maxReply is the size in bytes of the largest reply that a client can receive.
const maxReply = api.MaxMessage - 1<<10

// orTooLarge returns the reply, or an error instead if the reply is too large. A client that
// gets a message beyond its limit closes the stream and repeats the call on the next one.
func orTooLarge(r *api.Reply) *api.Reply {
	n := proto.Size(r)
	if n <= maxReply {
		return r
	}
	return &api.Reply{Seq: r.Seq, Error: &api.Error{Code: api.Code_LIMIT, Message: fmt.Sprintf("the answer has %d bytes, the limit is %d", n, maxReply)}}
}

// acknowledgeBytes requests an empty message, which tells the client that its bytes arrive. A node
// that hangs in a call sends none, so that the client leaves it.
func (s *Stream) acknowledgeBytes() {
	if !s.handling.Load() {
		background.Signal(s.acknowledge)
	}
}

// acknowledgeUntil tells the client regularly that the node is only busy, until ctx ends.
func (s *Stream) acknowledgeUntil(ctx context.Context) {
	s.acknowledgeBytes() // many short waits in a row must not look like silence
	for background.Sleep(ctx, streams.BeatTime) {
		s.acknowledgeBytes()
	}
}
