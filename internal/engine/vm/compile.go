package vm

import (
	"fmt"
	"go/token"
	"go/types"
	"math"
	"slices"
	"strings"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// funcCompiler compiles one function from package ssa to VM instructions.
type funcCompiler struct {
	machine   *Machine
	code      *funcCode
	fn        *ssa.Function
	frameSize regs // available registers; if they do not suffice, compileFunc starts again with more

	valueRegs    map[ssa.Value]regs
	nextFree     regs  // first unused register
	tempUsed     regs  // temporary registers that the current instruction uses
	tempMax      regs  // greatest value of tempUsed so far
	blockStarts  []int // index of a block's first instruction, by the block's index
	pendingJumps []pendingJump
	block        *ssa.BasicBlock
	pos          token.Pos
	groupRegs    map[*regGroup]regs // registers of each group of values that share them
	usedValues   []usedValue        // operands and result of the current ssa instruction
	// Index of the latest jump target. Optimisations must not change instructions before it.
	barrier int
	*plan

	runsDefersAtReturn bool    // see defersAtReturn
	prologue           []instr // instructions that load the constants of loops, executed once at the start
	constRegs          map[any]regs
	numIndexes         map[uint64]int32
	ptrIndexes         map[rtype.Pointer]int32
	typeIndexes        map[*vmType]int32
}

// compileMode selects the optimisations of a compilation. Normal code has modeFast. A deep stack
// runs code with small frames, in modeCompact, and the limit of a stack counts the frames of
// modePlain.
type compileMode uint8

const (
	modeFast    compileMode = iota // all optimisations
	modeCompact                    // no inlining, nor anything else that buys speed with registers
	modePlain                      // no optimiser, and all arrays are boxed; other modes cannot call such code
)

// plan contains the decisions that are made once, before any instruction is emitted. All attempts
// to compile the function share them.
type plan struct {
	mode        compileMode
	order       *blockOrder
	fused       map[ssa.Instruction]bool // instructions that are emitted as a part of another instruction
	fusedFloats map[ssa.Value]fusedFloat
	groups      map[ssa.Value]*regGroup
	// callRegs has the values that are computed, or stay, in the argument registers of a call,
	// relative to these. resultRegs has the values that are computed in the result registers of
	// this function.
	callRegs, resultRegs map[ssa.Value]regs

	optimizes      bool                              // the optimiser may run
	recursive      bool                              // the function may call itself
	ownsConstants  bool                              // each constant gets registers of its own, so it can leave the loop of a caller
	frameless      map[*ssa.Call]func(*funcCompiler) // emits a call that needs no frame
	reserved       map[ssa.Value]bool                // inlined calls and variables that enlarge the frame
	sharesBox      map[ssa.Instruction]bool          // variables, stores and loads that use a box without a copy
	spareRegisters int32                             // by how many registers the frame may still grow
}

func newPlan(fn *ssa.Function, mode compileMode) *plan {
	return &plan{
		mode:  mode,
		order: orderBlocks(fn), fused: map[ssa.Instruction]bool{}, fusedFloats: map[ssa.Value]fusedFloat{}, groups: map[ssa.Value]*regGroup{},
		callRegs: map[ssa.Value]regs{}, resultRegs: map[ssa.Value]regs{}, frameless: map[*ssa.Call]func(*funcCompiler){},
		reserved: map[ssa.Value]bool{}, sharesBox: map[ssa.Instruction]bool{},
	}
}

// makePlan fills in the plan.
func (f *funcCompiler) makePlan() {
	f.optimizes = f.mode != modePlain && mayOptimize(f.fn, f.order)
	if f.optimizes && f.mode == modeFast {
		f.recursive = mayRecurse(f.fn)
		f.spareRegisters, f.ownsConstants = maxExtraRegisters, !f.recursive && isSmall(f.fn)
	}
	for _, b := range f.fn.Blocks {
		f.markFused(b)
		if f.optimizes {
			f.planBoxes(b)
		}
	}
	f.allocateRegisters()
}

// pendingJump is a jump instruction whose offset is unknown until all blocks are emitted.
type pendingJump struct {
	instr int
	block int
}

// compileFunc compiles a function. It panics with a *compileError if the VM cannot run the
// function.
func compileFunc(c *funcCode) {
	c.machine.types.recordLocalTypes(c.fn)
	orderOperands(c.fn)
	generate(c, modeFast)
}

// generate emits the instructions of a function whose ssa form compileFunc has prepared.
func generate(c *funcCode, mode compileMode) {
	c.paramSize, c.argSize, c.recvShape, c.resultSize = regs{}, regs{}, nil, regs{}
	frame := regs{}
	p := newPlan(c.fn, max(mode, c.machine.leastMode))
	// Temporaries and the frame of a callee lie at the end of the frame, so the code depends on the
	// size of the frame. The loop below emits the code again until the size suffices.
	newFuncCompiler(c, frame, p).makePlan()
	for {
		f := newFuncCompiler(c, frame, p)
		f.compileBlocks()
		need := regs{f.nextFree.ptr + f.tempMax.ptr, f.nextFree.num + f.tempMax.num}
		if len(p.reserved) > 0 && !fitsOperandX(need.num) { // an inlined instruction could not name its register
			generate(c, modeCompact)
			return
		}
		if need.ptr <= frame.ptr && need.num <= frame.num {
			f.finish()
			return
		}
		frame = regs{need.ptr + 4, need.num + 4}
	}
}

func newFuncCompiler(c *funcCode, frame regs, p *plan) *funcCompiler {
	c.instrs, c.origins = c.instrs[:0], c.origins[:0] // the memory of the last attempt
	c.nums, c.ptrs, c.types, c.callees, c.invokeSites, c.goFuncs = nil, nil, nil, nil, nil, nil
	c.numerics, c.callSize = nil, regs{}
	return &funcCompiler{
		machine: c.machine, code: c, fn: c.fn, frameSize: frame, valueRegs: map[ssa.Value]regs{}, blockStarts: make([]int, len(c.fn.Blocks)),
		plan: p, groupRegs: map[*regGroup]regs{}, constRegs: map[any]regs{}, numIndexes: map[uint64]int32{}, typeIndexes: map[*vmType]int32{},
		ptrIndexes: map[rtype.Pointer]int32{}, runsDefersAtReturn: defersAtReturn(c.fn),
	}
}

// defersAtReturn reports whether fn passes its list of deferred calls to inner functions and has no
// instruction of its own that runs the list. Then each return must run it.
func defersAtReturn(fn *ssa.Function) bool {
	stack := false
	for _, b := range fn.Blocks {
		for _, in := range b.Instrs {
			if _, ok := in.(*ssa.RunDefers); ok {
				return false
			}
			if c, ok := in.(*ssa.Call); ok {
				b, ok := c.Call.Value.(*ssa.Builtin)
				stack = stack || ok && b.Name() == "ssa:deferstack"
			}
		}
	}
	return stack
}

func (f *funcCompiler) fail(format string, a ...any) {
	panic(&compileError{msg: fmt.Sprintf("%s: %s", f.fn, fmt.Sprintf(format, a...))})
}

func (f *funcCompiler) compileBlocks() {
	f.assignSignature()
	f.code.isWrapper = strings.Contains(f.fn.Synthetic, "wrapper") || strings.Contains(f.fn.Synthetic, "thunk")
	skip := unevaluatedInstrs(f.fn) // such as the load in "for i := range *p"
	receivers := dereferencedReceivers(f.fn)
	for _, b := range f.order.blocks {
		f.block = b
		f.blockStarts[b.Index], f.barrier = len(f.code.instrs), len(f.code.instrs)
		for _, in := range b.Instrs {
			if f.fused[in] || skip[in] {
				continue
			}
			f.setPosition(b, in)
			if p := receivers[in]; p != nil {
				f.tempUsed = regs{}
				f.emitNilCheck(f.operand(p).ptr) // (*p).M panics if p is nil
			}
			f.compileAndDescribe(in)
		}
	}
	f.emitRecovery()
}

// compileAndDescribe emits the code for an ssa instruction, with the facts for the optimiser.
func (f *funcCompiler) compileAndDescribe(in ssa.Instruction) {
	f.tempUsed, f.usedValues = regs{}, f.usedValues[:0]
	first := len(f.code.instrs)
	f.compileInstr(in)
	// A jump may repeat the condition of its loop, whose instructions have their own descriptions.
	if _, isJump := in.(*ssa.Jump); f.optimizes && !isJump {
		f.describe(in, first)
	}
}

// setPosition sets the source position of the following instructions to that of in.
func (f *funcCompiler) setPosition(b *ssa.BasicBlock, in ssa.Instruction) {
	if p := in.Pos(); p.IsValid() {
		f.pos = p
	} else if _, ok := in.(*ssa.RunDefers); ok && returnsAtEnd(b) {
		if p := closingBrace(f.fn); p.IsValid() {
			f.pos = p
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
	res := f.fn.Signature.Results()
	at := regs{}
	for v := range res.Variables() {
		s := f.typeOf(v.Type()).shape
		f.emitZero(at, s)
		at = at.plus(s.size)
	}
	f.emit(instr{op: opReturn})
}

// finish puts the prologue before the other instructions, computes the offsets of all jumps, and
// runs the optimiser.
func (f *funcCompiler) finish() {
	c := f.code
	shift := len(f.prologue)
	for _, j := range f.pendingJumps {
		in := &c.instrs[j.instr]
		in.a = int32(f.blockStarts[j.block]-j.instr) * instrSize
		if in.op == opJump && in.a <= 0 { // a loop must notice that its run is stopped
			in.op = opJumpBack
		}
	}
	for at := range c.instrs {
		if in := &c.instrs[at]; opInfos[in.op].class == classJumps && in.x&flagLocalTarget != 0 {
			in.x, in.a = in.x&^flagLocalTarget, (in.a-int32(at))*instrSize
		}
	}
	c.recoverIndex += shift
	c.instrs = slices.Insert(c.instrs, 0, f.prologue...)
	c.origins = slices.Insert(c.origins, 0, make([]origin, shift)...)
	c.frameSize, c.isWideRecursion = f.frameSize, f.recursive && len(f.reserved) > 0
	// The loop around a short method or function literal is often in a library or an iterator.
	isLiteralOrMethod := f.fn.Parent() != nil || c.recvShape != nil
	isCallback := isLiteralOrMethod && len(c.instrs) <= maxInlinedInstrs
	canGain := f.order.hasLoop() || len(f.reserved) > 0 || isCallback
	hasSmallFrame := c.frameSize.ptr+c.frameSize.num <= maxOptimizedRegisters
	if f.optimizes && canGain && hasSmallFrame {
		optimize(c)
	}
	setEntries(c.instrs)
	c.start = rtype.SliceData(c.instrs)
	c.base = rtype.Address(c.start)
	c.callSize = c.callSize.plus(regs{maxValueRegisters, maxValueRegisters}) // for the receiver in an interface
	c.needPtrs, c.needNums = int(c.frameSize.ptr+c.callSize.ptr), int(c.frameSize.num+c.callSize.num)
}

// flagLocalTarget in operand x of a jump marks a target that is an instruction index, not a block.
// The function finish removes it.
const flagLocalTarget = 1 << 15

// flagSingleUse in operand x marks a jump that is the only user of its first operand. emitBranch
// removes the flag.
const flagSingleUse = 1 << 14

// fitsOperandX reports whether operand x can hold the number of a register or type. It has only 16
// bits, of which jumps need two for flags. Greater numbers need another instruction.
func fitsOperandX(n int32) bool { return n < flagSingleUse }

// assignSignature assigns registers to the parameters, captured variables and results.
func (f *funcCompiler) assignSignature() {
	c, params := f.code, f.fn.Params
	at := regs{}
	place := func(v ssa.Value) *shape {
		s := f.typeOf(v.Type()).shape
		f.valueRegs[v] = at
		if g := f.groups[v]; g != nil {
			f.groupRegs[g] = at
		}
		at = at.plus(s.size)
		return s
	}
	var recv *ssa.Parameter
	if f.fn.Signature.Recv() != nil && len(params) > 0 {
		recv, params = params[0], params[1:]
	}
	for _, p := range params {
		place(p)
	}
	c.argSize = at
	if recv != nil {
		c.recvShape = place(recv)
	}
	c.paramSize = at
	for _, v := range f.fn.FreeVars {
		place(v)
	}
	f.nextFree = at
	c.resultSize = regs{}
	for v := range f.fn.Signature.Results().Variables() {
		c.resultSize = c.resultSize.plus(f.typeOf(v.Type()).size)
	}
	f.nextFree = f.nextFree.atLeast(c.resultSize)
}

func (f *funcCompiler) emit(i instr) int {
	f.code.instrs = append(f.code.instrs, i)
	f.code.origins = append(f.code.origins, origin{sourcePlace: sourcePlace{pos: f.pos}})
	return len(f.code.instrs) - 1
}

// emitGoFunc emits a call of fn, a part of the VM that is written in Go. fn receives the addresses
// of the frame's first pointer register and first number register.
func (f *funcCompiler) emitGoFunc(fn func(t *thread, pregs, nregs rtype.Pointer)) {
	f.code.goFuncs = append(f.code.goFuncs, fn)
	f.emit(instr{op: opGoFunc, a: int32(len(f.code.goFuncs) - 1)})
}

func (f *funcCompiler) jumpTo(i instr, b *ssa.BasicBlock) {
	f.pendingJumps = append(f.pendingJumps, pendingJump{f.emitBranch(i), b.Index})
}

// setLabel makes the next instruction the target of the jump with index at.
func (f *funcCompiler) setLabel(at int) {
	f.code.instrs[at].a = int32(len(f.code.instrs))
	f.code.instrs[at].x |= flagLocalTarget
	f.barrier = len(f.code.instrs)
}

// resultOf returns the registers for the result of an instruction. The first call assigns them.
func (f *funcCompiler) resultOf(v ssa.Value) regs {
	r := f.assignResult(v)
	f.usedValues = append(f.usedValues, usedValue{value: v, at: r, isResult: true})
	return r
}

func (f *funcCompiler) assignResult(v ssa.Value) regs {
	if r, ok := f.valueRegs[v]; ok {
		return r
	}
	g := f.groups[v]
	r, ok := f.groupRegs[g]
	switch {
	case g != nil && ok: // another value of the group has got the registers
	case f.isCallValue(v):
		r = f.calleeRegs().plus(f.callRegs[v])
	case f.isResultValue(v):
		r = f.resultRegs[v]
	default:
		r = f.nextFree
		f.nextFree = f.nextFree.plus(f.sizeOf(v.Type()))
	}
	if g != nil {
		f.groupRegs[g] = r
	}
	f.valueRegs[v] = r
	return r
}

func (f *funcCompiler) isCallValue(v ssa.Value) bool {
	_, ok := f.callRegs[v]
	return ok
}

func (f *funcCompiler) isResultValue(v ssa.Value) bool {
	_, ok := f.plan.resultRegs[v]
	return ok
}

func (f *funcCompiler) sizeOf(t types.Type) regs {
	if tuple, ok := t.(*types.Tuple); ok {
		r := regs{}
		for v := range tuple.Variables() {
			r = r.plus(f.sizeOf(v.Type()))
		}
		return r
	}
	return f.typeOf(t).size
}

// typeOf is Machine.typeOf with the shapes of the present mode.
func (f *funcCompiler) typeOf(t types.Type) *vmType {
	x := f.machine.typeOf(t)
	if f.mode == modePlain && x.plain != nil {
		return x.plain
	}
	return x
}

func (f *funcCompiler) shapeOf(v ssa.Value) *shape { return f.typeOf(v.Type()).shape }

// temporary returns registers that are free until the end of the current ssa instruction.
func (f *funcCompiler) temporary(size regs) regs {
	// Temporary registers are at the end of the frame. The first attempt finds out how many there
	// must be.
	f.tempUsed = f.tempUsed.plus(size)
	f.tempMax.ptr, f.tempMax.num = max(f.tempMax.ptr, f.tempUsed.ptr), max(f.tempMax.num, f.tempUsed.num)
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
	switch v.(type) {
	case *ssa.Const, *ssa.Global, *ssa.Function:
	default:
		r, ok := f.valueRegs[v]
		if !ok {
			r = f.aliasedOperand(v)
		}
		return r
	}
	if f.order.loopDepth[f.block.Index] == 0 {
		r, size := f.nextFree, f.shapeOf(v).size
		if f.ownsConstants {
			f.nextFree = r.plus(size)
		} else {
			r = f.temporary(size)
		}
		f.emitConstant(r, v)
		return r
	}
	key := f.constKeyOf(v)
	if r, ok := f.constRegs[key]; ok {
		return r
	}
	r := f.nextFree
	f.nextFree = f.nextFree.plus(f.shapeOf(v).size)
	// Emit the constant into the prologue, by swapping that in for the body.
	body, pos := f.code.instrs, f.code.origins
	f.code.instrs, f.code.origins = f.prologue, nil
	f.emitConstant(r, v)
	f.prologue = f.code.instrs
	f.code.instrs, f.code.origins = body, pos
	f.constRegs[key] = r
	return r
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

func (f *funcCompiler) tupleElement(x *ssa.Extract) regs {
	r := f.operand(x.Tuple)
	tuple := x.Tuple.Type().(*types.Tuple)
	for i := range x.Index {
		r = r.plus(f.sizeOf(tuple.At(i).Type()))
	}
	return r
}

// fieldInRegisters returns the registers of a struct field. It returns false if the struct is
// boxed.
func (f *funcCompiler) fieldInRegisters(x *ssa.Field) (regs, bool) {
	s := f.shapeOf(x.X)
	if s.boxed {
		return regs{}, false
	}
	r := f.operand(x.X)
	u := x.X.Type().Underlying().(*types.Struct)
	for i := range x.Field {
		r = r.plus(f.typeOf(u.Field(i).Type()).size)
	}
	return r, true
}

// constKey identifies a constant by its type and value.
type constKey struct {
	typ   *vmType
	value string
}

func (f *funcCompiler) constKeyOf(v ssa.Value) any {
	c, ok := v.(*ssa.Const)
	if !ok {
		return v
	}
	key := constKey{typ: f.typeOf(c.Type())}
	if c.Value != nil {
		key.value = c.Value.ExactString()
	}
	return key
}

// copyInto copies v to the registers dst, which no other value may use.
func (f *funcCompiler) copyInto(dst regs, v ssa.Value) {
	switch v.(type) {
	case *ssa.Const, *ssa.Global, *ssa.Function:
		f.emitConstant(dst, v)
		return
	}
	f.emitMove(dst, f.operand(v), f.shapeOf(v).size)
}

func (f *funcCompiler) emitMove(dst, src, size regs) {
	for i := range size.ptr {
		if dst.ptr != src.ptr {
			f.emit(instr{op: opMoveP, a: (dst.ptr + i) * 8, b: (src.ptr + i) * 8})
		}
	}
	for i := range size.num {
		if dst.num != src.num {
			f.emit(instr{op: opMoveN, a: (dst.num + i) * 8, b: (src.num + i) * 8})
		}
	}
}

// emitConstant emits instructions that load a constant, or the address of a variable or function.
func (f *funcCompiler) emitConstant(dst regs, v ssa.Value) {
	switch v := v.(type) {
	case *ssa.Global:
		f.emitPtr(dst.ptr, f.machine.globalAddr(v))
	case *ssa.Function:
		f.emitPtr(dst.ptr, f.machine.funcValue(v))
	case *ssa.Const:
		f.emitConst(dst, v)
	}
}

func (f *funcCompiler) emitPtr(at int32, p rtype.Pointer) {
	if p == nil {
		f.emit(instr{op: opNil, a: at * 8})
		return
	}
	f.emit(instr{op: opConstPtr, a: at * 8, b: f.ptrIndex(p)})
}

func (f *funcCompiler) ptrIndex(p rtype.Pointer) int32 {
	i, ok := f.ptrIndexes[p]
	if !ok {
		i = int32(len(f.code.ptrs))
		f.ptrIndexes[p] = i
		f.code.ptrs = append(f.code.ptrs, p)
	}
	return i
}

func (f *funcCompiler) emitNum(at int32, n uint64) {
	if int64(n) == int64(int32(n)) {
		f.emit(instr{op: opConstInt32, a: at * 8, b: int32(n)})
		return
	}
	f.emit(instr{op: opConstNum, a: at * 8, b: f.numIndex(n)})
}

func (f *funcCompiler) numIndex(n uint64) int32 {
	i, ok := f.numIndexes[n]
	if !ok {
		i = int32(len(f.code.nums))
		f.numIndexes[n] = i
		f.code.nums = append(f.code.nums, n)
	}
	return i
}

func (f *funcCompiler) emitZero(dst regs, s *shape) {
	if s.boxed {
		f.emitPtr(dst.ptr, rtype.New(s.runtimeType))
		return
	}
	for i := range s.size.ptr {
		f.emit(instr{op: opNil, a: (dst.ptr + i) * 8})
	}
	for i := range s.size.num {
		f.emitNum(dst.num+i, 0)
	}
}

func (f *funcCompiler) emitConst(dst regs, v *ssa.Const) {
	s := f.shapeOf(v)
	if v.Value == nil { // the zero value of any type
		f.emitZero(dst, s)
		return
	}
	b, ok := v.Type().Underlying().(*types.Basic)
	if !ok {
		f.fail("the vm engine does not support the constant %s", v)
	}
	switch {
	case b.Info()&types.IsString != 0:
		text := constString(v)
		f.emitPtr(dst.ptr, rtype.StringData(text))
		f.emitNum(dst.num, uint64(len(text)))
	case b.Info()&types.IsComplex != 0:
		z := v.Complex128()
		re, im := math.Float64bits(real(z)), math.Float64bits(imag(z))
		if b.Kind() == types.Complex64 {
			re, im = uint64(math.Float32bits(float32(real(z)))), uint64(math.Float32bits(float32(imag(z))))
		}
		f.emitNum(dst.num, re)
		f.emitNum(dst.num+1, im)
	case b.Kind() == types.UnsafePointer:
		f.emitPtr(dst.ptr, rtype.ToPointer(v.Uint64()))
	default:
		n, _ := f.constBits(v)
		f.emitNum(dst.num, n)
	}
}

// constBits returns the value of a constant as it appears in a number register. It returns false
// for values that are not constants of one number register.
func (f *funcCompiler) constBits(v ssa.Value) (uint64, bool) {
	c, ok := v.(*ssa.Const)
	if !ok {
		return 0, false
	}
	b, ok := c.Type().Underlying().(*types.Basic)
	if !ok {
		return 0, false
	}
	info := b.Info()
	if c.Value == nil {
		return 0, info&(types.IsBoolean|types.IsInteger|types.IsFloat) != 0
	}
	switch {
	case info&types.IsBoolean != 0:
		if c.Value.String() == "true" {
			return 1, true
		}
		return 0, true
	case info&types.IsUnsigned != 0:
		return c.Uint64(), true
	case info&types.IsInteger != 0:
		return uint64(c.Int64()), true
	case b.Kind() == types.Float32:
		return uint64(math.Float32bits(constFloat32(c))), true
	case info&types.IsFloat != 0:
		return math.Float64bits(c.Float64()), true
	}
	return 0, false
}

// smallConst returns an integer constant. It returns false if v is not one, or if it does not fit
// into an operand of an instruction.
func (f *funcCompiler) smallConst(v ssa.Value) (int32, bool) {
	b, ok := v.Type().Underlying().(*types.Basic)
	if !ok || b.Info()&types.IsInteger == 0 {
		return 0, false
	}
	n, ok := f.constBits(v)
	return int32(n), ok && int64(n) == int64(int32(n))
}

func (f *funcCompiler) typeIndex(t *vmType) int32 {
	i, ok := f.typeIndexes[t]
	if !ok {
		i = int32(len(f.code.types))
		f.typeIndexes[t] = i
		f.code.types = append(f.code.types, t)
	}
	return i
}

var loadOps = map[scalarKind]op{
	scalarI8: opLoadI8, scalarI16: opLoadI16, scalarI32: opLoadI32, scalar64: opLoad64, scalarU8: opLoadU8, scalarU16: opLoadU16,
	scalarU32: opLoadU32, scalarF32: opLoadU32, scalarPtr: opLoadPtr, scalarStr: opLoadStr, scalarSlice: opLoadSlice, scalarIface: opLoadIface,
}

var storeOps = map[scalarKind]op{
	scalarI8: opStore8, scalarI16: opStore16, scalarI32: opStore32, scalar64: opStore64, scalarU8: opStore8, scalarU16: opStore16,
	scalarU32: opStore32, scalarF32: opStore32, scalarPtr: opStorePtr, scalarStr: opStoreStr, scalarSlice: opStoreSlice, scalarIface: opStoreIface,
}

// isNumber reports whether the scalar occupies one number register and nothing else.
func (k scalarKind) isNumber() bool { return k < scalarPtr }

// emitNilCheck emits an instruction that panics if a pointer register is nil.
func (f *funcCompiler) emitNilCheck(at int32) {
	// opFieldAddr checks its pointer. Nobody reads its result.
	f.emit(instr{op: opFieldAddr, a: f.temporary(regs{1, 0}).ptr * 8, b: at * 8})
}

// emitLoad emits the load of a value of type t from the address in pointer register base, plus off
// bytes.
func (f *funcCompiler) emitLoad(dst regs, base, off int32, t *vmType) {
	if t.boxed {
		f.emit(instr{op: opLoadBoxed, a: dst.ptr * 8, b: base * 8, c: off, d: f.typeIndex(t)})
		return
	}
	if len(t.scalars) == 0 {
		f.emitNilCheck(base)
	}
	for _, x := range t.scalars {
		f.emit(x.loadInstr(dst, base, off))
	}
}

// loadInstr returns the instruction of emitLoad for one scalar.
func (x scalar) loadInstr(dst regs, base, off int32) instr {
	at := dst.plus(x.regs)
	i := instr{op: loadOps[x.kind], a: at.ptr * 8, b: base * 8, c: off + x.offset}
	switch {
	case x.kind.isNumber():
		i.a = at.num * 8
	case x.kind == scalarStr || x.kind == scalarSlice:
		i.d = at.num * 8
	}
	return i
}

// emitStore emits the store of a value to the address in pointer register base, plus off bytes.
func (f *funcCompiler) emitStore(base, off int32, src regs, t *vmType) {
	if t.boxed {
		f.emit(instr{op: opStoreBoxed, a: base * 8, b: src.ptr * 8, c: off, d: f.typeIndex(t)})
		return
	}
	if len(t.scalars) == 0 {
		f.emitNilCheck(base)
	}
	for _, x := range t.scalars {
		at := src.plus(x.regs)
		i := instr{op: storeOps[x.kind], a: base * 8, b: at.ptr * 8, c: off + x.offset, d: at.num * 8}
		if x.kind.isNumber() {
			i.b = at.num * 8
		}
		f.emit(i)
	}
}

// regMove copies one register to another. ptr selects the pointer registers.
type regMove struct {
	ptr      bool
	dst, src int32
}

func appendMoves(list []regMove, dst, src, size regs) []regMove {
	for i := range size.ptr {
		list = append(list, regMove{true, dst.ptr + i, src.ptr + i})
	}
	for i := range size.num {
		list = append(list, regMove{false, dst.num + i, src.num + i})
	}
	return list
}

// emitParallelMoves emits moves with the effect of a parallel assignment: each one reads the old
// values.
func (f *funcCompiler) emitParallelMoves(list []regMove) {
	emit := func(m regMove) {
		o := opMoveN
		if m.ptr {
			o = opMoveP
		}
		f.emit(instr{op: o, a: m.dst * 8, b: m.src * 8})
	}
	for len(list) > 0 {
		var rest []regMove
		for i, m := range list {
			if m.dst == m.src {
				continue
			}
			blocked := false
			for j, o := range list {
				blocked = blocked || i != j && o.ptr == m.ptr && o.src == m.dst && o.dst != o.src
			}
			if blocked {
				rest = append(rest, m)
				continue
			}
			emit(m)
			list[i].src = m.dst // this move no longer blocks others
		}
		if len(rest) == len(list) { // only cycles are left: break one with a temporary register
			m := rest[0]
			size := regs{0, 1}
			if m.ptr {
				size = regs{1, 0}
			}
			t := f.temporary(size)
			at := t.num
			if m.ptr {
				at = t.ptr
			}
			emit(regMove{m.ptr, at, m.src})
			for i := range rest {
				if rest[i].ptr == m.ptr && rest[i].src == m.src {
					rest[i].src = at
				}
			}
		}
		list = rest
	}
}

// edgeIndex returns the index of the edge from one block to another among the predecessors of the
// latter. The operands of phi instructions have the same index.
func edgeIndex(from, to *ssa.BasicBlock) int { return slices.Index(to.Preds, from) }

// emitPhis emits the moves that give the phi values of a block their operands, for the edge between
// the two given blocks.
func (f *funcCompiler) emitPhis(from, to *ssa.BasicBlock) {
	at := edgeIndex(from, to)
	var list []regMove
	type late struct {
		dst regs
		v   ssa.Value
	}
	// Constants are loaded last, because a move may still need the old value of their registers.
	var consts []late
	for _, in := range to.Instrs {
		phi, ok := in.(*ssa.Phi)
		if !ok {
			break
		}
		v := phi.Edges[at]
		dst := f.resultOf(phi)
		switch v.(type) {
		case *ssa.Const, *ssa.Global, *ssa.Function:
			consts = append(consts, late{dst, v})
		default:
			list = appendMoves(list, dst, f.operand(v), f.shapeOf(v).size)
		}
	}
	f.emitParallelMoves(list)
	for _, l := range consts {
		f.emitConstant(l.dst, l.v)
	}
}
