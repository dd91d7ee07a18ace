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

// For each type of the type checker, typeOf finds its shape, which says how registers hold a value,
// and a real Go run-time type. That type comes from the farm binary if it is there, else from
// package reflect if that can create it. Package rtype builds the rest, above all the program's
// named types with their methods. The end of the file computes the layouts that rtype needs.

// vmType contains everything that the VM knows about a type: the type checker's type, the run-time
// type, and the shape of its values.
type vmType struct {
	goType      types.Type
	reflectType reflect.Type
	runtimeType rtype.Type
	*shape
	plain *vmType // the type in unoptimised code (modePlain), if it has another shape there

	funcMaker atomic.Pointer[rtype.FuncMaker]  // makes values of a function type
	signature atomic.Pointer[*rtype.Signature] // see valueSignature
	itabs     sync.Map                         // rtype.Type → rtype.Pointer; see itabFor
}

// typeTable creates run-time types. recordLocalTypes locks mu; the callers of all other methods
// must hold it.
type typeTable struct {
	mu            sync.Mutex
	machine       *Machine
	prog          *ssa.Program
	types         typeutil.Map                      // types.Type → *vmType
	reflectTypes  typeutil.Map                      // types.Type → reflect.Type
	staticTypes   sync.Map                          // rtype.Type → types.Type
	methodSets    sync.Map                          // rtype.Type → *methodSet, for types that the table has built
	depth         int                               // nested calls of reflectType
	pendingTypes  []pendingMethods                  // wait until depth is 0
	builders      []*rtype.TypeBuilder              // for Machine.Close
	genericOwners map[*types.TypeName]*ssa.Function // see localtypes.go
	scanned       map[*types.Package]bool           // native packages that were searched for unexported types
	unexported    map[*types.TypeName]reflect.Type  // the types that were found there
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

// sizes gives the sizes of compiled Go, which are the same on all supported processors.
var sizes = types.SizesFor("gc", "amd64")

// compileError is the panic value for code or a type that the VM does not support.
type compileError struct {
	msg     string
	pos     string // position of the code that needs it
	refused bool   // see LoadError.Refused
}

func (e *compileError) Error() string { return e.msg }

// typeOf returns the VM's description of t. It panics with a *compileError if the VM does not
// support t.
func (m *Machine) typeOf(t types.Type) *vmType {
	tt := &m.types
	tt.mu.Lock()
	defer tt.mu.Unlock()
	if cached := tt.types.At(t); cached != nil {
		return cached.(*vmType)
	}
	rt := tt.reflectType(t)
	typ := &vmType{goType: t, reflectType: rt, runtimeType: rtype.TypeOf(rt)}
	typ.shape = tt.shapeOf(t, typ.runtimeType)
	if typ.hasArray { // unoptimised code (modePlain) boxes all arrays
		typ.plain = &vmType{goType: t, reflectType: rt, runtimeType: typ.runtimeType, shape: boxedShape(typ.runtimeType)}
	}
	tt.types.Set(t, typ)
	return typ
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

// registerShape returns the shape of a type whose values fit into registers. It returns nil if they
// are boxed: kept in memory, with their address in a register.
func (tt *typeTable) registerShape(t types.Type) *shape {
	switch u := t.Underlying().(type) {
	case *types.Basic:
		switch u.Kind() {
		case types.Complex64:
			return complexShape(scalarF32, 4)
		case types.Complex128, types.UntypedComplex:
			return complexShape(scalar64, wordSize)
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
		offsets := fieldOffsets(u)
		for i := range u.NumFields() {
			field := tt.registerShape(u.Field(i).Type())
			if field == nil {
				return nil
			}
			s.appendField(field, int32(offsets[i]))
			if s.size.ptr+s.size.num > maxValueRegisters {
				return nil
			}
		}
		return s
	case *types.Array:
		if sizes.Sizeof(t) == 0 {
			return &shape{}
		}
		if isWord(u.Elem()) && u.Len() <= maxRegisterArray {
			s := &shape{hasArray: true}
			for i := range int32(u.Len()) {
				s.appendField(scalarShape(scalar64), i*wordSize)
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

// basicScalar returns the representation of a basic type that is not complex.
func basicScalar(basic *types.Basic) scalarKind {
	switch basic.Kind() {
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

func complexShape(part scalarKind, partSize int32) *shape {
	s := &shape{}
	s.appendField(scalarShape(part), 0)
	s.appendField(scalarShape(part), partSize)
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
	if cached := tt.reflectTypes.At(t); cached != nil {
		return cached.(reflect.Type)
	}
	tt.depth++
	rt := tt.makeType(t)
	tt.depth--
	tt.reflectTypes.Set(t, rt)
	tt.staticTypes.LoadOrStore(rtype.TypeOf(rt), t)
	// Methods are added only at the outermost call, when the types in their signatures can be
	// completed.
	for tt.depth == 0 && len(tt.pendingTypes) > 0 {
		pending := tt.pendingTypes[0]
		tt.pendingTypes = tt.pendingTypes[1:]
		tt.depth++
		tt.setMethods(pending)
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
		dir := reflect.BothDir
		switch t.Dir() {
		case types.SendOnly:
			dir = reflect.SendDir
		case types.RecvOnly:
			dir = reflect.RecvDir
		}
		if size := sizes.Sizeof(t.Elem()); size > maxChanElem {
			panic(&compileError{msg: fmt.Sprintf("the elements of a channel have %d bytes, but the limit is %d; send pointers instead", size, maxChanElem)})
		}
		return reflect.ChanOf(dir, tt.reflectType(t.Elem()))
	case *types.Signature:
		return reflect.FuncOf(tt.tupleTypes(t.Params()), tt.tupleTypes(t.Results()), t.Variadic())
	case *types.Interface:
		if t.NumMethods() == 0 {
			return reflect.TypeFor[any]()
		}
		builder := rtype.NewInterfaceBuilder(typeString(t), "main", false /* named */)
		tt.reflectTypes.Set(t, builder.Type()) // before the methods, which may mention t
		tt.setInterfaceMethods(builder, t)
		return builder.Type()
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
	packageName := func(p *types.Package) string { return p.Name() }
	if named, ok := t.(*types.Named); ok && named.TypeArgs().Len() > 0 {
		var args []string
		for arg := range named.TypeArgs().Types() {
			args = append(args, typeArgName(arg))
		}
		text := named.Obj().Name() + "[" + strings.Join(args, ",") + "]"
		if named.Obj().Pkg() != nil {
			text = named.Obj().Pkg().Name() + "." + text
		}
		return text
	}
	s := types.TypeString(t, packageName)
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
	obj := t.Obj()
	if obj.Pkg() == nil {
		return reflect.TypeFor[error]() // the only other predeclared named type, comparable, is not the type of a value
	}
	isPackageLevel := obj.Parent() == obj.Pkg().Scope()
	if t.TypeArgs().Len() == 0 && isPackageLevel {
		if rt := tt.nativeType(t); rt != nil {
			return rt
		}
	}
	text, path := tt.typeName(t), obj.Pkg().Path()
	iface, isInterface := t.Underlying().(*types.Interface)
	if !isInterface {
		return tt.buildType(t, text, path, true /* named */)
	}
	if iface.NumMethods() == 0 {
		layout := rtype.Layout{Kind: reflect.Interface, Size: 2 * wordSize, Align: wordSize, Pointers: []uintptr{0, wordSize}, Comparable: true}
		builder := rtype.NewTypeBuilder(text, path, true /* named */, layout, 0 /* methods */, 0 /* ptrMethods */)
		builder.SetInterfaceMethods(nil, token.IsExported)
		return builder.Type()
	}
	builder := rtype.NewInterfaceBuilder(text, path, true /* named */)
	tt.reflectTypes.Set(t, builder.Type()) // before the methods, which may mention t
	tt.setInterfaceMethods(builder, iface)
	return builder.Type()
}

// nativeType returns the run-time type that the farm binary has for t, or nil.
func (tt *typeTable) nativeType(t *types.Named) reflect.Type {
	obj := t.Obj()
	rt := tt.machine.symbols.Type(obj.Pkg().Path(), obj.Name())
	if rt == nil {
		rt = tt.unexportedType(obj)
	}
	// The symbols may replace a type on purpose by one with another import path and layout.
	if rt != nil && rt.PkgPath() == obj.Pkg().Path() && !sameLayout(t, rt) {
		panic(&compileError{refused: true, msg: fmt.Sprintf("the type %s has an unknown layout in %s; build farm with Go 1.27", t, runtime.Version())})
	}
	return rt
}

func (tt *typeTable) setInterfaceMethods(builder *rtype.TypeBuilder, iface *types.Interface) {
	methods := make([]rtype.InterfaceMethod, 0, iface.NumMethods())
	for i := range iface.NumMethods() {
		method := iface.Method(i)
		methods = append(methods, rtype.InterfaceMethod{Name: method.Name(), Type: tt.reflectType(withoutReceiver(method.Signature()))})
	}
	sort.Slice(methods, func(i, j int) bool { return methods[i].Name < methods[j].Name })
	builder.SetInterfaceMethods(methods, token.IsExported)
}

func withoutReceiver(s *types.Signature) *types.Signature {
	return types.NewSignatureType(nil, nil, nil, s.Params(), s.Results(), s.Variadic())
}

// buildType creates a run-time type that does not exist in the farm binary.
func (tt *typeTable) buildType(t types.Type, text, path string, named bool) reflect.Type {
	valueMethods, pointerMethods := tt.methodsOf(t), tt.methodsOf(types.NewPointer(t))
	builder := rtype.NewTypeBuilder(text, path, named, layoutOf(t), len(valueMethods), len(pointerMethods))
	tt.builders = append(tt.builders, builder)
	tt.reflectTypes.Set(t, builder.Type()) // before the fields, which may mention t
	tt.pendingTypes = append(tt.pendingTypes, pendingMethods{builder: builder, goType: t, valueMethods: valueMethods, pointerMethods: pointerMethods})
	if s, ok := t.Underlying().(*types.Struct); ok {
		builder.SetFields(tt.structFields(s))
	} else {
		builder.SetUnderlying(tt.reflectType(t.Underlying()))
	}
	return builder.Type()
}

func (tt *typeTable) structFields(s *types.Struct) []rtype.Field {
	offsets := fieldOffsets(s)
	fields := make([]rtype.Field, s.NumFields())
	for i := range fields {
		field := s.Field(i)
		fields[i] = rtype.Field{
			Name: field.Name(), Tag: celljson.RuntimeTag(s.Tag(i)), Type: tt.reflectType(field.Type()), Offset: uintptr(offsets[i]),
			Embedded: field.Embedded(), Exported: field.Exported(),
		}
	}
	return fields
}

// structType returns the run-time type of an unnamed struct. It prefers package reflect, whose
// result is identical to the same type in native code.
func (tt *typeTable) structType(s *types.Struct) reflect.Type {
	for field := range s.Fields() {
		if field.Embedded() || field.Name() == "_" { // reflect.StructOf does not support these
			return tt.buildType(s, typeString(s), "main", false /* named */)
		}
	}
	fields := make([]reflect.StructField, s.NumFields())
	for i := range fields {
		field := s.Field(i)
		fields[i] = reflect.StructField{Name: field.Name(), Type: tt.reflectType(field.Type()), Tag: reflect.StructTag(celljson.RuntimeTag(s.Tag(i)))}
		if !field.Exported() {
			fields[i].PkgPath = field.Pkg().Path()
		}
	}
	return reflect.StructOf(fields)
}

// methodsOf returns the methods of a type, sorted by name. A run-time type has no generic methods.
func (tt *typeTable) methodsOf(t types.Type) []*types.Selection {
	set := tt.prog.MethodSets.MethodSet(t)
	var methods []*types.Selection
	for m := range set.Methods() {
		if m.Obj().(*types.Func).Signature().TypeParams() == nil {
			methods = append(methods, m)
		}
	}
	sort.Slice(methods, func(i, j int) bool { return methods[i].Obj().Name() < methods[j].Obj().Name() })
	return methods
}

func (tt *typeTable) setMethods(pending pendingMethods) {
	for _, isPointer := range []bool{false, true} {
		selections, recv, rt := pending.valueMethods, pending.goType, pending.builder.Type()
		if isPointer {
			selections, recv, rt = pending.pointerMethods, types.NewPointer(pending.goType), pending.builder.PointerType()
		}
		set := &methodSet{recvType: recv, byName: map[string]*types.Selection{}}
		var methods []rtype.Method
		for _, sel := range selections {
			decl := sel.Obj().(*types.Func)
			set.byName[decl.Name()] = sel
			sig := withoutReceiver(decl.Signature())
			method := rtype.Method{Name: decl.Name(), Type: tt.reflectType(sig)}
			if decl.Exported() { // native code calls no other methods of the program
				method.InterfaceCall, method.DirectCall = tt.methodFuncs(rt, recv, sel, sig)
			}
			methods = append(methods, method)
		}
		if err := pending.builder.SetMethods(isPointer, methods); err != nil {
			panic(&compileError{msg: err.Error()})
		}
		tt.methodSets.Store(rtype.TypeOf(rt), set)
	}
}

// methodFuncs returns the two function values by which native code calls a method. The first
// receives the data word of an interface, and the second receives the receiver itself. The second
// is nil if the data word is the receiver.
func (tt *typeTable) methodFuncs(rt reflect.Type, recv types.Type, sel *types.Selection, sig *types.Signature) (interfaceCall, directCall rtype.Pointer) {
	resultTypes := tt.tupleTypes(sig.Results())
	// With indirect, native code passes the address of the receiver.
	makeFunc := func(recvParam reflect.Type, indirect bool) rtype.Pointer {
		recvShape := tt.shapeOf(recv, rtype.TypeOf(rt))
		if indirect {
			recvShape = scalarShape(scalarPtr)
		}
		// All pointers are passed in the same way. One type for them saves memory, because package
		// reflect keeps every function type forever.
		if recvParam.Kind() == reflect.Pointer {
			recvParam = basicTypes[types.UnsafePointer]
		}
		paramTypes := append([]reflect.Type{recvParam}, tt.tupleTypes(sig.Params())...)
		body := &methodBody{machine: tt.machine, method: sel, recvType: recv, indirect: indirect, resultTypes: resultTypes}
		funcType := reflect.FuncOf(paramTypes, resultTypes, sig.Variadic())
		signature := callSignature(funcType, recvShape, tt.tupleShapes(sig.Params()), tt.tupleShapes(sig.Results()))
		return rtype.NewWordFuncMaker(funcType, signature).Make(body, nil /* ptrs */, nil /* nums */).Value()
	}
	if rtype.IsDirectIface(rtype.TypeOf(rt)) {
		return makeFunc(rt, false /* indirect */), nil
	}
	return makeFunc(reflect.PointerTo(rt), true /* indirect */), makeFunc(rt, false /* indirect */)
}

// layoutOf returns the properties of t that are known before the types of its components exist.
func layoutOf(t types.Type) rtype.Layout {
	layout := rtype.Layout{
		Kind: kindOf(t), Size: uintptr(sizes.Sizeof(t)), Align: uintptr(sizes.Alignof(t)),
		Comparable: types.Comparable(t), EqualAsBytes: equalAsBytes(t),
	}
	layout.Pointers = appendPointerOffsets(t, 0, nil)
	if sig, ok := t.Underlying().(*types.Signature); ok {
		layout.Params = sig.Params().Len() + sig.Results().Len()
	}
	return layout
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
func appendPointerOffsets(t types.Type, off uintptr, offsets []uintptr) []uintptr {
	switch u := t.Underlying().(type) {
	case *types.Basic:
		if u.Kind() == types.String || u.Kind() == types.UnsafePointer {
			offsets = append(offsets, off)
		}
	case *types.Pointer, *types.Slice, *types.Map, *types.Chan, *types.Signature:
		offsets = append(offsets, off)
	case *types.Interface:
		offsets = append(offsets, off, off+wordSize)
	case *types.Array:
		if len(appendPointerOffsets(u.Elem(), 0, nil)) == 0 {
			return offsets
		}
		for i := range u.Len() {
			offsets = appendPointerOffsets(u.Elem(), off+uintptr(i*sizes.Sizeof(u.Elem())), offsets)
		}
	case *types.Struct:
		for i, fieldOffset := range fieldOffsets(u) {
			offsets = appendPointerOffsets(u.Field(i).Type(), off+uintptr(fieldOffset), offsets)
		}
	}
	return offsets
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
		end := int64(0) // of the previous field; a gap is padding, whose bytes are arbitrary
		for i, offset := range fieldOffsets(u) {
			field := u.Field(i)
			if offset != end || field.Name() == "_" || !equalAsBytes(field.Type()) {
				return false
			}
			end = offset + sizes.Sizeof(field.Type())
		}
		return end == sizes.Sizeof(t)
	}
	return false
}

// itabFor returns the type word of a value of the interface type t with the given dynamic type, and
// reports whether that type implements t. The type word is an itab if t has methods, and otherwise
// the dynamic type itself.
func (t *vmType) itabFor(dynType rtype.Type) (rtype.Pointer, bool) {
	if t.reflectType.NumMethod() == 0 {
		return dynType, true
	}
	if itab, ok := t.itabs.Load(dynType); ok {
		cached := itab.(rtype.Pointer) // nil if the type does not implement t
		return cached, cached != nil
	}
	var itab rtype.Pointer
	if rtype.Reflect(dynType).Implements(t.reflectType) {
		itab = rtype.Itab(t.runtimeType, dynType)
	}
	t.itabs.Store(dynType, itab)
	return itab, itab != nil
}

// hasMethods reports whether t is an interface type with methods. The type word of its values is an
// itab instead of a type.
func (t *vmType) hasMethods() bool { return t.reflectType.NumMethod() > 0 }
