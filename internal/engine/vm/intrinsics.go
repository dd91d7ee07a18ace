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

// An intrinsic is the VM's own version of a function of a compiled package. The VM needs one if the
// function prints, blocks and must be stoppable, starts a goroutine, or is generic. An intrinsic
// finds its arguments, with the receiver last, in the first pointer registers and number registers
// (ptrRegs and numRegs, counted separately), and overwrites them with its results.

// intrinsicFactory returns the intrinsic for a function, or for an instance of a generic function.
type intrinsicFactory func(m *Machine, fn *ssa.Function) nativeFunc

// intrinsics contains all intrinsics, by the full name of the function that they replace. init
// fills it, because intrinsics lead back to the compiler, which reads this map.
var intrinsics map[string]intrinsicFactory

func init() {
	intrinsics = map[string]intrinsicFactory{
		"fmt.Print":       fixedIntrinsic(fmtPrint),
		"fmt.Println":     fixedIntrinsic(fmtPrintln),
		"fmt.Printf":      fixedIntrinsic(fmtPrintf),
		"os.Exit":         fixedIntrinsic(osExit),
		"runtime.Goexit":  fixedIntrinsic(func(*thread, rtype.Pointer, rtype.Pointer) { panic(goexitPanic{}) }),
		"runtime.Gosched": fixedIntrinsic(gosched),
		"time.Sleep":      fixedIntrinsic(sleep),

		"(*sync.Mutex).Lock":    lockIntrinsic((*sync.Mutex).TryLock),
		"(*sync.RWMutex).Lock":  lockIntrinsic((*sync.RWMutex).TryLock),
		"(*sync.RWMutex).RLock": fixedIntrinsic(readLock),
		"(*sync.rlocker).Lock":  fixedIntrinsic(readLock),

		"(*sync.WaitGroup).Wait": fixedIntrinsic(func(t *thread, ptrRegs, _ rtype.Pointer) {
			t.waitOrStop(rtype.As[sync.WaitGroup](nonNilReceiver(ptrRegs)).Wait)
		}),
		"(*sync.Cond).Wait": fixedIntrinsic(func(t *thread, ptrRegs, _ rtype.Pointer) {
			t.waitOrStop(rtype.As[sync.Cond](nonNilReceiver(ptrRegs)).Wait)
		}),
		"(*sync.WaitGroup).Go": waitGroupGo,
		"time.AfterFunc":       afterFunc,

		"context.WithTimeout":       withDeadline,
		"context.WithTimeoutCause":  withDeadline,
		"context.WithDeadline":      withDeadline,
		"context.WithDeadlineCause": withDeadline,

		"maps.clone": fixedIntrinsic(cloneMap),
		"runtime.GC": fixedIntrinsic(collectGarbage),

		"sync.OnceValue":         onceValue,
		"sync.OnceValues":        onceValue,
		"errors.AsType":          errorsAsType,
		"math/rand/v2.N":         randN,
		"(*math/rand/v2.Rand).N": randN,
	}
	addRuntimeIntrinsics()
	addSyncIntrinsics()
	addSortIntrinsics()
	for name, factory := range atomicPointerMethods {
		intrinsics["(*sync/atomic.Pointer[T])."+name] = factory
	}
}

// refusedFuncs contains functions whose results or effects would be wrong in the VM, by full name,
// with the reason.
var refusedFuncs = map[string]string{
	"runtime.SetFinalizer":          whyMemoryDiffers,
	"runtime.AddCleanup":            whyMemoryDiffers,
	"runtime.MemProfile":            whyMemoryDiffers,
	"runtime.ReadMemStats":          whyMemoryDiffers,
	"runtime/debug.ReadGCStats":     whyMemoryDiffers,
	"testing.AllocsPerRun":          whyMemoryDiffers,
	"testing.Benchmark":             whyMemoryDiffers,
	"runtime.Stack":                 whyStackDiffers,
	"runtime/debug.Stack":           whyStackDiffers,
	"runtime/debug.PrintStack":      whyStackDiffers,
	"runtime/debug.SetPanicOnFault": "the vm engine has no memory faults",
	"testing.Main":                  whyEndsProcess,
	"(*testing.M).Run":              whyEndsProcess,
	"syscall.Exit":                  whyEndsProcess,
	"syscall.Mmap":                  whySharesMemory,
	"syscall.Mprotect":              whySharesMemory,
	"syscall.Munmap":                whySharesMemory,
}

const (
	whyMemoryDiffers = "the vm engine allocates and frees memory at other times than compiled code"
	whyStackDiffers  = "the stack is the one of the vm engine, not of the program"
	whyEndsProcess   = "it would end the farm process"
	whySharesMemory  = "it changes memory that the whole farm process uses"
)

// fixedIntrinsic wraps an intrinsic that depends neither on the machine nor on the ssa function.
func fixedIntrinsic(fn nativeFunc) intrinsicFactory {
	return func(*Machine, *ssa.Function) nativeFunc { return fn }
}

// nonNilReceiver returns the receiver in the pointer register at ptrRegs, or panics if it is nil.
func nonNilReceiver(ptrRegs rtype.Pointer) rtype.Pointer {
	p := *rtype.At[rtype.Pointer](ptrRegs, 0)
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

func setPrintResults(ptrRegs, numRegs rtype.Pointer, n int, err error) {
	*rtype.At[uint64](numRegs, 0) = uint64(n)
	setError(ptrRegs, 0, err)
}

// setError stores an error in two pointer registers.
func setError(ptrRegs rtype.Pointer, firstReg int32, err error) {
	words := rtype.At[[2]rtype.Pointer](ptrRegs, firstReg*regSize)
	words[0], words[1] = nil, nil
	if err != nil {
		dynType, data := rtype.InterfaceWords(err)
		words[0], words[1] = rtype.Itab(rtype.TypeOf(reflect.TypeFor[error]()), dynType), data
	}
}

func fmtPrint(t *thread, ptrRegs, numRegs rtype.Pointer) {
	n, err := fmt.Fprint(t.machine.options.Stdout, sliceAt[any](ptrRegs, numRegs, regs{})...)
	setPrintResults(ptrRegs, numRegs, n, err)
}

func fmtPrintln(t *thread, ptrRegs, numRegs rtype.Pointer) {
	n, err := fmt.Fprintln(t.machine.options.Stdout, sliceAt[any](ptrRegs, numRegs, regs{})...)
	setPrintResults(ptrRegs, numRegs, n, err)
}

func fmtPrintf(t *thread, ptrRegs, numRegs rtype.Pointer) {
	format := stringAt(ptrRegs, numRegs, regs{})
	args := sliceAt[any](ptrRegs, numRegs, regs{ptr: 1, num: 1}) // after the format's data and length
	n, err := fmt.Fprintf(t.machine.options.Stdout, format, args...)
	setPrintResults(ptrRegs, numRegs, n, err)
}

func osExit(_ *thread, _, numRegs rtype.Pointer) {
	panic(&ExitError{Code: intAt(numRegs, regs{})})
}

func gosched(t *thread, _, _ rtype.Pointer) {
	t.checkStop()
	runtime.Gosched()
}

func sleep(t *thread, _, numRegs rtype.Pointer) {
	timer := time.NewTimer(time.Duration(*rtype.At[int64](numRegs, 0)))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-t.run.stopped():
		panic(stopPanic{})
	}
}

// waitOrStop calls a blocking function in a new goroutine. If the run is stopped, it leaves that
// goroutine behind.
func (t *thread) waitOrStop(blockingFunc func()) {
	w := waiter{thread: t}
	w.begin()
	defer w.end()
	done := make(chan any, 1)
	go func() {
		defer func() { done <- recover() }()
		blockingFunc()
	}()
	for {
		select {
		case panicValue := <-done:
			if panicValue != nil {
				panic(panicValue)
			}
			return
		case <-w.alarm():
			w.answerAlarm()
		}
	}
}

// callOfParameter returns a function that prepares the call of a func() for a new goroutine. That
// func() is the last parameter of fn, and lies in the first pointer register.
func callOfParameter(m *Machine, fn *ssa.Function) func(t *thread, ptrRegs rtype.Pointer) *savedCall {
	params := fn.Signature.Params()
	funcType := m.typeOf(params.At(params.Len() - 1).Type())
	return func(t *thread, ptrRegs rtype.Pointer) *savedCall {
		funcValue := *rtype.At[rtype.Pointer](ptrRegs, 0)
		if funcValue == nil { // the new goroutine must panic, not its creator
			return &savedCall{target: callTarget{code: nilFuncCode}}
		}
		return &savedCall{target: t.funcTarget(funcType, funcValue)}
	}
}

// waitGroupGo implements WaitGroup.Go like a go statement.
func waitGroupGo(m *Machine, fn *ssa.Function) nativeFunc {
	prepare := callOfParameter(m, fn)
	return func(t *thread, ptrRegs, _ rtype.Pointer) {
		call := prepare(t, ptrRegs)
		// The receiver comes after the func().
		group := rtype.As[sync.WaitGroup](nonNilReceiver(rtype.Add(ptrRegs, regSize)))
		group.Add(1)
		m.startGoroutine(t.run, call, group.Done)
	}
}

// afterFunc implements time.AfterFunc. The timer starts a goroutine like a go statement, unless its
// run has ended.
func afterFunc(m *Machine, fn *ssa.Function) nativeFunc {
	prepare := callOfParameter(m, fn)
	return func(t *thread, ptrRegs, numRegs rtype.Pointer) {
		call := prepare(t, ptrRegs)
		r := t.run
		r.mapUses.Store(sharedMapUses()) // a second goroutine may come, so check maps for races
		r.timers.Add(1)                  // turns deadlock detection off for ever, because the program can reset the timer
		timer := time.AfterFunc(time.Duration(*rtype.At[int64](numRegs, 0)), func() {
			if !r.stop.Load() {
				m.startGoroutine(r, call, nil /* done */)
			}
		})
		*rtype.At[rtype.Pointer](ptrRegs, 0) = rtype.PointerTo(timer)
	}
}

// atomicPointerMethods contains the methods of sync/atomic.Pointer. Such a pointer consists of one
// word in memory.
var atomicPointerMethods = map[string]intrinsicFactory{
	"Load": fixedIntrinsic(func(_ *thread, ptrRegs, _ rtype.Pointer) {
		*rtype.At[rtype.Pointer](ptrRegs, 0) = rtype.AtomicLoad(nonNilReceiver(ptrRegs))
	}),
	"Store": fixedIntrinsic(func(_ *thread, ptrRegs, _ rtype.Pointer) {
		value, recv := pointerAt(ptrRegs, regs{}), nonNilReceiver(rtype.Add(ptrRegs, regSize))
		rtype.AtomicSwap(recv, value)
	}),
	"Swap": fixedIntrinsic(func(_ *thread, ptrRegs, _ rtype.Pointer) {
		value, recv := pointerAt(ptrRegs, regs{}), nonNilReceiver(rtype.Add(ptrRegs, regSize))
		*rtype.At[rtype.Pointer](ptrRegs, 0) = rtype.AtomicSwap(recv, value)
	}),
	"CompareAndSwap": fixedIntrinsic(func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
		old, value := pointerAt(ptrRegs, regs{}), pointerAt(ptrRegs, regs{ptr: 1})
		recv := nonNilReceiver(rtype.Add(ptrRegs, 2*regSize))
		setBool(numRegs, 0, rtype.AtomicCAS(recv, old, value))
	}),
}

// cloneMap implements the function that maps.Clone calls. The map is in an interface value.
func cloneMap(t *thread, ptrRegs, _ rtype.Pointer) {
	original := reflect.ValueOf(emptyInterfaceAt(ptrRegs, 0))
	if t.run.mapUses.Load() != nil { // the run has several goroutines
		defer t.beginMapUse(original.UnsafePointer(), false /* write */)()
	}
	clone := reflect.MakeMapWithSize(original.Type(), original.Len())
	for it := original.MapRange(); it.Next(); {
		clone.SetMapIndex(it.Key(), it.Value())
	}
	setEmptyInterface(ptrRegs, 0, clone.Interface())
}

// collectGarbage implements runtime.GC. It first clears the registers of calls that have returned,
// so that they keep nothing alive.
func collectGarbage(t *thread, _, _ rtype.Pointer) {
	firstUnused, _ := t.frameEnd()
	clear(t.ptrs[firstUnused:])
	runtime.GC()
}

// onceValue implements sync.OnceValue and sync.OnceValues.
func onceValue(m *Machine, fn *ssa.Function) nativeFunc {
	funcType := m.typeOf(fn.Signature.Params().At(0).Type())
	return func(_ *thread, ptrRegs, _ rtype.Pointer) {
		var results []reflect.Value
		funcValue := *rtype.At[rtype.Pointer](ptrRegs, 0)
		callOnce := sync.OnceFunc(func() { results = rtype.Value(funcType.runtimeType, rtype.PointerTo(&funcValue)).Call(nil) })
		*rtype.At[rtype.Pointer](ptrRegs, 0) = rtype.PointerWord(reflect.MakeFunc(funcType.reflectType, func([]reflect.Value) []reflect.Value {
			callOnce()
			return results
		}))
	}
}

func errorsAsType(m *Machine, fn *ssa.Function) nativeFunc {
	targetType := m.typeOf(fn.TypeArgs()[0])
	return func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
		target := reflect.New(targetType.reflectType)
		err, _ := interfaceAt(ptrRegs, 0, true /* hasItab */).(error)
		ok := errors.As(err, target.Interface())
		// The results are the target and then ok.
		targetType.load(ptrRegs, numRegs, target.UnsafePointer())
		setBool(numRegs, targetType.size.num*regSize, ok)
	}
}

// randN implements the function N of math/rand/v2, and the method of that name.
func randN(_ *Machine, fn *ssa.Function) nativeFunc {
	isSigned, isMethod := isSignedType(fn.TypeArgs()[0]), fn.Signature.Recv() != nil
	return func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
		n := *rtype.At[uint64](numRegs, 0)
		if n == 0 || (isSigned && int64(n) < 0) {
			panic("invalid argument to N")
		}
		draw := rand.Uint64N
		if isMethod {
			draw = rtype.As[rand.Rand](nonNilReceiver(ptrRegs)).Uint64N
		}
		*rtype.At[uint64](numRegs, 0) = draw(n)
	}
}
