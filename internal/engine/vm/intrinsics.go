package vm

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime"
	"sync"
	"time"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// intrinsics contains the functions of native packages that the VM implements itself, by full name.
// The VM needs its own version if a function prints, if it blocks and must be stoppable, if it
// starts a goroutine, or if it is generic. An intrinsic finds its arguments at the start of pregs
// and nregs, with the receiver last, and overwrites them with its results.
var intrinsics map[string]func(m *Machine, fn *ssa.Function) nativeFunc

func init() {
	intrinsics = map[string]func(m *Machine, fn *ssa.Function) nativeFunc{
		"fmt.Print":       sameForAll(printFn),
		"fmt.Println":     sameForAll(printlnFn),
		"fmt.Printf":      sameForAll(printfFn),
		"os.Exit":         sameForAll(func(_ *thread, _, nregs rtype.Pointer) { panic(&ExitError{int(*rtype.At[int64](nregs, 0))}) }),
		"runtime.Goexit":  sameForAll(func(*thread, rtype.Pointer, rtype.Pointer) { panic(goexitPanic{}) }),
		"runtime.Gosched": sameForAll(func(t *thread, _, _ rtype.Pointer) { t.checkStop(); runtime.Gosched() }),
		"time.Sleep":      sameForAll(sleep),
		"(*sync.Mutex).Lock": sameForAll(func(t *thread, pregs, _ rtype.Pointer) {
			t.lockOrStop(rtype.As[sync.Mutex](nonNilReceiver(pregs)).TryLock)
		}),
		"(*sync.RWMutex).Lock": sameForAll(func(t *thread, pregs, _ rtype.Pointer) {
			t.lockOrStop(rtype.As[sync.RWMutex](nonNilReceiver(pregs)).TryLock)
		}),
		"(*sync.RWMutex).RLock": sameForAll(func(t *thread, pregs, _ rtype.Pointer) {
			t.lockOrStop(rtype.As[sync.RWMutex](nonNilReceiver(pregs)).TryRLock)
		}),
		"(*sync.rlocker).Lock": sameForAll(func(t *thread, pregs, _ rtype.Pointer) {
			t.lockOrStop(rtype.As[sync.RWMutex](nonNilReceiver(pregs)).TryRLock)
		}),
		"(*sync.WaitGroup).Wait": sameForAll(func(t *thread, pregs, _ rtype.Pointer) {
			t.wait(rtype.As[sync.WaitGroup](nonNilReceiver(pregs)).Wait)
		}),
		"(*sync.Cond).Wait":    sameForAll(func(t *thread, pregs, _ rtype.Pointer) { t.wait(rtype.As[sync.Cond](nonNilReceiver(pregs)).Wait) }),
		"(*sync.WaitGroup).Go": waitGroupGo,
		"time.AfterFunc":       afterFunc,

		"context.WithTimeout":       withDeadline,
		"context.WithTimeoutCause":  withDeadline,
		"context.WithDeadline":      withDeadline,
		"context.WithDeadlineCause": withDeadline,

		"maps.clone": sameForAll(cloneMap),
		"runtime.GC": sameForAll(collectGarbage),
	}
	addRuntimeIntrinsics()
	addSyncIntrinsics()
	addSortIntrinsics()
	intrinsics["sync.OnceValue"], intrinsics["sync.OnceValues"] = onceValue, onceValue
	intrinsics["errors.AsType"] = errorsAsType
	intrinsics["math/rand/v2.N"], intrinsics["(*math/rand/v2.Rand).N"] = randN, randN
	for name, make := range atomicPointerMethods {
		intrinsics["(*sync/atomic.Pointer[T])."+name] = make
	}
}

// refusedFuncs contains functions whose results or effects would be wrong in the VM, by full name,
// with the reason.
var refusedFuncs = map[string]string{
	"runtime.SetFinalizer":          memoryIsOther,
	"runtime.AddCleanup":            memoryIsOther,
	"runtime.MemProfile":            memoryIsOther,
	"runtime.ReadMemStats":          memoryIsOther,
	"runtime/debug.ReadGCStats":     memoryIsOther,
	"testing.AllocsPerRun":          memoryIsOther,
	"testing.Benchmark":             memoryIsOther,
	"runtime.Stack":                 stackIsOther,
	"runtime/debug.Stack":           stackIsOther,
	"runtime/debug.PrintStack":      stackIsOther,
	"runtime/debug.SetPanicOnFault": "the vm engine has no memory faults",
	"testing.Main":                  endsProcess,
	"(*testing.M).Run":              endsProcess,
	"syscall.Exit":                  endsProcess,
	"syscall.Mmap":                  addressSpace,
	"syscall.Mprotect":              addressSpace,
	"syscall.Munmap":                addressSpace,
}

const (
	memoryIsOther = "the vm engine allocates and frees memory at other times than compiled code"
	stackIsOther  = "the stack is the one of the vm engine, not of the program"
	endsProcess   = "it would end the farm process"
	addressSpace  = "it changes memory that the whole farm process uses"
)

// sameForAll wraps an intrinsic that depends neither on the machine nor on the ssa function.
func sameForAll(fn nativeFunc) func(*Machine, *ssa.Function) nativeFunc {
	return func(*Machine, *ssa.Function) nativeFunc { return fn }
}

// nonNilReceiver returns the receiver of a method without parameters. It panics if the receiver is
// nil.
func nonNilReceiver(pregs rtype.Pointer) rtype.Pointer {
	p := *rtype.At[rtype.Pointer](pregs, 0)
	if p == nil {
		panicNilDereference()
	}
	return p
}

func (t *thread) checkStop() {
	if t.run.stop.Load() {
		panic(stopPanic{})
	}
}

func setPrintResults(pregs, nregs rtype.Pointer, n int, err error) {
	*rtype.At[uint64](nregs, 0) = uint64(n)
	setError(pregs, 0, err)
}

// setError stores an error in two pointer registers.
func setError(pregs rtype.Pointer, at int32, err error) {
	w := rtype.At[[2]rtype.Pointer](pregs, at*8)
	w[0], w[1] = nil, nil
	if err != nil {
		ty, data := rtype.InterfaceWords(err)
		w[0], w[1] = rtype.Itab(rtype.TypeOf(reflect.TypeFor[error]()), ty), data
	}
}

func printFn(t *thread, pregs, nregs rtype.Pointer) {
	n, err := fmt.Fprint(t.machine.options.Stdout, sliceAt[any](pregs, nregs, regs{})...)
	setPrintResults(pregs, nregs, n, err)
}

func printlnFn(t *thread, pregs, nregs rtype.Pointer) {
	n, err := fmt.Fprintln(t.machine.options.Stdout, sliceAt[any](pregs, nregs, regs{})...)
	setPrintResults(pregs, nregs, n, err)
}

func printfFn(t *thread, pregs, nregs rtype.Pointer) {
	// The format takes one register of each kind, so the arguments begin at regs{1, 1}.
	n, err := fmt.Fprintf(t.machine.options.Stdout, stringAtOffsets(pregs, nregs, 0, 0), sliceAt[any](pregs, nregs, regs{1, 1})...)
	setPrintResults(pregs, nregs, n, err)
}

func sleep(t *thread, _, nregs rtype.Pointer) {
	x := time.NewTimer(time.Duration(*rtype.At[int64](nregs, 0)))
	defer x.Stop()
	select {
	case <-x.C:
	case <-t.run.stopped():
		panic(stopPanic{})
	}
}

// lockOrStop tries repeatedly to get a lock. It does not use the blocking methods of package sync,
// because nothing can stop a goroutine that waits in them.
func (t *thread) lockOrStop(try func() bool) {
	if try() {
		return
	}
	w := waiter{thread: t}
	for i := 0; ; i++ {
		// The first 20 attempts only yield the processor. After them the goroutine counts as
		// waiting, and sleeps for up to a millisecond. lockTriedAt lets the deadlock detector see
		// that the last attempt is recent.
		moves := t.run.transitions.Load()
		if try() {
			return
		}
		t.lockTriedAt.Store(moves)
		if i < 20 {
			t.checkStop()
			runtime.Gosched()
			continue
		}
		if i == 20 {
			w.begin()
			t.run.lockWaiters.Store(t, nil)
			defer t.run.lockWaiters.Delete(t)
			defer w.end()
		}
		x := time.NewTimer(min(time.Microsecond<<min(i-20, 10), time.Millisecond))
		select {
		case <-x.C:
		case <-w.alarm():
			x.Stop()
			w.answerAlarm()
		}
	}
}

// wait calls a blocking function in a new goroutine. If the run is stopped, it leaves that
// goroutine behind.
func (t *thread) wait(wait func()) {
	w := waiter{thread: t}
	w.begin()
	defer w.end()
	done := make(chan any, 1)
	go func() {
		defer func() { done <- recover() }()
		wait()
	}()
	for {
		select {
		case r := <-done:
			if r != nil {
				panic(r)
			}
			return
		case <-w.alarm():
			w.answerAlarm()
		}
	}
}

// callOfParameter returns a function that prepares the call of a func() for a new goroutine. That
// func() is the last parameter of fn, and lies in the first pointer register.
func callOfParameter(m *Machine, fn *ssa.Function) func(t *thread, pregs rtype.Pointer) *deferred {
	params := fn.Signature.Params()
	ft := m.typeOf(params.At(params.Len() - 1).Type())
	return func(t *thread, pregs rtype.Pointer) *deferred {
		p := *rtype.At[rtype.Pointer](pregs, 0)
		if p == nil { // the new goroutine must panic, not its creator
			return &deferred{target: target{code: nilFuncCode}}
		}
		return &deferred{target: t.funcTarget(ft, p)}
	}
}

// waitGroupGo implements WaitGroup.Go like a go statement.
func waitGroupGo(m *Machine, fn *ssa.Function) nativeFunc {
	prepare := callOfParameter(m, fn)
	return func(t *thread, pregs, _ rtype.Pointer) {
		call := prepare(t, pregs)
		// The receiver comes after the func().
		group := rtype.As[sync.WaitGroup](nonNilReceiver(rtype.Add(pregs, 8)))
		group.Add(1)
		m.startGoroutine(t.run, call, group.Done)
	}
}

// afterFunc implements time.AfterFunc. The timer starts a goroutine like a go statement, unless its
// run has ended.
func afterFunc(m *Machine, fn *ssa.Function) nativeFunc {
	prepare := callOfParameter(m, fn)
	return func(t *thread, pregs, nregs rtype.Pointer) {
		call, r := prepare(t, pregs), t.run
		r.mapUses.Store(sharedMapUses()) // a second goroutine may come, so check maps for races
		r.timers.Add(1)                  // for ever, because the program can reset the timer at any time
		x := time.AfterFunc(time.Duration(*rtype.At[int64](nregs, 0)), func() {
			if !r.stop.Load() {
				m.startGoroutine(r, call, nil)
			}
		})
		*rtype.At[rtype.Pointer](pregs, 0) = rtype.PointerTo(x)
	}
}

// atomicPointerMethods contains the methods of sync/atomic.Pointer. Such a pointer consists of one
// word in memory.
var atomicPointerMethods = map[string]func(*Machine, *ssa.Function) nativeFunc{
	"Load": sameForAll(func(_ *thread, pregs, _ rtype.Pointer) {
		*rtype.At[rtype.Pointer](pregs, 0) = rtype.AtomicLoad(nonNilReceiver(pregs))
	}),
	"Store": sameForAll(func(_ *thread, pregs, _ rtype.Pointer) {
		rtype.AtomicSwap(nonNilReceiver(rtype.Add(pregs, 8)), *rtype.At[rtype.Pointer](pregs, 0))
	}),
	"Swap": sameForAll(func(_ *thread, pregs, _ rtype.Pointer) {
		*rtype.At[rtype.Pointer](pregs, 0) = rtype.AtomicSwap(nonNilReceiver(rtype.Add(pregs, 8)), *rtype.At[rtype.Pointer](pregs, 0))
	}),
	"CompareAndSwap": sameForAll(func(_ *thread, pregs, nregs rtype.Pointer) {
		setBool(nregs, 0, rtype.AtomicCAS(nonNilReceiver(rtype.Add(pregs, 16)), *rtype.At[rtype.Pointer](pregs, 0), *rtype.At[rtype.Pointer](pregs, 8)))
	}),
}

// cloneMap implements the function that maps.Clone calls. The map is in an interface value.
func cloneMap(t *thread, pregs, _ rtype.Pointer) {
	m := reflect.ValueOf(interfaceAt(pregs, 0, false))
	if t.run.mapUses.Load() != nil { // the run has several goroutines
		defer t.beginMapUse(m.UnsafePointer(), false)() // a read
	}
	n := reflect.MakeMapWithSize(m.Type(), m.Len())
	for it := m.MapRange(); it.Next(); {
		n.SetMapIndex(it.Key(), it.Value())
	}
	setEmptyInterface(pregs, 0, n.Interface())
}

// collectGarbage implements runtime.GC. It first clears the registers of calls that have returned,
// so that they keep nothing alive.
func collectGarbage(t *thread, _, _ rtype.Pointer) {
	p, _ := t.frameEnd()
	clear(t.ptrs[p:])
	runtime.GC()
}

// onceValue implements sync.OnceValue and sync.OnceValues.
func onceValue(m *Machine, fn *ssa.Function) nativeFunc {
	t := m.typeOf(fn.Signature.Params().At(0).Type())
	return func(_ *thread, pregs, _ rtype.Pointer) {
		var out []reflect.Value
		f := *rtype.At[rtype.Pointer](pregs, 0)
		call := sync.OnceFunc(func() { out = rtype.Value(t.runtimeType, rtype.PointerTo(&f)).Call(nil) })
		*rtype.At[rtype.Pointer](pregs, 0) = rtype.PointerWord(reflect.MakeFunc(t.reflectType, func([]reflect.Value) []reflect.Value {
			call()
			return out
		}))
	}
}

func errorsAsType(m *Machine, fn *ssa.Function) nativeFunc {
	t := m.typeOf(fn.TypeArgs()[0])
	return func(_ *thread, pregs, nregs rtype.Pointer) {
		target := reflect.New(t.reflectType)
		err, _ := interfaceAt(pregs, 0, true).(error) // true: the type word is an itab
		ok := errors.As(err, target.Interface())
		t.load(pregs, nregs, target.UnsafePointer())
		setBool(nregs, t.size.num*8, ok)
	}
}

// randN implements the function N of math/rand/v2, and the method of that name.
func randN(_ *Machine, fn *ssa.Function) nativeFunc {
	isSigned, isMethod := isSignedType(fn.TypeArgs()[0]), fn.Signature.Recv() != nil
	return func(_ *thread, pregs, nregs rtype.Pointer) {
		n := *rtype.At[uint64](nregs, 0)
		if n == 0 || isSigned && int64(n) < 0 {
			panic("invalid argument to N")
		}
		draw := rand.Uint64N
		if isMethod {
			draw = rtype.As[rand.Rand](nonNilReceiver(pregs)).Uint64N
		}
		*rtype.At[uint64](nregs, 0) = draw(n)
	}
}
