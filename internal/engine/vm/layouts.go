package vm

import (
	"go/token"
	"go/types"
	"reflect"
)

// The VM computes sizes, offsets and pointer maps from static types. The static types of native
// packages come from export data, which can describe another version of a package. This file gives
// them the fields that they have in the running program.

// UseLayouts makes the importer give native struct types the layouts of their run-time types in
// symbols. Call it before checking a program. Without it, a machine refuses the types whose layouts
// differ from the export data.
func (im *Importer) UseLayouts(symbols Symbols) {
	im.mu.Lock()
	defer im.mu.Unlock()
	im.symbols, im.adjusted = symbols, map[*types.Package]int{}
	im.adjustLayouts()
}

// adjustLayouts adjusts the types that were imported since its last call. The export data of a
// package also adds types to other packages.
func (im *Importer) adjustLayouts() {
	if im.symbols == nil {
		return
	}
	for path, pkg := range im.pkgs {
		if im.adjusted[pkg] == pkg.Scope().Len() { // no new members
			continue
		}
		im.adjusted[pkg] = pkg.Scope().Len()
		for _, name := range pkg.Scope().Names() {
			if typeName, ok := pkg.Scope().Lookup(name).(*types.TypeName); ok {
				if rt := im.symbols.Type(path, name); rt != nil {
					adjustLayout(typeName.Type(), rt)
				}
			}
		}
	}
}

// adjustLayout gives a named struct type the fields of rt, unless it has their layout already.
// Fields that both types have remain. The other fields of rt get private stand-ins with the same
// layout.
func adjustLayout(t types.Type, rt reflect.Type) {
	named, isNamed := t.(*types.Named)
	declared, isStruct := t.Underlying().(*types.Struct)
	if !isNamed || !isStruct || named.TypeArgs().Len() > 0 {
		return
	}
	isSameStruct := rt.Kind() == reflect.Struct && named.Obj().Name() == rt.Name()
	if !isSameStruct || sameLayout(t, rt) {
		return
	}
	// Begin with stand-ins for all fields, and put back the declared fields that still fit.
	fields := standInFields(named.Obj().Pkg(), rt)
	tags := make([]string, rt.NumField())
	for i := range declared.NumFields() {
		actual, ok := rt.FieldByName(declared.Field(i).Name())
		if !ok || len(actual.Index) > 1 || actual.Name == "_" { // missing, promoted or blank
			continue
		}
		adjustLayout(declared.Field(i).Type(), actual.Type)
		if sameLayout(declared.Field(i).Type(), actual.Type) {
			index := actual.Index[0]
			fields[index], tags[index] = declared.Field(i), declared.Tag(i)
		}
	}
	named.SetUnderlying(types.NewStruct(fields, tags))
}

// sameLayout reports whether a value of type t has the same parts in the same places as a value of
// type rt. It does not follow pointers.
func sameLayout(t types.Type, rt reflect.Type) bool {
	if kindOf(t) != rt.Kind() { // a stand-in has an unsafe.Pointer for any pointer
		return kindOf(t) == reflect.UnsafePointer && isPointerWord(rt.Kind())
	}
	switch u := t.Underlying().(type) {
	case *types.Interface: // with methods, the first word is an itab instead of a type
		return (u.NumMethods() == 0) == (rt.NumMethod() == 0)
	case *types.Array:
		return u.Len() == int64(rt.Len()) && sameLayout(u.Elem(), rt.Elem())
	case *types.Struct:
		if u.NumFields() != rt.NumField() {
			return false
		}
		for i := range u.NumFields() {
			declared, actual := u.Field(i), rt.Field(i)
			isRenamed := declared.Exported() && declared.Name() != actual.Name
			if isRenamed || !sameLayout(declared.Type(), actual.Type) {
				return false
			}
		}
	}
	return true
}

// isPointerWord reports whether a value of the kind consists of one pointer.
func isPointerWord(k reflect.Kind) bool {
	return k == reflect.Pointer || k == reflect.UnsafePointer || k == reflect.Map || k == reflect.Chan || k == reflect.Func
}

// standInFields returns private fields with the layout of the struct type rt.
func standInFields(pkg *types.Package, rt reflect.Type) (fields []*types.Var) {
	for f := range rt.Fields() {
		name := f.Name
		if f.IsExported() {
			name = "_" + name
		}
		fields = append(fields, types.NewField(token.NoPos, pkg, name, standIn(pkg, f.Type), false))
	}
	return fields
}

// standIn returns a type with the layout of rt.
func standIn(pkg *types.Package, rt reflect.Type) types.Type {
	switch k := rt.Kind(); {
	case isPointerWord(k):
		return types.Typ[types.UnsafePointer]
	case k == reflect.Struct:
		return types.NewStruct(standInFields(pkg, rt), nil)
	case k == reflect.Array:
		return types.NewArray(standIn(pkg, rt.Elem()), int64(rt.Len()))
	case k == reflect.Slice:
		return types.NewSlice(types.NewStruct(nil, nil))
	case k == reflect.Interface && rt.NumMethod() > 0:
		return types.Universe.Lookup("error").Type()
	case k == reflect.Interface:
		return types.Universe.Lookup("any").Type()
	}
	return types.Universe.Lookup(rt.Kind().String()).Type()
}
