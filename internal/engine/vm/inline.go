package vm

import (
	"go/types"
	"slices"

	"golang.org/x/tools/go/ssa"
)

// This file inlines small functions. planCall compiles the callee first, and decides.
// compileInlined then copies the callee's finished instructions into the caller, whose frame grows
// by the registers of the callee's frame.

// Limits of inlining.
const (
	maxInlinedSource  = 150  // ssa instructions of the callee
	maxInlinedInstrs  = 64   // VM instructions of the callee
	maxExtraRegisters = 2048 // registers of one frame for inlined calls and local variables
	maxSearchedFuncs  = 200  // functions in which mayRecurse looks for a call
)

// planCall decides whether a call needs no frame, because it is inlined or has an operation of its
// own, as math.Sqrt has opSqrtF. It then records in f.frameless how to emit the call.
func (f *funcCompiler) planCall(call *ssa.Call) {
	fn, ok := call.Call.Value.(*ssa.Function)
	if !ok || f.mode != modeFast {
		return
	}
	if numeric, ok := f.machine.numericCallOf(fn); ok {
		f.frameless[call] = func(f *funcCompiler) { f.compileNumericCall(call, numeric) }
		return
	}
	if f.spareRegisters == 0 || !isInlineCandidate(fn) {
		return
	}
	// Compiling the callee compiles its callees in turn, so it must lead to few other functions.
	// That is certain if the caller does not count as recursive, because mayRecurse also reports a
	// large number of functions. Otherwise the callee must pass the same test.
	if f.recursive && mayRecurse(fn) {
		return
	}
	callee := f.machine.codeOf(fn)
	callee.tryCompile()
	isInlinable := callee.ready.Load() && callee.canInline()
	if isInlinable && f.reserveRegisters(call, callee.frameSize) {
		f.frameless[call] = func(f *funcCompiler) { f.compileInlined(call, callee) }
	}
}

// isInlineCandidate reports whether a function's source is short and simple enough for inlining.
func isInlineCandidate(fn *ssa.Function) bool {
	isNative, isClosure := fn.Blocks == nil, len(fn.FreeVars) > 0
	if isNative || isClosure || countInstrs(fn) > maxInlinedSource {
		return false
	}
	for _, block := range fn.Blocks {
		for _, ssaInstr := range block.Instrs {
			switch ssaInstr.(type) {
			case *ssa.Alloc, *ssa.BinOp, *ssa.UnOp, *ssa.Call, *ssa.ChangeType, *ssa.Convert, *ssa.Extract,
				*ssa.Field, *ssa.FieldAddr, *ssa.Index, *ssa.IndexAddr, *ssa.Store, *ssa.Phi, *ssa.If,
				*ssa.Jump, *ssa.Return: // these can be inlined
			default:
				return false
			}
		}
	}
	return true
}

// canInline reports whether the instructions of a function work in the frame of another function.
func (c *funcCode) canInline() bool {
	body := c.instrs[:c.recoverIndex] // the rest runs only after a recovered panic
	return len(body) <= maxInlinedInstrs && !slices.ContainsFunc(body, func(inst instr) bool {
		switch inst.op {
		case opCall, opRunDefers, opNew, opLoadBoxed, opStoreBoxed: // need the function's own frame or tables
			return true
		}
		// The registers of an opaque instruction are not in its operands, so they cannot move.
		return inst.isOpaque()
	})
}

// compileInlined emits a copy of the callee's instructions, with registers of its own. The
// optimiser later removes most moves of the arguments and results.
func (f *funcCompiler) compileInlined(call *ssa.Call, callee *funcCode) {
	frameStart := f.newRegisters(callee.frameSize)
	next := frameStart
	for _, arg := range argsWithReceiverLast(&call.Call) {
		size := f.shapeOf(arg).size
		f.emitMove(next, f.operand(arg), size)
		next = next.plus(size)
	}
	// The code for a recovered panic is left out, and each return becomes a jump to the end.
	body := callee.instrs[:callee.recoverIndex]
	if last := len(body) - 1; body[last].op == opReturn {
		body = body[:last]
	}
	for index, inst := range body {
		if inst.op == opReturn {
			inst = instr{op: opJump, a: int32(len(body)-index) * instrSize}
		}
		// A stack trace must show both the call and the place in the callee.
		source := callee.origins[index]
		source.sourcePlace = sourcePlace{pos: f.pos, inlined: &codeLocation{code: callee, instr: index}}
		emitted := f.emit(f.relocated(inst, callee, frameStart))
		f.code.origins[emitted] = source
	}
	f.lastJumpTarget = len(f.code.instrs) // the returns jump here
	f.emitMove(f.resultOf(call), frameStart, callee.resultSize)
}

// relocated returns an instruction of the callee with the registers and tables of the caller.
// frameStart is the place of the callee's registers in the caller's frame.
func (f *funcCompiler) relocated(inst instr, callee *funcCode, frameStart regs) instr {
	inst.entry = 0 // set again when the caller is finished; until then the optimiser compares whole instructions
	for operand, letter := range opInfos[inst.op].operands {
		if letter == noRegister {
			continue
		}
		switch r := inst.reg(operand); {
		case operand == operandX:
			inst.x += uint16(frameStart.num) // generateCode checks that it fits
		case r.isPtr():
			inst.setReg(operand, r.plus(frameStart.ptr))
		default:
			inst.setReg(operand, r.plus(frameStart.num))
		}
	}
	// These operations have an index into a table of their function.
	switch inst.op {
	case opConstNum:
		inst.b = f.numIndex(callee.nums[inst.b])
	case opConstPtr:
		inst.b = f.ptrIndex(callee.ptrs[inst.b])
	case opCallMath, opCallRandom:
		inst.e = f.numericIndex(callee.numerics[inst.e])
	}
	return inst
}

// reserveRegisters reports whether the frame may grow for v, an inlined call or a local variable.
// If so, the first call for v takes the size from f.spareRegisters.
func (f *funcCompiler) reserveRegisters(v ssa.Value, size regs) bool {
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
		for _, block := range reached[i].Blocks {
			for _, ssaInstr := range block.Instrs {
				call, ok := ssaInstr.(*ssa.Call)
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

// mayCall reports whether a call could lead directly to fn. For a method of an interface it
// compares the names, and for a function value the signatures.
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
