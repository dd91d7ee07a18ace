package vm

import (
	"sync"
	"sync/atomic"

	"farm/internal/engine/vm/rtype"
)

// This file has intrinsics, the VM's own faster versions, for common functions of sync and
// sync/atomic. Each finds its receiver in the first pointer register at ptrRegs and its arguments
// in the first number registers at numRegs, and overwrites these with its results.
// Lock and RLock, which can block, are in locks.go.

func addSyncIntrinsics() {
	methods := map[string]nativeFunc{
		"(*sync.Mutex).Unlock": func(_ *thread, ptrRegs, _ rtype.Pointer) { rtype.As[sync.Mutex](nonNilReceiver(ptrRegs)).Unlock() },
		"(*sync.Mutex).TryLock": func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
			setBool(numRegs, 0, rtype.As[sync.Mutex](nonNilReceiver(ptrRegs)).TryLock())
		},
		"(*sync.RWMutex).Unlock":  func(_ *thread, ptrRegs, _ rtype.Pointer) { rtype.As[sync.RWMutex](nonNilReceiver(ptrRegs)).Unlock() },
		"(*sync.RWMutex).RUnlock": func(_ *thread, ptrRegs, _ rtype.Pointer) { rtype.As[sync.RWMutex](nonNilReceiver(ptrRegs)).RUnlock() },
		"(*sync.WaitGroup).Done":  func(_ *thread, ptrRegs, _ rtype.Pointer) { rtype.As[sync.WaitGroup](nonNilReceiver(ptrRegs)).Done() },
		"(*sync.WaitGroup).Add": func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
			rtype.As[sync.WaitGroup](nonNilReceiver(ptrRegs)).Add(int(*rtype.At[int64](numRegs, 0)))
		},
		"(*sync/atomic.Bool).Load": func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
			setBool(numRegs, 0, rtype.As[atomic.Bool](nonNilReceiver(ptrRegs)).Load())
		},
		"(*sync/atomic.Bool).Store": func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
			rtype.As[atomic.Bool](nonNilReceiver(ptrRegs)).Store(*rtype.At[uint64](numRegs, 0) != 0)
		},
	}
	for name, fn := range methods {
		intrinsics[name] = fixedIntrinsic(fn)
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
	for name, fn := range ops {
		intrinsics["(*sync/atomic."+typ+")."+name] = fixedIntrinsic(fn)
		intrinsics["sync/atomic."+name+typ] = fixedIntrinsic(fn)
	}
}

// atomicIntFuncs returns the operations of the type T of sync/atomic, which holds an N. T must have
// the same memory layout as N.
func atomicIntFuncs[T any, N int32 | int64 | uint32 | uint64, P interface {
	*T
	Load() N
	Store(N)
	Add(N) N
	Swap(N) N
	CompareAndSwap(N, N) bool
}]() map[string]nativeFunc {
	receiver := func(ptrRegs rtype.Pointer) P { return P(rtype.As[T](nonNilReceiver(ptrRegs))) }
	arg := func(numRegs rtype.Pointer, offset int32) N { return N(*rtype.At[uint64](numRegs, offset)) }
	setResult := func(numRegs rtype.Pointer, n N) { *rtype.At[uint64](numRegs, 0) = uint64(n) }
	return map[string]nativeFunc{
		"Load":  func(_ *thread, ptrRegs, numRegs rtype.Pointer) { setResult(numRegs, receiver(ptrRegs).Load()) },
		"Store": func(_ *thread, ptrRegs, numRegs rtype.Pointer) { receiver(ptrRegs).Store(arg(numRegs, 0)) },
		"Add": func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
			setResult(numRegs, receiver(ptrRegs).Add(arg(numRegs, 0)))
		},
		"Swap": func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
			setResult(numRegs, receiver(ptrRegs).Swap(arg(numRegs, 0)))
		},
		"CompareAndSwap": func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
			setBool(numRegs, 0, receiver(ptrRegs).CompareAndSwap(arg(numRegs, 0), arg(numRegs, regSize)))
		},
	}
}
