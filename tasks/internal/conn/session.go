package conn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/base/net/hosts"
	"farm/internal/base/net/slowlink"
	"farm/internal/base/text"
	"farm/internal/credential"
)

// session is one stream to a node.
type session struct {
	addr   string
	client *credential.Channel
	stream grpc.BidiStreamingClient[api.Calls, api.Replies]
	ctx    context.Context
	fail   context.CancelCauseFunc

	probe       *slowlink.Probe // tells whether bytes arrive from the node
	acknowledge chan struct{}   // holds a token when an empty message is due

	// Conn.mu guards the fields below.
	lastReply  time.Time // when the newest reply arrived, not counting replies to the client's own calls
	lastServed time.Time // when a node last served a user's call

	settled      bool // the client has decided whether to leave this node for the leader
	nodeReceives bool // the node has acknowledged bytes since the last observeTransfer
}

// run keeps a stream open until the client is closed.
func (c *Conn) run() {
	failures := 0 // failures in a row
	for c.ctx.Err() == nil {
		s, round, err := c.openAny() // round is the number of known addresses
		c.setDenied(err)
		if err != nil {
			failures += round - 1 // openAny has tried each address
		} else {
			begun := time.Now()
			if err = c.runSession(s); !errors.Is(err, errMove) {
				err = fmt.Errorf("%s: %w", s.addr, err)
			}
			if time.Since(begun) > maxBackoff {
				failures = 0
			}
		}
		c.mu.Lock()
		if !errors.Is(err, errMove) {
			c.lastErr = err
		}
		if c.downSince.IsZero() {
			c.downSince = time.Now()
		}
		slower := c.slowness() // the idle clients of a large farm fail together, so they pause longer
		c.mu.Unlock()
		// Try each address once before the first pause.
		failures++
		if failures >= round && !errors.Is(err, errMove) {
			c.Pause(c.ctx, time.Duration(slower)*backoffFor(failures-round))
		}
	}
}

// nextAddress returns the address to try next and the number of known addresses.
func (c *Conn) nextAddress() (addr string, round int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	addr = c.preferredAddr
	if addr != "" {
		c.preferredAddr = ""
		return addr, len(c.addrs)
	}
	addr = c.addrs[c.nextAddr%len(c.addrs)]
	c.nextAddr = (c.nextAddr + 1) % len(c.addrs)
	return addr, len(c.addrs)
}

// backoffFor returns the pause after the n-th failure in a row. It is random within a range, so
// that clients which failed together do not return together.
func backoffFor(n int) time.Duration {
	d := min(minBackoff<<min(max(n, 0), 10), maxBackoff)
	return d/2 + rand.N(d/2+1)
}

// BackOff pauses before another attempt. try is 0 after the first failure in a row.
func (c *Conn) BackOff(ctx context.Context, try int) { c.Pause(ctx, backoffFor(try)) }

// Pause waits for the time d, or until ctx ends or the connection is closed.
func (c *Conn) Pause(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	case <-c.ctx.Done():
	}
}

var dialOptions = []grpc.DialOption{
	grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(api.MaxMessage), grpc.MaxCallSendMsgSize(api.MaxMessage)),
	grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: connectTimeout}),
	grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: keepaliveTime, Timeout: keepaliveTimeout}),
	grpc.WithIdleTimeout(0),
	grpc.WithUserAgent(userAgent),
	grpc.WithInitialWindowSize(4 << 20),
	grpc.WithInitialConnWindowSize(8 << 20),
	grpc.WithContextDialer(dialTCP),
}

// openAny opens a stream to the next node. If that node neither accepts nor refuses for a while,
// openAny tries the other nodes at the same time, and returns the first stream that opens. It also
// returns the number of known nodes. An error means that no node accepted. While some addresses
// stay silent, openAny retries those addresses from the caller of Open that have failed, because
// the members' own addresses may be out of the client's reach.
func (c *Conn) openAny() (s *session, round int, err error) {
	type opened struct {
		s    *session
		err  error
		took time.Duration
	}
	answers := make(chan opened, MaxNodes)
	var tried []*session
	var again []string // given addresses that have failed
	next := func(addr string, n int) {
		ctx, fail := context.WithCancelCause(c.ctx)
		x := &session{addr: addr, ctx: ctx, fail: fail}
		tried, round = append(tried, x), min(n, MaxNodes)
		c.stopped.Go(func() {
			began := time.Now()
			err := c.open(x)
			answers <- opened{x, err, time.Since(began)}
		})
	}
	first, known := c.nextAddress()
	defer AwaitDialTurn(c.ctx, first)()
	next(first, known)
	c.mu.Lock()
	dialNext := time.NewTicker(parallelDialDelay * time.Duration(c.slowness()))
	c.mu.Unlock()
	defer dialNext.Stop()
	fastest := time.Duration(math.MaxInt64)
	defer func() { c.recordDials(s != nil, fastest) }()
	for pending := 1; pending > 0; {
		select {
		case a := <-answers:
			pending--
			fastest = min(fastest, a.took)
			if a.err == nil {
				for _, x := range tried {
					if x != a.s {
						x.fail(errMove)
					}
				}
				// Close the connections of the other attempts if they still succeed.
				c.stopped.Go(func() {
					for range pending {
						if late := <-answers; late.err == nil {
							late.s.client.Close()
						}
					}
				})
				return a.s, round, nil
			}
			a.s.fail(a.err)
			if errors.Is(a.err, ErrDenied) { // a refusal of the client outranks other errors
				err = a.err
			} else if !errors.Is(err, ErrDenied) {
				err = fmt.Errorf("%s: %w", a.s.addr, a.err)
				if slices.Contains(c.givenAddrs, a.s.addr) {
					again = append(again, a.s.addr)
				}
			}
		case <-dialNext.C:
			if len(again) > 0 && len(tried) >= round && len(tried) < MaxNodes {
				next(again[0], round)
				again = again[1:]
				pending++
			}
		}
		if len(tried) < round {
			next(c.nextAddress())
			pending++
		}
	}
	return nil, round, err
}

// open opens the stream of a session.
func (c *Conn) open(s *session) error {
	c.mu.Lock()
	first := c.cluster == ""
	c.mu.Unlock()
	// Without the cluster's ID, the client would not notice that an outdated address leads to
	// another farm.
	if first {
		if err := hosts.Refresh(s.ctx, s.addr); err != nil {
			return err
		}
	}
	client, err := c.Dial(s.addr)
	if err != nil {
		return err
	}
	if err := c.checkAdmitted(s.ctx, s.addr, client); err != nil {
		client.Close()
		return err
	}
	stream, err := api.NewFarmClient(client).Do(c.WithCluster(s.ctx), grpc.ForceCodecV2(text.NewCodec(c.refuseInvalid)))
	if err != nil {
		client.Close()
		return err
	}
	s.client, s.stream = client, stream
	return nil
}

// runSession uses an open stream until it breaks, and returns the reason.
func (c *Conn) runSession(s *session) error {
	defer s.client.Close()
	s.lastReply = time.Now()
	s.lastServed = s.lastReply
	s.probe, s.acknowledge = slowlink.NewProbe(s.stream.Context()), make(chan struct{}, 1)
	c.beginSession(s)
	var writer sync.WaitGroup
	writer.Go(func() { c.write(s) })
	err := c.read(s)
	// If checkTimeouts or updateMembers has ended the session, their reason explains more than the
	// error of the cancelled stream.
	if cause := context.Cause(s.ctx); cause != nil && !errors.Is(cause, context.Canceled) {
		err = cause
	}
	s.fail(err)
	writer.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setSession(nil)
	return err
}

// Cluster returns the ID of the cluster, or "" if no node has answered yet.
func (c *Conn) Cluster() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cluster
}

// WithCluster adds the cluster's ID to the context of a call, if the client knows it. Another farm
// may have taken over a node's port meanwhile, and must refuse the call.
func (c *Conn) WithCluster(ctx context.Context) context.Context {
	cluster := c.Cluster()
	if cluster == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, api.ClusterKey, cluster)
}

// setSession makes s the current session. The caller must hold mu.
func (c *Conn) setSession(s *session) {
	c.session = s
	close(c.changed)
	c.changed = make(chan struct{})
}

// beginSession makes s the current session and enqueues all calls without an answer, in the order
// in which they were made.
func (c *Conn) beginSession(s *session) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queue = c.queue[:0]
	c.abandoned = nil // these reads have ended with their stream
	c.answeredSeq = 0
	c.refusal = nil // the nodes may have restarted with a newer version
	for _, cl := range c.pending {
		if !cl.internal && !c.holdsBack(cl) {
			cl.sent = time.Time{}
			c.queue = append(c.queue, cl)
			cl.queued = true
		}
	}
	slices.SortFunc(c.queue, func(a, b *Call) int { return cmp.Compare(a.msg.Seq, b.msg.Seq) })
	c.removeAllPending(func(cl *Call) bool { return cl.internal })
	c.setSession(s)
	c.askMembers(s)
}

// write sends the queued calls, as many in one message as fit.
func (c *Conn) write(s *session) {
	for {
		// Before nextBatch, so that the message abandons none of its own calls.
		abandoned := c.takeAbandoned()
		batch := c.nextBatch()
		if len(batch)+len(abandoned) == 0 {
			select {
			case <-c.wake:
				continue
			case <-s.acknowledge: // send the empty batch
			case <-s.ctx.Done():
				return
			}
		}
		if s.ctx.Err() != nil || s.stream.Send(&api.Calls{Calls: batch, Abandoned: abandoned}) != nil {
			return // read returns the reason
		}
	}
}

// refuseInvalid ends the calls of a message that cannot be encoded with ErrInvalid, and returns a
// message with the others.
func (c *Conn) refuseInvalid(m proto.Message) proto.Message {
	rest := &api.Calls{Abandoned: m.(*api.Calls).Abandoned}
	for _, msg := range m.(*api.Calls).Calls {
		_, err := proto.Marshal(msg)
		if err == nil {
			rest.Calls = append(rest.Calls, msg)
			continue
		}
		c.mu.Lock()
		cl := c.pending[msg.Seq]
		waits := cl != nil && c.removePending(cl)
		c.mu.Unlock()
		if waits {
			cl.done(nil, fmt.Errorf("%w: %w", ErrInvalid, cmp.Or(text.Check(msg), err)))
		}
	}
	return rest
}

// takeAbandoned returns the numbers of the abandoned reads for one message.
func (c *Conn) takeAbandoned() []uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := min(len(c.abandoned), maxBatchCalls)
	taken := c.abandoned[:n]
	c.abandoned = c.abandoned[n:]
	return taken
}

// nextBatch takes calls from the queue for one message.
func (c *Conn) nextBatch() []*api.Call {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.queue) == 0 {
		return nil
	}
	now := time.Now()
	out := make([]*api.Call, 0, min(len(c.queue), maxBatchCalls))
	bytes, n := 0, 0
	for _, cl := range c.queue {
		if len(out) == maxBatchCalls || len(out) > 0 && bytes+cl.size > maxBatchBytes {
			break
		}
		n++
		cl.queued = false
		if c.pending[cl.msg.Seq] != cl {
			continue // the call was abandoned
		}
		cl.sent = now
		bytes += cl.size
		out = append(out, cl.msg)
	}
	c.queue = slices.Delete(c.queue, 0, n)
	return out
}

// read passes replies to their calls until the stream breaks.
func (c *Conn) read(s *session) error {
	type end struct {
		cl    *Call
		reply *api.Reply
	}
	var ends []end
	for {
		replies, err := s.stream.Recv()
		if err != nil {
			return err
		}
		ends = ends[:0]
		c.mu.Lock()
		now := time.Now()
		c.downSince = time.Time{}
		// A node sends empty messages while it receives a large one.
		s.nodeReceives = s.nodeReceives || len(replies.Replies) == 0
		for _, r := range replies.Replies {
			c.answeredSeq = max(c.answeredSeq, r.Seq)
			cl := c.pending[r.Seq]
			if cl == nil || !cl.internal {
				s.lastReply = now
			}
			if cl == nil {
				continue // the call was abandoned
			}
			if code := r.GetError().GetCode(); code == api.Code_UNAVAILABLE || code == api.Code_NOT_LEADER {
				c.retryLater(s, cl, r.Error, now)
				continue
			}
			// One round of waiting for room has ended. Keep the reason, and submit again.
			if r.GetError().GetCode() == api.Code_TIMEOUT && cl.msg.GetSubmit().GetRoomWait() > 0 {
				cl.noRoom, cl.sent = ReplyError(&api.Error{Code: api.Code_LIMIT, Reason: api.Reason_NO_ROOM, Message: r.Error.Message}), time.Time{}
				cl.msg = proto.CloneOf(cl.msg) // gRPC may still read the old message
				cl.waitForRoom(now)
				c.enqueue(cl)
				continue
			}
			if !cl.internal {
				s.lastServed = now
			}
			if cl.size > largeCall {
				c.lastAccepted = now
			}
			c.removePending(cl)
			ends = append(ends, end{cl, r})
		}
		c.mu.Unlock()
		for _, e := range ends {
			if e.reply.Error != nil {
				e.cl.done(nil, ReplyError(e.reply.Error))
			} else {
				e.cl.done(e.reply, nil)
			}
		}
		clear(ends)
	}
}

// retryLater repeats a call after a pause, because the node could not serve it. If the node has
// served no call for a while, retryLater ends the session, and the client tries another node. The
// caller must hold mu.
func (c *Conn) retryLater(s *session, cl *Call, why *api.Error, now time.Time) {
	if cl.internal {
		c.removePending(cl)
		c.noteLevel(0) // 0: the node has not stated a level
		return
	}
	c.lastErr = fmt.Errorf("%s: %s", s.addr, why.Message)
	if cl.refusedSince.IsZero() {
		cl.refusedSince = now
	}
	cl.sent = time.Time{}
	cl.tries++
	time.AfterFunc(backoffFor(cl.tries-1), func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if !cl.queued && cl.sent.IsZero() && c.pending[cl.msg.Seq] == cl {
			c.enqueue(cl)
		}
	})
	if now.Sub(s.lastServed) > refusedTimeout {
		s.fail(errRefused)
	}
}
