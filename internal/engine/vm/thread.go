package vm

import (
	"sync/atomic"

	"farm/internal/engine/vm/rtype"
)

// This file has the call stack of the interpreter. A thread has two arrays of registers, one for
// pointers and one for numbers, and each frame uses a range of both. A caller puts the arguments
// into the registers after its frame, where the callee's frame then begins. The callee leaves its
// results in the same place. stack.go enlarges the arrays.

// thread is the state of the interpreter for one goroutine of the program, or for one callback: a
// call from native code into the VM.
type thread struct {
	machine        *Machine
	run            *run            // the run to which the thread belongs
	ptrs           []rtype.Pointer // the pointer registers of all frames
	nums           []uint64        // the number registers of all frames
	ptrEnd, numEnd int             // registers that frames may use without a call of ensureRegisters
	registersMoved bool            // the registers have a new address since the current instruction began
	frames         []frame         // the frames above top have no flags, deferred calls or panic
	top            int             // index of the innermost frame, or -1
	// charges has an entry for each frame with flagCharged: the registers that the frames up to
	// this one would need without optimisations. The limit of the stack applies to this sum.
	charges []charge
	pc      uint64         // address of the current instruction; set only before calls and possible panics
	panics  []*activePanic // the latest last
	// inNativeDefer is set while a panic runs a deferred native function. If this function is
	// recover itself, it must return nil.
	inNativeDefer bool

	isFirst        bool          // this is the first goroutine of its run
	isCallback     bool          // native code called the VM
	callbackNumber int64         // number of callbacks in progress when this one began, including itself
	nestedCalls    int           // depth of calls from native code into this thread
	lockTriedAt    atomic.Uint64 // run.transitions before the last attempt to get a lock; see deadlock.go
	stringOperands [2]string     // scratch memory of operandMemory
}

// frame is the activation of one function.
type frame struct {
	code               *funcCode
	pc                 int // offset of the next instruction from the first one, in bytes
	firstPtr, firstNum int // first registers of the frame
	flags              uint8
	defers             *deferList
	deferPanic         *activePanic // if a panic runs this deferred function: that panic
}

// Flags of a frame.
const (
	flagReturnsToGo = 1 << iota // execute returns when this frame returns
	flagUnwinding               // a panic runs this deferred function; when it returns, the panic continues
	flagMustClear               // defers or deferPanic is set, so the return must clear the frame with pop
	flagDeferred                // this deferred function runs because its caller returns
	flagCharged                 // thread.charges has an entry for this frame
)

// deferList contains the deferred calls of a frame, the latest first.
type deferList struct{ top *savedCall }

// savedCall is the call in a defer or go statement, with a copy of its arguments.
type savedCall struct {
	target   callTarget
	ptrs     []rtype.Pointer
	nums     []uint64
	callSize regs       // enough registers for the arguments and the results
	next     *savedCall // the call that was deferred before this one
}

// callTarget is a function that can be called. closure contains its captured variables; it is nil
// if there are none.
type callTarget struct {
	code    *funcCode
	closure *rtype.Func
}

// Sizes of a new thread.
const (
	initialRegisters = 384
	initialPtrEnd    = 32 // small, because reset clears the pointer registers up to ptrEnd
	initialFrames    = 32
)

func newThread(m *Machine, r *run) *thread {
	return &thread{
		machine: m, run: r, ptrs: make([]rtype.Pointer, initialRegisters), nums: make([]uint64, initialRegisters),
		ptrEnd: min(initialPtrEnd, m.limits.Registers), numEnd: min(initialRegisters, m.limits.Registers),
		frames: make([]frame, min(initialFrames, m.limits.Frames)), top: -1,
	}
}

// maxPooledRegisters is the greatest number of registers, or of frames, in a thread that is kept
// for reuse.
const maxPooledRegisters = 16 << 10

// release makes a thread available for reuse after its call has returned.
func (t *thread) release() {
	if t.reset() {
		t.machine.threadPool.Put(t)
	}
}

// reset prepares a thread for another call. It returns false if the thread is too large to keep.
func (t *thread) reset() bool {
	if len(t.ptrs) > maxPooledRegisters || len(t.nums) > maxPooledRegisters || len(t.frames) > maxPooledRegisters {
		return false
	}
	limit := t.machine.limits.Registers
	if t.ptrEnd == limit { // frames may have used registers beyond the limit
		t.ptrEnd = len(t.ptrs)
	}
	// Old pointers would keep garbage alive. The assignment of an array clears the first registers
	// faster than clear, and most callbacks use no others.
	*(*[initialPtrEnd]rtype.Pointer)(t.ptrs) = [initialPtrEnd]rtype.Pointer{}
	if t.ptrEnd > initialPtrEnd {
		clear(t.ptrs[initialPtrEnd:t.ptrEnd])
	}
	t.ptrEnd = min(initialPtrEnd, limit)
	t.run = nil
	return true
}

// registersAt returns the addresses of pointer register firstPtr and number register firstNum.
func (t *thread) registersAt(firstPtr, firstNum int) (ptrRegs, numRegs rtype.Pointer) {
	return rtype.PointerTo(&t.ptrs[firstPtr]), rtype.PointerTo(&t.nums[firstNum])
}

// frameEnd returns the first registers after the innermost frame.
func (t *thread) frameEnd() (firstPtr, firstNum int) {
	if t.top < 0 {
		return 0, 0
	}
	fr := &t.frames[t.top]
	return fr.firstPtr + int(fr.code.frameSize.ptr), fr.firstNum + int(fr.code.frameSize.num)
}

// placeArguments copies the arguments of a deferred call, or of a go statement, to the registers
// after the innermost frame. It returns the first of these registers.
func (t *thread) placeArguments(call *savedCall) (firstPtr, firstNum int) {
	firstPtr, firstNum = t.frameEnd()
	t.ensureRegisters(firstPtr+int(call.callSize.ptr), firstNum+int(call.callSize.num))
	copy(t.ptrs[firstPtr:], call.ptrs)
	copy(t.nums[firstNum:], call.nums)
	return firstPtr, firstNum
}

// push adds a frame for a call whose arguments begin at registers firstPtr and firstNum.
func (t *thread) push(callee callTarget, firstPtr, firstNum int) *frame {
	code := callee.code
	// Deep in a recursion, a function whose frame has grown through inlining runs its fallback, a
	// second compilation with a small frame.
	if t.top >= deepStack && code.isWideRecursion {
		code = code.ensureFallback().code
	}
	if !t.hasRoom(code, firstPtr, firstNum) {
		code = t.makeRoom(code, firstPtr, firstNum)
	}
	if callee.closure != nil { // the captured variables follow the parameters
		copyFew(t.ptrs[firstPtr+int(code.paramSize.ptr):], callee.closure.Ptrs)
		copyFew(t.nums[firstNum+int(code.paramSize.num):], callee.closure.Nums)
	}
	t.top++
	fr := &t.frames[t.top]
	fr.code, fr.pc = code, 0
	fr.firstPtr, fr.firstNum = firstPtr, firstNum
	return fr
}

// copyFew copies registers. For a few of them, it is faster than the call that copy makes.
func copyFew[R any](dst, src []R) {
	for i, r := range src { //nolint:staticcheck // copy is slower
		dst[i] = r
	}
}

// pop removes the innermost frame.
func (t *thread) pop() {
	t.frames[t.top] = frame{}
	t.top--
}

// call calls a function whose arguments are in the registers after the innermost frame. It returns
// when the function has returned.
func (t *thread) call(callee callTarget) {
	firstPtr, firstNum := t.frameEnd()
	code := callee.code.compiled()
	if code.native != nil {
		ptrRegs, numRegs := t.registersAt(firstPtr, firstNum)
		code.native(t, ptrRegs, numRegs)
		return
	}
	t.push(callee, firstPtr, firstNum).flags = flagReturnsToGo
	t.interpret(t.top)
}

// loopExit is the reason why execute, the interpreter's loop, has returned.
type loopExit int

const (
	exitReturned      loopExit = iota // a frame with flagReturnsToGo has returned
	exitDeferReturned                 // a deferred function has returned to a panic
	exitPanicked                      // a new panic has started
)

// interpret continues with the innermost frame until the frame with the index bottomFrame has
// returned. If a panic leaves that frame, interpret panics.
func (t *thread) interpret(bottomFrame int) {
	for t.execute() != exitReturned {
		t.unwind(bottomFrame) // selects the next deferred call, or the code after a recovery
	}
}
