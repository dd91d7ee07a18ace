// Package valuetest has the helpers that the tests of codec, valuejson and gotypes share.
package valuetest

import (
	"bytes"
	"errors"
	"go/token"
	"go/types"
	"reflect"
	"slices"
	"strings"
	"testing"

	"farm/internal/value/codec"
)

// MainPkg stands for the package of a namespace. The types of the tests are declared in
// it, so the codec must use static types.
var MainPkg = types.NewPackage("main", "main")

// typeConverter converts reflect types to static types, which are the types of package go/types
// that a namespace has for its variables.
type typeConverter struct {
	named map[reflect.Type]*types.Named
	pkgs  map[string]*types.Package
}

var staticTypes = typeConverter{named: map[reflect.Type]*types.Named{}, pkgs: map[string]*types.Package{}}

// StaticType returns the static type that a namespace would have for a type. It is not safe for
// concurrent use.
func StaticType(rt reflect.Type) types.Type { return staticTypes.convert(rt) }

func (c typeConverter) convert(rt reflect.Type) types.Type {
	if rt == codec.ErrorType {
		return types.Universe.Lookup("error").Type()
	}
	if rt.PkgPath() == "" {
		return c.underlying(rt)
	}
	if named := c.named[rt]; named != nil {
		return named
	}
	path, name := codec.StoredName(rt)
	pkg := c.pkgs[path]
	if pkg == nil {
		pkg = types.NewPackage(path, path)
		c.pkgs[path] = pkg
	}
	if strings.HasPrefix(rt.PkgPath(), "farm/internal/value") {
		pkg = MainPkg
	}
	obj := types.NewTypeName(token.NoPos, pkg, name, nil)
	named := types.NewNamed(obj, nil, nil)
	pkg.Scope().Insert(obj)
	c.named[rt] = named
	named.SetUnderlying(c.underlying(rt))
	return named
}

// underlying returns the static form of the underlying type of rt.
func (c typeConverter) underlying(rt reflect.Type) types.Type {
	switch rt.Kind() {
	case reflect.Array:
		return types.NewArray(c.convert(rt.Elem()), int64(rt.Len()))
	case reflect.Slice:
		return types.NewSlice(c.convert(rt.Elem()))
	case reflect.Pointer:
		return types.NewPointer(c.convert(rt.Elem()))
	case reflect.Map:
		return types.NewMap(c.convert(rt.Key()), c.convert(rt.Elem()))
	case reflect.Chan:
		return types.NewChan(types.SendRecv, c.convert(rt.Elem()))
	case reflect.Func:
		return types.NewSignatureType(nil, nil, nil, nil, nil, false)
	case reflect.Interface:
		var methods []*types.Func
		for i := range rt.NumMethod() {
			methods = append(methods, types.NewFunc(token.NoPos, MainPkg, rt.Method(i).Name, types.NewSignatureType(nil, nil, nil, nil, nil, false)))
		}
		return types.NewInterfaceType(methods, nil).Complete()
	case reflect.Struct:
		var fields []*types.Var
		var tags []string
		for i := range rt.NumField() {
			f := rt.Field(i)
			fields = append(fields, types.NewField(token.NoPos, MainPkg, f.Name, c.convert(f.Type), f.Anonymous))
			tags = append(tags, string(f.Tag))
		}
		return types.NewStruct(fields, tags)
	}
	if rt.Kind() == reflect.UnsafePointer {
		return types.Typ[types.UnsafePointer]
	}
	return types.Universe.Lookup(rt.Kind().String()).Type()
}

// Root returns a Root for the variable to which a pointer points.
func Root(name string, ptr any) codec.Root {
	v := reflect.ValueOf(ptr).Elem()
	return codec.Root{Name: name, Type: StaticType(v.Type()), Value: v}
}

// MustEncode encodes variables with the default limits.
func MustEncode(t testing.TB, roots ...codec.Root) []codec.Unit {
	t.Helper()
	units, err := codec.Encode(roots, codec.Limits{})
	if err != nil {
		t.Fatalf("Encode: %v", err)
	}
	return units
}

// Fresh returns zero variables of the same types.
func Fresh(roots []codec.Root) []codec.Root {
	out := slices.Clone(roots)
	for i := range out {
		out[i].Value = reflect.New(out[i].Value.Type()).Elem()
	}
	return out
}

// Restore decodes units into new variables. It checks that these have the same encoding.
func Restore(t testing.TB, units []codec.Unit, roots []codec.Root) []codec.Root {
	t.Helper()
	restored := Fresh(roots)
	DecodeInto(t, units, restored)
	reencoded := MustEncode(t, restored...)
	if len(reencoded) != len(units) {
		t.Fatalf("%d units became %d", len(units), len(reencoded))
	}
	for i := range reencoded {
		if !slices.Equal(reencoded[i].Names, units[i].Names) || !bytes.Equal(reencoded[i].Data, units[i].Data) {
			t.Fatalf("unit %v changed by a restore:\n%x\n%x", units[i].Names, units[i].Data, reencoded[i].Data)
		}
	}
	return restored
}

// DecodeInto sets the variables of each unit.
func DecodeInto(t testing.TB, units []codec.Unit, roots []codec.Root) {
	t.Helper()
	for _, u := range units {
		var unitRoots []codec.Root
		for _, name := range u.Names {
			i := slices.IndexFunc(roots, func(r codec.Root) bool { return r.Name == name })
			unitRoots = append(unitRoots, roots[i])
		}
		if err := codec.Decode(u.Data, unitRoots, codec.Limits{}); err != nil {
			t.Fatalf("Decode of %v: %v", u.Names, err)
		}
	}
}

// Carry encodes one variable and restores it to another one.
func Carry[T any](t testing.TB, v T) T {
	t.Helper()
	roots := []codec.Root{Root("v", &v)}
	return *Restore(t, MustEncode(t, roots...), roots)[0].Value.Addr().Interface().(*T)
}

// Unserializable returns the refusal in an error, and ends the test if there is none.
func Unserializable(t testing.TB, err error) *codec.UnserializableError {
	t.Helper()
	var u *codec.UnserializableError
	if !errors.As(err, &u) {
		t.Fatalf("got %v, want an UnserializableError", err)
	}
	return u
}

// PointerTo returns a pointer to a copy of a value.
func PointerTo(v any) any {
	p := reflect.New(reflect.TypeOf(v))
	p.Elem().Set(reflect.ValueOf(v))
	return p.Interface()
}
