package gotypes

import (
	"go/token"
	"go/types"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"farm/internal/value/codec"
	"farm/internal/value/schema"
)

// This file has two stages. planOf builds the plan of a Go type, and chooses its name in the
// namespace. declareType then collects the Go source with which the namespace declares that type.

// programTypes plans the types of a compiled program as a namespace declares them, so that the
// program and cells write the same bytes. Each named type that cells cannot import becomes a type
// of the namespace. It is the Engine of a Receiver.
type programTypes struct {
	importable []string // the packages that cells can import
	reserved   []string // names of the variables, which no type may take
	// instances has the names of instances of generic types, such as Series_Point, whose values are
	// stored under the name that a cell uses, such as Series[main.Point].
	instances      []string
	plans          map[reflect.Type]*codec.Plan
	unfinished     map[*codec.Plan]*codec.Plan // the plans that the current call of planOf has built
	declared       map[string]*codec.Plan      // by their names in the namespace
	used           map[*codec.Plan]bool        // the types that the namespace must declare
	decls          []schema.Decl               // of the used types
	refusedGlobals globalNames                 // pointers that are refused
	watchedGlobals globalNames                 // pointers that get a warning

	receiver     reflect.Type                     // the receiver's struct while it is being planned, and otherwise nil
	onlyByFields bool                             // plan every type by its fields, as a trial for canStoreByFields
	started      bool                             // the receiver is planned, so further types come from values in interfaces
	atStart      *programTypes                    // the types that every process knows
	linked       func() map[string][]reflect.Type // the types of the executable by their ids
	held         map[reflect.Type]*codec.Plan     // results of planOfHeld
	warnings     map[string]bool                  // by their texts; true until TakeWarnings has returned them
}

var _ codec.ProgramEngine = (*programTypes)(nil)

func newProgramTypes(importable, reserved []string) *programTypes {
	t := &programTypes{
		importable: importable, reserved: reserved, plans: map[reflect.Type]*codec.Plan{}, declared: map[string]*codec.Plan{}, used: map[*codec.Plan]bool{},
		refusedGlobals: globalNames{}, watchedGlobals: globalNames{}, held: map[reflect.Type]*codec.Plan{}, warnings: map[string]bool{},
	}
	t.linked = t.indexLinked()
	return t
}

// isLeftOut reports whether a field has no part in the stored state.
func isLeftOut(f reflect.StructField) bool {
	return f.Name == "_" || (isNeverStored(f.Tag) && !isRemoved(f))
}

// planOf returns the finished plan of a type.
func (t *programTypes) planOf(rt reflect.Type) *codec.Plan {
	if p := t.plans[rt]; p != nil {
		return p
	}
	t.unfinished = map[*codec.Plan]*codec.Plan{}
	p := t.build(rt)
	codec.FinishAll(t.unfinished)
	return p
}

// build returns the plan of a type, which is unfinished until planOf has built all its components.
func (t *programTypes) build(rt reflect.Type) *codec.Plan {
	if p := t.plans[rt]; p != nil {
		return p
	}
	pkg, name := codec.StoredName(rt)
	if rt == codec.AnyType || rt == codec.ErrorType || t.cellsImport(pkg, name) {
		return codec.LibraryPlan(rt)
	}
	p := &codec.Plan{Type: rt, Kind: codec.ReflectKinds[rt.Kind()]}
	p.Static = codec.CompiledType{Plan: p}
	t.unfinished[p] = p
	if pkg != "" { // the type has a name
		t.setName(p, name)
		t.plans[rt] = p // its components can mention it
	}
	if !t.onlyByFields && rt != t.receiver {
		p.Encoding = selfEncoding(rt, func() bool { return !t.canStoreByFields(rt) })
	}
	if p.Encoding != nil {
		p.Kind = codec.String // a type that stores itself is a string in the namespace
	}
	p.Reason = t.obstacle(p)
	if p.Reason != "" {
		p.Kind, p.ID = codec.Refused, rt.String()
		return p
	}
	if p.Name != "" {
		t.declared[p.Name] = p
	}
	t.buildComponents(p)
	if p.Name == "" {
		p.ID = codec.UnnamedID(p)
	}
	t.plans[rt] = p
	return p
}

// setName gives the plan of a named type its name in the namespace. goName is the name of the type
// without its package.
func (t *programTypes) setName(p *codec.Plan, goName string) {
	p.Pkg, p.Name = codec.DeclaredPath, t.nameOf(p.Type)
	if t.needsChecksum(p.Name) {
		p.Name = withChecksum(p.Name, codec.StoredID(p.Type))
	}
	if slices.Contains(t.instances, p.Name) {
		t.declared[p.Name] = p // also under this name, so that no further type takes it
		p.Name = goName
	}
	p.ID = codec.DeclaredPath + "." + p.Name
}

// needsChecksum reports whether a name would be ambiguous. All processes plan the receiver in the
// same order, so there the first type keeps the name. But processes meet the types in interfaces in
// any order, so each of these gets a checksum if the executable has a second type with its name.
func (t *programTypes) needsChecksum(name string) bool {
	if t.started {
		return len(t.linked()[codec.DeclaredPath+"."+name]) > 1
	}
	return t.receiver != nil && t.declared[name] != nil
}

// canStoreByFields reports whether a type can be stored field by field, down to the last level.
func (t *programTypes) canStoreByFields(rt reflect.Type) bool {
	trial := newProgramTypes(t.importable, t.reserved)
	trial.onlyByFields = true
	_, reason := findUnstorable(trial.planOf(rt), map[*codec.Plan]bool{})
	return reason == ""
}

// isAtomicPointer reports whether a type is an atomic.Pointer.
func isAtomicPointer(rt reflect.Type) bool {
	return rt.PkgPath() == "sync/atomic" && strings.HasPrefix(rt.Name(), "Pointer[")
}

// keptFields returns the stored fields of a struct.
func keptFields(rt reflect.Type) []reflect.StructField {
	fields := slices.DeleteFunc(codec.StoredFields(rt), isLeftOut)
	// The only stored field of an atomic.Pointer[T] is an unsafe.Pointer. Its true type is *T,
	// which the blank first field reveals, because that has the type [0]*T.
	if isAtomicPointer(rt) {
		fields[0].Type = rt.Field(0).Type.Elem()
	}
	return fields
}

// cellsImport reports whether cells can name a type of another package.
func (t *programTypes) cellsImport(pkg, name string) bool {
	return slices.Contains(t.importable, pkg) && token.IsIdentifier(name) && token.IsExported(name)
}

// nameOf returns the name of a type in the namespace: Point, geo_Point for another package, and
// PointType beside a variable Point.
func (t *programTypes) nameOf(rt reflect.Type) string {
	pkg, name := codec.StoredName(rt)
	name = identifierOf(name)
	if pkg != codec.DeclaredPath {
		name = qualifierOf(rt) + "_" + name
	}
	for slices.Contains(t.reserved, name) || types.Universe.Lookup(name) != nil {
		name += "Type"
	}
	return name
}

// obstacle returns the reason why a namespace cannot declare a type, whatever its components are,
// or "".
func (t *programTypes) obstacle(p *codec.Plan) string {
	pkg, _ := codec.StoredName(p.Type)
	switch {
	case codec.IsStdPackage(pkg) && p.Kind == codec.Struct && codec.HasPrivate(p.Type) && !isAtomicPointer(p.Type):
		return "a " + p.Type.String() + ", whose state is private"
	case t.declared[p.Name] != nil:
		return "a " + p.Type.String() + ", which would have the same name in the namespace as a type of " + t.declared[p.Name].Type.PkgPath()
	case p.Name == "" && p.Kind == codec.Interface:
		return "an interface type without a name"
	case p.Name == "" && p.Kind == codec.Struct && slices.ContainsFunc(codec.StoredFields(p.Type), isLeftOut):
		return "a struct type that leaves out a field, and has no name"
	}
	return ""
}

func (t *programTypes) buildComponents(p *codec.Plan) {
	switch p.Kind {
	case codec.Array:
		p.Len, p.Elem = p.Type.Len(), t.build(p.Type.Elem())
	case codec.Slice, codec.Pointer:
		p.Elem = t.build(p.Type.Elem())
	case codec.Map:
		p.Key, p.Elem = t.build(p.Type.Key()), t.build(p.Type.Elem())
	case codec.Struct:
		for _, f := range keptFields(p.Type) {
			fieldPlan := t.build(f.Type)
			named := fieldPlan
			if fieldPlan.Name == "" && fieldPlan.Kind == codec.Pointer {
				named = fieldPlan.Elem
			}
			// A field stays embedded unless its type has got another name.
			embedded := f.Anonymous && named.Name == f.Name
			p.Fields = append(p.Fields, codec.Field{Name: f.Name, Tag: string(f.Tag), Embedded: embedded, Offset: f.Offset, Plan: fieldPlan})
		}
	}
}

// findUnstorable returns the path to a part of a type that no namespace can keep, and a description
// of that part. The description is empty if there is no such part.
func findUnstorable(p *codec.Plan, seen map[*codec.Plan]bool) (path, reason string) {
	if p == nil || seen[p] || codec.IsZone(p) {
		return "", ""
	}
	seen[p] = true
	switch {
	case p.Kind == codec.Chan:
		return "", "a channel"
	case p.Kind == codec.Function:
		return "", "a function"
	case p.Type.Kind() == reflect.UnsafePointer:
		return "", "an unsafe.Pointer"
	case p.Kind == codec.Refused, codec.IsLibrary(p.Pkg): // Reason is empty for a storable type
		return "", p.Reason
	}
	for _, f := range p.Fields {
		if path, reason := findUnstorable(f.Plan, seen); reason != "" {
			return "." + f.Name + path, reason
		}
	}
	if path, reason := findUnstorable(p.Key, seen); reason != "" {
		return path, reason
	}
	return findUnstorable(p.Elem, seen)
}

// declareType returns the source of a storable type, and adds the declarations that it needs.
func (t *programTypes) declareType(p *codec.Plan) string {
	isNew := !t.used[p]
	t.used[p] = true
	switch {
	case p.Name == "":
		return t.underlyingSource(p)
	case p.Pkg != "" && p.Pkg != codec.DeclaredPath:
		return schema.Imported(p.Pkg, p.Name)
	case p.Pkg == codec.DeclaredPath && isNew:
		source := t.underlyingSource(p)
		t.decls = append(t.decls, schema.Decl{Name: t.declaredName(p), Type: source})
	}
	return t.declaredName(p)
}

// declaredName returns the name of a type in a schema. It is an identifier, also if the namespace
// keeps the generic type.
func (t *programTypes) declaredName(p *codec.Plan) string {
	for _, name := range t.instances {
		if t.declared[name] == p {
			return name
		}
	}
	return p.Name
}

// underlyingSource is like declareType for the underlying type. An interface loses its methods,
// because cells may not have their code.
func (t *programTypes) underlyingSource(p *codec.Plan) string {
	switch p.Kind {
	case codec.Pointer:
		return "*" + t.declareType(p.Elem)
	case codec.Slice:
		return "[]" + t.declareType(p.Elem)
	case codec.Array:
		return "[" + strconv.Itoa(p.Len) + "]" + t.declareType(p.Elem)
	case codec.Map:
		return "map[" + t.declareType(p.Key) + "]" + t.declareType(p.Elem)
	case codec.Struct:
		var text codec.StructID
		for _, f := range p.Fields {
			text.AddField(f.Name, f.Tag, f.Embedded, t.declareType(f.Plan))
		}
		return text.String()
	case codec.Interface:
		return "any"
	case codec.Uint8:
		return "byte"
	}
	return codec.KindNames[p.Kind]
}

// hasCacheBelow reports whether a used struct other than top has a cache: a field that is not
// stored, and so could keep data of a failed call. Blank fields and the state of a protobuf message
// are not stored either, but have no such data.
func (t *programTypes) hasCacheBelow(top *codec.Plan) bool {
	isCache := func(f reflect.StructField) bool { return f.Name != "_" && isLeftOut(f) }
	for p := range t.used {
		leavesOut := p.Pkg == codec.DeclaredPath && p.Kind == codec.Struct && len(p.Fields) < p.Type.NumField()
		if p != top && leavesOut && slices.ContainsFunc(codec.StoredFields(p.Type), isCache) {
			return true
		}
	}
	return false
}
