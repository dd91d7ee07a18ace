package conn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
)

// Call is a request that has no answer yet.
type Call struct {
	msg      *api.Call
	size     int   // size of msg, in bytes
	weight   int64 // share of Conn.pendingCredit: size plus callOverhead
	long     bool  // the answer can take as long as a task runs, or until its queue has room
	internal bool  // the client itself makes this call, not its user
	done     func(*api.Reply, error)
	started  time.Time

	// Conn.mu guards the fields below.
	queued       bool      // the call is in Conn.queue
	sent         time.Time // when the call was sent on the current stream; zero if it was not
	refusedSince time.Time // when a node first answered that it cannot serve the call; zero if none did
	tries        int
	deadline     time.Time // for a submission that waits for room: the caller's deadline, or zero
	noRoom       error     // for a submission that waits for room: the reason of the refusal; nil until a node has sent it
}

// Do makes a call and waits for its answer. If the reply contains an error, Do returns that error.
// If long is true, the answer can take as long as a task runs, and only the time without a usable
// node counts for the timeout.
func (c *Conn) Do(ctx context.Context, msg *api.Call, long bool) (*api.Reply, error) {
	if r := c.overtake(ctx, msg); r != nil {
		return r, nil
	}
	type answer struct {
		reply *api.Reply
		err   error
	}
	got := make(chan answer, 1)
	cl, err := c.Start(ctx, msg, long, func(r *api.Reply, err error) { got <- answer{r, err} })
	if err != nil {
		return nil, err
	}
	select {
	case a := <-got:
		return a.reply, a.err
	case <-ctx.Done():
		if c.Abandon(cl) {
			// A timeout gets further details, unless it already names the lack of room.
			if err := cl.abandonError(ctx); cl.noRoom != nil || !errors.Is(err, ErrTimeout) {
				return nil, err
			}
			return nil, c.withLastError(fmt.Errorf("%w while waiting for %s", ContextError(ctx), awaitedAnswer(msg)))
		}
		a := <-got
		return a.reply, a.err
	}
}

// DoAll makes many short calls and waits for all answers. Submissions to the same namespace keep
// their order. The callback gets every successful answer, one at a time, on any goroutine. The
// error is a *CallError for the first failed call.
func (c *Conn) DoAll(ctx context.Context, calls []*api.Call, each func(i int, r *api.Reply)) error {
	if shareNamespace(calls) {
		return c.doInOrder(ctx, calls, each)
	}
	return firstError(c.doAtOnce(ctx, calls, each), len(calls))
}

// doAtOnce is DoAll for calls that can take effect in any order. It returns the error or nil for
// each call, up to the first one that it cannot start.
func (c *Conn) doAtOnce(ctx context.Context, calls []*api.Call, each func(i int, r *api.Reply)) []error {
	var mu sync.Mutex
	var left sync.WaitGroup
	failed := make([]error, len(calls))
	started := make([]*Call, 0, len(calls))
	for i, msg := range calls {
		left.Add(1)
		cl, err := c.Start(ctx, msg, false, func(r *api.Reply, err error) {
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
			if c.Abandon(cl) {
				failed[i] = cl.abandonError(ctx)
				left.Done()
			}
		}
		<-ended
	}
	return failed[:min(len(started)+1, len(calls))]
}

// firstError returns a *CallError for the first error in the list, or nil.
func firstError(failed []error, calls int) error {
	for i, err := range failed {
		if err != nil {
			return &CallError{Index: i, Calls: calls, Err: err}
		}
	}
	return nil
}

// Start queues a call. A goroutine of the connection calls done once with the result; done must not
// block. long is as for Do. Start itself waits only while the pending calls have reached
// maxPending.
func (c *Conn) Start(ctx context.Context, msg *api.Call, long bool, done func(*api.Reply, error)) (*Call, error) {
	c.addDefaultEngine(msg)
	size := proto.Size(msg)
	if size > MaxCall {
		return nil, fmt.Errorf("%w: the request has %d bytes, the limit is %d", ErrLimit, size, MaxCall)
	}
	cl := &Call{msg: msg, size: size, weight: int64(size + callOverhead), long: long, done: done, started: time.Now()}
	cl.deadline, _ = ctx.Deadline()
	cl.waitForRoom(cl.started)
	if !c.pendingCredit.TryAcquire(cl.weight) {
		if err := c.pendingCredit.Acquire(ctx, cl.weight); err != nil {
			return nil, ContextError(ctx)
		}
	}
	if ctx.Err() != nil {
		c.pendingCredit.Release(cl.weight)
		return nil, ContextError(ctx)
	}
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		c.pendingCredit.Release(cl.weight)
		return nil, ErrClosed
	}
	if refusal := c.refusal; refusal != nil && c.holdsBack(cl) {
		c.mu.Unlock()
		c.pendingCredit.Release(cl.weight)
		return nil, refusal
	}
	c.addCall(cl)
	c.mu.Unlock()
	return cl, nil
}

// submissionIn returns the task of a call that submits a task, a schedule or a step, or nil.
func submissionIn(msg *api.Call) *api.Submit {
	return cmp.Or(msg.GetSubmit(), msg.GetPutSchedule().GetSchedule().GetTask(), msg.GetOpenStep().GetTask())
}

// RoomRound is how long a node may keep a submission that waits for room, because its queue or the
// farm is full. Then the client repeats it. So it is also the longest time for which a farm can
// still accept a submission that the client has abandoned.
const RoomRound = 10 * time.Second

// waitForRoom tells the node how long it may keep a submission that waits for room. That time ends
// before the deadline of the caller's context, so that the client learns the reason of the wait in
// time. Other calls stay unchanged.
func (cl *Call) waitForRoom(now time.Time) {
	s := cl.msg.GetSubmit()
	if s.GetRoomWait() == 0 {
		return
	}
	round := RoomRound
	if !cl.deadline.IsZero() {
		round = min(round, max(cl.deadline.Sub(now)*9/10, time.Millisecond))
	}
	s.RoomWait, s.RoomWaited = int64(round), int64(now.Sub(cl.started))
	cl.long = true
}

// abandonError returns the error of a call whose context has ended.
func (cl *Call) abandonError(ctx context.Context) error {
	if cl.noRoom == nil {
		return ContextError(ctx)
	}
	return fmt.Errorf("%w: %w", ContextError(ctx), cl.noRoom)
}

// addCall makes a new call pending, and enqueues it unless it is held back until the farm's feature
// level is known. The caller must hold mu.
func (c *Conn) addCall(cl *Call) {
	c.seq++
	cl.msg.Seq, cl.msg.LargeResults = c.seq, true
	c.pending[c.seq] = cl
	if c.dormant { // checkTimeouts sleeps while no call of the user is pending
		c.dormant = false
		select {
		case c.active <- struct{}{}:
		default:
		}
	}
	if !c.holdsBack(cl) {
		c.enqueue(cl)
	}
}

// enqueue appends a pending call to the queue. The caller must hold mu.
func (c *Conn) enqueue(cl *Call) {
	if cl.size > largeCall {
		c.largeSeq = c.seq
	}
	cl.queued = true
	c.queue = append(c.queue, cl)
	c.wakeWriter()
}

func (c *Conn) wakeWriter() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// removePending removes a pending call and reports whether it was still pending. So exactly one
// goroutine ends the call. The caller must hold mu.
func (c *Conn) removePending(cl *Call) bool {
	if c.pending[cl.msg.Seq] != cl {
		return false
	}
	delete(c.pending, cl.msg.Seq)
	c.pendingCredit.Release(cl.weight)
	return true
}

// removeAllPending removes and returns the pending calls for which fn returns true. The caller must
// hold mu.
func (c *Conn) removeAllPending(fn func(*Call) bool) []*Call {
	var out []*Call
	for _, cl := range c.pending {
		if fn(cl) && c.removePending(cl) {
			out = append(out, cl)
		}
	}
	return out
}

// Abandon removes a call for which nobody waits any longer. It returns false if the call has
// already ended.
func (c *Conn) Abandon(cl *Call) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.removePending(cl) {
		return false
	}
	// A read that has reached the node would keep a slot of a worker.
	if cl.msg.GetReadObject() != nil && !cl.sent.IsZero() {
		c.abandoned = append(c.abandoned, cl.msg.Seq)
		c.wakeWriter()
	}
	// While no node is reachable, nothing empties the queue. Limit the number of abandoned calls in
	// it.
	if len(c.queue) > 2*len(c.pending)+maxBatchCalls {
		c.queue = slices.DeleteFunc(c.queue, func(q *Call) bool { return c.pending[q.msg.Seq] != q })
	}
	return true
}

// awaitedAnswer returns a description of the answer to a call, for errors.
func awaitedAnswer(c *api.Call) string {
	switch op := c.Op.(type) {
	case *api.Call_Wait:
		return "the end of task " + op.Wait.GetId()
	case *api.Call_Submit:
		if op.Submit.GetWait() {
			return "the end of task " + op.Submit.GetId()
		}
		return "the submission of task " + op.Submit.GetId()
	case *api.Call_GetJob:
		if op.GetJob.GetWait() {
			return "the end of job " + op.GetJob.GetId()
		}
	}
	name := strings.TrimPrefix(fmt.Sprintf("%T", c.Op), "*api.Call_")
	return "the farm's answer to " + name
}
