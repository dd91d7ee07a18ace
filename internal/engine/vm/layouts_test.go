package vm

import (
	"fmt"
	"go/token"
	"go/types"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"farm/internal/engine/typeinfo"
	"farm/internal/engine/typeinfo/packages"
	"farm/internal/engine/vm/gonum"
	"farm/internal/engine/vm/stdlib"
	_ "farm/internal/testutil/seeds"
)

// pointerWords returns the offsets of the pointers in a value of type rt that begins at off.
func pointerWords(rt reflect.Type, off uintptr) (list []uintptr) {
	switch k := rt.Kind(); {
	case isPointerWord(k), k == reflect.String, k == reflect.Slice:
		return []uintptr{off}
	case k == reflect.Interface:
		return []uintptr{off, off + 8}
	case k == reflect.Array && len(pointerWords(rt.Elem(), 0)) > 0:
		for i := range uintptr(rt.Len()) {
			list = append(list, pointerWords(rt.Elem(), off+i*rt.Elem().Size())...)
		}
	case k == reflect.Struct:
		for f := range rt.Fields() {
			list = append(list, pointerWords(f.Type, off+f.Offset)...)
		}
	}
	return list
}

// layoutError compares what the VM computes from t with the run-time type.
func layoutError(t types.Type, rt reflect.Type) error {
	l := layoutOf(t)
	if l.Size != rt.Size() || l.Align != uintptr(rt.Align()) || !slices.Equal(l.Pointers, pointerWords(rt, 0)) {
		return fmt.Errorf("%v has %d bytes and pointers at %d, but the VM computes %+v", rt, rt.Size(), pointerWords(rt, 0), l)
	}
	if s, ok := t.Underlying().(*types.Struct); ok {
		for i, off := range fieldOffsets(s) {
			if f, _ := rt.FieldByName(s.Field(i).Name()); s.Field(i).Exported() && f.Offset != uintptr(off) {
				return fmt.Errorf("%v.%s is at %d, but the VM computes %d", rt, f.Name, f.Offset, off)
			}
		}
	}
	return nil
}

func TestLayoutsOfAllNativeTypes(t *testing.T) {
	for _, x := range []struct {
		paths   []string
		symbols stdlib.Table
	}{{packages.Allowed, stdlib.Std()}, {packages.Gonum, gonum.Packages()}} {
		if len(x.symbols) == 0 {
			continue // built without gonum
		}
		im, err := NewImporter(token.NewFileSet(), typeinfo.Export, nil)
		if err != nil {
			t.Fatal(err)
		}
		im.UseLayouts(stdlib.Std())
		for _, path := range x.paths {
			p, err := im.Import(path)
			if err != nil {
				t.Fatal(err)
			}
			for _, name := range p.Scope().Names() {
				if rt := x.symbols.Type(path, name); rt != nil {
					if err := layoutError(p.Scope().Lookup(name).Type(), rt); err != nil {
						t.Error(err)
					}
				}
			}
		}
	}
}

func drawStruct(t *rapid.T, depth int) reflect.Type {
	leaves := []reflect.Type{reflect.TypeFor[bool](), reflect.TypeFor[int32](), reflect.TypeFor[float64](), reflect.TypeFor[string](), reflect.TypeFor[*int](),
		reflect.TypeFor[[]byte](), reflect.TypeFor[map[int]int](), reflect.TypeFor[func()](), reflect.TypeFor[any](), reflect.TypeFor[error](), reflect.TypeFor[struct{}]()}
	var fields []reflect.StructField
	for _, name := range rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"A", "B", "C", "D", "E"}), 0, 5, rapid.ID).Draw(t, "names") {
		typ := rapid.SampledFrom(leaves).Draw(t, "type")
		switch n := rapid.IntRange(0, 9).Draw(t, "form"); {
		case n < 2:
			typ = reflect.ArrayOf(3*n, typ)
		case n == 2 && depth > 0:
			typ = drawStruct(t, depth-1)
		}
		fields = append(fields, reflect.StructField{Name: name, Type: typ})
	}
	return reflect.StructOf(fields)
}

// A later Go version can change a struct in any way.
func TestLayoutFollowsAnyChange(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		pkg := types.NewPackage("p", "p")
		before, after := drawStruct(t, 2), drawStruct(t, 2)
		var fields []*types.Var
		for f := range before.Fields() {
			fields = append(fields, types.NewField(token.NoPos, pkg, f.Name, standIn(pkg, f.Type), false))
		}
		named := types.NewNamed(types.NewTypeName(token.NoPos, pkg, after.Name(), nil), types.NewStruct(fields, nil), nil)
		adjustLayout(named, after)
		if err := layoutError(named, after); err != nil {
			t.Fatal(err)
		}
		for f := range before.Fields() {
			kept, _, _ := types.LookupFieldOrMethod(named.Underlying(), true, pkg, f.Name)
			if g, ok := after.FieldByName(f.Name); ok && g.Type == f.Type && kept == nil {
				t.Fatalf("field %s is lost", f.Name)
			}
		}
	})
}
