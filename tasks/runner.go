package tasks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"farm/api"
	"farm/internal/attempts"
	"farm/internal/kinds"
	"farm/internal/label"
	"farm/internal/leaderstream"
	"farm/internal/traceparent"
)

// Times and limits of a worker with handlers.
const (
	// maxSlotWait is how long an attempt waits for a slot before the worker returns it.
	maxSlotWait = 100 * time.Millisecond
	// tickInterval is the interval at which the worker sends progress and checks its timeouts.
	tickInterval = 50 * time.Millisecond
	// settleTimeout is how long Serve waits at its end for the leader's answers to reports, and
	// lastWordsTimeout how long it waits until the last messages are sent.
	settleTimeout    = time.Second
	lastWordsTimeout = time.Second
	// expiryGrace is how long a worker waits after a task's deadline for the farm to stop the task.
	// The farm's clock decides, and only the farm can name the deadline as the reason.
	expiryGrace = time.Second
	// awayLeases is the number of leases after which a worker without a leader considers its
	// attempts lost. An election and a new connection can take one lease.
	awayLeases = 2
)

// runner is a worker with handlers: its attempts and their reports.
type runner struct {
	handlers     map[string]*handler
	options      WorkerOptions
	log          *slog.Logger
	capabilities []string
	incarnation  uint64          // incarnation of the worker
	baseContext  context.Context // parent of all handler contexts
	client       *Client         // client on which Serve was called
	out          *leaderstream.Outbox
	connection   *leaderstream.Connection
	changed      chan struct{} // holds a token if something has changed while the worker drains

	mu            sync.Mutex // guards the fields below and everything to which they refer
	tracker       *attempts.Tracker
	executors     []*executor // all goroutines for handlers, at most Slots
	idleExecutors []*executor // idle ones among them; the last one works first
	closed        bool        // goroutines end as soon as they are idle
	running       int         // number of running handlers whose attempts have not ended
	detached      int         // number of running handlers whose attempts have ended
	resized       bool
	attached      bool
	awaySince     time.Time // when the worker lost the leader; zero while it has one
	lease         time.Duration
}

// assignment is an attempt for which a handler was called.
type assignment struct {
	*attempts.Attempt
	runner     *runner
	executor   *executor // goroutine that runs the handler; nil after that
	ctx        context.Context
	cancel     context.CancelCauseFunc
	cause      error // reason why the worker ended the context; nil if it has not
	handler    *handler
	input      json.RawMessage
	visible    *Attempt        // the attempt as the handler sees it
	graceTimer *time.Timer     // calls detach; nil until the context has ended
	detached   bool            // the worker has stopped waiting, but the handler still runs
	final      *settledFailure // nil unless the task fails for good
}

// Cancel implements attempts.Execution.
func (a *assignment) Cancel() { a.runner.interrupt(a, ErrCancelled) }

// Discard implements attempts.Execution.
func (a *assignment) Discard() { a.runner.interrupt(a, ErrLost) }

func newRunner(base context.Context, m *Mux, o WorkerOptions) *runner {
	r := &runner{handlers: m.wrapped(), options: o, log: o.Logger.With("worker", o.Name), incarnation: uint64(time.Now().UnixNano()), baseContext: base,
		out: leaderstream.NewOutbox(), changed: make(chan struct{}, 1), awaySince: time.Now()}
	r.tracker = attempts.New(r.out, o.Slots)
	for name := range r.handlers {
		r.capabilities = append(r.capabilities, kinds.HandlerPrefix+name)
	}
	r.capabilities = append(r.capabilities, label.Capabilities(o.Labels)...)
	slices.Sort(r.capabilities)
	return r
}

// ---- the stream to the leader ----

// Connected implements leaderstream.Endpoint.
func (r *runner) Connected(context.CancelFunc) *api.Hello {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.attached = true
	r.out.BeginHello()
	h := &api.Hello{Worker: r.options.Name, Incarnation: r.incarnation, Slots: uint32(r.options.Slots), Has: r.capabilities, Echo: true}
	r.tracker.FillHello(h)
	return h
}

// Disconnected implements leaderstream.Endpoint.
func (r *runner) Disconnected() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.attached = false
	if r.awaySince.IsZero() {
		r.awaySince = time.Now()
	}
	r.out.Close()
	r.wakeWaiter()
}

// Handle implements leaderstream.Endpoint.
func (r *runner) Handle(m *api.ToWorker) (ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	ok = true
	now := time.Now()
	for _, i := range m.Instructions {
		if w := i.GetWelcome(); w != nil {
			r.lease = time.Duration(w.Lease)
			r.resendMessages()
		} else if !r.tracker.Handle(i, now) {
			ok = false
		}
	}
	r.dispatch()
	r.wakeWaiter()
	return ok
}

// resendMessages repeats all messages that the previous stream may have lost. The caller must hold
// mu.
func (r *runner) resendMessages() {
	r.awaySince = time.Time{}
	r.out.Open()
	r.tracker.Resume()
	if r.resized {
		r.sendSlots()
	}
	if r.tracker.Draining {
		r.sendDraining()
	}
}

func (r *runner) sendSlots() {
	n := uint32(max(r.options.Slots-r.detached, 0))
	r.resized = true
	r.out.Add(func(m *api.FromWorker) { m.Resize = &api.Slots{Slots: n} })
}

func (r *runner) sendDraining() {
	r.out.Add(func(m *api.FromWorker) { m.Draining = true })
}

// ---- running attempts ----

// dispatch starts attempts while there are slots. The caller must hold mu.
func (r *runner) dispatch() {
	for a := r.next(); a != nil; a = r.next() {
		e := r.freeExecutor()
		e.next <- r.start(e, a)
	}
}

// next returns the next attempt to start. It returns nil if there is none, or no slot for it. The
// caller must hold mu.
func (r *runner) next() *attempts.Attempt {
	if r.running+r.detached >= r.options.Slots {
		return nil
	}
	return r.tracker.Next()
}

// start prepares an attempt for the call of its handler. The caller must hold mu.
func (r *runner) start(e *executor, next *attempts.Attempt) *assignment {
	a := &assignment{Attempt: next, runner: r, executor: e}
	r.tracker.Start(next, a, time.Now())
	r.running++
	a.visible = newAttempt(a, r.client, r.out)
	if a.handler = r.handlers[a.visible.Handler]; a.handler == nil {
		a.handler = unknownHandler
	}
	a.input = a.Work.GetInput()
	var ctx context.Context
	ctx, a.cancel = context.WithCancelCause(traceparent.Into(r.baseContext, a.Assign.Trace))
	timeout := time.Duration(a.Assign.Timeout)
	if timeout <= 0 {
		timeout = r.options.Timeout
	}
	deadline := a.Started.Add(timeout)
	if left := time.Duration(a.Assign.Left); left > 0 && a.Arrived.Add(left).Before(deadline) {
		deadline = a.Arrived.Add(left)
		timeout = deadline.Add(expiryGrace).Sub(a.Started)
	}
	a.ctx = &handlerContext{ctx, a.visible, deadline}
	e.begin(a, timeout)
	return a
}

// unknownHandler replaces a handler that the worker does not have. The farm assigns no such task,
// so this is only a safeguard.
var unknownHandler = &handler{call: func(ctx context.Context, _ json.RawMessage) (json.RawMessage, error) {
	return nil, DoNotRetry(fmt.Errorf("%w: this worker has no handler %q", ErrNotFound, FromContext(ctx).Handler))
}}

// interrupt ends the context of an attempt. If its handler does not return within Grace, the worker
// stops waiting for it. Only the first call has an effect. The caller must hold mu.
func (r *runner) interrupt(a *assignment, why error) {
	if a.executor == nil || a.cause != nil {
		return
	}
	a.cause = why
	a.cancel(why)
	a.graceTimer = time.AfterFunc(r.options.Grace, func() { r.detach(a) })
}

// detach ends an attempt whose handler has not returned in time. The handler still occupies its
// slot.
func (r *runner) detach(a *assignment) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if a.executor == nil || a.detached {
		return
	}
	a.detached = true
	r.running--
	r.detached++
	r.log.Warn("a handler has not returned in time; it occupies its slot until it returns", "task", a.Task, "attempt", a.Number, "handler", a.visible.Handler, "cause", a.cause)
	r.finish(a, outcome{err: a.cause, waited: r.options.Grace})
	r.sendSlots()
	r.dispatch()
	r.wakeWaiter()
}

// handlerEnded processes the outcome of a handler. It returns the next attempt for the goroutine,
// or nil if the goroutine is idle.
func (r *runner) handlerEnded(e *executor, a *assignment, out outcome) (next *assignment) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e.attempt, a.executor, a.ctx, a.input = nil, nil, nil, nil
	if a.graceTimer != nil {
		a.graceTimer.Stop()
	}
	a.cancel(nil)
	if a.detached {
		r.detached--
		r.log.Info("a late handler has returned; its slot is free", "task", a.Task, "attempt", a.Number)
		r.sendSlots()
	} else {
		r.running--
		r.finish(a, out)
	}
	if waiting := r.next(); waiting != nil {
		next = r.start(e, waiting)
	} else {
		r.release(e)
	}
	r.wakeWaiter()
	return next
}

// finish reports the end of an attempt, or returns it to the farm. The caller must hold mu.
func (r *runner) finish(a *assignment, out outcome) {
	switch {
	case a.State != attempts.Running: // the farm expects no report
	case a.final != nil:
		settled := *a
		settled.cause = a.final.cause
		r.tracker.Finish(a.Attempt, attempts.Report{Complete: a.final.report(&settled)}, time.Now())
	case out.err != nil && (errors.Is(a.cause, ErrDraining) || errors.Is(a.cause, ErrLost)):
		r.tracker.Return(a.Attempt)
	default:
		r.tracker.Finish(a.Attempt, attempts.Report{Complete: out.report(a)}, time.Now())
	}
}

// ---- timeouts ----

// tick calls checkTimeouts at regular intervals.
func (r *runner) tick(ctx context.Context) {
	t := time.NewTicker(tickInterval)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
		r.checkTimeouts(time.Now())
	}
}

func (r *runner) checkTimeouts(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.awaySince.IsZero() && r.lease > 0 && now.Sub(r.awaySince) > awayLeases*r.lease {
		r.endAllLocked(ErrLost)
	}
	for _, e := range r.executors {
		a := e.attempt
		if a == nil || a.State != attempts.Running {
			continue
		}
		if p := a.visible.live.takeProgress(); p != nil {
			r.out.Progress(p)
		}
		if d := a.handler.maxSilence; d > 0 && now.UnixNano()-a.visible.live.lastBeat.Load() > int64(d) {
			r.interrupt(a, ErrStuck)
		}
	}
	r.endIdleExecutors(now)
	if r.running+r.detached >= r.options.Slots {
		r.tracker.ReturnWaiting(now.Add(-maxSlotWait))
	}
}

// abort ends all attempts at once, because the worker has no connection to the farm any more.
func (r *runner) abort() {
	r.mu.Lock()
	r.tracker.Draining = true
	r.endAllLocked(ErrLost)
	r.mu.Unlock()
	r.waitUntil(r.options.Grace+time.Second, func() bool { return r.running == 0 })
}

// endAll ends all attempts: waiting ones are returned to the farm, and the contexts of running ones
// end with the cause why.
func (r *runner) endAll(why error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.endAllLocked(why)
}

func (r *runner) endAllLocked(why error) {
	r.tracker.ReturnWaiting(time.Time{})
	for _, e := range r.executors {
		if a := e.attempt; a != nil && a.State == attempts.Running {
			r.interrupt(a, why)
		}
	}
}

// drain waits until the attempts have ended, and returns the number of handlers that have not
// returned.
func (r *runner) drain() int {
	r.mu.Lock()
	r.tracker.Draining = true
	r.sendDraining()
	r.tracker.ReturnWaiting(time.Time{})
	r.mu.Unlock()
	idle := func() bool { return r.running == 0 }
	if !r.waitUntil(r.options.DrainTimeout, idle) {
		r.endAll(ErrDraining)
		r.waitUntil(r.options.Grace+time.Second, idle)
	}
	r.waitUntil(settleTimeout, func() bool { return r.tracker.Count(attempts.Reported) == 0 || !r.attached })
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.running + r.detached
}

// waitUntil waits until done returns true, and reports whether that happened within timeout. It
// holds mu while it calls done.
func (r *runner) waitUntil(timeout time.Duration, done func() bool) bool {
	limit := time.NewTimer(timeout)
	defer limit.Stop()
	for {
		r.mu.Lock()
		ok := done()
		r.mu.Unlock()
		if ok {
			return true
		}
		select {
		case <-r.changed:
		case <-limit.C:
			return false
		}
	}
}

// wakeWaiter wakes waitUntil. The caller must hold mu.
func (r *runner) wakeWaiter() {
	if !r.tracker.Draining {
		return
	}
	select {
	case r.changed <- struct{}{}:
	default:
	}
}
