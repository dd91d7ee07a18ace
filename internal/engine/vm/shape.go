package vm

import (
	"farm/internal/engine/vm/rtype"
)

// scalarKind is the representation of a scalar in memory and in registers.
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

// scalar is one component of a value. offset is its position in memory, in bytes from the start of
// the value. regs is its position in registers, relative to the first registers of the value.
type scalar struct {
	kind   scalarKind
	offset int32
	regs   regs
}

// regs counts registers of both kinds. Depending on its use it is a position, namely the first
// pointer register and the first number register of a value, or the size of a value.
type regs struct{ ptr, num int32 }

func (l regs) plus(m regs) regs { return regs{l.ptr + m.ptr, l.num + m.num} }

func (l regs) atLeast(m regs) regs { return regs{max(l.ptr, m.ptr), max(l.num, m.num)} }

// maxValueRegisters is the greatest number of registers that one value can occupy. Larger values
// are boxed: a pointer register holds the address of a copy in memory that nobody changes.
const maxValueRegisters = 8

// maxRegisterArray is the greatest length of an array that is not boxed. Its elements must be
// numbers with 64 bits.
const maxRegisterArray = 4

// shape describes how registers hold the values of a type.
type shape struct {
	scalars     []scalar
	size        regs // number of registers
	boxed       bool
	hasArray    bool // the registers contain the elements of an array
	runtimeType rtype.Type
}

// appendField appends the scalars of a component that begins off bytes into the value. It returns
// the registers of the component.
func (s *shape) appendField(x *shape, off int32) regs {
	at := s.size
	for _, p := range x.scalars {
		s.scalars = append(s.scalars, scalar{p.kind, p.offset + off, at.plus(p.regs)})
	}
	s.size = s.size.plus(x.size)
	s.hasArray = s.hasArray || x.hasArray
	return at
}

// isWords reports whether a value consists of numbers with 64 bits, without padding between them.
// Its registers then look like its memory. An inner struct that ends with an empty field has
// padding.
func (s *shape) isWords() bool {
	for _, x := range s.scalars {
		if x.kind != scalar64 || x.offset != x.regs.num*8 {
			return false
		}
	}
	return len(s.scalars) > 0
}

func boxedShape(t rtype.Type) *shape { return &shape{boxed: true, size: regs{1, 0}, runtimeType: t} }

func scalarShape(k scalarKind) *shape {
	p, n := k.registers()
	return &shape{scalars: []scalar{{kind: k}}, size: regs{p, n}}
}

// load copies a value from memory to registers. pregs and nregs are the addresses of its first
// pointer register and its first number register.
func (s *shape) load(pregs, nregs, mem rtype.Pointer) {
	if s.boxed {
		box := rtype.New(s.runtimeType)
		rtype.Move(s.runtimeType, box, mem)
		*rtype.At[rtype.Pointer](pregs, 0) = box
		return
	}
	for i := range s.scalars {
		x := &s.scalars[i]
		n := rtype.At[uint64](nregs, x.regs.num*8)
		switch x.kind {
		case scalarI8:
			*n = uint64(*rtype.At[int8](mem, x.offset))
		case scalarI16:
			*n = uint64(*rtype.At[int16](mem, x.offset))
		case scalarI32:
			*n = uint64(*rtype.At[int32](mem, x.offset))
		case scalar64:
			*n = *rtype.At[uint64](mem, x.offset)
		case scalarU8:
			*n = uint64(*rtype.At[uint8](mem, x.offset))
		case scalarU16:
			*n = uint64(*rtype.At[uint16](mem, x.offset))
		case scalarU32, scalarF32:
			*n = uint64(*rtype.At[uint32](mem, x.offset))
		case scalarPtr:
			*rtype.At[rtype.Pointer](pregs, x.regs.ptr*8) = *rtype.At[rtype.Pointer](mem, x.offset)
		case scalarStr:
			v := *rtype.At[string](mem, x.offset)
			*rtype.At[rtype.Pointer](pregs, x.regs.ptr*8), *n = rtype.StringData(v), uint64(len(v))
		case scalarSlice:
			h := rtype.At[sliceHeader](mem, x.offset)
			*rtype.At[rtype.Pointer](pregs, x.regs.ptr*8), *n, *rtype.At[uint64](nregs, x.regs.num*8+8) = h.data, h.len, h.cap
		case scalarIface:
			w := rtype.At[[2]rtype.Pointer](mem, x.offset)
			*rtype.At[[2]rtype.Pointer](pregs, x.regs.ptr*8) = *w
		}
	}
}

// sliceHeader is the layout of a slice in memory.
type sliceHeader struct {
	data     rtype.Pointer
	len, cap uint64
}

// store copies a value from registers to memory.
func (s *shape) store(mem, pregs, nregs rtype.Pointer) {
	if s.boxed {
		rtype.Move(s.runtimeType, mem, *rtype.At[rtype.Pointer](pregs, 0))
		return
	}
	for i := range s.scalars {
		x := &s.scalars[i]
		switch x.kind {
		case scalarI8, scalarU8:
			*rtype.At[uint8](mem, x.offset) = uint8(*rtype.At[uint64](nregs, x.regs.num*8))
		case scalarI16, scalarU16:
			*rtype.At[uint16](mem, x.offset) = uint16(*rtype.At[uint64](nregs, x.regs.num*8))
		case scalarI32, scalarU32, scalarF32:
			*rtype.At[uint32](mem, x.offset) = uint32(*rtype.At[uint64](nregs, x.regs.num*8))
		case scalar64:
			*rtype.At[uint64](mem, x.offset) = *rtype.At[uint64](nregs, x.regs.num*8)
		case scalarPtr:
			*rtype.At[rtype.Pointer](mem, x.offset) = *rtype.At[rtype.Pointer](pregs, x.regs.ptr*8)
		case scalarStr:
			*rtype.At[string](mem, x.offset) = rtype.String(*rtype.At[rtype.Pointer](pregs, x.regs.ptr*8), *rtype.At[uint64](nregs, x.regs.num*8))
		case scalarSlice:
			*rtype.At[sliceHeader](mem, x.offset) = sliceHeader{*rtype.At[rtype.Pointer](pregs, x.regs.ptr*8), *rtype.At[uint64](nregs, x.regs.num*8), *rtype.At[uint64](nregs, x.regs.num*8+8)}
		case scalarIface:
			*rtype.At[[2]rtype.Pointer](mem, x.offset) = *rtype.At[[2]rtype.Pointer](pregs, x.regs.ptr*8)
		}
	}
}

// zero sets registers to the zero value.
func (s *shape) zero(pregs, nregs rtype.Pointer) {
	if s.boxed {
		*rtype.At[rtype.Pointer](pregs, 0) = rtype.New(s.runtimeType)
		return
	}
	for i := range s.size.ptr {
		*rtype.At[rtype.Pointer](pregs, i*8) = nil
	}
	for i := range s.size.num {
		*rtype.At[uint64](nregs, i*8) = 0
	}
}
