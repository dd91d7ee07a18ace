package vm

import (
	"go/types"
	"reflect"
)

// A package in the farm binary registers only its exported members, but a program can also meet its
// unexported types, such as that of binary.LittleEndian. This file finds their run-time types: it
// walks the declared type and the run-time type of each exported member side by side.

// unexportedType returns the run-time type of a type that a native package does not export. It
// returns nil if no exported member of the package mentions the type.
func (tt *typeTable) unexportedType(obj *types.TypeName) reflect.Type {
	pkg := obj.Pkg()
	if obj.Exported() || pkg.Path() == "main" {
		return nil
	}
	if !tt.scanned[pkg] {
		if tt.scanned == nil {
			tt.scanned, tt.unexported = map[*types.Package]bool{}, map[*types.TypeName]reflect.Type{}
		}
		tt.scanned[pkg] = true
		tt.scanPackage(pkg)
	}
	return tt.unexported[obj]
}

func (tt *typeTable) scanPackage(pkg *types.Package) {
	for _, name := range pkg.Scope().Names() {
		switch obj := pkg.Scope().Lookup(name).(type) {
		case *types.Var, *types.Const:
			if v := tt.machine.symbols.Var(pkg.Path(), name); v.IsValid() {
				tt.matchType(obj.Type(), v.Type().Elem()) // v is the variable's address
			}
		case *types.Func:
			if v := tt.machine.symbols.Func(pkg.Path(), name); v.IsValid() {
				tt.matchType(obj.Type(), v.Type())
			}
		case *types.TypeName:
			if rt := tt.machine.symbols.Type(pkg.Path(), name); rt != nil {
				tt.matchUnderlying(obj.Type().Underlying(), rt)
			}
		}
	}
}

// matchType records the unexported types in t. rt is the run-time type of t.
func (tt *typeTable) matchType(t types.Type, rt reflect.Type) {
	named, ok := types.Unalias(t).(*types.Named)
	if !ok {
		tt.matchUnderlying(t, rt)
		return
	}
	obj := named.Obj()
	isUnexported := obj.Pkg() != nil && !obj.Exported()
	isSameType := named.TypeArgs().Len() == 0 && obj.Name() == rt.Name()
	if !isUnexported || !isSameType || tt.unexported[obj] != nil {
		return
	}
	tt.unexported[obj] = rt
	tt.matchUnderlying(named.Underlying(), rt)
}

func (tt *typeTable) matchUnderlying(t types.Type, rt reflect.Type) {
	if kindOf(t) != rt.Kind() { // the private parts of a package can differ from its export data
		return
	}
	switch t := t.(type) {
	case *types.Pointer:
		tt.matchType(t.Elem(), rt.Elem())
	case *types.Slice:
		tt.matchType(t.Elem(), rt.Elem())
	case *types.Array:
		tt.matchType(t.Elem(), rt.Elem())
	case *types.Chan:
		tt.matchType(t.Elem(), rt.Elem())
	case *types.Map:
		tt.matchType(t.Key(), rt.Key())
		tt.matchType(t.Elem(), rt.Elem())
	case *types.Signature:
		if t.TypeParams().Len() > 0 || t.Params().Len() != rt.NumIn() || t.Results().Len() != rt.NumOut() {
			return
		}
		for i := range rt.NumIn() {
			tt.matchType(t.Params().At(i).Type(), rt.In(i))
		}
		for i := range rt.NumOut() {
			tt.matchType(t.Results().At(i).Type(), rt.Out(i))
		}
	case *types.Struct:
		for i := range min(t.NumFields(), rt.NumField()) {
			tt.matchType(t.Field(i).Type(), rt.Field(i).Type)
		}
	}
}
