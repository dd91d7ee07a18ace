package vm

import (
	"go/constant"
	"go/token"
	"go/types"
	"math/bits"
	"unicode/utf8"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// This file compiles binary operators, comparisons and conversions. A number register always holds
// an integer extended to 64 bits, so an operation that can overflow a narrower type is followed by
// emitExtend. A complex number has two number registers; "small" means complex64.

var intOps = map[token.Token]op{
	token.ADD: opAdd, token.SUB: opSub, token.MUL: opMul, token.AND: opAnd, token.OR: opOr, token.XOR: opXor, token.AND_NOT: opAndNot,
}

var floatOps = map[token.Token]op{token.ADD: opAddF, token.SUB: opSubF, token.MUL: opMulF, token.QUO: opDivF}

var float32Ops = map[token.Token]op{token.ADD: opAddF32, token.SUB: opSubF32, token.MUL: opMulF32, token.QUO: opDivF32}

func isComparison(o token.Token) bool {
	switch o {
	case token.EQL, token.NEQ, token.LSS, token.LEQ, token.GTR, token.GEQ:
		return true
	}
	return false
}

// compileConcat emits the concatenation of two strings. The register with the length of the right
// string goes into operand x, which has only 16 bits. If it does not fit, a closure does the work.
func (f *funcCompiler) compileConcat(dst, left, right regs) {
	i := instr{op: opConcat, a: dst.ptr * 8, b: left.ptr * 8, c: left.num * 8, d: right.ptr * 8, e: dst.num * 8}
	if !fitsOperandX(right.num) {
		f.emitGoFunc(func(t *thread, pregs, nregs rtype.Pointer) { concat(t, &i, right.num, pregs, nregs) })
		return
	}
	i.x = uint16(right.num)
	f.emit(i)
}

func (f *funcCompiler) compileBinOp(dst regs, o token.Token, x, y ssa.Value, t types.Type) {
	if isComparison(o) {
		f.compileCompare(dst.num, o, x, y)
		return
	}
	b := x.Type().Underlying().(*types.Basic)
	switch info := b.Info(); {
	case info&types.IsString != 0:
		f.compileConcat(dst, f.operand(x), f.operand(y))
	case info&types.IsComplex != 0:
		f.compileComplex(dst, o, x, y, b)
	case b.Kind() == types.Float32:
		f.emit(instr{op: float32Ops[o], a: dst.num * 8, b: f.operand(x).num * 8, c: f.operand(y).num * 8})
	case info&types.IsFloat != 0:
		if f.compileFusedFloat(dst.num, o, x, y) {
			return
		}
		f.emit(instr{op: floatOps[o], a: dst.num * 8, b: f.operand(x).num * 8, c: f.operand(y).num * 8})
	case o == token.SHL || o == token.SHR:
		f.compileShift(dst.num, o, x, y, b)
	case o == token.QUO || o == token.REM:
		f.compileDivide(dst.num, o, x, y, b)
	default:
		f.compileInteger(dst.num, o, x, y)
		// The results of &, | and &^ are extended already, because their operands are.
		if o != token.AND && o != token.OR && o != token.AND_NOT {
			f.emitExtend(dst.num, t)
		}
	}
}

// compileInteger emits an operation of intOps. It puts a small constant into the instruction if the
// operation has such a form, and for that swaps the operands of a commutative operation.
func (f *funcCompiler) compileInteger(dst int32, o token.Token, x, y ssa.Value) {
	if _, ok := f.smallConst(x); ok && (o == token.ADD || o == token.MUL || o == token.AND) {
		if _, both := f.smallConst(y); !both {
			x, y = y, x
		}
	}
	left := f.operand(x).num * 8
	if k, ok := f.smallConst(y); ok {
		switch {
		case o == token.ADD:
			f.emit(instr{op: opAddK, a: dst * 8, b: left, c: k})
			return
		case o == token.SUB && k != -1<<31: // -k must fit into an int32
			f.emit(instr{op: opAddK, a: dst * 8, b: left, c: -k})
			return
		case o == token.MUL:
			f.emit(instr{op: opMulK, a: dst * 8, b: left, c: k})
			return
		case o == token.AND:
			f.emit(instr{op: opAndK, a: dst * 8, b: left, c: k})
			return
		}
	}
	f.emit(instr{op: intOps[o], a: dst * 8, b: left, c: f.operand(y).num * 8})
}

func (f *funcCompiler) compileShift(dst int32, o token.Token, x, y ssa.Value, b *types.Basic) {
	signed := b.Info()&types.IsUnsigned == 0
	left := f.operand(x).num * 8
	if k, ok := f.smallConst(y); ok && k >= 0 && k < 64 {
		i := instr{op: opShlK, a: dst * 8, b: left, c: k}
		if o == token.SHR {
			i.op = opShrUK
			if signed {
				i.op = opShrK
			}
		}
		f.emit(i)
		f.emitExtend(dst, b)
		return
	}
	right := f.operand(y).num * 8
	if y.Type().Underlying().(*types.Basic).Info()&types.IsUnsigned == 0 {
		f.emit(instr{op: opCheckShift, a: right})
	}
	i := instr{op: opShl, a: dst * 8, b: left, c: right}
	if o == token.SHR {
		i.op = opShrU
		if signed {
			i.op = opShr
		}
	}
	f.emit(i)
	f.emitExtend(dst, b)
}

func (f *funcCompiler) compileDivide(dst int32, o token.Token, x, y ssa.Value, b *types.Basic) {
	signed := b.Info()&types.IsUnsigned == 0
	left := f.operand(x).num * 8
	// A power of two needs only shifts and masks.
	if k, ok := f.smallConst(y); ok && k > 0 && k&(k-1) == 0 {
		i := instr{op: opDivPow2, a: dst * 8, b: left, c: k - 1, d: int32(bits.TrailingZeros32(uint32(k)))}
		switch {
		case signed && o == token.REM:
			i.op = opRemPow2
		case o == token.REM:
			i.op = opAndK
		case !signed:
			i.op, i.c = opShrUK, i.d // shifts by the exponent
		}
		f.emit(i)
		return
	}
	// Any other constant needs no checks, unless it is 0, which panics, or -1, which can overflow.
	if k, ok := f.smallConst(y); ok && signed && k != 0 && k != -1 {
		i := instr{op: opDivK, a: dst * 8, b: left, c: k}
		if o == token.REM {
			i.op = opRemK
		}
		f.emit(i)
		return
	}
	ops := map[bool][2]op{true: {opDiv, opRem}, false: {opDivU, opRemU}}[signed]
	i := instr{op: ops[0], a: dst * 8, b: left, c: f.operand(y).num * 8}
	if o == token.REM {
		i.op = ops[1]
	}
	f.emit(i)
	f.emitExtend(dst, b)
}

func (f *funcCompiler) compileComplex(dst regs, o token.Token, x, y ssa.Value, b *types.Basic) {
	left, right := f.operand(x).num*8, f.operand(y).num*8
	small := b.Kind() == types.Complex64
	f.emitGoFunc(func(_ *thread, _, nregs rtype.Pointer) {
		a, b := complexAt(nregs, left, small), complexAt(nregs, right, small)
		var z complex128
		switch {
		case small && o == token.MUL:
			z = complex128(complex64(a) * complex64(b))
		case small && o == token.QUO:
			z = complex128(complex64(a) / complex64(b))
		case o == token.ADD:
			z = a + b
		case o == token.SUB:
			z = a - b
		case o == token.MUL:
			z = a * b
		default:
			z = a / b
		}
		setComplex(nregs, dst.num*8, small, z)
	})
}

func complexAt(nregs rtype.Pointer, off int32, small bool) complex128 {
	if small {
		return complex(float64(float32At(nregs, off)), float64(float32At(nregs, off+8)))
	}
	return complex(*rtype.At[float64](nregs, off), *rtype.At[float64](nregs, off+8))
}

func setComplex(nregs rtype.Pointer, off int32, small bool, z complex128) {
	if small {
		setFloat32(nregs, off, float32(real(z)))
		setFloat32(nregs, off+8, float32(imag(z)))
		return
	}
	*rtype.At[float64](nregs, off), *rtype.At[float64](nregs, off+8) = real(z), imag(z)
}

// compileCompare emits a comparison. Its result is a bool in number register dst.
func (f *funcCompiler) compileCompare(dst int32, o token.Token, x, y ssa.Value) {
	if o == token.GTR || o == token.GEQ {
		x, y = y, x
		o = map[token.Token]token.Token{token.GTR: token.LSS, token.GEQ: token.LEQ}[o]
	}
	b, basic := x.Type().Underlying().(*types.Basic)
	if !basic {
		f.compileEqual(dst, o, x, y)
		return
	}
	left, right := f.operand(x), f.operand(y)
	i := instr{a: dst * 8, b: left.num * 8, c: right.num * 8}
	neg := o == token.NEQ
	// pick selects the operation for o. For != it selects eq, whose result is negated below.
	pick := func(eq, lt, le op) {
		i.op = map[token.Token]op{token.EQL: eq, token.NEQ: eq, token.LSS: lt, token.LEQ: le}[o]
	}
	switch info := b.Info(); {
	case info&types.IsString != 0:
		pick(opEqStr, opLtStr, opLeStr)
		i.b, i.c, i.d, i.e = left.ptr*8, left.num*8, right.ptr*8, right.num*8
	case info&types.IsComplex != 0:
		small := b.Kind() == types.Complex64
		f.emitGoFunc(func(_ *thread, _, nregs rtype.Pointer) {
			setBool(nregs, dst*8, (complexAt(nregs, left.num*8, small) == complexAt(nregs, right.num*8, small)) != neg)
		})
		return
	case b.Kind() == types.UnsafePointer || b.Kind() == types.UntypedNil:
		i.op, i.b, i.c = opEqPtr, left.ptr*8, right.ptr*8
	case b.Kind() == types.Float32:
		pick(opEqF32, opLtF32, opLeF32)
	case info&types.IsFloat != 0:
		pick(opEqF, opLtF, opLeF)
	case info&types.IsUnsigned != 0:
		pick(opEq, opLtU, opLeU)
	default:
		pick(opEq, opLt, opLe)
	}
	if i.op == opEq && neg {
		i.op, neg = opNe, false
	}
	f.emit(i)
	if neg {
		f.emit(instr{op: opNotBool, a: dst * 8, b: dst * 8})
	}
}

// compileEqual emits == or != for operands whose type is not a basic one.
func (f *funcCompiler) compileEqual(dst int32, o token.Token, x, y ssa.Value) {
	neg := o == token.NEQ
	isNil := func(v ssa.Value) bool {
		c, ok := v.(*ssa.Const)
		return ok && c.Value == nil
	}
	if isNil(x) {
		x, y = y, x
	}
	xt, yt := f.typeOf(x.Type()), f.typeOf(y.Type())
	switch x.Type().Underlying().(type) {
	case *types.Struct, *types.Array:
		f.compileEqualValues(dst, neg, f.operand(x), f.operand(y), xt)
		return
	case *types.Interface:
		if !isNil(y) {
			f.compileEqualInterfaces(dst, neg, f.operand(x).ptr, f.operand(y).ptr, xt, yt)
			return
		}
	}
	if isNil(y) {
		op := opIsNil
		if neg {
			op = opNotNil
		}
		f.emit(instr{op: op, a: dst * 8, b: f.operand(x).ptr * 8})
		return
	}
	f.emit(instr{op: opEqPtr, a: dst * 8, b: f.operand(x).ptr * 8, c: f.operand(y).ptr * 8})
	if neg {
		f.emit(instr{op: opNotBool, a: dst * 8, b: dst * 8})
	}
}

func (f *funcCompiler) compileEqualValues(dst int32, neg bool, left, right regs, t *vmType) {
	ty := t.shape
	f.emitGoFunc(func(t *thread, pregs, nregs rtype.Pointer) {
		// 0 and 1 select the thread's two scratch slots for strings.
		a, b := t.operandMemory(ty, pregs, nregs, left, 0), t.operandMemory(ty, pregs, nregs, right, 1)
		setBool(nregs, dst*8, rtype.Equal(ty.runtimeType, a, b) != neg)
	})
}

func (f *funcCompiler) compileEqualInterfaces(dst int32, neg bool, left, right int32, xt, yt *vmType) {
	xTab, yTab := xt.hasMethods(), yt.hasMethods() // whether the type words are itabs
	f.emitGoFunc(func(_ *thread, pregs, nregs rtype.Pointer) {
		setBool(nregs, dst*8, (interfaceAt(pregs, left, xTab) == interfaceAt(pregs, right, yTab)) != neg)
	})
}

// interfaceAt converts an interface value in registers to an any. The parameter at is the number of
// its first register, and tab reports whether its type word is an itab.
func interfaceAt(pregs rtype.Pointer, at int32, tab bool) any {
	w := rtype.At[[2]rtype.Pointer](pregs, at*8)
	if tab {
		return rtype.Interface(rtype.ItabType(w[0]), w[1])
	}
	return rtype.Interface(w[0], w[1])
}

// constString returns the value of a constant of a string type. Package ssa can leave an integer
// there, as for string(rune(65)), which stands for its character.
func constString(c *ssa.Const) string {
	if c.Value.Kind() == constant.Int {
		n, ok := constant.Int64Val(c.Value)
		if !ok || n < 0 || n > utf8.MaxRune {
			n = utf8.RuneError
		}
		return string(rune(n))
	}
	return constant.StringVal(c.Value)
}

func constFloat32(c *ssa.Const) float32 {
	v, _ := constant.Float32Val(constant.ToFloat(c.Value))
	return v
}

// compileConvert emits a conversion.
func (f *funcCompiler) compileConvert(dst regs, x ssa.Value, to types.Type) {
	from := x.Type()
	fb, fromBasic := from.Underlying().(*types.Basic)
	tb, toBasic := to.Underlying().(*types.Basic)
	switch {
	case fromBasic && toBasic && fb.Info()&types.IsNumeric != 0 && tb.Info()&types.IsNumeric != 0:
		f.compileConvertNumber(dst, f.operand(x), fb, tb)
	case toBasic && tb.Info()&types.IsString != 0:
		f.compileConvertToString(dst, x, from)
	case fromBasic && fb.Info()&types.IsString != 0:
		if s, ok := to.Underlying().(*types.Slice); ok {
			f.compileConvertFromString(dst, f.operand(x), s.Elem())
			return
		}
		f.emitMove(dst, f.operand(x), f.shapeOf(x).size)
	case toBasic && tb.Kind() == types.Uintptr:
		l := f.operand(x).ptr * 8
		f.emitGoFunc(func(_ *thread, pregs, nregs rtype.Pointer) {
			*rtype.At[uint64](nregs, dst.num*8) = rtype.Address(*rtype.At[rtype.Pointer](pregs, l))
		})
	case fromBasic && fb.Kind() == types.Uintptr:
		l := f.operand(x).num * 8
		f.emitGoFunc(func(_ *thread, pregs, nregs rtype.Pointer) {
			*rtype.At[rtype.Pointer](pregs, dst.ptr*8) = rtype.ToPointer(*rtype.At[uint64](nregs, l))
		})
	default:
		if a, ok := to.Underlying().(*types.Array); ok {
			f.compileSliceToArray(dst, x, f.typeOf(to), a.Len())
			return
		}
		f.emitMove(dst, f.operand(x), f.shapeOf(x).size)
	}
}

func (f *funcCompiler) compileConvertNumber(dst, v regs, from, to *types.Basic) {
	fi, ti := from.Info(), to.Info()
	one := func(o op) { f.emit(instr{op: o, a: dst.num * 8, b: v.num * 8}) }
	switch {
	case fi&types.IsComplex != 0:
		f.compileConvertComplex(dst, v, from, to)
	case fi&types.IsInteger != 0 && ti&types.IsInteger != 0:
		if o, ok := extendOps[basicScalar(to)]; ok {
			one(o)
			return
		}
		one(opMoveN)
	case fi&types.IsInteger != 0 && to.Kind() == types.Float32:
		unsigned := fi&types.IsUnsigned != 0
		f.emitGoFunc(func(_ *thread, _, nregs rtype.Pointer) {
			n := *rtype.At[uint64](nregs, v.num*8)
			if unsigned {
				setFloat32(nregs, dst.num*8, float32(n))
				return
			}
			setFloat32(nregs, dst.num*8, float32(int64(n)))
		})
	case fi&types.IsInteger != 0:
		if fi&types.IsUnsigned != 0 {
			one(opUintToFloat)
			return
		}
		one(opIntToFloat)
	case ti&types.IsInteger != 0:
		if from.Kind() == types.Float32 {
			one(opFloat32To64)
			v = dst
		}
		o := opFloatToInt
		if k := basicScalar(to); ti&types.IsUnsigned != 0 && k != scalarU8 && k != scalarU16 {
			o = opFloatToUint
		}
		one(o)
		f.emitExtend(dst.num, to)
	case from.Kind() == types.Float32 && to.Kind() != types.Float32:
		one(opFloat32To64)
	case from.Kind() != types.Float32 && to.Kind() == types.Float32:
		one(opFloat64To32)
	default:
		one(opMoveN)
	}
}

func (f *funcCompiler) compileConvertComplex(dst, v regs, from, to *types.Basic) {
	fs, ts := from.Kind() == types.Complex64, to.Kind() == types.Complex64
	f.emitGoFunc(func(_ *thread, _, nregs rtype.Pointer) {
		setComplex(nregs, dst.num*8, ts, complexAt(nregs, v.num*8, fs))
	})
}

func setString(pregs, nregs rtype.Pointer, at regs, s string) {
	*rtype.At[rtype.Pointer](pregs, at.ptr*8), *rtype.At[uint64](nregs, at.num*8) = rtype.StringData(s), uint64(len(s))
}

func setSlice[T any](pregs, nregs rtype.Pointer, at regs, s []T) {
	*rtype.At[rtype.Pointer](pregs, at.ptr*8) = rtype.SliceData(s)
	*rtype.At[[2]uint64](nregs, at.num*8) = [2]uint64{uint64(len(s)), uint64(cap(s))}
}

func sliceAt[T any](pregs, nregs rtype.Pointer, at regs) []T {
	return rtype.Slice[T](*rtype.At[rtype.Pointer](pregs, at.ptr*8), int(*rtype.At[uint64](nregs, at.num*8)))
}

func (f *funcCompiler) compileConvertToString(dst regs, x ssa.Value, from types.Type) {
	v := f.operand(x)
	switch u := from.Underlying().(type) {
	case *types.Slice:
		if sizes.Sizeof(u.Elem()) == 1 { // bytes, not runes
			f.emitGoFunc(func(_ *thread, pregs, nregs rtype.Pointer) {
				setString(pregs, nregs, dst, string(sliceAt[byte](pregs, nregs, v)))
			})
			return
		}
		f.emitGoFunc(func(_ *thread, pregs, nregs rtype.Pointer) {
			setString(pregs, nregs, dst, string(sliceAt[rune](pregs, nregs, v)))
		})
	case *types.Basic:
		if u.Info()&types.IsInteger == 0 {
			f.emitMove(dst, v, f.shapeOf(x).size)
			return
		}
		unsigned := u.Info()&types.IsUnsigned != 0
		f.emitGoFunc(func(_ *thread, pregs, nregs rtype.Pointer) {
			n := *rtype.At[int64](nregs, v.num*8)
			if n < 0 && !unsigned || uint64(n) > utf8.MaxRune {
				n = utf8.RuneError
			}
			setString(pregs, nregs, dst, string(rune(n)))
		})
	default:
		f.fail("the vm engine cannot convert %s to a string", from)
	}
}

func (f *funcCompiler) compileConvertFromString(dst, v regs, elem types.Type) {
	if sizes.Sizeof(elem) == 1 { // bytes, not runes
		f.emitGoFunc(func(_ *thread, pregs, nregs rtype.Pointer) {
			setSlice(pregs, nregs, dst, []byte(stringAtOffsets(pregs, nregs, v.ptr*8, v.num*8)))
		})
		return
	}
	f.emitGoFunc(func(_ *thread, pregs, nregs rtype.Pointer) {
		setSlice(pregs, nregs, dst, []rune(stringAtOffsets(pregs, nregs, v.ptr*8, v.num*8)))
	})
}
