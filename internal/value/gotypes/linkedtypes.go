package gotypes

import (
	"reflect"
	"strings"
	"unsafe"
)

// typelinks returns the executable's unnamed types, such as *T, as offsets in sections of its
// memory. Go promises to keep this function for other packages.
//
//go:linkname typelinks reflect.typelinks
func typelinks() (sections []unsafe.Pointer, offsets [][]int32)

// linkedTypes returns the named types of all linked packages. It finds them through their pointer
// types, which the linker keeps for each type that an interface can hold.
func linkedTypes() (named []reflect.Type) {
	sections, offsets := typelinks()
	for i, section := range sections {
		for _, offset := range offsets[i] {
			t := typeAt(unsafe.Add(section, offset))
			if t.Kind() == reflect.Pointer && t.Elem().PkgPath() != "" && !isMachinery(t.Elem()) {
				named = append(named, t.Elem())
			}
		}
	}
	return named
}

// isGenericShape reports whether a type name belongs to the compiler's stand-in for the instances
// of a generic type.
func isGenericShape(name string) bool { return strings.Contains(name, "go.shape.") }

// typeAt returns the type with a descriptor, which is the first word of an empty interface.
func typeAt(descriptor unsafe.Pointer) reflect.Type {
	var sample any
	*(*unsafe.Pointer)(unsafe.Pointer(&sample)) = descriptor
	return reflect.TypeOf(sample)
}
