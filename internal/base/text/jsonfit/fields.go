// Package jsonfit tells from the type of a function which of its results are values, and which
// fields JSON omits from them.
package jsonfit

import (
	"go/types"
	"reflect"

	"farm/internal/base/text/jsonfields"
)

// maxPointers limits the pointers that deref follows, because a pointer type can point to itself.
const maxPointers = 8

// deref returns the type behind all pointers.
func deref(t types.Type) types.Type {
	for range maxPointers {
		p, isPointer := t.Underlying().(*types.Pointer)
		if !isPointer {
			break
		}
		t = p.Elem()
	}
	return types.Unalias(t)
}

// findJSONMethod reports whether a type has a method that writes its JSON. A struct can inherit that method from an embedded field, such as a
// time.Time, and its JSON is then that field alone. In this case findJSONMethod also returns the
// embedded field, and the first other field, which JSON omits.
func findJSONMethod(t types.Type) (found bool, embedded, omitted *types.Var) {
	for _, name := range []string{"MarshalJSON", "MarshalText"} {
		m, path, _ := types.LookupFieldOrMethod(t, true, nil, name)
		if _, isMethod := m.(*types.Func); !isMethod {
			continue
		}
		// path leads through the embedded fields, and ends with the index of the method.
		for _, i := range path[:len(path)-1] {
			s := deref(t).Underlying().(*types.Struct)
			for k := range s.NumFields() {
				if k != i && s.Field(k).Exported() && !jsonfields.IsSkipped(reflect.StructTag(s.Tag(k))) {
					return true, s.Field(i), s.Field(k)
				}
			}
			t = s.Field(i).Type()
		}
		return true, nil, nil
	}
	return false, nil, nil
}

// typeName returns a type as the user's package writes it.
func typeName(t types.Type) string {
	return types.TypeString(t, func(p *types.Package) string {
		if p.Name() == "main" {
			return ""
		}
		return p.Name()
	})
}

// qualifiedName returns a type with import paths. The types of two signatures come from different
// runs of the type checker, so only their texts can be equal.
func qualifiedName(t types.Type) string { return types.TypeString(types.Unalias(t), nil) }
