package tasks

import (
	"context"
	"errors"
	"slices"
	"time"

	"farm/api"
	"farm/internal/attempts"
)

// executorIdleTime is how long an idle goroutine is kept.
const executorIdleTime = time.Second

// executor is a goroutine that calls one handler after the other, so that its stack need not grow
// again for each attempt. A worker has at most as many as it has slots.
type executor struct {
	next  chan *assignment // receives the next attempt; closed when the goroutine must end
	timer *time.Timer      // calls timeOut when the attempt's time is over

	// The runner's mu guards the fields below.
	attempt   *assignment // current attempt; nil if idle
	deadline  time.Time   // time at which the attempt's time is over
	idleSince time.Time   // start of the idle time
}

// freeExecutor returns an idle goroutine, or a new one. The caller must hold mu.
func (r *runner) freeExecutor() *executor {
	if n := len(r.idleExecutors); n > 0 {
		e := r.idleExecutors[n-1]
		r.idleExecutors = r.idleExecutors[:n-1]
		return e
	}
	e := &executor{next: make(chan *assignment, 1)}
	r.executors = append(r.executors, e)
	go r.execute(e, nil)
	return e
}

// begin assigns a starting attempt to the goroutine. The caller must hold the runner's mu.
func (e *executor) begin(a *assignment, timeout time.Duration) {
	e.attempt, e.deadline = a, a.Started.Add(timeout)
	if e.timer == nil {
		e.timer = time.AfterFunc(timeout, func() { a.runner.timeOut(e) })
		return
	}
	e.timer.Reset(timeout)
}

// timeOut ends the current attempt if its time is over. The timer may have fired for the attempt
// before it.
func (r *runner) timeOut(e *executor) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.attempt != nil && !time.Now().Before(e.deadline) {
		r.interrupt(e.attempt, ErrTimeout)
	}
}

// execute calls the handler of a, and then of each further attempt. If a handler ends the goroutine
// with runtime.Goexit, a new goroutine continues.
func (r *runner) execute(e *executor, a *assignment) {
	var out outcome
	defer func() {
		if a != nil { // the handler has ended the goroutine
			go func() {
				r.lastFailure(a, out)
				r.execute(e, r.handlerEnded(e, a, out))
			}()
		}
	}()
	for {
		if a == nil {
			a = <-e.next
		}
		if a == nil {
			return // next is closed
		}
		out = outcome{}
		callHandler(a, &out)
		r.lastFailure(a, out)
		a = r.handlerEnded(e, a, out)
	}
}

// lastFailure calls the function from OnLastFailure if the attempt has failed and farm will
// not retry the task.
func (r *runner) lastFailure(a *assignment, out outcome) {
	fn := a.handler.lastFailure
	if fn == nil || out.err == nil || !r.finalFailure(a, out) {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(a.ctx), r.options.Grace)
	defer cancel()
	defer func() {
		if p := recover(); p != nil {
			r.log.Error("a function of OnLastFailure panicked", "task", a.Task, "handler", a.visible.Handler, "panic", p)
		}
	}()
	fn(ctx, a.input, out.err)
}

// settledFailure is a failure that the function from OnLastFailure has got.
type settledFailure struct {
	outcome
	cause error // assignment.cause at that time
}

// finalFailure reports whether the task fails for good with this outcome. If so, the outcome is
// settled: no later conflict, drain or cancellation changes it.
func (r *runner) finalFailure(a *assignment, out outcome) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case a.State == attempts.Removed, errors.Is(a.cause, ErrCancelled), errors.Is(a.cause, ErrDraining), errors.Is(a.cause, ErrLost), out.snoozed() != nil:
		return false
	case a.detached: // the worker has already reported a failure, after which a retry is possible
		return a.visible.Last
	case !a.visible.Last && out.ending(a) != api.Ending_PERMANENT, !a.visible.live.settleFailure():
		return false
	}
	a.final = &settledFailure{out, a.cause}
	return true
}

// release makes a goroutine idle. The caller must hold mu.
func (r *runner) release(e *executor) {
	if r.closed {
		r.endExecutor(e)
		return
	}
	e.idleSince = time.Now()
	r.idleExecutors = append(r.idleExecutors, e)
}

// endIdleExecutors ends goroutines that have been idle for executorIdleTime. The one that became
// idle last works first, so the longest idle ones are at the front. The caller must hold mu.
func (r *runner) endIdleExecutors(now time.Time) {
	for len(r.idleExecutors) > 0 && now.Sub(r.idleExecutors[0].idleSince) > executorIdleTime {
		r.endExecutor(r.idleExecutors[0])
		r.idleExecutors = slices.Delete(r.idleExecutors, 0, 1)
	}
}

// closeExecutors ends the idle goroutines. Each other one ends after its current attempt.
func (r *runner) closeExecutors() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	for _, e := range r.idleExecutors {
		r.endExecutor(e)
	}
	r.idleExecutors = nil
}

// endExecutor ends an idle goroutine. The caller must hold mu.
func (r *runner) endExecutor(e *executor) {
	if e.timer != nil {
		e.timer.Stop()
	}
	close(e.next)
	r.executors = slices.DeleteFunc(r.executors, func(x *executor) bool { return x == e })
}
