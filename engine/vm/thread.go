package vm

import (
	"sync/atomic"

	"farm/engine/vm/rtype"
)

// thread is the state of the interpreter for one goroutine of the program, or for one call from
// native code into the VM.
type thread struct {
	machine        *Machine
	run            *run // the run to which the thread belongs
	ptrs           []rtype.Pointer
	nums           []uint64
	frames         []frame // the frames above top are zero
	top            int     // index of the innermost frame, or -1
	pc             uint64  // address of the instruction that may panic
	panics         []*panicking
	isCallback     bool          // native code called the VM
	registersMoved bool          // the registers have a new address since the current instruction began
	isFirst        bool          // this is the first goroutine of its run
	lockTriedAt    atomic.Uint64 // number of transitions of the run before the last attempt to get a lock
	nestedCalls    int           // depth of calls from native code into this thread
	// A panic is running a deferred native function. If this function is recover itself, it must
	// return nil.
	inNativeDefer  bool
	callbackPanic  *panicking // the panic for which native code makes the next call
	stringOperands [2]string  // memory for string operands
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
)

// deferList contains the deferred calls of a frame, the latest first.
type deferList struct{ top *deferred }

type deferred struct {
	target target
	ptrs   []rtype.Pointer
	nums   []uint64
	next   *deferred
}

// target is a function that can be called. closure contains its captured variables; it is nil if
// there are none.
type target struct {
	code    *funcCode
	closure *rtype.Func
}

// Sizes of a new thread, unless MachineLimits are smaller.
const (
	initialRegisters = maxCallRegisters + 128 // few, because release clears them after each call
	initialFrames    = 32
)

// maxCallRegisters is the greatest number of registers of each kind for the arguments, and for the
// results, of one call.
const maxCallRegisters = 256

func newThread(m *Machine, r *run) *thread {
	registers, frames := min(initialRegisters, m.limits.Registers), min(initialFrames, m.limits.Frames)
	return &thread{machine: m, run: r, ptrs: make([]rtype.Pointer, registers), nums: make([]uint64, registers), frames: make([]frame, frames), top: -1}
}

// maxPooledRegisters is the greatest size of a thread that is kept for reuse.
const maxPooledRegisters = 16 << 10

// release makes a thread available for reuse after its call has returned.
func (t *thread) release() {
	if len(t.ptrs) > maxPooledRegisters || len(t.nums) > maxPooledRegisters || len(t.frames) > maxPooledRegisters {
		return
	}
	clear(t.ptrs)
	t.run = nil
	t.machine.threads.Put(t)
}

// ensureRegisters ensures that the thread has registers for a frame of c that begins at p and n, and for
// the arguments of its calls.
func (t *thread) ensureRegisters(c *funcCode, p, n int) {
	if need := p + int(c.frameSize.ptr) + maxCallRegisters; need > len(t.ptrs) {
		t.checkRegisterLimit(need)
		ptrs := make([]rtype.Pointer, min(2*need, t.machine.limits.Registers))
		copy(ptrs, t.ptrs)
		t.ptrs, t.registersMoved = ptrs, true
	}
	if need := n + int(c.frameSize.num) + maxCallRegisters; need > len(t.nums) {
		t.checkRegisterLimit(need)
		nums := make([]uint64, min(2*need, t.machine.limits.Registers))
		copy(nums, t.nums)
		t.nums, t.registersMoved = nums, true
	}
	if t.top+2 > len(t.frames) {
		if t.top+2 > t.machine.limits.Frames {
			panic(&ResourceError{What: StackOverflow, Limit: int64(t.machine.limits.Frames)})
		}
		frames := make([]frame, min(2*len(t.frames), t.machine.limits.Frames))
		copy(frames, t.frames)
		t.frames = frames
	}
}

func (t *thread) checkRegisterLimit(registers int) {
	if registers > t.machine.limits.Registers {
		panic(&ResourceError{What: StackOverflow, Limit: int64(t.machine.limits.Registers)})
	}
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

// push adds a frame for a call whose arguments begin at registers p and n.
func (t *thread) push(callee target, p, n int) *frame {
	c := callee.code
	t.ensureRegisters(c, p, n)
	if callee.closure != nil {
		copy(t.ptrs[p+int(c.paramSize.ptr):], callee.closure.Ptrs)
		copy(t.nums[n+int(c.paramSize.num):], callee.closure.Nums)
	}
	t.top++
	f := &t.frames[t.top]
	f.code, f.firstPtr, f.firstNum, f.pc = c, p, n, 0
	return f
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
		t.ensureRegisters(c, p, n)
		pregs, nregs := t.registersAt(p, n)
		c.native(t, pregs, nregs)
		return
	}
	f := t.push(callee, p, n)
	f.flags = flagReturnsToGo
	if t.callbackPanic != nil {
		f.deferPanic, f.flags, t.callbackPanic = t.callbackPanic, flagReturnsToGo|flagMustClear, nil
	}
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
