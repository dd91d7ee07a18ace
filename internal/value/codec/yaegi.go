package codec

import (
	"errors"
	"fmt"
	"go/types"
	"reflect"
	"slices"
	"strings"
	"unsafe"
)

// Boxer is the Engine for yaegi v0.16. For a value of an interpreted type, yaegi stores one of two
// structs in an interface:
//   - A box has the value and a node of the syntax tree that knows the type. IsStandIn recognises
//     a box. It serves for empty interfaces and for those that cells declare.
//   - A wrapper has the value and its methods, but not its type. It serves for the interfaces of
//     the standard library.
//
// Boxer reads and makes such structs by reflection on their private fields, without importing
// yaegi. It refuses content that has an unexpected form. Only one goroutine at a time may use a
// Boxer.
type Boxer struct {
	// Type returns a named type that the interpreter declares, or nil if there is none.
	Type func(pkg, name string) types.Type
	// Donor returns interface content that the interpreter made from a value of static type t,
	// such as an element of []any{v}. Boxer cannot make a node, so it copies the box of this
	// content and replaces the value.
	Donor func(t types.Type) (reflect.Value, error)
	// Form returns the interpreter's run-time type for a type.
	Form func(t types.Type) (reflect.Type, error)
	// Types returns the named types that the interpreter declares.
	Types func() []*types.Named
	// Wrap returns the content that the interpreter makes when v, of static type t, is assigned
	// to an interface of the standard library.
	Wrap func(iface, t types.Type, v reflect.Value) (reflect.Value, error)
	// farm's engine can add a layer to yaegi's content of an interface, such as a tag with the name
	// of the value's type, which yaegi would forget. Open removes that layer. differs reports that
	// the name is lost with the tag, so that the restored value will lack it. Open can be nil.
	Open func(content reflect.Value) (inner reflect.Value, differs bool)
	// Close tags a decoded box for an empty interface. unboxed says that the value was stored
	// without a box; the tag keeps that fact for Unboxed. Close can be nil.
	Close func(t types.Type, content reflect.Value, unboxed bool) reflect.Value
	// Unboxed reports whether a worker of an earlier release, which has no tags, would hold the
	// content of an empty interface without a box. Such workers must be able to read the value, so
	// it is stored without a box, and sometimes without the name of its type (see omitsTypeName).
	// Unboxed can be nil.
	Unboxed func(content reflect.Value) bool
	// Aliased is set if the restored state will differ from the one in memory. The main cause is a
	// value in an interface that is also the memory of a variable: yaegi does not always copy such
	// a value, but the encoding does, as Go requires. The other cause is a lost name of a type.
	Aliased bool

	donors map[string]reflect.Value // the results of Donor, by the id of the type
}

// errUnknownContent is returned for interface content whose type cannot be determined.
var errUnknownContent = errors.New("of a type declared in a cell, in an interface that does not record the type")

// Unbox implements Engine.
func (b *Boxer) Unbox(iface types.Type, v reflect.Value) (t types.Type, inner reflect.Value, err error) {
	unboxed := b.isUnboxed(v)
	if b.Open != nil {
		var differs bool
		v, differs = b.Open(v)
		b.Aliased = b.Aliased || differs
	}
	if IsWrapper(v.Type()) {
		return b.unwrap(v)
	}
	if !IsStandIn(v.Type()) {
		return nil, v, nil
	}
	defer func() { // reflection panics if yaegi's private fields have an unexpected form
		if r := recover(); r != nil {
			err = errUnknownContent
		}
	}()
	text := "" // yaegi's text for the type in the innermost box
	for IsStandIn(v.Type()) {
		node, val := standInParts(v)
		if !val.IsValid() || (val.Kind() == reflect.Interface && val.IsNil()) {
			return nil, reflect.Value{}, nil
		}
		text = node.Elem().FieldByName("typ").Elem().FieldByName("str").String()
		v = val
	}
	b.Aliased = b.Aliased || v.CanAddr() // an addressable value is a variable's memory, not a copy
	t = b.parseType(text)
	if t == nil {
		return nil, v, errUnknownContent
	}
	if PlanOf(t, v.Type()).Kind == Refused {
		return nil, v, errUnknownContent
	}
	if unboxed && b.omitsTypeName(t, v.Type()) {
		b.Aliased = true // the restored value will lack the name of its type
		return nil, v, nil
	}
	return t, v, nil
}

func (b *Boxer) isUnboxed(content reflect.Value) bool { return b.Unboxed != nil && b.Unboxed(content) }

// omitsTypeName reports whether a value of type t in an empty interface is stored as a plain Go
// value, without the name of the type. Workers of earlier releases must be able to read the value,
// and they find a named type only if it declares a method or implements a declared interface.
func (b *Boxer) omitsTypeName(t types.Type, rt reflect.Type) bool {
	if p, ok := t.(*types.Pointer); ok {
		t = p.Elem()
	}
	named, isNamed := types.Unalias(t).(*types.Named)
	if !isNamed || named.NumMethods() > 0 || PlanOfReflect(rt).Unfindable() != "" {
		return false
	}
	return !slices.ContainsFunc(b.Types(), func(other *types.Named) bool {
		iface, ok := other.Underlying().(*types.Interface)
		return ok && iface.NumMethods() > 0 && types.Implements(t, iface)
	})
}

// isDeclared reports whether t is a named type of the namespace, or a pointer to one.
func isDeclared(t types.Type) bool {
	if p, ok := t.(*types.Pointer); ok {
		t = p.Elem()
	}
	named, ok := t.(*types.Named)
	return ok && named.Obj().Pkg() != nil && named.Obj().Pkg().Path() == DeclaredPath
}

// standInParts returns the two fields of a box: the node that knows the type, and the value. Both
// are private, so it reads the value through its address in a copy.
func standInParts(v reflect.Value) (node, val reflect.Value) {
	copied := reflect.New(v.Type()).Elem()
	copied.Set(v)
	f := copied.FieldByName("value")
	return copied.FieldByName("node"), *(*reflect.Value)(unsafe.Pointer(f.UnsafeAddr()))
}

// parseType returns the type for yaegi's text of a type, or nil. The text is reliable only for
// named types, pointers to them, and predeclared types.
func (b *Boxer) parseType(text string) types.Type {
	name, pointer := strings.CutPrefix(text, "*")
	pkg, base, ok := strings.Cut(name, ".")
	var t types.Type
	if ok {
		t = b.Type(pkg, base)
	} else if o, isType := types.Universe.Lookup(name).(*types.TypeName); isType {
		t, _ = o.Type().(*types.Basic)
	}
	if t == nil || reflect.ValueOf(t).IsNil() { // a failed assertion above leaves a nil *types.Basic
		return nil
	}
	if pointer {
		return types.NewPointer(t)
	}
	return t
}

// IsWrapper reports whether yaegi uses a type to give interpreted values the methods of a
// standard library interface. Such a struct has the value in the field IValue and one field for
// each method.
func IsWrapper(rt reflect.Type) bool {
	return rt.Kind() == reflect.Struct && strings.HasPrefix(rt.Name(), "_") && strings.Contains(rt.PkgPath(), "yaegi") &&
		rt.NumField() > 1 && rt.Field(0).Name == "IValue"
}

// unwrap returns the type and value in a wrapper. The wrapper does not store the type, so unwrap
// searches the namespace for a type with the same methods and memory layout. It refuses the value
// if several types match. For some structs the interpreter keeps only a part of the value. unwrap
// refuses these too.
func (b *Boxer) unwrap(wrapper reflect.Value) (types.Type, reflect.Value, error) {
	v := wrapper.Field(0).Elem()
	if b.Types == nil || !v.IsValid() {
		return nil, wrapper, errUnknownContent
	}
	b.Aliased = true // the wrapper's methods use memory of the interpreter that other values share
	var matches []types.Type
	partialMatch := "" // the name of a struct of which the wrapper could hold only one field
	for _, named := range b.Types() {
		for _, t := range [...]types.Type{named, types.NewPointer(named)} {
			if types.IsInterface(named) || !hasMethods(t, wrapper.Type()) {
				continue
			}
			switch {
			case fitsWrapped(t, v.Type()):
				matches = append(matches, t)
			case t == types.Type(named) && partFitsWrapped(named, v.Type()):
				partialMatch = named.Obj().Name()
			}
		}
	}
	switch {
	case len(matches) == 1 && partialMatch == "":
		return matches[0], v, nil
	case len(matches) == 0 && partialMatch != "":
		return nil, wrapper, fmt.Errorf("a struct of type %s in an interface of the standard library, of which yaegi stores only a part: use a pointer", partialMatch)
	case len(matches) == 0:
		return nil, wrapper, errUnknownContent
	}
	names := make([]string, 0, len(matches)+1)
	for _, t := range matches {
		names = append(names, shortType(t))
	}
	if partialMatch != "" {
		names = append(names, partialMatch)
	}
	return nil, wrapper, fmt.Errorf("of type %s in an interface of the standard library, because yaegi cannot distinguish types with the same methods and memory layout", strings.Join(names, " or "))
}

// shortType returns a type without the names of packages.
func shortType(t types.Type) string {
	return types.TypeString(t, func(*types.Package) string { return "" })
}

// hasMethods reports whether a type has the methods for which a wrapper has fields.
func hasMethods(t types.Type, wrapper reflect.Type) bool {
	set := types.NewMethodSet(t)
	// After IValue, the field WRead stands for the method Read.
	for i := 1; i < wrapper.NumField(); i++ {
		if set.Lookup(nil, strings.TrimPrefix(wrapper.Field(i).Name, "W")) == nil {
			return false
		}
	}
	return true
}

// fitsWrapped reports whether a wrapper stores a complete value of static type t as a Go value of
// type rt.
func fitsWrapped(t types.Type, rt reflect.Type) bool {
	// A wrapper keeps only one field of a struct.
	if s, ok := t.Underlying().(*types.Struct); ok && s.NumFields() > 0 {
		return false
	}
	return PlanOf(t, rt).Kind != Refused && pointeeSupported(t, rt)
}

// pointeeSupported reports whether the type behind a pointer can be stored, and true for any other
// type. A plan can refuse that type without refusing the pointer.
func pointeeSupported(t types.Type, rt reflect.Type) bool {
	p, ok := t.Underlying().(*types.Pointer)
	return !ok || PlanOf(p.Elem(), rt.Elem()).Kind != Refused
}

// partFitsWrapped reports whether rt can be the part that the interpreter keeps of a struct: its
// last field that is not a nil interface. Only the very last field is examined. If that is an
// interface, it can hold anything or be nil, so any rt counts as fitting.
func partFitsWrapped(t types.Type, rt reflect.Type) bool {
	s, ok := t.Underlying().(*types.Struct)
	if !ok {
		return false
	}
	last := s.NumFields() - 1
	return last >= 0 && (types.IsInterface(s.Field(last).Type()) || PlanOf(s.Field(last).Type(), rt).Kind != Refused)
}

// Box implements Engine.
func (b *Boxer) Box(iface types.Type, rt reflect.Type, t types.Type, v reflect.Value) (reflect.Value, error) {
	if rt.Kind() == reflect.Interface && rt.NumMethod() > 0 {
		if iface == nil && rt == ErrorType { // field of a standard library type
			iface = types.Universe.Lookup("error").Type()
		}
		if b.Wrap == nil || iface == nil {
			return reflect.Value{}, errors.New("the engine cannot put it into an interface of the standard library")
		}
		return b.Wrap(iface, t, v)
	}
	const storedUnboxed = false // decoder.boxIfDeclared handles the other values
	return b.box(rt, t, v, storedUnboxed)
}

// box is Box for an interface that is empty or belongs to the namespace. It puts v into a copy of
// the donor's box. unboxed is passed on to Close.
func (b *Boxer) box(rt reflect.Type, t types.Type, v reflect.Value, unboxed bool) (reflect.Value, error) {
	donor, err := b.donor(t)
	if err != nil {
		return reflect.Value{}, err
	}
	_, val := standInParts(donor)
	if val.Type() != v.Type() {
		return reflect.Value{}, fmt.Errorf("the engine holds a %v", val.Type())
	}
	copied := reflect.New(donor.Type()).Elem()
	copied.Set(donor)
	*(*reflect.Value)(unsafe.Pointer(copied.FieldByName("value").UnsafeAddr())) = reflect.ValueOf(v.Interface())
	if b.Close != nil && rt.Kind() == reflect.Interface {
		return b.Close(t, copied, unboxed), nil
	}
	return copied, nil
}

// Named implements Engine.
func (b *Boxer) Named(pkg, name string) (types.Type, reflect.Type, error) {
	t := b.Type(pkg, name)
	if t == nil {
		return nil, nil, errors.New("it is not declared")
	}
	if b.Form != nil {
		rt, err := b.Form(t)
		return t, rt, err
	}
	donor, err := b.donor(t)
	if err != nil {
		return nil, nil, err
	}
	_, val := standInParts(donor)
	return t, val.Type(), nil
}

// donor returns the Donor content for a type. It asks the interpreter once for each type.
func (b *Boxer) donor(t types.Type) (reflect.Value, error) {
	id := typeID(t)
	if donor, ok := b.donors[id]; ok {
		return donor, nil
	}
	donor, err := b.Donor(t)
	if err != nil {
		return reflect.Value{}, err
	}
	if donor.Kind() == reflect.Interface {
		donor = donor.Elem()
	}
	if !donor.IsValid() || !IsStandIn(donor.Type()) {
		return reflect.Value{}, errors.New("the engine does not keep its type")
	}
	if b.donors == nil {
		b.donors = map[string]reflect.Value{}
	}
	b.donors[id] = donor
	return donor, nil
}
