package value

import (
	"go/token"
	"go/types"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"farm/internal/program/schema"
)

// compiledType takes the place of a static type in a compiled program.
type compiledType struct{ plan *plan }

func (t compiledType) Underlying() types.Type { return t }
func (t compiledType) String() string         { return t.plan.id }

// programTypes plans the types of a compiled program as a namespace declares them, so that the program and cells write the
// same bytes. Each named type that cells cannot import becomes a type of the namespace. It is the Engine of a Receiver.
type programTypes struct {
	importable []string // packages of cells
	reserved   []string // names of the variables
	plans      map[reflect.Type]*plan
	unfinished map[*plan]*plan
	declared   map[string]*plan // by their names in the namespace
	used       map[*plan]bool
	decls      []schema.Decl // of the used types
	globals    globals       // pointers that are refused
	shared     globals       // pointers that get a warning

	receiver reflect.Type                     // while it is planned
	onlyCopy bool                             // no type stores itself
	started  bool                             // further types come from interfaces
	atStart  *programTypes                    // the types that every process knows
	linked   func() map[string][]reflect.Type // see indexLinked
	held     map[reflect.Type]*plan           // results of planOfHeld
	warnings map[string]bool                  // true until they are taken
}

var _ programEngine = (*programTypes)(nil)

func newProgramTypes(importable, reserved []string) *programTypes {
	t := &programTypes{
		importable: importable, reserved: reserved, plans: map[reflect.Type]*plan{}, declared: map[string]*plan{}, used: map[*plan]bool{},
		globals: globals{}, shared: globals{}, held: map[reflect.Type]*plan{}, warnings: map[string]bool{},
	}
	t.linked = t.indexLinked()
	return t
}

// isLeftOut reports whether a field has no part in the stored state.
func isLeftOut(f reflect.StructField) bool {
	return f.Name == "_" || (isNeverStored(f.Tag) && !isRemoved(f))
}

// planOf returns the finished plan of a type.
func (t *programTypes) planOf(rt reflect.Type) *plan {
	if p := t.plans[rt]; p != nil {
		return p
	}
	t.unfinished = map[*plan]*plan{}
	p := t.build(rt)
	finishAll(t.unfinished)
	return p
}

func (t *programTypes) build(rt reflect.Type) *plan {
	if p := t.plans[rt]; p != nil {
		return p
	}
	pkg, name := storedName(rt)
	if rt == anyType || rt == errorType || t.cellsImport(pkg, name) {
		return libraryPlan(rt)
	}
	p := &plan{rt: rt, kind: reflectKinds[rt.Kind()]}
	p.typ, t.unfinished[p] = compiledType{p}, p
	if pkg != "" {
		p.pkg, p.name = declaredPath, t.nameOf(rt)
		if t.needsChecksum(p.name) {
			p.name = withChecksum(p.name, storedID(rt))
		}
		p.id = declaredPath + "." + p.name
		t.plans[rt] = p // its components can mention it
	}
	if !t.onlyCopy && rt != t.receiver {
		p.opaque = selfEncoding(rt, func() bool { return !t.canCopy(rt) })
	}
	if p.opaque != nil {
		p.kind = kString
	}
	p.reason = t.obstacle(p)
	if p.reason != "" {
		p.kind, p.id = kRefused, rt.String()
		return p
	}
	if p.name != "" {
		t.declared[p.name] = p
	}
	t.buildComponents(p)
	if p.name == "" {
		p.id = unnamedID(p)
	}
	t.plans[rt] = p
	return p
}

// needsChecksum reports whether a name would be ambiguous. All processes plan the receiver in the same order, so there
// the first type keeps the name. They meet the types in interfaces in any order.
func (t *programTypes) needsChecksum(name string) bool {
	if t.started {
		return len(t.linked()[declaredPath+"."+name]) > 1
	}
	return t.receiver != nil && t.declared[name] != nil
}

// libraryPlan returns the plan of a type that cells can import. Unlike their plan, it can store a recursive type of gonum.
func libraryPlan(rt reflect.Type) *plan {
	p := planOfReflect(rt)
	if isStdPackage(p.pkg) {
		return p
	}
	list := p.singleTable().plans
	i := slices.IndexFunc(list, func(part *plan) bool { return part.id == recursiveID })
	if i < 0 || namedWithin(list[i].rt) == nil {
		return p
	}
	b := planBuilder{memo: map[planKey]*plan{}, extended: true}
	b.ofReflect(namedWithin(list[i].rt)) // first, because its name ends the recursion
	p = b.ofReflect(rt)
	finishAll(b.memo)
	return p
}

// canCopy reports whether a type can be stored field by field, down to the last level.
func (t *programTypes) canCopy(rt reflect.Type) bool {
	trial := newProgramTypes(t.importable, t.reserved)
	trial.onlyCopy = true
	_, reason := findUnstorable(trial.planOf(rt), map[*plan]bool{})
	return reason == ""
}

// isAtomicPointer reports whether a type is an atomic.Pointer.
func isAtomicPointer(rt reflect.Type) bool {
	return rt.PkgPath() == "sync/atomic" && strings.HasPrefix(rt.Name(), "Pointer[")
}

// keptFields returns the stored fields of a struct.
func keptFields(rt reflect.Type) []reflect.StructField {
	fields := slices.DeleteFunc(storedFields(rt), isLeftOut)
	if isAtomicPointer(rt) { // its blank first field has the true type of its unsafe.Pointer
		fields[0].Type = rt.Field(0).Type.Elem()
	}
	return fields
}

// cellsImport reports whether cells can name a type of another package.
func (t *programTypes) cellsImport(pkg, name string) bool {
	return slices.Contains(t.importable, pkg) && token.IsIdentifier(name) && token.IsExported(name)
}

// nameOf returns the name of a type in the namespace: Point, geo_Point for another package, and PointType beside a
// variable Point.
func (t *programTypes) nameOf(rt reflect.Type) string {
	pkg, name := storedName(rt)
	name = identifierOf(name)
	if pkg != declaredPath {
		qualifier, _, _ := strings.Cut(rt.String(), ".")
		name = qualifier + "_" + name
	}
	for slices.Contains(t.reserved, name) || types.Universe.Lookup(name) != nil {
		name += "Type"
	}
	return name
}

// obstacle returns the reason why a namespace cannot declare a type, whatever its components are, or "".
func (t *programTypes) obstacle(p *plan) string {
	pkg, _ := storedName(p.rt)
	switch {
	case isStdPackage(pkg) && p.kind == kStruct && hasPrivate(p.rt) && !isAtomicPointer(p.rt):
		return "a " + p.rt.String() + ", whose state is private"
	case t.declared[p.name] != nil:
		return "a " + p.rt.String() + ", which would have the same name in the namespace as a type of " + t.declared[p.name].rt.PkgPath()
	case p.name == "" && p.kind == kInterface:
		return "an interface type without a name"
	case p.name == "" && p.kind == kStruct && slices.ContainsFunc(storedFields(p.rt), isLeftOut):
		return "a struct type that leaves out a field, and has no name"
	}
	return ""
}

func (t *programTypes) buildComponents(p *plan) {
	switch p.kind {
	case kArray:
		p.len, p.elem = p.rt.Len(), t.build(p.rt.Elem())
	case kSlice, kPointer:
		p.elem = t.build(p.rt.Elem())
	case kMap:
		p.key, p.elem = t.build(p.rt.Key()), t.build(p.rt.Elem())
	case kStruct:
		for _, f := range keptFields(p.rt) {
			own := t.build(f.Type)
			named := own
			if own.name == "" && own.kind == kPointer {
				named = own.elem
			}
			embedded := f.Anonymous && named.name == f.Name // unless its type has got another name
			p.fields = append(p.fields, field{name: f.Name, tag: string(f.Tag), embedded: embedded, offset: f.Offset, plan: own})
		}
	}
}

// findUnstorable returns the path to a part of a type that no namespace can keep, and a description of that part. The
// description is empty if there is no such part.
func findUnstorable(p *plan, seen map[*plan]bool) (path, reason string) {
	if p == nil || seen[p] || isZone(p) {
		return "", ""
	}
	seen[p] = true
	switch {
	case p.kind == kChan:
		return "", "a channel"
	case p.kind == kFunc:
		return "", "a function"
	case p.rt.Kind() == reflect.UnsafePointer:
		return "", "an unsafe.Pointer"
	case p.kind == kRefused, isLibrary(p.pkg):
		return "", p.reason
	}
	for _, f := range p.fields {
		if path, reason := findUnstorable(f.plan, seen); reason != "" {
			return "." + f.name + path, reason
		}
	}
	if path, reason := findUnstorable(p.key, seen); reason != "" {
		return path, reason
	}
	return findUnstorable(p.elem, seen)
}

// use returns the source of a storable type, and adds the declarations that it needs.
func (t *programTypes) use(p *plan) string {
	isNew := !t.used[p]
	t.used[p] = true
	switch {
	case p.name == "":
		return t.underlying(p)
	case p.pkg != "" && p.pkg != declaredPath:
		return schema.Imported(p.pkg, p.name)
	case p.pkg == declaredPath && isNew:
		if p.kind == kStruct {
			t.checkOnce(p.rt)
		}
		warnOfUnaskedMethods([]*plan{p}, t.warn)
		source := t.underlying(p)
		t.decls = append(t.decls, schema.Decl{Name: p.name, Type: source})
	}
	return p.name
}

// underlying is like use for the underlying type. An interface loses its methods, because cells do not have their code.
func (t *programTypes) underlying(p *plan) string {
	switch p.kind {
	case kPointer:
		return "*" + t.use(p.elem)
	case kSlice:
		return "[]" + t.use(p.elem)
	case kArray:
		return "[" + strconv.Itoa(p.len) + "]" + t.use(p.elem)
	case kMap:
		return "map[" + t.use(p.key) + "]" + t.use(p.elem)
	case kStruct:
		var text structID
		for _, f := range p.fields {
			text.field(f.name, f.tag, f.embedded, t.use(f.plan))
		}
		return text.String()
	case kInterface:
		return "any"
	case kUint8:
		return "byte"
	}
	return kindNames[p.kind]
}

// hasCacheBelow reports whether a used struct other than the given one has a field that could keep data of a failed call.
// Blank fields and the state of a protobuf message are not stored either, but have no such data.
func (t *programTypes) hasCacheBelow(top *plan) bool {
	isCache := func(f reflect.StructField) bool { return f.Name != "_" && isLeftOut(f) }
	for p := range t.used {
		leavesOut := p.pkg == declaredPath && p.kind == kStruct && len(p.fields) < p.rt.NumField()
		if p != top && leavesOut && slices.ContainsFunc(storedFields(p.rt), isCache) {
			return true
		}
	}
	return false
}
