package vm

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"golang.org/x/tools/go/ssa"

	"farm/internal/base/process"
	"farm/internal/engine/vm/rtype"
)

// A program is deadlocked if all its goroutines wait for each other. The Go runtime cannot detect
// this, because the process has other goroutines. So the VM counts the goroutines that wait. If all
// of them wait, it checks several times whether the whole process is idle, because a goroutine that
// has been woken still counts as waiting until it runs.
//
// Native code, such as the standard library, can call the program in a goroutine that it has
// started itself. Such a goroutine does not belong to the program, and must not count. Only a slow
// look at the stack shows who has started a goroutine, and most waits are short. So any callback
// from native code counts at first, as an unverified waiter. A check that finds unverified waiters
// wakes them, and each of them then looks at its own stack.

// deadlockDetector detects that no goroutine of a run can continue.
type deadlockDetector struct {
	waiting         atomic.Int64  // goroutines that wait for other goroutines
	unverified      atomic.Int64  // those of them that may not belong to the program
	otherGoroutines atomic.Int64  // goroutines of the program, without the first one
	transitions     atomic.Uint64 // how many times a goroutine has started to wait, stopped waiting, or ended
	firstReturned   atomic.Bool   // the first goroutine has returned, so nobody waits for the others
	checkPending    atomic.Bool   // a check is scheduled
	falseAlarms     atomic.Int32  // checks that found a running goroutine

	lockWaiters sync.Map     // *thread → nil: threads that wait for a lock
	timers      atomic.Int64 // timers that may still wake a goroutine
}

const (
	deadlockDelay     = 10 * time.Millisecond // time between the moment when all goroutines wait and the first check
	maxDelayDoublings = 4                     // how many times deadlockDelay doubles after false alarms
	deadlockRecheck   = 5 * time.Millisecond  // time until the next check while the process is not idle
)

// deadlockText is the message of the Go runtime for a deadlock.
const deadlockText = "fatal error: all goroutines are asleep - deadlock!"

// waiter is a thread during one wait.
type waiter struct {
	thread       *thread
	isCounted    bool // it is part of deadlockDetector.waiting
	isUnverified bool // it is part of deadlockDetector.unverified
}

// begin counts the goroutine as waiting. A call of end must follow.
func (w *waiter) begin() {
	r := w.thread.run
	w.isCounted = true
	w.isUnverified = w.thread.isCallback
	if w.isUnverified {
		r.unverified.Add(1)
	}
	r.waiting.Add(1)
	r.waitersChanged()
}

// end stops counting the goroutine. A second call does nothing.
func (w *waiter) end() {
	r := w.thread.run
	if w.isCounted {
		r.waiting.Add(-1)
		r.transitions.Add(1)
	}
	if w.isUnverified {
		r.unverified.Add(-1)
	}
	w.isCounted, w.isUnverified = false, false
}

// alarm returns a channel that is closed when the run is stopped, or when the waiter must verify
// that it belongs to the program. The caller must then interrupt its wait, and call answerAlarm.
func (w *waiter) alarm() <-chan struct{} {
	if w.isUnverified {
		return w.thread.run.verificationRequested()
	}
	return w.thread.run.stopped()
}

// answerAlarm ends the thread if the run is stopped. Otherwise it decides whether the goroutine
// belongs to the program, and the caller continues to wait.
func (w *waiter) answerAlarm() {
	r := w.thread.run
	switch {
	case r.stop.Load():
		w.thread.stopWhileWaiting()
	case inForeignGoroutine():
		w.end()
	default: // the goroutine belongs to the program
		w.isUnverified = false
		r.unverified.Add(-1)
	}
}

// verificationRequested returns a channel that is closed by the next call of requestVerification,
// or when the run is stopped.
func (r *run) verificationRequested() <-chan struct{} {
	r.mu.Lock()
	if r.verifyRequest == nil {
		r.verifyRequest = make(chan struct{})
	}
	question := r.verifyRequest
	r.mu.Unlock()
	if r.stop.Load() {
		return r.stopped()
	}
	return question
}

// requestVerification wakes the unverified waiters.
func (r *run) requestVerification() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.verifyRequest != nil {
		close(r.verifyRequest)
		r.verifyRequest = nil
	}
}

// waitersChanged schedules a check if all goroutines wait. It must be called when a goroutine
// starts to wait or ends.
func (r *run) waitersChanged() {
	r.transitions.Add(1)
	if r.allWaiting() && r.checkPending.CompareAndSwap(false, true) {
		doublings := min(r.falseAlarms.Load(), maxDelayDoublings)
		time.AfterFunc(deadlockDelay<<doublings, r.checkDeadlock)
	}
}

// allWaiting reports whether all goroutines of the program count as waiting, and no timer can wake
// one.
func (r *run) allWaiting() bool {
	// otherGoroutines leaves out the first goroutine, hence > and not ==.
	return r.waiting.Load() > r.otherGoroutines.Load() && !r.firstReturned.Load() && r.timers.Load() == 0
}

// expectDeadline counts the timer of a context until the context is done. Comparing the deadline
// with the clock would not be enough, because a timer can fire arbitrarily late.
func (r *run) expectDeadline(ctx context.Context) {
	r.timers.Add(1)
	weakRun := weak.Make(r) // the deadline can lie long after the end of the run
	context.AfterFunc(ctx, func() {
		if r := weakRun.Value(); r != nil {
			r.timers.Add(-1)
			r.waitersChanged()
		}
	})
}

// checkDeadlock ends the run if all its goroutines wait and nothing has woken one of them.
func (r *run) checkDeadlock() {
	if !r.allWaiting() || r.stop.Load() {
		r.falseAlarms.Add(1)
		r.checkPending.Store(false)
		if r.allWaiting() && !r.stop.Load() { // the last goroutine may have started to wait after the first test
			r.waitersChanged()
		}
		return
	}
	transitions := r.transitions.Load() // must stay the same throughout the check
	if r.unverified.Load() > 0 {
		r.requestVerification()
		time.AfterFunc(deadlockRecheck, r.checkDeadlock)
		return
	}
	if r.areLockWaitersBlocked(transitions) && r.allWaiting() && process.IsIdle() && r.transitions.Load() == transitions {
		r.fail(&PanicError{Value: deadlockText, Text: deadlockText})
		return
	}
	time.AfterFunc(deadlockRecheck, r.checkDeadlock)
}

// areLockWaitersBlocked reports whether each goroutine that polls a lock has tried it since
// r.transitions got the given value. Before that, another goroutine may have released the lock.
func (r *run) areLockWaitersBlocked(transitions uint64) bool {
	for t := range r.lockWaiters.Range {
		if t.(*thread).lockTriedAt.Load() != transitions {
			return false
		}
	}
	return true
}

// stopWhileWaiting ends a waiting thread after its run has been stopped. If the reason is a
// deadlock, the first goroutine adds its stack to the error.
func (t *thread) stopWhileWaiting() {
	if cause := t.run.firstFailure.Load(); t.isFirst && cause != nil {
		if panicErr, ok := errors.AsType[*PanicError](cause.err); ok && panicErr.Text == deadlockText {
			panicErr.Stack = t.stackTrace()
		}
	}
	panic(stopPanic{})
}

// withDeadline replaces the functions of package context that return a context with a deadline. It
// calls the real function, and tells the detector that the deadline may still wake a goroutine.
func withDeadline(m *Machine, fn *ssa.Function) nativeFunc {
	call := m.nativeCaller(m.symbols.Func("context", fn.Name()), fn.Signature, nil /* recv */)
	return func(t *thread, ptrRegs, numRegs rtype.Pointer) {
		call(t, ptrRegs, numRegs)
		// The context is the first result, so it begins at register 0.
		if ctx, ok := interfaceAt(ptrRegs, 0, true /* hasItab */).(context.Context); ok {
			t.run.expectDeadline(ctx)
		}
	}
}
