package route

import (
	"context"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/replica/internal/background"
	"farm/replica/internal/errs"
	"farm/replica/internal/peers"
	"farm/replica/internal/streams"
)

// MaxHeld is the number of calls that can wait for a leader.
const MaxHeld = 32_768

// forwarder keeps calls until there is a leader and the state has reached the floor. Then it
// forwards them to the leader. When the leader changes, forwarder takes the unanswered calls back.
// No other code lets calls wait for a leader.
type forwarder struct {
	router   *Router
	mu       sync.Mutex
	calls    []*Call       // the calls that wait to be forwarded; guarded by mu
	arrived  chan struct{} // signalled when a new call has arrived
	returned chan struct{} // signalled when a call has found no leader
	link     *leaderLink   // can be nil; only the goroutine of run uses this field
}

// forwardRetryPause is the pause before a call that found no leader is forwarded again.
const forwardRetryPause = 20 * time.Millisecond

// add accepts a call. A new call is forwarded at once. A call that returns, because it has found no
// leader, is forwarded after forwardRetryPause.
func (f *forwarder) add(c *Call) {
	wasEmptied := c.Op == nil && c.releaseCredit != nil // by leaderLink.handleNotice
	if wasEmptied {
		c.Fail(api.Code_UNAVAILABLE, "the leader has changed; repeat the request")
		return
	}
	isNew := c.waitsUntil.IsZero()
	if isNew {
		c.waitsUntil = time.Now().Add(HoldTime)
	}
	f.mu.Lock()
	isFull := len(f.calls) >= MaxHeld
	if !isFull {
		f.calls = append(f.calls, c)
	}
	f.mu.Unlock()
	if isFull {
		c.FailWith(errs.NoRoom("%d calls wait for a leader, which is the limit", MaxHeld))
		return
	}
	if isNew {
		background.Signal(f.arrived)
	} else {
		background.Signal(f.returned)
	}
}

// run forwards calls until ctx ends.
func (f *forwarder) run(ctx context.Context) {
	defer f.closeLink()
	// searchAbandoned fires when the leader should learn which forwarded reads of objects have lost
	// their callers. It is nil while there are no such reads.
	var searchAbandoned <-chan time.Time
	for {
		if searchAbandoned == nil && f.link.hasReads() {
			searchAbandoned = time.After(abandonedEvery)
		}
		select {
		case <-ctx.Done():
			return
		case <-searchAbandoned:
			searchAbandoned = nil
			f.link.reportAbandoned()
			continue
		case <-f.arrived: // forward at once
		case <-f.returned:
			select { // pause first, unless a new call arrives
			case <-f.arrived:
			case <-time.After(forwardRetryPause):
			}
		}
		f.mu.Lock()
		calls := f.calls
		f.calls = nil
		f.mu.Unlock()
		calls = f.dropExpired(calls)
		if len(calls) > 0 {
			f.forward(ctx, calls)
		}
	}
}

// dropExpired returns the calls that still need a leader. It answers calls that have waited too
// long, and drops calls whose client is gone.
func (f *forwarder) dropExpired(calls []*Call) []*Call {
	now := time.Now()
	kept := calls[:0]
	for _, c := range calls {
		switch {
		case c.DropIfAbandoned():
			continue
		case now.After(c.waitsUntil) && !f.router.store.ReachedFloor():
			c.Fail(api.Code_UNAVAILABLE, "%s", f.router.explainLowLevel())
		case now.After(c.waitsUntil):
			c.Fail(api.Code_UNAVAILABLE, "found no leader within %v", HoldTime)
		case f.router.store.IsRemoved():
			c.Fail(api.Code_UNAVAILABLE, "node %s is no longer a member of its farm", f.router.store.ID)
		default:
			kept = append(kept, c)
		}
	}
	return kept
}

// forward sends calls to the leader, or handles them here if this node has become the leader. If
// neither is possible yet, it puts them back.
func (f *forwarder) forward(ctx context.Context, calls []*Call) {
	if !f.router.store.ReachedFloor() {
		f.putBack(calls)
		return
	}
	if f.router.store.Leads() {
		f.router.Handle(calls)
		return
	}
	leader := peers.Leader(f.router.store)
	// No leader is known, or this node is not ready to lead yet.
	if leader.Address == "" || leader.Address == f.router.store.APIAddr {
		f.putBack(calls)
		return
	}
	hasLink := f.link != nil && f.link.leader == leader && f.link.ctx.Err() == nil
	if !hasLink {
		f.closeLink()
		link, err := f.openLink(ctx, leader)
		if err != nil {
			f.putBack(calls)
			return
		}
		f.link = link
	}
	f.link.send(calls)
}

// putBack keeps calls for the next try, after forwardRetryPause.
func (f *forwarder) putBack(calls []*Call) {
	f.mu.Lock()
	f.calls = append(f.calls, calls...)
	f.mu.Unlock()
	background.Signal(f.returned)
}

func (f *forwarder) closeLink() {
	if f.link != nil {
		f.link.cancel()
		f.link = nil
	}
}

// leaderLink is the stream on which this node forwards calls to the leader.
type leaderLink struct {
	forwarder *forwarder
	leader    peers.Peer
	ctx       context.Context
	cancel    context.CancelFunc
	stream    api.Farm_DoClient

	mu      sync.Mutex
	seq     uint64           // last sequence number; the calls of all clients get new numbers on this stream
	pending map[uint64]*Call // the unanswered calls, by these numbers
	closed  bool

	objectReads map[uint64]*Call // the pending reads of objects, until reportAbandoned has named them

	// keptBytes is the size of the pending calls that have released their credit, but still have
	// their data; see handleNotice. Only the goroutine of receive uses it.
	keptBytes int64
}

func (f *forwarder) openLink(ctx context.Context, to peers.Peer) (*leaderLink, error) {
	conn, err := f.router.peers.Conn(to)
	if err != nil {
		return nil, err
	}
	link := &leaderLink{forwarder: f, leader: to, pending: map[uint64]*Call{}, objectReads: map[uint64]*Call{}}
	link.ctx, link.cancel = f.router.leaderStreams.add(ctx, to.Address)
	if link.stream, err = api.NewFarmClient(conn).Do(link.ctx); err != nil {
		link.cancel()
		return nil, err
	}
	f.router.life.Go(link.receive)
	return link, nil
}

// send forwards calls. Calls that cannot be sent return to the forwarder through receive.
func (l *leaderLink) send(calls []*Call) {
	batch := make([]*api.Call, 0, len(calls))
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		l.forwarder.putBack(calls)
		return
	}
	for _, c := range calls {
		l.seq++
		forwarded := proto.CloneOf(c.Call)
		forwarded.Seq, forwarded.Forwarded = l.seq, true
		// A large call holds credit in this node's budget of requests, which it must not keep
		// during a long wait on the leader. So ask the leader for a notice when such a wait begins.
		if c.releaseCredit != nil {
			forwarded.Seq |= wantsNotice
		}
		c.keptBytes = 0
		l.pending[forwarded.Seq] = c
		if forwarded.GetReadObject() != nil {
			l.objectReads[forwarded.Seq] = c
		}
		batch = append(batch, forwarded)
	}
	l.mu.Unlock()
	for len(batch) > 0 {
		n := streams.BatchLength(batch)
		if l.stream.Send(&api.Calls{Calls: batch[:n]}) != nil {
			l.cancel()
			return
		}
		batch = batch[n:]
	}
}

// receive passes the leader's answers to the clients until the stream ends. Then it returns the
// unanswered calls to the forwarder.
func (l *leaderLink) receive() {
	for {
		msg, err := l.stream.Recv()
		if err != nil {
			break
		}
		for _, reply := range msg.Replies {
			if reply.Seq&isNotice != 0 {
				l.handleNotice(reply.Seq &^ isNotice)
			} else {
				l.handleReply(reply)
			}
		}
	}
	l.cancel()
	l.mu.Lock()
	unanswered := l.pending
	l.pending, l.objectReads = nil, nil
	l.closed = true
	l.mu.Unlock()
	for _, c := range unanswered {
		c.waitsUntil = time.Time{} // the wait for the next leader starts now
		l.forwarder.add(c)
	}
}

// handleNotice handles the leader's notice that a forwarded call has begun a long wait, and frees
// the credit of that call. If the kept calls would exceed MaxKeptRequestBytes, this node drops the
// content of the call, so its client must repeat it if the leader changes.
func (l *leaderLink) handleNotice(seq uint64) {
	l.mu.Lock()
	c := l.pending[seq]
	l.mu.Unlock()
	if c == nil {
		return
	}
	if size := c.DataBytes(); l.keptBytes+size <= MaxKeptRequestBytes {
		c.keptBytes = size
		l.keptBytes += size
	} else {
		c.Op = nil
	}
	c.ReleaseCredit()
}

// handleReply passes a reply to its client. If the other node no longer leads, the call returns to
// the forwarder instead.
func (l *leaderLink) handleReply(reply *api.Reply) {
	l.mu.Lock()
	c := l.pending[reply.Seq]
	delete(l.pending, reply.Seq)
	delete(l.objectReads, reply.Seq)
	l.mu.Unlock()
	if c == nil {
		return
	}
	l.keptBytes -= c.keptBytes
	if reply.Error.GetCode() == api.Code_NOT_LEADER {
		l.forwarder.add(c)
		return
	}
	reply.Seq = c.Seq // the client's own number
	c.Reply(reply)
}

// Held returns the number of calls that wait for a leader.
func (r *Router) Held() int {
	r.forwarder.mu.Lock()
	defer r.forwarder.mu.Unlock()
	return len(r.forwarder.calls)
}
