package vm

import (
	"go/token"
	"go/types"
	"maps"
	"slices"
	"testing"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/typeinfo"
	"farm/internal/engine/typeinfo/packages"
	"farm/internal/engine/vm/gonum"
	"farm/internal/engine/vm/stdlib"
)

// visibleTypes maps the declared types that an expression can have to a member that leads to them.
type visibleTypes map[*types.Named]string

func (v visibleTypes) add(t types.Type, member string) {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		if v[t] == "" {
			v[t] = member
			v.add(t.Underlying(), member)
			v.addMethods(types.NewPointer(t), member)
		}
	case *types.Interface:
		v.addMethods(t, member)
	case *types.Struct:
		for f := range t.Fields() {
			if f.Exported() {
				v.add(f.Type(), member+"."+f.Name())
			}
		}
	case *types.Signature:
		for p := range t.Params().Variables() {
			v.add(p.Type(), member)
		}
		for r := range t.Results().Variables() {
			v.add(r.Type(), member)
		}
	case *types.Map:
		v.add(t.Key(), member)
		v.add(t.Elem(), member)
	case interface{ Elem() types.Type }:
		v.add(t.Elem(), member)
	}
}

func (v visibleTypes) addMethods(t types.Type, member string) {
	for m := range types.NewMethodSet(t).Methods() {
		if m.Obj().Exported() {
			v.add(m.Type(), member+"."+m.Obj().Name())
		}
	}
}

// A type that the VM builds in place of a native one has no working methods, and its values differ
// from the native ones.
func TestAllVisibleUnexportedTypesAreNative(t *testing.T) {
	symbols := maps.Clone(stdlib.Std())
	maps.Copy(symbols, gonum.Packages())
	fset := token.NewFileSet()
	im, err := NewImporter(fset, typeinfo.Export, nil)
	if err != nil {
		t.Fatal(err)
	}
	im.UseLayouts(stdlib.Std())
	m, err := New(ssa.NewProgram(fset, 0), MachineOptions{Symbols: symbols, Fset: fset})
	if err != nil {
		t.Skip(err) // the VM does not support this processor
	}
	visible := visibleTypes{}
	for _, path := range slices.Concat(packages.Allowed, packages.Gonum) {
		if _, ok := symbols[path]; !ok {
			continue
		}
		p, err := im.Import(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range p.Scope().Names() {
			if token.IsExported(name) && packages.GonumForbidden[path+"."+name] == "" {
				visible.add(p.Scope().Lookup(name).Type(), path+"."+name)
			}
		}
	}
	for n, member := range visible {
		o := n.Obj()
		if o.Pkg() != nil && !o.Exported() && m.types.nativeType(n) == nil {
			t.Errorf("%s shows the type %s, which the VM does not find", member, n)
		}
	}
}
