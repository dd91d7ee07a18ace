package codec

import (
	"cmp"
	"go/token"
	"go/types"
)

// UnstorableReason returns the reason why a variable of a static type can only hold nil, or "" if
// it can hold other values. It recognizes channels and types of the standard library.
func UnstorableReason(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Chan:
		return "a channel"
	case *types.Pointer:
		// A *time.Location is stored by its name.
		if n, ok := types.Unalias(t.Elem()).(*types.Named); ok && hasPrivateState(n) && typeID(n) != "time.Location" {
			return "a *" + shortTypeString(n) + ", whose state is private"
		}
	case *types.Named:
		if _, ok := t.Underlying().(*types.Chan); ok {
			return "a channel"
		}
		if hasPrivateState(t) {
			return "a " + shortTypeString(t) + ", whose state is private"
		}
	}
	return ""
}

// shortTypeString returns a type with package names in place of import paths.
func shortTypeString(t types.Type) string {
	return types.TypeString(t, func(p *types.Package) string { return p.Name() })
}

// hasPrivateState reports whether a standard library struct type has fields that this package can
// neither read nor encode by the type's methods. It follows the rules of useStdEncoding, but needs
// only a static type.
func hasPrivateState(n *types.Named) bool {
	s, ok := n.Underlying().(*types.Struct)
	if !ok || n.Obj().Pkg() == nil || !IsStdPackage(n.Obj().Pkg().Path()) {
		return false
	}
	if typeID(n) == "os.File" { // cells have an os.File of their own, which can be stored
		return false
	}
	if rt := cmp.Or(StdTypes[typeID(n)], ErrorTypes()[typeID(n)]); rt != nil {
		return PlanOfReflect(rt).Kind == Refused
	}
	private := false
	for f := range s.Fields() {
		private = private || !token.IsExported(f.Name())
	}
	return private &&
		!hasMethodsNamed(n, "MarshalBinary", "UnmarshalBinary") &&
		!hasMethodsNamed(n, "GobEncode", "GobDecode") &&
		!hasMethodsNamed(n, "MarshalText", "UnmarshalText")
}

// hasMethodsNamed reports whether a type, or a pointer to it, has all methods.
func hasMethodsNamed(n *types.Named, names ...string) bool {
	const addressable = true // includes the methods of the pointer
	for _, name := range names {
		if method, _, _ := types.LookupFieldOrMethod(n, addressable, nil, name); method == nil {
			return false
		}
	}
	return true
}
