package vm

import (
	"go/types"
	"slices"

	"golang.org/x/tools/go/ssa"
)

// Limits of inlining.
const (
	maxInlinedSource  = 150  // ssa instructions of the callee
	maxInlinedInstrs  = 64   // VM instructions of the callee
	maxExtraRegisters = 2048 // registers of one frame for inlined calls and local variables
	maxSearchedFuncs  = 200  // functions in which mayRecurse looks for a call
)

// reserve reports whether the frame may grow for v, an inlined call or a local variable. If so, the
// first call for v takes the size from f.spareRegisters.
func (f *funcCompiler) reserve(v ssa.Value, size regs) bool {
	if need := size.ptr + size.num; !f.reserved[v] && need <= f.spareRegisters {
		f.reserved[v] = true
		f.spareRegisters -= need
	}
	return f.reserved[v]
}

// mayRecurse reports whether fn leads to a call that could be a call of fn. In a deep stack, such a
// function switches to code with a small frame; see deepStack. The answer is an estimate, which
// misses callbacks, so no limit depends on it. It is also true if fn leads to very many functions.
func mayRecurse(fn *ssa.Function) bool {
	reached := []*ssa.Function{fn}
	for i := 0; i < len(reached); i++ {
		for _, b := range reached[i].Blocks {
			for _, in := range b.Instrs {
				call, ok := in.(*ssa.Call)
				if !ok {
					continue
				}
				if mayCall(&call.Call, fn) || len(reached) > maxSearchedFuncs {
					return true
				}
				callee := call.Call.StaticCallee()
				hasSource := callee != nil && callee.Blocks != nil
				if hasSource && !slices.Contains(reached, callee) {
					reached = append(reached, callee)
				}
			}
		}
	}
	return false
}

func mayCall(call *ssa.CallCommon, fn *ssa.Function) bool {
	if call.IsInvoke() {
		return fn.Object() != nil && call.Method.Name() == fn.Object().Name()
	}
	if _, ok := call.Value.(*ssa.Builtin); ok {
		return false
	}
	if callee := call.StaticCallee(); callee != nil {
		return callee == fn
	}
	return types.Identical(call.Signature(), fn.Signature)
}

// isSmall reports whether the source of a function is short and simple enough for inlining.
func isSmall(fn *ssa.Function) bool {
	isNative, isClosure := fn.Blocks == nil, len(fn.FreeVars) > 0
	if isNative || isClosure || countInstrs(fn) > maxInlinedSource {
		return false
	}
	for _, b := range fn.Blocks {
		for _, in := range b.Instrs {
			switch in.(type) {
			case *ssa.Alloc, *ssa.BinOp, *ssa.UnOp, *ssa.Call, *ssa.ChangeType, *ssa.Convert, *ssa.Extract,
				*ssa.Field, *ssa.FieldAddr, *ssa.Index, *ssa.IndexAddr, *ssa.Store, *ssa.Phi, *ssa.If,
				*ssa.Jump, *ssa.Return:
			default:
				return false
			}
		}
	}
	return true
}

// planCall decides whether a call needs no frame, because it is inlined or has an operation, as
// math.Sqrt has opSqrtF. It records the answer in f.frameless.
func (f *funcCompiler) planCall(x *ssa.Call) {
	fn, ok := x.Call.Value.(*ssa.Function)
	if !ok || f.mode != modeFast {
		return
	}
	if call, ok := f.machine.numericCallOf(fn); ok {
		f.frameless[x] = func(f *funcCompiler) { f.compileNumericCall(x, call) }
		return
	}
	if f.spareRegisters == 0 || !isSmall(fn) {
		return
	}
	// The callee must lead to few other functions. That bounds the depth of the following
	// compilation, which compiles the callee's callees in turn.
	if f.recursive && mayRecurse(fn) {
		return
	}
	callee := f.machine.codeOf(fn)
	callee.tryCompile()
	isInlinable := callee.ready.Load() && callee.canInline()
	if isInlinable && f.reserve(x, callee.frameSize) {
		f.frameless[x] = func(f *funcCompiler) { f.compileInlined(x, callee) }
	}
}

// canInline reports whether the instructions of a function work in the frame of another function.
func (c *funcCode) canInline() bool {
	// The body ends at recoverIndex. An opaque instruction does not name its registers in its
	// operands, so they cannot be moved.
	return c.recoverIndex <= maxInlinedInstrs && !slices.ContainsFunc(c.instrs[:c.recoverIndex], func(i instr) bool {
		switch i.op {
		case opCall, opRunDefers, opNew, opLoadBoxed, opStoreBoxed:
			return true
		}
		return i.isOpaque()
	})
}

// compileInlined emits a copy of the callee's instructions, with registers of its own. The
// optimiser later removes most moves of the arguments and results.
func (f *funcCompiler) compileInlined(x *ssa.Call, callee *funcCode) {
	frame := f.nextFree
	f.nextFree = f.nextFree.plus(callee.frameSize)
	args := x.Call.Args
	if callee.recvShape != nil {
		args = slices.Concat(args[1:], args[:1]) // the receiver comes last
	}
	at := frame
	for _, a := range args {
		size := f.shapeOf(a).size
		f.emitMove(at, f.operand(a), size)
		at = at.plus(size)
	}
	// The code for a recovered panic is left out, and each return becomes a jump to the end.
	body := callee.instrs[:callee.recoverIndex]
	if last := len(body) - 1; body[last].op == opReturn {
		body = body[:last]
	}
	for index, i := range body {
		if i.op == opReturn {
			i = instr{op: opJump, a: int32(len(body)-index) * instrSize}
		}
		o := callee.origins[index]
		o.sourcePlace = sourcePlace{pos: f.pos, inlined: &codeLocation{callee, index}}
		emitted := f.emit(f.relocated(i, callee, frame))
		f.code.origins[emitted] = o
	}
	f.barrier = len(f.code.instrs) // a jump target, so nothing may be merged across it
	f.emitMove(f.resultOf(x), frame, callee.resultSize)
}

// relocated returns an instruction of the callee with the registers and tables of the caller. The
// parameter frame is the place of the callee's registers in the caller's frame.
func (f *funcCompiler) relocated(i instr, callee *funcCode, frame regs) instr {
	i.entry = 0 // the optimiser compares whole instructions
	for k, letter := range opInfos[i.op].operands {
		switch r := i.reg(k); {
		case letter == noRegister:
		case k == operandX:
			i.x += uint16(frame.num) // generate checks that it fits
		case r.isPtr():
			i.setReg(k, r.plus(frame.ptr))
		default:
			i.setReg(k, r.plus(frame.num))
		}
	}
	switch i.op {
	case opConstNum:
		i.b = f.numIndex(callee.nums[i.b])
	case opConstPtr:
		i.b = f.ptrIndex(callee.ptrs[i.b])
	case opCallMath, opCallRandom:
		i.e = f.numericIndex(callee.numerics[i.e])
	}
	return i
}
