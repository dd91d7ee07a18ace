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
func (f *funcCompiler) markFused(block *ssa.BasicBlock) {
	for i, ssaInstr := range block.Instrs {
		switch x := ssaInstr.(type) {
		case *ssa.FieldAddr:
			if f.canFoldAddress(x) && canDelayNilCheck(x, block.Instrs[i+1:]) {
				f.fused[x] = true
			}
		case *ssa.IndexAddr:
			if f.canFuseIndex(block, i, x) {
				f.fused[x] = true
				f.fuseRow(block, i, x)
			}
		case *ssa.BinOp:
			f.fuseFloats(block, i, x)
		case *ssa.MapUpdate:
			f.fuseMapAdd(block, i, x)
		case *ssa.If:
			if cond, ok := x.Cond.(*ssa.BinOp); ok && isSingleUseAt(block, i-1, cond) && f.hasBranchOp(cond) {
				f.fused[cond] = true
			}
		case *ssa.Call:
			f.planCall(x) // decides on inlining
			if builtinName(&x.Call) == "append" {
				_, parts := singleAppend(x.Call.Args[1])
				for _, part := range parts {
					f.fused[part] = true
				}
			}
		case *ssa.ChangeType:
			f.fused[x] = !changesItab(x)
		case *ssa.Extract, *ssa.DebugRef, *ssa.Phi: // never have code of their own
			f.fused[x] = true
		case *ssa.Convert:
			if isNoOpConversion(x.X.Type(), x.Type()) {
				f.fused[x] = true
			}
		case *ssa.Field: // a field of a struct in registers is only a part of these registers
			if !f.typeOf(x.X.Type()).boxed {
				f.fused[x] = true
			}
		}
	}
}

// isSingleUseAt reports whether v is the instruction at an index of the block, and has only one
// user. The index may be negative.
func isSingleUseAt(block *ssa.BasicBlock, index int, v ssa.Value) bool {
	ssaInstr, ok := v.(ssa.Instruction)
	return ok && index >= 0 && block.Instrs[index] == ssaInstr && len(*v.Referrers()) == 1
}

// singleAppend takes the second argument of append, and returns the appended value if there is
// exactly one. parts has the needless instructions that put this value into a slice.
func singleAppend(appended ssa.Value) (value ssa.Value, parts []ssa.Instruction) {
	slice, ok := appended.(*ssa.Slice)
	if !ok || len(*slice.Referrers()) != 1 {
		return nil, nil
	}
	// Package ssa turns append(s, v) into an array "varargs" with two users: the address of its
	// element, through which v is stored, and the slice that append receives.
	array, ok := slice.X.(*ssa.Alloc)
	if !ok || array.Comment != "varargs" || len(*array.Referrers()) != 2 || array.Block() != slice.Block() {
		return nil, nil
	}
	for _, user := range *array.Referrers() {
		elemAddr, ok := user.(*ssa.IndexAddr)
		if !ok {
			continue
		}
		if len(*elemAddr.Referrers()) != 1 || deref(array.Type()).Underlying().(*types.Array).Len() != 1 {
			return nil, nil
		}
		if store, ok := (*elemAddr.Referrers())[0].(*ssa.Store); ok && store.Addr == ssa.Value(elemAddr) {
			return store.Val, []ssa.Instruction{slice, array, elemAddr, store}
		}
	}
	return nil, nil
}

// canFoldAddress reports whether the address of a field is only used for loads and stores in its
// own block. Then these can contain the offset of the field.
func (f *funcCompiler) canFoldAddress(fieldAddr *ssa.FieldAddr) bool {
	for _, user := range *fieldAddr.Referrers() {
		if user.Block() != fieldAddr.Block() {
			return false
		}
		switch user := user.(type) {
		case *ssa.UnOp, *ssa.DebugRef: // a load, or no code at all
		case *ssa.Store:
			if user.Val == ssa.Value(fieldAddr) { // stores the address itself
				return false
			}
		default:
			return false
		}
	}
	return true
}

// canDelayNilCheck reports whether the nil check in the address of a field can be left to the first
// load or store through it, because nothing observable happens in between. rest has the
// instructions after that address.
func canDelayNilCheck(fieldAddr *ssa.FieldAddr, rest []ssa.Instruction) bool {
	switch fieldAddr.X.(type) {
	case *ssa.Alloc, *ssa.Global, *ssa.FieldAddr, *ssa.IndexAddr:
		return true // the pointer is never nil
	}
	for _, ssaInstr := range rest {
		switch ssaInstr.(type) {
		case *ssa.MakeInterface, *ssa.ChangeInterface, *ssa.ChangeType: // not observable
		default:
			return slices.Contains(*fieldAddr.Referrers(), ssaInstr)
		}
	}
	return false
}

// addressOf returns an address as a pointer register and the byte offset of its fused fields.
func (f *funcCompiler) addressOf(v ssa.Value) (base, offset int32) {
	fieldAddr, ok := v.(*ssa.FieldAddr)
	if !ok || !f.fused[fieldAddr] {
		return f.operand(v).ptr, 0
	}
	base, offset = f.addressOf(fieldAddr.X)
	return base, offset + f.fieldOffset(fieldAddr)
}

func deref(t types.Type) types.Type { return t.Underlying().(*types.Pointer).Elem() }

func (f *funcCompiler) fieldOffset(fieldAddr *ssa.FieldAddr) int32 {
	return int32(fieldOffsets(deref(fieldAddr.X.Type()).Underlying().(*types.Struct))[fieldAddr.Field])
}

// canFuseIndex reports whether the next instruction is the only user of a slice element's address,
// and the VM has one operation for both. index is the place of that address in its block.
func (f *funcCompiler) canFuseIndex(block *ssa.BasicBlock, index int, elemAddr *ssa.IndexAddr) bool {
	_, isSlice := elemAddr.X.Type().Underlying().(*types.Slice)
	users := *elemAddr.Referrers()
	if !isSlice || len(users) != 1 || index+1 >= len(block.Instrs) || users[0] != block.Instrs[index+1] {
		return false
	}
	elem := f.typeOf(deref(elemAddr.Type()))
	if elem.boxed || len(elem.scalars) != 1 || elem.scalars[0].offset != 0 {
		return false
	}
	kind := elem.scalars[0].kind
	switch user := users[0].(type) {
	case *ssa.UnOp:
		switch kind {
		case scalar64, scalarI32, scalarU8, scalarPtr, scalarSlice:
			hasNoPadding := sizes.Sizeof(elem.goType) == scalarSize[kind]
			return user.Op == token.MUL && hasNoPadding // * is a load
		}
	case *ssa.Store:
		storesToElement := user.Addr == ssa.Value(elemAddr) && user.Val != ssa.Value(elemAddr)
		return storesToElement && (kind == scalar64 || kind == scalarU8)
	}
	return false
}

// fuseRow fuses the load of the inner slice m[i] with the load of its element m[i][j], if it comes
// directly before the address of that element. index is the place of that address in its block.
func (f *funcCompiler) fuseRow(block *ssa.BasicBlock, index int, elemAddr *ssa.IndexAddr) {
	row, ok := elemAddr.X.(*ssa.UnOp)
	if !ok || !isSingleUseAt(block, index-1, row) {
		return
	}
	rowAddr, ok := row.X.(*ssa.IndexAddr)
	load, isLoad := block.Instrs[index+1].(*ssa.UnOp)
	if ok && isLoad && f.fused[rowAddr] && f.typeOf(load.Type()).scalars[0].kind == scalar64 {
		f.fused[row] = true
	}
}

// isNoOpConversion reports whether a conversion leads from any integer to one of 64 bits. That
// changes nothing, because a register always holds an integer extended to 64 bits.
func isNoOpConversion(from, to types.Type) bool {
	return isBasic(from, types.IsInteger) && isBasic(to, types.IsInteger) && isWord(to)
}

// hasBranchOp reports whether the VM has a jump instruction for a condition.
func (f *funcCompiler) hasBranchOp(cond *ssa.BinOp) bool {
	basic, ok := cond.X.Type().Underlying().(*types.Basic)
	if !ok || !isComparison(cond.Op) {
		return false
	}
	if basic.Info()&(types.IsInteger|types.IsBoolean) != 0 {
		return true
	}
	isFloat64 := basic.Info()&types.IsFloat != 0 && basic.Kind() != types.Float32
	return isFloat64 && cond.Op != token.EQL && cond.Op != token.NEQ
}
