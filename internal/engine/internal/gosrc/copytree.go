package gosrc

import (
	"go/ast"
	"go/token"
	"reflect"
)

// CopyTree returns a copy of a syntax tree. If replace is set and returns a node, the copy contains
// that node instead of a copy of the original. The tree must not contain resolved objects
// (parser.SkipObjectResolution).
func CopyTree[N ast.Node](n N, replace func(ast.Node) ast.Node) N {
	v := copyValue(reflect.ValueOf(n), replace)
	out, _ := v.Interface().(N)
	return out
}

var nodeType = reflect.TypeFor[ast.Node]()

// copyValue copies a node or one of its fields. It follows only the pointers that are nodes.
func copyValue(v reflect.Value, replace func(ast.Node) ast.Node) reflect.Value {
	switch v.Kind() {
	case reflect.Interface:
		if v.IsNil() {
			return v
		}
		out := reflect.New(v.Type()).Elem()
		out.Set(copyValue(v.Elem(), replace))
		return out
	case reflect.Pointer:
		if v.IsNil() || !v.Type().Implements(nodeType) {
			return v
		}
		if replace != nil {
			if r := replace(v.Interface().(ast.Node)); r != nil {
				return reflect.ValueOf(r)
			}
		}
		out := reflect.New(v.Type().Elem())
		for i := range v.Elem().NumField() {
			out.Elem().Field(i).Set(copyValue(v.Elem().Field(i), replace))
		}
		return out
	case reflect.Slice:
		if v.IsNil() {
			return v
		}
		out := reflect.MakeSlice(v.Type(), v.Len(), v.Len())
		for i := range v.Len() {
			out.Index(i).Set(copyValue(v.Index(i), replace))
		}
		return out
	}
	return v
}

// SetPositions sets all valid positions in a tree to pos. It leaves token.NoPos, which means that a
// token such as "..." is absent.
func SetPositions(n ast.Node, pos token.Pos) {
	ast.Inspect(n, func(n ast.Node) bool {
		if n == nil {
			return false
		}
		v := reflect.ValueOf(n).Elem()
		for i := range v.NumField() {
			if f := v.Field(i); f.Type() == posType && f.CanSet() && token.Pos(f.Int()) != token.NoPos {
				f.SetInt(int64(pos))
			}
		}
		return true
	})
}

var posType = reflect.TypeFor[token.Pos]()
