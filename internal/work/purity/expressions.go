package purity

import (
	"go/ast"
	"go/token"
	"go/types"
)

// This file evaluates expressions. A value is the set of references that a Go value can hold, and a
// place is the part of an object to which a reference leads, such as a field. A step is one part of
// the path to a place (see memory.go). Each lookup returns all places that are possible.

var invalidType = types.Typ[types.Invalid]

// typeOf returns the type of an expression, without the "ok" of an assertion, a look-up or a
// receive.
func (a *analysis) typeOf(x ast.Expr) types.Type {
	t := a.Info.TypeOf(x)
	_, isCall := ast.Unparen(x).(*ast.CallExpr)
	if pair, ok := t.(*types.Tuple); ok && !isCall {
		return pair.At(0).Type()
	}
	if t == nil {
		return invalidType
	}
	return t
}

// elementType returns the type of the elements of a container, or of the last value that an
// iterator yields.
func elementType(t types.Type) types.Type {
	switch u := t.Underlying().(type) {
	case interface{ Elem() types.Type }:
		return u.Elem()
	case *types.Signature:
		if n := u.Params().Len(); n > 0 {
			last := u.Params().At(n - 1).Type()
			if yield, ok := last.(*types.Signature); ok {
				return elementType(yield)
			}
			return last
		}
	}
	return invalidType
}

// tuple returns the value of a call with these results.
func tuple(results []value) (v value) {
	if len(results) == 1 {
		return results[0]
	}
	for i, result := range results {
		v = append(v, result.under(resultStep(i))...)
	}
	return v
}

// evalList returns exactly n values: those of the expressions, or the results of the only one. It
// evaluates all expressions, even if n is smaller than their number.
func (f *frame) evalList(list []ast.Expr, n int) []value {
	values := make([]value, max(n, len(list)))
	for i, x := range list {
		values[i] = f.eval(x)
	}
	if len(list) != 1 {
		return values[:n]
	}
	if _, several := f.typeOf(list[0]).(*types.Tuple); several {
		all := values[0]
		for i := range values {
			values[i] = all.part(resultStep(i))
		}
	}
	return values[:n]
}

// eval returns the value of an expression, which can be nil.
func (f *frame) eval(x ast.Expr) value {
	if x == nil || f.Info.Types[x].IsType() {
		return nil
	}
	v, t := f.compute(ast.Unparen(x)), f.typeOf(x)
	switch {
	case types.IsInterface(t), t == invalidType:
		return v
	case isBasic(t):
		v = nil
	}
	return v.withType(t)
}

// compute is eval without the dynamic type. The cases that do not return denote memory, such as a
// variable or a field, whose value the last line loads.
func (f *frame) compute(x ast.Expr) value {
	switch x := x.(type) {
	case *ast.Ident:
		if fn, ok := f.Info.Uses[x].(*types.Func); ok {
			return f.functionValue(fn, nil, nil)
		}
	case *ast.SelectorExpr:
		fn, isFunction := f.Info.Uses[x.Sel].(*types.Func)
		if selection := f.Info.Selections[x]; isFunction && selection != nil {
			return f.selectMethod(x.X, selection.Kind(), fn)
		}
		if isFunction { // of another package
			return f.functionValue(fn, nil, nil)
		}
	case *ast.IndexListExpr: // a generic function with type arguments
		return f.eval(x.X)
	case *ast.IndexExpr:
		if f.Info.Types[x.Index].IsType() { // a generic function with a type argument
			return f.eval(x.X)
		}
	case *ast.StarExpr: // always denotes memory
	case *ast.SliceExpr:
		f.evalList([]ast.Expr{x.Low, x.High, x.Max}, 0) // only for the side effects
		v := pointerTo(f.container(x.X))
		for i := range v {
			v[i].isShortSlice = x.High != nil && !x.Slice3
		}
		return v
	case *ast.UnaryExpr:
		return f.unary(x)
	case *ast.BinaryExpr:
		f.eval(x.X)
		f.eval(x.Y)
		return nil
	case *ast.TypeAssertExpr:
		return f.assertType(f.eval(x.X), f.typeOf(x))
	case *ast.CompositeLit:
		return f.composite(x)
	case *ast.FuncLit:
		return f.closure(x)
	case *ast.CallExpr:
		return f.evalCall(x)
	default:
		return nil
	}
	return f.load(f.place(x), f.typeOf(x))
}

func (f *frame) unary(x *ast.UnaryExpr) value {
	if x.Op == token.AND {
		return pointerTo(f.place(x.X))
	}
	channels := f.eval(x.X).targets()
	if x.Op != token.ARROW {
		return nil
	}
	f.recordWrite(channels) // a receive changes the channel
	return f.load(partsAt(channels, elementStep), f.typeOf(x))
}

// assertType returns the value of a type assertion to t. If a library has filled the interface,
// only one reference stands for its content, so a struct gets a new reference for each field.
func (a *analysis) assertType(v value, t types.Type) value {
	if _, isStruct := t.Underlying().(*types.Struct); !isStruct {
		return v
	}
	for _, r := range v {
		if r.path == "" && r.typ.named == nil && r.isShared() {
			v = v.with(a.unknownValue(t, r.target.owner))
		}
	}
	return v
}

// place returns the memory that an expression denotes. A value without an address gets a temporary
// object.
func (f *frame) place(x ast.Expr) []place {
	switch x := ast.Unparen(x).(type) {
	case *ast.Ident:
		if v, ok := f.Info.Uses[x].(*types.Var); ok {
			return f.variable(v)
		}
		return nil
	case *ast.SelectorExpr:
		s := f.Info.Selections[x]
		if s == nil { // a name in a package, or the type is unknown
			f.eval(x.X)
			return f.place(x.Sel)
		}
		if s.Kind() == types.FieldVal {
			places, _ := f.selectFields(f.place(x.X), f.typeOf(x.X), s.Index())
			return places
		}
	case *ast.IndexExpr:
		f.eval(x.Index)
		return partsAt(f.container(x.X), elementStep)
	case *ast.StarExpr:
		return f.eval(x.X).targets()
	}
	return f.allocate(f.eval(x))
}

// container returns the places that have the elements of x.
func (f *frame) container(x ast.Expr) []place {
	if _, isArray := f.typeOf(x).Underlying().(*types.Array); isArray {
		return f.place(x)
	}
	return f.eval(x).targets()
}

// dereference follows the pointer in some places, if t is a pointer.
func (a *analysis) dereference(places []place, t types.Type) ([]place, types.Type) {
	if p, ok := t.Underlying().(*types.Pointer); ok {
		return a.load(places, t).targets(), p.Elem()
	}
	return places, t
}

// selectFields selects a sequence of fields, given by their indices.
func (a *analysis) selectFields(places []place, t types.Type, indices []int) ([]place, types.Type) {
	for _, i := range indices {
		places, t = a.dereference(places, t)
		fields, ok := t.Underlying().(*types.Struct)
		if !ok {
			return nil, invalidType
		}
		places, t = partsAt(places, fieldStep(fields.Field(i).Name())), fields.Field(i).Type()
	}
	return places, t
}

func (f *frame) composite(literal *ast.CompositeLit) (v value) {
	t := f.typeOf(literal).Underlying()
	pointer, isPointer := t.(*types.Pointer) // an element of a literal can omit "&T"
	if isPointer {
		t = pointer.Elem().Underlying()
	}
	fields, isStruct := t.(*types.Struct)
	for i, element := range literal.Elts {
		step := elementStep
		if isStruct && i < fields.NumFields() {
			step = fieldStep(fields.Field(i).Name())
		}
		if pair, ok := element.(*ast.KeyValueExpr); ok {
			element = pair.Value
			if isStruct {
				step = f.keyPath(fields, pair.Key)
			} else {
				v = v.with(f.eval(pair.Key).under(keyStep))
			}
		}
		v = v.withUpTo(f.eval(element).under(step), maxListed)
	}
	if _, isArray := t.(*types.Array); !isArray && !isStruct { // a slice or map refers to its elements
		v = pointerTo(f.allocate(v))
	}
	if isPointer {
		v = pointerTo(f.allocate(v))
	}
	return v
}

// keyPath returns the steps to the field that a key of a struct literal names, which can be in an
// embedded struct.
func (a *analysis) keyPath(t *types.Struct, key ast.Expr) (path string) {
	name, _ := key.(*ast.Ident)
	if field, ok := a.Info.Uses[name].(*types.Var); ok {
		_, indices, _ := types.LookupFieldOrMethod(t, false, field.Pkg(), field.Name())
		for i := 0; i < len(indices)-1 && t != nil; i++ {
			embedded := t.Field(indices[i])
			path += fieldStep(embedded.Name())
			t, _ = embedded.Type().Underlying().(*types.Struct)
		}
	}
	return path + fieldStep(types.ExprString(key))
}
