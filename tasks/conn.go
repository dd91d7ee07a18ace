package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/protobuf/proto"

	"farm/api"
)

// Limits of a client.
const (
	// DefaultTimeout is how long a call keeps trying while no node answers.
	DefaultTimeout = 30 * time.Second
	// MaxCall is the size of the largest request, in bytes.
	MaxCall = api.MaxMessage - 64<<10
	// maxPending is the greatest total size of the calls that wait for answers, in bytes. A further
	// call waits until there is room.
	maxPending = 64 << 20
	// callOverhead is added to the size of each call in that total, and so limits the number of
	// calls to 8,192. That is half of the number that a node accepts from one stream. The other
	// half is room for calls that the client has abandoned and the node still processes.
	callOverhead = 8 << 10
	// maxBatchCalls and maxBatchBytes limit one message with several calls. A larger call travels
	// alone.
	maxBatchCalls = 512
	maxBatchBytes = 1 << 20

	// connectTimeout is how long a node may take to accept a connection.
	connectTimeout = 3 * time.Second
	// parallelDialDelay is how long the client waits for one node to accept a connection before it
	// tries the next node as well.
	parallelDialDelay = 250 * time.Millisecond
	// stallTimeout is the longest silence of a node that owes an answer to a short call. Then the
	// client tries another node.
	stallTimeout = 5 * time.Second
	// keepaliveTime is the silence after which gRPC checks whether the node is alive, and
	// keepaliveTimeout is how long the node may take to answer that check.
	keepaliveTime    = 10 * time.Second
	keepaliveTimeout = 5 * time.Second
	// refusedTimeout is how long a node may answer only that there is no leader. Then the client
	// tries another node.
	refusedTimeout = time.Second
	// checkInterval is the interval at which checkTimeouts compares the clock with these timeouts.
	checkInterval = 100 * time.Millisecond
	// minBackoff and maxBackoff are the shortest and longest pause between two attempts.
	minBackoff = 25 * time.Millisecond
	maxBackoff = time.Second
	// memberInterval is the interval at which a client asks for the members of the cluster, because
	// all nodes that it knows may be replaced while it is connected. memberTimeout is how long the
	// node may take to answer. The question costs a node nothing, so a late answer means that the
	// node has stalled, and the client tries another one.
	memberInterval = time.Second
	memberTimeout  = 1500 * time.Millisecond
	// maxStalls is the greatest number of times that memberTimeout doubles.
	maxStalls = 2
	// maxNodes is the greatest number of addresses that a client keeps.
	maxNodes = 64
)

var (
	errStalled = errors.New("the node does not answer")
	errRefused = errors.New("the node finds no leader")
	errMove    = errors.New("another node is the leader")
)

// pendingCall is a request that has no answer yet.
type pendingCall struct {
	msg      *api.Call
	size     int // size of msg, in bytes
	weight   int64
	long     bool // the answer can take as long as a task runs, or until its queue has room
	internal bool // the client itself makes this call, not its user
	done     func(*api.Reply, error)
	started  time.Time

	// conn.mu guards the fields below.
	queued       bool      // the call is in conn.queue
	sent         time.Time // when the call was sent on the current stream; zero if it was not
	refusedSince time.Time // when a node first answered that it cannot serve the call; zero if none did
	tries        int
	deadline     time.Time // for a submission that waits for room: the caller's deadline, or zero
	noRoom       error     // for a submission that waits for room: the reason of the refusal; nil until a node has sent it
}

// conn keeps one stream to one node open and repeats the calls that a broken stream left without an
// answer. It has four goroutines: run opens one stream after the other, write and read serve the
// current stream, and checkTimeouts enforces the timeouts of all calls.
type conn struct {
	timeout     time.Duration
	dialer      *dialer
	ctx         context.Context // cancelled by close
	cancel      context.CancelFunc
	stopped     sync.WaitGroup
	pendingRoom *semaphore.Weighted
	wake        chan struct{} // holds a token when queue has grown
	active      chan struct{} // holds a token when a call has ended the rest of checkTimeouts
	level       atomic.Uint64 // feature level of the farm, from the newest answer that atLevel received

	mu            sync.Mutex
	closed        bool
	seq           uint64
	pending       map[uint64]*pendingCall
	queue         []*pendingCall
	session       *session      // current session; nil while there is no stream
	changed       chan struct{} // closed and replaced when session changes
	downSince     time.Time     // when the client last lost its connection; zero when a node answers
	lastTransfer  time.Time     // when a transfer that delays answers last made progress
	lastErr       error
	denied        error         // reason why the farm has refused the last attempt to connect, or nil
	givenAddrs    []string      // addresses from the caller of Dial
	addrs         []string      // givenAddrs, and the members' addresses from the newest answer
	nextAddr      int           // index in addrs of the next address to try
	membersCall   *pendingCall  // newest call that asks for the members
	askAfter      time.Duration // see askInterval
	stalls        int           // see answerTimeout
	resting       bool          // checkTimeouts waits for the next question, or for a token in active
	preferredAddr string        // address to try first, or empty
	movedTerm     uint64        // Raft term in which the client last moved to the leader
	cluster       string        // ID of the cluster, from the first node that answered; the client accepts no other cluster
}

func newConn(timeout time.Duration, addrs []string, d *dialer) *conn {
	ctx, cancel := context.WithCancel(context.Background())
	c := &conn{
		timeout: timeout, dialer: d, ctx: ctx, cancel: cancel, pendingRoom: semaphore.NewWeighted(maxPending),
		wake: make(chan struct{}, 1), active: make(chan struct{}, 1), pending: map[uint64]*pendingCall{}, changed: make(chan struct{}),
		downSince: time.Now(), givenAddrs: slices.Clone(addrs), addrs: slices.Clone(addrs),
	}
	c.stopped.Go(c.run)
	c.stopped.Go(c.checkTimeouts)
	return c
}

// close ends all calls with ErrClosed and waits until the goroutines have ended.
func (c *conn) close() {
	c.mu.Lock()
	c.closed = true
	left := c.removeAllPending(func(*pendingCall) bool { return true })
	c.mu.Unlock()
	c.cancel()
	for _, cl := range left {
		cl.done(nil, ErrClosed)
	}
	c.stopped.Wait()
}

// do makes a call and waits for its answer. If the reply contains an error, do returns that error.
func (c *conn) do(ctx context.Context, msg *api.Call, long bool) (*api.Reply, error) {
	type answer struct {
		reply *api.Reply
		err   error
	}
	got := make(chan answer, 1)
	cl, err := c.start(ctx, msg, long, func(r *api.Reply, err error) { got <- answer{r, err} })
	if err != nil {
		return nil, err
	}
	select {
	case a := <-got:
		return a.reply, a.err
	case <-ctx.Done():
		if c.abandon(cl) {
			if err := cl.abandonError(ctx); cl.noRoom != nil || !errors.Is(err, ErrTimeout) {
				return nil, err
			}
			return nil, c.withLastError(fmt.Errorf("%w while waiting for %s", contextError(ctx), awaitedAnswer(msg)))
		}
		a := <-got
		return a.reply, a.err
	}
}

// doAll starts many short calls at once and waits for all answers. It calls each for every
// successful answer, one at a time, on any goroutine. The error is the one of the first failed
// call, with its index.
func (c *conn) doAll(ctx context.Context, calls []*api.Call, each func(i int, r *api.Reply)) error {
	var mu sync.Mutex
	var left sync.WaitGroup
	failed := make([]error, len(calls))
	started := make([]*pendingCall, 0, len(calls))
	for i, msg := range calls {
		left.Add(1)
		cl, err := c.start(ctx, msg, false, func(r *api.Reply, err error) {
			defer left.Done()
			mu.Lock()
			defer mu.Unlock()
			failed[i] = err
			if err == nil {
				each(i, r)
			}
		})
		if err != nil {
			failed[i] = err
			left.Done()
			break
		}
		started = append(started, cl)
	}
	ended := make(chan struct{})
	go func() { left.Wait(); close(ended) }()
	select {
	case <-ended:
	case <-ctx.Done():
		for i, cl := range started {
			if c.abandon(cl) {
				failed[i] = cl.abandonError(ctx)
				left.Done()
			}
		}
		<-ended
	}
	for i, err := range failed {
		if err != nil {
			return &callError{i, len(calls), err}
		}
	}
	return nil
}

// callError is the error of one of several calls.
type callError struct {
	index, calls int
	err          error
}

func (e *callError) Error() string { return fmt.Sprintf("call %d of %d: %v", e.index, e.calls, e.err) }

func (e *callError) Unwrap() error { return e.err }

// start queues a call. A goroutine of the connection calls done once with the result; done must not
// block. start itself waits only while the pending calls have reached maxPending.
func (c *conn) start(ctx context.Context, msg *api.Call, long bool, done func(*api.Reply, error)) (*pendingCall, error) {
	if err := c.checkLevel(ctx, cmp.Or(msg.GetSubmit(), msg.GetPutSchedule().GetSchedule().GetTask())); err != nil {
		return nil, err
	}
	size := proto.Size(msg)
	if size > MaxCall {
		return nil, fmt.Errorf("%w: the request has %d bytes, the limit is %d", ErrLimit, size, MaxCall)
	}
	cl := &pendingCall{msg: msg, size: size, weight: int64(size + callOverhead), long: long, done: done, started: time.Now()}
	cl.deadline, _ = ctx.Deadline()
	cl.waitForRoom(cl.started)
	if !c.pendingRoom.TryAcquire(cl.weight) {
		if err := c.pendingRoom.Acquire(ctx, cl.weight); err != nil {
			return nil, contextError(ctx)
		}
	}
	if ctx.Err() != nil {
		c.pendingRoom.Release(cl.weight)
		return nil, contextError(ctx)
	}
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		c.pendingRoom.Release(cl.weight)
		return nil, ErrClosed
	}
	c.addCall(cl)
	c.mu.Unlock()
	return cl, nil
}

// roomRound is how long a node may keep a submission that waits for room, until the client repeats
// it. So it is also the longest time for which a farm can still accept a submission that the client
// has abandoned.
const roomRound = 10 * time.Second

// waitForRoom prepares the next round of a submission that may wait for room. The round ends before
// the deadline of the caller's context, so that the client learns the reason of the wait in time.
func (cl *pendingCall) waitForRoom(now time.Time) {
	s := cl.msg.GetSubmit()
	if s.GetRoomWait() == 0 {
		return
	}
	round := roomRound
	if !cl.deadline.IsZero() {
		round = min(round, max(cl.deadline.Sub(now)*9/10, time.Millisecond))
	}
	s.RoomWait, s.RoomWaited = int64(round), int64(now.Sub(cl.started))
	cl.long = true
}

// abandonError returns the error of a call whose context has ended.
func (cl *pendingCall) abandonError(ctx context.Context) error {
	if cl.noRoom == nil {
		return contextError(ctx)
	}
	return fmt.Errorf("%w: %w", contextError(ctx), cl.noRoom)
}

// addCall makes a new call pending and enqueues it. The caller must hold mu.
func (c *conn) addCall(cl *pendingCall) {
	c.seq++
	cl.msg.Seq, cl.msg.LargeResults = c.seq, true
	c.pending[c.seq] = cl
	if c.resting {
		c.resting = false
		select {
		case c.active <- struct{}{}:
		default:
		}
	}
	c.enqueue(cl)
}

// enqueue appends a pending call to the queue. The caller must hold mu.
func (c *conn) enqueue(cl *pendingCall) {
	cl.queued = true
	c.queue = append(c.queue, cl)
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// removePending removes a pending call and reports whether it was still pending. So exactly one
// goroutine ends the call. The caller must hold mu.
func (c *conn) removePending(cl *pendingCall) bool {
	if c.pending[cl.msg.Seq] != cl {
		return false
	}
	delete(c.pending, cl.msg.Seq)
	c.pendingRoom.Release(cl.weight)
	return true
}

// removeAllPending removes and returns the pending calls for which fn returns true. The caller must
// hold mu.
func (c *conn) removeAllPending(fn func(*pendingCall) bool) []*pendingCall {
	var out []*pendingCall
	for _, cl := range c.pending {
		if fn(cl) && c.removePending(cl) {
			out = append(out, cl)
		}
	}
	return out
}

// abandon removes a call for which nobody waits any longer. It returns false if the call has
// already ended.
func (c *conn) abandon(cl *pendingCall) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.removePending(cl) {
		return false
	}
	// While no node is reachable, nothing empties the queue. Limit the number of abandoned calls in
	// it.
	if len(c.queue) > 2*len(c.pending)+maxBatchCalls {
		c.queue = slices.DeleteFunc(c.queue, func(q *pendingCall) bool { return c.pending[q.msg.Seq] != q })
	}
	return true
}
