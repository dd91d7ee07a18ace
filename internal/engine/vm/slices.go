package vm

import (
	"go/types"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// This file compiles make, slice expressions, append and copy. A slice has its data in a pointer
// register, and its length and capacity in two number registers. Most operations are a closure that
// emitGoFunc makes the program run, with the addresses of the frame's registers.

func (f *funcCompiler) compileMakeSlice(makeSlice *ssa.MakeSlice) {
	elem := f.typeOf(makeSlice.Type().Underlying().(*types.Slice).Elem())
	dst, lenOffset, capOffset := f.resultOf(makeSlice), f.operand(makeSlice.Len).num*regSize, f.operand(makeSlice.Cap).num*regSize
	elemSize := uint64(max(sizes.Sizeof(elem.goType), 1))
	f.emitGoFunc(func(t *thread, ptrRegs, numRegs rtype.Pointer) {
		length, capacity := *rtype.At[int64](numRegs, lenOffset), *rtype.At[int64](numRegs, capOffset)
		maxElems := uint64(t.machine.limits.Memory) / elemSize
		if length < 0 || uint64(length) > maxElems {
			_ = make([]byte, minusOne) // panics: len out of range
		}
		if capacity < length || uint64(capacity) > maxElems {
			_ = make([]byte, 0, minusOne) // panics: cap out of range
		}
		*rtype.At[rtype.Pointer](ptrRegs, dst.ptr*regSize) = rtype.NewArray(elem.runtimeType, int(capacity))
		*rtype.At[[2]uint64](numRegs, dst.num*regSize) = [2]uint64{uint64(length), uint64(capacity)}
	})
}

// minusOne is an invalid size that the Go compiler does not see. A call of make with it raises the
// Go runtime's own panic for a size that is out of range.
var minusOne = -1

type sliceSource int

const (
	sliceOfSlice sliceSource = iota
	sliceOfArray
	sliceOfString
	sliceOfMake // package ssa turns make with a constant capacity into a new array and a slice of it
)

func (f *funcCompiler) compileSlice(expr *ssa.Slice) {
	dst, src := f.resultOf(expr), f.operand(expr.X)
	offsetOf := func(bound ssa.Value) int32 {
		if bound == nil { // the expression leaves it out
			return noOffset
		}
		return f.operand(bound).num * regSize
	}
	lowOffset, highOffset, maxOffset := offsetOf(expr.Low), offsetOf(expr.High), offsetOf(expr.Max)
	signed := signedBounds{low: isSigned(expr.Low), high: isSigned(expr.High), max: isSigned(expr.Max)}
	source, elemSize, arrayLen := describeSliced(expr.X)
	f.emitGoFunc(func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
		data := pointerAt(ptrRegs, src)
		var length, capacity uint64
		switch source {
		case sliceOfArray, sliceOfMake:
			if data == nil {
				panicNilDereference()
			}
			length, capacity = arrayLen, arrayLen
		case sliceOfString:
			length = uint64At(numRegs, src)
			capacity = length
		default:
			length, capacity = uint64At(numRegs, src), *rtype.At[uint64](numRegs, src.num*regSize+regSize)
		}
		bounds := sliceBounds{low: 0, high: length, max: capacity}
		if lowOffset != noOffset {
			bounds.low = *rtype.At[uint64](numRegs, lowOffset)
		}
		if highOffset != noOffset {
			bounds.high = *rtype.At[uint64](numRegs, highOffset)
		}
		if maxOffset != noOffset {
			bounds.max = *rtype.At[uint64](numRegs, maxOffset)
		}
		if bounds.low > bounds.high || bounds.high > bounds.max || bounds.max > capacity {
			panicSliceBounds(source, bounds, signed, capacity, maxOffset != noOffset)
		}
		if bounds.low < capacity { // otherwise the pointer would point past the end of the array
			data = rtype.Add(data, int(bounds.low)*elemSize)
		}
		*rtype.At[rtype.Pointer](ptrRegs, dst.ptr*regSize) = data
		if source == sliceOfString {
			*rtype.At[uint64](numRegs, dst.num*regSize) = bounds.high - bounds.low
			return
		}
		*rtype.At[[2]uint64](numRegs, dst.num*regSize) = [2]uint64{bounds.high - bounds.low, bounds.max - bounds.low}
	})
}

// describeSliced returns what a slice expression needs to know about its operand. arrayLen is 0 for
// a slice or a string.
func describeSliced(operand ssa.Value) (source sliceSource, elemSize int, arrayLen uint64) {
	switch t := operand.Type().Underlying().(type) {
	case *types.Slice:
		return sliceOfSlice, int(sizes.Sizeof(t.Elem())), 0
	case *types.Pointer:
		source = sliceOfArray
		if alloc, ok := operand.(*ssa.Alloc); ok && alloc.Comment == "makeslice" {
			source = sliceOfMake
		}
		array := t.Elem().Underlying().(*types.Array)
		return source, int(sizes.Sizeof(array.Elem())), uint64(array.Len())
	}
	return sliceOfString, 1, 0
}

// sliceBounds has the bounds of a slice expression. A negative bound appears as a huge one.
type sliceBounds struct{ low, high, max uint64 }

// signedBounds reports which bounds of a slice expression have signed types.
type signedBounds struct{ low, high, max bool }

// isSigned reports whether an integer has a signed type. A missing value counts as an int.
func isSigned(v ssa.Value) bool {
	if v == nil {
		return true
	}
	return isSignedType(v.Type())
}

func isSignedType(t types.Type) bool {
	basic, ok := t.Underlying().(*types.Basic)
	return ok && basic.Info()&types.IsUnsigned == 0
}

// panicSliceBounds panics like the Go runtime for an invalid slice expression. hasMax reports
// whether the expression has the third bound.
func panicSliceBounds(source sliceSource, bounds sliceBounds, signed signedBounds, capacity uint64, hasMax bool) {
	// The message names the capacity of a slice, but the length of an array or a string.
	var highBeyondEnd, maxBeyondEnd uint8 = rtype.BoundsSliceAlen, rtype.BoundsSlice3Alen
	if source == sliceOfSlice {
		highBeyondEnd, maxBeyondEnd = rtype.BoundsSliceAcap, rtype.BoundsSlice3Acap
	}
	switch {
	case source == sliceOfMake && int64(bounds.high) < 0:
		_ = make([]byte, minusOne) // panics: len out of range
	case source == sliceOfMake:
		_ = make([]byte, 0, minusOne) // panics: cap out of range
	case hasMax && bounds.max > capacity:
		panic(rtype.BoundsError(bounds.max, signed.max, int(capacity), maxBeyondEnd))
	case hasMax && bounds.high > bounds.max:
		panic(rtype.BoundsError(bounds.high, signed.high, int(bounds.max), rtype.BoundsSlice3B))
	case hasMax:
		panic(rtype.BoundsError(bounds.low, signed.low, int(bounds.high), rtype.BoundsSlice3C))
	case bounds.high > capacity:
		panic(rtype.BoundsError(bounds.high, signed.high, int(capacity), highBeyondEnd))
	}
	panic(rtype.BoundsError(bounds.low, signed.low, int(bounds.high), rtype.BoundsSliceB))
}

func (f *funcCompiler) compileSliceToArrayPointer(dst regs, slice ssa.Value, arrayLen int64) {
	src := f.operand(slice)
	f.emitGoFunc(func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
		checkArrayLength(*rtype.At[uint64](numRegs, src.num*regSize), arrayLen)
		*rtype.At[rtype.Pointer](ptrRegs, dst.ptr*regSize) = *rtype.At[rtype.Pointer](ptrRegs, src.ptr*regSize)
	})
}

func checkArrayLength(sliceLen uint64, arrayLen int64) {
	if sliceLen < uint64(arrayLen) {
		panic(rtype.BoundsError(uint64(arrayLen), true /* signed */, int(sliceLen), rtype.BoundsConvert))
	}
}

func (f *funcCompiler) compileSliceToArray(dst regs, slice ssa.Value, to *vmType, arrayLen int64) {
	src := f.operand(slice)
	f.emitGoFunc(func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
		checkArrayLength(*rtype.At[uint64](numRegs, src.num*regSize), arrayLen)
		data := *rtype.At[rtype.Pointer](ptrRegs, src.ptr*regSize)
		to.load(dst.ptrAddr(ptrRegs), dst.numAddr(numRegs), data)
	})
}

// compileAppend emits append(slice, appended...), where appended is a slice or a string.
func (f *funcCompiler) compileAppend(dst regs, slice, appended ssa.Value) {
	elem := f.typeOf(slice.Type().Underlying().(*types.Slice).Elem())
	if value, _ := singleAppend(appended); value != nil {
		f.compileAppendOne(dst, f.operand(slice), f.operand(value), elem)
		return
	}
	sliceRegs, appendedRegs := f.operand(slice), f.operand(appended)
	elemSize, elemType := int(sizes.Sizeof(elem.goType)), elem.runtimeType
	f.emitGoFunc(func(t *thread, ptrRegs, numRegs rtype.Pointer) {
		s := sliceHeaderAt(ptrRegs, numRegs, sliceRegs)
		if count := uint64At(numRegs, appendedRegs); count > 0 {
			if s.len+count > s.cap {
				s = t.grownSlice(s, count, elemType, elemSize)
			}
			if elemSize > 0 {
				end := rtype.Add(s.data, int(s.len)*elemSize)
				rtype.CopySlice(elemType, end, int(count), pointerAt(ptrRegs, appendedRegs), int(count))
			}
			s.len += count
		}
		setSliceHeader(ptrRegs, numRegs, dst, s)
	})
}

// grownSlice returns a copy of a slice with the capacity for count more elements. It panics with a
// *ResourceError if the slice would exceed the memory limit.
func (t *thread) grownSlice(s sliceHeader, count uint64, elemType rtype.Type, elemSize int) sliceHeader {
	if limit := t.machine.limits.Memory; elemSize > 0 && s.len+count > uint64(limit)/uint64(elemSize) {
		panic(&ResourceError{What: "size of a slice in bytes", Limit: limit})
	}
	data, capacity := rtype.Grow(elemType, s.data, int(s.len), int(s.cap), int(count))
	return sliceHeader{data: data, len: s.len, cap: uint64(capacity)}
}

var appendOps = map[scalarKind]op{scalarI8: opAppend8, scalarU8: opAppend8, scalar64: opAppend64, scalarPtr: opAppendPtr}

// onlyScalarKind returns the kind of the single scalar, such as a number or a pointer, that makes
// up a type. For other types it returns scalarIface, which has no special operations.
func onlyScalarKind(t *vmType) scalarKind {
	if t.boxed || len(t.scalars) != 1 || sizes.Sizeof(t.goType) != scalarSize[t.scalars[0].kind] {
		return scalarIface
	}
	return t.scalars[0].kind
}

func (f *funcCompiler) compileAppendOne(dst, slice, value regs, elem *vmType) {
	// The common types have an instruction, whose operands bytecode.go describes.
	if operation, ok := appendOps[onlyScalarKind(elem)]; ok && fitsOperandX(f.typeIndex(elem)) {
		inst := instr{op: operation, x: uint16(f.typeIndex(elem))}
		inst.a, inst.e = dst.ptr*regSize, dst.num*regSize
		inst.b, inst.c = slice.ptr*regSize, slice.num*regSize
		inst.d = value.num * regSize
		if operation == opAppendPtr {
			inst.d = value.ptr * regSize
		}
		f.emit(inst)
		return
	}
	elemSize := int(sizes.Sizeof(elem.goType))
	f.emitGoFunc(func(t *thread, ptrRegs, numRegs rtype.Pointer) {
		s := sliceHeaderAt(ptrRegs, numRegs, slice)
		if s.len == s.cap {
			s = t.grownSlice(s, 1, elem.runtimeType, elemSize)
		}
		if elemSize > 0 {
			elem.store(rtype.Add(s.data, int(s.len)*elemSize), value.ptrAddr(ptrRegs), value.numAddr(numRegs))
		}
		s.len++
		setSliceHeader(ptrRegs, numRegs, dst, s)
	})
}

// growAndAppend executes an instruction of appendOps for a slice without free capacity.
func (t *thread) growAndAppend(code *funcCode, inst *instr, ptrRegs, numRegs rtype.Pointer) {
	elem := code.types[inst.x]
	elemSize := int(scalarSize[elem.scalars[0].kind])
	length := *rtype.At[uint64](numRegs, inst.c)
	full := sliceHeader{data: *rtype.At[rtype.Pointer](ptrRegs, inst.b), len: length, cap: length}
	grown := t.grownSlice(full, 1, elem.runtimeType, elemSize)
	slot := rtype.Add(grown.data, int(length)*elemSize)
	// Operand d is the offset of the value's register. It is added only to the registers of its own
	// kind. In the other kind, the sum could point past the end.
	if inst.op == opAppendPtr {
		elem.store(slot, rtype.Add(ptrRegs, int(inst.d)), numRegs)
	} else {
		elem.store(slot, ptrRegs, rtype.Add(numRegs, int(inst.d)))
	}
	*rtype.At[rtype.Pointer](ptrRegs, inst.a) = grown.data
	*rtype.At[[2]uint64](numRegs, inst.e) = [2]uint64{length + 1, grown.cap}
}

// compileCopy emits "dst = copy(to, from)".
func (f *funcCompiler) compileCopy(dst regs, to, from ssa.Value) {
	elem := f.typeOf(to.Type().Underlying().(*types.Slice).Elem())
	toRegs, fromRegs := f.operand(to), f.operand(from)
	f.emitGoFunc(func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
		toData, toLen := pointerAt(ptrRegs, toRegs), intAt(numRegs, toRegs)
		fromData, fromLen := pointerAt(ptrRegs, fromRegs), intAt(numRegs, fromRegs)
		setInt(numRegs, dst, rtype.CopySlice(elem.runtimeType, toData, toLen, fromData, fromLen))
	})
}
