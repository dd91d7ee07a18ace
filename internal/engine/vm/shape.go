package vm

import "farm/internal/engine/vm/rtype"

// The VM holds a value in pointer registers, which the garbage collector sees, and number
// registers. It splits the value into scalars, such as the fields of a struct, which the shape of
// its type lists. A value that is too large is boxed: a register holds the address of a copy.

// scalarKind is the representation of a scalar: I is signed, U unsigned and F floating-point. A
// number register holds an integer extended to 64 bits.
type scalarKind uint8

const (
	scalarI8 scalarKind = iota
	scalarI16
	scalarI32
	scalar64 // 64 bits without a pointer
	scalarU8
	scalarU16
	scalarU32
	scalarF32
	scalarPtr
	scalarStr   // one pointer register and one number register
	scalarSlice // one pointer register and two number registers
	scalarIface // two pointer registers
)

// registers returns the number of registers of each kind that the scalar needs.
func (k scalarKind) registers() (ptrs, nums int32) {
	switch k {
	case scalarPtr:
		return 1, 0
	case scalarStr:
		return 1, 1
	case scalarSlice:
		return 1, 2
	case scalarIface:
		return 2, 0
	}
	return 0, 1
}

// isNumber reports whether the scalar occupies one number register and nothing else.
func (k scalarKind) isNumber() bool { return k < scalarPtr }

// scalarSize contains the size of each scalar in memory, in bytes.
var scalarSize = [...]int64{
	scalarI8: 1, scalarI16: 2, scalarI32: 4, scalar64: 8, scalarU8: 1, scalarU16: 2, scalarU32: 4, scalarF32: 4, scalarPtr: 8, scalarStr: 16,
	scalarSlice: 24, scalarIface: 16,
}

// scalar is one component of a value. offset is its position in memory, in bytes from the start of
// the value. regs is its position in registers, relative to the first registers of the value.
type scalar struct {
	kind   scalarKind
	offset int32
	regs   regs
}

// maxValueRegisters is the greatest number of registers for one value. Larger values are boxed.
const maxValueRegisters = 8

// maxRegisterArray is the greatest length of an array that is not boxed. Its elements must be
// numbers with 64 bits.
const maxRegisterArray = 4

// shape describes how registers hold the values of a type.
type shape struct {
	scalars     []scalar // none if the value is boxed
	size        regs     // number of registers
	boxed       bool
	hasArray    bool // the registers contain the elements of an array
	runtimeType rtype.Type
}

// appendField appends the scalars of a field or element that begins at a byte offset in the value.
// It returns the registers of the field.
func (s *shape) appendField(field *shape, offset int32) regs {
	at := s.size
	for _, part := range field.scalars {
		s.scalars = append(s.scalars, scalar{kind: part.kind, offset: offset + part.offset, regs: at.plus(part.regs)})
	}
	s.size = s.size.plus(field.size)
	s.hasArray = s.hasArray || field.hasArray
	return at
}

// isWords reports whether a value consists of numbers with 64 bits, without padding between them.
// Its registers then look like its memory. An inner struct that ends with an empty field has
// padding.
func (s *shape) isWords() bool {
	for _, part := range s.scalars {
		if part.kind != scalar64 || part.offset != part.regs.num*regSize {
			return false
		}
	}
	return len(s.scalars) > 0
}

func boxedShape(t rtype.Type) *shape { return &shape{boxed: true, size: regs{ptr: 1}, runtimeType: t} }

func scalarShape(kind scalarKind) *shape {
	ptrs, nums := kind.registers()
	return &shape{scalars: []scalar{{kind: kind}}, size: regs{ptr: ptrs, num: nums}}
}

// load copies a value from memory to registers. ptrRegs and numRegs are the addresses of its first
// pointer register and its first number register.
func (s *shape) load(ptrRegs, numRegs, mem rtype.Pointer) {
	if s.boxed {
		box := rtype.New(s.runtimeType)
		rtype.Move(s.runtimeType, box, mem)
		*rtype.At[rtype.Pointer](ptrRegs, 0) = box
		return
	}
	for i := range s.scalars {
		part := &s.scalars[i]
		number := rtype.At[uint64](numRegs, part.regs.num*regSize)
		switch part.kind {
		case scalarI8:
			*number = uint64(*rtype.At[int8](mem, part.offset))
		case scalarI16:
			*number = uint64(*rtype.At[int16](mem, part.offset))
		case scalarI32:
			*number = uint64(*rtype.At[int32](mem, part.offset))
		case scalar64:
			*number = *rtype.At[uint64](mem, part.offset)
		case scalarU8:
			*number = uint64(*rtype.At[uint8](mem, part.offset))
		case scalarU16:
			*number = uint64(*rtype.At[uint16](mem, part.offset))
		case scalarU32, scalarF32:
			*number = uint64(*rtype.At[uint32](mem, part.offset))
		case scalarPtr:
			*rtype.At[rtype.Pointer](ptrRegs, part.regs.ptr*regSize) = *rtype.At[rtype.Pointer](mem, part.offset)
		case scalarStr:
			text := *rtype.At[string](mem, part.offset)
			*rtype.At[rtype.Pointer](ptrRegs, part.regs.ptr*regSize) = rtype.StringData(text)
			*number = uint64(len(text))
		case scalarSlice:
			setSliceHeader(ptrRegs, numRegs, part.regs, *rtype.At[sliceHeader](mem, part.offset))
		case scalarIface:
			words := rtype.At[[2]rtype.Pointer](mem, part.offset)
			*rtype.At[[2]rtype.Pointer](ptrRegs, part.regs.ptr*regSize) = *words
		}
	}
}

// store copies a value from registers to memory.
func (s *shape) store(mem, ptrRegs, numRegs rtype.Pointer) {
	if s.boxed {
		rtype.Move(s.runtimeType, mem, *rtype.At[rtype.Pointer](ptrRegs, 0))
		return
	}
	for i := range s.scalars {
		part := &s.scalars[i]
		switch part.kind {
		case scalarI8, scalarU8:
			*rtype.At[uint8](mem, part.offset) = uint8(uint64At(numRegs, part.regs))
		case scalarI16, scalarU16:
			*rtype.At[uint16](mem, part.offset) = uint16(uint64At(numRegs, part.regs))
		case scalarI32, scalarU32, scalarF32:
			*rtype.At[uint32](mem, part.offset) = uint32(uint64At(numRegs, part.regs))
		case scalar64:
			*rtype.At[uint64](mem, part.offset) = uint64At(numRegs, part.regs)
		case scalarPtr:
			*rtype.At[rtype.Pointer](mem, part.offset) = *rtype.At[rtype.Pointer](ptrRegs, part.regs.ptr*regSize)
		case scalarStr:
			*rtype.At[string](mem, part.offset) = stringAt(ptrRegs, numRegs, part.regs)
		case scalarSlice:
			*rtype.At[sliceHeader](mem, part.offset) = sliceHeaderAt(ptrRegs, numRegs, part.regs)
		case scalarIface:
			*rtype.At[[2]rtype.Pointer](mem, part.offset) = *rtype.At[[2]rtype.Pointer](ptrRegs, part.regs.ptr*regSize)
		}
	}
}

// zero sets registers to the zero value.
func (s *shape) zero(ptrRegs, numRegs rtype.Pointer) {
	if s.boxed {
		*rtype.At[rtype.Pointer](ptrRegs, 0) = rtype.New(s.runtimeType)
		return
	}
	for i := range s.size.ptr {
		*rtype.At[rtype.Pointer](ptrRegs, i*regSize) = nil
	}
	for i := range s.size.num {
		*rtype.At[uint64](numRegs, i*regSize) = 0
	}
}

// stringHeader is the layout of a string in memory.
type stringHeader struct {
	data rtype.Pointer
	len  uint64
}

// sliceHeader is the layout of a slice in memory.
type sliceHeader struct {
	data     rtype.Pointer
	len, cap uint64
}

const sliceHeaderSize = 3 * wordSize
