package vm

import (
	"go/token"
	"go/types"
	"slices"

	"golang.org/x/tools/go/ssa"
)

// This file decides which ssa instructions are fused: they get no code of their own, because the
// instruction that uses them does their work too. For example, the address of s[i] is fused with
// the load from it, and a comparison with the jump that tests it.

// markFused marks the instructions of a block that can be emitted as a part of the instructions
// that use them.
func (f *funcCompiler) markFused(b *ssa.BasicBlock) {
	for i, in := range b.Instrs {
		switch x := in.(type) {
		case *ssa.FieldAddr:
			if f.canFoldAddress(x) && canDelayNilCheck(x, b.Instrs[i+1:]) {
				f.fused[x] = true
			}
		case *ssa.IndexAddr:
			if f.canFuseIndex(b, i, x) {
				f.fused[x] = true
				f.fuseRow(b, i, x)
			}
		case *ssa.BinOp:
			f.fuseFloats(b, i, x)
		case *ssa.MapUpdate:
			f.fuseMapAdd(b, i, x)
		case *ssa.If:
			if c, ok := x.Cond.(*ssa.BinOp); ok && i > 0 && b.Instrs[i-1] == ssa.Instruction(c) && len(*c.Referrers()) == 1 && f.hasBranchOp(c) {
				f.fused[c] = true
			}
		case *ssa.Call:
			f.planCall(x) // decides on inlining
			if c, ok := x.Call.Value.(*ssa.Builtin); ok && c.Name() == "append" {
				_, parts := singleAppend(&x.Call)
				for _, p := range parts {
					f.fused[p] = true
				}
			}
		case *ssa.ChangeType:
			f.fused[in] = !changesItab(x)
		case *ssa.Extract, *ssa.DebugRef, *ssa.Phi: // never have code of their own
			f.fused[in] = true
		case *ssa.Convert:
			if keepsRegister(x.X.Type(), x.Type()) {
				f.fused[in] = true
			}
		case *ssa.Field:
			if !f.typeOf(x.X.Type()).boxed {
				f.fused[in] = true
			}
		}
	}
}

// singleAppend returns the appended value if a call of append adds exactly one. parts contains the
// instructions that create the slice with this value, which the VM does not need.
func singleAppend(x *ssa.CallCommon) (val ssa.Value, parts []ssa.Instruction) {
	s, ok := x.Args[1].(*ssa.Slice)
	if !ok || len(*s.Referrers()) != 1 {
		return nil, nil
	}
	a, ok := s.X.(*ssa.Alloc)
	// Package ssa turns append(s, v) into an array "varargs" with two users: the address of its
	// element, through which v is stored, and the slice that append receives.
	if !ok || a.Comment != "varargs" || len(*a.Referrers()) != 2 || a.Block() != s.Block() {
		return nil, nil
	}
	for _, r := range *a.Referrers() {
		i, ok := r.(*ssa.IndexAddr)
		if !ok {
			continue
		}
		if len(*i.Referrers()) != 1 || deref(a.Type()).Underlying().(*types.Array).Len() != 1 {
			return nil, nil
		}
		if st, ok := (*i.Referrers())[0].(*ssa.Store); ok && st.Addr == ssa.Value(i) {
			return st.Val, []ssa.Instruction{s, a, i, st}
		}
	}
	return nil, nil
}

// canFoldAddress reports whether the address of a field is only used for loads and stores in its
// own block. Then these can contain the offset of the field.
func (f *funcCompiler) canFoldAddress(x *ssa.FieldAddr) bool {
	for _, r := range *x.Referrers() {
		if r.Block() != x.Block() {
			return false
		}
		switch r := r.(type) {
		case *ssa.UnOp: // a load
		case *ssa.Store:
			if r.Val == ssa.Value(x) {
				return false
			}
		case *ssa.DebugRef:
		default:
			return false
		}
	}
	return true
}

// canDelayNilCheck reports whether the nil check of the field address x can be left to the first
// load or store through it, because nothing observable happens in between. The list rest has the
// instructions after x.
func canDelayNilCheck(x *ssa.FieldAddr, rest []ssa.Instruction) bool {
	switch x.X.(type) {
	case *ssa.Alloc, *ssa.Global, *ssa.FieldAddr, *ssa.IndexAddr:
		return true // the pointer is never nil
	}
	for _, in := range rest {
		switch in.(type) {
		case *ssa.MakeInterface, *ssa.ChangeInterface, *ssa.ChangeType: // not observable
		default:
			return slices.Contains(*x.Referrers(), in)
		}
	}
	return false
}

// addressOf returns an address as a pointer register and an offset.
func (f *funcCompiler) addressOf(v ssa.Value) (base, off int32) {
	x, ok := v.(*ssa.FieldAddr)
	if !ok || !f.fused[x] {
		return f.operand(v).ptr, 0
	}
	base, off = f.addressOf(x.X)
	return base, off + f.fieldOffset(x)
}

func deref(t types.Type) types.Type { return t.Underlying().(*types.Pointer).Elem() }

func (f *funcCompiler) fieldOffset(x *ssa.FieldAddr) int32 {
	return int32(fieldOffsets(deref(x.X.Type()).Underlying().(*types.Struct))[x.Field])
}

// canFuseIndex reports whether the next instruction is the only user of an element's address, and
// the VM has one operation for both. i is the index of x in its block.
func (f *funcCompiler) canFuseIndex(b *ssa.BasicBlock, i int, x *ssa.IndexAddr) bool {
	if _, ok := x.X.Type().Underlying().(*types.Slice); !ok || len(*x.Referrers()) != 1 || i+1 >= len(b.Instrs) || (*x.Referrers())[0] != b.Instrs[i+1] {
		return false
	}
	t := f.typeOf(deref(x.Type()))
	if t.boxed || len(t.scalars) != 1 || t.scalars[0].offset != 0 {
		return false
	}
	k := t.scalars[0].kind
	switch next := b.Instrs[i+1].(type) {
	case *ssa.UnOp:
		switch k {
		case scalar64, scalarI32, scalarU8, scalarPtr, scalarSlice:
			return next.Op == token.MUL && sizes.Sizeof(t.goType) == scalarSize[k]
		}
	case *ssa.Store:
		return next.Addr == ssa.Value(x) && next.Val != ssa.Value(x) && (k == scalar64 || k == scalarU8)
	}
	return false
}

// fuseRow fuses the load of the inner slice m[i] with the load of its element m[i][j], if it comes
// directly before x, the address of that element.
func (f *funcCompiler) fuseRow(b *ssa.BasicBlock, i int, x *ssa.IndexAddr) {
	row, ok := x.X.(*ssa.UnOp)
	if !ok || i == 0 || b.Instrs[i-1] != ssa.Instruction(row) || len(*row.Referrers()) != 1 {
		return
	}
	at, ok := row.X.(*ssa.IndexAddr)
	load, isLoad := b.Instrs[i+1].(*ssa.UnOp)
	if ok && isLoad && f.fused[at] && f.typeOf(load.Type()).scalars[0].kind == scalar64 {
		f.fused[row] = true
	}
}

// keepsRegister reports whether a conversion between integer types does not change the register.
func keepsRegister(from, to types.Type) bool {
	x, ok := from.Underlying().(*types.Basic)
	y, yes := to.Underlying().(*types.Basic)
	return ok && yes && x.Info()&types.IsInteger != 0 && y.Info()&types.IsInteger != 0 && basicScalar(y) == scalar64
}

// scalarSize contains the size of each scalar in memory, in bytes.
var scalarSize = [...]int64{
	scalarI8: 1, scalarI16: 2, scalarI32: 4, scalar64: 8, scalarU8: 1, scalarU16: 2, scalarU32: 4, scalarF32: 4, scalarPtr: 8, scalarStr: 16,
	scalarSlice: 24, scalarIface: 16,
}

// hasBranchOp reports whether the VM has a jump instruction for a comparison.
func (f *funcCompiler) hasBranchOp(c *ssa.BinOp) bool {
	b, ok := c.X.Type().Underlying().(*types.Basic)
	if !ok {
		return false
	}
	cmp := c.Op == token.LSS || c.Op == token.LEQ || c.Op == token.GTR || c.Op == token.GEQ
	eq := c.Op == token.EQL || c.Op == token.NEQ
	if b.Info()&(types.IsInteger|types.IsBoolean) != 0 {
		return cmp || eq
	}
	return cmp && b.Info()&types.IsFloat != 0 && b.Kind() != types.Float32
}
