// Package conn is the connection of a client to a farm. It carries calls over one stream to one
// node, and hides that nodes fail.
//
// A call is pending from Start until it has an answer, times out or is abandoned. When the stream
// breaks, the connection opens one to another node, and sends all pending calls again in their
// order. That is safe, because each call has an ID that the client chose. The connection asks its
// node for the members each second. So it learns their addresses, moves to the leader, and notices
// a node that has stalled. The first answer also tells whether the farm is too old for this client,
// which needs the feature level api.FloorLevel. Until then, calls are held back.
//
// Do, DoAll and Start make calls. Watches, backups, chunks and workers have streams of their own,
// for which Current, Dial, WithCluster and WithChunkClient provide the nodes and the token.
//
// The package knows the messages of package api, but never the types of package tasks.
package conn

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"farm/internal/api"
	"farm/internal/credential"
)

// Limits of a client.
const (
	// MaxCall is the size of the largest request, in bytes.
	MaxCall = api.MaxMessage - 64<<10
	// maxPending is the greatest total size of the calls that wait for answers, in bytes. A further
	// call waits until there is credit.
	maxPending = 64 << 20
	// callOverhead is added to the size of each call in that total, and so limits the number of
	// calls to 8,192. That is half of the number that a node accepts from one stream. The other
	// half is for calls that the client has abandoned and the node still processes.
	callOverhead = 8 << 10
	// maxBatchCalls and maxBatchBytes limit one message with several calls. A larger call travels
	// alone.
	maxBatchCalls = 512
	maxBatchBytes = 1 << 20

	// connectTimeout is how long a node may take to accept a connection.
	connectTimeout = 3 * time.Second
	// maxSlowDials is the greatest number of times that connectTimeout doubles for handshakes.
	maxSlowDials = 3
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
	// MaxNodes is the greatest number of addresses that a client keeps.
	MaxNodes = 64
)

// Conn keeps one stream to one node open and repeats the calls that a broken stream left without an
// answer. It has four goroutines: run opens one stream after the other, write and read serve the
// current stream, and checkTimeouts enforces the timeouts of all calls.
type Conn struct {
	// DefaultEngine is the engine of new work, or "". Set it before the first call. See
	// taskopts.ChooseEngine.
	DefaultEngine string

	timeout       time.Duration
	dialer        *Dialer
	localFolder   func() string   // see credential.LocalFolder
	ctx           context.Context // cancelled by Close
	cancel        context.CancelFunc
	goroutines    sync.WaitGroup
	pendingCredit *semaphore.Weighted // bytes that further calls may take, of maxPending
	uploadCredit  *semaphore.Weighted // bytes that further uploads may take, of maxUploading
	queueGrew     chan struct{}       // holds a token when queue has grown
	wakeTimeouts  chan struct{}       // holds a token when a new call must wake checkTimeouts; see timeoutsAsleep

	mu              sync.Mutex
	closed          bool
	seq             uint64           // number of the newest call
	largeSeq        uint64           // value of seq when a large call last entered the queue
	answeredSeq     uint64           // highest number that the node of the session has answered
	pending         map[uint64]*Call // calls without an answer, by number
	queue           []*Call          // pending calls that write has yet to send
	abandoned       []uint64         // numbers of abandoned reads, which the next message tells the node
	session         *session         // current session; nil while there is no stream
	sessionChanged  chan struct{}    // closed and replaced when session changes
	downSince       time.Time        // when the client last lost its connection; zero when a node answers
	lastTransfer    time.Time        // when a transfer that delays answers last made progress
	lastAccepted    time.Time        // when a node last served a large call
	lastErr         error            // newest error of a stream or call, which explains a timeout
	denied          error            // reason why the farm has refused the last attempt to connect, or nil
	givenAddrs      []string         // addresses from the caller of Open
	addrs           []string         // givenAddrs, and the members' addresses from the newest answer
	nextAddr        int              // index in addrs of the next address to try
	membersCall     *Call            // newest call that asks for the members
	idleAskInterval time.Duration    // pause between questions for the members that the farm asks of idle clients
	stalls          int              // number of times that answerTimeout doubles
	timeoutsAsleep  bool             // checkTimeouts waits for the next question, or for a token in wakeTimeouts
	preferredAddr   string           // address to try first, or empty
	movedTerm       uint64           // Raft term in which the client last moved to the leader
	cluster         string           // ID of the cluster, from the first node that answered; the client accepts no other cluster

	// These fields hold calls back from a farm that is too old. See floor.go.
	hasFloor   bool  // a node has stated a level of at least api.FloorLevel
	asksLeader bool  // followLeaderLevel has started
	levelErr   error // why the level cannot be reached or learned, or nil; it ends the calls that would be held back

	successor credential.Successor // notices that another farm has taken over givenAddrs
	slowDials int                  // number of times that connectLimit doubles
}

// Open connects to the farm that has a node at one of the addresses, and returns when a node has
// accepted the connection. timeout is how long Open, and each call, keeps trying while no node
// answers.
func Open(ctx context.Context, addrs []string, timeout time.Duration, d *Dialer) (*Conn, error) {
	c := newConn(addrs, timeout, d)
	anyNode := func() (bool, error) { return true, nil }
	if _, err := c.awaitNode(ctx, anyNode); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

func newConn(addrs []string, timeout time.Duration, d *Dialer) *Conn {
	ctx, cancel := context.WithCancel(context.Background())
	c := &Conn{
		timeout: timeout, dialer: d, ctx: ctx, cancel: cancel,
		pendingCredit: semaphore.NewWeighted(maxPending), uploadCredit: semaphore.NewWeighted(maxUploading),
		queueGrew: make(chan struct{}, 1), wakeTimeouts: make(chan struct{}, 1), sessionChanged: make(chan struct{}),
		pending: map[uint64]*Call{}, downSince: time.Now(), givenAddrs: slices.Clone(addrs), addrs: slices.Clone(addrs),
	}
	c.localFolder = sync.OnceValue(func() string { return credential.LocalFolder(c.givenAddrs) })
	c.goroutines.Go(c.run)
	c.goroutines.Go(c.checkTimeouts)
	return c
}

// Close ends all calls with ErrClosed and waits until the goroutines have ended.
func (c *Conn) Close() {
	c.mu.Lock()
	c.closed = true
	left := c.removeAllPending(func(*Call) bool { return true })
	c.mu.Unlock()
	c.cancel()
	for _, call := range left {
		call.done(nil, ErrClosed)
	}
	c.goroutines.Wait()
}

// Node is the node to which a connection has its stream.
type Node struct {
	Addr    string
	Channel grpc.ClientConnInterface // for further calls; it ends with the stream
}

// Current returns the node that has the stream, and waits for one if necessary. It returns
// ErrUnavailable if there is none within the client's timeout. Like a call, it waits until the
// level of the farm is known, and refuses a farm that is too old.
func (c *Conn) Current(ctx context.Context) (Node, error) {
	return c.awaitNode(ctx, func() (bool, error) { return c.hasFloor, c.levelErr })
}

// awaitNode waits until there is a session and usable returns true. It gives up if usable returns
// an error instead. It holds mu during each call of usable, and asks again after each setSession.
func (c *Conn) awaitNode(ctx context.Context, usable func() (bool, error)) (Node, error) {
	timeout := time.NewTimer(c.timeout)
	defer timeout.Stop()
	for {
		c.mu.Lock()
		s, changed, closed, denied := c.session, c.sessionChanged, c.closed, c.denied
		isUsable, reason := usable()
		c.mu.Unlock()
		if closed {
			return Node{}, ErrClosed
		}
		if denied != nil {
			return Node{}, denied
		}
		if s != nil && isUsable {
			return Node{Addr: s.addr, Channel: s.client}, nil
		}
		if reason != nil {
			return Node{}, reason
		}
		select {
		case <-changed:
		case <-c.ctx.Done(): // the next pass returns ErrClosed
		case <-ctx.Done():
			return Node{}, c.withLastError(ContextError(ctx))
		case <-timeout.C:
			return Node{}, c.withLastError(fmt.Errorf("%w: no node answered within %v", ErrUnavailable, c.timeout))
		}
	}
}

// Dial returns a new channel to any node, with the token of the connection. The caller must close
// it.
func (c *Conn) Dial(addr string, options ...grpc.DialOption) (*credential.Channel, error) {
	limit := grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: c.connectLimit()})
	return c.dialer.Dial(addr, append([]grpc.DialOption{limit}, options...)...)
}

// Addrs returns the addresses of the nodes that the connection knows.
func (c *Conn) Addrs() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.addrs)
}

// Timeout returns how long a call keeps trying while no node answers.
func (c *Conn) Timeout() time.Duration { return c.timeout }

// Context returns a context that ends when the connection is closed.
func (c *Conn) Context() context.Context { return c.ctx }
