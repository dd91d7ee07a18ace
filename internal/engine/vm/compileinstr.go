package vm

import (
	"go/token"
	"go/types"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// This file has the compiler's switch over the instructions of package ssa, and the cases for
// returns, loads, stores, unary operators and indexes.

// compileInstr emits the VM instructions for one instruction of package ssa.
//
//nolint:gocyclo // one case for each instruction
func (f *funcCompiler) compileInstr(in ssa.Instruction) {
	if f.sharesBox[in] { // uses an existing box instead of a copy
		f.compileSharedBox(in)
		return
	}
	switch x := in.(type) {
	case *ssa.Alloc:
		f.emit(instr{op: opNew, a: f.resultOf(x).ptr * 8, b: f.typeIndex(f.typeOf(deref(x.Type())))})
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
		f.compileCall(&x.Call, f.resultOf(x), callPlain, nil)
	case *ssa.Defer:
		f.compileCall(&x.Call, regs{}, callDefer, x.DeferStack)
	case *ssa.Go:
		f.compileCall(&x.Call, regs{}, callGo, nil)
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
		f.emit(instr{op: opFieldAddr, a: f.resultOf(x).ptr * 8, b: base * 8, c: off + f.fieldOffset(x)})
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
		f.emitGoFunc(func(_ *thread, pregs, _ rtype.Pointer) {
			panic(emptyInterfaceAt(pregs, v.ptr))
		})
	default:
		f.fail("the vm engine does not support the instruction %T", in)
	}
}

// emptyInterfaceAt returns the interface value in two pointer registers. The parameter at is the
// number of the first register. The static type of the interface must have no methods.
func emptyInterfaceAt(pregs rtype.Pointer, at int32) any {
	w := rtype.At[[2]rtype.Pointer](pregs, at*8)
	return rtype.Interface(w[0], w[1])
}

func setEmptyInterface(pregs rtype.Pointer, at int32, v any) {
	w := rtype.At[[2]rtype.Pointer](pregs, at*8)
	w[0], w[1] = rtype.InterfaceWords(v)
}

func (f *funcCompiler) compileReturn(x *ssa.Return) {
	if f.runsDefersAtReturn {
		f.emit(instr{op: opRunDefers})
		// The operands of x were loaded before the deferred calls, which may change named results.
		// The block for recovered panics loads all results again.
		if reload := f.fn.Recover; reload != nil && reload != x.Block() {
			f.jumpTo(instr{op: opJump}, reload)
			return
		}
	}
	var list []regMove
	at := regs{}
	type late struct {
		dst regs
		v   ssa.Value
	}
	// Constants are loaded last, because a move may still need the old value of their registers.
	var consts []late
	for _, v := range x.Results {
		size := f.shapeOf(v).size
		switch v.(type) {
		case *ssa.Const, *ssa.Global, *ssa.Function:
			consts = append(consts, late{at, v})
		default:
			list = appendMoves(list, at, f.operand(v), size)
		}
		at = at.plus(size)
	}
	f.emitParallelMoves(list)
	for _, l := range consts {
		f.emitConstant(l.dst, l.v)
	}
	f.emit(instr{op: opReturn})
}

func (f *funcCompiler) compileStore(x *ssa.Store) {
	t := f.typeOf(x.Val.Type())
	if i, ok := x.Addr.(*ssa.IndexAddr); ok && f.fused[i] {
		s, n := f.operand(i.X), f.operand(i.Index)
		o := opIndexStore64
		if t.scalars[0].kind == scalarU8 {
			o = opIndexStore8
		}
		f.emit(instr{op: o, x: unsignedIndexFlag(i.Index), a: f.operand(x.Val).num * 8, b: s.ptr * 8, c: n.num * 8, d: s.num * 8})
		return
	}
	if a, ok := x.Addr.(*ssa.FieldAddr); ok && deref(a.X.Type()).Underlying().(*types.Struct).Field(a.Field).Name() == "_" {
		return // a blank field of a composite literal
	}
	base, off := f.addressOf(x.Addr)
	f.emitStore(base, off, f.operand(x.Val), t)
}

func (f *funcCompiler) compileUnOp(x *ssa.UnOp) {
	dst := f.resultOf(x)
	switch x.Op {
	case token.MUL: // *p, a load
		t := f.typeOf(x.Type())
		if i, ok := x.X.(*ssa.IndexAddr); ok && f.fused[i] {
			f.compileIndexLoad(dst, i, t.scalars[0].kind)
			return
		}
		base, off := f.addressOf(x.X)
		f.emitLoad(dst, base, off, t)
	case token.ARROW:
		f.compileReceive(dst, x)
	case token.NOT:
		f.emit(instr{op: opNotBool, a: dst.num * 8, b: f.operand(x.X).num * 8})
	case token.XOR:
		f.emit(instr{op: opNot, a: dst.num * 8, b: f.operand(x.X).num * 8})
		f.emitExtend(dst.num, x.Type())
	case token.SUB:
		f.compileNegate(dst, x)
	default:
		f.fail("the vm engine does not support the operation %s", x.Op)
	}
}

func (f *funcCompiler) compileNegate(dst regs, x *ssa.UnOp) {
	v := f.operand(x.X)
	b := x.Type().Underlying().(*types.Basic)
	switch {
	case b.Info()&types.IsComplex != 0:
		o := opNegF
		if b.Kind() == types.Complex64 {
			o = opNegF32
		}
		f.emit(instr{op: o, a: dst.num * 8, b: v.num * 8})
		f.emit(instr{op: o, a: dst.num*8 + 8, b: v.num*8 + 8})
	case b.Kind() == types.Float32:
		f.emit(instr{op: opNegF32, a: dst.num * 8, b: v.num * 8})
	case b.Info()&types.IsFloat != 0:
		f.emit(instr{op: opNegF, a: dst.num * 8, b: v.num * 8})
	default:
		f.emit(instr{op: opNeg, a: dst.num * 8, b: v.num * 8})
		f.emitExtend(dst.num, x.Type())
	}
}

var extendOps = map[scalarKind]op{
	scalarI8: opExtI8, scalarI16: opExtI16, scalarI32: opExtI32, scalarU8: opExtU8, scalarU16: opExtU16, scalarU32: opExtU32,
}

// emitExtend truncates an integer to the width of its type and extends the result to 64 bits.
func (f *funcCompiler) emitExtend(at int32, t types.Type) {
	if o, ok := extendOps[basicScalar(t.Underlying().(*types.Basic))]; ok {
		f.emit(instr{op: o, a: at * 8, b: at * 8})
	}
}

// compileIndexLoad emits the load of a slice element whose address x is fused with the load. If the
// slice is itself a fused element, a row as in m[i][j], one instruction does both steps. The two
// lowest bits of its operand x then tell which of the indexes are unsigned.
func (f *funcCompiler) compileIndexLoad(dst regs, x *ssa.IndexAddr, k scalarKind) {
	n := f.operand(x.Index)
	i := instr{e: n.num * 8}
	if row, ok := x.X.(*ssa.UnOp); !ok || !f.fused[row] {
		s := f.operand(x.X)
		i = instr{x: unsignedIndexFlag(x.Index), a: dst.num * 8, b: s.ptr * 8, c: n.num * 8, d: s.num * 8}
	}
	switch k {
	case scalar64:
		i.op = opIndexLoad64
		if row, ok := x.X.(*ssa.UnOp); ok && f.fused[row] {
			at := row.X.(*ssa.IndexAddr)
			s, first := f.operand(at.X), f.operand(at.Index)
			i = instr{op: opIndex2Load64, x: unsignedIndexFlag(at.Index) | 2*unsignedIndexFlag(x.Index), a: dst.num * 8, b: s.ptr * 8, c: first.num * 8, d: s.num * 8, e: n.num * 8}
		}
	case scalarI32:
		i.op = opIndexLoadI32
	case scalarU8:
		i.op = opIndexLoadU8
	case scalarPtr:
		i.op, i.a = opIndexLoadPtr, dst.ptr*8
	default:
		// only a slice is left; canFuseIndex allows no other kind.
		i.op, i.a, i.e = opIndexLoadSlice, dst.ptr*8, dst.num*8
	}
	f.emit(i)
}

func (f *funcCompiler) compileIndexAddr(x *ssa.IndexAddr) {
	if p, ok := x.X.Type().Underlying().(*types.Pointer); ok { // to an array
		a := p.Elem().Underlying().(*types.Array)
		if k, ok := f.constIndex(x.Index, a); ok && fitsOperand(sizes.Sizeof(a)) {
			f.emit(instr{op: opFieldAddr, a: f.resultOf(x).ptr * 8, b: f.operand(x.X).ptr * 8, c: k * f.elemSize(a.Elem())})
			return
		}
	}
	dst, s, n := f.resultOf(x), f.operand(x.X), f.operand(x.Index)
	i := instr{op: opIndexAddr, x: unsignedIndexFlag(x.Index), a: dst.ptr * 8, b: s.ptr * 8, c: n.num * 8, d: s.num * 8, e: f.elemSize(deref(x.Type()))}
	if p, ok := x.X.Type().Underlying().(*types.Pointer); ok {
		i.op = opIndexAddrArray
		l := p.Elem().Underlying().(*types.Array).Len()
		if l != int64(int32(l)) {
			f.fail("an array with %d elements is too large for the vm engine; use a slice", l)
		}
		i.d = int32(l)
	}
	f.emit(i)
}

// constIndex returns an index if it is a constant within the bounds of an array.
func (f *funcCompiler) constIndex(index ssa.Value, a *types.Array) (int32, bool) {
	k, ok := f.smallConst(index)
	return k, ok && k >= 0 && int64(k) < a.Len()
}

// unsignedIndexFlag returns operand x of the operations that index a slice, array or string: 1 if
// the index has an unsigned type. The flag matters only for the text of a panic.
func unsignedIndexFlag(v ssa.Value) uint16 {
	if isSigned(v) {
		return 0
	}
	return 1
}

func (f *funcCompiler) elemSize(t types.Type) int32 {
	n := sizes.Sizeof(t)
	if n != int64(int32(n)) {
		f.fail("elements with %d bytes are too large for the vm engine; use pointers to them", n)
	}
	return int32(n)
}

// compileIndex emits the load of an element from a string, or from an array that is a value.
func (f *funcCompiler) compileIndex(x *ssa.Index) {
	dst, v, n := f.resultOf(x), f.operand(x.X), f.operand(x.Index)
	if _, ok := x.X.Type().Underlying().(*types.Basic); ok {
		f.emit(instr{op: opIndexLoadStr, x: unsignedIndexFlag(x.Index), a: dst.num * 8, b: v.ptr * 8, c: n.num * 8, d: v.num * 8})
		return
	}
	a := x.X.Type().Underlying().(*types.Array)
	if f.shapeOf(x.X).isWords() { // the elements are in number registers
		f.emit(instr{op: opRegisterLoad, x: unsignedIndexFlag(x.Index), a: dst.num * 8, b: v.num * 8, c: n.num * 8, d: int32(a.Len())})
		return
	}
	t := f.typeOf(a.Elem())
	base := f.temporary(regs{1, 0}).ptr
	from := v.ptr
	if !f.shapeOf(x.X).boxed { // the array has no elements, or elements of size 0
		from = base
		f.emitPtr(base, rtype.New(t.runtimeType))
	}
	f.emit(instr{op: opIndexAddrArray, x: unsignedIndexFlag(x.Index), a: base * 8, b: from * 8, c: n.num * 8, d: int32(a.Len()), e: f.elemSize(a.Elem())})
	f.emitLoad(dst, base, 0, t)
}
