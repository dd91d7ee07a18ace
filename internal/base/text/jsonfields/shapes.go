package jsonfields

import (
	"go/types"
	"reflect"
)

// This file describes the types of the packages reflect and go/types as Shapes.

// Reflected returns the shape of a type of the running program.
func Reflected(t reflect.Type) (s Shape[reflect.Type]) {
	switch k := t.Kind(); {
	case k == reflect.String, k >= reflect.Bool && k <= reflect.Float64:
		s.Kind = Scalar
	case k == reflect.Pointer && t.Name() == "":
		s.Kind, s.Elem = Pointer, t.Elem()
	case k == reflect.Struct:
		s.Kind = Struct
		for f := range t.Fields() {
			s.Fields = append(s.Fields, Declared[reflect.Type]{Name: f.Name, Tag: string(f.Tag), Embedded: f.Anonymous, Type: f.Type})
		}
	}
	return s
}

// MayShow reports whether JSON has field i of a struct, or the fields that it embeds, unless other
// fields take their names. It is false for the field in "type node struct{ *node }", because JSON
// does not follow that cycle.
func MayShow(t reflect.Type, i int) bool {
	d := t.Field(i)
	f, inner, promotes := Read(Declared[reflect.Type]{Name: d.Name, Tag: string(d.Tag), Embedded: d.Anonymous, Type: d.Type}, Reflected)
	embedsItself := promotes && inner == t && !d.IsExported()
	return f.Fate == Shown && !embedsItself
}

// OfChecked is All for a struct of package go/types.
func OfChecked(s *types.Struct) []Field[types.Type] {
	all := All[types.Type](s, func(t types.Type) Shape[types.Type] {
		shape := checkedShape(t)
		// A struct that embeds itself does so by its name, and All must recognise it.
		if shape.Kind == Pointer && shape.Elem.Underlying() == s {
			shape.Elem = s
		}
		for i, d := range shape.Fields {
			if d.Type.Underlying() == s {
				shape.Fields[i].Type = s
			}
		}
		return shape
	})
	// Restore the declared types, which the shapes have changed.
	for i, f := range all {
		all[i].Type = Vars(s, f.Path)[len(f.Path)-1].Type()
	}
	return all
}

// checkedShape returns the shape of a type of package go/types.
func checkedShape(t types.Type) (s Shape[types.Type]) {
	if p, ok := t.(*types.Pointer); ok {
		return Shape[types.Type]{Kind: Pointer, Elem: types.Unalias(p.Elem())}
	}
	switch u := t.Underlying().(type) {
	case *types.Basic:
		if u.Info()&(types.IsBoolean|types.IsOrdered) != 0 {
			s.Kind = Scalar
		}
	case *types.Struct:
		s.Kind = Struct
		for i := range u.NumFields() {
			f := u.Field(i)
			s.Fields = append(s.Fields, Declared[types.Type]{Name: f.Name(), Tag: u.Tag(i), Embedded: f.Embedded(), Type: types.Unalias(f.Type())})
		}
	}
	return s
}

// Vars returns each field on a Field.Path through a struct of package go/types.
func Vars(t types.Type, path []int) (vars []*types.Var) {
	for _, i := range path {
		if p, ok := t.Underlying().(*types.Pointer); ok {
			t = p.Elem()
		}
		f := t.Underlying().(*types.Struct).Field(i)
		vars = append(vars, f)
		t = f.Type()
	}
	return vars
}
