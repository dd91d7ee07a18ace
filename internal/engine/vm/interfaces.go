package vm

import (
	"go/types"
	"reflect"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// This file compiles conversions to and from interfaces. An interface value is a type word and a
// data word, in two pointer registers. The type word is an itab if the interface type has methods,
// and otherwise the dynamic type. The data word is the value itself if that is a single pointer
// (rtype.IsDirectIface), and otherwise its address. A boxed value, such as a large struct, is in
// memory already: its register holds the address of a copy that nobody changes.

// compileMakeInterface emits the conversion of a value to an interface type.
func (f *funcCompiler) compileMakeInterface(dst regs, value ssa.Value, to *vmType) {
	from := f.typeOf(value.Type())
	typeWord, ok := to.itabFor(from.runtimeType)
	if !ok {
		f.fail("%s does not implement %s", from.goType, to.goType)
	}
	typeReg, dataReg := dst.ptr, dst.ptr+1
	if constant, ok := value.(*ssa.Const); ok {
		f.emitPtr(typeReg, typeWord)
		f.emitPtr(dataReg, f.boxedConst(constant, from))
		return
	}
	src := f.operand(value)
	switch isDirect := rtype.IsDirectIface(from.runtimeType); {
	case isDirect && from.boxed: // such as an array of one pointer
		f.emit(instr{op: opLoadPtr, a: dataReg * regSize, b: src.ptr * regSize})
	case isDirect || from.boxed: // the interface can share a box, because nobody changes it
		f.emit(instr{op: opMoveP, a: dataReg * regSize, b: src.ptr * regSize})
	default:
		f.emit(instr{op: opNew, a: dataReg * regSize, b: f.typeIndex(from)})
		if len(from.scalars) > 0 { // the value is not empty
			f.emitStore(dataReg, 0, src, from)
		}
	}
	f.emitPtr(typeReg, typeWord)
}

// boxedConst returns the data word of an interface value that contains a constant.
func (f *funcCompiler) boxedConst(constant *ssa.Const, typ *vmType) rtype.Pointer {
	// Such a value is a single pointer, and as a constant it is nil.
	if rtype.IsDirectIface(typ.runtimeType) {
		return nil
	}
	box := rtype.New(typ.runtimeType)
	if constant.Value == nil || typ.boxed { // the zero value
		return box
	}
	basic := constant.Type().Underlying().(*types.Basic)
	content := rtype.Value(typ.runtimeType, box)
	switch {
	case basic.Info()&types.IsString != 0:
		content.SetString(constString(constant))
	case basic.Info()&types.IsComplex != 0:
		content.SetComplex(constant.Complex128())
	default:
		bits, _ := f.constBits(constant)
		typ.store(box, nil /* ptrRegs */, rtype.PointerTo(&bits)) // bits serves as the only register
	}
	return box
}

// changesItab reports whether a conversion leads from one interface type to another with the same
// methods, and so needs code. Each type has itabs of its own, and the runtime compares them by
// their addresses in map keys, arrays and structs.
func changesItab(conversion *ssa.ChangeType) bool {
	iface, ok := conversion.Type().Underlying().(*types.Interface)
	return ok && iface.NumMethods() > 0
}

// compileChangeInterface emits a conversion between interface types that cannot fail.
func (f *funcCompiler) compileChangeInterface(dst, src regs, from, to *vmType) {
	if from.hasMethods() && !to.hasMethods() {
		f.emit(instr{op: opItabType, a: dst.ptr * regSize, b: src.ptr * regSize})
		f.emit(instr{op: opMoveP, a: (dst.ptr + 1) * regSize, b: (src.ptr + 1) * regSize})
		return
	}
	if from.runtimeType == to.runtimeType || !to.hasMethods() {
		f.emitMove(dst, src, regs{ptr: 2})
		return
	}
	// The new itab depends on the dynamic type, so a closure finds it at run time.
	hasItab := from.hasMethods()
	f.emitGoFunc(func(_ *thread, ptrRegs, _ rtype.Pointer) {
		words := *rtype.At[[2]rtype.Pointer](ptrRegs, src.ptr*regSize)
		if typeWord := words[0]; typeWord != nil {
			dynType := dynamicType(typeWord, hasItab)
			itab, implements := to.itabFor(dynType)
			if !implements {
				// Package ssa also converts an operand of == to the type of the other. A comparison
				// reads only the dynamic type, in an itab's second word, so a fake itab will do.
				itab = rtype.PointerTo(&[2]rtype.Pointer{1: dynType})
			}
			words[0] = itab
		}
		*rtype.At[[2]rtype.Pointer](ptrRegs, dst.ptr*regSize) = words
	})
}

func dynamicType(typeWord rtype.Pointer, hasItab bool) rtype.Type {
	if hasItab {
		return rtype.ItabType(typeWord)
	}
	return typeWord
}

func (f *funcCompiler) compileTypeAssert(assertion *ssa.TypeAssert) {
	from, to := f.typeOf(assertion.X.Type()), f.typeOf(assertion.AssertedType)
	dst, src := f.resultOf(assertion), f.operand(assertion.X)
	if _, ok := assertion.AssertedType.Underlying().(*types.Interface); ok {
		f.compileAssertInterface(dst, src, from, to, assertion.CommaOk)
		return
	}
	okReg := f.temporary(regs{num: 1}).num
	if assertion.CommaOk {
		okReg = dst.num + to.size.num // follows the registers of the value
	}
	test := instr{op: opIsType, a: okReg * regSize, b: src.ptr * regSize, d: f.typeIndex(to)}
	if from.hasMethods() {
		test.x = 1 // the type word is an itab
	}
	f.emit(test)
	jumpToMismatch := f.emit(instr{op: opIfNot, b: okReg * regSize})
	f.emitUnbox(dst, src.ptr+1, to)
	jumpToEnd := f.emit(instr{op: opJump})
	f.setJumpTarget(jumpToMismatch)
	if assertion.CommaOk {
		f.emitZero(dst, to.shape)
	} else {
		written := f.typeOf(writtenOperand(assertion).Type())
		f.emitGoFunc(func(_ *thread, ptrRegs, _ rtype.Pointer) {
			typeWord := *rtype.At[rtype.Pointer](ptrRegs, src.ptr*regSize)
			panicAssertion(dynamicType(typeWord, from.hasMethods()), written, to)
		})
	}
	f.setJumpTarget(jumpToEnd)
}

// writtenOperand returns the operand that an assertion has in the source. If type arguments make
// the assertion impossible, package ssa first converts the operand to the empty interface. It uses
// the one instance that NewInterfaceType returns, which differs from any and from an interface{} in
// the source.
func writtenOperand(assertion *ssa.TypeAssert) ssa.Value {
	conversion, ok := assertion.X.(*ssa.ChangeInterface)
	if ok && conversion.Type() == types.NewInterfaceType(nil, nil) {
		return conversion.X
	}
	return assertion.X
}

// emitUnbox emits the load of the value in an interface. dataReg is the number of the register with
// its data word.
func (f *funcCompiler) emitUnbox(dst regs, dataReg int32, typ *vmType) {
	switch isDirect := rtype.IsDirectIface(typ.runtimeType); {
	case isDirect && typ.boxed:
		f.emit(instr{op: opNew, a: dst.ptr * regSize, b: f.typeIndex(typ)})
		f.emit(instr{op: opStorePtr, a: dst.ptr * regSize, b: dataReg * regSize})
	case isDirect || typ.boxed:
		f.emit(instr{op: opMoveP, a: dst.ptr * regSize, b: dataReg * regSize})
	case len(typ.scalars) > 0:
		f.emitLoad(dst, dataReg, 0, typ)
	}
}

func (f *funcCompiler) compileAssertInterface(dst, src regs, from, to *vmType, commaOk bool) {
	hasItab := from.hasMethods()
	f.emitGoFunc(func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
		words := *rtype.At[[2]rtype.Pointer](ptrRegs, src.ptr*regSize)
		ok := false
		dynType := dynamicType(words[0], hasItab)
		if dynType != nil {
			words[0], ok = to.itabFor(dynType)
		}
		if !ok {
			if !commaOk {
				panicAssertion(dynType, from, to)
			}
			words = [2]rtype.Pointer{}
		}
		*rtype.At[[2]rtype.Pointer](ptrRegs, dst.ptr*regSize) = words
		if commaOk {
			setBool(numRegs, dst.num*regSize, ok)
		}
	})
}

// panicAssertion panics like the Go runtime for a failed type assertion.
func panicAssertion(dynType rtype.Type, from, to *vmType) {
	staticType := from.runtimeType
	missing := ""
	if to.reflectType.Kind() == reflect.Interface {
		staticType = nil // the runtime's message does not name it in this case
		if dynType != nil {
			missing = missingMethod(dynType, to)
		}
	}
	panic(rtype.AssertionError(staticType, dynType, to.runtimeType, missing))
}

func missingMethod(dynType rtype.Type, iface *vmType) string {
	concrete := rtype.Reflect(dynType)
	for i := range iface.reflectType.NumMethod() {
		wanted := iface.reflectType.Method(i)
		if actual, ok := concrete.MethodByName(wanted.Name); !ok || !sameMethod(actual.Type.String(), wanted.Type.String()) {
			return wanted.Name
		}
	}
	return ""
}

// sameMethod guesses whether a method has the type that an interface demands. It gets the text of
// the method's type, with the receiver, and that of the interface's method, without one. It
// compares only their lengths, because the answer affects nothing but the text of a panic.
func sameMethod(withReceiver, withoutReceiver string) bool {
	return len(withReceiver) >= len(withoutReceiver)
}
