package vm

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

// hasRoom reports whether the thread can push a frame of c without growing. The frame begins at
// pointer register p and number register n.
func (t *thread) hasRoom(c *funcCode, p, n int) bool {
	return p+c.needPtrs <= t.ptrEnd && n+c.needNums <= t.numEnd && t.top+2 <= len(t.frames)
}

// makeRoom enlarges the stack for a call of c whose frame begins at p and n, and returns the code
// that the call must run. It panics with a *ResourceError if the stack overflows.
func (t *thread) makeRoom(c *funcCode, p, n int) *funcCode {
	limits := &t.machine.limits
	if max(p+c.needPtrs, n+c.needNums) > limits.Registers {
		callee := c.ensureFallback()
		total := t.chargeFrames().plus(callee.charge)
		if max(total.ptr, total.num) > limits.Registers {
			panic(&ResourceError{What: StackOverflow, Limit: int64(limits.Registers)})
		}
		c = callee.code
	}
	t.ensureRegisters(p+c.needPtrs, n+c.needNums)
	if t.top+2 > len(t.frames) {
		if t.top+2 > limits.Frames {
			panic(&ResourceError{What: StackOverflow, Limit: int64(limits.Frames)})
		}
		frames := make([]frame, min(2*len(t.frames), limits.Frames))
		copy(frames, t.frames)
		t.frames = frames
	}
	return c
}

// ensureRegisters ensures that the thread has the given numbers of registers.
func (t *thread) ensureRegisters(ptrs, nums int) {
	limit := t.machine.limits.Registers
	if ptrs > len(t.ptrs) {
		t.ptrs, t.registersMoved = enlarged(t.ptrs, ptrs, limit), true
	}
	if ptrs > t.ptrEnd {
		t.ptrEnd = min(2*ptrs, len(t.ptrs), limit)
	}
	if nums > len(t.nums) {
		t.nums, t.registersMoved = enlarged(t.nums, nums, limit), true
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
	known := t.top + 1
	for known > 0 && t.frames[known-1].flags&flagCharged == 0 {
		known--
	}
	t.charges = t.charges[:known]
	if known > 0 {
		total = t.charges[known-1]
	}
	for i := known; i <= t.top; i++ {
		f := &t.frames[i]
		total = total.plus(f.code.ensureFallback().charge)
		t.charges = append(t.charges, total)
		f.flags |= flagCharged
	}
	return total
}

// ensureFallback returns the fallback of a compiled function. The first call compiles it.
func (c *funcCode) ensureFallback() *fallback {
	if x := c.fallback.Load(); x != nil {
		return x
	}
	c.machine.compileMu.Lock()
	defer c.machine.compileMu.Unlock()
	if x := c.fallback.Load(); x != nil {
		return x
	}
	x := &fallback{charge: c.compiledAgain(modePlain).frameSize}
	x.code = c.compiledAgain(modeCompact)
	x.code.fallback.Store(x)
	c.fallback.Store(x)
	return x
}

func (c *funcCode) compiledAgain(mode compileMode) *funcCode {
	other := &funcCode{machine: c.machine, fn: c.fn, name: c.name}
	generate(other, mode)
	other.ready.Store(true)
	return other
}
