// Package jsonfit tells from Go types what JSON does to their values: which fields of a result it
// omits, and whether the results of one function reach the parameters of another.
package jsonfit

import (
	"go/types"
	"reflect"
	"slices"

	"farm/internal/base/text/jsonfields"
)

// field is a field of a struct, or of a struct that it embeds.
type field struct {
	*types.Var
	name   string // in JSON
	quoted bool   // the tag option "string" applies

	isOptional bool // it can do without a key: it is a pointer, lies behind one, or has the tag option omitempty or omitzero
}

// fieldsOf divides the fields of a struct into three lists. JSON has the shown ones. The hidden
// ones are unexported, skipped by a tag, or shadowed. The clashing ones hide each other, because
// they have the same name.
func fieldsOf(s *types.Struct) (shown, hidden, clashing []field) {
	for _, jsonField := range jsonfields.OfChecked(s) {
		vars := jsonfields.Vars(s, jsonField.Path)
		f := field{Var: vars[len(vars)-1], name: jsonField.Key, quoted: jsonField.Quoted}
		f.isOptional = jsonField.OmitEmpty || jsonField.OmitZero || slices.ContainsFunc(vars, isPointer)
		switch jsonField.Fate {
		case jsonfields.Shown:
			shown = append(shown, f)
		case jsonfields.Clashing:
			clashing = append(clashing, f)
		default:
			hidden = append(hidden, f)
		}
	}
	return shown, hidden, clashing
}

func isPointer(v *types.Var) bool {
	_, ok := v.Type().Underlying().(*types.Pointer)
	return ok
}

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

// findJSONMethod reports whether a type has a method that writes or reads its JSON. verb is
// "Marshal" or "Unmarshal". A struct can inherit that method from an embedded field, such as a
// time.Time, and its JSON is then that field alone. In this case findJSONMethod also returns the
// embedded field, and the first other field, which JSON omits.
func findJSONMethod(t types.Type, verb string) (found bool, embedded, omitted *types.Var) {
	for _, name := range []string{verb + "JSON", verb + "Text"} {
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
