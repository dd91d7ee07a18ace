package gotypes

import (
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"

	"farm/internal/value/codec"
	"farm/internal/value/schema"
	"farm/internal/value/valuejson"
)

// Before a deployment, a client checks that the new version of a program can read the values that
// the old version has stored. This file describes the program's types for that check, which follows
// the same rules as part.isVersionOf.

// Describe adds the types of the fields to a description, and sets s.Fields and s.Declared.
// isOwn reports whether a package belongs to the program's module. Afterwards the receiver must not
// be used for a namespace.
func (r *Receiver) Describe(to *schema.Description, s *schema.Struct, isOwn func(pkg string) bool) {
	s.Declared = declaredNames(r.Schema())
	d := describer{to: to, refs: map[describedKey]schema.Ref{}, receiver: r, isOwn: isOwn}
	variables := d.describe(r.plan)
	for i := range variables.Fields { // each field is a variable, whether it is embedded or not
		variables.Fields[i].Embedded, variables.Fields[i].Open = false, false
		variables.Fields[i].EmbedsPointer = false
	}
	s.Fields = to.Add(variables)
}

// DescribeParameters adds the types of parameters to a description, and returns them by their Go
// types.
func DescribeParameters(to *schema.Description, list []reflect.Type) map[reflect.Type]schema.Ref {
	d := describer{to: to, refs: map[describedKey]schema.Ref{}}
	refs := map[reflect.Type]schema.Ref{}
	for _, rt := range list {
		if refs[rt] == 0 {
			refs[rt] = d.add(Exact.sentPlan(codec.PlanOfReflect(rt)))
		}
	}
	return refs
}

// declaredNames returns the sorted names of the types and imports of a receiver.
func declaredNames(r schema.Receiver) []string {
	names := map[string]bool{}
	for _, t := range r.Types {
		names[t.Name] = true
		// Source calls the function for each imported type, and its result is not needed.
		t.Source(func(pkg, _ string) string {
			names[path.Base(strings.TrimSuffix(pkg, "/v2"))] = true
			return ""
		})
	}
	return slices.Sorted(maps.Keys(names))
}

// describer adds the descriptions of types to a schema.Description.
type describer struct {
	to       *schema.Description
	refs     map[describedKey]schema.Ref
	receiver *Receiver // nil for parameters
	isOwn    func(pkg string) bool
}

// describedKey identifies a type. A plan cannot serve as the key, because the codec's cache can
// drop it and make another one for the same type.
type describedKey struct {
	rt reflect.Type
	id string
}

// add returns the index of a type in the description, and describes the type if it is new. For a
// nil plan it returns 0, which stands for no type.
func (d *describer) add(p *codec.Plan) schema.Ref {
	if p == nil {
		return 0
	}
	key := describedKey{p.Type, p.ID}
	if d.refs[key] == 0 {
		// Reserve the number, because the type can mention itself.
		d.refs[key] = d.to.Add(schema.Type{})
		t := d.describe(p)
		d.to.Types[d.refs[key]] = t
	}
	return d.refs[key]
}

// describe returns the description of a type, and adds the types that it mentions.
func (d *describer) describe(p *codec.Plan) schema.Type {
	described := schema.Type{Kind: describedKind(p), Text: valuejson.Shorten(p.ID), Len: p.Len, OwnJSON: isBypassed(p.Pkg)}
	if p.Type != nil {
		described.Text = p.Type.String()
	}
	if p.Type != nil && d.receiver != nil {
		described.Message = codec.HasMessageCode(p.Type)
		if library := libraryOf(definingPackage(p.Type)); library != nil {
			described.Module, described.Version = library.Path, library.Version
		}
	}
	if p.Name != "" || described.Kind == schema.KindOpaque || described.Kind == schema.KindInterface {
		described.ID = p.ID
	}
	if canHaveConstants(p) {
		described.Package = p.Type.PkgPath()
	}
	switch described.Kind {
	case schema.KindArray, schema.KindSlice, schema.KindPointer, schema.KindMap:
		described.Key, described.Elem = d.add(p.Key), d.add(p.Elem)
	case schema.KindStruct:
		described.Std = codec.IsStdPackage(p.Pkg)
		d.addFields(&described, p)
	case schema.KindInterface:
		described.Std = p.Type.PkgPath() == "" || p.Type.NumMethod() == 0 || codec.IsStdPackage(p.Type.PkgPath())
		if d.receiver != nil {
			described.Holds = d.describeImplementations(p.Type, described.Std)
		}
	default:
	}
	return described
}

// canHaveConstants reports whether stored values can stand for constants that an edit may change.
func canHaveConstants(p *codec.Plan) bool {
	isBasic := isBasicKind(p.Kind) && p.Encoding == nil
	return isBasic && p.Type != nil && !codec.IsStdPackage(p.Type.PkgPath())
}

func describedKind(p *codec.Plan) schema.Kind {
	switch {
	case codec.StoresItself(p) && codec.IsMessage(p.Type):
		return schema.KindProtobuf
	case codec.StoresItself(p):
		return schema.KindBinary
	case p.Kind == codec.Opaque && p.Pkg == "sync":
		return schema.KindLock
	case p.Pkg == valuejson.StdPath, codec.IsZone(p):
		return schema.KindOpaque
	case isBasicKind(p.Kind):
		return schema.Kind(codec.KindNames[p.Kind])
	}
	switch p.Kind {
	case codec.Array:
		return schema.KindArray
	case codec.Slice:
		return schema.KindSlice
	case codec.Map:
		return schema.KindMap
	case codec.Pointer:
		return schema.KindPointer
	case codec.Struct:
		return schema.KindStruct
	case codec.Interface:
		return schema.KindInterface
	default:
		return schema.KindOpaque
	}
}

func (d *describer) addFields(t *schema.Type, p *codec.Plan) {
	for _, f := range p.Fields {
		if f.Name == "_" {
			continue
		}
		tag := reflect.StructTag(f.Tag)
		described := schema.Field{Name: f.Name, Type: d.add(f.Plan), Removed: isNeverStored(tag), Embedded: promotesField(p, f)}
		// Fields can move out of the struct only if the stored value shows that it is embedded.
		described.Open = described.Embedded && f.Embedded
		described.EmbedsPointer = embedsPointer(p, f)
		if d.receiver == nil {
			described.JSON = tag.Get("json")
		} else {
			described.Number = codec.ProtoNumber(f.Tag)
		}
		t.Fields = append(t.Fields, described)
	}
	if d.receiver == nil || p.Type == nil {
		return
	}
	for _, f := range reflect.VisibleFields(p.Type) {
		if isNeverStored(f.Tag) {
			t.Discards = append(t.Discards, f.Name)
		}
	}
}

// describeImplementations describes the storable types that implement an interface. With onlyOwn it
// leaves out the types of other modules, because thousands of them implement any, and each upgrade
// of a library changes some.
func (d *describer) describeImplementations(iface reflect.Type, onlyOwn bool) (refs []schema.Ref) {
	program := d.receiver.types
	candidates := linkedTypes()
	for _, p := range program.atStart.declared {
		candidates = append(candidates, p.Type)
	}
	plans := map[string]*codec.Plan{}
	for _, candidate := range candidates {
		isValue := candidate.Kind() != reflect.Interface && candidate != d.receiver.plan.Type && !isGenericShape(candidate.Name())
		isWanted := d.isOwn(candidate.PkgPath()) || (!onlyOwn && !codec.IsStdPackage(candidate.PkgPath()))
		if !isValue || !isWanted || !reflect.PointerTo(candidate).Implements(iface) {
			continue
		}
		if !candidate.Implements(iface) {
			candidate = reflect.PointerTo(candidate)
		}
		// An error means that the type cannot be stored, and a nil plan that the codec knows the
		// type.
		if p, err := program.planOfHeld(candidate); err == nil && p != nil {
			plans[p.ID] = p
		}
	}
	for _, id := range slices.Sorted(maps.Keys(plans)) {
		refs = append(refs, d.add(plans[id]))
	}
	return refs
}
