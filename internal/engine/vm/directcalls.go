package vm

import (
	"go/types"
	"reflect"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// A direct call passes registers of the VM to a native function, one that is compiled into the farm
// binary, without package reflect. It works if the arguments and results fit into the registers of
// the processor; arrays and very long lists of parameters do not. An rtype.Signature makes the
// call, given an rtype.Operand that locates each argument and result in the VM's registers.

func operandAt(at regs, s *shape) rtype.Operand {
	return rtype.Operand{Ptr: at.ptr, Num: at.num, Ptrs: s.size.ptr, Nums: s.size.num}
}

// operandsFrom locates values that follow each other. It also returns the registers after them.
func operandsFrom(next regs, shapes []*shape) (operands []rtype.Operand, end regs) {
	for _, s := range shapes {
		operands = append(operands, operandAt(next, s))
		next = next.plus(s.size)
	}
	return operands, next
}

// callSignature returns the signature of a function type for operands in the registers of a call,
// or nil if the type allows no direct call. recv is the shape of the receiver, or nil. The receiver
// is the first parameter of the type, but its registers come after the other arguments.
func callSignature(funcType reflect.Type, recv *shape, params, results []*shape) *rtype.Signature {
	in, afterArgs := operandsFrom(regs{}, params)
	if recv != nil {
		in = append([]rtype.Operand{operandAt(afterArgs, recv)}, in...)
	}
	out, _ := operandsFrom(regs{}, results)
	return rtype.NewSignature(funcType, in, out)
}

// valueSignature returns the signature for values of a function type, or nil if there is none.
func (m *Machine) valueSignature(funcType *vmType) *rtype.Signature {
	if cached := funcType.signature.Load(); cached != nil {
		return *cached
	}
	sig := funcType.goType.Underlying().(*types.Signature)
	direct := callSignature(funcType.reflectType, nil /* recv */, m.tupleShapes(sig.Params()), m.tupleShapes(sig.Results()))
	funcType.signature.Store(&direct)
	return direct
}

// compileDirectCall emits a direct call that reads its arguments from their present registers, and
// writes its results to dst. It reports whether the callee allows such a call.
func (f *funcCompiler) compileDirectCall(call *ssa.CallCommon, dst regs) bool {
	fn, ok := call.Value.(*ssa.Function)
	if !ok || fn.Blocks != nil { // only native functions have no body
		return false
	}
	nativeFn := f.machine.nativeFuncValue(fn)
	if !nativeFn.IsValid() || !nativeFn.CanInterface() {
		return false
	}
	// A few common function types have a faster caller of their own.
	if typed := typedCallerOf(nativeFn.Interface()); typed != nil {
		var args []regs
		for _, arg := range call.Args {
			args = append(args, f.operand(arg))
		}
		f.emitGoFunc(typed(args, dst))
		return true
	}
	var shapes []*shape
	for _, arg := range call.Args {
		shapes = append(shapes, f.shapeOf(arg))
	}
	// Asking for the real registers with f.operand can emit instructions. So the check whether a
	// direct call is possible uses provisional registers.
	args, argSize := operandsFrom(regs{}, shapes)
	results, _ := operandsFrom(dst, f.machine.tupleShapes(fn.Signature.Results()))
	if rtype.NewSignature(nativeFn.Type(), args, results) == nil {
		return false
	}
	// The register allocator (placeCallValues) may have put arguments and results into the
	// registers after the frame.
	f.code.callSize = f.code.callSize.atLeast(argSize).atLeast(f.sizeOf(fn.Signature.Results()))
	for i, arg := range call.Args {
		args[i] = operandAt(f.operand(arg), shapes[i])
	}
	signature, funcValue := rtype.NewSignature(nativeFn.Type(), args, results), rtype.PointerWord(nativeFn)
	f.emitGoFunc(func(t *thread, ptrRegs, numRegs rtype.Pointer) {
		signature.Call(funcValue, ptrRegs, numRegs)
		t.checkStop() // the native function may have called back, and the run may have ended meanwhile
	})
	return true
}

// callNativeValue executes an opCallValue as a direct call, if its function is native and allows
// that. It reports whether it has made the call.
func (t *thread) callNativeValue(code *funcCode, inst *instr, ptrRegs, numRegs rtype.Pointer) bool {
	funcValue := *rtype.At[rtype.Pointer](ptrRegs, inst.c)
	if funcValue == nil || rtype.FuncOf(funcValue) != nil { // FuncOf finds only functions of the VM
		return false
	}
	funcType := code.types[inst.d]
	signature := t.machine.valueSignature(funcType)
	if signature == nil {
		return false
	}
	args := regs{ptr: inst.a, num: inst.b}
	signature.Call(funcValue, args.ptrAddr(ptrRegs), args.numAddr(numRegs))
	t.checkStop()
	return true
}
