package vm

import (
	"sort"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// addSortIntrinsics adds the functions of package sort that call a function of the program many
// times. They use the native algorithms, but call the function in the thread of the caller, which
// is faster than a new thread for each call.
func addSortIntrinsics() {
	intrinsics["sort.Slice"] = sortIntrinsic(sort.Slice)
	intrinsics["sort.SliceStable"] = sortIntrinsic(sort.SliceStable)
	intrinsics["sort.Search"] = sameForAll(func(t *thread, pregs, nregs rtype.Pointer) {
		at := 0
		size, f := int(*rtype.At[int64](nregs, 0)), *rtype.At[rtype.Pointer](pregs, 0)
		if callee, ok := vmFuncOf(f); ok {
			t.withGoFunc(callee, func(call func(i, j int) bool) {
				at = sort.Search(size, func(i int) bool { return call(i, 0) })
			})
		} else {
			at = sort.Search(size, *rtype.As[func(int) bool](rtype.PointerTo(&f)))
		}
		// The calls may have moved the registers, so nregs is no longer valid.
		_, n := t.frameEnd()
		t.nums[n] = uint64(at)
	})
}

func sortIntrinsic(by func(x any, less func(i, j int) bool)) func(*Machine, *ssa.Function) nativeFunc {
	return sameForAll(func(t *thread, pregs, _ rtype.Pointer) {
		// The slice, as an any, takes two pointer registers, and the function less the third.
		x, f := emptyInterfaceAt(pregs, 0), *rtype.At[rtype.Pointer](pregs, 16)
		if callee, ok := vmFuncOf(f); ok {
			t.withGoFunc(callee, func(less func(i, j int) bool) { by(x, less) })
			return
		}
		by(x, *rtype.As[func(i, j int) bool](rtype.PointerTo(&f)))
	})
}

// vmFuncOf returns the VM function in a function value. It returns false if the value is nil or
// contains a native function.
func vmFuncOf(f rtype.Pointer) (target, bool) {
	if f == nil {
		return target{}, false
	}
	fn := rtype.FuncOf(f)
	if fn == nil {
		return target{}, false
	}
	body, ok := fn.Body.(*closureBody)
	if !ok || body.code().compiled().native != nil {
		return target{}, false
	}
	return target{body.code(), fn}, true
}

// withGoFunc wraps the VM function callee as a Go function, and passes that to the callback do. The
// callee must have one or two parameters of type int and return a bool. Its frames are above those
// of the caller in this thread, so the callback must not keep the Go function.
func (t *thread) withGoFunc(callee target, do func(call func(i, j int) bool)) {
	pc := t.pc
	if t.top >= 0 { // there is no frame if a goroutine begins with this call
		caller := &t.frames[t.top]
		returnAddress := int(pc-caller.code.base) + instrSize // the instruction after this call
		caller.pc = returnAddress
	}
	t.nestedCalls++
	defer func() {
		t.pc = pc
		t.nestedCalls--
		// The callee may have enlarged the stack, and t.interpret clears the flag that records
		// this. With the flag set, the caller's interpreter loads its register addresses again.
		t.registersMoved = true
	}()
	p, n := t.frameEnd() // the callee's first registers; its result replaces t.nums[n]
	do(func(i, j int) bool {
		t.checkStop()
		t.nums[n], t.nums[n+1] = uint64(i), uint64(j)
		t.push(callee, p, n).flags = flagReturnsToGo
		t.interpret(t.top)
		return t.nums[n] != 0
	})
}
