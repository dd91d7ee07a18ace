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

// The values for the parameter long of Do and Start.
const (
	ShortCall = false // the answer waits for no task, so the whole call has a timeout
	LongCall  = true  // the answer can take as long as a task runs
)

// Call is a request that has no answer yet. Start makes it pending and queues it, and the session
// sends it. Whoever removes it from Conn.pending calls done, unless the call is abandoned.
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
	tries        int       // number of answers that a node cannot serve the call
	deadline     time.Time // for a submission that waits for room: the caller's deadline, or zero
	noRoom       error     // for a submission that waits for room: the reason of the refusal; nil until a node has sent it
}

// Do makes a call and waits for its answer. If the reply contains an error, Do returns that error.
// If long is true, the answer can take as long as a task runs, and only the time without a usable
// node counts for the timeout.
func (c *Conn) Do(ctx context.Context, msg *api.Call, long bool) (*api.Reply, error) {
	// An urgent call can bypass a congested stream, and then already has its answer.
	if r := c.overtake(ctx, msg); r != nil {
		return r, nil
	}
	type answer struct {
		reply *api.Reply
		err   error
	}
	answered := make(chan answer, 1)
	call, err := c.Start(ctx, msg, long, func(r *api.Reply, err error) { answered <- answer{r, err} })
	if err != nil {
		return nil, err
	}
	select {
	case a := <-answered:
		return a.reply, a.err
	case <-ctx.Done():
		if !c.Abandon(call) { // the call has ended meanwhile
			a := <-answered
			return a.reply, a.err
		}
		// A timeout gets further details, unless it already names the lack of room.
		if err := call.abandonError(ctx); call.noRoom != nil || !errors.Is(err, ErrTimeout) {
			return nil, err
		}
		return nil, c.withLastError(fmt.Errorf("%w while waiting for %s", ContextError(ctx), awaitedAnswer(msg)))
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
// each call, up to and including the first one that it cannot start.
func (c *Conn) doAtOnce(ctx context.Context, calls []*api.Call, each func(i int, r *api.Reply)) []error {
	var mu sync.Mutex
	var unanswered sync.WaitGroup
	errs := make([]error, len(calls))
	started := make([]*Call, 0, len(calls))
	for i, msg := range calls {
		unanswered.Add(1)
		call, err := c.Start(ctx, msg, ShortCall, func(r *api.Reply, err error) {
			defer unanswered.Done()
			mu.Lock()
			defer mu.Unlock()
			errs[i] = err
			if err == nil {
				each(i, r)
			}
		})
		if err != nil {
			errs[i] = err
			unanswered.Done()
			break
		}
		started = append(started, call)
	}
	ended := make(chan struct{})
	go func() {
		unanswered.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-ctx.Done():
		for i, call := range started {
			if c.Abandon(call) {
				errs[i] = call.abandonError(ctx)
				unanswered.Done()
			}
		}
		<-ended
	}
	return errs[:min(len(started)+1, len(calls))]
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
	call := &Call{msg: msg, size: size, weight: int64(size + callOverhead), long: long, done: done, started: time.Now()}
	call.deadline, _ = ctx.Deadline()
	call.setRoomWait(call.started)
	if !c.pendingCredit.TryAcquire(call.weight) {
		if err := c.pendingCredit.Acquire(ctx, call.weight); err != nil {
			return nil, ContextError(ctx)
		}
	}
	if ctx.Err() != nil {
		c.pendingCredit.Release(call.weight)
		return nil, ContextError(ctx)
	}
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		c.pendingCredit.Release(call.weight)
		return nil, ErrClosed
	}
	if refusal := c.levelErr; refusal != nil && c.holdsBack(call) {
		c.mu.Unlock()
		c.pendingCredit.Release(call.weight)
		return nil, refusal
	}
	c.addCall(call)
	c.mu.Unlock()
	return call, nil
}

// submissionIn returns the task of a call that submits a task, a schedule or a step, or nil.
func submissionIn(msg *api.Call) *api.Submit {
	return cmp.Or(msg.GetSubmit(), msg.GetPutSchedule().GetSchedule().GetTask(), msg.GetOpenStep().GetTask())
}

// RoomRound is how long a node may keep a submission that waits for room, because its queue or the
// farm is full. Then the client repeats it. So it is also the longest time for which a farm can
// still accept a submission that the client has abandoned.
const RoomRound = 10 * time.Second

// setRoomWait tells the node how long it may keep a submission that waits for room. That time ends
// before the deadline of the caller's context, so that the client learns the reason of the wait in
// time. Other calls stay unchanged.
func (cl *Call) setRoomWait(now time.Time) {
	s := cl.msg.GetSubmit()
	if s.GetRoomWait() == 0 {
		return
	}
	round := RoomRound
	if !cl.deadline.IsZero() {
		round = min(round, max(cl.deadline.Sub(now)*9/10, time.Millisecond))
	}
	s.RoomWait = int64(round)
	s.RoomWaited = int64(now.Sub(cl.started))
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
func (c *Conn) addCall(call *Call) {
	c.seq++
	call.msg.Seq = c.seq
	call.msg.LargeResults = true // for nodes of release 0.12
	c.pending[c.seq] = call
	if c.timeoutsAsleep { // checkTimeouts sleeps while no call of the user is pending
		c.timeoutsAsleep = false
		select {
		case c.wakeTimeouts <- struct{}{}:
		default:
		}
	}
	if !c.holdsBack(call) {
		c.enqueue(call)
	}
}

// enqueue appends a pending call to the queue. The caller must hold mu.
func (c *Conn) enqueue(call *Call) {
	if call.size > largeCall {
		c.largeSeq = c.seq
	}
	call.queued = true
	c.queue = append(c.queue, call)
	c.wakeWriter()
}

func (c *Conn) wakeWriter() {
	select {
	case c.queueGrew <- struct{}{}:
	default:
	}
}

// isPending reports whether a call still waits for its answer. The caller must hold mu.
func (c *Conn) isPending(call *Call) bool { return c.pending[call.msg.Seq] == call }

// removePending removes a pending call and reports whether it was still pending. So exactly one
// goroutine ends the call. The caller must hold mu.
func (c *Conn) removePending(call *Call) bool {
	if !c.isPending(call) {
		return false
	}
	delete(c.pending, call.msg.Seq)
	c.pendingCredit.Release(call.weight)
	return true
}

// removeAllPending removes and returns the pending calls for which matches returns true. The caller
// must hold mu.
func (c *Conn) removeAllPending(matches func(*Call) bool) []*Call {
	var removed []*Call
	for _, call := range c.pending {
		if matches(call) && c.removePending(call) {
			removed = append(removed, call)
		}
	}
	return removed
}

// Abandon removes a call for which nobody waits any longer. It returns false if the call has
// already ended.
func (c *Conn) Abandon(call *Call) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.removePending(call) {
		return false
	}
	// A read that has reached the node would keep a slot of a worker, so tell the node.
	if call.msg.GetReadObject() != nil && !call.sent.IsZero() {
		c.abandoned = append(c.abandoned, call.msg.Seq)
		c.wakeWriter()
	}
	// While no node is reachable, nothing empties the queue. Limit the number of abandoned calls in
	// it.
	if len(c.queue) > 2*len(c.pending)+maxBatchCalls {
		c.queue = slices.DeleteFunc(c.queue, func(q *Call) bool { return !c.isPending(q) })
	}
	return true
}

// awaitedAnswer returns a description of the answer to a call, for errors.
func awaitedAnswer(msg *api.Call) string {
	switch op := msg.Op.(type) {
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
	name := strings.TrimPrefix(fmt.Sprintf("%T", msg.Op), "*api.Call_")
	return "the farm's answer to " + name
}
