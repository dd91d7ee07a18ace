package value

import (
	"reflect"
	"runtime"
	"unsafe"
)

// This file recognises pointers from a Receiver to the package-level data of its program. Another process would decode
// such a pointer as a copy, so comparisons such as errors.Is would depend on the process.

// maxExecutable is the greatest distance between two addresses in the data of an executable, in bytes.
const maxExecutable = 1 << 31

// inExecutable has an address in the data of the executable.
var inExecutable byte

// globals has the names of package-level variables by the pointers that they hold.
type globals map[unsafe.Pointer]string

// RefuseGlobal makes the codec refuse the pointer that a package-level variable holds.
func (r *Receiver) RefuseGlobal(name string, pointer reflect.Value) {
	r.types.globals[pointer.UnsafePointer()] = name
}

// describe returns the reason to refuse a pointer to a value of the given type, or "".
func (g globals) describe(elem *plan, q unsafe.Pointer) string {
	const harm = ", which another process would replace with a copy"
	switch name := g[q]; {
	case elem.kind == kOpaque: // such as a regexp.Regexp, whose copy is as good
		return ""
	case name != "":
		return "the pointer in the package-level variable " + name + harm
	case isStatic(q):
		return "a pointer to a package-level " + elem.rt.String() + harm
	}
	return ""
}

// isStatic reports whether the linker has allocated the memory at q.
func isStatic(q unsafe.Pointer) bool {
	a, b := uintptr(q), uintptr(unsafe.Pointer(&inExecutable))
	if max(a, b)-min(a, b) > maxExecutable {
		return false
	}
	// The heap can be that near too. The runtime registers no cleanup for memory that it never frees.
	cleanup := runtime.AddCleanup((*byte)(q), func(int) {}, 0)
	cleanup.Stop()
	return cleanup == runtime.Cleanup{}
}
