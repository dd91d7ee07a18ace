package gotypes

import (
	"reflect"
	"runtime"
	"time"
	"unsafe"

	"farm/internal/value/codec"
)

// This file recognises pointers from a Receiver to the package-level data of its program. Another
// process would decode such a pointer as a copy, so comparisons such as errors.Is would depend on
// the process.

// maxExecutable is the greatest distance between two addresses in the data of an executable, in
// bytes.
const maxExecutable = 1 << 31

// inExecutable exists only for its address, which is in the data of the executable.
var inExecutable byte

// globals has the names of package-level variables by the pointers that they hold.
type globals map[unsafe.Pointer]string

// RefuseGlobal makes the codec refuse the pointer that a package-level variable holds.
func (r *Receiver) RefuseGlobal(name string, pointer reflect.Value) {
	r.types.globals[pointer.UnsafePointer()] = name
}

// maxSharedValues limits the values that WatchGlobal visits in one variable, so that a process
// starts quickly.
const maxSharedValues = 2000

// WatchGlobal makes the codec warn of the pointers in a package-level variable. If the variable has
// a time zone, decoded times in that zone get the same *time.Location. If deep is set, WatchGlobal
// follows pointers, and nothing may change their targets during the call.
func (r *Receiver) WatchGlobal(name string, variable reflect.Value, deep bool) {
	queue := []reflect.Value{variable}
	add := func(v reflect.Value) bool {
		if len(queue) < maxSharedValues && v.IsValid() {
			queue = append(queue, v)
		}
		return len(queue) < maxSharedValues
	}
	for i := 0; i < len(queue); i++ {
		v := queue[i]
		if v.Kind() != reflect.Pointer {
			eachComponent(v, add)
		} else if r.types.recordShared(name, v) && deep {
			add(v.Elem())
		}
	}
}

// eachComponent passes the values inside a value to yield, until that returns false.
func eachComponent(v reflect.Value, yield func(reflect.Value) bool) {
	switch v.Kind() {
	case reflect.Interface:
		yield(v.Elem())
	case reflect.Struct:
		if codec.IsStdPackage(v.Type().PkgPath()) { // its pointers are private, and the runtime can change them
			return
		}
		for _, f := range v.Fields() {
			yield(f)
		}
	case reflect.Slice, reflect.Array, reflect.Map:
		// Basic elements have no pointers.
		if k := codec.ReflectKinds[v.Type().Elem().Kind()]; k <= codec.String {
			return
		}
		for _, element := range v.Seq2() {
			if !yield(element) {
				return
			}
		}
	}
}

// recordShared records a pointer of a package-level variable, and reports whether it is new.
func (t *programTypes) recordShared(name string, pointer reflect.Value) bool {
	q := pointer.UnsafePointer()
	if q == nil || t.shared[q] != "" {
		return false
	}
	t.shared[q] = name
	if pointer.Type() == reflect.TypeFor[*time.Location]() {
		codec.AdoptZone((*time.Location)(q))
	}
	return true
}

// CheckPointer implements codec.ProgramEngine.
func (t *programTypes) CheckPointer(variable string, elem *codec.Plan, q unsafe.Pointer) (reason string) {
	reason = t.globals.describe(elem, q)
	// Code recognizes an error by its address, so a copy is never as good.
	if reason == "" && t.shared[q] != "" && reflect.PointerTo(elem.Type).Implements(codec.ErrorType) {
		reason = t.shared.describe(elem, q)
	}
	if reason == "" {
		t.checkShared(variable, elem, q)
	}
	return reason
}

// checkShared warns if a field has a pointer that a package-level variable has too.
func (t *programTypes) checkShared(field string, elem *codec.Plan, q unsafe.Pointer) {
	name := t.shared[q]
	if name == "" || elem.Kind == codec.Opaque {
		return
	}
	t.Warn("the field " + field + " shares a *" + elem.Type.String() + " with the package-level variable " + name +
		", so another process gets a copy of it")
}

// describe returns the reason to refuse a pointer to a value of the given type, or "".
func (g globals) describe(elem *codec.Plan, q unsafe.Pointer) string {
	const harm = ", which another process would replace with a copy"
	switch name := g[q]; {
	case elem.Kind == codec.Opaque: // such as a regexp.Regexp, whose copy is as good
		return ""
	case name != "":
		return "the pointer in the package-level variable " + name + harm
	case isStatic(q):
		return "a pointer to a package-level " + elem.Type.String() + harm
	}
	return ""
}

// isStatic reports whether the linker has allocated the memory at q.
func isStatic(q unsafe.Pointer) bool {
	a, b := uintptr(q), uintptr(unsafe.Pointer(&inExecutable))
	if max(a, b)-min(a, b) > maxExecutable {
		return false
	}
	// The heap can be that near too. For memory that the runtime never frees, AddCleanup returns
	// the zero Cleanup.
	cleanup := runtime.AddCleanup((*byte)(q), func(int) {}, 0)
	cleanup.Stop()
	return cleanup == runtime.Cleanup{}
}
