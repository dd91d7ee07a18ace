package records

import (
	"encoding/json/jsontext"
	"go/token"
	"go/types"
	"reflect"
	"strings"
)

// TypeOfReflected is TypeOf for a type of the running program.
func TypeOfReflected(t reflect.Type) *Type { return TypeOf(checkedTypes{}.of(t)) }

// checkedTypes translates types of package reflect into those of go/types. It remembers the named
// types, so that the translation of a recursive type ends.
type checkedTypes map[reflect.Type]*types.Named

// of returns a type with the same name and structure. Of the methods it has only those that read
// JSON.
func (known checkedTypes) of(t reflect.Type) types.Type {
	if t.PkgPath() == "" {
		return known.underlying(t)
	}
	if named := known[t]; named != nil {
		return named
	}
	packageName, _, _ := strings.Cut(t.String(), ".")
	pkg := types.NewPackage(t.PkgPath(), packageName)
	named := types.NewNamed(types.NewTypeName(token.NoPos, pkg, t.Name(), nil), nil, nil)
	known[t] = named
	named.SetUnderlying(known.underlying(t))
	for _, m := range unmarshalers {
		if reflect.PointerTo(t).Implements(m.implemented) {
			receiver := types.NewParam(token.NoPos, pkg, "", named)
			named.AddMethod(types.NewFunc(token.NoPos, pkg, m.name, types.NewSignatureType(receiver, nil, nil, nil, nil, false)))
		}
	}
	return named
}

// unmarshalers are the methods by which a type reads JSON. TypeOf looks only at their names.
var unmarshalers = []struct {
	name        string
	implemented reflect.Type
}{
	{"UnmarshalJSON", reflect.TypeFor[interface{ UnmarshalJSON([]byte) error }]()},
	{"UnmarshalJSONFrom", reflect.TypeFor[interface{ UnmarshalJSONFrom(*jsontext.Decoder) error }]()},
	{"UnmarshalText", reflect.TypeFor[interface{ UnmarshalText([]byte) error }]()},
}

// underlying translates the structure of a type, without its name and methods.
func (known checkedTypes) underlying(t reflect.Type) types.Type {
	switch t.Kind() {
	case reflect.Pointer:
		return types.NewPointer(known.of(t.Elem()))
	case reflect.Slice:
		return types.NewSlice(known.of(t.Elem()))
	case reflect.Array:
		return types.NewArray(known.of(t.Elem()), int64(t.Len()))
	case reflect.Map:
		return types.NewMap(known.of(t.Key()), known.of(t.Elem()))
	case reflect.Struct:
		var fields []*types.Var
		var tags []string
		for f := range t.Fields() {
			fields = append(fields, types.NewField(token.NoPos, types.NewPackage(f.PkgPath, ""), f.Name, known.of(f.Type), f.Anonymous))
			tags = append(tags, string(f.Tag))
		}
		return types.NewStruct(fields, tags)
	case reflect.Interface:
		if t.NumMethod() == 0 {
			return types.NewInterfaceType(nil, nil)
		}
	}
	// The kinds of numbers, strings and bools have the names of predeclared types.
	if basic := types.Universe.Lookup(t.Kind().String()); basic != nil {
		return basic.Type()
	}
	// unsafe.Pointer stands for channels, functions and other interfaces: JSON holds none of them.
	return types.Typ[types.UnsafePointer]
}
