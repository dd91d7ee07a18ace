package vm

import (
	"go/token"
	"go/types"
	"slices"

	"golang.org/x/tools/go/ssa"
)

// This file compiles jumps and conditions. On each edge between two blocks, moves give the phi
// values of the target their operands (emitPhis). Where possible, a comparison, the addition before
// it and the jump become one instruction. Operand a of a jump is its target, and b and c are what
// it compares. A fused ssa instruction is emitted as a part of its user.

func (f *funcCompiler) compileJump(jump *ssa.Jump) {
	from, to := jump.Block(), jump.Block().Succs[0]
	f.emitPhis(from, to)
	if branch := f.shortLoopHeader(to); branch != nil && f.order.isBackEdge(from, to) {
		for _, ssaInstr := range to.Instrs { // repeat the condition of the loop at its end, which saves a jump
			if ssaInstr != ssa.Instruction(branch) && !f.fused[ssaInstr] {
				f.compileWithFacts(ssaInstr)
			}
		}
		f.tempUsed = regs{} // frees the temporary registers
		f.compileBranch(branch, from)
		return
	}
	f.continueWith(from, to)
}

// maxLoopHeader is the greatest number of instructions in a loop condition that the compiler
// repeats at the end of the loop.
const maxLoopHeader = 4

// shortLoopHeader returns the branch at the end of a block if the block contains only a few
// instructions without side effects, else nil.
func (f *funcCompiler) shortLoopHeader(block *ssa.BasicBlock) *ssa.If {
	last := len(block.Instrs) - 1
	branch, ok := block.Instrs[last].(*ssa.If)
	if !ok {
		return nil
	}
	count := 0
	for _, ssaInstr := range block.Instrs[:last] {
		if f.fused[ssaInstr] {
			continue
		}
		count++
		if count > maxLoopHeader || !isRepeatable(ssaInstr) {
			return nil
		}
	}
	return branch
}

func isRepeatable(ssaInstr ssa.Instruction) bool {
	switch x := ssaInstr.(type) {
	case *ssa.BinOp:
		return true
	case *ssa.UnOp:
		return x.Op != token.ARROW
	case *ssa.Call:
		return builtinName(&x.Call) == "len"
	}
	return false
}

// compileBranch emits a conditional jump to one target of a branch, followed by the way to the
// other target. The code goes to the end of currentBlock, which is not the block of the branch if
// the compiler repeats a loop condition.
func (f *funcCompiler) compileBranch(branch *ssa.If, currentBlock *ssa.BasicBlock) {
	from := branch.Block()
	ifTrue, ifFalse := from.Succs[0], from.Succs[1]
	goTo := func(to *ssa.BasicBlock) {
		f.emitPhis(from, to)
		f.continueWith(currentBlock, to)
	}
	if f.optimizes && f.alwaysHolds(branch.Cond) {
		goTo(ifTrue)
		return
	}
	jumpIf := f.conditionalJump(branch.Cond)
	isRepeated := currentBlock != from
	trueContinuesLoop := f.order.isBackEdge(currentBlock, ifTrue)
	falseContinuesLoop := isRepeated && f.order.isBackEdge(currentBlock, ifFalse)
	// A conditional jump can lead straight to a block only if that edge needs no moves. If neither
	// edge needs any, the jump takes the false edge, unless the true edge continues a loop.
	switch {
	case trueContinuesLoop && !f.edgeNeedsMoves(from, ifTrue),
		!falseContinuesLoop && f.edgeNeedsMoves(from, ifFalse) && !f.edgeNeedsMoves(from, ifTrue):
		f.jumpTo(jumpIf(true), ifTrue)
		goTo(ifFalse)
	case !f.edgeNeedsMoves(from, ifFalse):
		f.jumpTo(jumpIf(false), ifFalse)
		goTo(ifTrue)
	default: // the jump skips the code for the true edge, and lands at the moves of the false edge
		skipTrueEdge := f.emitBranch(jumpIf(false))
		f.emitPhis(from, ifTrue)
		f.jumpTo(instr{op: opJump}, ifTrue)
		f.setJumpTarget(skipTrueEdge)
		goTo(ifFalse)
	}
}

// edgeNeedsMoves reports whether the edge between two blocks needs moves to phi values.
func (f *funcCompiler) edgeNeedsMoves(from, to *ssa.BasicBlock) bool {
	edge := edgeIndex(from, to)
	for _, ssaInstr := range to.Instrs {
		phi, ok := ssaInstr.(*ssa.Phi)
		if !ok {
			break
		}
		if v := phi.Edges[edge]; isConstant(v) || f.operand(v) != f.resultOf(phi) {
			return true
		}
	}
	return false
}

// alwaysHolds reports whether a condition is like "0 < 3", with which "for range 3" begins.
func (f *funcCompiler) alwaysHolds(cond ssa.Value) bool {
	comparison, ok := cond.(*ssa.BinOp)
	if !ok || comparison.Op != token.LSS {
		return false
	}
	x, knowsX := f.smallConst(comparison.X)
	y, knowsY := f.smallConst(comparison.Y)
	startsAtZero, hasRounds := knowsX && x == 0, knowsY && y > 0
	return startsAtZero && hasRounds
}

// continueWith emits a jump to a block, unless it is the next one.
func (f *funcCompiler) continueWith(from, to *ssa.BasicBlock) {
	if f.order.position[to.Index] != f.order.position[from.Index]+1 {
		f.jumpTo(instr{op: opJump}, to)
	}
}

// addJumps maps an addition and a conditional jump to the operation that does both.
var addJumps = map[[2]op]op{
	{opAddK, opIfLt}: opAddKIfLt, {opAddK, opIfLe}: opAddKIfLe, {opAdd, opIfLt}: opAddIfLt, {opAdd, opIfLe}: opAddIfLe,
	{opAddK, opIfLtK}: opAddKIfLtK, {opAddK, opIfLeK}: opAddKIfLeK, {opAddK, opIfGtK}: opAddKIfGtK, {opAddK, opIfGeK}: opAddKIfGeK,
}

// normJumps maps a conditional jump to the operation that first computes the sum of two products,
// as in "x*x+y*y <= 4".
var normJumps = map[op]op{opIfLeF: opIfNormLe, opIfNotLeF: opIfNormNotLe, opIfLtF: opIfNormLt, opIfNotLtF: opIfNormNotLt}

// emitBranch emits a jump, and returns its index. If the VM has one operation for this jump and the
// instruction that computes its first operand, that operation replaces both.
func (f *funcCompiler) emitBranch(jump instr) int {
	isOnlyUser := jump.x&flagSingleUse != 0 // only this jump reads its operand b
	jump.x &^= flagSingleUse
	index, ok := f.lastWriter(jump.b)
	if !ok {
		return f.emit(jump)
	}
	producer := f.code.instrs[index]
	if merged, ok := addJumps[[2]op{producer.op, jump.op}]; ok {
		f.removeInstr(index)
		return f.emit(instr{op: merged, b: producer.a, c: producer.c, d: jump.c, e: producer.b})
	}
	if merged, ok := normJumps[jump.op]; ok && isOnlyUser && producer.op == opMulMulAddF && fitsOperandX(jump.c/regSize) {
		f.removeInstr(index)
		return f.emit(instr{op: merged, x: uint16(jump.c / regSize), b: producer.b, c: producer.c, d: producer.d, e: producer.e})
	}
	return f.emit(jump)
}

// lastWriter returns the index of the instruction that has set a number register, if that
// instruction can run after the moves that follow it. It returns false if anything but moves
// follows, or if one of the moves uses the register or changes an operand of the instruction.
func (f *funcCompiler) lastWriter(regOffset int32) (int, bool) {
	// The instructions before the latest jump target do not run on every path.
	for index := len(f.code.instrs) - 1; index >= f.lastJumpTarget; index-- {
		inst := f.code.instrs[index]
		switch inst.op {
		case opMoveP: // does not touch number registers
		case opMoveN:
			if inst.a == regOffset || inst.b == regOffset {
				return 0, false
			}
		default:
			return index, inst.a == regOffset && !f.operandsOverwritten(index)
		}
	}
	return 0, false
}

// operandsOverwritten reports whether a move after an instruction changes a register that the
// instruction reads.
func (f *funcCompiler) operandsOverwritten(index int) bool {
	reader := f.code.instrs[index]
	for _, later := range f.code.instrs[index+1:] {
		if later.op == opMoveN && (later.a == reader.b || later.a == reader.c || later.a == reader.d || later.a == reader.e) {
			return true
		}
	}
	return false
}

// removeInstr removes an instruction. No jump may lead to it or across it.
func (f *funcCompiler) removeInstr(index int) {
	f.code.instrs, f.code.origins = slices.Delete(f.code.instrs, index, index+1), slices.Delete(f.code.origins, index, index+1)
}

// jumpBuilder returns a jump, still without a target, that is taken if its condition equals holds.
type jumpBuilder func(holds bool) instr

// conditionalJump loads the operands of a condition, and returns the builder of its jump.
func (f *funcCompiler) conditionalJump(cond ssa.Value) jumpBuilder {
	comparison, ok := cond.(*ssa.BinOp)
	if !ok || !f.fused[comparison] { // the condition is a bool in a register
		boolOffset := f.operand(cond).num * regSize
		return func(holds bool) instr {
			if holds {
				return instr{op: opIf, b: boolOffset}
			}
			return instr{op: opIfNot, b: boolOffset}
		}
	}
	if pos := comparison.Pos(); pos.IsValid() {
		f.pos = pos
	}
	if isBasic(comparison.X.Type(), types.IsFloat) {
		return f.conditionalFloatJump(comparison)
	}
	x := f.operand(comparison.X).num * regSize
	unsigned := isBasic(comparison.X.Type(), types.IsUnsigned)
	// The jumps with a constant compare signed numbers, which makes no difference for == and !=.
	testsEquality := comparison.Op == token.EQL || comparison.Op == token.NEQ
	if constant, ok := f.smallConst(comparison.Y); ok && (!unsigned || testsEquality) {
		return func(holds bool) instr {
			return instr{op: jumpConstOps[comparisonFor(comparison.Op, holds)], b: x, c: constant}
		}
	}
	y := f.operand(comparison.Y).num * regSize
	return func(holds bool) instr {
		operator, left, right := withoutGreater(comparisonFor(comparison.Op, holds), x, y)
		jump := instr{op: jumpOps[operator], b: left, c: right}
		if unsigned && jump.op == opIfLt {
			jump.op = opIfLtU
		} else if unsigned && jump.op == opIfLe {
			jump.op = opIfLeU
		}
		return jump
	}
}

var jumpOps = map[token.Token]op{token.EQL: opIfEq, token.NEQ: opIfNe, token.LSS: opIfLt, token.LEQ: opIfLe}

var jumpConstOps = map[token.Token]op{
	token.EQL: opIfEqK, token.NEQ: opIfNeK, token.LSS: opIfLtK, token.LEQ: opIfLeK, token.GTR: opIfGtK, token.GEQ: opIfGeK,
}

// comparisonFor returns the operator itself if holds is true, and otherwise its negation.
func comparisonFor(operator token.Token, holds bool) token.Token {
	if holds {
		return operator
	}
	switch operator {
	case token.EQL:
		return token.NEQ
	case token.NEQ:
		return token.EQL
	case token.LSS:
		return token.GEQ
	case token.LEQ:
		return token.GTR
	case token.GTR:
		return token.LEQ
	}
	return token.LSS
}

// conditionalFloatJump is conditionalJump for floating-point numbers. It must not replace !(a<b) by
// a>=b, because both a<b and a>=b are false for NaN.
func (f *funcCompiler) conditionalFloatJump(comparison *ssa.BinOp) jumpBuilder {
	x, y := f.operand(comparison.X).num*regSize, f.operand(comparison.Y).num*regSize
	operator, left, right := withoutGreater(comparison.Op, x, y)
	isSwapped := operator != comparison.Op
	// If only this comparison uses its left operand, emitBranch may merge the jump with the
	// instruction that computes the operand.
	var flags uint16
	if users := comparison.X.Referrers(); users != nil && !isSwapped && len(*users) == 1 { // constants have no referrers
		flags = flagSingleUse
	}
	return func(holds bool) instr {
		jump := instr{op: opIfLtF, x: flags, b: left, c: right}
		switch {
		case operator == token.LSS && !holds:
			jump.op = opIfNotLtF
		case operator == token.LEQ && holds:
			jump.op = opIfLeF
		case operator == token.LEQ:
			jump.op = opIfNotLeF
		}
		return jump
	}
}
