package vm

import (
	"sync"
	"sync/atomic"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// addSyncIntrinsics adds frequently used functions of packages sync and sync/atomic. As intrinsics
// they do not need package reflect.
func addSyncIntrinsics() {
	for name, fn := range map[string]nativeFunc{
		"(*sync.Mutex).Unlock": func(_ *thread, pregs, _ rtype.Pointer) { rtype.As[sync.Mutex](nonNilReceiver(pregs)).Unlock() },
		"(*sync.Mutex).TryLock": func(_ *thread, pregs, nregs rtype.Pointer) {
			setBool(nregs, 0, rtype.As[sync.Mutex](nonNilReceiver(pregs)).TryLock())
		},
		"(*sync.RWMutex).Unlock":  func(_ *thread, pregs, _ rtype.Pointer) { rtype.As[sync.RWMutex](nonNilReceiver(pregs)).Unlock() },
		"(*sync.RWMutex).RUnlock": func(_ *thread, pregs, _ rtype.Pointer) { rtype.As[sync.RWMutex](nonNilReceiver(pregs)).RUnlock() },
		"(*sync.WaitGroup).Done":  func(_ *thread, pregs, _ rtype.Pointer) { rtype.As[sync.WaitGroup](nonNilReceiver(pregs)).Done() },
		"(*sync.WaitGroup).Add": func(_ *thread, pregs, nregs rtype.Pointer) {
			rtype.As[sync.WaitGroup](nonNilReceiver(pregs)).Add(int(*rtype.At[int64](nregs, 0)))
		},
		"(*sync/atomic.Bool).Load": func(_ *thread, pregs, nregs rtype.Pointer) {
			setBool(nregs, 0, rtype.As[atomic.Bool](nonNilReceiver(pregs)).Load())
		},
		"(*sync/atomic.Bool).Store": func(_ *thread, pregs, nregs rtype.Pointer) {
			rtype.As[atomic.Bool](nonNilReceiver(pregs)).Store(*rtype.At[uint64](nregs, 0) != 0)
		},
	} {
		intrinsics[name] = sameForAll(fn)
	}
	addAtomicIntrinsics("Int32", atomicIntFuncs[atomic.Int32, int32]())
	addAtomicIntrinsics("Int64", atomicIntFuncs[atomic.Int64, int64]())
	addAtomicIntrinsics("Uint32", atomicIntFuncs[atomic.Uint32, uint32]())
	addAtomicIntrinsics("Uint64", atomicIntFuncs[atomic.Uint64, uint64]())
}

// addAtomicIntrinsics adds the methods of an integer type of sync/atomic, and the functions that do
// the same for an ordinary integer. A method has its receiver after the arguments, while a function
// has the address before them. This makes no difference, because the address is in a pointer
// register and the arguments are in number registers.
func addAtomicIntrinsics(typ string, ops map[string]nativeFunc) {
	for op, fn := range ops {
		make := func(*Machine, *ssa.Function) nativeFunc { return fn }
		intrinsics["(*sync/atomic."+typ+")."+op] = make
		intrinsics["sync/atomic."+op+typ] = make
	}
}

// atomicIntFuncs returns the operations of an integer type of sync/atomic. The type must have the
// same memory layout as the integer.
func atomicIntFuncs[T any, N int32 | int64 | uint32 | uint64, P interface {
	*T
	Load() N
	Store(N)
	Add(N) N
	Swap(N) N
	CompareAndSwap(N, N) bool
}]() map[string]nativeFunc {
	at := func(pregs rtype.Pointer) P { return P(rtype.As[T](nonNilReceiver(pregs))) }
	arg := func(nregs rtype.Pointer, off int32) N { return N(*rtype.At[uint64](nregs, off)) }
	give := func(nregs rtype.Pointer, n N) { *rtype.At[uint64](nregs, 0) = uint64(n) }
	return map[string]nativeFunc{
		"Load":  func(_ *thread, pregs, nregs rtype.Pointer) { give(nregs, at(pregs).Load()) },
		"Store": func(_ *thread, pregs, nregs rtype.Pointer) { at(pregs).Store(arg(nregs, 0)) },
		"Add":   func(_ *thread, pregs, nregs rtype.Pointer) { give(nregs, at(pregs).Add(arg(nregs, 0))) },
		"Swap":  func(_ *thread, pregs, nregs rtype.Pointer) { give(nregs, at(pregs).Swap(arg(nregs, 0))) },
		"CompareAndSwap": func(_ *thread, pregs, nregs rtype.Pointer) {
			setBool(nregs, 0, at(pregs).CompareAndSwap(arg(nregs, 0), arg(nregs, 8)))
		},
	}
}
