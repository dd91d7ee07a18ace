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

// compileBuiltinCall emits the call of a builtin function. In a defer or go statement, the function
// receives a copy of its arguments. The value stack is the list of deferred calls to add to, or nil
// for the list of the current frame.
func (f *funcCompiler) compileBuiltinCall(b *ssa.Builtin, x *ssa.CallCommon, dst regs, mode callMode, stack ssa.Value) {
	if mode == callPlain {
		f.compileBuiltin(b.Name(), x, dst)
		return
	}
	out := f.calleeRegs()
	at := regs{}
	for _, a := range x.Args {
		f.copyInto(out.plus(at), a)
		at = at.plus(f.shapeOf(a).size)
	}
	f.code.callSize = f.code.callSize.atLeast(at)
	c := f.builtinCode(b, x)
	f.compileDeferOrGo(mode, stack, out, at, func(*thread, rtype.Pointer, rtype.Pointer) (target, regs) { return target{code: c}, regs{} })
}

// builtinCode returns a function without results that calls a builtin function. Defer and go
// statements need it.
func (f *funcCompiler) builtinCode(b *ssa.Builtin, x *ssa.CallCommon) *funcCode {
	if b.Name() == "recover" { // returns the value for the function that defers it
		c := &funcCode{machine: f.machine, native: func(t *thread, _, _ rtype.Pointer) { t.recoverValue() }}
		c.ready.Store(true)
		return c
	}
	c := &funcCode{machine: f.machine, fn: f.fn, name: b.Name(), recoverIndex: -1}
	// The size of the frame must be known before the code is emitted. So the loop guesses it, and
	// starts again if the code needs more.
	frame := regs{16, 16}
	p := newPlan(f.fn, f.mode)
	for {
		g := newFuncCompiler(c, frame, p)
		g.block = f.fn.Blocks[0]
		for _, a := range x.Args {
			s := f.shapeOf(a)
			g.valueRegs[a] = g.nextFree
			g.nextFree = g.nextFree.plus(s.size)
		}
		c.paramSize = g.nextFree
		res := g.nextFree
		g.nextFree = g.nextFree.plus(g.sizeOf(x.Signature().Results()))
		g.compileBuiltin(b.Name(), x, res)
		g.emit(instr{op: opReturn})
		need := regs{g.nextFree.ptr + g.tempMax.ptr, g.nextFree.num + g.tempMax.num}
		if need.ptr <= frame.ptr && need.num <= frame.num {
			g.finish()
			// A deep stack would compile c.fn again to get code with a small frame, the fallback.
			// But c.fn is the surrounding function, not the source of c. So c is its own fallback.
			c.fallback.Store(&fallback{code: c, charge: c.frameSize})
			c.ready.Store(true)
			return c
		}
		frame = need
	}
}

func (f *funcCompiler) compileBuiltin(name string, x *ssa.CallCommon, dst regs) {
	args := x.Args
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
		f.emit(instr{op: opMoveN, a: dst.num * 8, b: f.operand(args[0]).num * 8})
	case "imag":
		f.emit(instr{op: opMoveN, a: dst.num * 8, b: f.operand(args[0]).num*8 + 8})
	case "complex":
		f.emit(instr{op: opMoveN, a: dst.num * 8, b: f.operand(args[0]).num * 8})
		f.emit(instr{op: opMoveN, a: dst.num*8 + 8, b: f.operand(args[1]).num * 8})
	case "panic":
		v := f.operand(args[0])
		f.emitGoFunc(func(_ *thread, pregs, _ rtype.Pointer) { panic(emptyInterfaceAt(pregs, v.ptr)) })
	case "recover":
		f.emitGoFunc(func(t *thread, pregs, _ rtype.Pointer) { setEmptyInterface(pregs, dst.ptr, t.recoverValue()) })
	case "ssa:wrapnilchk": // package ssa puts this into the pointer methods that it generates
		f.compileNilCheck(args, dst)
	case "ssa:deferstack": // package ssa asks for the frame's list of deferred calls
		f.emitGoFunc(func(t *thread, pregs, _ rtype.Pointer) {
			*rtype.At[rtype.Pointer](pregs, dst.ptr*8) = rtype.PointerTo(t.frames[t.top].deferredCalls())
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
func (f *funcCompiler) compileOffsetof(v ssa.Value, dst regs) {
	switch x := v.(type) {
	case *ssa.Field:
		f.emitNum(dst.num, uint64(fieldOffsets(x.X.Type().Underlying().(*types.Struct))[x.Field]))
	case *ssa.UnOp:
		a, ok := x.X.(*ssa.FieldAddr)
		if !ok {
			f.fail("the vm engine cannot compute the offset of %s", v)
		}
		off := f.fieldOffset(a)
		named := a
		for { // embedded structs that the selector does not name
			outer, ok := a.X.(*ssa.FieldAddr)
			if !ok || !isImpliedField(f.fn, outer, named) {
				break
			}
			a = outer
			off += f.fieldOffset(a)
		}
		f.emitNum(dst.num, uint64(off))
	default:
		f.fail("the vm engine cannot compute the offset of %s", v)
	}
}

func (f *funcCompiler) compileLen(name string, x ssa.Value, dst regs) {
	v := f.operand(x)
	switch u := x.Type().Underlying().(type) {
	case *types.Basic:
		f.emit(instr{op: opMoveN, a: dst.num * 8, b: v.num * 8})
	case *types.Slice:
		off := int32(0)
		if name == "cap" {
			off = 8
		}
		f.emit(instr{op: opMoveN, a: dst.num * 8, b: v.num*8 + off})
	case *types.Map:
		f.emit(instr{op: opLenMap, a: dst.num * 8, b: v.ptr * 8})
	case *types.Chan:
		ct := f.chanType(x.Type())
		isCap := name == "cap"
		f.emitGoFunc(func(_ *thread, pregs, nregs rtype.Pointer) {
			c, n := ct.valueAt(pregs, v.ptr*8), 0
			switch {
			case c.IsNil(): // the result is 0
			case isCap:
				n = c.Cap()
			default:
				n = c.Len()
			}
			*rtype.At[uint64](nregs, dst.num*8) = uint64(n)
		})
	case *types.Array:
		f.emitNum(dst.num, uint64(u.Len()))
	case *types.Pointer:
		f.emitNum(dst.num, uint64(u.Elem().Underlying().(*types.Array).Len()))
	default:
		f.fail("the vm engine does not support %s of %s", name, x.Type())
	}
}

// compilePrint emits the builtin functions print and println, which write to standard error.
func (f *funcCompiler) compilePrint(line bool, args []ssa.Value) {
	type arg struct {
		at    regs
		shape *shape
		b     *types.Basic
		iface bool
	}
	var list []arg
	for _, a := range args {
		x := arg{at: f.operand(a), shape: f.shapeOf(a)}
		x.b, _ = a.Type().Underlying().(*types.Basic)
		_, x.iface = a.Type().Underlying().(*types.Interface)
		list = append(list, x)
	}
	f.emitGoFunc(func(t *thread, pregs, nregs rtype.Pointer) {
		var s strings.Builder
		for i, a := range list {
			if i > 0 && line {
				s.WriteByte(' ')
			}
			switch {
			case a.b != nil:
				printBasic(&s, a.b, pregs, nregs, a.at)
			case a.iface:
				w := rtype.At[[2]rtype.Pointer](pregs, a.at.ptr*8)
				fmt.Fprintf(&s, "(%#x,%#x)", rtype.Address(w[0]), rtype.Address(w[1]))
			// Only a slice is left with two number registers.
			case a.shape.size.num == 2:
				w := rtype.At[[2]uint64](nregs, a.at.num*8)
				fmt.Fprintf(&s, "[%d/%d]%#x", w[0], w[1], rtype.Address(*rtype.At[rtype.Pointer](pregs, a.at.ptr*8)))
			default:
				fmt.Fprintf(&s, "%#x", rtype.Address(*rtype.At[rtype.Pointer](pregs, a.at.ptr*8)))
			}
		}
		if line {
			s.WriteByte('\n')
		}
		_, _ = t.machine.options.Stderr.Write([]byte(s.String()))
	})
}

func printBasic(s *strings.Builder, b *types.Basic, pregs, nregs rtype.Pointer, at regs) {
	n := *rtype.At[uint64](nregs, at.num*8)
	switch info := b.Info(); {
	case info&types.IsBoolean != 0:
		fmt.Fprint(s, n != 0)
	case info&types.IsString != 0:
		s.WriteString(stringAtOffsets(pregs, nregs, at.ptr*8, at.num*8))
	case info&types.IsUnsigned != 0:
		fmt.Fprint(s, n)
	case info&types.IsInteger != 0:
		fmt.Fprint(s, int64(n))
	case b.Kind() == types.UnsafePointer || b.Kind() == types.UntypedNil:
		fmt.Fprintf(s, "%#x", rtype.Address(*rtype.At[rtype.Pointer](pregs, at.ptr*8)))
	case info&types.IsComplex != 0:
		size := 128
		if b.Kind() == types.Complex64 {
			size = 64
		}
		s.WriteString(strconv.FormatComplex(complexAt(nregs, at.num*8, size == 64), 'g', -1, size))
	case b.Kind() == types.Float32:
		s.WriteString(strconv.FormatFloat(float64(float32At(nregs, at.num*8)), 'g', -1, 32))
	default:
		s.WriteString(strconv.FormatFloat(math.Float64frombits(n), 'g', -1, 64))
	}
}

func (f *funcCompiler) compileMinMax(isMin bool, args []ssa.Value, dst regs) {
	b := args[0].Type().Underlying().(*types.Basic)
	var at []regs
	for _, a := range args {
		at = append(at, f.operand(a))
	}
	if o, ok := minMaxOp(isMin, b); ok && len(at) > 1 {
		best := at[0]
		for _, x := range at[1:] {
			f.emit(instr{op: o, a: dst.num * 8, b: best.num * 8, c: x.num * 8})
			best = dst
		}
		return
	}
	f.emitGoFunc(func(_ *thread, pregs, nregs rtype.Pointer) {
		best := at[0]
		if info := b.Info(); info&types.IsFloat != 0 {
			minMaxFloat(isMin, b.Kind() == types.Float32, nregs, at, dst.num*8)
			return
		}
		for _, x := range at[1:] {
			// x wins if it is strictly less than best (for min), or strictly greater (for max).
			if less := lessBasic(b, pregs, nregs, x, best); less == isMin && (less || lessBasic(b, pregs, nregs, best, x)) {
				best = x
			}
		}
		*rtype.At[uint64](nregs, dst.num*8) = *rtype.At[uint64](nregs, best.num*8)
		if b.Info()&types.IsString != 0 {
			*rtype.At[rtype.Pointer](pregs, dst.ptr*8) = *rtype.At[rtype.Pointer](pregs, best.ptr*8)
		}
	})
}

func lessBasic(b *types.Basic, pregs, nregs rtype.Pointer, x, y regs) bool {
	switch info := b.Info(); {
	case info&types.IsString != 0:
		return stringAtOffsets(pregs, nregs, x.ptr*8, x.num*8) < stringAtOffsets(pregs, nregs, y.ptr*8, y.num*8)
	case info&types.IsUnsigned != 0:
		return *rtype.At[uint64](nregs, x.num*8) < *rtype.At[uint64](nregs, y.num*8)
	}
	return *rtype.At[int64](nregs, x.num*8) < *rtype.At[int64](nregs, y.num*8)
}

func minMaxFloat(isMin, small bool, nregs rtype.Pointer, at []regs, dst int32) {
	get := func(l regs) float64 {
		if small {
			return float64(float32At(nregs, l.num*8))
		}
		return *rtype.At[float64](nregs, l.num*8)
	}
	v := get(at[0])
	for _, l := range at[1:] {
		if isMin {
			v = min(v, get(l))
		} else {
			v = max(v, get(l))
		}
	}
	if small {
		setFloat32(nregs, dst, float32(v))
		return
	}
	*rtype.At[float64](nregs, dst) = v
}

// compileNilCheck emits the panic for a method with a value receiver that is called through a nil
// pointer.
func (f *funcCompiler) compileNilCheck(args []ssa.Value, dst regs) {
	p := f.operand(args[0])
	notNil := f.emit(instr{op: opIfNotNil, b: p.ptr * 8})
	// The other two arguments are the names of the type and of the method.
	ty, m := f.operand(args[1]), f.operand(args[2])
	f.emitGoFunc(func(_ *thread, pregs, nregs rtype.Pointer) {
		name := stringAt(pregs, nregs, ty)
		short := name[strings.LastIndexByte(name, '.')+1:]
		panic(runtimeError("value method " + name + "." + stringAt(pregs, nregs, m) + " called using nil *" + short + " pointer"))
	})
	f.setLabel(notNil)
	f.emitMove(dst, p, regs{ptr: 1})
}

// runtimeError is an error with the same text as an error of the Go runtime.
type runtimeError string

// RuntimeError marks the type as a runtime.Error.
func (runtimeError) RuntimeError() {}

// Error returns the text.
func (e runtimeError) Error() string { return string(e) }

// maxAddress is the greatest address at which unsafe.String and unsafe.Slice accept memory.
const maxAddress = 1<<64 - 1

// compileUnsafeBuiltin emits the functions of package unsafe.
func (f *funcCompiler) compileUnsafeBuiltin(name string, args []ssa.Value, dst regs) {
	v := f.operand(args[0])
	switch name {
	case "SliceData", "StringData":
		f.emit(instr{op: opMoveP, a: dst.ptr * 8, b: v.ptr * 8})
	case "Add":
		n := f.operand(args[1]).num * 8
		f.emitGoFunc(func(_ *thread, pregs, nregs rtype.Pointer) {
			*rtype.At[rtype.Pointer](pregs, dst.ptr*8) = rtype.Add(*rtype.At[rtype.Pointer](pregs, v.ptr*8), int(*rtype.At[int64](nregs, n)))
		})
	case "String", "Slice":
		n := f.operand(args[1]).num * 8
		isSlice := name == "Slice"
		size := uint64(max(sizes.Sizeof(deref(args[0].Type())), 1))
		f.emitGoFunc(func(_ *thread, pregs, nregs rtype.Pointer) {
			l := *rtype.At[int64](nregs, n)
			p := *rtype.At[rtype.Pointer](pregs, v.ptr*8)
			if l < 0 || uint64(l) > maxAddress/size || l > 0 && uint64(l)*size-1 > maxAddress-rtype.Address(p) {
				panic(runtimeError("unsafe." + name + ": len out of range"))
			}
			if p == nil && l > 0 {
				panic(runtimeError("unsafe." + name + ": ptr is nil and len is not zero"))
			}
			*rtype.At[rtype.Pointer](pregs, dst.ptr*8) = p
			*rtype.At[int64](nregs, dst.num*8) = l
			if isSlice {
				*rtype.At[int64](nregs, dst.num*8+8) = l
			}
		})
	default:
		f.fail("the vm engine does not support the builtin function %s", name)
	}
}
