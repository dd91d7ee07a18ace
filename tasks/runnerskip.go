package tasks

import (
	"time"

	"farm/internal/agent/attempts"
	"farm/tasks/internal/timeskip"
)

// Package taskstest moves the clock of a farm in memory forward. These methods let a worker in the
// same process follow: they tell when its handlers have come to rest and when its next timeout is
// due, and they move its deadlines by the skipped time.

// IsQuiescent implements timeskip.Worker. It reports whether all handlers only wait, and the worker
// and the farm agree on the attempts and the slots.
func (r *runner) IsQuiescent(farm timeskip.View) bool {
	r.agent.Lock()
	defer r.agent.Unlock()
	running := 0
	for _, rt := range r.routines {
		a := rt.attempt
		if a == nil {
			continue
		}
		if a.mayReturnSoon() || a.mayCompute() {
			return false
		}
		if a.State != attempts.Running {
			continue
		}
		cancelled, assigned := farm.Attempts[timeskip.Attempt{Task: a.Task, Number: a.Number}]
		awaitsStop := cancelled && a.cause == nil
		if !assigned || awaitsStop {
			return false
		}
		running++
	}
	// Withheld counts the slots of handlers that have not returned in time.
	return running == len(farm.Attempts) && farm.Slots == r.options.Slots-r.agent.Stats().Withheld
}

// NextDue implements timeskip.Worker. It returns the time until the first handler reaches its
// deadline or counts as stuck.
func (r *runner) NextDue() (wait time.Duration, found bool) {
	r.agent.Lock()
	defer r.agent.Unlock()
	now := time.Now()
	for _, rt := range r.routines {
		a := rt.attempt
		if a == nil || a.detached || a.mayReturnSoon() {
			continue
		}
		left := rt.deadline.Sub(now)
		if a.cause == nil && a.hasFallenSilent(now) {
			// +1: the silence must exceed the limit.
			left = min(left, a.handler.maxSilence-a.silence(now)+1)
		}
		if !found || left < wait {
			wait, found = left, true
		}
	}
	return wait, found
}

// Skip implements timeskip.Worker. It acts as if the given time had passed for the waiting
// handlers.
func (r *runner) Skip(d time.Duration) {
	r.agent.Lock()
	defer r.agent.Unlock()
	now := time.Now()
	for _, rt := range r.routines {
		a := rt.attempt
		if a == nil || a.detached || a.mayReturnSoon() {
			continue
		}
		a.public.live.skipped.Add(int64(d))
		if a.hasFallenSilent(now) {
			a.public.live.lastBeat.Add(-int64(d))
		}
		rt.wakeAt(rt.deadline.Add(-d))
		r.checkDeadline(rt)
		r.checkSilence(a, now)
	}
}

// mayReturnSoon reports whether the handler has had less than timeskip.Wait of real time to return.
// Skipped time does not count for such a handler.
func (a *assignment) mayReturnSoon() bool { return a.changedWithin(timeskip.Wait) }

// changedWithin reports whether the handler has started, or its context has ended, less than d ago.
func (a *assignment) changedWithin(d time.Duration) bool {
	return time.Since(a.Started) < d || time.Since(a.interrupted) < d
}

// mayCompute reports whether the handler may be slow only because the process is busy. It reports
// false once the process was seen idle, or after timeskip.BusyWait.
func (a *assignment) mayCompute() bool {
	if !a.seenIdle && a.changedWithin(timeskip.BusyWait) {
		a.seenIdle = !timeskip.Busy()
		return !a.seenIdle
	}
	return false
}

// hasFallenSilent reports whether the handler has StuckAfter and has fallen silent. A handler that
// still gives signs of life would also give them in the skipped time.
func (a *assignment) hasFallenSilent(now time.Time) bool {
	return a.handler.maxSilence > 0 && a.silence(now) > timeskip.Wait/2
}
