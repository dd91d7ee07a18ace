package vm

import (
	"go/types"
	"reflect"
	"text/template/parse"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// A native function is compiled into the farm binary, and has no body in the ssa program. This file
// finds such functions, and wraps each as a nativeFunc, which works on the VM's registers at
// ptrRegs and numRegs. From funcValue on, it creates function values.

// bindNative returns the native function for a function without a body, or the VM's own replacement
// for it, an intrinsic. It panics with a *compileError if the VM does not offer that function.
func (m *Machine) bindNative(code *funcCode) nativeFunc {
	fn := code.fn
	obj, _ := fn.Object().(*types.Func)
	if obj == nil || obj.Pkg() == nil {
		if obj != nil && obj.Name() == "Error" { // the method of error has no package
			return callErrorMethod
		}
		if fn.Name() == "init" { // a native package is initialised already
			return func(*thread, rtype.Pointer, rtype.Pointer) {}
		}
		panic(&compileError{msg: "the vm engine has no code for the function " + fn.String()})
	}
	name := obj.FullName()
	if generic := fn.Origin(); generic != nil { // fn is an instance of the generic function generic
		name = generic.Object().(*types.Func).FullName()
	}
	if why := refusedFuncs[name]; why != "" {
		panic(&compileError{msg: name + " cannot be used with the vm engine: " + why, refused: true})
	}
	if newIntrinsic := intrinsics[name]; newIntrinsic != nil {
		return newIntrinsic(m, fn)
	}
	nativeFn := m.nativeFuncValue(fn)
	if !nativeFn.IsValid() {
		// A missing function counts as refused on purpose, but a missing method does not.
		isMethod := fn.Signature.Recv() != nil
		panic(&compileError{msg: "the vm engine does not offer the function or method " + name, refused: !isMethod})
	}
	if recv := fn.Signature.Recv(); recv != nil {
		return m.nativeCaller(nativeFn, fn.Signature, m.typeOf(recv.Type()).shape)
	}
	return m.nativeCaller(nativeFn, fn.Signature, nil /* recv */)
}

// foreignMethods has a few methods of packages that cells cannot import, but whose values they can
// meet: the Value of a json.UnsupportedValueError and the Root of a template. For such packages the
// VM builds types with the same layout, which have no native methods.
var foreignMethods = map[string]any{
	"(reflect.Value).Float": reflect.Value.Float, "(reflect.Value).Interface": reflect.Value.Interface,
	"(reflect.Value).IsValid": reflect.Value.IsValid, "(reflect.Value).Kind": reflect.Value.Kind,
	"(reflect.Value).Type": reflect.Value.Type, "(reflect.Kind).String": reflect.Kind.String,
	"(reflect.Value).String": reflect.Value.String, "(*text/template/parse.ListNode).String": (*parse.ListNode).String,
}

// nativeFuncValue returns the native function for a function without a body; a method has its
// receiver as the first parameter. It returns the zero Value if there is no such function, or if
// the VM refuses or replaces it.
func (m *Machine) nativeFuncValue(fn *ssa.Function) reflect.Value {
	obj, _ := fn.Object().(*types.Func)
	isGenericInstance := fn.Origin() != nil
	if obj == nil || obj.Pkg() == nil || isGenericInstance {
		return reflect.Value{}
	}
	name := obj.FullName()
	if refusedFuncs[name] != "" || intrinsics[name] != nil {
		return reflect.Value{}
	}
	if method, ok := foreignMethods[name]; ok {
		return reflect.ValueOf(method)
	}
	recv := fn.Signature.Recv()
	if recv == nil {
		return m.symbols.Func(obj.Pkg().Path(), obj.Name())
	}
	recvType := m.typeOf(recv.Type())
	// The VM has built the type if cells cannot import its package. The methods of such a type
	// lead back into the VM, so this method would call itself.
	if _, built := m.types.methodSets.Load(recvType.runtimeType); built {
		return reflect.Value{}
	}
	method, _ := recvType.reflectType.MethodByName(obj.Name())
	return method.Func
}

// callErrorMethod calls the method Error of an interface value with static type error.
func callErrorMethod(_ *thread, ptrRegs, numRegs rtype.Pointer) {
	err := interfaceAt(ptrRegs, 0, true /* hasItab */).(error)
	setString(ptrRegs, numRegs, regs{}, err.Error())
}

// nativeMethodCode returns the code of a method of a native type.
func (m *Machine) nativeMethodCode(rt reflect.Type, name string, sig *types.Signature, recv *shape) *funcCode {
	method, ok := rt.MethodByName(name)
	if !ok {
		panic(&compileError{msg: "type " + rt.String() + " has no method " + name})
	}
	code := &funcCode{machine: m, native: m.methodIntrinsic(rt, name)}
	if code.native == nil {
		// The register of a boxed receiver holds its address, which the pointer's method takes.
		if pointerMethod, ok := reflect.PointerTo(rt).MethodByName(name); ok && recv.boxed {
			method = pointerMethod
			recv = scalarShape(scalarPtr)
		}
		code.native = m.nativeCaller(method.Func, sig, recv)
	}
	code.ready.Store(true)
	return code
}

// methodIntrinsic returns the intrinsic for a method of a native pointer type, or nil if the VM has
// none.
func (m *Machine) methodIntrinsic(rt reflect.Type, name string) nativeFunc {
	if rt.Kind() != reflect.Pointer {
		return nil
	}
	if newIntrinsic := intrinsics["(*"+rt.Elem().PkgPath()+"."+rt.Elem().Name()+")."+name]; newIntrinsic != nil {
		return newIntrinsic(m, nil /* fn */)
	}
	return nil
}

// nativeCaller returns a function that calls fn directly if its type allows that, and else with
// package reflect. recv is the shape of the receiver, which comes after the other arguments, or
// nil for a function.
func (m *Machine) nativeCaller(fn reflect.Value, sig *types.Signature, recv *shape) nativeFunc {
	params, results := m.tupleShapes(sig.Params()), m.tupleShapes(sig.Results())
	funcType := fn.Type()
	if direct := callSignature(funcType, recv, params, results); direct != nil {
		funcValue := rtype.PointerWord(fn)
		return func(_ *thread, ptrRegs, numRegs rtype.Pointer) { direct.Call(funcValue, ptrRegs, numRegs) }
	}
	firstParam := 0 // for package reflect, the receiver is the first argument
	if recv != nil {
		firstParam = 1
	}
	call := fn.Call
	if funcType.IsVariadic() {
		call = fn.CallSlice
	}
	return func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
		args := make([]reflect.Value, firstParam+len(params))
		next := regs{}
		for i, s := range params {
			args[firstParam+i] = valueFromRegs(funcType.In(firstParam+i), s, ptrRegs, numRegs, next)
			next = next.plus(s.size)
		}
		if recv != nil {
			args[0] = valueFromRegs(funcType.In(0), recv, ptrRegs, numRegs, next)
		}
		values := call(args)
		next = regs{}
		for i, s := range results {
			valueToRegs(s, values[i], next.ptrAddr(ptrRegs), next.numAddr(numRegs))
			next = next.plus(s.size)
		}
	}
}

func (m *Machine) tupleShapes(t *types.Tuple) []*shape {
	var shapes []*shape
	for v := range t.Variables() {
		shapes = append(shapes, m.typeOf(v.Type()).shape)
	}
	return shapes
}

// valueFromRegs returns a value from registers as a value of type rt. The shape s must have the
// memory layout of rt.
func valueFromRegs(rt reflect.Type, s *shape, ptrRegs, numRegs rtype.Pointer, at regs) reflect.Value {
	t := rtype.TypeOf(rt)
	if s.boxed { // the register holds the address of the value
		return rtype.Value(t, *rtype.At[rtype.Pointer](ptrRegs, at.ptr*regSize))
	}
	p := rtype.New(t)
	s.store(p, at.ptrAddr(ptrRegs), at.numAddr(numRegs))
	return rtype.Value(t, p)
}

// valueToRegs copies a native value to registers.
func valueToRegs(s *shape, v reflect.Value, ptrRegs, numRegs rtype.Pointer) {
	s.load(ptrRegs, numRegs, copyToMemory(v))
}

// funcValue returns the function value of a function without captured variables.
func (m *Machine) funcValue(fn *ssa.Function) rtype.Pointer {
	code := m.codeOf(fn)
	if cached := code.funcValue.Load(); cached != nil {
		return cached.Value()
	}
	// A native function is its own value, unless the VM replaces it.
	obj, isDeclared := fn.Object().(*types.Func)
	isNativeFunc := isDeclared && fn.Blocks == nil && fn.Signature.Recv() == nil && obj.Pkg() != nil
	if isNativeFunc && intrinsics[obj.FullName()] == nil {
		if nativeFn := m.symbols.Func(obj.Pkg().Path(), obj.Name()); nativeFn.IsValid() {
			value := rtype.PointerWord(nativeFn)
			m.nativeNames.Store(value, obj.FullName())
			return value
		}
	}
	code.funcValue.CompareAndSwap(nil, m.funcMaker(fn.Signature).Make(m.closureBodyOf(fn), nil /* ptrs */, nil /* nums */))
	return code.funcValue.Load().Value()
}

func (m *Machine) closureBodyOf(fn *ssa.Function) *closureBody { return (*closureBody)(m.codeOf(fn)) }

// funcMaker returns the maker of function values with a signature.
func (m *Machine) funcMaker(sig *types.Signature) *rtype.FuncMaker {
	funcType := m.typeOf(withoutReceiver(sig))
	if maker := funcType.funcMaker.Load(); maker != nil {
		return maker
	}
	funcType.funcMaker.CompareAndSwap(nil, rtype.NewWordFuncMaker(funcType.reflectType, m.valueSignature(funcType)))
	return funcType.funcMaker.Load()
}

// compileMakeClosure emits a function value with a copy of the captured variables' registers.
func (f *funcCompiler) compileMakeClosure(closure *ssa.MakeClosure) {
	fn := closure.Fn.(*ssa.Function)
	dst := f.resultOf(closure)
	type capture struct{ at, size regs }
	var captures []capture
	total := regs{}
	for _, binding := range closure.Bindings {
		size := f.shapeOf(binding).size
		captures = append(captures, capture{at: f.operand(binding), size: size})
		total = total.plus(size)
	}
	maker, body := f.machine.funcMaker(fn.Signature), f.machine.closureBodyOf(fn)
	f.emitGoFunc(func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
		var ptrs []rtype.Pointer
		var nums []uint64
		if total.ptr > 0 {
			ptrs = make([]rtype.Pointer, 0, total.ptr)
		}
		if total.num > 0 {
			nums = make([]uint64, 0, total.num)
		}
		for _, c := range captures {
			if c.size.ptr > 0 {
				ptrs = append(ptrs, rtype.Slice[rtype.Pointer](c.at.ptrAddr(ptrRegs), int(c.size.ptr))...)
			}
			if c.size.num > 0 {
				nums = append(nums, rtype.Slice[uint64](c.at.numAddr(numRegs), int(c.size.num))...)
			}
		}
		*rtype.At[rtype.Pointer](ptrRegs, dst.ptr*regSize) = maker.Make(body, ptrs, nums).Value()
	})
}
