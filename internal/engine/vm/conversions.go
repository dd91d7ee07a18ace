package vm

import (
	"go/types"
	"unicode/utf8"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// This file compiles conversions of numbers, strings and unsafe pointers. A number register holds
// an integer extended to 64 bits. A simple conversion is one instruction, with the result in
// operand a and the source in b. The others are a closure, which emitGoFunc makes the program run.

func (f *funcCompiler) compileConvert(dst regs, value ssa.Value, to types.Type) {
	from := value.Type()
	fromBasic, isFromBasic := from.Underlying().(*types.Basic)
	toBasic, isToBasic := to.Underlying().(*types.Basic)
	toSlice, isToSlice := to.Underlying().(*types.Slice)
	toArray, isToArray := to.Underlying().(*types.Array)
	switch {
	case isBasic(from, types.IsNumeric) && isBasic(to, types.IsNumeric):
		f.compileConvertNumber(dst, f.operand(value), fromBasic, toBasic)
	case isBasic(to, types.IsString):
		f.compileConvertToString(dst, value, from)
	case isBasic(from, types.IsString) && isToSlice:
		f.compileConvertFromString(dst, f.operand(value), toSlice.Elem())
	case isToBasic && toBasic.Kind() == types.Uintptr: // from unsafe.Pointer
		src := f.operand(value)
		f.emitGoFunc(func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
			*rtype.At[uint64](numRegs, dst.num*regSize) = rtype.Address(pointerAt(ptrRegs, src))
		})
	case isFromBasic && fromBasic.Kind() == types.Uintptr: // to unsafe.Pointer
		src := f.operand(value)
		f.emitGoFunc(func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
			*rtype.At[rtype.Pointer](ptrRegs, dst.ptr*regSize) = rtype.ToPointer(uint64At(numRegs, src))
		})
	case isToArray:
		f.compileSliceToArray(dst, value, f.typeOf(to), toArray.Len())
	default: // the bits stay the same
		f.emitMove(dst, f.operand(value), f.shapeOf(value).size)
	}
}

// isBasic reports whether the underlying type of t is a basic type with one of the properties.
func isBasic(t types.Type, properties types.BasicInfo) bool {
	basic, ok := t.Underlying().(*types.Basic)
	return ok && basic.Info()&properties != 0
}

func (f *funcCompiler) compileConvertNumber(dst, src regs, from, to *types.Basic) {
	emit := func(operation op) { f.emit(instr{op: operation, a: dst.num * regSize, b: src.num * regSize}) }
	fromInteger, toInteger := isBasic(from, types.IsInteger), isBasic(to, types.IsInteger)
	fromFloat32, toFloat32 := from.Kind() == types.Float32, to.Kind() == types.Float32
	fromUnsigned := isBasic(from, types.IsUnsigned)
	switch {
	case isBasic(from, types.IsComplex):
		f.compileConvertComplex(dst, src, from, to)
	case fromInteger && toInteger:
		if extend, isNarrow := extendOps[basicScalar(to)]; isNarrow {
			emit(extend)
		} else {
			emit(opMoveN)
		}
	case fromInteger && toFloat32: // the way through float64 would round twice
		f.emitGoFunc(func(_ *thread, _, numRegs rtype.Pointer) {
			n := uint64At(numRegs, src)
			if fromUnsigned {
				setFloat32(numRegs, dst.num*regSize, float32(n))
				return
			}
			setFloat32(numRegs, dst.num*regSize, float32(int64(n)))
		})
	case fromInteger && fromUnsigned:
		emit(opUintToFloat)
	case fromInteger:
		emit(opIntToFloat)
	case toInteger:
		f.compileFloatToInteger(dst, src, from, to)
	case fromFloat32 && !toFloat32:
		emit(opFloat32To64)
	case !fromFloat32 && toFloat32:
		emit(opFloat64To32)
	default:
		emit(opMoveN)
	}
}

func (f *funcCompiler) compileFloatToInteger(dst, src regs, from, to *types.Basic) {
	if from.Kind() == types.Float32 {
		f.emit(instr{op: opFloat32To64, a: dst.num * regSize, b: src.num * regSize})
		src = dst
	}
	// Compiled Go converts to uint8 and uint16 through a signed integer.
	operation := opFloatToInt
	if kind := basicScalar(to); isBasic(to, types.IsUnsigned) && kind != scalarU8 && kind != scalarU16 {
		operation = opFloatToUint
	}
	f.emit(instr{op: operation, a: dst.num * regSize, b: src.num * regSize})
	f.emitExtend(dst.num, to)
}

func (f *funcCompiler) compileConvertComplex(dst, src regs, from, to *types.Basic) {
	fromComplex64, toComplex64 := from.Kind() == types.Complex64, to.Kind() == types.Complex64
	f.emitGoFunc(func(_ *thread, _, numRegs rtype.Pointer) {
		setComplex(numRegs, dst.num*regSize, toComplex64, complexAt(numRegs, src.num*regSize, fromComplex64))
	})
}

func (f *funcCompiler) compileConvertToString(dst regs, value ssa.Value, from types.Type) {
	src := f.operand(value)
	switch fromType := from.Underlying().(type) {
	case *types.Slice:
		if sizes.Sizeof(fromType.Elem()) == 1 { // bytes, not runes
			f.emitGoFunc(func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
				setString(ptrRegs, numRegs, dst, string(sliceAt[byte](ptrRegs, numRegs, src)))
			})
			return
		}
		f.emitGoFunc(func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
			setString(ptrRegs, numRegs, dst, string(sliceAt[rune](ptrRegs, numRegs, src)))
		})
	case *types.Basic:
		if fromType.Info()&types.IsInteger == 0 { // a string already
			f.emitMove(dst, src, f.shapeOf(value).size)
			return
		}
		f.emitGoFunc(func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
			n := *rtype.At[int64](numRegs, src.num*regSize)
			if uint64(n) > utf8.MaxRune { // includes negative numbers
				n = utf8.RuneError
			}
			setString(ptrRegs, numRegs, dst, string(rune(n)))
		})
	default:
		f.fail("the vm engine cannot convert %s to a string", from)
	}
}

func (f *funcCompiler) compileConvertFromString(dst, src regs, elem types.Type) {
	if sizes.Sizeof(elem) == 1 { // bytes, not runes
		f.emitGoFunc(func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
			setSlice(ptrRegs, numRegs, dst, []byte(stringAt(ptrRegs, numRegs, src)))
		})
		return
	}
	f.emitGoFunc(func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
		setSlice(ptrRegs, numRegs, dst, []rune(stringAt(ptrRegs, numRegs, src)))
	})
}
