package vm

// This file enlarges the frames and registers of a thread, and detects an overflow of this stack.
//
// Optimisations enlarge frames, but must not make a stack overflow earlier. So the limit
// MachineLimits.Registers does not apply to the real sizes of the frames, but to their charges. The
// charge of a function is the size that its frame has without optimisations, in modePlain.
//
// Almost all stacks stay below the limit with their real sizes, and nobody computes a charge. A
// call whose frame would end beyond the limit adds up the charges, and overflows if their sum
// exceeds the limit too. Otherwise it runs a second compilation of the callee, in modeCompact.
//
// For example, let the limit be 1,000, and let inlining enlarge a frame from 10 to 100 registers.
// The first 10 calls of a recursion run the fast code, the next 90 run the compact code, and the
// stack overflows with 1,900 registers. The fast code alone would need 10,000.
//
// So a runaway recursion ends with less than twice the limit. Only small arrays can take more: they
// are arguments and results too, so the compact code must keep them in registers. Such a value has
// up to maxValueRegisters registers for a charge of one, which makes ten times the limit at worst.

// deepStack is the number of frames from which recursive functions run their compact code. A ray
// tracer thus gets inlined vectors, while a search through a million nodes keeps its small frames.
const deepStack = 512

// fallback has the small code and the charge of a function, for a stack that is deep or has reached
// its limit.
type fallback struct {
	code   *funcCode // the function in modeCompact
	charge regs
}

// charge is a sum of charges, which may not fit into regs.
type charge struct{ ptr, num int }

func (c charge) plus(r regs) charge { return charge{c.ptr + int(r.ptr), c.num + int(r.num)} }

// hasRoom reports whether the thread can push a frame for a function without growing. The frame
// begins at the registers firstPtr and firstNum.
func (t *thread) hasRoom(code *funcCode, firstPtr, firstNum int) bool {
	// The new frame gets the index top+1, so frames needs the length top+2.
	return firstPtr+code.needPtrs <= t.ptrEnd && firstNum+code.needNums <= t.numEnd && t.top+2 <= len(t.frames)
}

// makeRoom enlarges the stack for a call whose frame begins at firstPtr and firstNum. It returns
// the code that the call must run: the given code, or its compact form. It panics with a
// *ResourceError if the stack overflows.
func (t *thread) makeRoom(code *funcCode, firstPtr, firstNum int) *funcCode {
	limits := &t.machine.limits
	if max(firstPtr+code.needPtrs, firstNum+code.needNums) > limits.Registers {
		calleeFallback := code.ensureFallback()
		total := t.chargeFrames().plus(calleeFallback.charge)
		if max(total.ptr, total.num) > limits.Registers {
			panic(&ResourceError{What: StackOverflow, Limit: int64(limits.Registers)})
		}
		code = calleeFallback.code
	}
	t.ensureRegisters(firstPtr+code.needPtrs, firstNum+code.needNums)
	if needFrames := t.top + 2; needFrames > len(t.frames) {
		if needFrames > limits.Frames {
			panic(&ResourceError{What: StackOverflow, Limit: int64(limits.Frames)})
		}
		frames := make([]frame, min(2*len(t.frames), limits.Frames))
		copy(frames, t.frames)
		t.frames = frames
	}
	return code
}

// ensureRegisters ensures that the thread has the given numbers of registers. It keeps ptrEnd and
// numEnd within the limit, so that each call beyond the limit goes through makeRoom.
func (t *thread) ensureRegisters(needPtrs, needNums int) {
	limit := t.machine.limits.Registers
	if needPtrs > len(t.ptrs) {
		t.ptrs = enlarged(t.ptrs, needPtrs, limit)
		t.registersMoved = true
	}
	// ptrEnd grows only on demand, because the reuse of a thread clears all registers up to it.
	if needPtrs > t.ptrEnd {
		t.ptrEnd = min(2*needPtrs, len(t.ptrs), limit)
	}
	if needNums > len(t.nums) {
		t.nums = enlarged(t.nums, needNums, limit)
		t.registersMoved = true
		t.numEnd = min(len(t.nums), limit)
	}
}

// enlarged returns a copy of the registers that has room to spare, but little beyond the limit.
func enlarged[R any](registers []R, need, limit int) []R {
	size := min(2*need, limit)
	if need > limit {
		size = need + need/4
	}
	larger := make([]R, size)
	copy(larger, registers)
	return larger
}

// chargeFrames returns the sum of the charges of all frames. It visits each frame only once in its
// life: flagCharged marks the frame, and its return clears the flag.
func (t *thread) chargeFrames() (total charge) {
	charged := t.top + 1 // becomes the number of frames whose sums t.charges has already
	for charged > 0 && t.frames[charged-1].flags&flagCharged == 0 {
		charged--
	}
	t.charges = t.charges[:charged]
	if charged > 0 {
		total = t.charges[charged-1]
	}
	for i := charged; i <= t.top; i++ {
		fr := &t.frames[i]
		total = total.plus(fr.code.ensureFallback().charge)
		t.charges = append(t.charges, total)
		fr.flags |= flagCharged
	}
	return total
}

// ensureFallback returns the fallback of a compiled function. The first call compiles it.
func (c *funcCode) ensureFallback() *fallback {
	if existing := c.fallback.Load(); existing != nil {
		return existing
	}
	c.machine.compileMu.Lock()
	defer c.machine.compileMu.Unlock()
	if existing := c.fallback.Load(); existing != nil { // another goroutine was faster
		return existing
	}
	created := &fallback{charge: c.recompiled(modePlain).frameSize}
	created.code = c.recompiled(modeCompact)
	created.code.fallback.Store(created) // the compact code is its own fallback
	c.fallback.Store(created)
	return created
}

func (c *funcCode) recompiled(mode compileMode) *funcCode {
	other := &funcCode{machine: c.machine, fn: c.fn, name: c.name}
	generateCode(other, mode)
	other.ready.Store(true)
	return other
}
