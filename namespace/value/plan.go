package value

import (
	"fmt"
	"go/types"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

// kind is the kind of a type in type descriptions. The numbers are part of the format.
type kind uint8

const (
	kInvalid kind = iota
	kBool
	kInt
	kInt8
	kInt16
	kInt32
	kInt64
	kUint
	kUint8
	kUint16
	kUint32
	kUint64
	kUintptr
	kFloat32
	kFloat64
	kComplex64
	kComplex128
	kString
	kUnsafePointer
	kArray
	kSlice
	kStruct
	kPointer
	kMap
	kInterface
	kFunc
	kChan
	kOpaque  // standard library type with an encoding of its own
	kRefused // type whose values cannot be stored
	kindEnd
)

var kindNames = [...]string{"invalid", "bool", "int", "int8", "int16", "int32", "int64", "uint", "uint8", "uint16",
	"uint32", "uint64", "uintptr", "float32", "float64", "complex64", "complex128", "string", "unsafe.Pointer"}

// maxPlanTypes limits the number of types that one static type mentions, directly or not.
const maxPlanTypes = 4096

// plan is a type prepared for the codec. It has the memory layout of the type's components and
// their encoding. A finished plan does not change, and goroutines share it.
type plan struct {
	kind    kind
	id      string // canonical text of the type; identical types have equal ids
	pkg     string // import path of a named type
	name    string // name with type arguments; empty for an unnamed type
	rt      reflect.Type
	typ     types.Type // static type; nil if only the reflect type is known
	size    uintptr
	minSize int  // least size of an encoded value, in bytes; Decode uses it to limit its allocations
	depth   int  // levels of nested arrays and structs
	refs    bool // values can contain references or can be refused, so graph.walk must visit them
	pins    int  // immutable values whose addresses a value contains, see the type pins
	digits  bool // a value contains a big.Int or a big.Rat, whose digits lie outside its memory
	len     int  // length of an array type
	key     *plan
	elem    *plan
	fields  []field
	opaque  *opaque
	reason  string // reason for kRefused, see UnserializableError.Reason
	standIn bool   // the engine represents this interface type by a struct
	unnamed bool   // set while the plan of an unnamed type is being built, before it has an id

	isMessage bool // a protobuf message that is stored by its fields, and whose code this process has

	tableOnce sync.Once
	table     *typeTable

	// Other packages cache here what they derive from the plan, so that it is freed with the plan.
	layout                   atomic.Value         // of a map's memory, for package track
	sentExactly, sentLoosely atomic.Pointer[plan] // for the modes of package gotypes

	unfindableOnce sync.Once
	unfindableID   string // result of unfindable
}

// storesItself reports whether methods of a type write its values, as strings. The plan can be nil.
func storesItself(pl *plan) bool { return pl != nil && pl.kind == kString && pl.opaque != nil }

type field struct {
	name     string
	tag      string
	embedded bool
	offset   uintptr
	plan     *plan
}

type planKey struct {
	t        types.Type
	rt       reflect.Type
	extended bool // whether the type may include extendedTypes
}

// maxCachedPlans limits the number of cached plans. A full cache is emptied. A plan refers to its
// static type, which refers to all types of its namespace, so each plan can keep kilobytes in
// memory if types are often declared again.
const maxCachedPlans = 1024

// planCache caches plans by type. A namespace keeps its static types between cells, so most
// lookups find a plan.
type planCache struct {
	mu    sync.RWMutex
	plans map[planKey]*plan
}

var plans = planCache{plans: map[planKey]*plan{}}

func (c *planCache) get(k planKey) *plan {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.plans[k]
}

// ClearCache removes all cached plans. Call it when many types will not be used again. The plans
// are rebuilt when needed. It may be called at any time.
func ClearCache() {
	plans.mu.Lock()
	defer plans.mu.Unlock()
	clear(plans.plans)
}

func (c *planCache) put(k planKey, p *plan) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.plans) >= maxCachedPlans {
		clear(c.plans)
	}
	c.plans[k] = p
}

// planOf returns the plan of static type t for a variable that memory holds as an rt. It refuses
// extendedTypes.
func planOf(t types.Type, rt reflect.Type) *plan { return planOfStatic(t, rt, false) }

// extendedPlanOf is planOf that accepts extendedTypes.
func extendedPlanOf(t types.Type, rt reflect.Type) *plan { return planOfStatic(t, rt, true) }

// planOfStatic returns the plan of static type t for a variable that memory holds as an rt. If t
// is nil, the plan follows from rt alone.
func planOfStatic(t types.Type, rt reflect.Type, extended bool) *plan {
	if t == nil {
		return planOfReflect(rt)
	}
	if compiled, ok := t.(compiledType); ok {
		return compiled.plan
	}
	if b, ok := t.(*types.Basic); ok {
		if p := basicPlans[b.Kind()]; p != nil && p.rt == rt {
			return p
		}
	}
	k := planKey{t, rt, extended}
	if p := plans.get(k); p != nil {
		return p
	}
	b := planBuilder{memo: map[planKey]*plan{}, extended: extended}
	p := b.ofStatic(t, rt)
	finishAll(b.memo)
	plans.put(k, p)
	return p
}

// planOfReflect returns the plan of a type without a static type, such as the type of a value in
// an interface.
func planOfReflect(rt reflect.Type) *plan {
	k := planKey{nil, rt, true}
	if p := plans.get(k); p != nil {
		return p
	}
	b := planBuilder{memo: map[planKey]*plan{}, extended: true}
	if t := namedWithin(rt); t != nil { // first, because it can mention rt
		b.ofReflect(t)
	}
	p := b.ofReflect(rt)
	finishAll(b.memo)
	plans.put(k, p)
	return p
}

// namedWithin returns the named type behind a pointer, slice, array or map type, or nil.
func namedWithin(t reflect.Type) reflect.Type {
	for t.Name() == "" {
		switch t.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
			t = t.Elem()
		default:
			return nil
		}
	}
	return t
}

var basicKinds = map[types.BasicKind]kind{
	types.Bool: kBool, types.Int: kInt, types.Int8: kInt8, types.Int16: kInt16, types.Int32: kInt32, types.Int64: kInt64,
	types.Uint: kUint, types.Uint8: kUint8, types.Uint16: kUint16, types.Uint32: kUint32, types.Uint64: kUint64,
	types.Uintptr: kUintptr, types.Float32: kFloat32, types.Float64: kFloat64, types.Complex64: kComplex64,
	types.Complex128: kComplex128, types.String: kString, types.UnsafePointer: kUnsafePointer,
}

var reflectKinds = map[reflect.Kind]kind{
	reflect.Bool: kBool, reflect.Int: kInt, reflect.Int8: kInt8, reflect.Int16: kInt16, reflect.Int32: kInt32,
	reflect.Int64: kInt64, reflect.Uint: kUint, reflect.Uint8: kUint8, reflect.Uint16: kUint16, reflect.Uint32: kUint32,
	reflect.Uint64: kUint64, reflect.Uintptr: kUintptr, reflect.Float32: kFloat32, reflect.Float64: kFloat64,
	reflect.Complex64: kComplex64, reflect.Complex128: kComplex128, reflect.String: kString,
	reflect.UnsafePointer: kUnsafePointer, reflect.Array: kArray, reflect.Slice: kSlice, reflect.Struct: kStruct,
	reflect.Pointer: kPointer, reflect.Map: kMap, reflect.Interface: kInterface, reflect.Func: kFunc, reflect.Chan: kChan,
}

// basicTypes has the reflect types of the predeclared types by kind.
var basicTypes = [kUnsafePointer + 1]reflect.Type{
	kBool: reflect.TypeFor[bool](), kInt: reflect.TypeFor[int](), kInt8: reflect.TypeFor[int8](),
	kInt16: reflect.TypeFor[int16](), kInt32: reflect.TypeFor[int32](), kInt64: reflect.TypeFor[int64](),
	kUint: reflect.TypeFor[uint](), kUint8: reflect.TypeFor[uint8](), kUint16: reflect.TypeFor[uint16](),
	kUint32: reflect.TypeFor[uint32](), kUint64: reflect.TypeFor[uint64](), kUintptr: reflect.TypeFor[uintptr](),
	kFloat32: reflect.TypeFor[float32](), kFloat64: reflect.TypeFor[float64](), kComplex64: reflect.TypeFor[complex64](),
	kComplex128: reflect.TypeFor[complex128](), kString: reflect.TypeFor[string](),
}

var (
	anyType   = reflect.TypeFor[any]()
	errorType = reflect.TypeFor[error]()
)

// basicPlans has the plans of the predeclared types by their number in go/types.
var basicPlans = func() (a [types.UnsafePointer + 1]*plan) {
	for bk, k := range basicKinds {
		if k == kUnsafePointer {
			continue
		}
		p := &plan{kind: k, id: kindNames[k], rt: basicTypes[k], typ: types.Typ[bk]}
		p.finish()
		a[bk] = p
	}
	return a
}()

// planBuilder builds the plan of one type and of the types that it mentions.
type planBuilder struct {
	memo     map[planKey]*plan // plans built so far, also unfinished ones
	extended bool              // whether the types may include extendedTypes
	// namesStructs gives each unnamed struct its text as a name, so that it can mention itself.
	namesStructs bool
}

// recursiveID is the id of a type that mentions itself although it has no name, as the recursive types of yaegi do.
const recursiveID = "recursive"

// withNamedStructs returns a plan that can encode such types. It returns other plans unchanged.
func withNamedStructs(pl *plan) *plan {
	if !slices.ContainsFunc(pl.singleTable().plans, func(p *plan) bool { return p.id == recursiveID }) {
		return pl
	}
	b := planBuilder{memo: map[planKey]*plan{}, extended: true, namesStructs: true}
	pl = b.ofReflect(pl.rt)
	finishAll(b.memo)
	return pl
}

// anchorWithin returns the type behind a pointer, slice, array or map type through which that type can mention
// itself, or nil.
func (b *planBuilder) anchorWithin(t reflect.Type) reflect.Type {
	for range maxTypeDepth {
		k := t.Kind()
		if t.Name() != "" || (k != reflect.Pointer && k != reflect.Slice && k != reflect.Array && k != reflect.Map) {
			break
		}
		t = t.Elem()
		isOwn := t.Name() != "" && !isLibrary(t.PkgPath())
		if isOwn || (b.namesStructs && t.Kind() == reflect.Struct) {
			return t
		}
	}
	return nil
}

// refuse turns p into the plan of a type whose values cannot be stored.
func (b *planBuilder) refuse(p *plan, id, reason string) *plan {
	p.kind, p.id, p.reason = kRefused, id, reason
	p.elem, p.key, p.fields, p.opaque = nil, nil, nil, nil
	return p
}

// ofStatic builds the plan of static type t for a variable that memory holds as an rt.
func (b *planBuilder) ofStatic(t types.Type, rt reflect.Type) *plan {
	t = types.Unalias(t)
	k := planKey{t, rt, b.extended}
	if p := b.memo[k]; p != nil {
		return p
	}
	p := &plan{rt: rt, typ: t, size: rt.Size(), id: typeID(t)}
	b.memo[k] = p
	if len(b.memo) > maxPlanTypes {
		return b.refuse(p, p.id, fmt.Sprintf("of a type that mentions more than %d types", maxPlanTypes))
	}
	if n, ok := t.(*types.Named); ok {
		if q := b.fillNamed(p, n); q != nil {
			return q
		}
	}
	b.fillUnderlying(p, t.Underlying())
	return p
}

// fillNamed sets the name of a named type. It returns the complete plan if rt is the same type in
// this process, and nil otherwise.
func (b *planBuilder) fillNamed(p *plan, n *types.Named) *plan {
	obj := n.Obj()
	if obj.Pkg() == nil { // error, comparable
		p.name = obj.Name()
		return nil
	}
	p.pkg, p.name = obj.Pkg().Path(), strings.TrimPrefix(p.id, obj.Pkg().Path()+".")
	if isLocal(obj) {
		return b.refuse(p, p.id, "of type "+obj.Name()+", which is declared inside a function")
	}
	pkg, name := storedName(p.rt)
	base, _, _ := strings.Cut(name, "[")
	if pkg == p.pkg && base == obj.Name() && p.pkg != declaredPath && p.pkg != libraryPath {
		q := b.ofReflect(p.rt)
		*p = plan{kind: q.kind, id: p.id, pkg: p.pkg, name: p.name, rt: q.rt, typ: n, size: q.size, len: q.len,
			key: q.key, elem: q.elem, fields: q.fields, opaque: q.opaque, reason: q.reason}
		return p
	}
	return nil
}

// declaredPath is the import path of the types that a namespace declares. An engine can make Go
// types with this path, but their static types have more information.
const declaredPath = "main"

// libraryPath is the import path of the library whose types the engine makes in the same way.
const libraryPath = "farm/coord"

// isLibrary reports whether a package belongs to the standard library or to gonum. Stored values describe its types, so
// their plans must not change.
func isLibrary(pkg string) bool { return isStdPackage(pkg) || strings.HasPrefix(pkg, "gonum.org/") }

// isLocal reports whether a type is declared inside a function.
func isLocal(o *types.TypeName) bool {
	return o.Pkg() != nil && o.Parent() != nil && o.Parent() != o.Pkg().Scope()
}

// fillUnderlying sets the properties of p that follow from its underlying type u.
func (b *planBuilder) fillUnderlying(p *plan, u types.Type) {
	want := reflect.Invalid
	switch u := u.(type) {
	case *types.Basic:
		p.kind = basicKinds[u.Kind()]
		if p.kind == kInvalid || reflectKinds[p.rt.Kind()] != p.kind {
			b.mismatch(p)
		}
		return
	case *types.Signature:
		p.kind = kFunc
		if p.rt.Kind() != reflect.Func && p.rt.Kind() != reflect.Pointer {
			b.mismatch(p)
		}
		return
	case *types.Interface:
		p.kind = kInterface
		p.standIn = IsStandIn(p.rt)
		if p.rt.Kind() != reflect.Interface && !p.standIn {
			b.mismatch(p)
		}
		return
	case *types.Array:
		want, p.kind, p.len = reflect.Array, kArray, int(u.Len())
	case *types.Slice:
		want, p.kind = reflect.Slice, kSlice
	case *types.Pointer:
		want, p.kind = reflect.Pointer, kPointer
	case *types.Map:
		want, p.kind = reflect.Map, kMap
	case *types.Struct:
		want, p.kind = reflect.Struct, kStruct
	case *types.Chan:
		want, p.kind = reflect.Chan, kChan
	}
	if p.rt.Kind() != want || want == reflect.Invalid {
		b.mismatch(p)
		return
	}
	b.fillComponents(p, u)
}

// fillComponents builds the plans of the elements, keys or fields of a composite type.
func (b *planBuilder) fillComponents(p *plan, u types.Type) {
	switch u := u.(type) {
	case *types.Array:
		if p.rt.Len() != p.len {
			b.mismatch(p)
			return
		}
		p.elem = b.ofStatic(u.Elem(), p.rt.Elem())
	case *types.Slice:
		p.elem = b.ofStatic(u.Elem(), p.rt.Elem())
	case *types.Pointer:
		p.elem = b.ofStatic(u.Elem(), p.rt.Elem())
	case *types.Map:
		p.key = b.ofStatic(u.Key(), p.rt.Key())
		p.elem = b.ofStatic(u.Elem(), p.rt.Elem())
	case *types.Struct:
		if p.rt.NumField() != u.NumFields() {
			b.mismatch(p)
			return
		}
		for i := range u.NumFields() {
			f, rf := u.Field(i), p.rt.Field(i)
			p.fields = append(p.fields, field{f.Name(), u.Tag(i), f.Embedded(), rf.Offset, b.ofStatic(f.Type(), rf.Type)})
		}
	}
}

// mismatch refuses a variable whose memory does not have the layout of its static type. Some
// engines have such faults. Encoding the variable would corrupt its value.
func (b *planBuilder) mismatch(p *plan) {
	b.refuse(p, p.id, fmt.Sprintf("a %s which the engine holds as a Go %v", p.id, p.rt))
}

// IsStandIn reports whether yaegi uses this struct type to represent an interface.
func IsStandIn(rt reflect.Type) bool {
	return rt.Kind() == reflect.Struct && rt.Name() == "valueInterface" && strings.HasSuffix(rt.PkgPath(), "/interp")
}

// ofReflect builds a plan from a reflect type alone.
func (b *planBuilder) ofReflect(rt reflect.Type) *plan {
	if anchor := b.anchorWithin(rt); anchor != nil {
		b.ofReflect(anchor) // first, because it can mention rt
	}
	k := planKey{nil, rt, b.extended}
	if p := b.memo[k]; p != nil {
		if p.unnamed { // only engines make such types: in Go, recursive types have names
			return b.refuse(&plan{rt: rt}, recursiveID, "of a recursive type without a name")
		}
		return p
	}
	p := &plan{rt: rt, size: rt.Size(), kind: reflectKinds[rt.Kind()]}
	b.memo[k] = p
	if len(b.memo) > maxPlanTypes {
		return b.refuse(p, rt.String(), fmt.Sprintf("of a type that mentions more than %d types", maxPlanTypes))
	}
	switch {
	case IsStandIn(rt):
		return b.refuse(p, rt.String(), "of a type declared in a cell, in an interface that does not record the type")
	case rt == errorType:
		p.id, p.name = "error", "error"
		return p
	case rt.PkgPath() != "" && rt.Name() != "":
		p.pkg, p.name = storedName(rt)
		p.id = p.pkg + "." + p.name
		if useStdEncoding(p, b.extended) {
			return p
		}
	case b.namesStructs && p.kind == kStruct:
		p.id, p.name = rt.String(), rt.String()
	default:
		p.unnamed = true
	}
	b.fillReflected(p)
	if p.kind != kRefused && p.unnamed {
		p.id = unnamedID(p)
	}
	p.unnamed = false
	return p
}

// fillReflected is fillComponents for a type without a static type.
func (b *planBuilder) fillReflected(p *plan) {
	rt := p.rt
	switch p.kind {
	case kArray:
		p.len = rt.Len()
		p.elem = b.ofReflect(rt.Elem())
	case kSlice, kPointer:
		p.elem = b.ofReflect(rt.Elem())
	case kMap:
		p.key = b.ofReflect(rt.Key())
		p.elem = b.ofReflect(rt.Elem())
	case kStruct:
		for _, f := range storedFields(rt) {
			p.fields = append(p.fields, field{f.Name, string(f.Tag), f.Anonymous, f.Offset, b.ofReflect(f.Type)})
		}
	}
}

// finishAll finishes new plans, each after the components that it contains. That cannot happen while they are built,
// because a component of a recursive type can still be incomplete.
func finishAll[K comparable](made map[K]*plan) {
	waiting := make(map[*plan]bool, len(made))
	for _, p := range made {
		waiting[p] = true
	}
	var visit func(p *plan)
	visit = func(p *plan) {
		if !waiting[p] {
			return
		}
		waiting[p] = false
		if p.kind == kArray {
			visit(p.elem)
		}
		for _, f := range p.fields {
			visit(f.plan)
		}
		p.finish()
	}
	for _, p := range made {
		visit(p)
	}
}

// finish sets the properties that follow from the type's components. Components behind references
// may be unfinished, but they do not matter here.
func (p *plan) finish() {
	p.size, p.pins = p.rt.Size(), countPins(p)
	p.digits = hasDigits(p)
	switch p.kind {
	case kFloat32:
		p.minSize = 4
	case kFloat64, kComplex64:
		p.minSize = 8
	case kComplex128:
		p.minSize = 16
	case kArray:
		p.minSize, p.refs, p.depth = p.len*p.elem.minSize, p.elem.refs && p.len > 0, p.elem.depth+1
	case kStruct:
		p.minSize = 0
		for _, f := range p.fields {
			p.minSize += f.plan.minSize
			p.refs = p.refs || f.plan.refs
			p.depth = max(p.depth, f.plan.depth)
		}
		p.depth++
		p.isMessage = p.hasMessageFields() && hasMessageCode(p.rt)
	case kPointer, kSlice, kMap, kInterface, kFunc, kChan, kUnsafePointer, kRefused:
		p.minSize, p.refs = 1, true
	case kOpaque:
		p.minSize, p.refs = 1, p.opaque.check != nil
	default:
		p.minSize = 1
	}
}

// typeID returns the canonical text of a static type, with complete import paths. Identical types
// have equal texts, and different types have different ones.
func typeID(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Basic:
		if k := basicKinds[t.Kind()]; k != kInvalid {
			return kindNames[k]
		}
	case *types.Named:
		return namedID(t)
	case *types.Pointer:
		return "*" + typeID(t.Elem())
	case *types.Slice:
		return "[]" + typeID(t.Elem())
	case *types.Array:
		return "[" + strconv.FormatInt(t.Len(), 10) + "]" + typeID(t.Elem())
	case *types.Map:
		return "map[" + typeID(t.Key()) + "]" + typeID(t.Elem())
	case *types.Struct:
		var sb structID
		for i := range t.NumFields() {
			f := t.Field(i)
			sb.field(f.Name(), t.Tag(i), f.Embedded(), typeID(f.Type()))
		}
		return sb.String()
	case *types.Interface:
		if t.Empty() {
			return "any"
		}
	}
	return types.TypeString(t, func(p *types.Package) string { return p.Path() })
}

func namedID(n *types.Named) string {
	id := n.Obj().Name()
	if p := n.Obj().Pkg(); p != nil {
		id = p.Path() + "." + id
	}
	if n.TypeArgs().Len() == 0 {
		return id
	}
	args := make([]string, n.TypeArgs().Len())
	for i := range args {
		args[i] = typeID(n.TypeArgs().At(i))
	}
	return id + "[" + strings.Join(args, ",") + "]"
}

// unnamedID is typeID for a plan that was built from a reflect type.
func unnamedID(p *plan) string {
	switch p.kind {
	case kPointer:
		return "*" + p.elem.id
	case kSlice:
		return "[]" + p.elem.id
	case kArray:
		return "[" + strconv.Itoa(p.len) + "]" + p.elem.id
	case kMap:
		return "map[" + p.key.id + "]" + p.elem.id
	case kStruct:
		var sb structID
		for _, f := range p.fields {
			sb.field(f.name, f.tag, f.embedded, f.plan.id)
		}
		return sb.String()
	case kInterface:
		if p.rt == anyType {
			return "any"
		}
	case kFunc, kChan:
	default:
		return kindNames[p.kind]
	}
	return p.rt.String()
}

// structID builds the id of an unnamed struct type.
type structID struct{ b strings.Builder }

func (s *structID) field(name, tag string, embedded bool, typ string) {
	if s.b.Len() > 0 {
		s.b.WriteString("; ")
	}
	if !embedded {
		s.b.WriteString(name + " ")
	}
	s.b.WriteString(typ)
	if tag != "" {
		s.b.WriteString(" " + strconv.Quote(tag))
	}
}

func (s *structID) String() string { return "struct{" + s.b.String() + "}" }
