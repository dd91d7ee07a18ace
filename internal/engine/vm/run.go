package vm

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/tools/go/ssa"

	"farm/internal/base/process"
)

// This file starts and stops the program. Call, Text and Do each begin a run through runAndWait.
// The run's first goroutine executes the function, and may start others. The first error, or the
// end of the context, stops all of them. Only native code, which is compiled into the farm binary,
// cannot be stopped: if it does not return in time, the run is stuck.

// run is one execution of the program: from a call into the machine until all goroutines of that
// call have ended. Its goroutines check it to find out whether they must stop.
type run struct {
	stop         atomic.Bool
	firstFailure atomic.Pointer[failure] // the reason for stop
	mapUses      atomic.Pointer[mapUses] // detects races on maps; nil while the run has only one goroutine
	contextDone  <-chan struct{}         // identifies the context of the call
	onStuck      func(CallResult)        // see CallOptions; can be nil
	stopTimeout  time.Duration
	// With onStuck, either the returning first goroutine or reportStuck delivers the result. The
	// first of the two sets resultClaimed.
	resultClaimed atomic.Bool

	// mu guards the next four fields. Most runs are short, so the channels are made on demand.
	mu             sync.Mutex
	done           chan struct{} // closed when the run is stopped
	verifyRequest  chan struct{} // closed to wake the waiting callbacks; see deadlock.go
	goroutineCount int           // goroutines of the program, without the first one
	noGoroutines   chan struct{} // receives a value when goroutineCount becomes zero; nil before the first goroutine

	reservations lockReservations
	deadlockDetector
}

// failure is the first error that stopped a run.
type failure struct{ err error }

// normalEnd is the reason that stops the remaining goroutines when a call is over.
var normalEnd = &failure{ErrCancelled}

// fail stops the run. Each goroutine ends at its next loop iteration, call or wait.
func (r *run) fail(err error) { r.end(&failure{err}) }

func (r *run) end(cause *failure) {
	if !r.firstFailure.CompareAndSwap(nil, cause) {
		return
	}
	r.mu.Lock()
	r.stop.Store(true)
	if r.done != nil {
		close(r.done)
	}
	r.mu.Unlock()
	r.requestVerification() // wakes the waiting callbacks, which do not watch r.done
	if r.onStuck != nil && !r.resultClaimed.Load() {
		time.AfterFunc(r.stopTimeout, r.reportStuck)
	}
}

// stopped returns a channel that is closed when stop is set.
func (r *run) stopped() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.done == nil {
		r.done = make(chan struct{})
		if r.stop.Load() {
			close(r.done)
		}
	}
	return r.done
}

// goroutineStarted counts a further goroutine of the program, until it calls goroutineEnded.
func (r *run) goroutineStarted() {
	r.mapUses.Store(sharedMapUses()) // from now on, maps are checked for races
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.noGoroutines == nil {
		r.noGoroutines = make(chan struct{}, 1)
	}
	r.otherGoroutines.Add(1) // the same count, for the deadlock detector
	r.goroutineCount++
}

func (r *run) goroutineEnded() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.otherGoroutines.Add(-1)
	r.waitersChanged()
	r.goroutineCount--
	if r.goroutineCount == 0 {
		select {
		case r.noGoroutines <- struct{}{}:
		default:
		}
	}
}

// goroutines returns the number of goroutines, without the first one.
func (r *run) goroutines() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.goroutineCount
}

// waitForGoroutines waits until all goroutines have ended, the channel stop is closed, or the
// timeout is over. startTimer decides how the timeout is measured. waitForGoroutines returns the
// number of goroutines that are left.
func (r *run) waitForGoroutines(stop <-chan struct{}, timeout time.Duration, startTimer func(time.Duration, func()) (stop func())) int {
	if r.goroutines() == 0 {
		return 0
	}
	timedOut := make(chan struct{})
	stopTimer := startTimer(timeout, func() { close(timedOut) })
	defer stopTimer()
	for r.goroutines() > 0 {
		select {
		case <-r.noGoroutines:
		case <-stop:
			return r.goroutines()
		case <-timedOut:
			return r.goroutines()
		}
	}
	return 0
}

// ErrCancelled is returned if a run was stopped without another error.
var ErrCancelled = errors.New("cancelled")

// ErrGoexit is returned if the first goroutine of a call ended with runtime.Goexit.
var ErrGoexit = errors.New("runtime.Goexit in the first goroutine")

// Cancel stops everything that runs in the machine with the error err. Each goroutine ends at its
// next loop iteration, call or wait.
func (m *Machine) Cancel(err error) { m.currentRun.Load().fail(err) }

// Goroutines returns the number of goroutines of the current run, including the first one.
func (m *Machine) Goroutines() int { return m.currentRun.Load().goroutines() + 1 }

// RunMain initialises a package and calls its function main. When main returns, RunMain stops the
// other goroutines.
func (m *Machine) RunMain(ctx context.Context, pkg *ssa.Package) error {
	r := &run{}
	m.currentRun.Store(r)
	unregister := context.AfterFunc(ctx, func() { r.fail(context.Cause(ctx)) })
	defer unregister()
	err := m.runFirst(r, pkg.Func("init"), nil /* again */)
	if mainFunc := pkg.Func("main"); err == nil && mainFunc != nil {
		err = m.runFirst(r, mainFunc, nil /* again */)
	}
	if errors.Is(err, ErrGoexit) {
		err = r.waitAfterGoexit()
	}
	r.fail(ErrCancelled) // stops the remaining goroutines
	// An earlier failure of any goroutine takes precedence, unless main has called os.Exit(0).
	if cause := r.firstFailure.Load(); !errors.Is(cause.err, ErrCancelled) && !errors.Is(err, errExitZero) {
		err = cause.err
	}
	if errors.Is(err, errExitZero) {
		return nil
	}
	return err
}

// runFirst calls a function without parameters and results as the first goroutine of a run. The
// callback again is CallOptions.Again.
func (m *Machine) runFirst(r *run, fn *ssa.Function, again func() bool) (err error) {
	t := m.threadPool.Get().(*thread)
	t.run = r
	t.isCallback, t.isFirst = false, true
	defer func() {
		panicValue := recover()
		r.firstReturned.Store(true)
		if _, ok := panicValue.(goexitPanic); ok {
			err = ErrGoexit
		} else if panicValue != nil {
			err = r.panicToError(panicValue)
		}
	}()
	r.firstReturned.Store(false)
	callee := callTarget{code: m.codeOf(fn)}
	t.call(callee)
	for again != nil && r.isReusable() && again() {
		t.call(callee)
	}
	t.isFirst = false
	t.release()
	return nil
}

// isReusable reports whether the run can serve another call: it has not been stopped, has had only
// one goroutine, has no timer, and has never waited.
func (r *run) isReusable() bool {
	// A second goroutine sets mapUses, and each wait counts in transitions.
	return !r.stop.Load() && r.mapUses.Load() == nil && r.timers.Load() == 0 && r.transitions.Load() == 0
}

// waitAfterGoexit waits for the other goroutines after the first one has called runtime.Goexit.
func (r *run) waitAfterGoexit() error {
	for r.goroutines() > 0 {
		select {
		case <-r.noGoroutines:
		case <-r.stopped():
			return r.stopError()
		}
	}
	return newPanicError("no goroutines (main called runtime.Goexit) - deadlock!", nil)
}

// panicToError converts the panic value that ended a thread to an error.
func (r *run) panicToError(panicValue any) error {
	switch panicValue := panicValue.(type) {
	case stopPanic:
		return r.stopError()
	case *PanicError:
		return panicValue
	case *compileError:
		return &LoadError{Msg: panicValue.msg, Pos: panicValue.pos, Refused: panicValue.refused}
	case *ExitError:
		if panicValue.Code == 0 {
			return errExitZero
		}
		return panicValue
	case *ResourceError:
		return panicValue
	}
	return newPanicError(panicValue, nil)
}

func (r *run) stopError() error {
	if cause := r.firstFailure.Load(); cause != nil {
		return cause.err
	}
	return ErrCancelled
}

// CallOptions configures Machine.Call, Text and Do.
type CallOptions struct {
	// Program marks a whole program: when its function returns, the other goroutines are stopped.
	// Otherwise they may continue for the time Grace, or ten times as long while they run or are
	// ready to run.
	Program     bool
	Grace       time.Duration // time that goroutines may continue after the function has returned
	StopTimeout time.Duration // time that goroutines have to end after they are stopped
	// OnStuck, if it is not nil, makes Call run the function in the caller's goroutine. This is
	// faster, because a new goroutine wakes a processor. But then Call cannot return while native
	// code does not end. In this case another goroutine calls OnStuck with the result, and Call
	// never returns.
	OnStuck func(CallResult)
	// Again, if it is not nil, makes Call repeat the function for as long as Again returns true.
	// Call does not ask after the function has failed, waited, started a goroutine, or left a timer
	// that can start one. Again must not use the machine.
	Again func() bool
}

// CallResult is the result of Machine.Call.
type CallResult struct {
	// Err is the error of the program: a *PanicError, *ExitError (also for exit code 0),
	// *ResourceError, *LoadError, ErrGoexit, or the cause of the context's end.
	Err error
	// Unfinished is the number of goroutines that did not end by themselves in time. For a program
	// it is the number of goroutines that could not be stopped.
	Unfinished int
	// Stuck reports that native code is still running and cannot be stopped. The machine must not
	// be used again.
	Stuck bool
}

// Call runs a function without parameters and results. It returns when all goroutines of the
// function have ended, or when it has stopped them because ctx ended. Only one call may run at a
// time.
func (m *Machine) Call(ctx context.Context, fn *ssa.Function, opt CallOptions) CallResult {
	return m.runAndWait(ctx, opt, func(r *run) error { return m.runFirst(r, fn, opt.Again) })
}

// Text returns the text of v as in the message of a panic. It may call methods of v until ctx ends.
func (m *Machine) Text(ctx context.Context, v any, opt CallOptions) (string, CallResult) {
	text := make(chan string, 1)
	result := m.runAndWait(ctx, opt, func(*run) error {
		text <- panicText(v)
		return nil
	})
	select {
	case s := <-text:
		return s, result
	default:
		return "", result
	}
}

// Do calls f, a native function that may call methods of the program's values, until ctx ends.
func (m *Machine) Do(ctx context.Context, f func() error, opt CallOptions) CallResult {
	return m.runAndWait(ctx, opt, func(r *run) (err error) {
		defer func() {
			if panicValue := recover(); panicValue != nil {
				err = r.panicToError(panicValue)
			}
		}()
		return f()
	})
}

// Watch makes the following calls with ctx cheaper, until stop is called: they share one
// context.AfterFunc, instead of registering one each.
func (m *Machine) Watch(ctx context.Context) (stop func()) {
	done := ctx.Done()
	m.watchedDone = done
	unregister := context.AfterFunc(ctx, func() {
		if r := m.currentRun.Load(); r.contextDone == done {
			r.fail(context.Cause(ctx))
		}
	})
	return func() {
		m.watchedDone = nil
		unregister()
	}
}

// runAndWait calls a function as the first goroutine of a new run, and waits until all goroutines
// of the run have ended.
func (m *Machine) runAndWait(ctx context.Context, opt CallOptions, first func(r *run) error) CallResult {
	r := &run{contextDone: ctx.Done(), onStuck: opt.OnStuck, stopTimeout: opt.StopTimeout}
	m.currentRun.Store(r)
	if isWatched := r.contextDone == m.watchedDone; !isWatched {
		unregister := context.AfterFunc(ctx, func() { r.fail(context.Cause(ctx)) })
		defer unregister()
	} else if ctx.Err() != nil { // Watch may have reacted before this run
		r.fail(context.Cause(ctx))
	}
	var err error
	stuck := false
	if r.onStuck != nil {
		err = r.inCallerGoroutine(first)
	} else {
		err, stuck = r.inNewGoroutine(first)
	}
	// The other goroutines get time to end by themselves, and are then stopped.
	unfinished := 0
	if err == nil && !opt.Program && r.goroutines() > 0 {
		unfinished = r.waitForGoroutines(r.stopped(), opt.Grace, process.AfterGrace)
	}
	r.end(normalEnd)
	// An earlier failure of any goroutine takes precedence.
	if cause := r.firstFailure.Load(); cause != normalEnd && !errors.Is(cause.err, ErrCancelled) {
		err = cause.err
		unfinished = 0
	}
	err = publicExitError(err)
	// A goroutine that outlasts the timeout is stuck in native code.
	if remaining := r.waitForGoroutines(nil /* stop */, opt.StopTimeout, process.WatchCall); remaining > 0 {
		unfinished = max(unfinished, remaining)
		stuck = true
	}
	return CallResult{Err: err, Unfinished: unfinished, Stuck: stuck}
}

// publicExitError replaces the internal error for os.Exit(0) by the one that Call returns.
func publicExitError(err error) error {
	if errors.Is(err, errExitZero) {
		return &ExitError{}
	}
	return err
}

// inNewGoroutine calls a function in a new goroutine. It stops waiting if the function does not end
// in time after the run is stopped.
func (r *run) inNewGoroutine(first func(r *run) error) (err error, stuck bool) {
	result := make(chan error, 1)
	go func() { result <- first(r) }()
	return awaitFirst(r, result, r.stopTimeout)
}

// awaitFirst waits for the first goroutine. After the run is stopped, it waits only for the given
// time.
func awaitFirst(r *run, result <-chan error, timeout time.Duration) (err error, stuck bool) {
	select {
	case err = <-result:
		return err, false
	case <-r.stopped():
	}
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case err = <-result:
		return err, false
	case <-timer.C:
		return r.stopError(), true
	}
}

// inCallerGoroutine calls a function. If that does not end in time after the run is stopped,
// another goroutine calls onStuck, and inCallerGoroutine blocks forever.
func (r *run) inCallerGoroutine(first func(r *run) error) error {
	err := first(r)
	if !r.resultClaimed.CompareAndSwap(false, true) {
		select {} // reportStuck has delivered the result
	}
	return err
}

// reportStuck calls onStuck, unless the first goroutine has returned.
func (r *run) reportStuck() {
	if r.resultClaimed.CompareAndSwap(false, true) {
		r.onStuck(CallResult{Err: publicExitError(r.stopError()), Stuck: true})
	}
}
