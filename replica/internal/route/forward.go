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
	n        *Router
	mu       sync.Mutex
	calls    []*Call
	arrived  chan struct{} // signalled when a new call has arrived
	returned chan struct{} // signalled when a call has found no leader
	leader   *leaderLink
}

// forwardRetryPause is the pause before a call that found no leader is forwarded again.
const forwardRetryPause = 20 * time.Millisecond

// add accepts a call. New calls are forwarded at once, and returned calls after
// forwardRetryPause.
func (h *forwarder) add(c *Call) {
	if c.Op == nil && c.releaseCredit != nil { // leaderLink.noticed has dropped its content
		c.Fail(api.Code_UNAVAILABLE, "the leader has changed; repeat the request")
		return
	}
	first := c.waitsUntil.IsZero()
	if first {
		c.waitsUntil = time.Now().Add(HoldTime)
	}
	h.mu.Lock()
	full := len(h.calls) >= MaxHeld
	if !full {
		h.calls = append(h.calls, c)
	}
	h.mu.Unlock()
	if full {
		c.FailWith(errs.NoRoom("%d calls wait for a leader, which is the limit", MaxHeld))
		return
	}
	if first {
		background.Signal(h.arrived)
	} else {
		background.Signal(h.returned)
	}
}

// run forwards calls until ctx ends.
func (h *forwarder) run(ctx context.Context) {
	defer h.closeLink()
	var search <-chan time.Time // nil unless the leader has reads of objects from this node
	for {
		if search == nil && h.leader.hasReads() {
			search = time.After(abandonedEvery)
		}
		select {
		case <-ctx.Done():
			return
		case <-search:
			search = nil
			h.leader.reportAbandoned()
			continue
		case <-h.arrived:
		case <-h.returned:
			select { // a new call does not wait for the returned ones
			case <-h.arrived:
			case <-time.After(forwardRetryPause):
			}
		}
		h.mu.Lock()
		calls := h.calls
		h.calls = nil
		h.mu.Unlock()
		calls = h.unexpired(calls)
		if len(calls) > 0 {
			h.forward(ctx, calls)
		}
	}
}

// unexpired returns the calls that still need a leader. It answers calls that have waited too
// long, and drops calls whose client is gone.
func (h *forwarder) unexpired(calls []*Call) []*Call {
	now := time.Now()
	kept := calls[:0]
	for _, c := range calls {
		switch {
		case c.DropIfAbandoned():
		case now.After(c.waitsUntil) && !h.n.store.ReachedFloor():
			c.Fail(api.Code_UNAVAILABLE, "%s", h.n.explainLowLevel())
		case now.After(c.waitsUntil):
			c.Fail(api.Code_UNAVAILABLE, "found no leader within %v", HoldTime)
		case h.n.store.IsRemoved():
			c.Fail(api.Code_UNAVAILABLE, "node %s is no longer a member of its farm", h.n.store.ID)
		default:
			kept = append(kept, c)
		}
	}
	return kept
}

func (h *forwarder) forward(ctx context.Context, calls []*Call) {
	if !h.n.store.ReachedFloor() {
		h.putBack(calls)
		return
	}
	if h.n.store.Leads() {
		h.n.Handle(calls)
		return
	}
	leader := peers.Leader(h.n.store)
	// No leader is known, or this node is not ready to lead yet.
	if leader.Address == "" || leader.Address == h.n.store.APIAddr {
		h.putBack(calls)
		return
	}
	if h.leader == nil || h.leader.to != leader || h.leader.ctx.Err() != nil {
		h.closeLink()
		l, err := h.openLink(ctx, leader)
		if err != nil {
			h.putBack(calls)
			return
		}
		h.leader = l
	}
	h.leader.send(calls)
}

func (h *forwarder) putBack(calls []*Call) {
	h.mu.Lock()
	h.calls = append(h.calls, calls...)
	h.mu.Unlock()
	background.Signal(h.returned)
}

func (h *forwarder) closeLink() {
	if h.leader != nil {
		h.leader.cancel()
		h.leader = nil
	}
}

// leaderLink is the stream on which this node forwards calls to the leader.
type leaderLink struct {
	h      *forwarder
	to     peers.Peer
	ctx    context.Context
	cancel context.CancelFunc
	g      api.Farm_DoClient

	mu      sync.Mutex
	seq     uint64
	pending map[uint64]*Call
	closed  bool

	objectReads map[uint64]*Call // the pending reads of objects, until reportAbandoned has named them

	keptBytes int64 // size of the pending calls that have their data but no credit; only receive uses it
}

func (h *forwarder) openLink(ctx context.Context, to peers.Peer) (*leaderLink, error) {
	conn, err := h.n.peers.Conn(to)
	if err != nil {
		return nil, err
	}
	l := &leaderLink{h: h, to: to, pending: map[uint64]*Call{}, objectReads: map[uint64]*Call{}}
	l.ctx, l.cancel = h.n.leaderStreams.add(ctx, to.Address)
	if l.g, err = api.NewFarmClient(conn).Do(l.ctx); err != nil {
		l.cancel()
		return nil, err
	}
	h.n.life.Go(l.receive)
	return l, nil
}

// send forwards calls. Calls that cannot be sent return to the forwarder through receive.
func (l *leaderLink) send(calls []*Call) {
	batch := make([]*api.Call, 0, len(calls))
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		l.h.putBack(calls)
		return
	}
	for _, c := range calls {
		l.seq++
		x := proto.CloneOf(c.Call)
		x.Seq, x.Forwarded = l.seq, true
		// The call counts in this node's budget of requests. Ask the leader for a notice if the
		// call begins a long wait.
		if c.releaseCredit != nil {
			x.Seq |= wantsNotice
		}
		c.keptBytes = 0
		l.pending[x.Seq] = c
		if x.GetReadObject() != nil {
			l.objectReads[x.Seq] = c
		}
		batch = append(batch, x)
	}
	l.mu.Unlock()
	for len(batch) > 0 {
		n := streams.BatchLength(batch)
		if l.g.Send(&api.Calls{Calls: batch[:n]}) != nil {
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
		m, err := l.g.Recv()
		if err != nil {
			break
		}
		for _, r := range m.Replies {
			if r.Seq&isNotice != 0 {
				l.noticed(r.Seq &^ isNotice)
			} else {
				l.answer(r)
			}
		}
	}
	l.cancel()
	l.mu.Lock()
	rest := l.pending
	l.pending, l.objectReads, l.closed = nil, nil, true
	l.mu.Unlock()
	for _, c := range rest {
		c.waitsUntil = time.Time{} // the wait for the next leader starts now
		l.h.add(c)
	}
}

// noticed handles the leader's notice that a forwarded call has begun a long wait, and frees the
// credit of that call. If the kept calls would exceed MaxKeptRequestBytes, this node drops the
// content of the call, so its client must repeat it if the leader changes.
func (l *leaderLink) noticed(seq uint64) {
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

func (l *leaderLink) answer(r *api.Reply) {
	l.mu.Lock()
	c := l.pending[r.Seq]
	delete(l.pending, r.Seq)
	delete(l.objectReads, r.Seq)
	l.mu.Unlock()
	if c == nil {
		return
	}
	l.keptBytes -= c.keptBytes
	if r.Error.GetCode() == api.Code_NOT_LEADER {
		l.h.add(c)
		return
	}
	r.Seq = c.Seq
	c.Reply(r)
}

// Held returns the number of calls that wait for a leader.
func (n *Router) Held() int {
	n.forwarder.mu.Lock()
	defer n.forwarder.mu.Unlock()
	return len(n.forwarder.calls)
}
