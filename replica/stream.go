package replica

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"farm/api"
)

// stream is the Do stream of one client. It collects replies to send several in one message.
type stream struct {
	mu         sync.Mutex
	out        []*api.Reply
	pending    int // number of unanswered calls
	closed     bool
	hasReplies chan struct{} // holds a token when out has replies

	acknowledge chan struct{} // holds a token when an empty message is due
	handling    atomic.Bool   // the node handles calls of the stream, and reads no further ones
}

func newStream() *stream {
	return &stream{hasReplies: make(chan struct{}, 1), acknowledge: make(chan struct{}, 1)}
}

// reply queues a reply and never blocks. A slow client cannot fill the queue without limit,
// because the number of its unanswered calls is limited.
func (s *stream) reply(r *api.Reply) {
	s.mu.Lock()
	s.out = append(s.out, r)
	s.pending--
	s.mu.Unlock()
	signal(s.hasReplies)
}

// countCalls counts n new calls, and returns how many of them are within the limit.
func (s *stream) countCalls(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	ok := min(n, max(MaxCallsPerStream-s.pending, 0))
	s.pending += n
	return ok
}

func (s *stream) close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
}

// isClosed reports whether the client no longer reads replies. It returns false for a nil
// stream.
func (s *stream) isClosed() bool {
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}

// batchBytes is the approximate size of a message with several replies or calls.
const batchBytes = 1 << 20

// write sends the queued replies until ctx ends or a send fails.
func (s *stream) write(ctx context.Context, send func(*api.Replies) error) error {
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
		for len(out) > 0 {
			n := batchLength(out)
			if n == 1 {
				out[0] = orTooLarge(out[0])
			}
			if err := send(&api.Replies{Replies: out[:n]}); err != nil {
				return err
			}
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

// batchLength returns the number of messages that fit into a batch of about batchBytes.
func batchLength[M proto.Message](list []M) int {
	size := 0
	for i, m := range list {
		if size += proto.Size(m); size > batchBytes && i > 0 {
			return i
		}
	}
	return len(list)
}

// Do implements api.FarmServer. It answers the calls of a stream.
func (n *service) Do(g api.Farm_DoServer) error {
	s := newStream()
	ctx, cancel := context.WithCancel(g.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer n.waiters.removeStream(s)
	defer s.close()
	defer cancel()
	wg.Go(func() {
		if s.write(ctx, g.Send) != nil {
			cancel()
		}
	})
	wg.Go(func() { whileReceiving(ctx, s.acknowledgeBytes) })
	received := make(chan struct{})
	go func() { n.receive(g, s); close(received) }() // ends with the stream, at the latest when Do returns
	select {
	case <-received:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-n.ctx.Done():
		return status.Error(codes.Unavailable, "the node is stopping")
	}
}

// receive handles calls until the client disconnects or closes its side.
func (n *service) receive(g api.Farm_DoServer, s *stream) {
	reply := s.reply // one closure for all calls
	for {
		m, err := g.Recv()
		if err != nil {
			return
		}
		who, err := n.callerOf(g.Context()) // the farm can be secured while the stream is open
		if err != nil {
			return // the client learns the reason on its next connection
		}
		calls := make([]*call, 0, len(m.Calls))
		ok := s.countCalls(len(m.Calls))
		for i, x := range m.Calls {
			x.By = who.onBehalf(x.Forwarded, x.By)
			c := &call{Call: x, node: n, stream: s, reply: reply}
			if i >= ok {
				c.fail(api.Code_LIMIT, "%d calls of this stream are not answered yet, which is the limit", MaxCallsPerStream)
				continue
			}
			calls = append(calls, c)
		}
		s.handling.Store(true)
		n.handle(calls)
		s.handling.Store(false)
	}
}

// One implements api.FarmServer. It answers a single call.
func (n *service) One(ctx context.Context, x *api.Call) (*api.Reply, error) {
	who, err := n.callerOf(ctx)
	if err != nil {
		return nil, err
	}
	x.By = who.onBehalf(x.Forwarded, x.By)
	s := newStream()
	defer n.waiters.removeStream(s)
	defer s.close()
	answer := make(chan *api.Reply, 1)
	n.handle([]*call{{Call: x, node: n, stream: s, reply: func(r *api.Reply) { answer <- r }}})
	select {
	case r := <-answer:
		return r, nil
	case <-ctx.Done():
		return nil, status.FromContextError(ctx.Err()).Err()
	case <-n.ctx.Done():
		return nil, status.Error(codes.Unavailable, "the node is stopping")
	}
}
