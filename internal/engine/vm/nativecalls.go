package vm

import (
	"go/types"
	"reflect"
	"text/template/parse"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// bindNative returns the native function for a function without a body, or the VM's own replacement
// for it, an intrinsic. It panics with a *compileError if the VM does not offer that function.
func (m *Machine) bindNative(c *funcCode) nativeFunc {
	fn := c.fn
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
	if o := fn.Origin(); o != nil { // fn is an instance of the generic function o
		name = o.Object().(*types.Func).FullName()
	}
	if why := refusedFuncs[name]; why != "" {
		panic(&compileError{msg: name + " cannot be used with the vm engine: " + why, refused: true})
	}
	if make := intrinsics[name]; make != nil {
		return make(m, fn)
	}
	v := m.nativeFuncValue(fn)
	if !v.IsValid() {
		panic(&compileError{msg: "the vm engine does not offer the function or method " + name, refused: fn.Signature.Recv() == nil})
	}
	if r := fn.Signature.Recv(); r != nil {
		return m.nativeCaller(v, fn.Signature, m.typeOf(r.Type()).shape)
	}
	return m.nativeCaller(v, fn.Signature, nil)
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
// the VM has an intrinsic for it.
func (m *Machine) nativeFuncValue(fn *ssa.Function) reflect.Value {
	obj, _ := fn.Object().(*types.Func)
	if obj == nil || obj.Pkg() == nil || fn.Origin() != nil || refusedFuncs[obj.FullName()] != "" || intrinsics[obj.FullName()] != nil {
		return reflect.Value{}
	}
	if method, ok := foreignMethods[obj.FullName()]; ok {
		return reflect.ValueOf(method)
	}
	if r := fn.Signature.Recv(); r != nil {
		t := m.typeOf(r.Type())
		// The VM has built the type if cells cannot import its package. The methods of such a type
		// lead back into the VM, so this method would call itself.
		if _, built := m.types.methodSets.Load(t.runtimeType); built {
			return reflect.Value{}
		}
		x, _ := t.reflectType.MethodByName(obj.Name())
		return x.Func
	}
	return m.symbols.Func(obj.Pkg().Path(), obj.Name())
}

// callErrorMethod calls the method Error of an interface value with static type error.
func callErrorMethod(_ *thread, pregs, nregs rtype.Pointer) {
	setString(pregs, nregs, regs{}, interfaceAt(pregs, 0, true).(error).Error())
}

// nativeMethodCode returns the code of a method of a native type.
func (m *Machine) nativeMethodCode(rt reflect.Type, name string, sig *types.Signature, recv *shape) *funcCode {
	x, ok := rt.MethodByName(name)
	if !ok {
		panic(&compileError{msg: "type " + rt.String() + " has no method " + name})
	}
	c := &funcCode{machine: m, native: m.methodIntrinsic(rt, name)}
	if c.native == nil {
		if onAddress, ok := reflect.PointerTo(rt).MethodByName(name); ok && recv.boxed {
			x, recv = onAddress, scalarShape(scalarPtr) // the box is the address of the receiver
		}
		c.native = m.nativeCaller(x.Func, sig, recv)
	}
	c.ready.Store(true)
	return c
}

// methodIntrinsic returns the intrinsic for a method of a native pointer type, or nil if the VM has
// none.
func (m *Machine) methodIntrinsic(rt reflect.Type, name string) nativeFunc {
	if rt.Kind() != reflect.Pointer {
		return nil
	}
	if make := intrinsics["(*"+rt.Elem().PkgPath()+"."+rt.Elem().Name()+")."+name]; make != nil {
		return make(m, nil)
	}
	return nil
}

// nativeCaller returns a function that calls fn directly if its type allows that, and else with
// package reflect. recv is the shape of the receiver, which comes after the other arguments, or
// nil for a function.
func (m *Machine) nativeCaller(fn reflect.Value, sig *types.Signature, recv *shape) nativeFunc {
	params, results := m.tupleShapes(sig.Params()), m.tupleShapes(sig.Results())
	ft := fn.Type()
	if s := callSignature(ft, recv, params, results); s != nil {
		word := rtype.PointerWord(fn)
		return func(_ *thread, pregs, nregs rtype.Pointer) { s.Call(word, pregs, nregs) }
	}
	first := 0
	if recv != nil {
		first = 1
	}
	call := fn.Call
	if ft.IsVariadic() {
		call = fn.CallSlice
	}
	return func(_ *thread, pregs, nregs rtype.Pointer) {
		in := make([]reflect.Value, first+len(params))
		at := regs{}
		for i, s := range params {
			in[first+i] = valueFromRegs(ft.In(first+i), s, pregs, nregs, at)
			at = at.plus(s.size)
		}
		if recv != nil {
			in[0] = valueFromRegs(ft.In(0), recv, pregs, nregs, at)
		}
		out := call(in)
		at = regs{}
		for i, s := range results {
			valueToRegs(s, out[i], rtype.Add(pregs, int(at.ptr)*8), rtype.Add(nregs, int(at.num)*8))
			at = at.plus(s.size)
		}
	}
}

func (m *Machine) tupleShapes(t *types.Tuple) []*shape {
	var out []*shape
	for v := range t.Variables() {
		out = append(out, m.typeOf(v.Type()).shape)
	}
	return out
}

// valueFromRegs returns a value from registers as a value of type rt. The shape s must have the
// memory layout of rt.
func valueFromRegs(rt reflect.Type, s *shape, pregs, nregs rtype.Pointer, at regs) reflect.Value {
	t := rtype.TypeOf(rt)
	if s.boxed {
		return rtype.Value(t, *rtype.At[rtype.Pointer](pregs, at.ptr*8))
	}
	p := rtype.New(t)
	s.store(p, rtype.Add(pregs, int(at.ptr)*8), rtype.Add(nregs, int(at.num)*8))
	return rtype.Value(t, p)
}

// valueToRegs copies a native value to registers.
func valueToRegs(s *shape, v reflect.Value, pregs, nregs rtype.Pointer) {
	t := rtype.TypeOf(v.Type())
	p := rtype.New(t)
	rtype.Value(t, p).Set(v)
	s.load(pregs, nregs, p)
}

// funcValue returns the function value of a function without captured variables.
func (m *Machine) funcValue(fn *ssa.Function) rtype.Pointer {
	c := m.codeOf(fn)
	if p := c.funcValue.Load(); p != nil {
		return p.Value()
	}
	if obj, ok := fn.Object().(*types.Func); ok && fn.Blocks == nil && fn.Signature.Recv() == nil && obj.Pkg() != nil && intrinsics[obj.FullName()] == nil {
		if v := m.symbols.Func(obj.Pkg().Path(), obj.Name()); v.IsValid() {
			word := rtype.PointerWord(v)
			m.nativeNames.Store(word, obj.FullName())
			return word
		}
	}
	c.funcValue.CompareAndSwap(nil, m.funcMaker(fn.Signature).Make(m.closureBodyOf(fn), nil, nil))
	return c.funcValue.Load().Value()
}

func (m *Machine) closureBodyOf(fn *ssa.Function) *closureBody { return (*closureBody)(m.codeOf(fn)) }

// funcMaker returns the maker of function values with a signature.
func (m *Machine) funcMaker(sig *types.Signature) *rtype.FuncMaker {
	t := m.typeOf(withoutReceiver(sig))
	if x := t.funcMaker.Load(); x != nil {
		return x
	}
	t.funcMaker.CompareAndSwap(nil, rtype.NewWordFuncMaker(t.reflectType, m.valueSignature(t)))
	return t.funcMaker.Load()
}

func (f *funcCompiler) compileMakeClosure(x *ssa.MakeClosure) {
	fn := x.Fn.(*ssa.Function)
	dst := f.resultOf(x)
	var from []regs
	var size []regs
	total := regs{}
	for _, b := range x.Bindings {
		s := f.shapeOf(b).size
		from, size = append(from, f.operand(b)), append(size, s)
		total = total.plus(s)
	}
	mk, body := f.machine.funcMaker(fn.Signature), f.machine.closureBodyOf(fn)
	f.emitGoFunc(func(_ *thread, pregs, nregs rtype.Pointer) {
		var ptrs []rtype.Pointer
		var nums []uint64
		if total.ptr > 0 {
			ptrs = make([]rtype.Pointer, 0, total.ptr)
		}
		if total.num > 0 {
			nums = make([]uint64, 0, total.num)
		}
		for i, l := range from {
			if s := size[i]; s.ptr > 0 {
				ptrs = append(ptrs, rtype.Slice[rtype.Pointer](rtype.Add(pregs, int(l.ptr)*8), int(s.ptr))...)
			}
			if s := size[i]; s.num > 0 {
				nums = append(nums, rtype.Slice[uint64](rtype.Add(nregs, int(l.num)*8), int(s.num))...)
			}
		}
		*rtype.At[rtype.Pointer](pregs, dst.ptr*8) = mk.Make(body, ptrs, nums).Value()
	})
}
