package stdlib

import (
	"fmt"
	"go/constant"
	"path"
	"reflect"
	"slices"
	"testing"

	original "github.com/traefik/yaegi/stdlib"

	"farm/internal/engine/typeinfo/packages"
)

// describe returns a text that is equal for members that yaegi cannot tell apart.
func describe(v reflect.Value) string {
	if !v.IsValid() {
		return "missing"
	}
	if v.CanAddr() {
		return fmt.Sprint(v.Type(), " at ", v.Addr().Pointer())
	}
	if c, ok := v.Interface().(constant.Value); ok {
		return fmt.Sprint(v.Type(), " ", c.ExactString())
	}
	description := fmt.Sprintf("%T %#[1]v", v.Interface())
	for m := range v.Type().Methods() {
		description += fmt.Sprint("; ", m.Name, " ", m.Type)
	}
	return description
}

func TestTablesAgreeWithYaegi(t *testing.T) {
	compared := 0
	for key, members := range original.Symbols {
		pkg := path.Dir(key)
		if !slices.Contains(packages.Allowed, pkg) {
			continue
		}
		for name, want := range members {
			compared++
			got := Symbols()[pkg][name]
			if describe(got) != describe(want) {
				t.Errorf("%s.%s is %s, want %s", pkg, name, describe(got), describe(want))
			}
			if fmt.Sprint(Interfaces()[got]) != fmt.Sprint(original.MapTypes[want]) {
				t.Errorf("%s.%s has the interfaces %v, want %v", pkg, name, Interfaces()[got], original.MapTypes[want])
			}
		}
	}
	if compared < 1000 {
		t.Errorf("only %d members were compared", compared)
	}
}
