package vm

import (
	"math"

	"farm/internal/engine/vm/rtype"
)

// A function keeps its values in pointer registers, which the garbage collector sees, and number
// registers. A string, for example, has one of each, for its data and its length. This file reads
// and writes such values. ptrRegs and numRegs are the addresses of a frame's first registers, and a
// regs or a byte offset locates a value from there.

const (
	regSize  = 8 // bytes in a register of either kind
	wordSize = 8 // bytes of a pointer or a 64-bit number in memory
)

// noOffset stands for the byte offset of an optional register that the code does not have.
const noOffset = -1

// regs counts registers of both kinds. Depending on its use it is a position, namely the first
// pointer register and the first number register of a value, or the size of a value.
type regs struct{ ptr, num int32 }

func (r regs) plus(other regs) regs { return regs{r.ptr + other.ptr, r.num + other.num} }

func (r regs) atLeast(other regs) regs { return regs{max(r.ptr, other.ptr), max(r.num, other.num)} }

func (r regs) fitsIn(size regs) bool { return r.ptr <= size.ptr && r.num <= size.num }

func (r regs) ptrAddr(ptrRegs rtype.Pointer) rtype.Pointer {
	return rtype.Add(ptrRegs, int(r.ptr)*regSize)
}

func (r regs) numAddr(numRegs rtype.Pointer) rtype.Pointer {
	return rtype.Add(numRegs, int(r.num)*regSize)
}

func pointerAt(ptrRegs rtype.Pointer, at regs) rtype.Pointer {
	return *rtype.At[rtype.Pointer](ptrRegs, at.ptr*regSize)
}

func uint64At(numRegs rtype.Pointer, at regs) uint64 {
	return *rtype.At[uint64](numRegs, at.num*regSize)
}

func intAt(numRegs rtype.Pointer, at regs) int { return int(*rtype.At[int64](numRegs, at.num*regSize)) }

func setInt(numRegs rtype.Pointer, at regs, v int) {
	*rtype.At[int64](numRegs, at.num*regSize) = int64(v)
}

func floatAt(numRegs rtype.Pointer, at regs) float64 {
	return math.Float64frombits(*rtype.At[uint64](numRegs, at.num*regSize))
}

func setFloat(numRegs rtype.Pointer, at regs, v float64) {
	*rtype.At[uint64](numRegs, at.num*regSize) = math.Float64bits(v)
}

func float32At(numRegs rtype.Pointer, offset int32) float32 {
	return *rtype.At[float32](numRegs, offset)
}

// setFloat32 stores the bits of a float32 in a number register. The upper half is zero.
func setFloat32(numRegs rtype.Pointer, offset int32, v float32) {
	*rtype.At[uint64](numRegs, offset) = uint64(math.Float32bits(v))
}

func setBool(numRegs rtype.Pointer, offset int32, v bool) {
	var bit uint64
	if v {
		bit = 1
	}
	*rtype.At[uint64](numRegs, offset) = bit
}

// complexAt returns a complex number, whose real and imaginary parts have one register each.
func complexAt(numRegs rtype.Pointer, offset int32, isComplex64 bool) complex128 {
	if isComplex64 {
		return complex(float64(float32At(numRegs, offset)), float64(float32At(numRegs, offset+regSize)))
	}
	return complex(*rtype.At[float64](numRegs, offset), *rtype.At[float64](numRegs, offset+regSize))
}

func setComplex(numRegs rtype.Pointer, offset int32, isComplex64 bool, z complex128) {
	if isComplex64 {
		setFloat32(numRegs, offset, float32(real(z)))
		setFloat32(numRegs, offset+regSize, float32(imag(z)))
		return
	}
	*rtype.At[float64](numRegs, offset), *rtype.At[float64](numRegs, offset+regSize) = real(z), imag(z)
}

func stringAt(ptrRegs, numRegs rtype.Pointer, at regs) string {
	return stringAtOffsets(ptrRegs, numRegs, at.ptr*regSize, at.num*regSize)
}

func stringAtOffsets(ptrRegs, numRegs rtype.Pointer, ptrOffset, numOffset int32) string {
	return rtype.String(*rtype.At[rtype.Pointer](ptrRegs, ptrOffset), *rtype.At[uint64](numRegs, numOffset))
}

func setString(ptrRegs, numRegs rtype.Pointer, at regs, s string) {
	*rtype.At[rtype.Pointer](ptrRegs, at.ptr*regSize) = rtype.StringData(s)
	*rtype.At[uint64](numRegs, at.num*regSize) = uint64(len(s))
}

// sliceAt returns a slice whose capacity is cut to its length.
func sliceAt[T any](ptrRegs, numRegs rtype.Pointer, at regs) []T {
	return rtype.Slice[T](*rtype.At[rtype.Pointer](ptrRegs, at.ptr*regSize), int(*rtype.At[uint64](numRegs, at.num*regSize)))
}

func setSlice[T any](ptrRegs, numRegs rtype.Pointer, at regs, s []T) {
	*rtype.At[rtype.Pointer](ptrRegs, at.ptr*regSize) = rtype.SliceData(s)
	*rtype.At[[2]uint64](numRegs, at.num*regSize) = [2]uint64{uint64(len(s)), uint64(cap(s))}
}

func sliceHeaderAt(ptrRegs, numRegs rtype.Pointer, at regs) sliceHeader {
	lenAndCap := rtype.At[[2]uint64](numRegs, at.num*regSize)
	return sliceHeader{data: pointerAt(ptrRegs, at), len: lenAndCap[0], cap: lenAndCap[1]}
}

func setSliceHeader(ptrRegs, numRegs rtype.Pointer, at regs, s sliceHeader) {
	*rtype.At[rtype.Pointer](ptrRegs, at.ptr*regSize) = s.data
	*rtype.At[[2]uint64](numRegs, at.num*regSize) = [2]uint64{s.len, s.cap}
}

// interfaceAt returns the interface value whose type word and data word are in the pointer register
// with the number firstReg and in the next one. The type word of an interface type with methods is
// an itab, which leads to the dynamic type. Otherwise it is the dynamic type itself.
func interfaceAt(ptrRegs rtype.Pointer, firstReg int32, hasItab bool) any {
	words := rtype.At[[2]rtype.Pointer](ptrRegs, firstReg*regSize)
	if hasItab {
		return rtype.Interface(rtype.ItabType(words[0]), words[1])
	}
	return rtype.Interface(words[0], words[1])
}

// emptyInterfaceAt is interfaceAt for an interface type without methods.
func emptyInterfaceAt(ptrRegs rtype.Pointer, firstReg int32) any {
	words := rtype.At[[2]rtype.Pointer](ptrRegs, firstReg*regSize)
	return rtype.Interface(words[0], words[1])
}

func setEmptyInterface(ptrRegs rtype.Pointer, firstReg int32, v any) {
	words := rtype.At[[2]rtype.Pointer](ptrRegs, firstReg*regSize)
	words[0], words[1] = rtype.InterfaceWords(v)
}
