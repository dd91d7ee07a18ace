package tasks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"farm/internal/agent"
	"farm/internal/agent/attempts"
	"farm/internal/base/net/traceparent"
	"farm/internal/work/kinds"
	"farm/tasks/internal/timeskip"
)

// Times and limits of a worker with handlers.
const (
	// maxSlotWait is how long an attempt waits for a slot before the worker returns it.
	maxSlotWait = 100 * time.Millisecond
	// expirySlack is how much earlier than the worker the farm can notice the deadline of a task.
	// The worker counts the time from the arrival of the attempt.
	expirySlack = time.Second
	// A lease is the time for which the farm waits for a silent worker. awayLeases is the number of
	// leases after which a worker without a leader considers its attempts lost. An election and a
	// new connection can take one lease.
	awayLeases = 2
)

// runner runs the handlers of a worker. The agent keeps the connection to the leader, and decides
// which attempts start. The runner is its executor: it calls each handler on a goroutine, ends its
// context when necessary, and reports the outcome.
type runner struct {
	id          timeskip.ID
	agent       *agent.Agent
	handlers    map[string]*handler
	options     WorkerOptions
	log         *slog.Logger
	baseContext context.Context // parent of all handler contexts
	client      *Client         // client on which Serve was called
	warnings    *slog.Logger    // like log, but never silent

	// The agent's lock guards the fields below and everything to which they refer.
	routines      []*routine // all goroutines for handlers, at most Slots
	idleRoutines  []*routine // idle ones among them; the last one works first
	askingRoutine *routine   // the one that is in handlerEnded, if any; it works before the idle ones
	closed        bool       // goroutines end as soon as they are idle
	// lastFailures has the contexts of the calls that startLastFailure has begun.
	lastFailures []context.Context
}

// assignment is an attempt for which a handler was called.
type assignment struct {
	*attempts.Attempt
	runner      *runner
	routine     *routine // goroutine that runs the handler; nil after that
	ctx         *handlerContext
	cause       error // reason why the worker ended the context; nil if it has not
	handler     *handler
	input       json.RawMessage
	lacksInput  bool            // the results of earlier jobs have not become its input, so the handler has not run
	public      *Attempt        // the attempt as the handler sees it
	interrupted time.Time       // when the worker ended the context; zero if it has not
	seenIdle    bool            // a test has seen that the handler only waits, see mayCompute
	expires     bool            // the deadline of the task comes before the timeout of the attempt
	detached    bool            // the worker has stopped waiting, but the handler still runs
	release     func()          // frees the resources of a detached handler
	final       *settledFailure // nil unless the task fails for good
}

// Cancel implements agent.Execution.
func (a *assignment) Cancel() { a.runner.interrupt(a, ErrCancelled) }

// Discard implements agent.Execution.
func (a *assignment) Discard() {
	cause := ErrLost
	// The farm withdraws an attempt at the deadline of its task, slightly before this worker
	// notices that deadline.
	if a.expires && a.routine != nil && time.Until(a.routine.deadline) < expirySlack {
		cause = errExpired
	}
	a.runner.interrupt(a, cause)
}

// elapsed returns the time since the start of the attempt.
func (a *assignment) elapsed() time.Duration {
	return time.Since(a.Started) + time.Duration(a.public.live.skipped.Load())
}

// silence returns the time since the handler's last sign of life.
func (a *assignment) silence(now time.Time) time.Duration {
	return time.Duration(now.UnixNano() - a.public.live.lastBeat.Load())
}

// newRunner returns a runner with its agent, which is ready to run. config has the settings of the
// connection.
func newRunner(base context.Context, m *Mux, o WorkerOptions, config agent.Config) *runner {
	r := &runner{handlers: m.wrappedHandlers(), options: o, log: o.Logger.With("worker", o.Name), baseContext: base}
	r.warnings = r.log
	config.ID = o.Name
	config.Incarnation = uint64(time.Now().UnixNano())
	config.Log = r.log
	config.Slots, config.Offers = o.Slots, o.offer()
	config.Patience, config.DrainTimeout = o.Patience, o.DrainTimeout
	config.AwayLeases = awayLeases
	config.ReturnAfter = maxSlotWait
	config.Grace = o.Grace + time.Second // detach ends each attempt after o.Grace
	config.LogAbsence = true
	// The worker can fetch the results of earlier jobs in a pipeline.
	config.Has = kinds.WithLevel(kinds.WithLevel(kinds.LabelCapabilities(o.Labels), kinds.ProductsLevel), kinds.BlocksLevel)
	r.id = timeskip.ID{Name: config.ID, Incarnation: config.Incarnation}
	r.agent = agent.New(config)
	r.agent.Add(r)
	return r
}

// Kind implements agent.Executor.
func (r *runner) Kind() kinds.Name { return kinds.Handler }

// Capabilities implements agent.Executor.
func (r *runner) Capabilities() (list []string) {
	for name := range r.handlers {
		list = append(list, kinds.HandlerPrefix+name)
	}
	return list
}

// Prepare implements agent.Executor.
func (r *runner) Prepare(a *attempts.Attempt) agent.Execution {
	return &assignment{Attempt: a, runner: r, routine: r.takeRoutine()}
}

// Start implements agent.Execution. It passes the attempt to the goroutine that calls its handler.
func (a *assignment) Start(*attempts.Attempt) {
	r := a.runner
	a.public = newAttempt(a, r.client, r.agent)
	a.handler = r.handlers[a.public.Handler]
	if a.handler == nil {
		a.handler = unknownHandler
	}
	a.input, a.lacksInput = a.Work.GetInput(), len(a.Assign.Feeds) > 0
	timeout := time.Duration(a.Assign.Timeout)
	if timeout <= 0 {
		timeout = r.options.Timeout
	}
	deadline := a.Started.Add(timeout)
	// Left is the time until the task's deadline, if it has one.
	if left := time.Duration(a.Assign.Left); left > 0 && a.Arrived.Add(left).Before(deadline) {
		deadline, a.expires = a.Arrived.Add(left), true
	}
	a.ctx = &handlerContext{attempt: a.public, deadline: deadline, parent: expiringParent{values: traceparent.Into(r.baseContext, a.Assign.Trace)}}
	a.routine.begin(a, deadline)
	if a.routine != r.askingRoutine { // otherwise handlerEnded returns the attempt to its goroutine
		a.routine.next <- a
	}
}

// unknownHandler replaces a handler that the worker does not have. The farm assigns no such task,
// so this is only a safeguard.
var unknownHandler = &handler{call: func(ctx context.Context, _ json.RawMessage) (json.RawMessage, error) {
	return nil, DoNotRetry(fmt.Errorf("%w: this worker has no handler %q", ErrNotFound, FromContext(ctx).Handler))
}}

// interrupt ends the context of an attempt. If its handler does not return within Grace, the worker
// stops waiting for it. Only the first call has an effect. The caller must hold the lock.
func (r *runner) interrupt(a *assignment, cause error) {
	if a.routine == nil || a.cause != nil {
		return
	}
	a.cause, a.interrupted = cause, time.Now()
	a.seenIdle = false
	a.ctx.end(cause)
	a.routine.wakeAt(a.interrupted.Add(r.options.Grace))
}

// detach ends an attempt whose handler has not returned in time. The handler still occupies its
// slot and its resources. The caller must hold the lock.
func (r *runner) detach(a *assignment) {
	a.detached = true
	a.release = r.agent.Retain(a.Attempt) // keeps the attempt's resources booked
	r.log.Warn("a handler has not returned in time; it occupies its slot until it returns", "task", a.Task, "attempt", a.Number, "handler", a.public.Handler, "cause", a.cause)
	// The handler may never return, so the function from OnLastFailure cannot wait for it.
	isLastFailure := a.public.Last && a.final == nil && !a.isWithdrawn() && !errors.Is(a.cause, errExpired)
	r.finish(a, outcome{err: a.cause, abandonedAfter: r.options.Grace})
	if isLastFailure && a.hasLastFailure() {
		r.startLastFailure(a)
	}
	r.agent.Withhold(1) // one slot less for new attempts
	r.agent.Dispatch()
}

// handlerEnded processes the outcome of a handler. It returns the next attempt for the goroutine,
// or nil if the goroutine is idle.
func (r *runner) handlerEnded(rt *routine, a *assignment, out outcome) (next *assignment) {
	r.agent.Lock()
	defer r.agent.Unlock()
	a.ctx.end(context.Canceled)
	rt.attempt, a.routine = nil, nil
	a.ctx, a.input = nil, nil
	if a.detached {
		r.log.Info("a late handler has returned; its slot is free", "task", a.Task, "attempt", a.Number)
		a.release()
		r.agent.Withhold(-1) // gives back the slot that detach has withheld
	} else {
		r.finish(a, out)
	}
	// If Dispatch starts another attempt, takeRoutine gives it to this goroutine.
	r.askingRoutine = rt
	r.agent.Dispatch()
	r.askingRoutine = nil
	if rt.attempt == nil {
		r.makeIdle(rt)
	}
	return rt.attempt
}

// finish reports the end of an attempt, or returns it to the farm. The caller must hold the lock.
func (r *runner) finish(a *assignment, out outcome) {
	a.public.live.end()
	switch {
	case a.State != attempts.Running: // the farm expects no report
		r.agent.Finish(a.Attempt, attempts.Report{})
	case a.final != nil: // report the failure that OnLastFailure has got, whatever has happened since
		settled := *a
		settled.cause = a.final.cause
		r.agent.Finish(a.Attempt, attempts.Report{Complete: a.final.report(&settled)})
	case out.err != nil && (errors.Is(a.cause, ErrDraining) || errors.Is(a.cause, ErrLost)):
		// Another worker repeats the attempt, which uses none of the task's retries.
		r.agent.Return(a.Attempt)
	default:
		r.agent.Finish(a.Attempt, attempts.Report{Complete: out.report(a)})
	}
}

// Tick implements agent.Service. It sends progress, and looks for stuck handlers and idle
// goroutines.
func (r *runner) Tick(now time.Time) {
	r.agent.Lock()
	defer r.agent.Unlock()
	for _, rt := range r.routines {
		a := rt.attempt
		if a == nil || a.State != attempts.Running {
			continue
		}
		if p := a.public.live.takeProgress(); p != nil {
			r.agent.Progress(p)
		}
		r.checkSilence(a, now)
	}
	r.endIdleRoutines(now)
}

// checkSilence interrupts a handler that has been silent for too long. The caller must hold the
// lock.
func (r *runner) checkSilence(a *assignment, now time.Time) {
	if limit := a.handler.maxSilence; limit > 0 && a.silence(now) > limit {
		r.interrupt(a, ErrStuck)
	}
}

// Interrupt implements agent.Interrupter. It ends the contexts of all handlers, except those for
// which the farm still waits. At the end of a drain there is no exception.
func (r *runner) Interrupt(why agent.Reason) {
	cause := ErrLost
	if why == agent.DrainOver {
		cause = ErrDraining
		if running := r.agent.Stats().Running; running > 0 {
			r.warnings.Warn("this worker ends, and interrupts its running handlers", "running", running)
		}
	}
	for _, rt := range r.routines {
		a := rt.attempt
		if a == nil || a.State != attempts.Running {
			continue
		}
		if why == agent.DrainOver || !r.agent.Awaited(a.Attempt) {
			r.interrupt(a, cause)
		}
	}
}
