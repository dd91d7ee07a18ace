package vm

import (
	"go/token"
	"go/types"
	"math"
	"math/bits"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// This file compiles binary operators and comparisons. A number register always holds an integer
// extended to 64 bits, so an operation that can overflow a narrower type is followed by emitExtend.
// A complex number has two number registers. In an instruction, operand a is the result, and b and
// c are the inputs: byte offsets of registers, or a constant if the operation's name ends in K.

var intOps = map[token.Token]op{
	token.ADD: opAdd, token.SUB: opSub, token.MUL: opMul, token.AND: opAnd, token.OR: opOr, token.XOR: opXor, token.AND_NOT: opAndNot,
}

var floatOps = map[token.Token]op{token.ADD: opAddF, token.SUB: opSubF, token.MUL: opMulF, token.QUO: opDivF}

var float32Ops = map[token.Token]op{token.ADD: opAddF32, token.SUB: opSubF32, token.MUL: opMulF32, token.QUO: opDivF32}

func isComparison(operator token.Token) bool {
	switch operator {
	case token.EQL, token.NEQ, token.LSS, token.LEQ, token.GTR, token.GEQ:
		return true
	}
	return false
}

func (f *funcCompiler) compileBinOp(dst regs, operator token.Token, x, y ssa.Value, resultType types.Type) {
	if isComparison(operator) {
		f.compileCompare(dst.num, operator, x, y)
		return
	}
	basic := x.Type().Underlying().(*types.Basic)
	switch info := basic.Info(); {
	case info&types.IsString != 0:
		f.compileConcat(dst, f.operand(x), f.operand(y))
	case info&types.IsComplex != 0:
		f.compileComplex(dst, operator, x, y, basic)
	case basic.Kind() == types.Float32:
		f.emit(instr{op: float32Ops[operator], a: dst.num * regSize, b: f.operand(x).num * regSize, c: f.operand(y).num * regSize})
	case info&types.IsFloat != 0:
		if f.compileFusedFloat(dst.num, operator, x, y) {
			return
		}
		f.emit(instr{op: floatOps[operator], a: dst.num * regSize, b: f.operand(x).num * regSize, c: f.operand(y).num * regSize})
	case operator == token.SHL || operator == token.SHR:
		f.compileShift(dst.num, operator, x, y, basic)
	case operator == token.QUO || operator == token.REM:
		f.compileDivide(dst.num, operator, x, y, basic)
	default:
		f.compileInteger(dst.num, operator, x, y)
		// The results of &, | and &^ are extended already, because their operands are.
		if operator != token.AND && operator != token.OR && operator != token.AND_NOT {
			f.emitExtend(dst.num, resultType)
		}
	}
}

// compileConcat emits the concatenation of two strings. The register with the length of the right
// string goes into operand x, which has only 16 bits. If it does not fit, a closure does the work.
func (f *funcCompiler) compileConcat(dst, left, right regs) {
	inst := instr{op: opConcat, a: dst.ptr * regSize, b: left.ptr * regSize, c: left.num * regSize, d: right.ptr * regSize, e: dst.num * regSize}
	if !fitsOperandX(right.num) {
		f.emitGoFunc(func(t *thread, ptrRegs, numRegs rtype.Pointer) { concat(t, &inst, right.num, ptrRegs, numRegs) })
		return
	}
	inst.x = uint16(right.num)
	f.emit(inst)
}

// compileInteger emits an operation of intOps. It puts a small constant into the instruction if the
// operation has such a form, and for that swaps the operands of a commutative operation.
func (f *funcCompiler) compileInteger(dst int32, operator token.Token, x, y ssa.Value) {
	_, isXConstant := f.smallConst(x)
	constant, isYConstant := f.smallConst(y)
	isSwappable := operator == token.ADD || operator == token.MUL || operator == token.AND
	if isXConstant && !isYConstant && isSwappable {
		x, y = y, x
		constant, isYConstant = f.smallConst(y)
	}
	inst := instr{a: dst * regSize, b: f.operand(x).num * regSize}
	switch {
	case isYConstant && operator == token.ADD:
		inst.op, inst.c = opAddK, constant
	case isYConstant && operator == token.SUB && constant != math.MinInt32: // the negation must fit too
		inst.op, inst.c = opAddK, -constant
	case isYConstant && operator == token.MUL:
		inst.op, inst.c = opMulK, constant
	case isYConstant && operator == token.AND:
		inst.op, inst.c = opAndK, constant
	default:
		inst.op, inst.c = intOps[operator], f.operand(y).num*regSize
	}
	f.emit(inst)
}

func (f *funcCompiler) compileShift(dst int32, operator token.Token, x, y ssa.Value, basic *types.Basic) {
	inst := instr{a: dst * regSize, b: f.operand(x).num * regSize}
	left, signedRight, unsignedRight := opShl, opShr, opShrU
	if count, ok := f.smallConst(y); ok && count >= 0 && count < 64 {
		left, signedRight, unsignedRight = opShlK, opShrK, opShrUK
		inst.c = count
	} else {
		inst.c = f.operand(y).num * regSize
		if isSigned(y) {
			f.emit(instr{op: opCheckShift, a: inst.c})
		}
	}
	switch {
	case operator == token.SHL:
		inst.op = left
	case isSignedType(basic):
		inst.op = signedRight
	default:
		inst.op = unsignedRight
	}
	f.emit(inst)
	f.emitExtend(dst, basic)
}

func (f *funcCompiler) compileDivide(dst int32, operator token.Token, x, y ssa.Value, basic *types.Basic) {
	signed := isSignedType(basic)
	inst := instr{a: dst * regSize, b: f.operand(x).num * regSize}
	pick := func(quotient, remainder op) op {
		if operator == token.REM {
			return remainder
		}
		return quotient
	}
	divisor, isKnown := f.smallConst(y)
	switch {
	case isKnown && divisor > 0 && divisor&(divisor-1) == 0: // a power of two needs only shifts and masks
		mask, exponent := divisor-1, int32(bits.TrailingZeros32(uint32(divisor)))
		inst.c, inst.d = mask, exponent
		switch {
		case signed:
			inst.op = pick(opDivPow2, opRemPow2)
		case operator == token.REM:
			inst.op = opAndK
		default:
			inst.op, inst.c = opShrUK, exponent
		}
		f.emit(inst)
	case isKnown && signed && divisor != 0 && divisor != -1: // cannot panic or overflow
		inst.op, inst.c = pick(opDivK, opRemK), divisor
		f.emit(inst)
	default:
		inst.op, inst.c = pick(opDivU, opRemU), f.operand(y).num*regSize
		if signed {
			inst.op = pick(opDiv, opRem)
		}
		f.emit(inst)
		f.emitExtend(dst, basic)
	}
}

func (f *funcCompiler) compileComplex(dst regs, operator token.Token, x, y ssa.Value, basic *types.Basic) {
	left, right := f.operand(x).num*regSize, f.operand(y).num*regSize
	isComplex64 := basic.Kind() == types.Complex64
	f.emitGoFunc(func(_ *thread, _, numRegs rtype.Pointer) {
		a, b := complexAt(numRegs, left, isComplex64), complexAt(numRegs, right, isComplex64)
		var z complex128
		switch {
		case isComplex64 && operator == token.MUL:
			z = complex128(complex64(a) * complex64(b))
		case isComplex64 && operator == token.QUO:
			z = complex128(complex64(a) / complex64(b))
		case operator == token.ADD:
			z = a + b
		case operator == token.SUB:
			z = a - b
		case operator == token.MUL:
			z = a * b
		default:
			z = a / b
		}
		setComplex(numRegs, dst.num*regSize, isComplex64, z)
	})
}

// compileCompare emits a comparison. Its result is a bool in number register dst.
func (f *funcCompiler) compileCompare(dst int32, operator token.Token, x, y ssa.Value) {
	operator, x, y = withoutGreater(operator, x, y)
	basic, ok := x.Type().Underlying().(*types.Basic)
	if !ok {
		f.compileEqual(dst, operator, x, y)
		return
	}
	left, right := f.operand(x), f.operand(y)
	inst := instr{a: dst * regSize, b: left.num * regSize, c: right.num * regSize}
	negate := operator == token.NEQ
	// For !=, pick selects eq, whose result is negated below.
	pick := func(eq, lt, le op) op {
		return map[token.Token]op{token.EQL: eq, token.NEQ: eq, token.LSS: lt, token.LEQ: le}[operator]
	}
	switch info := basic.Info(); {
	case info&types.IsString != 0:
		inst.op = pick(opEqStr, opLtStr, opLeStr)
		inst.b, inst.c = left.ptr*regSize, left.num*regSize
		inst.d, inst.e = right.ptr*regSize, right.num*regSize
	case info&types.IsComplex != 0:
		isComplex64 := basic.Kind() == types.Complex64
		f.emitGoFunc(func(_ *thread, _, numRegs rtype.Pointer) {
			equal := complexAt(numRegs, left.num*regSize, isComplex64) == complexAt(numRegs, right.num*regSize, isComplex64)
			setBool(numRegs, dst*regSize, equal != negate)
		})
		return
	case basic.Kind() == types.UnsafePointer || basic.Kind() == types.UntypedNil:
		inst.op, inst.b, inst.c = opEqPtr, left.ptr*regSize, right.ptr*regSize
	case basic.Kind() == types.Float32:
		inst.op = pick(opEqF32, opLtF32, opLeF32)
	case info&types.IsFloat != 0:
		inst.op = pick(opEqF, opLtF, opLeF)
	case info&types.IsUnsigned != 0:
		inst.op = pick(opEq, opLtU, opLeU)
	default:
		inst.op = pick(opEq, opLt, opLe)
	}
	if negate && inst.op == opEq { // only integers have an operation for !=
		inst.op = opNe
		f.emit(inst)
		return
	}
	f.emit(inst)
	if negate {
		f.emit(instr{op: opNotBool, a: dst * regSize, b: dst * regSize})
	}
}

// withoutGreater turns x > y into y < x, and x >= y into y <= x, because the VM has no operations
// for the former. It returns other comparisons as they are.
func withoutGreater[T any](operator token.Token, x, y T) (token.Token, T, T) {
	switch operator {
	case token.GTR:
		return token.LSS, y, x
	case token.GEQ:
		return token.LEQ, y, x
	}
	return operator, x, y
}

// compileEqual emits == or != for operands whose type is not a basic one.
func (f *funcCompiler) compileEqual(dst int32, operator token.Token, x, y ssa.Value) {
	negate := operator == token.NEQ
	isNil := func(v ssa.Value) bool { // or the zero value of a struct or an array
		c, ok := v.(*ssa.Const)
		return ok && c.Value == nil
	}
	if isNil(x) {
		x, y = y, x
	}
	xType, yType := f.typeOf(x.Type()), f.typeOf(y.Type())
	switch x.Type().Underlying().(type) {
	case *types.Struct, *types.Array:
		f.compileEqualValues(dst, negate, f.operand(x), f.operand(y), xType)
		return
	case *types.Interface:
		if !isNil(y) {
			f.compileEqualInterfaces(dst, negate, f.operand(x).ptr, f.operand(y).ptr, xType, yType)
			return
		}
	}
	if isNil(y) {
		operation := opIsNil
		if negate {
			operation = opNotNil
		}
		f.emit(instr{op: operation, a: dst * regSize, b: f.operand(x).ptr * regSize})
		return
	}
	f.emit(instr{op: opEqPtr, a: dst * regSize, b: f.operand(x).ptr * regSize, c: f.operand(y).ptr * regSize})
	if negate {
		f.emit(instr{op: opNotBool, a: dst * regSize, b: dst * regSize})
	}
}

// compileEqualValues emits == or != for structs and arrays, which the runtime compares in memory.
func (f *funcCompiler) compileEqualValues(dst int32, negate bool, left, right regs, typ *vmType) {
	valueShape := typ.shape
	f.emitGoFunc(func(t *thread, ptrRegs, numRegs rtype.Pointer) {
		leftAddr := t.operandMemory(valueShape, ptrRegs, numRegs, left, firstScratchSlot)
		rightAddr := t.operandMemory(valueShape, ptrRegs, numRegs, right, secondScratchSlot)
		setBool(numRegs, dst*regSize, rtype.Equal(valueShape.runtimeType, leftAddr, rightAddr) != negate)
	})
}

func (f *funcCompiler) compileEqualInterfaces(dst int32, negate bool, left, right int32, leftType, rightType *vmType) {
	leftHasItab, rightHasItab := leftType.hasMethods(), rightType.hasMethods()
	f.emitGoFunc(func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
		equal := interfaceAt(ptrRegs, left, leftHasItab) == interfaceAt(ptrRegs, right, rightHasItab)
		setBool(numRegs, dst*regSize, equal != negate)
	})
}
