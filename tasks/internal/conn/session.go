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

// This file has the life of a stream. run loops over sessions: openAny connects to some node, and
// runSession serves the stream with the goroutines write and read until it breaks.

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

	moveDecided  bool // the client has decided whether to leave this node for the leader
	nodeReceives bool // the node has acknowledged bytes since the last observeTransfer
}

// run keeps a stream open until the client is closed.
func (c *Conn) run() {
	failures := 0 // failures in a row
	for c.ctx.Err() == nil {
		s, addrCount, err := c.openAny()
		c.setDenied(err)
		if err != nil {
			failures += addrCount - 1 // openAny has tried each address
		} else {
			begun := time.Now()
			if err = c.runSession(s); !errors.Is(err, errMove) {
				err = fmt.Errorf("%s: %w", s.addr, err)
			}
			if time.Since(begun) > maxBackoff { // the session has worked for a while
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
		factor := c.intervalFactor() // the idle clients of a large farm fail together, so they pause longer
		c.mu.Unlock()
		// Try each address once before the first pause.
		failures++
		if failures >= addrCount && !errors.Is(err, errMove) {
			c.Pause(c.ctx, time.Duration(factor)*backoffFor(failures-addrCount))
		}
	}
}

// nextAddress returns the address to try next and the number of known addresses.
func (c *Conn) nextAddress() (addr string, addrCount int) {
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
	const maxDoublings = 10 // keeps the shift from overflowing
	d := min(minBackoff<<min(max(n, 0), maxDoublings), maxBackoff)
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
func (c *Conn) openAny() (s *session, addrCount int, err error) {
	race := &dialRace{conn: c, results: make(chan dialResult, MaxNodes)}
	first, known := c.nextAddress()
	endTurn := AwaitDialTurn(c.ctx, first)
	defer endTurn()
	race.start(first, known)
	c.mu.Lock()
	dialNext := time.NewTicker(parallelDialDelay * time.Duration(c.intervalFactor()))
	c.mu.Unlock()
	defer dialNext.Stop()
	fastest := time.Duration(math.MaxInt64)
	defer func() { c.recordDials(s != nil, fastest) }()
	for race.running > 0 {
		select {
		case result := <-race.results:
			race.running--
			fastest = min(fastest, result.took)
			if result.err == nil {
				race.cancelOthers(result.session)
				return result.session, race.addrCount, nil
			}
			race.recordFailure(result)
		case <-dialNext.C:
			triedAll := len(race.tried) >= race.addrCount
			if triedAll && len(race.failedGiven) > 0 && len(race.tried) < MaxNodes {
				race.start(race.failedGiven[0], race.addrCount)
				race.failedGiven = race.failedGiven[1:]
			}
		}
		if len(race.tried) < race.addrCount {
			race.start(c.nextAddress())
		}
	}
	return nil, race.addrCount, race.err
}

// dialRace holds the concurrent attempts of one call of openAny.
type dialRace struct {
	conn        *Conn
	results     chan dialResult
	addrCount   int        // number of known addresses
	tried       []*session // one for each attempt
	running     int        // number of attempts whose results are not taken yet
	failedGiven []string   // addresses from the caller of Open that have failed
	err         error      // the most telling error so far
}

type dialResult struct {
	session *session
	err     error
	took    time.Duration
}

// start begins an attempt to connect to an address.
func (r *dialRace) start(addr string, addrCount int) {
	ctx, fail := context.WithCancelCause(r.conn.ctx)
	s := &session{addr: addr, ctx: ctx, fail: fail}
	r.tried = append(r.tried, s)
	r.addrCount = min(addrCount, MaxNodes)
	r.running++
	r.conn.goroutines.Go(func() {
		began := time.Now()
		err := r.conn.open(s)
		r.results <- dialResult{session: s, err: err, took: time.Since(began)}
	})
}

// cancelOthers ends all attempts but the winner, and closes their connections if they still
// succeed.
func (r *dialRace) cancelOthers(winner *session) {
	for _, s := range r.tried {
		if s != winner {
			s.fail(errMove)
		}
	}
	r.conn.goroutines.Go(func() {
		for range r.running {
			if late := <-r.results; late.err == nil {
				late.session.client.Close()
			}
		}
	})
}

func (r *dialRace) recordFailure(result dialResult) {
	result.session.fail(result.err)
	if errors.Is(result.err, ErrDenied) { // a refusal of the client outranks other errors
		r.err = result.err
	} else if !errors.Is(r.err, ErrDenied) {
		addr := result.session.addr
		r.err = fmt.Errorf("%s: %w", addr, result.err)
		if slices.Contains(r.conn.givenAddrs, addr) {
			r.failedGiven = append(r.failedGiven, addr)
		}
	}
}

// open opens the stream of a session.
func (c *Conn) open(s *session) error {
	c.mu.Lock()
	isFirstContact := c.cluster == ""
	c.mu.Unlock()
	// Without the cluster's ID, the client would not notice that an outdated address leads to
	// another farm.
	if isFirstContact {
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
	s.probe = slowlink.NewProbe(s.stream.Context())
	s.acknowledge = make(chan struct{}, 1)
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
	close(c.sessionChanged)
	c.sessionChanged = make(chan struct{})
}

// beginSession makes s the current session and enqueues all calls without an answer, in the order
// in which they were made. It leaves out the calls that wait for the feature level of the farm, and
// drops the internal calls, which the client makes for itself.
func (c *Conn) beginSession(s *session) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queue = c.queue[:0]
	c.abandoned = nil // these reads have ended with their stream
	c.answeredSeq = 0
	c.levelErr = nil // the nodes may have restarted with a newer version
	for _, call := range c.pending {
		if !call.internal && !c.holdsBack(call) {
			call.sent = time.Time{}
			c.queue = append(c.queue, call)
			call.queued = true
		}
	}
	slices.SortFunc(c.queue, func(a, b *Call) int { return cmp.Compare(a.msg.Seq, b.msg.Seq) })
	c.removeAllPending(func(call *Call) bool { return call.internal })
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
			case <-c.queueGrew:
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
		call := c.pending[msg.Seq]
		wasPending := call != nil && c.removePending(call)
		c.mu.Unlock()
		if wasPending {
			call.done(nil, fmt.Errorf("%w: %w", ErrInvalid, cmp.Or(text.Check(msg), err)))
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
	batch := make([]*api.Call, 0, min(len(c.queue), maxBatchCalls))
	bytes, dequeued := 0, 0
	for _, call := range c.queue {
		if len(batch) == maxBatchCalls || (len(batch) > 0 && bytes+call.size > maxBatchBytes) {
			break
		}
		dequeued++
		call.queued = false
		if !c.isPending(call) {
			continue // the call was abandoned
		}
		call.sent = now
		bytes += call.size
		batch = append(batch, call.msg)
	}
	c.queue = slices.Delete(c.queue, 0, dequeued)
	return batch
}

// read passes replies to their calls until the stream breaks.
func (c *Conn) read(s *session) error {
	type answer struct {
		call  *Call
		reply *api.Reply
	}
	var answers []answer
	for {
		replies, err := s.stream.Recv()
		if err != nil {
			return err
		}
		answers = answers[:0]
		c.mu.Lock()
		now := time.Now()
		c.downSince = time.Time{}
		// A node sends empty messages while it receives a large one.
		s.nodeReceives = s.nodeReceives || len(replies.Replies) == 0
		for _, reply := range replies.Replies {
			if call := c.acceptReply(s, reply, now); call != nil {
				answers = append(answers, answer{call, reply})
			}
		}
		c.mu.Unlock()
		for _, a := range answers {
			if a.reply.Error != nil {
				a.call.done(nil, ReplyError(a.reply.Error))
			} else {
				a.call.done(a.reply, nil)
			}
		}
		clear(answers)
	}
}

// acceptReply returns the call that a reply ends. It returns nil if the call was abandoned, or if
// the reply only means that the call must be repeated. The caller must hold mu.
func (c *Conn) acceptReply(s *session, reply *api.Reply, now time.Time) *Call {
	c.answeredSeq = max(c.answeredSeq, reply.Seq)
	call := c.pending[reply.Seq]
	if call == nil || !call.internal {
		s.lastReply = now
	}
	if call == nil {
		return nil
	}
	code := reply.GetError().GetCode()
	if isRetriable(code) {
		c.retryLater(s, call, reply.Error, now)
		return nil
	}
	// One round of waiting for room has ended. Keep the reason, and submit again.
	if code == api.Code_TIMEOUT && call.msg.GetSubmit().GetRoomWait() > 0 {
		call.noRoom = ReplyError(&api.Error{Code: api.Code_LIMIT, Reason: api.Reason_NO_ROOM, Message: reply.Error.Message})
		call.sent = time.Time{}
		call.msg = proto.CloneOf(call.msg) // gRPC may still read the old message
		call.setRoomWait(now)
		c.enqueue(call)
		return nil
	}
	if !call.internal {
		s.lastServed = now
	}
	if call.size > largeCall {
		c.lastAccepted = now
	}
	c.removePending(call)
	return call
}

// retryLater repeats a call after a pause, because the node could not serve it. If the node has
// served no call for a while, retryLater ends the session, and the client tries another node. An
// internal call is dropped instead. The caller must hold mu.
func (c *Conn) retryLater(s *session, call *Call, why *api.Error, now time.Time) {
	if call.internal {
		c.removePending(call)
		c.recordLevel(0) // 0: the node has not stated a level
		return
	}
	c.lastErr = fmt.Errorf("%s: %s", s.addr, why.Message)
	if call.refusedSince.IsZero() {
		call.refusedSince = now
	}
	call.sent = time.Time{}
	call.tries++
	time.AfterFunc(backoffFor(call.tries-1), func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		// A new session may have queued or sent the call meanwhile.
		if !call.queued && call.sent.IsZero() && c.isPending(call) {
			c.enqueue(call)
		}
	})
	if now.Sub(s.lastServed) > refusedTimeout {
		s.fail(errRefused)
	}
}
