package vm

import (
	"go/types"
	"reflect"
)

// unexportedType returns the run-time type of a type that a native package does not export. It
// finds the type in the exported variables, constants, functions and types of the package. It
// returns nil if none of them mentions the type.
func (tt *typeTable) unexportedType(o *types.TypeName) reflect.Type {
	p := o.Pkg()
	if o.Exported() || p.Path() == "main" {
		return nil
	}
	if !tt.scanned[p] {
		if tt.scanned == nil {
			tt.scanned, tt.unexported = map[*types.Package]bool{}, map[*types.TypeName]reflect.Type{}
		}
		tt.scanned[p] = true
		tt.scanPackage(p)
	}
	return tt.unexported[o]
}

func (tt *typeTable) scanPackage(p *types.Package) {
	for _, n := range p.Scope().Names() {
		switch o := p.Scope().Lookup(n).(type) {
		case *types.Var, *types.Const:
			if v := tt.machine.symbols.Var(p.Path(), n); v.IsValid() {
				tt.matchType(o.Type(), v.Type().Elem()) // v is the variable's address
			}
		case *types.Func:
			if v := tt.machine.symbols.Func(p.Path(), n); v.IsValid() {
				tt.matchType(o.Type(), v.Type())
			}
		case *types.TypeName:
			if rt := tt.machine.symbols.Type(p.Path(), n); rt != nil {
				tt.matchUnderlying(o.Type().Underlying(), rt)
			}
		}
	}
}

// matchType records the unexported types in t. rt is the run-time type of t.
func (tt *typeTable) matchType(t types.Type, rt reflect.Type) {
	n, ok := types.Unalias(t).(*types.Named)
	if !ok {
		tt.matchUnderlying(t, rt)
		return
	}
	o := n.Obj()
	if o.Pkg() == nil || o.Exported() || n.TypeArgs().Len() > 0 || o.Name() != rt.Name() || tt.unexported[o] != nil {
		return
	}
	tt.unexported[o] = rt
	tt.matchUnderlying(n.Underlying(), rt)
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
