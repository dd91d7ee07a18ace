package vm

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"golang.org/x/tools/go/ssa"

	"farm/engine/vm/rtype"
	"farm/internal/base/sys/watchdog"
)

// A program is deadlocked if all its goroutines wait for each other. The Go runtime cannot detect
// this, because the process has other goroutines. So the VM counts the goroutines that wait. If all
// of them wait, it checks several times whether the whole process is idle, because a goroutine that
// has been woken still counts as waiting until it runs.

// deadlockDetector detects that no goroutine of a run can continue.
type deadlockDetector struct {
	waiting       atomic.Int64  // goroutines that wait for other goroutines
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

// beginWait counts the goroutine as waiting. If it returns true, the caller must call endWait. It
// returns false for a goroutine that native code has started, because such a goroutine does not
// belong to the program.
func (t *thread) beginWait() bool {
	if t.isCallback && inForeignGoroutine() {
		return false
	}
	t.run.waiting.Add(1)
	t.run.waitersChanged()
	return true
}

func (t *thread) endWait() {
	t.run.waiting.Add(-1)
	t.run.transitions.Add(1)
}

// waitersChanged schedules a check if all goroutines wait. It must be called when a goroutine
// starts to wait or ends.
func (r *run) waitersChanged() {
	r.transitions.Add(1)
	if r.allWaiting() && r.checkPending.CompareAndSwap(false, true) {
		time.AfterFunc(deadlockDelay<<min(r.falseAlarms.Load(), maxDelayDoublings), r.checkDeadlock)
	}
}

// allWaiting reports whether all goroutines of the program count as waiting, and no timer can wake one.
func (r *run) allWaiting() bool {
	return r.waiting.Load() > r.others.Load() && !r.firstReturned.Load() && r.timers.Load() == 0
}

// expectDeadline counts the timer of a context until the context is done. The clock would not do,
// because a timer can be late by any time.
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
	r.lockWaiters.Range(func(t, _ any) bool {
		asleep = t.(*thread).lockTriedAt.Load() == moves
		return asleep
	})
	if asleep && r.allWaiting() && watchdog.ProcessIsIdle() && r.transitions.Load() == moves {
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
		if ctx, ok := interfaceAt(pregs, 0, true).(context.Context); ok {
			t.run.expectDeadline(ctx)
		}
	}
}
