package vm

import (
	"sort"

	"farm/internal/engine/vm/rtype"
)

// This file replaces the functions of package sort that call a function of the program many times.
// They use the real algorithms, but run that function in the interpreter thread of their caller,
// which is faster than a new thread for each call. Each replacement, an intrinsic, finds its
// arguments in the first registers at ptrRegs and numRegs, and overwrites them with its results.

func addSortIntrinsics() {
	intrinsics["sort.Slice"] = sortIntrinsic(sort.Slice)
	intrinsics["sort.SliceStable"] = sortIntrinsic(sort.SliceStable)
	intrinsics["sort.Search"] = fixedIntrinsic(sortSearch)
}

// sortSearch implements Search(n int, f func(int) bool) int.
func sortSearch(t *thread, ptrRegs, numRegs rtype.Pointer) {
	size, predicate := intAt(numRegs, regs{}), pointerAt(ptrRegs, regs{})
	var index int
	if callee, ok := vmFuncOf(predicate); ok {
		t.withGoFunc(callee, func(goFunc func(i, j int) bool) {
			index = sort.Search(size, func(i int) bool { return goFunc(i, 0 /* unused */) })
		})
	} else {
		index = sort.Search(size, *rtype.As[func(int) bool](rtype.PointerTo(&predicate)))
	}
	// The calls may have moved the registers, so numRegs is no longer valid.
	_, resultReg := t.frameEnd()
	t.nums[resultReg] = uint64(index)
}

func sortIntrinsic(sortFunc func(slice any, less func(i, j int) bool)) intrinsicFactory {
	return fixedIntrinsic(func(t *thread, ptrRegs, _ rtype.Pointer) {
		slice := emptyInterfaceAt(ptrRegs, 0)
		lessValue := pointerAt(ptrRegs, regs{ptr: 2}) // after the two words of the interface
		if callee, ok := vmFuncOf(lessValue); ok {
			t.withGoFunc(callee, func(less func(i, j int) bool) { sortFunc(slice, less) })
			return
		}
		sortFunc(slice, *rtype.As[func(i, j int) bool](rtype.PointerTo(&lessValue)))
	})
}

// vmFuncOf returns the VM function in a function value. It returns false if the value is nil or
// contains a native function.
func vmFuncOf(funcValue rtype.Pointer) (callTarget, bool) {
	if funcValue == nil {
		return callTarget{}, false
	}
	closure := rtype.FuncOf(funcValue)
	if closure == nil {
		return callTarget{}, false
	}
	body, ok := closure.Body.(*closureBody)
	if !ok || body.code().compiled().native != nil {
		return callTarget{}, false
	}
	return callTarget{body.code(), closure}, true
}

// withGoFunc wraps a VM function as a Go function, and passes that to use. The VM function must
// have one or two parameters of type int and return a bool. Its frames are above those of the
// caller in this thread, so use must not keep the Go function.
func (t *thread) withGoFunc(callee callTarget, use func(goFunc func(i, j int) bool)) {
	pc := t.pc // the callee changes it
	// A stack trace finds the place of this call in the caller's frame.
	if t.top >= 0 { // there is no frame if a goroutine begins with this call
		caller := &t.frames[t.top]
		returnAddress := int(pc-caller.code.startAddr) + instrSize // the instruction after this call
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
	firstPtr, firstNum := t.frameEnd() // the callee's first registers; its result replaces t.nums[firstNum]
	use(func(i, j int) bool {
		t.checkStop()
		t.nums[firstNum], t.nums[firstNum+1] = uint64(i), uint64(j)
		t.push(callee, firstPtr, firstNum).flags = flagReturnsToGo
		t.interpret(t.top)
		return t.nums[firstNum] != 0
	})
}
