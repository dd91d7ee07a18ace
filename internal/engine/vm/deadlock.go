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
// A callback can run in a goroutine that native code has started. Such a goroutine does not belong
// to the program, and must not count. Only a slow look at the stack shows who has started a
// goroutine, and most waits are short. So a callback counts at first, as a doubtful waiter: one
// that may not belong to the program. A check that finds doubtful waiters wakes them, and each of
// them then looks at its own stack.

// deadlockDetector detects that no goroutine of a run can continue.
type deadlockDetector struct {
	waiting       atomic.Int64  // goroutines that wait for other goroutines
	doubtful      atomic.Int64  // the waiting callbacks that may not belong to the program
	others        atomic.Int64  // goroutines of the program, without the first one
	transitions   atomic.Uint64 // how many times a goroutine has started to wait, stopped waiting, or ended
	firstReturned atomic.Bool   // the first goroutine has returned, so nobody waits for the others
	checkPending  atomic.Bool   // a check is scheduled
	falseAlarms   atomic.Int32  // checks that found a running goroutine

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
	thread     *thread
	counts     bool // it is part of deadlockDetector.waiting
	isDoubtful bool // it is part of deadlockDetector.doubtful
}

// begin counts the goroutine as waiting. A call of end must follow.
func (w *waiter) begin() {
	r := w.thread.run
	w.counts, w.isDoubtful = true, w.thread.isCallback
	if w.isDoubtful {
		r.doubtful.Add(1)
	}
	r.waiting.Add(1)
	r.waitersChanged()
}

// end stops counting the goroutine. A second call does nothing.
func (w *waiter) end() {
	r := w.thread.run
	if w.counts {
		r.waiting.Add(-1)
		r.transitions.Add(1)
	}
	if w.isDoubtful {
		r.doubtful.Add(-1)
	}
	w.counts, w.isDoubtful = false, false
}

// alarm returns a channel that must interrupt the wait. The caller must then call answerAlarm.
func (w *waiter) alarm() <-chan struct{} {
	if w.isDoubtful {
		return w.thread.run.questioned()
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
	default:
		w.isDoubtful = false
		r.doubtful.Add(-1)
	}
}

// questioned returns a channel that is closed by the next call of askDoubtful, or when the run is
// stopped.
func (r *run) questioned() <-chan struct{} {
	r.mu.Lock()
	if r.question == nil {
		r.question = make(chan struct{})
	}
	question := r.question
	r.mu.Unlock()
	if r.stop.Load() {
		return r.stopped()
	}
	return question
}

// askDoubtful wakes the doubtful waiters.
func (r *run) askDoubtful() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.question != nil {
		close(r.question)
		r.question = nil
	}
}

// waitersChanged schedules a check if all goroutines wait. It must be called when a goroutine
// starts to wait or ends.
func (r *run) waitersChanged() {
	r.transitions.Add(1)
	if r.allWaiting() && r.checkPending.CompareAndSwap(false, true) {
		time.AfterFunc(deadlockDelay<<min(r.falseAlarms.Load(), maxDelayDoublings), r.checkDeadlock)
	}
}

// allWaiting reports whether all goroutines of the program count as waiting, and no timer can wake
// one.
func (r *run) allWaiting() bool {
	// r.others leaves out the first goroutine, hence > and not ==.
	return r.waiting.Load() > r.others.Load() && !r.firstReturned.Load() && r.timers.Load() == 0
}

// expectDeadline counts the timer of a context until the context is done. Comparing the deadline
// with the clock would not be enough, because a timer can fire arbitrarily late.
func (r *run) expectDeadline(ctx context.Context) {
	r.timers.Add(1)
	owner := weak.Make(r) // the deadline can lie long after the end of the run
	context.AfterFunc(ctx, func() {
		if r := owner.Value(); r != nil {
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
	moves, asleep := r.transitions.Load(), true
	if r.doubtful.Load() > 0 {
		r.askDoubtful()
		time.AfterFunc(deadlockRecheck, r.checkDeadlock)
		return
	}
	// A goroutine that waits for a lock polls it. It is asleep only if it has tried the lock since
	// r.transitions last changed: before that, another goroutine may have released the lock.
	r.lockWaiters.Range(func(t, _ any) bool {
		asleep = t.(*thread).lockTriedAt.Load() == moves
		return asleep
	})
	if asleep && r.allWaiting() && process.IsIdle() && r.transitions.Load() == moves {
		r.fail(&PanicError{Value: deadlockText, Text: deadlockText})
		return
	}
	time.AfterFunc(deadlockRecheck, r.checkDeadlock)
}

// stopWhileWaiting ends a waiting thread after its run has been stopped. If the reason is a
// deadlock, the first goroutine adds its stack to the error.
func (t *thread) stopWhileWaiting() {
	if f := t.run.failed.Load(); t.isFirst && f != nil {
		if e, ok := errors.AsType[*PanicError](f.err); ok && e.Text == deadlockText {
			e.Stack = t.stackTrace()
		}
	}
	panic(stopPanic{})
}

// withDeadline implements the functions of package context that return a context with a deadline.
func withDeadline(m *Machine, fn *ssa.Function) nativeFunc {
	call := m.nativeCaller(m.symbols.Func("context", fn.Name()), fn.Signature, nil)
	return func(t *thread, pregs, nregs rtype.Pointer) {
		call(t, pregs, nregs)
		// The context is the first result, and its type word is an itab.
		if ctx, ok := interfaceAt(pregs, 0, true).(context.Context); ok {
			t.run.expectDeadline(ctx)
		}
	}
}
