package vm

import (
	"go/types"
	"reflect"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// A direct call passes registers of the VM to a native function without package reflect. It works
// for each function whose arguments and results fit into the registers of the processor. Arrays and
// very long lists of parameters do not.

func operandAt(at regs, s *shape) rtype.Operand {
	return rtype.Operand{Ptr: at.ptr, Num: at.num, Ptrs: s.size.ptr, Nums: s.size.num}
}

// operandsFrom locates values that follow each other. It also returns the registers after them.
func operandsFrom(at regs, shapes []*shape) (list []rtype.Operand, end regs) {
	for _, s := range shapes {
		list = append(list, operandAt(at, s))
		at = at.plus(s.size)
	}
	return list, at
}

// callSignature returns the signature of the function type ft for operands in the registers of a
// call, or nil if ft allows no direct call. recv is the shape of the receiver, or nil. The receiver
// is the first parameter of ft, but its registers come after the other arguments.
func callSignature(ft reflect.Type, recv *shape, params, results []*shape) *rtype.Signature {
	in, end := operandsFrom(regs{}, params)
	if recv != nil {
		in = append([]rtype.Operand{operandAt(end, recv)}, in...)
	}
	out, _ := operandsFrom(regs{}, results)
	return rtype.NewSignature(ft, in, out)
}

// valueSignature returns the signature for values of a function type, or nil if there is none.
func (m *Machine) valueSignature(ft *vmType) *rtype.Signature {
	if known := ft.signature.Load(); known != nil {
		return *known
	}
	sig := ft.goType.Underlying().(*types.Signature)
	s := callSignature(ft.reflectType, nil, m.tupleShapes(sig.Params()), m.tupleShapes(sig.Results()))
	ft.signature.Store(&s)
	return s
}

// compileDirectCall emits the call of a native function that reads its arguments from their present
// registers. It reports whether the type of the function allows such a call.
func (f *funcCompiler) compileDirectCall(x *ssa.CallCommon, dst regs) bool {
	fn, ok := x.Value.(*ssa.Function)
	if !ok || fn.Blocks != nil { // only native functions have no body
		return false
	}
	v := f.machine.nativeFuncValue(fn)
	if !v.IsValid() || !v.CanInterface() {
		return false
	}
	// A few common function types have a faster caller of their own.
	if typed := typedCallerOf(v.Interface()); typed != nil {
		var args []regs
		for _, a := range x.Args {
			args = append(args, f.operand(a))
		}
		f.emitGoFunc(typed(args, dst))
		return true
	}
	var shapes []*shape
	for _, a := range x.Args {
		shapes = append(shapes, f.shapeOf(a))
	}
	// Asking for the real registers with f.operand can emit instructions. So the check whether a
	// direct call is possible uses provisional registers.
	args, argSize := operandsFrom(regs{}, shapes)
	results, _ := operandsFrom(dst, f.machine.tupleShapes(fn.Signature.Results()))
	if rtype.NewSignature(v.Type(), args, results) == nil {
		return false
	}
	// placeCallValues may have put arguments and results into the registers after the frame.
	f.code.callSize = f.code.callSize.atLeast(argSize).atLeast(f.sizeOf(fn.Signature.Results()))
	for i, a := range x.Args {
		args[i] = operandAt(f.operand(a), shapes[i])
	}
	s, word := rtype.NewSignature(v.Type(), args, results), rtype.PointerWord(v)
	f.emitGoFunc(func(t *thread, pregs, nregs rtype.Pointer) {
		s.Call(word, pregs, nregs)
		t.checkStop() // the native function may have called back, and the run may have ended meanwhile
	})
	return true
}

// callNativeValue executes the opCallValue in i as a direct call, if its function is native and
// allows that. It reports whether it has made the call.
func (t *thread) callNativeValue(c *funcCode, i *instr, pregs, nregs rtype.Pointer) bool {
	fn := *rtype.At[rtype.Pointer](pregs, i.c)
	if fn == nil || rtype.FuncOf(fn) != nil { // FuncOf finds only functions of the VM
		return false
	}
	s := t.machine.valueSignature(c.types[i.d])
	if s == nil {
		return false
	}
	s.Call(fn, rtype.Add(pregs, int(i.a)*8), rtype.Add(nregs, int(i.b)*8))
	t.checkStop()
	return true
}
