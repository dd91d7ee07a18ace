package vm

import (
	"go/token"
	"go/types"

	"golang.org/x/tools/go/ssa"
)

// This file fuses float64 operations, so that an expression such as x*y + z or x*y - z*w needs one
// instruction. Each intermediate result is still rounded. fuseFloats marks the operands that get no
// code of their own as fused, and compileFusedFloat emits the instruction. bytecode.go has the
// formula of each operation, with its operands a to e.

// fusedFloat describes a float64 expression that could be emitted together with the operation that
// uses its result. The zero value stands for any other expression.
type fusedFloat struct {
	kind fusedKind
	size int // number of ssa instructions
}

type fusedKind uint8

const (
	notFusible  fusedKind = iota
	fusedMul              // x * y
	fusedMul3             // x * y * z
	fusedMulSub           // x*y - z*w
)

// fuseFloats marks the operands of an operation that can be emitted together with it, and records
// whether the operation can in turn be fused with its user. index is its place in the block.
func (f *funcCompiler) fuseFloats(block *ssa.BasicBlock, index int, binOp *ssa.BinOp) {
	if basic, ok := binOp.Type().Underlying().(*types.Basic); !ok || basic.Kind() != types.Float64 {
		return
	}
	// The right operand must directly precede the operation, and the left one the right one.
	right, rightExpr := f.fusibleOperand(block, index-1, binOp.Y)
	left, leftExpr := f.fusibleOperand(block, index-1-rightExpr.size, binOp.X)
	areBothProducts := leftExpr.kind == fusedMul && rightExpr.kind == fusedMul
	isOnlyLeftFusible := leftExpr.kind != notFusible && rightExpr.kind == notFusible
	switch binOp.Op {
	case token.ADD:
		switch {
		case areBothProducts:
			f.fused[left], f.fused[right] = true, true
		case rightExpr.kind == fusedMul || rightExpr.kind == fusedMul3:
			f.fused[right] = true
		case isOnlyLeftFusible:
			f.fused[left] = true
		}
	case token.SUB:
		switch {
		case areBothProducts:
			f.fused[left], f.fused[right] = true, true
			f.fusedFloats[binOp] = fusedFloat{kind: fusedMulSub, size: 1 + leftExpr.size + rightExpr.size}
		case rightExpr.kind == fusedMul:
			f.fused[right] = true
		case isOnlyLeftFusible && leftExpr.kind == fusedMul:
			f.fused[left] = true
		}
	case token.MUL:
		f.fusedFloats[binOp] = fusedFloat{kind: fusedMul, size: 1}
		if isOnlyLeftFusible && leftExpr.kind == fusedMul {
			f.fused[left] = true
			f.fusedFloats[binOp] = fusedFloat{kind: fusedMul3, size: 2}
		}
	}
}

// fusibleOperand returns v and its description if v is the operation at the given index of the
// block and has only one user. Otherwise the description is zero.
func (f *funcCompiler) fusibleOperand(block *ssa.BasicBlock, index int, v ssa.Value) (*ssa.BinOp, fusedFloat) {
	binOp, ok := v.(*ssa.BinOp)
	if !ok || !isSingleUseAt(block, index, binOp) {
		return nil, fusedFloat{}
	}
	return binOp, f.fusedFloats[binOp]
}

// fusedOperand returns the operation that computes v if it is marked as a part of another one, else
// nil.
func (f *funcCompiler) fusedOperand(v ssa.Value) *ssa.BinOp {
	binOp, ok := v.(*ssa.BinOp)
	if !ok || !f.fused[binOp] {
		return nil
	}
	return binOp
}

// compileFusedFloat emits "x operator y" together with its fused operands. The result goes to the
// number register dst. compileFusedFloat returns false if no operand is fused.
func (f *funcCompiler) compileFusedFloat(dst int32, operator token.Token, x, y ssa.Value) bool {
	left, right := f.fusedOperand(x), f.fusedOperand(y)
	if left == nil && right == nil {
		return false
	}
	switch {
	case left != nil && right != nil && operator == token.SUB: // p*q - r*s
		f.emit(f.floatInstr(opMulMulSubF, dst, left.X, left.Y, right.X, right.Y))
	case left != nil && right != nil: // p*q + r*s
		f.emit(f.floatInstr(opMulMulAddF, dst, left.X, left.Y, right.X, right.Y))
	case left != nil && left.Op == token.SUB: // (p*q - r*s) + y
		f.compileDifferencePlus(dst, left, y)
	case operator == token.MUL: // p*q * y
		f.emit(f.floatInstr(opMul3F, dst, left.X, left.Y, y))
	case operator == token.SUB && left != nil: // p*q - y
		f.emit(f.floatInstr(opMulSubF, dst, left.X, left.Y, y))
	case operator == token.SUB: // x - p*q
		f.emit(f.floatInstr(opSubMulF, dst, x, right.X, right.Y))
	case left != nil: // p*q + y
		f.compileProductPlus(dst, left, y)
	default: // x + p*q
		f.compileProductPlus(dst, right, x)
	}
	return true
}

// floatInstr returns an instruction with the result dst, and with the inputs as its operands from b
// on. An operand is the byte offset of a register.
func (f *funcCompiler) floatInstr(operation op, dst int32, inputs ...ssa.Value) instr {
	var offsets [4]int32
	for i, input := range inputs {
		offsets[i] = f.operand(input).num * regSize
	}
	return instr{op: operation, a: dst * regSize, b: offsets[0], c: offsets[1], d: offsets[2], e: offsets[3]}
}

func (f *funcCompiler) compileProductPlus(dst int32, product *ssa.BinOp, summand ssa.Value) {
	if inner := f.fusedOperand(product.X); inner != nil {
		f.emit(f.floatInstr(opMul3AddF, dst, summand, inner.X, inner.Y, product.Y))
		return
	}
	f.emit(f.floatInstr(opMulAddF, dst, summand, product.X, product.Y))
}

func (f *funcCompiler) compileDifferencePlus(dst int32, difference *ssa.BinOp, summand ssa.Value) {
	left, right := f.fusedOperand(difference.X), f.fusedOperand(difference.Y)
	inst := f.floatInstr(opMulMulSubF, dst, left.X, left.Y, right.X, right.Y)
	summandReg := f.operand(summand).num
	if fitsOperandX(summandReg) { // the fifth input goes into the short operand x
		inst.op, inst.x = opMulMulSubAddF, uint16(summandReg)
		f.emit(inst)
		return
	}
	inst.a = f.temporary(regs{num: 1}).num * regSize
	f.emit(inst)
	f.emit(instr{op: opAddF, a: dst * regSize, b: inst.a, c: summandReg * regSize})
}
