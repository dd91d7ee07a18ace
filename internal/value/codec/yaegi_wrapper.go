package codec

import (
	"fmt"
	"go/types"
	"reflect"
	"strings"
)

// A wrapper is the struct in which yaegi puts an interpreted value into an interface of the
// standard library, as in "var s fmt.Stringer = ID(7)". It has the value and its methods, but not
// its type. So the codec searches the namespace for a type with the same methods and memory layout.
//
// Of a struct, a wrapper keeps only one field: the last that is not a nil interface. So the codec
// refuses every wrapped struct that has fields. A pointer to a struct is kept whole.

// IsWrapper reports whether yaegi uses a type to give interpreted values the methods of a
// standard library interface. Such a struct has the value in the field IValue and one field for
// each method.
func IsWrapper(rt reflect.Type) bool {
	return rt.Kind() == reflect.Struct && strings.HasPrefix(rt.Name(), "_") && strings.Contains(rt.PkgPath(), "yaegi") &&
		rt.NumField() > 1 && rt.Field(0).Name == "IValue"
}

// unwrap returns the type and value in a wrapper. It succeeds only if exactly one declared type has
// the methods of the wrapper and fits the value, and the value cannot be the field of a struct with
// these methods.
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

// fitsWrapped reports whether a wrapped value of the run-time type rt can be a complete value of
// type t. That is never so for a struct with fields.
func fitsWrapped(t types.Type, rt reflect.Type) bool {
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

// partFitsWrapped reports whether a wrapped value of the run-time type rt can be the one field that
// a wrapper keeps of the struct t. It examines only the last field. If that is an interface, it can
// hold anything or be nil, so any rt counts as fitting.
func partFitsWrapped(t types.Type, rt reflect.Type) bool {
	s, ok := t.Underlying().(*types.Struct)
	if !ok {
		return false
	}
	last := s.NumFields() - 1
	return last >= 0 && (types.IsInterface(s.Field(last).Type()) || PlanOf(s.Field(last).Type(), rt).Kind != Refused)
}

// shortType returns a type without the names of packages.
func shortType(t types.Type) string {
	return types.TypeString(t, func(*types.Package) string { return "" })
}
