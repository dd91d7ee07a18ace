package vm

import (
	"fmt"
	"go/token"
	"go/types"
	"slices"
	"strings"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// This file drives the compilation of one function: it makes a plan, and then emits instructions
// block by block. It also gives registers to the values. A frame has pointer registers and number
// registers, each in this order. The results overwrite the first registers at a return.
//
//	parameters, receiver, captured variables | other values | temporaries | frame of a callee

// funcCompiler is one attempt to compile a function from package ssa to VM instructions.
type funcCompiler struct {
	*plan
	machine            *Machine
	code               *funcCode
	fn                 *ssa.Function
	runsDefersAtReturn bool // see defersAtReturn

	frameSize regs // available registers; if they do not suffice, generateCode starts again with more
	nextFree  regs // first unused register
	tempUsed  regs // temporary registers that the current instruction uses
	tempMax   regs // greatest value of tempUsed so far
	valueRegs map[ssa.Value]regs
	groupRegs map[*regGroup]regs // registers of each group of values that share them

	block      *ssa.BasicBlock
	pos        token.Pos
	usedValues []usedValue // operands and result of the current ssa instruction

	blockStarts    []int // index of a block's first instruction, by the block's index
	pendingJumps   []pendingJump
	lastJumpTarget int // index of an instruction; no instruction before it may merge with a later one

	prologue    []instr          // instructions that load the constants of loops, executed once at the start
	constRegs   map[any]regs     // the registers that the prologue sets, by constKeyOf
	numIndexes  map[uint64]int32 // indexes in code.nums; likewise for code.ptrs and code.types
	ptrIndexes  map[rtype.Pointer]int32
	typeIndexes map[*vmType]int32
}

// compileMode selects the optimisations of a compilation. Normal code has modeFast. A deep stack
// runs code with small frames, in modeCompact, and the limit of a stack counts the frames of
// modePlain; see stack.go.
type compileMode uint8

const (
	modeFast    compileMode = iota // all optimisations
	modeCompact                    // no inlining, nor anything else that buys speed with registers
	modePlain                      // no optimiser, and no arrays in registers; other modes cannot call such code
)

// plan contains the decisions that are made once, before any instruction is emitted. All attempts
// to compile the function share them.
type plan struct {
	mode      compileMode
	order     *blockOrder
	optimizes bool // the optimiser may run
	recursive bool // the function may call itself
	// constantsKeepRegs gives each constant registers of its own instead of temporary ones. After
	// inlining, the optimiser can then move it out of the caller's loop.
	constantsKeepRegs bool
	fused             map[ssa.Instruction]bool // instructions that are emitted as a part of another instruction
	fusedFloats       map[ssa.Value]fusedFloat
	frameless         map[*ssa.Call]func(*funcCompiler) // emits a call that needs no frame
	sharesBox         map[ssa.Instruction]bool          // variables, stores and loads that need no copy of a large value
	groups            map[ssa.Value]*regGroup
	callRegs          map[ssa.Value]regs // values that live in the frame of a callee, relative to its start
	resultRegs        map[ssa.Value]regs // values that are computed in this function's result registers
	reserved          map[ssa.Value]bool // inlined calls and variables that enlarge the frame
	spareRegisters    int32              // by how many registers the frame may still grow
}

func newPlan(fn *ssa.Function, mode compileMode) *plan {
	return &plan{
		mode: mode, order: orderBlocks(fn), fused: map[ssa.Instruction]bool{}, fusedFloats: map[ssa.Value]fusedFloat{},
		frameless: map[*ssa.Call]func(*funcCompiler){}, sharesBox: map[ssa.Instruction]bool{}, groups: map[ssa.Value]*regGroup{},
		callRegs: map[ssa.Value]regs{}, resultRegs: map[ssa.Value]regs{}, reserved: map[ssa.Value]bool{},
	}
}

// makePlan fills in the plan.
func (f *funcCompiler) makePlan() {
	f.optimizes = f.mode != modePlain && mayOptimize(f.fn, f.order)
	if f.optimizes && f.mode == modeFast {
		f.recursive = mayRecurse(f.fn)
		f.spareRegisters = maxExtraRegisters
		f.constantsKeepRegs = !f.recursive && isInlineCandidate(f.fn)
	}
	for _, block := range f.fn.Blocks {
		f.markFused(block)
		if f.optimizes {
			f.planBoxes(block)
		}
	}
	f.allocateRegisters()
}

// pendingJump is a jump instruction whose offset is unknown until all blocks are emitted.
type pendingJump struct {
	instr int // index of the jump
	block int // index of its target
}

// compileFunc compiles a function. It panics with a *compileError if the VM cannot run the
// function.
func compileFunc(code *funcCode) {
	code.machine.types.recordLocalTypes(code.fn)
	orderOperands(code.fn)
	generateCode(code, modeFast)
}

// generateCode emits the instructions of a function whose ssa form compileFunc has prepared.
func generateCode(code *funcCode, mode compileMode) {
	code.paramSize, code.argSize, code.resultSize = regs{}, regs{}, regs{}
	code.recvShape = nil // an attempt in another mode may have set these fields
	frameSize := regs{}
	plan := newPlan(code.fn, max(mode, code.machine.minMode))
	newFuncCompiler(code, frameSize, plan).makePlan()
	// Temporaries and the frame of a callee lie at the end of the frame, so the code depends on the
	// size of the frame. This loop emits the code again until the size suffices.
	for {
		f := newFuncCompiler(code, frameSize, plan)
		f.compileBlocks()
		need := f.neededFrameSize()
		if len(plan.reserved) > 0 && !fitsOperandX(need.num) { // an inlined instruction could not name its register
			generateCode(code, modeCompact)
			return
		}
		if need.fitsIn(frameSize) {
			f.finish()
			return
		}
		const margin = 4 // the next attempt may need a few more registers
		frameSize = need.plus(regs{ptr: margin, num: margin})
	}
}

func (f *funcCompiler) neededFrameSize() regs { return f.nextFree.plus(f.tempMax) }

// newFuncCompiler begins an attempt, and discards what an earlier attempt has put into code.
func newFuncCompiler(code *funcCode, frameSize regs, plan *plan) *funcCompiler {
	code.instrs, code.origins = code.instrs[:0], code.origins[:0]
	code.nums, code.ptrs, code.types = nil, nil, nil
	code.callees, code.invokeSites, code.goFuncs, code.numerics = nil, nil, nil, nil
	code.callSize = regs{}
	return &funcCompiler{
		plan: plan, machine: code.machine, code: code, fn: code.fn, runsDefersAtReturn: defersAtReturn(code.fn),
		frameSize: frameSize, valueRegs: map[ssa.Value]regs{}, groupRegs: map[*regGroup]regs{},
		blockStarts: make([]int, len(code.fn.Blocks)), constRegs: map[any]regs{}, numIndexes: map[uint64]int32{},
		ptrIndexes: map[rtype.Pointer]int32{}, typeIndexes: map[*vmType]int32{},
	}
}

// defersAtReturn reports whether fn passes its list of deferred calls to inner functions, such as
// the body of a range over a function, and has no instruction of its own that runs the list. Then
// each return must run it.
func defersAtReturn(fn *ssa.Function) bool {
	sharesDefers := false
	for _, block := range fn.Blocks {
		for _, ssaInstr := range block.Instrs {
			switch x := ssaInstr.(type) {
			case *ssa.RunDefers:
				return false
			case *ssa.Call:
				sharesDefers = sharesDefers || builtinName(&x.Call) == "ssa:deferstack"
			}
		}
	}
	return sharesDefers
}

func (f *funcCompiler) fail(format string, a ...any) {
	panic(&compileError{msg: fmt.Sprintf("%s: %s", f.fn, fmt.Sprintf(format, a...))})
}

func (f *funcCompiler) compileBlocks() {
	f.assignSignature()
	f.code.isWrapper = strings.Contains(f.fn.Synthetic, "wrapper") || strings.Contains(f.fn.Synthetic, "thunk") || isStandIn(f.fn)
	unevaluated := unevaluatedInstrs(f.fn) // such as the load in "for i := range *p"
	receivers := dereferencedReceivers(f.fn)
	for _, block := range f.order.blocks {
		f.block = block
		f.blockStarts[block.Index] = len(f.code.instrs)
		f.lastJumpTarget = len(f.code.instrs)
		for _, ssaInstr := range block.Instrs {
			if f.fused[ssaInstr] || unevaluated[ssaInstr] {
				continue
			}
			f.setPosition(block, ssaInstr)
			if recv := receivers[ssaInstr]; recv != nil {
				f.tempUsed = regs{}
				f.emitNilCheck(f.operand(recv).ptr) // (*p).M panics if p is nil
			}
			f.compileWithFacts(ssaInstr)
		}
	}
	f.emitRecovery()
}

// compileWithFacts emits the code for an ssa instruction, with the facts for the optimiser.
func (f *funcCompiler) compileWithFacts(ssaInstr ssa.Instruction) {
	f.tempUsed = regs{}
	f.usedValues = f.usedValues[:0]
	first := len(f.code.instrs)
	f.compileInstr(ssaInstr)
	// A jump may repeat the condition of its loop, whose instructions have their facts already.
	if _, isJump := ssaInstr.(*ssa.Jump); f.optimizes && !isJump {
		f.recordFacts(ssaInstr, first)
	}
}

// setPosition sets the source position of the following instructions. The deferred calls of an
// implicit return get the position of the closing brace, as in compiled Go.
func (f *funcCompiler) setPosition(block *ssa.BasicBlock, ssaInstr ssa.Instruction) {
	if pos := ssaInstr.Pos(); pos.IsValid() {
		f.pos = pos
	} else if _, ok := ssaInstr.(*ssa.RunDefers); ok && returnsAtEnd(block) {
		if pos := closingBrace(f.fn); pos.IsValid() {
			f.pos = pos
		}
	}
}

// emitRecovery emits the code that continues after a recovered panic: it runs the remaining
// deferred calls and returns.
func (f *funcCompiler) emitRecovery() {
	f.code.recoverIndex = len(f.code.instrs)
	f.emit(instr{op: opRunDefers})
	if f.fn.Recover != nil {
		f.jumpTo(instr{op: opJump}, f.fn.Recover)
		return
	}
	// Without a block for the recovery, the results are zero.
	results := f.fn.Signature.Results()
	next := regs{}
	for v := range results.Variables() {
		resultShape := f.typeOf(v.Type()).shape
		f.emitZero(next, resultShape)
		next = next.plus(resultShape.size)
	}
	f.emit(instr{op: opReturn})
}

// finish turns the emitted instructions into code that the interpreter can run.
func (f *funcCompiler) finish() {
	code := f.code
	f.resolveJumps()
	code.recoverIndex += len(f.prologue)
	code.instrs = slices.Insert(code.instrs, 0, f.prologue...)
	code.origins = slices.Insert(code.origins, 0, make([]origin, len(f.prologue))...)
	code.frameSize = f.frameSize
	code.isWideRecursion = f.recursive && len(f.reserved) > 0
	if f.optimizes && f.isWorthOptimizing() {
		optimize(code)
	}
	setEntries(code.instrs)
	code.start = rtype.SliceData(code.instrs)
	code.startAddr = rtype.Address(code.start)
	// The receiver in an interface has an unknown size, and follows the arguments of its call.
	code.callSize = code.callSize.plus(regs{ptr: maxValueRegisters, num: maxValueRegisters})
	need := code.frameSize.plus(code.callSize)
	code.needPtrs, code.needNums = int(need.ptr), int(need.num)
}

// resolveJumps sets operand a of each jump to the distance to its target, in bytes.
func (f *funcCompiler) resolveJumps() {
	instrs := f.code.instrs
	for _, pending := range f.pendingJumps {
		jump := &instrs[pending.instr]
		jump.a = int32(f.blockStarts[pending.block]-pending.instr) * instrSize
		if jump.op == opJump && jump.a <= 0 { // a loop must notice that its run is stopped
			jump.op = opJumpBack
		}
	}
	for index := range instrs {
		if jump := &instrs[index]; opInfos[jump.op].class == classJumps && jump.x&flagLocalTarget != 0 {
			jump.x &^= flagLocalTarget
			jump.a = (jump.a - int32(index)) * instrSize
		}
	}
}

func (f *funcCompiler) isWorthOptimizing() bool {
	// The loop around a short method or function literal is often in a library or an iterator.
	isLiteralOrMethod := f.fn.Parent() != nil || f.code.recvShape != nil
	mayBeLoopBody := isLiteralOrMethod && len(f.code.instrs) <= maxInlinedInstrs
	canGain := f.order.hasLoop() || len(f.reserved) > 0 || mayBeLoopBody
	return canGain && f.frameSize.ptr+f.frameSize.num <= maxOptimizedRegisters
}

// flagLocalTarget in operand x of a jump means that operand a is the index of an instruction, which
// setJumpTarget has set. resolveJumps removes the flag.
const flagLocalTarget = 1 << 15

// flagSingleUse in operand x marks a jump that is the only user of its first operand. emitBranch
// removes the flag.
const flagSingleUse = 1 << 14

// fitsOperandX reports whether operand x can hold the number of a register or type. It has only 16
// bits, of which jumps need two for flags. Greater numbers need another instruction.
func fitsOperandX(n int32) bool { return n < flagSingleUse }

// assignSignature assigns registers to the parameters, captured variables and results.
func (f *funcCompiler) assignSignature() {
	code, params := f.code, f.fn.Params
	next := regs{}
	place := func(v ssa.Value) *shape {
		s := f.typeOf(v.Type()).shape
		f.valueRegs[v] = next
		if group := f.groups[v]; group != nil {
			f.groupRegs[group] = next
		}
		next = next.plus(s.size)
		return s
	}
	var recv *ssa.Parameter
	if f.fn.Signature.Recv() != nil && len(params) > 0 {
		recv, params = params[0], params[1:]
	}
	for _, param := range params {
		place(param)
	}
	code.argSize = next
	if recv != nil {
		code.recvShape = place(recv)
	}
	code.paramSize = next
	for _, v := range f.fn.FreeVars {
		place(v)
	}
	f.nextFree = next
	code.resultSize = regs{}
	for v := range f.fn.Signature.Results().Variables() {
		code.resultSize = code.resultSize.plus(f.typeOf(v.Type()).size)
	}
	f.nextFree = f.nextFree.atLeast(code.resultSize)
}

// emit appends an instruction, and returns its index.
func (f *funcCompiler) emit(inst instr) int {
	f.code.instrs = append(f.code.instrs, inst)
	f.code.origins = append(f.code.origins, origin{sourcePlace: sourcePlace{pos: f.pos}})
	return len(f.code.instrs) - 1
}

// emitGoFunc emits a call of a Go closure, for work that has no operation of its own. The closure
// receives the addresses of the frame's first pointer register and first number register.
func (f *funcCompiler) emitGoFunc(fn func(t *thread, ptrRegs, numRegs rtype.Pointer)) {
	f.code.goFuncs = append(f.code.goFuncs, fn)
	f.emit(instr{op: opGoFunc, a: int32(len(f.code.goFuncs) - 1)})
}

func (f *funcCompiler) jumpTo(jump instr, to *ssa.BasicBlock) {
	f.pendingJumps = append(f.pendingJumps, pendingJump{f.emitBranch(jump), to.Index})
}

// setJumpTarget makes the next instruction the target of an earlier jump.
func (f *funcCompiler) setJumpTarget(jumpIndex int) {
	f.code.instrs[jumpIndex].a = int32(len(f.code.instrs))
	f.code.instrs[jumpIndex].x |= flagLocalTarget
	f.lastJumpTarget = len(f.code.instrs)
}

// resultOf returns the registers for the result of an instruction. The first call assigns them.
func (f *funcCompiler) resultOf(v ssa.Value) regs {
	r := f.assignResult(v)
	f.usedValues = append(f.usedValues, usedValue{value: v, at: r, isResult: true})
	return r
}

func (f *funcCompiler) assignResult(v ssa.Value) regs {
	if at, ok := f.valueRegs[v]; ok {
		return at
	}
	group := f.groups[v]
	at, isAssigned := f.groupRegs[group] // another value of the group may have got the registers
	if !isAssigned {
		at = f.chooseRegisters(v)
	}
	if group != nil {
		f.groupRegs[group] = at
	}
	f.valueRegs[v] = at
	return at
}

// chooseRegisters returns the registers that the plan has for v, or else new ones.
func (f *funcCompiler) chooseRegisters(v ssa.Value) regs {
	if inCallee, ok := f.callRegs[v]; ok {
		return f.calleeRegs().plus(inCallee)
	}
	if at, ok := f.resultRegs[v]; ok {
		return at
	}
	return f.newRegisters(f.sizeOf(v.Type()))
}

// newRegisters returns registers that nothing else in the function uses.
func (f *funcCompiler) newRegisters(size regs) regs {
	at := f.nextFree
	f.nextFree = at.plus(size)
	return at
}

func (f *funcCompiler) sizeOf(t types.Type) regs {
	if tuple, ok := t.(*types.Tuple); ok {
		size := regs{}
		for v := range tuple.Variables() {
			size = size.plus(f.sizeOf(v.Type()))
		}
		return size
	}
	return f.typeOf(t).size
}

// typeOf is Machine.typeOf with the shapes of the present mode.
func (f *funcCompiler) typeOf(t types.Type) *vmType {
	typ := f.machine.typeOf(t)
	if f.mode == modePlain && typ.plain != nil {
		return typ.plain
	}
	return typ
}

func (f *funcCompiler) shapeOf(v ssa.Value) *shape { return f.typeOf(v.Type()).shape }

// temporary returns registers that are free until the end of the current ssa instruction.
func (f *funcCompiler) temporary(size regs) regs {
	// Temporary registers are at the end of the frame. The first attempt finds out how many there
	// must be.
	f.tempUsed = f.tempUsed.plus(size)
	f.tempMax = f.tempMax.atLeast(f.tempUsed)
	return regs{f.frameSize.ptr - f.tempUsed.ptr, f.frameSize.num - f.tempUsed.num}
}

// calleeRegs returns the first registers of the frame of a callee.
func (f *funcCompiler) calleeRegs() regs { return f.frameSize }

// operand returns the registers that contain v. It loads a constant into temporary registers, or in
// a loop into registers that the prologue sets once.
func (f *funcCompiler) operand(v ssa.Value) regs {
	r := f.findOperand(v)
	f.usedValues = append(f.usedValues, usedValue{value: v, at: r})
	return r
}

func (f *funcCompiler) findOperand(v ssa.Value) regs {
	if isConstant(v) {
		return f.constantOperand(v)
	}
	if at, ok := f.valueRegs[v]; ok {
		return at
	}
	return f.aliasedOperand(v)
}

// aliasedOperand returns the registers of a value that has none yet: either it is another name for
// a part of an existing value, or a later block defines it.
func (f *funcCompiler) aliasedOperand(v ssa.Value) regs {
	switch x := v.(type) {
	case *ssa.Extract:
		return f.tupleElement(x)
	case *ssa.ChangeType:
		if !changesItab(x) {
			return f.operand(x.X)
		}
	case *ssa.Convert:
		if f.fused[x] {
			return f.operand(x.X)
		}
	case *ssa.Field:
		if r, ok := f.fieldInRegisters(x); ok {
			return r
		}
	}
	return f.resultOf(v)
}

// tupleElement returns the registers of one result of an instruction that has several.
func (f *funcCompiler) tupleElement(extract *ssa.Extract) regs {
	at := f.operand(extract.Tuple)
	tuple := extract.Tuple.Type().(*types.Tuple)
	for i := range extract.Index {
		at = at.plus(f.sizeOf(tuple.At(i).Type()))
	}
	return at
}

// fieldInRegisters returns the registers of a struct field. It returns false if the struct is
// boxed, which means that it is in memory.
func (f *funcCompiler) fieldInRegisters(field *ssa.Field) (regs, bool) {
	s := f.shapeOf(field.X)
	if s.boxed {
		return regs{}, false
	}
	at := f.operand(field.X)
	structType := field.X.Type().Underlying().(*types.Struct)
	for i := range field.Field {
		at = at.plus(f.typeOf(structType.Field(i).Type()).size)
	}
	return at, true
}
