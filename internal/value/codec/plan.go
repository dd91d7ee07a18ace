package codec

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

// This file makes plans. A planBuilder makes a plan in one of two ways: ofStatic follows a static
// type of go/types and takes the layout from the matching reflect type, and ofReflect has only the
// reflect type. FinishAll then computes sizes and other derived properties. A type that cannot be
// stored gets a plan too, of the kind Refused. The last functions compute the ids of types.

// Kind is the kind of a type in type descriptions. The numbers are part of the format.
type Kind uint8

// The kinds. Those up to String are basic.
const (
	Invalid Kind = iota
	Bool
	Int
	Int8
	Int16
	Int32
	Int64
	Uint
	Uint8
	Uint16
	Uint32
	Uint64
	Uintptr
	Float32
	Float64
	Complex64
	Complex128
	String
	UnsafePointer
	Array
	Slice
	Struct
	Pointer
	Map
	Interface
	Function
	Chan
	Opaque  // standard library type with an encoding of its own
	Refused // type whose values cannot be stored
	kindEnd
)

// isBasic reports whether the kind is that of a bool, a number or a string.
func (k Kind) isBasic() bool { return k <= String }

func (k Kind) isNumberOrBool() bool { return k < String }

// KindNames has the names of the predeclared types by kind.
var KindNames = [...]string{"invalid", "bool", "int", "int8", "int16", "int32", "int64", "uint", "uint8", "uint16",
	"uint32", "uint64", "uintptr", "float32", "float64", "complex64", "complex128", "string", "unsafe.Pointer"}

// maxPlanTypes limits the number of types that one static type mentions, directly or not.
const maxPlanTypes = 4096

// Plan is a type prepared for the codec. It has the memory layout of the type's components and
// their encoding. A finished plan does not change, and goroutines share it.
type Plan struct {
	Kind      Kind
	ID        string       // canonical text of the type; identical types have equal ids
	Pkg       string       // import path of a named type
	Name      string       // name with type arguments; empty for an unnamed type
	Type      reflect.Type // layout in memory; can be nil in the plans of a DescPlanner
	Static    types.Type   // static type; nil if only the reflect type is known
	Size      uintptr
	MinSize   int  // least size of an encoded value, in bytes; Decode uses it to limit its allocations
	Depth     int  // levels of nested arrays and structs
	HasRefs   bool // values can contain references or can be refused, so Graph.walk must visit them
	Pins      int  // number of strings, interfaces and times in a value, whose targets package track keeps alive
	HasDigits bool // a value contains a big.Int or a big.Rat, whose digits lie outside its memory
	Len       int  // length of an array type
	Key       *Plan
	Elem      *Plan
	Fields    []Field
	Encoding  *Encoding
	Reason    string // for the kind Refused: a description of the value, such as "a channel"
	standIn   bool   // the engine represents this interface type by a struct
	awaitsID  bool   // set while the plan of an unnamed type is being built, before it has an id
	reshaped  bool   // an unnamed struct that has changed since it was stored: ID is its old form, and Type the new one

	IsMessage bool // a protobuf message that is stored by its fields, and whose code this process has

	tableOnce sync.Once
	table     *TypeTable // result of SingleTable

	// Other packages cache here what they derive from the plan, so that it is freed with the plan.
	MapLayout                atomic.Value         // of a map's memory, for package track
	SentExactly, SentLoosely atomic.Pointer[Plan] // the plans with which package gotypes sends the type, in its two modes

	unfindableOnce sync.Once
	unfindableID   string // result of Unfindable
}

// StoresItself reports whether a type is encoded by its own methods, such as MarshalBinary. The
// plan of such a type has the kind String. The plan can be nil.
func StoresItself(pl *Plan) bool { return pl != nil && pl.Kind == String && pl.Encoding != nil }

// Field is a stored field of a struct in memory.
type Field struct {
	Name     string
	Tag      string
	Embedded bool
	Offset   uintptr
	Plan     *Plan
}

// planKey identifies a plan in the cache and in a planBuilder.
type planKey struct {
	t        types.Type // nil for a plan from the reflect type alone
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
	plans map[planKey]*Plan
}

var cachedPlans = planCache{plans: map[planKey]*Plan{}}

func (c *planCache) get(key planKey) *Plan {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.plans[key]
}

// ClearCache removes all cached plans. Call it when many types will not be used again. The plans
// are rebuilt when needed. It may be called at any time.
func ClearCache() {
	cachedPlans.mu.Lock()
	defer cachedPlans.mu.Unlock()
	clear(cachedPlans.plans)
}

func (c *planCache) put(key planKey, p *Plan) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.plans) >= maxCachedPlans {
		clear(c.plans)
	}
	c.plans[key] = p
}

// PlanOf returns the plan of static type t for a variable that memory holds as an rt. It refuses
// extendedTypes, the standard types that release 0.1 cannot store, such as bufio.Reader.
func PlanOf(t types.Type, rt reflect.Type) *Plan { return planOfStatic(t, rt, false) }

// ExtendedPlanOf is PlanOf that accepts extendedTypes.
func ExtendedPlanOf(t types.Type, rt reflect.Type) *Plan { return planOfStatic(t, rt, true) }

// planOfStatic returns the plan of static type t for a variable that memory holds as an rt. If t
// is nil, the plan follows from rt alone.
func planOfStatic(t types.Type, rt reflect.Type, extended bool) *Plan {
	if t == nil {
		return PlanOfReflect(rt)
	}
	if compiled, ok := t.(CompiledType); ok {
		return compiled.Plan
	}
	if b, ok := t.(*types.Basic); ok {
		if p := basicPlans[b.Kind()]; p != nil && p.Type == rt {
			return p
		}
	}
	key := planKey{t: t, rt: rt, extended: extended}
	if p := cachedPlans.get(key); p != nil {
		return p
	}
	b := planBuilder{memo: map[planKey]*Plan{}, extended: extended}
	p := b.ofStatic(t, rt)
	FinishAll(b.memo)
	cachedPlans.put(key, p)
	return p
}

// PlanOfReflect returns the plan of a type without a static type, such as the type of a value in
// an interface.
func PlanOfReflect(rt reflect.Type) *Plan {
	key := planKey{t: nil, rt: rt, extended: true}
	if p := cachedPlans.get(key); p != nil {
		return p
	}
	b := planBuilder{memo: map[planKey]*Plan{}, extended: true}
	if t := namedWithin(rt); t != nil { // plan it first, because its name ends a recursion through rt
		b.ofReflect(t)
	}
	p := b.ofReflect(rt)
	FinishAll(b.memo)
	cachedPlans.put(key, p)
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

var basicKinds = map[types.BasicKind]Kind{
	types.Bool: Bool, types.Int: Int, types.Int8: Int8, types.Int16: Int16, types.Int32: Int32, types.Int64: Int64,
	types.Uint: Uint, types.Uint8: Uint8, types.Uint16: Uint16, types.Uint32: Uint32, types.Uint64: Uint64,
	types.Uintptr: Uintptr, types.Float32: Float32, types.Float64: Float64, types.Complex64: Complex64,
	types.Complex128: Complex128, types.String: String, types.UnsafePointer: UnsafePointer,
}

// ReflectKinds has the kind for each kind of package reflect.
var ReflectKinds = map[reflect.Kind]Kind{
	reflect.Bool: Bool, reflect.Int: Int, reflect.Int8: Int8, reflect.Int16: Int16, reflect.Int32: Int32,
	reflect.Int64: Int64, reflect.Uint: Uint, reflect.Uint8: Uint8, reflect.Uint16: Uint16, reflect.Uint32: Uint32,
	reflect.Uint64: Uint64, reflect.Uintptr: Uintptr, reflect.Float32: Float32, reflect.Float64: Float64,
	reflect.Complex64: Complex64, reflect.Complex128: Complex128, reflect.String: String,
	reflect.UnsafePointer: UnsafePointer, reflect.Array: Array, reflect.Slice: Slice, reflect.Struct: Struct,
	reflect.Pointer: Pointer, reflect.Map: Map, reflect.Interface: Interface, reflect.Func: Function, reflect.Chan: Chan,
}

// BasicTypes has the reflect types of the predeclared types by kind.
var BasicTypes = [UnsafePointer + 1]reflect.Type{
	Bool: reflect.TypeFor[bool](), Int: reflect.TypeFor[int](), Int8: reflect.TypeFor[int8](),
	Int16: reflect.TypeFor[int16](), Int32: reflect.TypeFor[int32](), Int64: reflect.TypeFor[int64](),
	Uint: reflect.TypeFor[uint](), Uint8: reflect.TypeFor[uint8](), Uint16: reflect.TypeFor[uint16](),
	Uint32: reflect.TypeFor[uint32](), Uint64: reflect.TypeFor[uint64](), Uintptr: reflect.TypeFor[uintptr](),
	Float32: reflect.TypeFor[float32](), Float64: reflect.TypeFor[float64](), Complex64: reflect.TypeFor[complex64](),
	Complex128: reflect.TypeFor[complex128](), String: reflect.TypeFor[string](),
}

// The predeclared interfaces.
var (
	AnyType   = reflect.TypeFor[any]()
	ErrorType = reflect.TypeFor[error]()
)

// basicPlans has the plans of the predeclared types by their number in go/types.
var basicPlans = func() (a [types.UnsafePointer + 1]*Plan) {
	for bk, k := range basicKinds {
		if k == UnsafePointer {
			continue
		}
		p := &Plan{Kind: k, ID: KindNames[k], Type: BasicTypes[k], Static: types.Typ[bk]}
		p.Finish()
		a[bk] = p
	}
	return a
}()

// planBuilder builds the plan of one type and of the types that it mentions.
type planBuilder struct {
	memo     map[planKey]*Plan // plans built so far, also unfinished ones
	extended bool              // whether the types may include extendedTypes
	// namesStructs gives each unnamed struct its text as a name, so that it can mention itself.
	namesStructs bool
}

// recursiveID is the id of a type that mentions itself although it has no name, as the recursive
// types of yaegi do.
const recursiveID = "recursive"

// WithNamedStructs returns a plan that can encode the recursive types without names that yaegi
// makes. It returns other plans unchanged.
func WithNamedStructs(pl *Plan) *Plan {
	if !slices.ContainsFunc(pl.SingleTable().Plans, func(p *Plan) bool { return p.ID == recursiveID }) {
		return pl
	}
	b := planBuilder{memo: map[planKey]*Plan{}, extended: true, namesStructs: true}
	pl = b.ofReflect(pl.Type)
	FinishAll(b.memo)
	return pl
}

// anchorWithin returns the first type behind a pointer, slice, array or map type t that can lead
// back to t, or nil. That is a named type outside the libraries, or any struct if structs get
// names. For *Node, where Node has a field of the type *Node, it is Node. This anchor must be
// planned before t, because its name ends the recursion.
func (b *planBuilder) anchorWithin(t reflect.Type) reflect.Type {
	for range MaxTypeDepth {
		k := t.Kind()
		hasElem := k == reflect.Pointer || k == reflect.Slice || k == reflect.Array || k == reflect.Map
		if t.Name() != "" || !hasElem {
			break
		}
		t = t.Elem()
		isUserType := t.Name() != "" && !IsLibrary(t.PkgPath())
		if isUserType || (b.namesStructs && t.Kind() == reflect.Struct) {
			return t
		}
	}
	return nil
}

// refuse turns p into the plan of a type whose values cannot be stored.
func (b *planBuilder) refuse(p *Plan, id, reason string) *Plan {
	p.Kind, p.ID, p.Reason = Refused, id, reason
	p.Elem, p.Key, p.Fields, p.Encoding = nil, nil, nil, nil
	return p
}

// ofStatic builds the plan of static type t for a variable that memory holds as an rt.
func (b *planBuilder) ofStatic(t types.Type, rt reflect.Type) *Plan {
	t = types.Unalias(t)
	key := planKey{t: t, rt: rt, extended: b.extended}
	if p := b.memo[key]; p != nil {
		return p
	}
	p := &Plan{Type: rt, Static: t, Size: rt.Size(), ID: typeID(t)}
	b.memo[key] = p
	if len(b.memo) > maxPlanTypes {
		return b.refuse(p, p.ID, fmt.Sprintf("of a type that mentions more than %d types", maxPlanTypes))
	}
	if named, ok := t.(*types.Named); ok {
		if complete := b.fillNamed(p, named); complete != nil {
			return complete
		}
	}
	b.fillUnderlying(p, t.Underlying())
	return p
}

// fillNamed sets the name of a named type. It returns the plan if that is now complete, because the
// type is refused or compiled into this process. Otherwise it returns nil.
func (b *planBuilder) fillNamed(p *Plan, named *types.Named) *Plan {
	obj := named.Obj()
	if obj.Pkg() == nil { // error, comparable
		p.Name = obj.Name()
		return nil
	}
	p.Pkg, p.Name = obj.Pkg().Path(), strings.TrimPrefix(p.ID, obj.Pkg().Path()+".")
	if isLocal(obj) {
		return b.refuse(p, p.ID, "of type "+obj.Name()+", which is declared inside a function")
	}
	pkg, name := StoredName(p.Type)
	base, _, _ := strings.Cut(name, "[") // without type arguments
	madeByEngine := p.Pkg == DeclaredPath || p.Pkg == coordPath
	// A compiled type with this name is planned by reflection, which also finds its own encoding.
	if pkg == p.Pkg && base == obj.Name() && !madeByEngine {
		compiled := b.ofReflect(p.Type)
		*p = Plan{Kind: compiled.Kind, ID: p.ID, Pkg: p.Pkg, Name: p.Name, Type: compiled.Type, Static: named, Size: compiled.Size, Len: compiled.Len,
			Key: compiled.Key, Elem: compiled.Elem, Fields: compiled.Fields, Encoding: compiled.Encoding, Reason: compiled.Reason}
		return p
	}
	return nil
}

// DeclaredPath is the import path of the types that a namespace declares. An engine can make Go
// types with this path, but their static types have more information.
const DeclaredPath = "main"

// coordPath is the import path of package coord, whose types the engine makes itself, like the
// declared ones.
const coordPath = "farm/coord"

// IsLibrary reports whether a package belongs to the standard library or to gonum. Stored values
// describe its types, so their plans must not change.
func IsLibrary(pkg string) bool { return IsStdPackage(pkg) || strings.HasPrefix(pkg, "gonum.org/") }

// isLocal reports whether a type is declared inside a function.
func isLocal(o *types.TypeName) bool {
	return o.Pkg() != nil && o.Parent() != nil && o.Parent() != o.Pkg().Scope()
}

// fillUnderlying sets the properties of p that follow from its underlying type u.
func (b *planBuilder) fillUnderlying(p *Plan, u types.Type) {
	want := reflect.Invalid // the kind that the memory must have
	switch u := u.(type) {
	case *types.Basic:
		p.Kind = basicKinds[u.Kind()]
		if p.Kind == Invalid || ReflectKinds[p.Type.Kind()] != p.Kind {
			b.mismatch(p)
		}
		return
	case *types.Signature:
		p.Kind = Function
		// An engine can represent a function by a pointer to a closure of its own.
		if p.Type.Kind() != reflect.Func && p.Type.Kind() != reflect.Pointer {
			b.mismatch(p)
		}
		return
	case *types.Interface:
		p.Kind = Interface
		p.standIn = IsStandIn(p.Type)
		if p.Type.Kind() != reflect.Interface && !p.standIn {
			b.mismatch(p)
		}
		return
	case *types.Array:
		want, p.Kind = reflect.Array, Array
		p.Len = int(u.Len())
	case *types.Slice:
		want, p.Kind = reflect.Slice, Slice
	case *types.Pointer:
		want, p.Kind = reflect.Pointer, Pointer
	case *types.Map:
		want, p.Kind = reflect.Map, Map
	case *types.Struct:
		want, p.Kind = reflect.Struct, Struct
	case *types.Chan:
		want, p.Kind = reflect.Chan, Chan
	}
	if p.Type.Kind() != want || want == reflect.Invalid {
		b.mismatch(p)
		return
	}
	b.fillComponents(p, u)
}

// fillComponents builds the plans of the elements, keys or fields of a composite type.
func (b *planBuilder) fillComponents(p *Plan, u types.Type) {
	switch u := u.(type) {
	case *types.Array:
		if p.Type.Len() != p.Len {
			b.mismatch(p)
			return
		}
		p.Elem = b.ofStatic(u.Elem(), p.Type.Elem())
	case *types.Slice:
		p.Elem = b.ofStatic(u.Elem(), p.Type.Elem())
	case *types.Pointer:
		p.Elem = b.ofStatic(u.Elem(), p.Type.Elem())
	case *types.Map:
		p.Key = b.ofStatic(u.Key(), p.Type.Key())
		p.Elem = b.ofStatic(u.Elem(), p.Type.Elem())
	case *types.Struct:
		if p.Type.NumField() != u.NumFields() {
			b.mismatch(p)
			return
		}
		for i := range u.NumFields() {
			f, inMemory := u.Field(i), p.Type.Field(i)
			p.Fields = append(p.Fields, Field{Name: f.Name(), Tag: u.Tag(i), Embedded: f.Embedded(),
				Offset: inMemory.Offset, Plan: b.ofStatic(f.Type(), inMemory.Type)})
		}
	}
}

// mismatch refuses a variable whose memory does not have the layout of its static type. Some
// engines have such faults. Encoding the variable would corrupt its value.
func (b *planBuilder) mismatch(p *Plan) {
	b.refuse(p, p.ID, fmt.Sprintf("a %s which the engine holds as a Go %v", p.ID, p.Type))
}

// IsStandIn reports whether yaegi uses this struct type to represent an interface.
func IsStandIn(rt reflect.Type) bool {
	return rt.Kind() == reflect.Struct && rt.Name() == "valueInterface" && strings.HasSuffix(rt.PkgPath(), "/interp")
}

// ofReflect builds a plan from a reflect type alone.
func (b *planBuilder) ofReflect(rt reflect.Type) *Plan {
	if anchor := b.anchorWithin(rt); anchor != nil {
		b.ofReflect(anchor) // first, because it can mention rt
	}
	key := planKey{t: nil, rt: rt, extended: b.extended}
	if p := b.memo[key]; p != nil {
		if p.awaitsID { // only engines make such types: in Go, recursive types have names
			return b.refuse(&Plan{Type: rt}, recursiveID, "of a recursive type without a name")
		}
		return p
	}
	p := &Plan{Type: rt, Size: rt.Size(), Kind: ReflectKinds[rt.Kind()]}
	b.memo[key] = p
	if len(b.memo) > maxPlanTypes {
		return b.refuse(p, rt.String(), fmt.Sprintf("of a type that mentions more than %d types", maxPlanTypes))
	}
	switch {
	case IsStandIn(rt):
		return b.refuse(p, rt.String(), "of a type declared in a cell, in an interface that does not record the type")
	case rt == ErrorType:
		p.ID, p.Name = "error", "error"
		return p
	case rt.PkgPath() != "" && rt.Name() != "":
		p.Pkg, p.Name = StoredName(rt)
		p.ID = p.Pkg + "." + p.Name
		if useStdEncoding(p, b.extended) {
			return p
		}
	case b.namesStructs && p.Kind == Struct:
		p.ID, p.Name = rt.String(), rt.String()
	default:
		p.awaitsID = true
	}
	b.fillReflected(p)
	if p.Kind != Refused && p.awaitsID {
		p.ID = UnnamedID(p)
	}
	p.awaitsID = false
	return p
}

// fillReflected is fillComponents for a type without a static type.
func (b *planBuilder) fillReflected(p *Plan) {
	rt := p.Type
	switch p.Kind {
	case Array:
		p.Len = rt.Len()
		p.Elem = b.ofReflect(rt.Elem())
	case Slice, Pointer:
		p.Elem = b.ofReflect(rt.Elem())
	case Map:
		p.Key = b.ofReflect(rt.Key())
		p.Elem = b.ofReflect(rt.Elem())
	case Struct:
		for _, f := range StoredFields(rt) {
			p.Fields = append(p.Fields, Field{Name: f.Name, Tag: string(f.Tag), Embedded: f.Anonymous,
				Offset: f.Offset, Plan: b.ofReflect(f.Type)})
		}
	}
}

// FinishAll finishes new plans, each after the components that it contains. That cannot happen
// while they are built, because a component of a recursive type can still be incomplete.
func FinishAll[K comparable](made map[K]*Plan) {
	waiting := make(map[*Plan]bool, len(made))
	for _, p := range made {
		waiting[p] = true
	}
	var visit func(p *Plan)
	visit = func(p *Plan) {
		if !waiting[p] {
			return
		}
		waiting[p] = false
		if p.Kind == Array {
			visit(p.Elem)
		}
		for _, f := range p.Fields {
			visit(f.Plan)
		}
		p.Finish()
	}
	for _, p := range made {
		visit(p)
	}
}

// Finish sets the properties that follow from the type's components. Components behind references
// may be unfinished, but they do not matter here.
func (pl *Plan) Finish() {
	pl.Size = pl.Type.Size()
	pl.Pins = countPins(pl)
	pl.HasDigits = hasDigits(pl)
	switch pl.Kind {
	case Float32:
		pl.MinSize = 4
	case Float64, Complex64:
		pl.MinSize = 8
	case Complex128:
		pl.MinSize = 16
	case Array:
		pl.MinSize = pl.Len * pl.Elem.MinSize
		pl.HasRefs = pl.Elem.HasRefs && pl.Len > 0
		pl.Depth = pl.Elem.Depth + 1
	case Struct:
		pl.MinSize = 0
		for _, f := range pl.Fields {
			pl.MinSize += f.Plan.MinSize
			pl.HasRefs = pl.HasRefs || f.Plan.HasRefs
			pl.Depth = max(pl.Depth, f.Plan.Depth)
		}
		pl.Depth++
		pl.IsMessage = pl.HasMessageFields() && HasMessageCode(pl.Type)
	case Pointer, Slice, Map, Interface, Function, Chan, UnsafePointer, Refused:
		pl.MinSize, pl.HasRefs = 1, true
	case Opaque:
		pl.MinSize = 1
		pl.HasRefs = pl.Encoding.Check != nil // the walk must call Check
	default:
		pl.MinSize = 1
	}
}

// countPins returns Plan.Pins for a type whose components are finished.
func countPins(pl *Plan) (n int) {
	switch {
	case pl.Kind == Interface, pl.Kind == String && pl.Encoding == nil, pl.Kind == Opaque && pl.Type == TimeType:
		return 1
	case pl.Kind == Array:
		return pl.Len * pl.Elem.Pins
	}
	for _, f := range pl.Fields {
		n += f.Plan.Pins
	}
	return n
}

// typeID returns the canonical text of a static type, with complete import paths. Identical types
// have equal texts, and different types have different ones.
func typeID(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Basic:
		if k := basicKinds[t.Kind()]; k != Invalid {
			return KindNames[k]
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
		var sb StructID
		for i := range t.NumFields() {
			f := t.Field(i)
			sb.AddField(f.Name(), t.Tag(i), f.Embedded(), typeID(f.Type()))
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

// UnnamedID is typeID for the plan of an unnamed type whose components have their ids.
func UnnamedID(p *Plan) string {
	switch p.Kind {
	case Pointer:
		return "*" + p.Elem.ID
	case Slice:
		return "[]" + p.Elem.ID
	case Array:
		return "[" + strconv.Itoa(p.Len) + "]" + p.Elem.ID
	case Map:
		return "map[" + p.Key.ID + "]" + p.Elem.ID
	case Struct:
		var sb StructID
		for _, f := range p.Fields {
			sb.AddField(f.Name, f.Tag, f.Embedded, f.Plan.ID)
		}
		return sb.String()
	case Interface:
		if p.Type == AnyType {
			return "any"
		}
		return p.Type.String()
	case Function, Chan:
		return p.Type.String()
	}
	return KindNames[p.Kind]
}

// StructID builds the id of an unnamed struct type.
type StructID struct{ b strings.Builder }

// AddField adds a field whose type has the given text.
func (s *StructID) AddField(name, tag string, embedded bool, typ string) {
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

func (s *StructID) String() string { return "struct{" + s.b.String() + "}" }
