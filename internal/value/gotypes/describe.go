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

// Describe adds the types of the fields to a description, and sets Fields and Declared of a struct.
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

// add describes a plan, which can be nil, unless the description has it.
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

func (d *describer) describe(p *codec.Plan) schema.Type {
	// The plan of a sent type with JSON methods has a package path for which isBypassed is true.
	t := schema.Type{Kind: describedKind(p), Text: valuejson.Shorten(p.ID), Len: p.Len, OwnJSON: isBypassed(p.Pkg)}
	if p.Type != nil {
		t.Text = p.Type.String()
	}
	if p.Type != nil && d.receiver != nil {
		t.Message = codec.HasMessageCode(p.Type)
		if library := libraryOf(definingPackage(p.Type)); library != nil {
			t.Module, t.Version = library.Path, library.Version
		}
	}
	if p.Name != "" || t.Kind == schema.KindOpaque || t.Kind == schema.KindInterface {
		t.ID = p.ID
	}
	if canHaveConstants(p) {
		t.Package = p.Type.PkgPath()
	}
	switch t.Kind {
	case schema.KindArray, schema.KindSlice, schema.KindPointer, schema.KindMap:
		t.Key, t.Elem = d.add(p.Key), d.add(p.Elem)
	case schema.KindStruct:
		t.Std = codec.IsStdPackage(p.Pkg)
		d.addFields(&t, p)
	case schema.KindInterface:
		t.Std = p.Type.PkgPath() == "" || p.Type.NumMethod() == 0 || codec.IsStdPackage(p.Type.PkgPath())
		if d.receiver != nil {
			t.Holds = d.held(p.Type, t.Std)
		}
	default:
	}
	return t
}

// canHaveConstants reports whether stored values can stand for constants that an edit may change.
func canHaveConstants(p *codec.Plan) bool {
	isBasic := p.Kind <= codec.String && p.Encoding == nil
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
	case p.Kind <= codec.String:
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
		// A stored value shows an embedding only by f.Embedded.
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

// held describes the storable types that implement an interface. With onlyOwn it leaves out the
// types of other modules, because thousands of them implement any, and each upgrade of a library
// changes some.
func (d *describer) held(rt reflect.Type, onlyOwn bool) (refs []schema.Ref) {
	types := d.receiver.types
	candidates := linkedTypes()
	for _, p := range types.atStart.declared {
		candidates = append(candidates, p.Type)
	}
	plans := map[string]*codec.Plan{}
	for _, c := range candidates {
		// A name with "go.shape." is the compiler's stand-in for the instances of a generic type.
		isValue := c.Kind() != reflect.Interface && c != d.receiver.plan.Type && !strings.Contains(c.Name(), "go.shape.")
		isWanted := d.isOwn(c.PkgPath()) || (!onlyOwn && !codec.IsStdPackage(c.PkgPath()))
		if !isValue || !isWanted || !reflect.PointerTo(c).Implements(rt) {
			continue
		}
		if !c.Implements(rt) {
			c = reflect.PointerTo(c)
		}
		// An interface cannot be stored with a type that has an error here.
		if p, err := types.planOfHeld(c); err == nil && p != nil {
			plans[p.ID] = p
		}
	}
	for _, id := range slices.Sorted(maps.Keys(plans)) {
		refs = append(refs, d.add(plans[id]))
	}
	return refs
}
