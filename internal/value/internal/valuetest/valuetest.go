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

// typesOf converts reflect types to static types.
type typesOf struct {
	named map[reflect.Type]*types.Named
	pkgs  map[string]*types.Package
}

var staticTypes = typesOf{named: map[reflect.Type]*types.Named{}, pkgs: map[string]*types.Package{}}

// StaticType returns the static type that a namespace would have for a type. It is not safe for
// concurrent use.
func StaticType(rt reflect.Type) types.Type { return staticTypes.of(rt) }

func (m typesOf) of(rt reflect.Type) types.Type {
	if rt == codec.ErrorType {
		return types.Universe.Lookup("error").Type()
	}
	if rt.PkgPath() == "" {
		return m.shape(rt)
	}
	if n := m.named[rt]; n != nil {
		return n
	}
	path, name := codec.StoredName(rt)
	pkg := m.pkgs[path]
	if pkg == nil {
		pkg = types.NewPackage(path, path)
		m.pkgs[path] = pkg
	}
	if strings.HasPrefix(rt.PkgPath(), "farm/internal/value") {
		pkg = MainPkg
	}
	obj := types.NewTypeName(token.NoPos, pkg, name, nil)
	n := types.NewNamed(obj, nil, nil)
	pkg.Scope().Insert(obj)
	m.named[rt] = n
	n.SetUnderlying(m.shape(rt))
	return n
}

// shape returns the static form of the underlying type of rt.
func (m typesOf) shape(rt reflect.Type) types.Type {
	switch rt.Kind() {
	case reflect.Array:
		return types.NewArray(m.of(rt.Elem()), int64(rt.Len()))
	case reflect.Slice:
		return types.NewSlice(m.of(rt.Elem()))
	case reflect.Pointer:
		return types.NewPointer(m.of(rt.Elem()))
	case reflect.Map:
		return types.NewMap(m.of(rt.Key()), m.of(rt.Elem()))
	case reflect.Chan:
		return types.NewChan(types.SendRecv, m.of(rt.Elem()))
	case reflect.Func:
		return types.NewSignatureType(nil, nil, nil, nil, nil, false)
	case reflect.Interface:
		var ms []*types.Func
		for i := range rt.NumMethod() {
			ms = append(ms, types.NewFunc(token.NoPos, MainPkg, rt.Method(i).Name, types.NewSignatureType(nil, nil, nil, nil, nil, false)))
		}
		return types.NewInterfaceType(ms, nil).Complete()
	case reflect.Struct:
		var fs []*types.Var
		var tags []string
		for i := range rt.NumField() {
			f := rt.Field(i)
			fs = append(fs, types.NewField(token.NoPos, MainPkg, f.Name, m.of(f.Type), f.Anonymous))
			tags = append(tags, string(f.Tag))
		}
		return types.NewStruct(fs, tags)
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
	got := Fresh(roots)
	DecodeInto(t, units, got)
	again := MustEncode(t, got...)
	if len(again) != len(units) {
		t.Fatalf("%d units became %d", len(units), len(again))
	}
	for i := range again {
		if !slices.Equal(again[i].Names, units[i].Names) || !bytes.Equal(again[i].Data, units[i].Data) {
			t.Fatalf("unit %v changed by a restore:\n%x\n%x", units[i].Names, units[i].Data, again[i].Data)
		}
	}
	return got
}

// DecodeInto sets the variables of each unit.
func DecodeInto(t testing.TB, units []codec.Unit, roots []codec.Root) {
	t.Helper()
	for _, u := range units {
		var rs []codec.Root
		for _, n := range u.Names {
			i := slices.IndexFunc(roots, func(r codec.Root) bool { return r.Name == n })
			rs = append(rs, roots[i])
		}
		if err := codec.Decode(u.Data, rs, codec.Limits{}); err != nil {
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
