// Package jsonfit tells from Go types what JSON does to their values: which fields of a result it omits, and whether
// the results of one function reach the parameters of another.
package jsonfit

import (
	"go/types"
	"reflect"
	"slices"
	"strings"
)

// field is a field of a struct, or of a struct that it embeds.
type field struct {
	*types.Var
	name   string // in JSON
	depth  int    // number of embedded structs around it
	tagged bool
	quoted bool // the tag has the option "string"
}

// fieldsOf returns the fields that the JSON of a struct has, those that their names or tags hide, and those that
// hide each other because they have the same name.
func fieldsOf(s *types.Struct) (shown, hidden, clashing []field) {
	var all []field
	var add func(s *types.Struct, around []*types.Struct)
	add = func(s *types.Struct, around []*types.Struct) {
		for i := range s.NumFields() {
			tag := reflect.StructTag(s.Tag(i)).Get("json")
			name, options, _ := strings.Cut(tag, ",")
			f := field{Var: s.Field(i), name: name, depth: len(around), tagged: name != "", quoted: slices.Contains(strings.Split(options, ","), "string")}
			inner, isStruct := target(f.Type()).Underlying().(*types.Struct)
			embedded := f.Embedded() && isStruct
			if !f.tagged || tag == "-" {
				f.name = f.Name()
			}
			switch {
			case tag == "-", !f.Exported() && !embedded:
				hidden = append(hidden, f)
			case !embedded || f.tagged:
				all = append(all, f)
			case inner != s && !slices.Contains(around, inner):
				add(inner, append(slices.Clip(around), s))
			}
		}
	}
	add(s, nil)
	for i, f := range all {
		shadowed, clashes := false, false
		for k, other := range all {
			if k != i && other.name == f.name {
				shadowed = shadowed || other.depth < f.depth || other.depth == f.depth && other.tagged && !f.tagged
				clashes = clashes || other.depth == f.depth && other.tagged == f.tagged
			}
		}
		switch {
		case shadowed:
			hidden = append(hidden, f)
		case clashes:
			clashing = append(clashing, f)
		default:
			shown = append(shown, f)
		}
	}
	return shown, hidden, clashing
}

// maxPointers limits the pointers that target follows, because a pointer type can point to itself.
const maxPointers = 8

// target returns the type behind all pointers.
func target(t types.Type) types.Type {
	for range maxPointers {
		p, isPointer := t.Underlying().(*types.Pointer)
		if !isPointer {
			break
		}
		t = p.Elem()
	}
	return types.Unalias(t)
}

// method looks for the method that writes or reads the JSON of a type. verb is "Marshal" or "Unmarshal". If the method
// belongs to an embedded field, it also returns that field and the first other one, which JSON then omits.
func method(t types.Type, verb string) (found bool, embedded, omitted *types.Var) {
	for _, name := range []string{verb + "JSON", verb + "Text"} {
		m, path, _ := types.LookupFieldOrMethod(t, true, nil, name)
		if _, isMethod := m.(*types.Func); !isMethod {
			continue
		}
		for _, i := range path[:len(path)-1] {
			s := target(t).Underlying().(*types.Struct)
			for k := range s.NumFields() {
				if k != i && s.Field(k).Exported() && reflect.StructTag(s.Tag(k)).Get("json") != "-" {
					return true, s.Field(i), s.Field(k)
				}
			}
			t = s.Field(i).Type()
		}
		return true, nil, nil
	}
	return false, nil, nil
}

// text returns a type as the user's package writes it.
func text(t types.Type) string {
	return types.TypeString(t, func(p *types.Package) string {
		if p.Name() == "main" {
			return ""
		}
		return p.Name()
	})
}

// id returns a type with import paths. The types of two signatures come from different runs of the type checker, so
// only their texts can be equal.
func id(t types.Type) string { return types.TypeString(types.Unalias(t), nil) }
