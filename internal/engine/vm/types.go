package vm

import (
	"fmt"
	"go/token"
	"go/types"
	"reflect"
	"runtime"
	"sort"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/tools/go/ssa"
	"golang.org/x/tools/go/types/typeutil"

	celljson "farm/internal/base/text/celljson"
	"farm/internal/engine/vm/rtype"
)

// vmType contains everything that the VM knows about a type: the type checker's type, the run-time
// type, and the shape of its values.
type vmType struct {
	goType      types.Type
	reflectType reflect.Type
	runtimeType rtype.Type
	*shape
	plain *vmType // the same type in modePlain, if its shape is another one there

	funcMaker atomic.Pointer[rtype.FuncMaker]  // makes values of a function type
	signature atomic.Pointer[*rtype.Signature] // see valueSignature
	itabs     sync.Map                         // for an interface type: rtype.Type → rtype.Pointer, the itab, or nil if the type does not implement the interface
}

// typeTable creates run-time types. recordLocalTypes locks mu; the callers of all other methods
// must hold it.
type typeTable struct {
	mu            sync.Mutex
	machine       *Machine
	prog          *ssa.Program
	types         typeutil.Map // types.Type → *vmType
	reflectTypes  typeutil.Map // types.Type → reflect.Type
	methodSets    sync.Map     // rtype.Type → *methodSet, for types that the table has built
	staticTypes   sync.Map     // rtype.Type → types.Type
	depth         int          // nested calls of reflectType
	pending       []pendingMethods
	genericOwners map[*types.TypeName]*ssa.Function // types declared in instances of generic functions → the instance
	builders      []*rtype.TypeBuilder
	scanned       map[*types.Package]bool // native packages that were searched for unexported types
	unexported    map[*types.TypeName]reflect.Type
}

// pendingMethods is a new type whose methods are still missing. The table adds them when all types
// in their signatures exist.
type pendingMethods struct {
	builder                      *rtype.TypeBuilder
	goType                       types.Type
	valueMethods, pointerMethods []*types.Selection
}

// methodSet contains the methods of a type that the table has built.
type methodSet struct {
	recvType types.Type
	byName   map[string]*types.Selection
}

var sizes = types.SizesFor("gc", "amd64")

// compileError is the panic value for code or a type that the VM does not support.
type compileError struct {
	msg     string
	pos     string // position of the code that needs it
	refused bool
}

func (e *compileError) Error() string { return e.msg }

// typeOf returns the VM's description of t. It panics with a *compileError if the VM does not
// support t.
func (m *Machine) typeOf(t types.Type) *vmType {
	tt := &m.types
	tt.mu.Lock()
	defer tt.mu.Unlock()
	if x := tt.types.At(t); x != nil {
		return x.(*vmType)
	}
	rt := tt.reflectType(t)
	x := &vmType{goType: t, reflectType: rt, runtimeType: rtype.TypeOf(rt)}
	x.shape = tt.shapeOf(t, x.runtimeType)
	if x.hasArray { // unoptimised code (modePlain) boxes all arrays
		x.plain = &vmType{goType: t, reflectType: rt, runtimeType: x.runtimeType, shape: boxedShape(x.runtimeType)}
	}
	tt.types.Set(t, x)
	return x
}

// reflectOf returns the run-time type of t.
func (m *Machine) reflectOf(t types.Type) reflect.Type { return m.typeOf(t).reflectType }

func (tt *typeTable) shapeOf(t types.Type, rt rtype.Type) *shape {
	s := tt.registerShape(t)
	if s == nil {
		return boxedShape(rt)
	}
	s.runtimeType = rt
	return s
}

// registerShape returns the shape of a type whose values fit into registers, or nil if they are
// boxed.
func (tt *typeTable) registerShape(t types.Type) *shape {
	switch u := t.Underlying().(type) {
	case *types.Basic:
		switch u.Kind() {
		case types.Complex64:
			return complexShape(scalarF32, 4)
		case types.Complex128, types.UntypedComplex:
			return complexShape(scalar64, 8)
		}
		return scalarShape(basicScalar(u))
	case *types.Pointer, *types.Map, *types.Chan, *types.Signature:
		return scalarShape(scalarPtr)
	case *types.Slice:
		return scalarShape(scalarSlice)
	case *types.Interface:
		return scalarShape(scalarIface)
	case *types.Struct:
		s := &shape{}
		offs := fieldOffsets(u)
		for i := range u.NumFields() {
			x := tt.registerShape(u.Field(i).Type())
			if x == nil {
				return nil
			}
			s.appendField(x, int32(offs[i]))
			if s.size.ptr+s.size.num > maxValueRegisters {
				return nil
			}
		}
		return s
	case *types.Array:
		if sizes.Sizeof(t) == 0 {
			return &shape{}
		}
		elem, ok := u.Elem().Underlying().(*types.Basic)
		if ok && isRealNumber(elem) && basicScalar(elem) == scalar64 && u.Len() <= maxRegisterArray {
			s := &shape{hasArray: true}
			for i := range int32(u.Len()) {
				s.appendField(scalarShape(scalar64), i*8)
			}
			return s
		}
	case *types.Tuple:
		return &shape{}
	}
	return nil
}

func fieldOffsets(u *types.Struct) []int64 {
	fields := make([]*types.Var, u.NumFields())
	for i := range fields {
		fields[i] = u.Field(i)
	}
	return sizes.Offsetsof(fields)
}

func basicScalar(b *types.Basic) scalarKind {
	switch b.Kind() {
	case types.Bool, types.Uint8, types.UntypedBool:
		return scalarU8
	case types.Int8:
		return scalarI8
	case types.Int16:
		return scalarI16
	case types.Int32, types.UntypedRune:
		return scalarI32
	case types.Uint16:
		return scalarU16
	case types.Uint32:
		return scalarU32
	case types.Float32:
		return scalarF32
	case types.String, types.UntypedString:
		return scalarStr
	case types.UnsafePointer, types.UntypedNil:
		return scalarPtr
	}
	return scalar64
}

func complexShape(k scalarKind, size int32) *shape {
	s := &shape{}
	s.appendField(scalarShape(k), 0)
	s.appendField(scalarShape(k), size)
	return s
}

var basicTypes = map[types.BasicKind]reflect.Type{
	types.Bool: reflect.TypeFor[bool](), types.Int: reflect.TypeFor[int](), types.Int8: reflect.TypeFor[int8](),
	types.Int16: reflect.TypeFor[int16](), types.Int32: reflect.TypeFor[int32](), types.Int64: reflect.TypeFor[int64](),
	types.Uint: reflect.TypeFor[uint](), types.Uint8: reflect.TypeFor[uint8](), types.Uint16: reflect.TypeFor[uint16](),
	types.Uint32: reflect.TypeFor[uint32](), types.Uint64: reflect.TypeFor[uint64](), types.Uintptr: reflect.TypeFor[uintptr](),
	types.Float32: reflect.TypeFor[float32](), types.Float64: reflect.TypeFor[float64](),
	types.Complex64: reflect.TypeFor[complex64](), types.Complex128: reflect.TypeFor[complex128](),
	types.String: reflect.TypeFor[string](), types.UnsafePointer: reflect.TypeFor[rtype.Pointer](),
	types.UntypedBool: reflect.TypeFor[bool](), types.UntypedInt: reflect.TypeFor[int](), types.UntypedRune: reflect.TypeFor[rune](),
	types.UntypedFloat: reflect.TypeFor[float64](), types.UntypedComplex: reflect.TypeFor[complex128](),
	types.UntypedString: reflect.TypeFor[string](), types.UntypedNil: reflect.TypeFor[rtype.Pointer](),
	types.Invalid: reflect.TypeFor[struct{}](),
}

// reflectType returns the run-time type of t. It creates the type if necessary.
func (tt *typeTable) reflectType(t types.Type) reflect.Type {
	t = types.Unalias(t)
	if x := tt.reflectTypes.At(t); x != nil {
		return x.(reflect.Type)
	}
	tt.depth++
	rt := tt.makeType(t)
	tt.depth--
	tt.reflectTypes.Set(t, rt)
	tt.staticTypes.LoadOrStore(rtype.TypeOf(rt), t)
	// Methods are added only at the outermost call, when the types in their signatures can be
	// completed.
	for tt.depth == 0 && len(tt.pending) > 0 {
		p := tt.pending[0]
		tt.pending = tt.pending[1:]
		tt.depth++
		tt.setMethods(p)
		tt.depth--
	}
	return rt
}

// maxChanElem is the greatest size of a channel's elements that the Go runtime supports, in bytes.
const maxChanElem = 1<<16 - 1

func (tt *typeTable) makeType(t types.Type) reflect.Type {
	switch t := t.(type) {
	case *types.Basic:
		return basicTypes[t.Kind()]
	case *types.Named:
		return tt.namedType(t)
	case *types.Pointer:
		return reflect.PointerTo(tt.reflectType(t.Elem()))
	case *types.Slice:
		return reflect.SliceOf(tt.reflectType(t.Elem()))
	case *types.Array:
		return reflect.ArrayOf(int(t.Len()), tt.reflectType(t.Elem()))
	case *types.Map:
		return reflect.MapOf(tt.reflectType(t.Key()), tt.reflectType(t.Elem()))
	case *types.Chan:
		d := reflect.BothDir
		switch t.Dir() {
		case types.SendOnly:
			d = reflect.SendDir
		case types.RecvOnly:
			d = reflect.RecvDir
		}
		if n := sizes.Sizeof(t.Elem()); n > maxChanElem {
			panic(&compileError{msg: fmt.Sprintf("the elements of a channel have %d bytes, but the limit is %d; send pointers instead", n, maxChanElem)})
		}
		return reflect.ChanOf(d, tt.reflectType(t.Elem()))
	case *types.Signature:
		return reflect.FuncOf(tt.tupleTypes(t.Params()), tt.tupleTypes(t.Results()), t.Variadic())
	case *types.Interface:
		if t.NumMethods() == 0 {
			return reflect.TypeFor[any]()
		}
		f := rtype.NewInterfaceBuilder(typeString(t), "main", false)
		tt.reflectTypes.Set(t, f.Type()) // before the methods, which may mention t
		tt.setInterfaceMethods(f, t)
		return f.Type()
	case *types.Struct:
		return tt.structType(t)
	case *types.TypeParam:
		panic(&compileError{msg: "the type parameter " + t.String() + " has no type argument; this is a bug in farm"})
	}
	return reflect.TypeFor[struct{}]() // package ssa uses some types that have no values at run time, such as tuples
}

func (tt *typeTable) tupleTypes(t *types.Tuple) (out []reflect.Type) {
	for v := range t.Variables() {
		out = append(out, tt.reflectType(v.Type()))
	}
	return out
}

func (tt *typeTable) tupleShapes(t *types.Tuple) (out []*shape) {
	for v := range t.Variables() {
		out = append(out, tt.shapeOf(v.Type(), rtype.TypeOf(tt.reflectType(v.Type()))))
	}
	return out
}

// typeString formats a type like package reflect: with the names of packages, but with import paths
// in type arguments.
func typeString(t types.Type) string {
	name := func(p *types.Package) string { return p.Name() }
	if n, ok := t.(*types.Named); ok && n.TypeArgs().Len() > 0 {
		var args []string
		for a := range n.TypeArgs().Types() {
			args = append(args, typeArgName(a))
		}
		text := n.Obj().Name() + "[" + strings.Join(args, ",") + "]"
		if n.Obj().Pkg() != nil {
			text = n.Obj().Pkg().Name() + "." + text
		}
		return text
	}
	s := types.TypeString(t, name)
	switch t.(type) {
	case *types.Struct:
		s = strings.Replace(s, "struct{", "struct { ", 1)
	case *types.Interface:
		s = strings.Replace(s, "interface{", "interface { ", 1)
	default:
		return s
	}
	return strings.TrimSuffix(s, "}") + " }"
}

func (tt *typeTable) namedType(t *types.Named) reflect.Type {
	o := t.Obj()
	if o.Pkg() == nil {
		return reflect.TypeFor[error]() // the only other predeclared named type, comparable, is not the type of a value
	}
	path := o.Pkg().Path()
	if t.TypeArgs().Len() == 0 && o.Parent() == o.Pkg().Scope() {
		if rt := tt.nativeType(t); rt != nil {
			return rt
		}
	}
	text := tt.typeName(t)
	if i, ok := t.Underlying().(*types.Interface); ok {
		if i.NumMethods() == 0 {
			f := rtype.NewTypeBuilder(text, path, true, rtype.Layout{Kind: reflect.Interface, Size: 16, Align: 8, Pointers: []uintptr{0, 8}, Comparable: true}, 0, 0)
			f.SetInterfaceMethods(nil, token.IsExported)
			return f.Type()
		}
		f := rtype.NewInterfaceBuilder(text, path, true)
		tt.reflectTypes.Set(t, f.Type())
		tt.setInterfaceMethods(f, i)
		return f.Type()
	}
	return tt.buildType(t, text, path, true)
}

// nativeType returns the run-time type that the farm binary has for t, or nil.
func (tt *typeTable) nativeType(t *types.Named) reflect.Type {
	o := t.Obj()
	rt := tt.machine.symbols.Type(o.Pkg().Path(), o.Name())
	if rt == nil {
		rt = tt.unexportedType(o)
	}
	// A type that the host supplies in place of the declared one has another import path.
	if rt != nil && rt.PkgPath() == o.Pkg().Path() && !sameLayout(t, rt) {
		panic(&compileError{refused: true, msg: fmt.Sprintf("the type %s has an unknown layout in %s; build farm with Go 1.27", t, runtime.Version())})
	}
	return rt
}

func (tt *typeTable) setInterfaceMethods(f *rtype.TypeBuilder, t *types.Interface) {
	ms := make([]rtype.InterfaceMethod, 0, t.NumMethods())
	for i := range t.NumMethods() {
		x := t.Method(i)
		ms = append(ms, rtype.InterfaceMethod{Name: x.Name(), Type: tt.reflectType(withoutReceiver(x.Signature()))})
	}
	sort.Slice(ms, func(i, j int) bool { return ms[i].Name < ms[j].Name })
	f.SetInterfaceMethods(ms, token.IsExported)
}

func withoutReceiver(s *types.Signature) *types.Signature {
	return types.NewSignatureType(nil, nil, nil, s.Params(), s.Results(), s.Variadic())
}

// buildType creates a run-time type that does not exist in the farm binary.
func (tt *typeTable) buildType(t types.Type, text, path string, named bool) reflect.Type {
	val, ptrs := tt.methodsOf(t), tt.methodsOf(types.NewPointer(t))
	f := rtype.NewTypeBuilder(text, path, named, layoutOf(t), len(val), len(ptrs))
	tt.builders = append(tt.builders, f)
	tt.reflectTypes.Set(t, f.Type())
	tt.pending = append(tt.pending, pendingMethods{f, t, val, ptrs})
	if s, ok := t.Underlying().(*types.Struct); ok {
		f.SetFields(tt.structFields(s))
	} else {
		f.SetUnderlying(tt.reflectType(t.Underlying()))
	}
	return f.Type()
}

func (tt *typeTable) structFields(s *types.Struct) []rtype.Field {
	offs := fieldOffsets(s)
	out := make([]rtype.Field, s.NumFields())
	for i := range out {
		v := s.Field(i)
		out[i] = rtype.Field{Name: v.Name(), Tag: celljson.RuntimeTag(s.Tag(i)), Type: tt.reflectType(v.Type()), Offset: uintptr(offs[i]), Embedded: v.Embedded(), Exported: v.Exported()}
	}
	return out
}

// structType returns the run-time type of an unnamed struct. Package reflect can create it if the
// struct has no embedded fields, so that it is identical to the same type in native code.
func (tt *typeTable) structType(s *types.Struct) reflect.Type {
	// own is set if package reflect cannot create the type, so that the VM must build it.
	own := false
	for v := range s.Fields() {
		own = own || v.Embedded() || v.Name() == "_" || !token.IsExported(v.Name()) && v.Exported()
	}
	if own {
		return tt.buildType(s, typeString(s), "main", false)
	}
	fields := make([]reflect.StructField, s.NumFields())
	for i := range fields {
		v := s.Field(i)
		fields[i] = reflect.StructField{Name: v.Name(), Type: tt.reflectType(v.Type()), Tag: reflect.StructTag(celljson.RuntimeTag(s.Tag(i)))}
		if !v.Exported() {
			fields[i].PkgPath = v.Pkg().Path()
		}
	}
	return reflect.StructOf(fields)
}

// methodsOf returns the methods of a type, sorted by name. A run-time type has no generic methods.
func (tt *typeTable) methodsOf(t types.Type) []*types.Selection {
	set := tt.prog.MethodSets.MethodSet(t)
	var out []*types.Selection
	for m := range set.Methods() {
		if m.Obj().(*types.Func).Signature().TypeParams() == nil {
			out = append(out, m)
		}
	}
	sort.Slice(out, func(i, j int) bool { return out[i].Obj().Name() < out[j].Obj().Name() })
	return out
}

func (tt *typeTable) setMethods(p pendingMethods) {
	for _, ptr := range []bool{false, true} {
		list, t, rt := p.valueMethods, p.goType, p.builder.Type()
		if ptr {
			list, t, rt = p.pointerMethods, types.NewPointer(p.goType), p.builder.PointerType()
		}
		set := &methodSet{recvType: t, byName: map[string]*types.Selection{}}
		var ms []rtype.Method
		for _, sel := range list {
			o := sel.Obj().(*types.Func)
			set.byName[o.Name()] = sel
			sig := withoutReceiver(o.Signature())
			x := rtype.Method{Name: o.Name(), Type: tt.reflectType(sig)}
			if o.Exported() {
				x.InterfaceCall, x.DirectCall = tt.methodFuncs(rt, t, sel, sig)
			}
			ms = append(ms, x)
		}
		if err := p.builder.SetMethods(ptr, ms); err != nil {
			panic(&compileError{msg: err.Error()})
		}
		tt.methodSets.Store(rtype.TypeOf(rt), set)
	}
}

// methodFuncs returns the two function values by which native code calls a method. The first
// receives the data word of an interface, and the second receives the receiver itself. The second
// is nil if the data word is the receiver.
func (tt *typeTable) methodFuncs(rt reflect.Type, recv types.Type, sel *types.Selection, sig *types.Signature) (call, direct rtype.Pointer) {
	out := tt.tupleTypes(sig.Results())
	fn := func(arg reflect.Type, indirect bool) rtype.Pointer {
		recvShape := tt.shapeOf(recv, rtype.TypeOf(rt))
		if indirect {
			recvShape = scalarShape(scalarPtr)
		}
		if arg.Kind() == reflect.Pointer { // all pointers are passed in the same way, and package reflect keeps every function type forever
			arg = basicTypes[types.UnsafePointer]
		}
		in := append([]reflect.Type{arg}, tt.tupleTypes(sig.Params())...)
		body := &methodBody{machine: tt.machine, method: sel, recvType: recv, indirect: indirect, resultTypes: out}
		ft := reflect.FuncOf(in, out, sig.Variadic())
		s := callSignature(ft, recvShape, tt.tupleShapes(sig.Params()), tt.tupleShapes(sig.Results()))
		return rtype.NewWordFuncMaker(ft, s).Make(body, nil, nil).Value()
	}
	if rtype.IsDirectIface(rtype.TypeOf(rt)) {
		return fn(rt, false), nil
	}
	return fn(reflect.PointerTo(rt), true), fn(rt, false)
}

// layoutOf returns the properties of t that are known before the types of its components exist.
func layoutOf(t types.Type) rtype.Layout {
	l := rtype.Layout{
		Kind: kindOf(t), Size: uintptr(sizes.Sizeof(t)), Align: uintptr(sizes.Alignof(t)),
		Comparable: types.Comparable(t), EqualAsBytes: equalAsBytes(t),
	}
	l.Pointers = appendPointerOffsets(t, 0, nil)
	if sig, ok := t.Underlying().(*types.Signature); ok {
		l.Params = sig.Params().Len() + sig.Results().Len()
	}
	return l
}

func kindOf(t types.Type) reflect.Kind {
	switch u := t.Underlying().(type) {
	case *types.Basic:
		return basicTypes[u.Kind()].Kind()
	case *types.Pointer:
		return reflect.Pointer
	case *types.Slice:
		return reflect.Slice
	case *types.Array:
		return reflect.Array
	case *types.Map:
		return reflect.Map
	case *types.Chan:
		return reflect.Chan
	case *types.Signature:
		return reflect.Func
	case *types.Interface:
		return reflect.Interface
	}
	return reflect.Struct
}

// appendPointerOffsets appends the offset of each pointer in a value that begins at off.
func appendPointerOffsets(t types.Type, off uintptr, list []uintptr) []uintptr {
	switch u := t.Underlying().(type) {
	case *types.Basic:
		if u.Kind() == types.String || u.Kind() == types.UnsafePointer {
			list = append(list, off)
		}
	case *types.Pointer, *types.Slice, *types.Map, *types.Chan, *types.Signature:
		list = append(list, off)
	case *types.Interface:
		list = append(list, off, off+8)
	case *types.Array:
		if len(appendPointerOffsets(u.Elem(), 0, nil)) == 0 {
			return list
		}
		for i := range u.Len() {
			list = appendPointerOffsets(u.Elem(), off+uintptr(i*sizes.Sizeof(u.Elem())), list)
		}
	case *types.Struct:
		for i, o := range fieldOffsets(u) {
			list = appendPointerOffsets(u.Field(i).Type(), off+uintptr(o), list)
		}
	}
	return list
}

// equalAsBytes reports whether two values of the type are equal exactly if their bytes are equal.
func equalAsBytes(t types.Type) bool {
	switch u := t.Underlying().(type) {
	case *types.Basic:
		return u.Info()&(types.IsBoolean|types.IsInteger) != 0 || u.Kind() == types.UnsafePointer
	case *types.Pointer, *types.Chan:
		return true
	case *types.Array:
		return equalAsBytes(u.Elem())
	case *types.Struct:
		end := int64(0)
		for i, o := range fieldOffsets(u) {
			v := u.Field(i)
			if o != end || v.Name() == "_" || !equalAsBytes(v.Type()) {
				return false
			}
			end = o + sizes.Sizeof(v.Type())
		}
		return end == sizes.Sizeof(t)
	}
	return false
}

// itabFor returns the type word of an interface value with static type x and dynamic type t, and
// reports whether t implements x.
func (x *vmType) itabFor(t rtype.Type) (rtype.Pointer, bool) {
	if x.reflectType.NumMethod() == 0 {
		return t, true
	}
	if tab, ok := x.itabs.Load(t); ok {
		p := tab.(rtype.Pointer)
		return p, p != nil
	}
	var tab rtype.Pointer
	if rtype.Reflect(t).Implements(x.reflectType) {
		tab = rtype.Itab(x.runtimeType, t)
	}
	x.itabs.Store(t, tab)
	return tab, tab != nil
}

// hasMethods reports whether x is an interface type with methods. The type word of its values is an
// itab instead of a type.
func (x *vmType) hasMethods() bool { return x.reflectType.NumMethod() > 0 }
