package tasks

import (
	"context"
	"slices"
	"time"
)

// This file manages the goroutines on which a runner calls its handlers, and their deadlines. An
// assignment is the runner's state of one attempt. "The lock" is always that of the runner's agent.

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

// takeRoutine returns an idle goroutine, or a new one. The caller must hold the lock.
func (r *runner) takeRoutine() *routine {
	// This goroutine has just ended a handler, and is asking for work.
	if rt := r.askingRoutine; rt != nil && rt.attempt == nil {
		return rt
	}
	if n := len(r.idleRoutines); n > 0 {
		rt := r.idleRoutines[n-1]
		r.idleRoutines = r.idleRoutines[:n-1]
		return rt
	}
	rt := &routine{next: make(chan *assignment, 1)}
	r.routines = append(r.routines, rt)
	go r.execute(rt, nil)
	return rt
}

// begin assigns a starting attempt to the goroutine. The caller must hold the lock.
func (rt *routine) begin(a *assignment, deadline time.Time) {
	rt.attempt = a
	if rt.timer != nil {
		rt.wakeAt(deadline)
		return
	}
	r := a.runner
	rt.deadline = deadline
	rt.timer = time.AfterFunc(time.Until(deadline), func() {
		r.agent.Lock()
		defer r.agent.Unlock()
		r.checkDeadline(rt)
	})
}

// wakeAt sets the deadline. The caller must hold the lock.
func (rt *routine) wakeAt(deadline time.Time) {
	rt.deadline = deadline
	rt.timer.Reset(time.Until(deadline))
}

// checkDeadline interrupts the current attempt if its time is over, and stops waiting for its
// handler if the grace period after the interruption is over too. The timer may have fired for an
// earlier deadline. The caller must hold the lock.
func (r *runner) checkDeadline(rt *routine) {
	a := rt.attempt
	if a == nil || a.detached || time.Now().Before(rt.deadline) {
		return // the goroutine is idle, the attempt is given up, or the timer is outdated
	}
	switch {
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
func (r *runner) execute(rt *routine, a *assignment) {
	var result outcome
	defer func() {
		if a != nil { // the handler has ended the goroutine
			go func() {
				r.runLastFailure(a, result)
				r.execute(rt, r.handlerEnded(rt, a, result))
			}()
		}
	}()
	for {
		if a == nil {
			a = <-rt.next
		}
		if a == nil {
			return // next is closed
		}
		result = outcome{}
		callHandler(a, &result)
		r.runLastFailure(a, result)
		a = r.handlerEnded(rt, a, result)
	}
}

// makeIdle makes a goroutine idle. The caller must hold the lock.
func (r *runner) makeIdle(rt *routine) {
	if r.closed {
		r.endRoutine(rt)
		return
	}
	rt.idleSince = time.Now()
	r.idleRoutines = append(r.idleRoutines, rt)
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
	for _, rt := range r.idleRoutines {
		r.endRoutine(rt)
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
func (r *runner) endRoutine(rt *routine) {
	if rt.timer != nil {
		rt.timer.Stop()
	}
	close(rt.next)
	r.routines = slices.DeleteFunc(r.routines, func(other *routine) bool { return other == rt })
}
