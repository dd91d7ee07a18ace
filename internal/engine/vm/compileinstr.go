package vm

import (
	"go/token"
	"go/types"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// This file has the compiler's switch over the instructions of package ssa, and the cases for
// returns, loads, stores, unary operators and indexes. f.operand returns the registers that hold an
// ssa value, and f.resultOf those that receive it. bytecode.go defines the operands a to e and x. A
// fused ssa instruction gets no code of its own, because that of its user includes it. A boxed
// value is too large for registers, so one register has the address of a copy.

// compileInstr emits the VM instructions for one instruction of package ssa.
//
//nolint:gocyclo // one case for each instruction
func (f *funcCompiler) compileInstr(ssaInstr ssa.Instruction) {
	if f.sharesBox[ssaInstr] { // uses an existing box instead of a copy
		f.compileSharedBox(ssaInstr)
		return
	}
	switch x := ssaInstr.(type) {
	case *ssa.Alloc:
		f.emit(instr{op: opNew, a: f.resultOf(x).ptr * regSize, b: f.typeIndex(f.typeOf(deref(x.Type())))})
	case *ssa.Store:
		f.compileStore(x)
	case *ssa.UnOp:
		f.compileUnOp(x)
	case *ssa.BinOp:
		f.compileBinOp(f.resultOf(x), x.Op, x.X, x.Y, x.Type())
	case *ssa.Call:
		if emit := f.frameless[x]; emit != nil { // inlined, or a single operation
			emit(f)
			break
		}
		f.compileCall(&x.Call, f.resultOf(x), callPlain, nil /* deferStack */)
	case *ssa.Defer:
		f.compileCall(&x.Call, regs{}, callDefer, x.DeferStack)
	case *ssa.Go:
		f.compileCall(&x.Call, regs{}, callGo, nil /* deferStack */)
	case *ssa.RunDefers:
		f.emit(instr{op: opRunDefers})
	case *ssa.ChangeInterface:
		f.compileChangeInterface(f.resultOf(x), f.operand(x.X), f.typeOf(x.X.Type()), f.typeOf(x.Type()))
	case *ssa.ChangeType: // only between interfaces with methods; all others are fused
		f.compileChangeInterface(f.resultOf(x), f.operand(x.X), f.typeOf(x.X.Type()), f.typeOf(x.Type()))
	case *ssa.Convert:
		f.compileConvert(f.resultOf(x), x.X, x.Type())
	case *ssa.MultiConvert:
		f.compileConvert(f.resultOf(x), x.X, x.Type())
	case *ssa.SliceToArrayPointer:
		f.compileSliceToArrayPointer(f.resultOf(x), x.X, deref(x.Type()).Underlying().(*types.Array).Len())
	case *ssa.MakeInterface:
		f.compileMakeInterface(f.resultOf(x), x.X, f.typeOf(x.Type()))
	case *ssa.MakeClosure:
		f.compileMakeClosure(x)
	case *ssa.MakeMap:
		f.compileMakeMap(x)
	case *ssa.MakeChan:
		f.compileMakeChan(x)
	case *ssa.MakeSlice:
		f.compileMakeSlice(x)
	case *ssa.Slice:
		f.compileSlice(x)
	case *ssa.FieldAddr:
		base, off := f.addressOf(x.X)
		f.emit(instr{op: opFieldAddr, a: f.resultOf(x).ptr * regSize, b: base * regSize, c: off + f.fieldOffset(x)})
	case *ssa.Field: // field of a boxed struct
		off := fieldOffsets(x.X.Type().Underlying().(*types.Struct))[x.Field]
		f.emitLoad(f.resultOf(x), f.operand(x.X).ptr, int32(off), f.typeOf(x.Type()))
	case *ssa.IndexAddr:
		f.compileIndexAddr(x)
	case *ssa.Index:
		f.compileIndex(x)
	case *ssa.Lookup:
		f.compileLookup(x)
	case *ssa.Range:
		f.compileRange(x)
	case *ssa.Next:
		f.compileNext(x)
	case *ssa.TypeAssert:
		f.compileTypeAssert(x)
	case *ssa.Select:
		f.compileSelect(x)
	case *ssa.Send:
		f.compileSend(x)
	case *ssa.MapUpdate:
		f.compileMapUpdate(x)
	case *ssa.Jump:
		f.compileJump(x)
	case *ssa.If:
		f.compileBranch(x, x.Block())
	case *ssa.Return:
		f.compileReturn(x)
	case *ssa.Panic:
		v := f.operand(x.X)
		f.emitGoFunc(func(_ *thread, ptrRegs, _ rtype.Pointer) {
			panic(emptyInterfaceAt(ptrRegs, v.ptr))
		})
	default:
		f.fail("the vm engine does not support the instruction %T", ssaInstr)
	}
}

func (f *funcCompiler) compileReturn(ret *ssa.Return) {
	if f.runsDefersAtReturn {
		f.emit(instr{op: opRunDefers})
		// The operands of ret were loaded before the deferred calls, which may change named
		// results. The block for recovered panics loads all results again.
		if reload := f.fn.Recover; reload != nil && reload != ret.Block() {
			f.jumpTo(instr{op: opJump}, reload)
			return
		}
	}
	// The results go to the first registers of the frame, where some of them may be parameters.
	var assignment parallelAssignment
	dst := regs{}
	for _, result := range ret.Results {
		size := f.shapeOf(result).size
		f.addAssignment(&assignment, dst, result)
		dst = dst.plus(size)
	}
	f.emitAssignment(assignment)
	f.emit(instr{op: opReturn})
}

func (f *funcCompiler) compileStore(store *ssa.Store) {
	typ := f.typeOf(store.Val.Type())
	if elemAddr, ok := store.Addr.(*ssa.IndexAddr); ok && f.fused[elemAddr] {
		inst := sliceElementInstr(f.operand(elemAddr.X), f.operand(elemAddr.Index), elemAddr.Index)
		inst.op, inst.a = opIndexStore64, f.operand(store.Val).num*regSize
		if typ.scalars[0].kind == scalarU8 {
			inst.op = opIndexStore8
		}
		f.emit(inst)
		return
	}
	if isBlankField(store.Addr) { // as in a composite literal; the field must stay zero
		return
	}
	base, offset := f.addressOf(store.Addr)
	f.emitStore(base, offset, f.operand(store.Val), typ)
}

func isBlankField(addr ssa.Value) bool {
	field, ok := addr.(*ssa.FieldAddr)
	return ok && deref(field.X.Type()).Underlying().(*types.Struct).Field(field.Field).Name() == "_"
}

// sliceElementInstr returns an instruction with the operands that locate an element of a slice or a
// string. index has the registers of indexValue. The caller adds the operation and operand a.
func sliceElementInstr(slice, index regs, indexValue ssa.Value) instr {
	return instr{x: unsignedIndexFlag(indexValue), b: slice.ptr * regSize, c: index.num * regSize, d: slice.num * regSize}
}

func (f *funcCompiler) compileUnOp(unOp *ssa.UnOp) {
	dst := f.resultOf(unOp)
	switch unOp.Op {
	case token.MUL: // *p, a load
		typ := f.typeOf(unOp.Type())
		if elemAddr, ok := unOp.X.(*ssa.IndexAddr); ok && f.fused[elemAddr] {
			f.compileIndexLoad(dst, elemAddr, typ.scalars[0].kind)
			return
		}
		base, off := f.addressOf(unOp.X)
		f.emitLoad(dst, base, off, typ)
	case token.ARROW:
		f.compileReceive(dst, unOp)
	case token.NOT:
		f.emit(instr{op: opNotBool, a: dst.num * regSize, b: f.operand(unOp.X).num * regSize})
	case token.XOR:
		f.emit(instr{op: opNot, a: dst.num * regSize, b: f.operand(unOp.X).num * regSize})
		f.emitExtend(dst.num, unOp.Type())
	case token.SUB:
		f.compileNegate(dst, unOp)
	default:
		f.fail("the vm engine does not support the operation %s", unOp.Op)
	}
}

func (f *funcCompiler) compileNegate(dst regs, negation *ssa.UnOp) {
	src := f.operand(negation.X)
	basic := negation.Type().Underlying().(*types.Basic)
	switch {
	case basic.Info()&types.IsComplex != 0:
		operation := opNegF
		if basic.Kind() == types.Complex64 {
			operation = opNegF32
		}
		f.emit(instr{op: operation, a: dst.num * regSize, b: src.num * regSize})
		f.emit(instr{op: operation, a: dst.num*regSize + regSize, b: src.num*regSize + regSize})
	case basic.Kind() == types.Float32:
		f.emit(instr{op: opNegF32, a: dst.num * regSize, b: src.num * regSize})
	case basic.Info()&types.IsFloat != 0:
		f.emit(instr{op: opNegF, a: dst.num * regSize, b: src.num * regSize})
	default:
		f.emit(instr{op: opNeg, a: dst.num * regSize, b: src.num * regSize})
		f.emitExtend(dst.num, negation.Type())
	}
}

var extendOps = map[scalarKind]op{
	scalarI8: opExtI8, scalarI16: opExtI16, scalarI32: opExtI32, scalarU8: opExtU8, scalarU16: opExtU16, scalarU32: opExtU32,
}

// emitExtend truncates the integer in a number register to the width of its type, and extends the
// result to 64 bits.
func (f *funcCompiler) emitExtend(number int32, t types.Type) {
	if operation, ok := extendOps[basicScalar(t.Underlying().(*types.Basic))]; ok {
		f.emit(instr{op: operation, a: number * regSize, b: number * regSize})
	}
}

// compileIndexLoad emits the load of a slice element whose address is fused with the load.
func (f *funcCompiler) compileIndexLoad(dst regs, elemAddr *ssa.IndexAddr, kind scalarKind) {
	index := f.operand(elemAddr.Index)
	// In m[i][j], the load of the row m[i] can be fused too. fuseRow does so only for scalar64.
	if row, ok := elemAddr.X.(*ssa.UnOp); ok && f.fused[row] {
		rowAddr := row.X.(*ssa.IndexAddr)
		inst := sliceElementInstr(f.operand(rowAddr.X), f.operand(rowAddr.Index), rowAddr.Index)
		inst.op, inst.a, inst.e = opIndex2Load64, dst.num*regSize, index.num*regSize
		if !isSigned(elemAddr.Index) {
			inst.x |= flagUnsignedInnerIndex
		}
		f.emit(inst)
		return
	}
	inst := sliceElementInstr(f.operand(elemAddr.X), index, elemAddr.Index)
	switch kind {
	case scalar64:
		inst.op, inst.a = opIndexLoad64, dst.num*regSize
	case scalarI32:
		inst.op, inst.a = opIndexLoadI32, dst.num*regSize
	case scalarU8:
		inst.op, inst.a = opIndexLoadU8, dst.num*regSize
	case scalarPtr:
		inst.op, inst.a = opIndexLoadPtr, dst.ptr*regSize
	default: // scalarSlice, because canFuseIndex allows no other kind
		inst.op, inst.a, inst.e = opIndexLoadSlice, dst.ptr*regSize, dst.num*regSize
	}
	f.emit(inst)
}

// compileIndexAddr emits &x[i], where x is a slice or a pointer to an array.
func (f *funcCompiler) compileIndexAddr(elemAddr *ssa.IndexAddr) {
	var array *types.Array // nil for a slice
	if pointer, ok := elemAddr.X.Type().Underlying().(*types.Pointer); ok {
		array = pointer.Elem().Underlying().(*types.Array)
		// An element with a constant index is like a field.
		if index, ok := f.constIndex(elemAddr.Index, array); ok && fitsOperand(sizes.Sizeof(array)) {
			dst, base := f.resultOf(elemAddr), f.operand(elemAddr.X)
			f.emit(instr{op: opFieldAddr, a: dst.ptr * regSize, b: base.ptr * regSize, c: index * f.elemSize(array.Elem())})
			return
		}
	}
	dst := f.resultOf(elemAddr)
	inst := sliceElementInstr(f.operand(elemAddr.X), f.operand(elemAddr.Index), elemAddr.Index)
	inst.op, inst.a, inst.e = opIndexAddr, dst.ptr*regSize, f.elemSize(deref(elemAddr.Type()))
	if array != nil {
		if !fitsOperand(array.Len()) {
			f.fail("an array with %d elements is too large for the vm engine; use a slice", array.Len())
		}
		inst.op, inst.d = opIndexAddrArray, int32(array.Len())
	}
	f.emit(inst)
}

// constIndex returns an index if it is a constant within the bounds of an array.
func (f *funcCompiler) constIndex(index ssa.Value, array *types.Array) (int32, bool) {
	k, ok := f.smallConst(index)
	return k, ok && k >= 0 && int64(k) < array.Len()
}

// unsignedIndexFlag returns operand x of the operations that index a slice, array or string.
func unsignedIndexFlag(index ssa.Value) uint16 {
	if isSigned(index) {
		return 0
	}
	return flagUnsignedIndex
}

func (f *funcCompiler) elemSize(t types.Type) int32 {
	size := sizes.Sizeof(t)
	if !fitsOperand(size) {
		f.fail("elements with %d bytes are too large for the vm engine; use pointers to them", size)
	}
	return int32(size)
}

// compileIndex emits the load of an element from a string, or from an array that is a value.
func (f *funcCompiler) compileIndex(indexing *ssa.Index) {
	dst, src, index := f.resultOf(indexing), f.operand(indexing.X), f.operand(indexing.Index)
	if _, isString := indexing.X.Type().Underlying().(*types.Basic); isString {
		f.emitStringIndex(dst, src, index, indexing.Index)
		return
	}
	array := indexing.X.Type().Underlying().(*types.Array)
	inst := instr{x: unsignedIndexFlag(indexing.Index), c: index.num * regSize, d: int32(array.Len())}
	if f.shapeOf(indexing.X).isWords() { // the elements are in number registers
		inst.op, inst.a, inst.b = opRegisterLoad, dst.num*regSize, src.num*regSize
		f.emit(inst)
		return
	}
	elem := f.typeOf(array.Elem())
	elemAddrReg := f.temporary(regs{ptr: 1}).ptr
	arrayAddrReg := src.ptr
	// An array of size 0 has no registers. It gets some address, so that only its index is checked.
	if !f.shapeOf(indexing.X).boxed {
		arrayAddrReg = elemAddrReg
		f.emitPtr(arrayAddrReg, rtype.New(elem.runtimeType))
	}
	inst.op, inst.a, inst.b = opIndexAddrArray, elemAddrReg*regSize, arrayAddrReg*regSize
	inst.e = f.elemSize(array.Elem())
	f.emit(inst)
	f.emitLoad(dst, elemAddrReg, 0, elem)
}

// emitStringIndex emits the load of a byte from a string. index has the registers of indexValue.
func (f *funcCompiler) emitStringIndex(dst, text, index regs, indexValue ssa.Value) {
	inst := sliceElementInstr(text, index, indexValue)
	inst.op, inst.a = opIndexLoadStr, dst.num*regSize
	f.emit(inst)
}
