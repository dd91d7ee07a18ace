package vm

import (
	"go/types"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// This file compiles make, slice expressions, append and copy. A slice has its data in a pointer
// register, and its length and capacity in two number registers.

func (f *funcCompiler) compileMakeSlice(x *ssa.MakeSlice) {
	elem := f.typeOf(x.Type().Underlying().(*types.Slice).Elem())
	dst, n, c := f.resultOf(x), f.operand(x.Len).num*8, f.operand(x.Cap).num*8
	size := uint64(max(sizes.Sizeof(elem.goType), 1))
	f.emitGoFunc(func(t *thread, pregs, nregs rtype.Pointer) {
		l, k := *rtype.At[int64](nregs, n), *rtype.At[int64](nregs, c)
		most := uint64(t.machine.limits.Memory) / size
		if l < 0 || uint64(l) > most {
			_ = make([]byte, minusOne) // panics: len out of range
		}
		if k < l || uint64(k) > most {
			_ = make([]byte, 0, minusOne) // panics: cap out of range
		}
		*rtype.At[rtype.Pointer](pregs, dst.ptr*8) = rtype.NewArray(elem.runtimeType, int(k))
		*rtype.At[[2]uint64](nregs, dst.num*8) = [2]uint64{uint64(l), uint64(k)}
	})
}

// minusOne is an invalid size that the Go compiler does not see. A call of make with it raises the
// Go runtime's own panic for a size that is out of range.
var minusOne = -1

func (f *funcCompiler) compileSlice(x *ssa.Slice) {
	dst, v := f.resultOf(x), f.operand(x.X)
	bound := func(v ssa.Value) int32 {
		if v == nil {
			return -1 // the bound is left out
		}
		return f.operand(v).num * 8
	}
	lo, hi, mx := bound(x.Low), bound(x.High), bound(x.Max)
	signs := signedBounds{isSigned(x.Low), isSigned(x.High), isSigned(x.Max)}
	kind, elem := sliceOfSlice, 1
	length := uint64(0)
	switch u := x.X.Type().Underlying().(type) {
	case *types.Slice:
		elem = int(sizes.Sizeof(u.Elem()))
	case *types.Pointer:
		a := u.Elem().Underlying().(*types.Array)
		kind, elem, length = sliceOfArray, int(sizes.Sizeof(a.Elem())), uint64(a.Len())
	default:
		kind = sliceOfString
	}
	// Package ssa turns make with a constant capacity into a new array and a slice of it.
	if a, ok := x.X.(*ssa.Alloc); ok && a.Comment == "makeslice" {
		kind = sliceOfMake
	}
	f.emitGoFunc(func(_ *thread, pregs, nregs rtype.Pointer) {
		p := *rtype.At[rtype.Pointer](pregs, v.ptr*8)
		var n, c uint64
		switch kind {
		case sliceOfArray, sliceOfMake:
			if p == nil {
				panicNilDereference()
			}
			n, c = length, length
		case sliceOfString:
			n = *rtype.At[uint64](nregs, v.num*8)
			c = n
		default:
			n, c = *rtype.At[uint64](nregs, v.num*8), *rtype.At[uint64](nregs, v.num*8+8)
		}
		l, h, m := uint64(0), n, c
		if lo >= 0 {
			l = *rtype.At[uint64](nregs, lo)
		}
		if hi >= 0 {
			h = *rtype.At[uint64](nregs, hi)
		}
		if mx >= 0 {
			m = *rtype.At[uint64](nregs, mx)
		}
		if l > h || h > m || m > c {
			panicSliceBounds(kind, signs, c, l, h, m, mx >= 0)
		}
		if l < c { // otherwise the pointer would point past the end of the array
			p = rtype.Add(p, int(l)*elem)
		}
		*rtype.At[rtype.Pointer](pregs, dst.ptr*8) = p
		if kind == sliceOfString {
			*rtype.At[uint64](nregs, dst.num*8) = h - l
			return
		}
		*rtype.At[[2]uint64](nregs, dst.num*8) = [2]uint64{h - l, m - l}
	})
}

const (
	sliceOfSlice = iota
	sliceOfArray
	sliceOfString
	sliceOfMake // make with a constant capacity
)

// signedBounds reports which bounds of a slice expression have signed types.
type signedBounds struct{ lo, hi, max bool }

func isSigned(v ssa.Value) bool {
	if v == nil {
		return true
	}
	return isSignedType(v.Type())
}

func isSignedType(t types.Type) bool {
	b, ok := t.Underlying().(*types.Basic)
	return ok && b.Info()&types.IsUnsigned == 0
}

// panicSliceBounds panics like the Go runtime for the invalid slice expression s[l:h:m], where s
// has the capacity c. The parameter three reports whether the expression has the third index.
func panicSliceBounds(kind int, sign signedBounds, c, l, h, m uint64, three bool) {
	ofArray := kind != sliceOfSlice
	pick := func(len, cap uint8) uint8 {
		if ofArray {
			return len
		}
		return cap
	}
	switch {
	case kind == sliceOfMake && int64(h) < 0:
		_ = make([]byte, minusOne)
	case kind == sliceOfMake:
		_ = make([]byte, 0, minusOne)
	case three && m > c:
		panic(rtype.BoundsError(m, sign.max, int(c), pick(rtype.BoundsSlice3Alen, rtype.BoundsSlice3Acap)))
	case three && h > m:
		panic(rtype.BoundsError(h, sign.hi, int(m), rtype.BoundsSlice3B))
	case three:
		panic(rtype.BoundsError(l, sign.lo, int(h), rtype.BoundsSlice3C))
	case h > c:
		panic(rtype.BoundsError(h, sign.hi, int(c), pick(rtype.BoundsSliceAlen, rtype.BoundsSliceAcap)))
	}
	panic(rtype.BoundsError(l, sign.lo, int(h), rtype.BoundsSliceB))
}

func (f *funcCompiler) compileSliceToArrayPointer(dst regs, x ssa.Value, n int64) {
	v := f.operand(x)
	f.emitGoFunc(func(_ *thread, pregs, nregs rtype.Pointer) {
		checkArrayLength(*rtype.At[uint64](nregs, v.num*8), n)
		*rtype.At[rtype.Pointer](pregs, dst.ptr*8) = *rtype.At[rtype.Pointer](pregs, v.ptr*8)
	})
}

func checkArrayLength(have uint64, want int64) {
	if have < uint64(want) {
		panic(rtype.BoundsError(uint64(want), true, int(have), rtype.BoundsConvert))
	}
}

func (f *funcCompiler) compileSliceToArray(dst regs, x ssa.Value, to *vmType, n int64) {
	v := f.operand(x)
	f.emitGoFunc(func(_ *thread, pregs, nregs rtype.Pointer) {
		checkArrayLength(*rtype.At[uint64](nregs, v.num*8), n)
		data := *rtype.At[rtype.Pointer](pregs, v.ptr*8)
		to.load(rtype.Add(pregs, int(dst.ptr)*8), rtype.Add(nregs, int(dst.num)*8), data)
	})
}

// compileAppend emits append(x, y...), where y is a slice or a string.
func (f *funcCompiler) compileAppend(dst regs, x, y ssa.Value) {
	elem := f.typeOf(x.Type().Underlying().(*types.Slice).Elem())
	// The source is append(x, v), with exactly one value.
	if v, _ := singleAppend(&ssa.CallCommon{Args: []ssa.Value{x, y}}); v != nil {
		a, e := f.operand(x), f.operand(v)
		if o, ok := appendOps[onlyScalarKind(elem)]; ok && fitsOperandX(f.typeIndex(elem)) {
			i := instr{op: o, x: uint16(f.typeIndex(elem)), a: dst.ptr * 8, b: a.ptr * 8, c: a.num * 8, d: e.num * 8, e: dst.num * 8}
			if o == opAppendPtr {
				i.d = e.ptr * 8
			}
			f.emit(i)
			return
		}
		f.compileAppendOne(dst, a, e, elem)
		return
	}
	a, b := f.operand(x), f.operand(y)
	size := int(sizes.Sizeof(elem.goType))
	ty := elem.runtimeType
	f.emitGoFunc(func(t *thread, pregs, nregs rtype.Pointer) {
		p, w := *rtype.At[rtype.Pointer](pregs, a.ptr*8), *rtype.At[[2]uint64](nregs, a.num*8)
		q, k := *rtype.At[rtype.Pointer](pregs, b.ptr*8), *rtype.At[uint64](nregs, b.num*8)
		n, c := w[0], w[1]
		if k > 0 {
			if n+k > c {
				if size > 0 && n+k > uint64(t.machine.limits.Memory)/uint64(size) {
					panic(&ResourceError{What: "size of a slice in bytes", Limit: t.machine.limits.Memory})
				}
				var cc int
				p, cc = rtype.Grow(ty, p, int(n), int(c), int(k))
				c = uint64(cc)
			}
			if size > 0 {
				rtype.CopySlice(ty, rtype.Add(p, int(n)*size), int(k), q, int(k))
			}
			n += k
		}
		*rtype.At[rtype.Pointer](pregs, dst.ptr*8) = p
		*rtype.At[[2]uint64](nregs, dst.num*8) = [2]uint64{n, c}
	})
}

var appendOps = map[scalarKind]op{scalarI8: opAppend8, scalarU8: opAppend8, scalar64: opAppend64, scalarPtr: opAppendPtr}

// onlyScalarKind returns the kind of the only scalar of a type. If the type has several scalars or
// none, it returns scalarIface, for which there are no special operations.
func onlyScalarKind(t *vmType) scalarKind {
	if t.boxed || len(t.scalars) != 1 || sizes.Sizeof(t.goType) != scalarSize[t.scalars[0].kind] {
		return scalarIface
	}
	return t.scalars[0].kind
}

// growAndAppend executes an append instruction for a slice without free capacity.
func (t *thread) growAndAppend(c *funcCode, i *instr, pregs, nregs rtype.Pointer) {
	elem := c.types[i.x]
	n := *rtype.At[uint64](nregs, i.c)
	if n >= uint64(t.machine.limits.Memory)/uint64(scalarSize[elem.scalars[0].kind]) {
		panic(&ResourceError{What: "size of a slice in bytes", Limit: t.machine.limits.Memory})
	}
	p, capacity := rtype.Grow(elem.runtimeType, *rtype.At[rtype.Pointer](pregs, i.b), int(n), int(n), 1)
	at := rtype.Add(p, int(n)*int(scalarSize[elem.scalars[0].kind]))
	// Operand d is added only to the registers of its own kind. In the other kind, the sum could
	// point past the end.
	if i.op == opAppendPtr {
		elem.store(at, rtype.Add(pregs, int(i.d)), nregs)
	} else {
		elem.store(at, pregs, rtype.Add(nregs, int(i.d)))
	}
	*rtype.At[rtype.Pointer](pregs, i.a) = p
	*rtype.At[[2]uint64](nregs, i.e) = [2]uint64{n + 1, uint64(capacity)}
}

// compileAppendOne emits append(x, v).
func (f *funcCompiler) compileAppendOne(dst, a, v regs, elem *vmType) {
	size := int(sizes.Sizeof(elem.goType))
	f.emitGoFunc(func(t *thread, pregs, nregs rtype.Pointer) {
		p, w := *rtype.At[rtype.Pointer](pregs, a.ptr*8), *rtype.At[[2]uint64](nregs, a.num*8)
		n, c := w[0], w[1]
		if n == c {
			if size > 0 && n >= uint64(t.machine.limits.Memory)/uint64(size) {
				panic(&ResourceError{What: "size of a slice in bytes", Limit: t.machine.limits.Memory})
			}
			var cc int
			p, cc = rtype.Grow(elem.runtimeType, p, int(n), int(c), 1)
			c = uint64(cc)
		}
		if size > 0 {
			elem.store(rtype.Add(p, int(n)*size), rtype.Add(pregs, int(v.ptr)*8), rtype.Add(nregs, int(v.num)*8))
		}
		*rtype.At[rtype.Pointer](pregs, dst.ptr*8) = p
		*rtype.At[[2]uint64](nregs, dst.num*8) = [2]uint64{n + 1, c}
	})
}

func (f *funcCompiler) compileCopy(dst regs, x, y ssa.Value) {
	elem := f.typeOf(x.Type().Underlying().(*types.Slice).Elem())
	a, b := f.operand(x), f.operand(y)
	f.emitGoFunc(func(_ *thread, pregs, nregs rtype.Pointer) {
		n := rtype.CopySlice(elem.runtimeType, *rtype.At[rtype.Pointer](pregs, a.ptr*8), int(*rtype.At[uint64](nregs, a.num*8)), *rtype.At[rtype.Pointer](pregs, b.ptr*8), int(*rtype.At[uint64](nregs, b.num*8)))
		*rtype.At[uint64](nregs, dst.num*8) = uint64(n)
	})
}
