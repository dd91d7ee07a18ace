package tasks

import (
	"context"
	"errors"
	"slices"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
)

// routineIdleTime is how long an idle goroutine is kept.
const routineIdleTime = time.Second

// routine is a goroutine that calls one handler after the other, so that its stack need not grow
// again for each attempt. A worker has at most as many as it has slots.
type routine struct {
	next  chan *assignment // receives the next attempt; closed when the goroutine must end
	timer *time.Timer      // calls checkDeadline at the deadline

	// The agent's lock guards the fields below.
	attempt   *assignment // current attempt; nil if idle
	deadline  time.Time   // end of the attempt's time, or of its grace after an interruption
	idleSince time.Time   // start of the idle time
}

// freeRoutine returns an idle goroutine, or a new one. The caller must hold the lock.
func (r *runner) freeRoutine() *routine {
	// This goroutine has just ended a handler, and is asking for work.
	if e := r.returned; e != nil && e.attempt == nil {
		return e
	}
	if n := len(r.idleRoutines); n > 0 {
		e := r.idleRoutines[n-1]
		r.idleRoutines = r.idleRoutines[:n-1]
		return e
	}
	e := &routine{next: make(chan *assignment, 1)}
	r.routines = append(r.routines, e)
	go r.execute(e, nil)
	return e
}

// begin assigns a starting attempt to the goroutine. The caller must hold the lock.
func (e *routine) begin(a *assignment, deadline time.Time) {
	e.attempt = a
	if e.timer != nil {
		e.wakeAt(deadline)
		return
	}
	r := a.runner
	e.deadline = deadline
	e.timer = time.AfterFunc(time.Until(deadline), func() {
		r.agent.Lock()
		defer r.agent.Unlock()
		r.checkDeadline(e)
	})
}

// wakeAt sets the deadline. The caller must hold the lock.
func (e *routine) wakeAt(deadline time.Time) {
	e.deadline = deadline
	e.timer.Reset(time.Until(deadline))
}

// checkDeadline interrupts the current attempt if its time is over, and stops waiting for its
// handler if the grace period after the interruption is over too. The timer may have fired for an
// earlier deadline. The caller must hold the lock.
func (r *runner) checkDeadline(e *routine) {
	switch a := e.attempt; {
	case a == nil || a.detached || time.Now().Before(e.deadline):
		// Idle, already given up, or an outdated timer.
	case a.cause != nil: // the grace period after an interruption is over
		r.detach(a)
	case a.expires: // the deadline of the task, and not the timeout of the attempt
		r.interrupt(a, errExpired)
	default:
		r.interrupt(a, ErrTimeout)
	}
}

// execute calls the handler of the given attempt, if any, and then of each further one. If a
// handler ends the goroutine with runtime.Goexit, a new goroutine continues.
func (r *runner) execute(e *routine, a *assignment) {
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
	if fn == nil || out.err == nil || a.lacksInput || !r.finalFailure(a, out) {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(a.ctx), r.options.Grace)
	defer cancel()
	defer func() {
		if p := recover(); p != nil {
			r.warnings.Error("a function of OnLastFailure panicked", "task", a.Task, "handler", a.visible.Handler, "panic", p)
		}
	}()
	a.visible.live.failing.Store(true) // from now on the attempt cannot submit or write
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
	r.agent.Lock()
	defer r.agent.Unlock()
	switch {
	case a.State == attempts.Removed, errors.Is(a.cause, ErrCancelled), errors.Is(a.cause, ErrDraining), errors.Is(a.cause, ErrLost), out.snoozed() != nil:
		return false
	case a.detached: // the worker has already reported a failure, after which a retry is possible
		return a.visible.Last
	case !a.visible.Last && out.ending(a) != api.Ending_PERMANENT, !a.visible.live.settleFailure():
		// A retry follows, or an outdated read lets the handler run again.
		return false
	}
	a.final = &settledFailure{out, a.cause}
	return true
}

// release makes a goroutine idle. The caller must hold the lock.
func (r *runner) release(e *routine) {
	if r.closed {
		r.endRoutine(e)
		return
	}
	e.idleSince = time.Now()
	r.idleRoutines = append(r.idleRoutines, e)
}

// endIdleRoutines ends goroutines that have been idle for routineIdleTime. The one that became
// idle last works first, so the longest idle ones are at the front. The caller must hold the lock.
func (r *runner) endIdleRoutines(now time.Time) {
	for len(r.idleRoutines) > 0 && now.Sub(r.idleRoutines[0].idleSince) > routineIdleTime {
		r.endRoutine(r.idleRoutines[0])
		r.idleRoutines = slices.Delete(r.idleRoutines, 0, 1)
	}
}

// Run implements agent.Service. When ctx ends, it ends the idle goroutines. Each other one ends
// after its current attempt.
func (r *runner) Run(ctx context.Context) {
	select {
	case <-r.agent.Stopping():
		r.logDrain()
	case <-ctx.Done():
	}
	<-ctx.Done()
	r.agent.Lock()
	defer r.agent.Unlock()
	r.closed = true
	for _, e := range r.idleRoutines {
		r.endRoutine(e)
	}
	r.idleRoutines = nil
}

// logDrain explains why a stopping worker does not end at once. An idle worker logs nothing.
func (r *runner) logDrain() {
	r.agent.Lock()
	running := r.agent.Stats().Running
	r.agent.Unlock()
	if running > 0 {
		r.warnings.Info("this worker takes no new tasks, and ends after its running handlers", "running", running, "drain_timeout", r.options.DrainTimeout)
	}
}

// endRoutine ends an idle goroutine. The caller must hold the lock.
func (r *runner) endRoutine(e *routine) {
	if e.timer != nil {
		e.timer.Stop()
	}
	close(e.next)
	r.routines = slices.DeleteFunc(r.routines, func(x *routine) bool { return x == e })
}
