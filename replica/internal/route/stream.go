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

// Stream is the node's side of the gRPC stream Farm.Do of one client. Any goroutine can queue a
// reply, and the goroutine of write sends the queued replies, several in one message.
//
// A large answer holds credit in the node's memory budgets until gRPC has sent it. So does each
// call of a token that may only read, until write takes its reply. See budget.go.
type Stream struct {
	mu         sync.Mutex
	replies    []*api.Reply // wait for write
	pending    int          // number of unanswered calls
	closed     bool
	hasReplies chan struct{} // signalled when a reply was queued
	taken      chan struct{} // signalled when write has emptied replies

	// objectReads has the numbers of the unanswered reads of objects, with true for the abandoned
	// ones.
	objectReads map[uint64]bool

	// The stream's part in the budgets of the node. releaseCredit gives it back.
	token        string
	answers      *memory.Budget[string] // the node's budget of answers
	answerCredit map[*api.Reply]func()  // releases the credit of each large answer that is not sent yet
	callShare    *memory.Share          // the token's share of the budget of calls; nil unless it may only read
	admitted     int                    // calls that count in that share

	keepAliveDue chan struct{} // signalled when an empty message is due
	handling     atomic.Bool   // the node handles calls of the stream, and reads no further ones
}

// NewStream returns an open stream.
func NewStream() *Stream {
	return &Stream{hasReplies: make(chan struct{}, 1), taken: make(chan struct{}, 1),
		keepAliveDue: make(chan struct{}, 1)}
}

// waitForClientToRead waits while the client leaves too many replies unread. It returns false if
// ctx ends first.
func (s *Stream) waitForClientToRead(ctx context.Context) bool {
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
	return len(s.replies)
}

// reply queues a reply and never blocks. A slow client cannot fill the queue without limit,
// because the number of its unanswered calls is limited, and waitForClientToRead holds back further
// ones.
func (s *Stream) reply(r *api.Reply) {
	s.mu.Lock()
	s.replies = append(s.replies, r)
	s.pending--
	delete(s.objectReads, r.Seq)
	s.mu.Unlock()
	background.Signal(s.hasReplies)
}

// sendNotice queues an empty reply that ends no call; see wantsNotice.
func (s *Stream) sendNotice(seq uint64) {
	s.mu.Lock()
	s.replies = append(s.replies, &api.Reply{Seq: seq})
	s.mu.Unlock()
	background.Signal(s.hasReplies)
}

// replyToRead is reply for the answer to a read. Without credit for that answer it sends an error
// instead, and the client asks again.
func (s *Stream) replyToRead(r *api.Reply) {
	release, fits := reserveAnswer(s.answers, s.token, r)
	if !fits {
		s.reply(noCreditReply(r.Seq))
		return
	}
	if release != nil && !s.keepCredit(r, release) { // the client has gone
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
	if s.answerCredit == nil {
		s.answerCredit = map[*api.Reply]func(){}
	}
	s.answerCredit[r] = release
	return true
}

// admitCalls takes credit for n new calls, and reports whether there was enough. Only a token that
// may only read needs that credit.
func (s *Stream) admitCalls(n int) bool {
	if s.callShare == nil {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || !s.callShare.TryTake(int64(n)) {
		return false
	}
	s.admitted += n
	return true
}

// detachCredit prepares some replies for sending. It releases the credit of their calls at once.
// The credit of large answers must last until gRPC has sent them, so detachCredit returns a
// function that releases it, or nil if there is none.
func (s *Stream) detachCredit(replies []*api.Reply) func() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.releaseCallCredit(len(replies))
	if len(s.answerCredit) == 0 {
		return nil
	}
	var releases []func()
	for _, r := range replies {
		if release := s.answerCredit[r]; release != nil {
			releases = append(releases, release)
			delete(s.answerCredit, r)
		}
	}
	return func() {
		for _, release := range releases {
			release()
		}
	}
}

// releaseCallCredit gives back the credit of up to n calls. The caller must hold mu.
func (s *Stream) releaseCallCredit(n int) {
	n = min(n, s.admitted)
	if n > 0 {
		s.admitted -= n
		s.callShare.Give(int64(n))
	}
}

// countCalls counts n new calls, and returns how many of them are within the limit.
func (s *Stream) countCalls(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	withinLimit := min(n, max(MaxCallsPerStream-s.pending, 0))
	s.pending += n
	return withinLimit
}

func (s *Stream) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
}

// releaseCredit gives back the part that a closed stream has in the budgets.
func (s *Stream) releaseCredit() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.releaseCallCredit(s.admitted)
	for _, release := range s.answerCredit {
		release()
	}
	s.answerCredit = nil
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
		case <-s.keepAliveDue:
			if err := send(&api.Replies{}); err != nil {
				return err
			}
		case <-s.hasReplies:
		}
		s.mu.Lock()
		replies := s.replies
		s.replies = nil
		s.mu.Unlock()
		background.Signal(s.taken)
		for len(replies) > 0 {
			n := streams.BatchLength(replies)
			release := s.detachCredit(replies[:n])
			if n == 1 { // a reply that is too large is always alone in its batch
				replies[0] = orTooLarge(replies[0])
			}
			if err := sendWithCredit(send, &api.Replies{Replies: replies[:n]}, release); err != nil {
				return err
			}
			clear(replies[:n]) // lets the sent replies be freed while the rest wait
			replies = replies[n:]
		}
	}
}

// maxReply is the size in bytes of the largest reply that a client can receive. It leaves 1 KiB for
// the message around the reply.
const maxReply = api.MaxMessage - 1<<10

// orTooLarge returns the reply, or an error instead if the reply is too large. A client that
// gets a message beyond its limit closes the stream and repeats the call on the next one.
func orTooLarge(r *api.Reply) *api.Reply {
	size := proto.Size(r)
	if size <= maxReply {
		return r
	}
	message := fmt.Sprintf("the answer has %d bytes, the limit is %d", size, maxReply)
	return &api.Reply{Seq: r.Seq, Error: &api.Error{Code: api.Code_LIMIT, Message: message}}
}

// requestKeepAlive requests an empty message, which tells the client that its bytes arrive. A node
// that hangs in a call sends none, so that the client leaves it.
func (s *Stream) requestKeepAlive() {
	if !s.handling.Load() {
		background.Signal(s.keepAliveDue)
	}
}

// keepAliveUntil tells the client regularly that the node is only busy, until ctx ends.
func (s *Stream) keepAliveUntil(ctx context.Context) {
	s.requestKeepAlive() // many short waits in a row must not look like silence
	for background.Sleep(ctx, streams.BeatTime) {
		s.requestKeepAlive()
	}
}
