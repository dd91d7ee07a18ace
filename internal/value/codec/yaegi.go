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

// To store a value that is in an interface, the codec needs its type. But yaegi's run-time types
// have no names: after "type ID int; var x any = ID(7)", reflection finds only an int. The content
// of an interface has one of these forms:
//
//   - A plain value is an ordinary Go value, like that int.
//   - A box, which names in the code also call a stand-in, is yaegi's struct with the value and a
//     node of the syntax tree that knows the type. It serves for empty interfaces and for those
//     that cells declare.
//   - A wrapper is yaegi's struct for an interface of the standard library. See yaegi_wrapper.go.
//   - A tagged value has a tag with the name of its type. farm's engine adds tags in empty
//     interfaces, and the codec stores none.
//
// Without a tag, the syntax around a value decides whether yaegi gives it a box in an empty
// interface. The stored bytes record that choice, and later cells get the value in that form. So a
// tag marks the value as unboxed if yaegi would hold it without a box, and it is then stored
// without one.
//
// Unbox takes content apart for the encoder. Box and Named serve the decoder.

// Boxer is the Engine for yaegi v0.16. It reads and makes boxes and wrappers by reflection on their
// private fields, without importing yaegi, and refuses content that has an unexpected form. Only
// one goroutine at a time may use a Boxer.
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

	// The next three functions handle tags. Each can be nil.

	// Open removes what farm's engine has added to content, and returns a box, a wrapper or a plain
	// value. losesName reports that a tagged value has become a plain one, as happens if its type
	// has no methods. Nothing then has the name of the type.
	Open func(content reflect.Value) (inner reflect.Value, losesName bool)
	// Unboxed reports whether the tag of some content marks the value as unboxed.
	Unboxed func(content reflect.Value) bool
	// Close is the reverse of Open: it tags a decoded box for an empty interface. If the value was
	// stored unboxed, Close marks it so, and the next encoding stores it in the same way. A type
	// without methods gets neither the tag nor the mark.
	Close func(t types.Type, content reflect.Value, unboxed bool) reflect.Value

	// Aliased is set by Unbox if the restored value will differ from the one in memory, so that the
	// namespace decodes its variables before their next use. There are two causes:
	//   - The value in an interface shares memory with a variable or with the interpreter. The
	//     encoding copies the value, as Go requires.
	//   - The value is stored without the name of its type.
	Aliased bool

	donors map[string]reflect.Value // the results of Donor, by the id of the type
}

// errUnknownContent is returned for interface content whose type cannot be determined.
var errUnknownContent = errors.New("of a type declared in a cell, in an interface that does not record the type")

// Unbox implements Engine. It returns a nil type for a value that is stored as a plain value.
func (b *Boxer) Unbox(iface types.Type, v reflect.Value) (t types.Type, inner reflect.Value, err error) {
	unboxed := b.isUnboxed(v) // before Open removes the tag
	if b.Open != nil {
		var losesName bool
		v, losesName = b.Open(v)
		b.Aliased = b.Aliased || losesName
	}
	switch {
	case IsWrapper(v.Type()):
		return b.unwrap(v)
	case IsStandIn(v.Type()):
		return b.readBox(v, unboxed)
	}
	return nil, v, nil
}

func (b *Boxer) isUnboxed(content reflect.Value) bool { return b.Unboxed != nil && b.Unboxed(content) }

// readBox returns the type and value in a box, which can contain further boxes. The type is nil if
// the box holds nil, or if the value is stored without the name of its type.
func (b *Boxer) readBox(v reflect.Value, unboxed bool) (t types.Type, inner reflect.Value, err error) {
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

// omitsTypeName reports whether an unboxed value of type t is stored as a plain value of the
// run-time type rt. In the stored form, a named type keeps its name only if it declares a method or
// implements a declared interface. Any other named type loses its name, provided that a decoder can
// find rt.
func (b *Boxer) omitsTypeName(t types.Type, rt reflect.Type) bool {
	if p, ok := t.(*types.Pointer); ok {
		t = p.Elem()
	}
	named, isNamed := types.Unalias(t).(*types.Named)
	if !isNamed || named.NumMethods() > 0 {
		return false
	}
	if PlanOfReflect(rt).Unfindable() != "" { // no decoder could read the plain value
		return false
	}
	return !slices.ContainsFunc(b.Types(), func(other *types.Named) bool {
		iface, ok := other.Underlying().(*types.Interface)
		return ok && iface.NumMethods() > 0 && types.Implements(t, iface)
	})
}

// Box implements Engine. It makes a wrapper for an interface of the standard library, and otherwise
// a box.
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
	// The decoder calls Box only for a value that was stored with a box. For an unboxed value,
	// decoder.boxIfDeclared calls box directly.
	const storedUnboxed = false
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

// isDeclared reports whether t is a named type of the namespace, or a pointer to one.
func isDeclared(t types.Type) bool {
	if p, ok := t.(*types.Pointer); ok {
		t = p.Elem()
	}
	named, ok := t.(*types.Named)
	return ok && named.Obj().Pkg() != nil && named.Obj().Pkg().Path() == DeclaredPath
}
