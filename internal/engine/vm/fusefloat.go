package vm

import (
	"go/token"
	"go/types"

	"golang.org/x/tools/go/ssa"
)

// This file fuses float64 operations, so that an expression such as x*y + z or x*y - z*w needs one
// instruction. Each intermediate result is still rounded. fuseFloats chooses the operands to fuse,
// and compileFusedFloat emits the instruction.

// fusedFloat describes a float64 operation that can be emitted together with the operation that
// uses its result. It directly precedes that operation, which is its only user.
type fusedFloat struct {
	kind fusedKind
	size int // number of ssa instructions
}

type fusedKind uint8

const (
	fusedMul    fusedKind = iota + 1 // x * y
	fusedMul3                        // x * y * z
	fusedMulSub                      // x*y - z*w
)

// fuseFloats marks the operands of x that can be emitted together with it. i is the index of x in
// its block.
func (f *funcCompiler) fuseFloats(b *ssa.BasicBlock, i int, x *ssa.BinOp) {
	if t, ok := x.Type().Underlying().(*types.Basic); !ok || t.Kind() != types.Float64 {
		return
	}
	// The right operand is computed directly before x, and the left one before that. A tree of size
	// 0 means that the operand cannot be fused.
	right, rightTree := f.fusibleOperand(b, i-1, x.Y)
	left, leftTree := f.fusibleOperand(b, i-1-rightTree.size, x.X)
	mul := func(t fusedFloat) bool { return t.kind == fusedMul }
	switch x.Op {
	case token.ADD:
		switch {
		case mul(leftTree) && mul(rightTree):
			f.fused[left], f.fused[right] = true, true
		case rightTree.kind == fusedMul || rightTree.kind == fusedMul3:
			f.fused[right] = true
		case rightTree.size == 0 && leftTree.kind != 0:
			f.fused[left] = true
		}
	case token.SUB:
		switch {
		case mul(leftTree) && mul(rightTree):
			f.fused[left], f.fused[right] = true, true
			f.fusedFloats[x] = fusedFloat{fusedMulSub, 1 + leftTree.size + rightTree.size}
		case mul(rightTree):
			f.fused[right] = true
		case rightTree.size == 0 && mul(leftTree):
			f.fused[left] = true
		}
	case token.MUL:
		f.fusedFloats[x] = fusedFloat{fusedMul, 1}
		if rightTree.size == 0 && mul(leftTree) {
			f.fused[left] = true
			f.fusedFloats[x] = fusedFloat{fusedMul3, 2}
		}
	}
}

// fusibleOperand returns v and its description if v is the operation at the given index of the
// block and has only one user. Otherwise the description is zero.
func (f *funcCompiler) fusibleOperand(b *ssa.BasicBlock, at int, v ssa.Value) (*ssa.BinOp, fusedFloat) {
	x, ok := v.(*ssa.BinOp)
	if !ok || at < 0 || b.Instrs[at] != ssa.Instruction(x) || len(*x.Referrers()) != 1 {
		return nil, fusedFloat{}
	}
	return x, f.fusedFloats[x]
}

// fusedOperand returns the operation that computes v if it is marked as a part of another one, else
// nil.
func (f *funcCompiler) fusedOperand(v ssa.Value) *ssa.BinOp {
	x, ok := v.(*ssa.BinOp)
	if !ok || !f.fused[x] {
		return nil
	}
	return x
}

// compileFusedFloat emits a float64 operation together with its marked operands. It returns false
// if no operand is marked.
func (f *funcCompiler) compileFusedFloat(dst int32, o token.Token, x, y ssa.Value) bool {
	left, right := f.fusedOperand(x), f.fusedOperand(y)
	if left == nil && right == nil {
		return false
	}
	n := func(v ssa.Value) int32 { return f.operand(v).num * 8 }
	i := instr{a: dst * 8}
	switch {
	case left != nil && right != nil: // a*b + c*d or a*b - c*d
		i.b, i.c, i.d, i.e = n(left.X), n(left.Y), n(right.X), n(right.Y)
		i.op = opMulMulAddF
		if o == token.SUB {
			i.op = opMulMulSubF
		}
	case left != nil && left.Op == token.SUB: // (a*b - c*d) + y
		m, k := f.fusedOperand(left.X), f.fusedOperand(left.Y)
		i.b, i.c, i.d, i.e = n(m.X), n(m.Y), n(k.X), n(k.Y)
		summand := f.operand(y).num
		i.op, i.x = opMulMulSubAddF, uint16(summand)
		if !fitsOperandX(summand) {
			i.op, i.x, i.a = opMulMulSubF, 0, f.temporary(regs{0, 1}).num*8
			f.emit(i)
			i = instr{op: opAddF, a: dst * 8, b: i.a, c: summand * 8}
		}
	case o == token.MUL: // a*b * y
		i.op, i.b, i.c, i.d = opMul3F, n(left.X), n(left.Y), n(y)
	case o == token.SUB && left != nil: // a*b - y
		i.op, i.b, i.c, i.d = opMulSubF, n(left.X), n(left.Y), n(y)
	case o == token.SUB: // x - a*b
		i.op, i.b, i.c, i.d = opSubMulF, n(x), n(right.X), n(right.Y)
	default: // y + a*b or y + a*b*c, in either order
		if left == nil {
			left, y = right, x
		}
		if m := f.fusedOperand(left.X); m != nil {
			i.op, i.b, i.c, i.d, i.e = opMul3AddF, n(y), n(m.X), n(m.Y), n(left.Y)
			break
		}
		i.op, i.b, i.c, i.d = opMulAddF, n(y), n(left.X), n(left.Y)
	}
	f.emit(i)
	return true
}
