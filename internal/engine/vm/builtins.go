package vm

import (
	"fmt"
	"go/types"
	"math"
	"strconv"
	"strings"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// This file compiles calls of builtin functions, including those of package unsafe. f.operand
// returns the registers that hold an ssa value, and dst has those for the result. A closure that is
// passed to emitGoFunc runs when the program gets there, with the addresses of the registers.

// builtinName returns the name of the called function if it is a builtin, and otherwise "".
func builtinName(call *ssa.CallCommon) string {
	if builtin, ok := call.Value.(*ssa.Builtin); ok {
		return builtin.Name()
	}
	return ""
}

// compileBuiltinCall is compileCall for a builtin function.
func (f *funcCompiler) compileBuiltinCall(builtin *ssa.Builtin, call *ssa.CallCommon, dst regs, mode callMode, deferStack ssa.Value) {
	if mode == callPlain {
		f.compileBuiltin(builtin.Name(), call, dst)
		return
	}
	// A defer or go statement needs a real function, which gets a copy of the arguments.
	argSize := f.emitArguments(call)
	f.code.callSize = f.code.callSize.atLeast(argSize)
	f.compileDeferOrGo(mode, deferStack, argSize, fixedTarget(f.builtinCode(builtin, call)))
}

// builtinCode returns a function without results that calls a builtin function.
func (f *funcCompiler) builtinCode(builtin *ssa.Builtin, call *ssa.CallCommon) *funcCode {
	if builtin.Name() == "recover" { // must not have a frame, because it acts for the function that defers it
		code := &funcCode{machine: f.machine, native: func(t *thread, _, _ rtype.Pointer) { t.recoverValue() }}
		code.ready.Store(true)
		return code
	}
	code := &funcCode{machine: f.machine, fn: f.fn, name: builtin.Name(), recoverIndex: -1}
	// The size of the frame must be known before the code is emitted. So the loop guesses it, and
	// starts again if the code needs more.
	frameSize := regs{ptr: 16, num: 16}
	plan := newPlan(f.fn, f.mode)
	for {
		inner := newFuncCompiler(code, frameSize, plan)
		inner.block = f.fn.Blocks[0]
		for _, arg := range call.Args { // the arguments become the parameters
			inner.valueRegs[arg] = inner.newRegisters(f.shapeOf(arg).size)
		}
		code.paramSize = inner.nextFree
		unusedResult := inner.newRegisters(inner.sizeOf(call.Signature().Results()))
		inner.compileBuiltin(builtin.Name(), call, unusedResult)
		inner.emit(instr{op: opReturn})
		need := inner.neededFrameSize()
		if need.fitsIn(frameSize) {
			inner.finish()
			// A deep stack would compile code.fn again to get a small frame; see stack.go. But
			// code.fn is the surrounding function, so this code must be its own fallback.
			code.fallback.Store(&fallback{code: code, charge: code.frameSize})
			code.ready.Store(true)
			return code
		}
		frameSize = need
	}
}

func (f *funcCompiler) compileBuiltin(name string, call *ssa.CallCommon, dst regs) {
	args := call.Args
	switch name {
	case "len", "cap":
		f.compileLen(name, args[0], dst)
	case "append":
		f.compileAppend(dst, args[0], args[1])
	case "copy":
		f.compileCopy(dst, args[0], args[1])
	case "delete":
		f.compileDelete(args[0], args[1])
	case "clear":
		f.compileClear(args[0])
	case "close":
		f.compileClose(args[0])
	case "print", "println":
		f.compilePrint(name == "println", args)
	case "min", "max":
		f.compileMinMax(name == "min", args, dst)
	case "real":
		f.emit(instr{op: opMoveN, a: dst.num * regSize, b: f.operand(args[0]).num * regSize})
	case "imag":
		f.emit(instr{op: opMoveN, a: dst.num * regSize, b: f.operand(args[0]).num*regSize + regSize})
	case "complex":
		f.emit(instr{op: opMoveN, a: dst.num * regSize, b: f.operand(args[0]).num * regSize})
		f.emit(instr{op: opMoveN, a: dst.num*regSize + regSize, b: f.operand(args[1]).num * regSize})
	case "panic":
		v := f.operand(args[0])
		f.emitGoFunc(func(_ *thread, ptrRegs, _ rtype.Pointer) { panic(emptyInterfaceAt(ptrRegs, v.ptr)) })
	case "recover":
		f.emitGoFunc(func(t *thread, ptrRegs, _ rtype.Pointer) { setEmptyInterface(ptrRegs, dst.ptr, t.recoverValue()) })
	case "ssa:wrapnilchk": // package ssa puts this into the pointer methods that it generates
		f.compileReceiverCheck(args, dst)
	case "ssa:deferstack": // package ssa asks for the frame's list of deferred calls
		f.emitGoFunc(func(t *thread, ptrRegs, _ rtype.Pointer) {
			*rtype.At[rtype.Pointer](ptrRegs, dst.ptr*regSize) = rtype.PointerTo(t.frames[t.top].deferredCalls())
		})
	case "Sizeof":
		f.emitNum(dst.num, uint64(sizes.Sizeof(args[0].Type())))
	case "Alignof":
		f.emitNum(dst.num, uint64(sizes.Alignof(args[0].Type())))
	case "Offsetof":
		f.compileOffsetof(args[0], dst)
	default:
		f.compileUnsafeBuiltin(name, args, dst)
	}
}

// compileOffsetof emits the offset of a field in its struct. It includes the offsets of embedded
// structs that the selector passes through without a pointer.
func (f *funcCompiler) compileOffsetof(selector ssa.Value, dst regs) {
	switch x := selector.(type) {
	case *ssa.Field:
		f.emitNum(dst.num, uint64(fieldOffsets(x.X.Type().Underlying().(*types.Struct))[x.Field]))
	case *ssa.UnOp:
		field, ok := x.X.(*ssa.FieldAddr)
		if !ok {
			f.fail("the vm engine cannot compute the offset of %s", selector)
		}
		offset := f.fieldOffset(field)
		selected := field
		for { // embedded structs that the selector does not name
			outer, ok := field.X.(*ssa.FieldAddr)
			if !ok || !isImpliedField(f.fn, outer, selected) {
				break
			}
			field = outer
			offset += f.fieldOffset(field)
		}
		f.emitNum(dst.num, uint64(offset))
	default:
		f.fail("the vm engine cannot compute the offset of %s", selector)
	}
}

func (f *funcCompiler) compileLen(name string, arg ssa.Value, dst regs) {
	src := f.operand(arg)
	switch typ := arg.Type().Underlying().(type) {
	case *types.Basic: // a string
		f.emit(instr{op: opMoveN, a: dst.num * regSize, b: src.num * regSize})
	case *types.Slice:
		number := src.num
		if name == "cap" {
			number++ // the capacity follows the length
		}
		f.emit(instr{op: opMoveN, a: dst.num * regSize, b: number * regSize})
	case *types.Map:
		f.emit(instr{op: opLenMap, a: dst.num * regSize, b: src.ptr * regSize})
	case *types.Chan:
		ct := f.chanType(arg.Type())
		isCap := name == "cap"
		f.emitGoFunc(func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
			channel := ct.valueAt(ptrRegs, src.ptr*regSize)
			n := 0
			switch {
			case channel.IsNil(): // the result is 0
			case isCap:
				n = channel.Cap()
			default:
				n = channel.Len()
			}
			*rtype.At[uint64](numRegs, dst.num*regSize) = uint64(n)
		})
	case *types.Array:
		f.emitNum(dst.num, uint64(typ.Len()))
	case *types.Pointer:
		f.emitNum(dst.num, uint64(typ.Elem().Underlying().(*types.Array).Len()))
	default:
		f.fail("the vm engine does not support %s of %s", name, arg.Type())
	}
}

// compilePrint emits the builtin functions print and println, which write to standard error.
func (f *funcCompiler) compilePrint(isPrintln bool, args []ssa.Value) {
	var printed []printedValue
	for _, arg := range args {
		printed = append(printed, printedValue{at: f.operand(arg), size: f.shapeOf(arg).size, typ: arg.Type().Underlying()})
	}
	f.emitGoFunc(func(t *thread, ptrRegs, numRegs rtype.Pointer) {
		var out strings.Builder
		for i, value := range printed {
			if i > 0 && isPrintln {
				out.WriteByte(' ')
			}
			value.print(&out, ptrRegs, numRegs)
		}
		if isPrintln {
			out.WriteByte('\n')
		}
		_, _ = t.machine.options.Stderr.Write([]byte(out.String()))
	})
}

type printedValue struct {
	at, size regs
	typ      types.Type // an underlying type
}

func (v printedValue) print(out *strings.Builder, ptrRegs, numRegs rtype.Pointer) {
	basic, isBasicType := v.typ.(*types.Basic)
	_, isInterface := v.typ.(*types.Interface)
	switch {
	case isBasicType:
		printBasic(out, basic, ptrRegs, numRegs, v.at)
	case isInterface:
		words := rtype.At[[2]rtype.Pointer](ptrRegs, v.at.ptr*regSize)
		fmt.Fprintf(out, "(%#x,%#x)", rtype.Address(words[0]), rtype.Address(words[1]))
	case v.size.num == 2: // the length and the capacity of a slice
		slice := sliceHeaderAt(ptrRegs, numRegs, v.at)
		fmt.Fprintf(out, "[%d/%d]%#x", slice.len, slice.cap, rtype.Address(slice.data))
	default:
		fmt.Fprintf(out, "%#x", rtype.Address(pointerAt(ptrRegs, v.at)))
	}
}

func printBasic(out *strings.Builder, basic *types.Basic, ptrRegs, numRegs rtype.Pointer, at regs) {
	bits := *rtype.At[uint64](numRegs, at.num*regSize)
	switch info := basic.Info(); {
	case info&types.IsBoolean != 0:
		fmt.Fprint(out, bits != 0)
	case info&types.IsString != 0:
		out.WriteString(stringAt(ptrRegs, numRegs, at))
	case info&types.IsUnsigned != 0:
		fmt.Fprint(out, bits)
	case info&types.IsInteger != 0:
		fmt.Fprint(out, int64(bits))
	case basic.Kind() == types.UnsafePointer || basic.Kind() == types.UntypedNil:
		fmt.Fprintf(out, "%#x", rtype.Address(*rtype.At[rtype.Pointer](ptrRegs, at.ptr*regSize)))
	case info&types.IsComplex != 0:
		size := 128
		if basic.Kind() == types.Complex64 {
			size = 64
		}
		out.WriteString(strconv.FormatComplex(complexAt(numRegs, at.num*regSize, size == 64), 'g', -1, size))
	case basic.Kind() == types.Float32:
		out.WriteString(strconv.FormatFloat(float64(float32At(numRegs, at.num*regSize)), 'g', -1, 32))
	default:
		out.WriteString(strconv.FormatFloat(math.Float64frombits(bits), 'g', -1, 64))
	}
}

func (f *funcCompiler) compileMinMax(isMin bool, args []ssa.Value, dst regs) {
	basic := args[0].Type().Underlying().(*types.Basic)
	var argRegs []regs
	for _, arg := range args {
		argRegs = append(argRegs, f.operand(arg))
	}
	if operation, ok := minMaxOp(isMin, basic); ok && len(argRegs) > 1 {
		best := argRegs[0]
		for _, arg := range argRegs[1:] {
			f.emit(instr{op: operation, a: dst.num * regSize, b: best.num * regSize, c: arg.num * regSize})
			best = dst
		}
		return
	}
	f.emitGoFunc(func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
		if basic.Info()&types.IsFloat != 0 {
			minMaxFloat(isMin, basic.Kind() == types.Float32, numRegs, argRegs, dst.num*regSize)
			return
		}
		best := argRegs[0]
		for _, arg := range argRegs[1:] {
			lower, higher := best, arg // the order in which arg wins
			if isMin {
				lower, higher = arg, best
			}
			if lessBasic(basic, ptrRegs, numRegs, lower, higher) {
				best = arg
			}
		}
		*rtype.At[uint64](numRegs, dst.num*regSize) = uint64At(numRegs, best)
		if basic.Info()&types.IsString != 0 {
			*rtype.At[rtype.Pointer](ptrRegs, dst.ptr*regSize) = pointerAt(ptrRegs, best)
		}
	})
}

// minMaxOp returns the operation for the builtin min or max of a type, if there is one.
func minMaxOp(isMin bool, t *types.Basic) (op, bool) {
	least, greatest := opMin, opMax
	if t.Kind() == types.Float64 {
		least, greatest = opMinF, opMaxF
	} else if t.Info()&types.IsInteger == 0 || !isSignedType(t) {
		return 0, false
	}
	if isMin {
		return least, true
	}
	return greatest, true
}

// lessBasic reports whether x < y, for strings or integers in registers.
func lessBasic(basic *types.Basic, ptrRegs, numRegs rtype.Pointer, x, y regs) bool {
	switch info := basic.Info(); {
	case info&types.IsString != 0:
		return stringAt(ptrRegs, numRegs, x) < stringAt(ptrRegs, numRegs, y)
	case info&types.IsUnsigned != 0:
		return *rtype.At[uint64](numRegs, x.num*regSize) < *rtype.At[uint64](numRegs, y.num*regSize)
	}
	return *rtype.At[int64](numRegs, x.num*regSize) < *rtype.At[int64](numRegs, y.num*regSize)
}

// minMaxFloat computes min or max of floating-point numbers. dst is the result's byte offset.
func minMaxFloat(isMin, isFloat32 bool, numRegs rtype.Pointer, args []regs, dst int32) {
	read := func(arg regs) float64 {
		if isFloat32 {
			return float64(float32At(numRegs, arg.num*regSize))
		}
		return *rtype.At[float64](numRegs, arg.num*regSize)
	}
	best := read(args[0])
	for _, arg := range args[1:] {
		if isMin {
			best = min(best, read(arg))
		} else {
			best = max(best, read(arg))
		}
	}
	if isFloat32 {
		setFloat32(numRegs, dst, float32(best))
		return
	}
	*rtype.At[float64](numRegs, dst) = best
}

// compileReceiverCheck emits the panic for the call of a value method through a nil pointer.
func (f *funcCompiler) compileReceiverCheck(args []ssa.Value, dst regs) {
	pointer := f.operand(args[0])
	skipPanic := f.emit(instr{op: opIfNotNil, b: pointer.ptr * regSize})
	// The other two arguments are the names of the type and of the method.
	typeName, methodName := f.operand(args[1]), f.operand(args[2])
	f.emitGoFunc(func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
		name := stringAt(ptrRegs, numRegs, typeName)
		unqualified := name[strings.LastIndexByte(name, '.')+1:]
		panic(runtimeError("value method " + name + "." + stringAt(ptrRegs, numRegs, methodName) + " called using nil *" + unqualified + " pointer"))
	})
	f.setJumpTarget(skipPanic)
	f.emitMove(dst, pointer, regs{ptr: 1})
}

// runtimeError is an error with the same text as an error of the Go runtime.
type runtimeError string

// RuntimeError marks the type as a runtime.Error.
func (runtimeError) RuntimeError() {}

// Error returns the text.
func (e runtimeError) Error() string { return string(e) }

// compileUnsafeBuiltin emits the functions of package unsafe.
func (f *funcCompiler) compileUnsafeBuiltin(name string, args []ssa.Value, dst regs) {
	base := f.operand(args[0])
	switch name {
	case "SliceData", "StringData":
		f.emit(instr{op: opMoveP, a: dst.ptr * regSize, b: base.ptr * regSize})
	case "Add":
		distance := f.operand(args[1])
		f.emitGoFunc(func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
			*rtype.At[rtype.Pointer](ptrRegs, dst.ptr*regSize) = rtype.Add(pointerAt(ptrRegs, base), intAt(numRegs, distance))
		})
	case "String", "Slice":
		lengthRegs := f.operand(args[1])
		isSlice := name == "Slice"
		elemSize := uint64(max(sizes.Sizeof(deref(args[0].Type())), 1))
		f.emitGoFunc(func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
			data, length := pointerAt(ptrRegs, base), intAt(numRegs, lengthRegs)
			if length < 0 || !fitsAddressSpace(data, uint64(length), elemSize) {
				panic(runtimeError("unsafe." + name + ": len out of range"))
			}
			if data == nil && length > 0 {
				panic(runtimeError("unsafe." + name + ": ptr is nil and len is not zero"))
			}
			*rtype.At[rtype.Pointer](ptrRegs, dst.ptr*regSize) = data
			setInt(numRegs, dst, length)
			if isSlice {
				setInt(numRegs, dst.plus(regs{num: 1}), length) // the capacity
			}
		})
	default:
		f.fail("the vm engine does not support the builtin function %s", name)
	}
}

// fitsAddressSpace reports whether the elements from data on end before the addresses overflow.
func fitsAddressSpace(data rtype.Pointer, length, elemSize uint64) bool {
	if length == 0 {
		return true
	}
	return length <= math.MaxUint64/elemSize && length*elemSize-1 <= math.MaxUint64-rtype.Address(data)
}
