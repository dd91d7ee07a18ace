package vm

import (
	"go/types"
	"reflect"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// This file compiles conversions to and from interfaces. An interface value is a type word and a
// data word, in two pointer registers. The type word is an itab if the interface type has methods
// (tab in the code), and otherwise the dynamic type. The data word is the value itself if that is a
// single pointer (rtype.IsDirectIface), and otherwise its address.

// compileMakeInterface emits the conversion of a value to an interface type.
func (f *funcCompiler) compileMakeInterface(dst regs, x ssa.Value, to *vmType) {
	t := f.typeOf(x.Type())
	tab, ok := to.itabFor(t.runtimeType)
	if !ok {
		f.fail("%s does not implement %s", t.goType, to.goType)
	}
	if c, ok := x.(*ssa.Const); ok {
		f.emitPtr(dst.ptr, tab)
		f.emitPtr(dst.ptr+1, f.boxedConst(c, t))
		return
	}
	v := f.operand(x)
	switch {
	case rtype.IsDirectIface(t.runtimeType) && t.boxed: // such as an array of one pointer
		f.emit(instr{op: opLoadPtr, a: (dst.ptr + 1) * 8, b: v.ptr * 8})
	case rtype.IsDirectIface(t.runtimeType):
		f.emit(instr{op: opMoveP, a: (dst.ptr + 1) * 8, b: v.ptr * 8})
	case t.boxed:
		f.emit(instr{op: opMoveP, a: (dst.ptr + 1) * 8, b: v.ptr * 8}) // the interface can share the box, because nobody changes it
	default:
		f.emit(instr{op: opNew, a: (dst.ptr + 1) * 8, b: f.typeIndex(t)})
		if len(t.scalars) > 0 {
			f.emitStore(dst.ptr+1, 0, v, t)
		}
	}
	f.emitPtr(dst.ptr, tab)
}

// boxedConst returns the data word of an interface value that contains a constant.
func (f *funcCompiler) boxedConst(c *ssa.Const, t *vmType) rtype.Pointer {
	// Such a value is a single pointer, and as a constant it is nil.
	if rtype.IsDirectIface(t.runtimeType) {
		return nil
	}
	box := rtype.New(t.runtimeType)
	if c.Value == nil || t.boxed {
		return box
	}
	b := c.Type().Underlying().(*types.Basic)
	v := rtype.Value(t.runtimeType, box)
	switch {
	case b.Info()&types.IsString != 0:
		v.SetString(constString(c))
	case b.Info()&types.IsComplex != 0:
		v.SetComplex(c.Complex128())
	default:
		n, _ := f.constBits(c)
		t.store(box, nil, rtype.PointerTo(&n))
	}
	return box
}

// changesItab reports whether x converts between two interface types with the same methods. Each
// type has itabs of its own, and the runtime compares them by their addresses in map keys, arrays
// and structs.
func changesItab(x *ssa.ChangeType) bool {
	i, ok := x.Type().Underlying().(*types.Interface)
	return ok && i.NumMethods() > 0
}

// compileChangeInterface emits a conversion between interface types that cannot fail.
func (f *funcCompiler) compileChangeInterface(dst, v regs, from, to *vmType) {
	if from.hasMethods() && !to.hasMethods() {
		f.emit(instr{op: opItabType, a: dst.ptr * 8, b: v.ptr * 8})
		f.emit(instr{op: opMoveP, a: (dst.ptr + 1) * 8, b: (v.ptr + 1) * 8})
		return
	}
	if from.runtimeType == to.runtimeType || !to.hasMethods() {
		f.emitMove(dst, v, regs{2, 0})
		return
	}
	tab := from.hasMethods()
	f.emitGoFunc(func(_ *thread, pregs, _ rtype.Pointer) {
		w := *rtype.At[[2]rtype.Pointer](pregs, v.ptr*8)
		if w[0] != nil {
			ty := w[0]
			if tab {
				ty = rtype.ItabType(ty)
			}
			var implements bool
			w[0], implements = to.itabFor(ty)
			if !implements {
				// Package ssa also converts an operand of == to the type of the other. A comparison
				// reads only the type in an itab, so a fake itab with just that type will do.
				w[0] = rtype.PointerTo(&[2]rtype.Pointer{1: ty})
			}
		}
		*rtype.At[[2]rtype.Pointer](pregs, dst.ptr*8) = w
	})
}

func (f *funcCompiler) compileTypeAssert(x *ssa.TypeAssert) {
	from, to := f.typeOf(x.X.Type()), f.typeOf(x.AssertedType)
	dst, v := f.resultOf(x), f.operand(x.X)
	if _, ok := x.AssertedType.Underlying().(*types.Interface); ok {
		f.compileAssertInterface(dst, v, from, to, x.CommaOk)
		return
	}
	ok := f.temporary(regs{0, 1}).num
	if x.CommaOk {
		ok = dst.num + to.size.num
	}
	i := instr{op: opIsType, a: ok * 8, b: v.ptr * 8, d: f.typeIndex(to)}
	if from.hasMethods() {
		i.x = 1 // the type word is an itab
	}
	f.emit(i)
	no := f.emit(instr{op: opIfNot, b: ok * 8})
	f.emitUnbox(dst, v.ptr+1, to)
	end := f.emit(instr{op: opJump})
	f.setLabel(no)
	if x.CommaOk {
		f.emitZero(dst, to.shape)
	} else {
		f.emitGoFunc(func(_ *thread, pregs, _ rtype.Pointer) { panicAssertion(pregs, v.ptr, from, to) })
	}
	f.setLabel(end)
}

// emitUnbox emits the load of the value in an interface. data is the number of the register with
// its data word.
func (f *funcCompiler) emitUnbox(dst regs, data int32, t *vmType) {
	switch {
	case rtype.IsDirectIface(t.runtimeType) && t.boxed:
		f.emit(instr{op: opNew, a: dst.ptr * 8, b: f.typeIndex(t)})
		f.emit(instr{op: opStorePtr, a: dst.ptr * 8, b: data * 8})
	case rtype.IsDirectIface(t.runtimeType):
		f.emit(instr{op: opMoveP, a: dst.ptr * 8, b: data * 8})
	case t.boxed:
		f.emit(instr{op: opMoveP, a: dst.ptr * 8, b: data * 8})
	case len(t.scalars) > 0:
		f.emitLoad(dst, data, 0, t)
	}
}

func (f *funcCompiler) compileAssertInterface(dst, v regs, from, to *vmType, commaOk bool) {
	tab := from.hasMethods()
	f.emitGoFunc(func(_ *thread, pregs, nregs rtype.Pointer) {
		w := *rtype.At[[2]rtype.Pointer](pregs, v.ptr*8)
		ty := w[0]
		if tab {
			ty = rtype.ItabType(ty)
		}
		ok := ty != nil
		if ok {
			w[0], ok = to.itabFor(ty)
		}
		if !ok {
			if !commaOk {
				panicAssertion(pregs, v.ptr, from, to)
			}
			w = [2]rtype.Pointer{}
		}
		*rtype.At[[2]rtype.Pointer](pregs, dst.ptr*8) = w
		if commaOk {
			setBool(nregs, dst.num*8, ok)
		}
	})
}

// panicAssertion panics like the Go runtime for a failed type assertion.
func panicAssertion(pregs rtype.Pointer, at int32, from, to *vmType) {
	ty := rtype.At[[2]rtype.Pointer](pregs, at*8)[0]
	if from.hasMethods() {
		ty = rtype.ItabType(ty)
	}
	iface, missing := from.runtimeType, ""
	if to.reflectType.Kind() == reflect.Interface {
		iface = nil
		if ty != nil {
			missing = missingMethod(ty, to)
		}
	}
	panic(rtype.AssertionError(iface, ty, to.runtimeType, missing))
}

func missingMethod(ty rtype.Type, to *vmType) string {
	have := rtype.Reflect(ty)
	for i := range to.reflectType.NumMethod() {
		m := to.reflectType.Method(i)
		if x, ok := have.MethodByName(m.Name); !ok || !sameMethod(x.Type.String(), m.Type.String()) {
			return m.Name
		}
	}
	return ""
}

// sameMethod guesses whether a method has the type that an interface demands. It gets the type of
// the method expression, with the receiver, and the type of the interface's method, without one.
// The answer only affects the text of a panic.
func sameMethod(with, without string) bool {
	return len(with) >= len(without) // both have the same name; a rough comparison of the types is enough
}
