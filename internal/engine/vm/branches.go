package vm

import (
	"go/token"
	"go/types"
	"slices"

	"golang.org/x/tools/go/ssa"
)

// This file compiles jumps and conditions. On each edge between two blocks, moves give the phi
// values of the target their operands (emitPhis). Where possible, a comparison, the addition before
// it and the jump become one instruction.

func (f *funcCompiler) compileJump(x *ssa.Jump) {
	from, to := x.Block(), x.Block().Succs[0]
	f.emitPhis(from, to)
	if last := f.shortLoopHeader(to); last != nil && f.order.isBackEdge(from, to) {
		for _, in := range to.Instrs { // repeat the condition of the loop at its end, which saves a jump
			if in != ssa.Instruction(last) && !f.fused[in] {
				f.compileAndDescribe(in)
			}
		}
		f.tempUsed = regs{} // frees the temporary registers
		f.compileBranch(last, from)
		return
	}
	f.continueWith(from, to)
}

// maxLoopHeader is the greatest number of instructions in a loop condition that the compiler
// repeats at the end of the loop.
const maxLoopHeader = 4

// shortLoopHeader returns the branch at the end of a block if the block contains only a few
// instructions without side effects, else nil.
func (f *funcCompiler) shortLoopHeader(b *ssa.BasicBlock) *ssa.If {
	last, ok := b.Instrs[len(b.Instrs)-1].(*ssa.If)
	n := 0
	for _, in := range b.Instrs[:len(b.Instrs)-1] {
		if f.fused[in] {
			continue
		}
		n++
		switch x := in.(type) {
		case *ssa.BinOp:
		case *ssa.UnOp:
			ok = ok && x.Op != token.ARROW
		case *ssa.Call:
			b, builtin := x.Call.Value.(*ssa.Builtin)
			ok = ok && builtin && b.Name() == "len"
		default:
			ok = false
		}
	}
	if !ok || n > maxLoopHeader {
		return nil
	}
	return last
}

// normJumps maps a conditional jump to the operation that first computes the sum of two products,
// as in "x*x+y*y <= 4".
var normJumps = map[op]op{opIfLeF: opIfNormLe, opIfNotLeF: opIfNormNotLe, opIfLtF: opIfNormLt, opIfNotLtF: opIfNormNotLt}

// edgeMoves reports whether the edge between two blocks needs moves to phi values.
func (f *funcCompiler) edgeMoves(from, to *ssa.BasicBlock) bool {
	at := edgeIndex(from, to)
	for _, in := range to.Instrs {
		phi, ok := in.(*ssa.Phi)
		if !ok {
			break
		}
		switch v := phi.Edges[at].(type) {
		case *ssa.Const, *ssa.Global, *ssa.Function:
			return true
		default:
			if f.operand(v) != f.resultOf(phi) {
				return true
			}
		}
	}
	return false
}

// compileBranch emits the branch x: a conditional jump to one target, followed by the way to the
// other target. The parameter here is the block at whose end the code goes. It differs from the
// block of x if the compiler repeats a loop condition.
func (f *funcCompiler) compileBranch(x *ssa.If, here *ssa.BasicBlock) {
	b := x.Block()
	yes, no := b.Succs[0], b.Succs[1]
	if f.optimizes && f.alwaysHolds(x.Cond) {
		f.emitPhis(b, yes)
		f.continueWith(here, yes)
		return
	}
	cond := f.condition(x.Cond)
	turn := here != b                      // the condition is repeated at the end of the loop
	stays := f.order.isBackEdge(here, yes) // the true edge continues a loop
	// A conditional jump can lead straight to a block only if that edge needs no moves. If both
	// edges are free, the jump takes the true edge when that continues a loop, and else the false
	// edge. If both need moves, the jump skips those of the true edge.
	switch {
	case stays && !f.edgeMoves(b, yes), !(turn && f.order.isBackEdge(here, no)) && f.edgeMoves(b, no) && !f.edgeMoves(b, yes):
		f.jumpTo(cond(true), yes)
		f.emitPhis(b, no)
		f.continueWith(here, no)
	case !f.edgeMoves(b, no):
		f.jumpTo(cond(false), no)
		f.emitPhis(b, yes)
		f.continueWith(here, yes)
	default:
		at := f.emitBranch(cond(false))
		f.emitPhis(b, yes)
		f.jumpTo(instr{op: opJump}, yes)
		f.setLabel(at)
		f.emitPhis(b, no)
		f.continueWith(here, no)
	}
}

// alwaysHolds reports whether a condition is like "0 < 3", with which "for range 3" begins.
func (f *funcCompiler) alwaysHolds(cond ssa.Value) bool {
	c, ok := cond.(*ssa.BinOp)
	if !ok || c.Op != token.LSS {
		return false
	}
	x, knowsX := f.smallConst(c.X)
	y, knowsY := f.smallConst(c.Y)
	startsAtZero, hasRounds := knowsX && x == 0, knowsY && y > 0
	return startsAtZero && hasRounds
}

// continueWith emits a jump to a block, unless it is the next one.
func (f *funcCompiler) continueWith(from, to *ssa.BasicBlock) {
	if f.order.position[to.Index] != f.order.position[from.Index]+1 {
		f.jumpTo(instr{op: opJump}, to)
	}
}

// emitBranch emits a conditional jump. If the VM has one operation for this jump and the preceding
// operation, it replaces both.
func (f *funcCompiler) emitBranch(i instr) int {
	alone := i.x&flagSingleUse != 0 // only this jump reads its operand b
	i.x &^= flagSingleUse
	at, ok := f.lastWriter(i.b)
	if !ok {
		return f.emit(i)
	}
	prev := f.code.instrs[at]
	if o, ok := addJumps[[2]op{prev.op, i.op}]; ok {
		f.removeInstr(at)
		return f.emit(instr{op: o, b: prev.a, c: prev.c, d: i.c, e: prev.b})
	}
	if o, ok := normJumps[i.op]; ok && alone && prev.op == opMulMulAddF && fitsOperandX(i.c/8) {
		f.removeInstr(at)
		return f.emit(instr{op: o, x: uint16(i.c / 8), b: prev.b, c: prev.c, d: prev.d, e: prev.e})
	}
	return f.emit(i)
}

// lastWriter returns the index of the instruction that has set a number register. It returns false
// if other instructions than moves follow it, or if one of the moves uses the register.
func (f *funcCompiler) lastWriter(reg int32) (int, bool) {
	// f.barrier is the latest jump target. The instructions before it do not run on every path.
	for at := len(f.code.instrs) - 1; at >= f.barrier; at-- {
		i := f.code.instrs[at]
		switch i.op {
		case opMoveP:
		case opMoveN:
			if i.a == reg || i.b == reg {
				return 0, false
			}
		default:
			return at, i.a == reg && !f.operandsOverwritten(at)
		}
	}
	return 0, false
}

// operandsOverwritten reports whether a move after an instruction changes a register that the
// instruction reads.
func (f *funcCompiler) operandsOverwritten(at int) bool {
	p := f.code.instrs[at]
	for _, i := range f.code.instrs[at+1:] {
		if i.op == opMoveN && (i.a == p.b || i.a == p.c || i.a == p.d || i.a == p.e) {
			return true
		}
	}
	return false
}

// removeInstr removes an instruction. No jump may lead to it or across it.
func (f *funcCompiler) removeInstr(at int) {
	f.code.instrs, f.code.origins = slices.Delete(f.code.instrs, at, at+1), slices.Delete(f.code.origins, at, at+1)
}

// addJumps maps an addition and a conditional jump to the operation that does both.
var addJumps = map[[2]op]op{
	{opAddK, opIfLt}: opAddKIfLt, {opAddK, opIfLe}: opAddKIfLe, {opAdd, opIfLt}: opAddIfLt, {opAdd, opIfLe}: opAddIfLe,
	{opAddK, opIfLtK}: opAddKIfLtK, {opAddK, opIfLeK}: opAddKIfLeK, {opAddK, opIfGtK}: opAddKIfGtK, {opAddK, opIfGeK}: opAddKIfGeK,
}

// condition returns a function that builds the conditional jump for v. If its argument holds is
// true, the jump is taken when v is true. Otherwise it is taken when v is false.
func (f *funcCompiler) condition(v ssa.Value) func(holds bool) instr {
	c, ok := v.(*ssa.BinOp)
	if !ok || !f.fused[c] { // the condition is a bool in a register
		right := f.operand(v).num * 8
		return func(holds bool) instr {
			if holds {
				return instr{op: opIf, b: right}
			}
			return instr{op: opIfNot, b: right}
		}
	}
	if p := c.Pos(); p.IsValid() {
		f.pos = p
	}
	b := c.X.Type().Underlying().(*types.Basic)
	if b.Info()&types.IsFloat != 0 {
		return f.floatCondition(c)
	}
	left := f.operand(c.X).num * 8
	unsigned := b.Info()&types.IsUnsigned != 0
	if k, ok := f.smallConst(c.Y); ok && (!unsigned || c.Op == token.EQL || c.Op == token.NEQ) {
		return func(holds bool) instr { return instr{op: jumpConstOps[comparisonFor(c.Op, holds)], b: left, c: k} }
	}
	right := f.operand(c.Y).num * 8
	return func(holds bool) instr {
		o, left, right := comparisonFor(c.Op, holds), left, right
		switch o {
		case token.GTR:
			o, left, right = token.LSS, right, left
		case token.GEQ:
			o, left, right = token.LEQ, right, left
		}
		i := instr{op: jumpOps[o], b: left, c: right}
		if unsigned && i.op == opIfLt {
			i.op = opIfLtU
		} else if unsigned && i.op == opIfLe {
			i.op = opIfLeU
		}
		return i
	}
}

var jumpOps = map[token.Token]op{token.EQL: opIfEq, token.NEQ: opIfNe, token.LSS: opIfLt, token.LEQ: opIfLe}

var jumpConstOps = map[token.Token]op{
	token.EQL: opIfEqK, token.NEQ: opIfNeK, token.LSS: opIfLtK, token.LEQ: opIfLeK, token.GTR: opIfGtK, token.GEQ: opIfGeK,
}

// comparisonFor returns the comparison operator o if the parameter holds is true, and otherwise its
// negation.
func comparisonFor(o token.Token, holds bool) token.Token {
	if holds {
		return o
	}
	switch o {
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

// floatCondition is like condition, for floating-point numbers. It does not replace !(a < b) by a
// >= b, because both a < b and a >= b are false for NaN.
func (f *funcCompiler) floatCondition(c *ssa.BinOp) func(bool) instr {
	left, right := f.operand(c.X).num*8, f.operand(c.Y).num*8
	o := c.Op
	switch o {
	case token.GTR:
		o, left, right = token.LSS, right, left
	case token.GEQ:
		o, left, right = token.LEQ, right, left
	}
	// If only this comparison uses its left operand, emitBranch may merge the jump with the
	// instruction that computes the operand. o == c.Op means that the operands were not swapped.
	x := uint16(0)
	if users := c.X.Referrers(); users != nil && o == c.Op && len(*users) == 1 { // constants have no referrers
		x = flagSingleUse
	}
	return func(holds bool) instr {
		i := instr{op: opIfLtF, x: x, b: left, c: right}
		switch {
		case o == token.LSS && !holds:
			i.op = opIfNotLtF
		case o == token.LEQ && holds:
			i.op = opIfLeF
		case o == token.LEQ:
			i.op = opIfNotLeF
		}
		return i
	}
}
