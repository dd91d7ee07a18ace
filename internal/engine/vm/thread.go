package vm

import (
	"sync/atomic"

	"farm/internal/engine/vm/rtype"
)

// thread is the state of the interpreter for one goroutine of the program, or for one call from
// native code into the VM.
type thread struct {
	machine        *Machine
	run            *run // the run to which the thread belongs
	ptrs           []rtype.Pointer
	nums           []uint64
	ptrEnd, numEnd int // registers that frames may use without a call of ensureRegisters
	// For each frame with flagCharged: the registers that the frames up to it would need without
	// optimisations. The limit of the stack applies to this sum.
	charges        []charge
	frames         []frame // the frames above top are zero
	top            int     // index of the innermost frame, or -1
	pc             uint64  // address of the instruction that may panic
	panics         []*panicking
	isCallback     bool          // native code called the VM
	registersMoved bool          // the registers have a new address since the current instruction began
	isFirst        bool          // this is the first goroutine of its run
	lockTriedAt    atomic.Uint64 // run.transitions before the last attempt to get a lock
	callbackNumber int64         // number of callbacks in progress when this one began, including itself
	nestedCalls    int           // depth of calls from native code into this thread
	// A panic is running a deferred native function. If this function is recover itself, it must
	// return nil.
	inNativeDefer  bool
	stringOperands [2]string // memory for string operands
}

// frame is the activation of one function.
type frame struct {
	code               *funcCode
	pc                 int // offset of the next instruction from the first one, in bytes
	firstPtr, firstNum int // first registers of the frame
	flags              uint8
	defers             *deferList
	deferPanic         *panicking // if a panic runs this deferred function: that panic
}

// Flags of a frame.
const (
	flagReturnsToGo = 1 << iota // execute returns when this frame returns
	flagUnwinding               // a panic runs this deferred function; when it returns, the panic continues
	flagMustClear               // defers or deferPanic is set, so pop must clear the frame
	flagDeferred                // this deferred function runs because its caller returns
	flagCharged                 // thread.charges has an entry for this frame
)

// deferList contains the deferred calls of a frame, the latest first.
type deferList struct{ top *deferred }

type deferred struct {
	target   target
	ptrs     []rtype.Pointer
	nums     []uint64
	callSize regs // enough registers for the arguments and the results
	next     *deferred
}

// target is a function that can be called. closure contains its captured variables; it is nil if
// there are none.
type target struct {
	code    *funcCode
	closure *rtype.Func
}

// Sizes of a new thread.
const (
	initialRegisters = 384
	initialPtrEnd    = 32 // small, because release clears the pointer registers up to ptrEnd
	initialFrames    = 32
)

func newThread(m *Machine, r *run) *thread {
	t := &thread{machine: m, run: r, frames: make([]frame, min(initialFrames, m.limits.Frames)), top: -1}
	t.ptrs, t.nums = make([]rtype.Pointer, initialRegisters), make([]uint64, initialRegisters)
	t.ptrEnd, t.numEnd = min(initialPtrEnd, m.limits.Registers), min(initialRegisters, m.limits.Registers)
	return t
}

// maxPooledRegisters is the greatest number of registers, or of frames, in a thread that is kept
// for reuse.
const maxPooledRegisters = 16 << 10

// release makes a thread available for reuse after its call has returned.
func (t *thread) release() {
	if t.reset() {
		t.machine.threads.Put(t)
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
	// An assignment clears the first registers without a call, and most callbacks use no others.
	*(*[initialPtrEnd]rtype.Pointer)(t.ptrs) = [initialPtrEnd]rtype.Pointer{}
	if t.ptrEnd > initialPtrEnd {
		clear(t.ptrs[initialPtrEnd:t.ptrEnd])
	}
	t.ptrEnd = min(initialPtrEnd, limit)
	t.run = nil
	return true
}

// registersAt returns the addresses of pointer register p and number register n.
func (t *thread) registersAt(p, n int) (pregs, nregs rtype.Pointer) {
	return rtype.PointerTo(&t.ptrs[p]), rtype.PointerTo(&t.nums[n])
}

// frameEnd returns the first registers after the innermost frame.
func (t *thread) frameEnd() (p, n int) {
	if t.top < 0 {
		return 0, 0
	}
	f := &t.frames[t.top]
	return f.firstPtr + int(f.code.frameSize.ptr), f.firstNum + int(f.code.frameSize.num)
}

// placeArguments copies the arguments of a deferred call, or of a go statement, to the registers
// after the innermost frame. It returns the first of these registers.
func (t *thread) placeArguments(d *deferred) (p, n int) {
	p, n = t.frameEnd()
	t.ensureRegisters(p+int(d.callSize.ptr), n+int(d.callSize.num))
	copy(t.ptrs[p:], d.ptrs)
	copy(t.nums[n:], d.nums)
	return p, n
}

// push adds a frame for a call whose arguments begin at registers p and n.
func (t *thread) push(callee target, p, n int) *frame {
	c := callee.code
	// Deep in a recursion, a function whose frame has grown through inlining runs its fallback, a
	// second compilation with a small frame.
	if t.top >= deepStack && c.isWideRecursion {
		c = c.ensureFallback().code
	}
	if !t.hasRoom(c, p, n) {
		c = t.makeRoom(c, p, n)
	}
	if callee.closure != nil { // the captured variables follow the parameters
		copyFew(t.ptrs[p+int(c.paramSize.ptr):], callee.closure.Ptrs)
		copyFew(t.nums[n+int(c.paramSize.num):], callee.closure.Nums)
	}
	t.top++
	f := &t.frames[t.top]
	f.code, f.firstPtr, f.firstNum, f.pc = c, p, n, 0
	return f
}

// copyFew copies registers. For a few of them, it is faster than the call that copy makes.
func copyFew[R any](dst, src []R) {
	for i, r := range src { //nolint:staticcheck // see above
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
func (t *thread) call(callee target) {
	p, n := t.frameEnd()
	c := callee.code.compiled()
	if c.native != nil {
		pregs, nregs := t.registersAt(p, n)
		c.native(t, pregs, nregs)
		return
	}
	t.push(callee, p, n).flags = flagReturnsToGo
	t.interpret(t.top)
}

// loopExit is the reason why execute returned.
type loopExit int

const (
	exitReturned      loopExit = iota // a frame with flagReturnsToGo has returned
	exitDeferReturned                 // a deferred function has returned to a panic
	exitPanicked                      // a new panic has started
)

// interpret continues with the innermost frame until the frame with index base has returned. If
// that frame panics, interpret panics.
func (t *thread) interpret(base int) {
	for how := t.execute(); how != exitReturned; how = t.execute() {
		t.unwind(base)
	}
}
